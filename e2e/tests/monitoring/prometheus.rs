//! A Prometheus server on the loopback interface.

use std::{collections::BTreeMap, fs, net::SocketAddr, path::Path};

use anyhow::{Context, Result, ensure};
use hanse_e2e::free_ports;
use reqwest::{Client, Url};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::rendered::{NAMESPACE, items, text};

/// The labels of a series and its value.
pub(super) type Sample = (BTreeMap<String, String>, f64);

/// It is killed when this is dropped.
pub(super) struct Prometheus {
    address: String,
    client: Client,
    _process: Child,
}

/// An operator with the labels that a `ServiceMonitor` adds, and the `cluster` of a Prometheus that
/// sees several clusters.
pub(super) fn target(cluster: &str, service: &str, pod: &str, address: SocketAddr) -> Value {
    let labels = json!({"cluster": cluster, "namespace": NAMESPACE, "job": service, "service": service, "pod": pod, "endpoint": "admin"});
    json!({"targets": [address], "labels": labels})
}

impl Prometheus {
    /// Scrapes the targets and evaluates the rules each second. Its files are in `directory`.
    pub(super) async fn start(directory: &Path, rules: &Value, targets: &[Value]) -> Result<Self> {
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yaml"],
            "scrape_configs": [{"job_name": "hanse", "static_configs": targets}],
        });
        fs::write(directory.join("rules.yaml"), rules.to_string())?;
        fs::write(directory.join("prometheus.yaml"), config.to_string())?;
        let [port] = free_ports().await?;
        let address = format!("127.0.0.1:{port}");
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.yaml", "--storage.tsdb.path=data"])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(directory)
            .arg("--log.level=warn")
            .kill_on_drop(true)
            .spawn()
            .context("failed to start prometheus: install Debian's package of that name")?;
        Ok(Self {
            address,
            client: Client::builder().no_proxy().tls_certs_only([]).build()?,
            _process: process,
        })
    }

    /// The result of an instant query.
    pub(super) async fn query(&self, expression: &str) -> Result<Vec<Sample>> {
        let data = self.get("query", &[("query", expression)]).await?;
        let sample = |it: &Value| {
            let labels = serde_json::from_value(it["metric"].clone())?;
            Ok((labels, text(&it["value"][1])?.parse()?))
        };
        items(&data["result"]).map(sample).collect()
    }

    /// The state of each alert by its name. An error unless every rule has been evaluated without
    /// an error.
    pub(super) async fn alerts(&self) -> Result<BTreeMap<String, String>> {
        let data = self.get("rules", &[]).await?;
        let rules = items(&data["groups"]).flat_map(|group| items(&group["rules"]));
        let state = |rule: &Value| {
            ensure!(rule["health"] == "ok", "a rule is not healthy: {rule}");
            Ok((text(&rule["name"])?, text(&rule["state"])?))
        };
        rules.map(state).collect()
    }

    async fn get(&self, route: &str, parameters: &[(&str, &str)]) -> Result<Value> {
        let url = format!("http://{}/api/v1/{route}", self.address);
        let url = Url::parse_with_params(&url, parameters)?;
        let mut answer: Value = self.client.get(url).send().await?.json().await?;
        ensure!(answer["status"] == "success", "{parameters:?}: {answer}");
        Ok(answer["data"].take())
    }
}

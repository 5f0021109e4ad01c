//! The dashboard and the alerts, as Helm renders them.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use hanse_e2e::{Testbed, workspace};
use serde::Deserialize;
use serde_json::Value;

pub(super) const NAMESPACE: &str = "hanse-system";

/// A query of a panel.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) panel: String,
    pub(super) legend: String,
    expression: String,
}

impl Query {
    /// The expression as Grafana sends it. `clusters` is a regular expression.
    pub(super) fn sent(&self, clusters: &str) -> String {
        self.expression
            .replace("$cluster", clusters)
            .replace("$namespace", NAMESPACE)
            .replace("$__rate_interval", "2m")
    }
}

/// The objects of a founder's release with these further values.
pub(super) async fn objects(home: &Path, values: &str) -> Result<Vec<Value>> {
    let output = Testbed::ready()
        .await?
        .command("helm")
        .args(["template", "hanse", "--namespace", NAMESPACE])
        .arg(workspace::root().join("charts/hanse"))
        .arg("--kube-version=1.33")
        .arg("--set=member.name=a,member.owner=b,federation.found=true")
        .arg(format!("--set-json=metrics={values}"))
        .env("HOME", home)
        .output()
        .await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "helm failed: {errors}");
    serde_yaml::Deserializer::from_slice(&output.stdout)
        .map(|document| Ok(Value::deserialize(document)?))
        .collect()
}

/// The `ConfigMap` that Grafana's sidecar would load.
pub(super) fn config_map(objects: &[Value]) -> Option<&Value> {
    objects.iter().find(|it| {
        it["kind"] == "ConfigMap" && it["metadata"]["labels"]["grafana_dashboard"].is_string()
    })
}

/// The content of a rule file, and the queries of all panels.
pub(super) async fn rules_and_queries(home: &Path) -> Result<(Value, Vec<Query>)> {
    let values = r#"{"prometheusRule": {"enabled": true}, "grafanaDashboard": {"enabled": true}}"#;
    let objects = objects(home, values).await?;
    let rule = objects.iter().find(|it| it["kind"] == "PrometheusRule");
    let rules = rule.context("no PrometheusRule is rendered")?["spec"].clone();
    let config_map = config_map(&objects).context("no dashboard is rendered")?;
    let dashboard: Value = serde_json::from_str(&text(&config_map["data"]["hanse.json"])?)?;
    let mut queries = Vec::new();
    for panel in items(&dashboard["panels"]).filter(|it| it["type"] != "row") {
        ensure!(panel["targets"][0].is_object(), "{panel} has no query");
        for target in items(&panel["targets"]) {
            ensure!(target["datasource"]["uid"] == "${datasource}", "{target}");
            queries.push(Query {
                panel: text(&panel["title"])?,
                legend: text(&target["legendFormat"])?,
                expression: text(&target["expr"])?,
            });
        }
    }
    Ok((rules, queries))
}

/// The items of a JSON array. Any other value has none.
pub(super) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> Result<String> {
    let text = value.as_str().map(str::to_owned);
    text.with_context(|| format!("{value} is not a string"))
}

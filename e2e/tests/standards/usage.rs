//! A guest's metered usage equals the lifetimes of its pods, which the story watches itself.

use std::{collections::BTreeMap, fs, pin::pin, time::Duration};

use anyhow::{Result, ensure};
use futures::StreamExt as _;
use hanse_e2e::{SOON, await_condition, yaml};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, ResourceExt as _,
    runtime::watcher::{self, Event},
};
use serde_json::{Value, json};
use tokio::{process::Command, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{HOME, HOST, LEADER, Story, guest, output_of, verifiers};

const GUEST_NAMESPACE: &str = "fjord--guest";

/// The cores of each pod.
const CORES: f64 = 2.0;

/// The sum of the lifetimes of the guest's pods in one cluster, from their binding to their
/// deletion.
async fn lifetimes(client: Client, stop: CancellationToken) -> Duration {
    let pods: Api<Pod> = Api::namespaced(client, GUEST_NAMESPACE);
    let mut events = pin!(watcher::watcher(pods, watcher::Config::default()));
    let (mut bound, mut sum) = (BTreeMap::new(), Duration::ZERO);
    while let Some(event) = stop.run_until_cancelled(events.next()).await.flatten() {
        match event {
            Ok(Event::Apply(pod))
                if pod
                    .spec
                    .as_ref()
                    .is_some_and(|spec| spec.node_name.is_some()) =>
            {
                bound.entry(pod.name_any()).or_insert_with(Instant::now);
            }
            Ok(Event::Delete(pod)) => {
                sum += bound
                    .remove(&pod.name_any())
                    .map_or_default(|since| since.elapsed());
            }
            _ => {}
        }
    }
    sum
}

impl Story {
    pub(super) async fn usage_survives_a_failover_and_a_new_leader(&mut self) -> Result<()> {
        let stop = CancellationToken::new();
        let mut watches = Vec::new();
        for host in [LEADER, HOST] {
            self.fleet
                .patch_member(host, &json!({"spec": {"prices": {"cpu": 36_000_000}}}))
                .await?;
            self.fleet
                .await_value(
                    HOME,
                    &format!("member/{host}"),
                    "default",
                    "{.spec.prices.cpu}",
                    "36000000",
                )
                .await?;
            watches.push((
                host,
                tokio::spawn(lifetimes(self.fleet.client(host)?, stop.clone())),
            ));
        }
        self.run_the_guest().await?;
        stop.cancel();
        for (host, watch) in watches {
            let lived = watch.await?.as_secs_f64();
            ensure!(lived > 0.0, "no pod ran in {host}");
            let row = await_condition(
                format!("{host} has reported {lived:.1} s of pods"),
                SOON,
                async || {
                    let row = self.cores(HOME, "", host).await?;
                    let metered = row["metered"].as_f64().unwrap_or_default() * 3_600.0 / CORES;
                    ensure!((metered / lived - 1.0).abs() < 0.01, "{metered} s in {row}");
                    eprintln!("{host}: {metered:.2} s metered, {lived:.2} s lived");
                    Ok(row)
                },
            )
            .await?;
            assert_eq!(self.cores(host, " --hosted", host).await?, row);
        }
        eprintln!("{}", self.hanse(HOME, "usage").await?);
        self.the_focus_validator_reads_the_export().await
    }

    /// The operator of one host restarts, and then the leader is cut off with its share.
    async fn run_the_guest(&mut self) -> Result<()> {
        ensure!(
            self.fleet.leader().await? == LEADER,
            "{LEADER} does not lead"
        );
        let placement = format!(
            "{{require: {{matchExpressions: [{{key: hanse.dev/member, operator: In, values: [{LEADER}, {HOST}]}}]}}}}"
        );
        let workload = yaml::workload("web", "guest", &placement, &[&guest("web", 4, "{cpu: 2}")]);
        self.fleet.apply_yaml(HOME, &workload).await?;
        self.fleet.await_ready(HOME, "web", "guest").await?;
        await_condition("the host has saved its new guest", SOON, async || {
            let saved = self.saved_usage().await?;
            ensure!(saved.contains(GUEST_NAMESPACE), "{saved}");
            Ok(())
        })
        .await?;
        self.fleet.operator(HOST)?.kill().await?;
        self.fleet.operator(HOST)?.restart()?;
        self.fleet.await_quorum().await?;
        self.fleet.isolate(LEADER)?;
        self.fleet
            .await_value(
                HOST,
                "deployment/web",
                GUEST_NAMESPACE,
                "{.status.readyReplicas}",
                "4",
            )
            .await?;
        let before = self.saved_usage().await?;
        await_condition("the host saves its totals", SOON, async || {
            ensure!(self.saved_usage().await? != before, "they are unchanged");
            Ok(())
        })
        .await?;
        self.fleet.heal_all();
        self.fleet.await_quorum().await?;
        self.fleet.await_ready(HOME, "web", "guest").await?;
        self.fleet
            .kubectl(HOME, &["delete", "fwl", "web", "-n", "guest"])
            .await?;
        for host in [LEADER, HOST] {
            await_condition("the pods are gone", SOON, async || {
                let pods = self
                    .fleet
                    .kubectl(host, &["get", "pods", "-n", GUEST_NAMESPACE, "-o", "name"])
                    .await?;
                ensure!(pods.is_empty(), "{pods}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    async fn saved_usage(&self) -> Result<String> {
        self.fleet
            .value(HOST, "configmap/hanse-usage", "hanse-system", "{.data}")
            .await
    }

    /// The guest's row of CPU in `host`, as `asker` sees it.
    async fn cores(&self, asker: &str, flags: &str, host: &str) -> Result<Value> {
        let rows = self
            .hanse(asker, &format!("usage -n guest -o json{flags}"))
            .await?;
        let rows: Vec<Value> = serde_json::from_str(&rows)?;
        let row = rows
            .into_iter()
            .find(|row| row["member"] == host && row["resource"] == "cpu");
        Ok(row.unwrap_or_default())
    }

    async fn the_focus_validator_reads_the_export(&self) -> Result<()> {
        // FOCUS demands a null `InvoiceId` without an invoice, and the validator does not know that
        // there is none.
        let allowed = "InvoiceId-C-005-C";
        assert_eq!(self.broken_focus_rules("EUR").await?, [allowed]);
        let broken = self.broken_focus_rules("ZZZ").await?;
        ensure!(
            broken
                .iter()
                .any(|rule| rule.starts_with("BillingCurrency")),
            "{broken:?}"
        );
        Ok(())
    }

    /// The validator exits with 0 whatever it finds.
    async fn broken_focus_rules(&self, currency: &str) -> Result<Vec<String>> {
        let file = self.path("usage.csv");
        fs::write(
            &file,
            self.hanse(HOME, &format!("usage -o focus --currency {currency}"))
                .await?,
        )?;
        let mut validator = Command::new(verifiers().join("bin/focus-validator"));
        validator
            .args([
                "--data-file",
                &file,
                "--validate-version",
                "1.2",
                "--block-download",
            ])
            .current_dir(verifiers().join("lib/python3.12/site-packages"));
        let printed = output_of(&mut validator).await?;
        let failed = printed
            .lines()
            .filter_map(|line| line.split_once(": FAIL")?.0.split(' ').next_back());
        Ok(failed.map(str::to_owned).collect())
    }
}

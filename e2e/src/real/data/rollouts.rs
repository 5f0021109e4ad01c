//! Bad edits of the [`shop`], while clients outside ask for its host name. Each edit has to end
//! without a person, and in one member.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write as _},
    time::Duration,
};

use anyhow::{Result, ensure};
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use super::{Drill, HOME, MEMBERS, ORDERS, namespace_in, shop};
use crate::condition::{SOON, await_condition, hold_condition};

/// Short times, so that a run takes minutes. A pod of the database needs up to half a minute to
/// start.
const WEB_TIMES: &str = "{soak: 20s, progressDeadline: 45s}";
const DATA_TIMES: &str = "{soak: 20s, progressDeadline: 75s}";

/// Two TTLs, in which clients may still come to the failed member.
const AFTERMATH: Duration = Duration::from_secs(10);

const CONTAINER: &str = "/spec/manifests/1/spec/template/spec/containers/0";

/// The cost of one bad edit.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The phase in which the rollout ended.
    pub phase: String,
    /// The time from the edit to that phase, in seconds.
    pub decided_s: f64,
    /// The gate that failed, with its value.
    pub message: String,
    /// The members that applied the edit.
    pub members: Vec<&'static str>,
    /// The summary of a client that asks for the front page twenty times a second.
    pub front_page: Value,
    /// The errors of the client that writes to the database. An error that repeats counts once.
    pub write_errors: usize,
}

/// An edit of one field.
struct Edit {
    workload: &'static str,
    /// The object that shows whether a member has applied the edit, by its generation.
    object: &'static str,
    path: String,
    value: &'static str,
}

impl Edit {
    fn of_web(field: &str, value: &'static str) -> Self {
        Self {
            workload: "storefront",
            object: "deployment/storefront",
            path: format!("{CONTAINER}/{field}"),
            value,
        }
    }

    fn of_database(field: &str, value: &'static str) -> Self {
        Self {
            workload: "orders",
            object: "cluster.postgresql.cnpg.io/orders",
            path: format!("/spec/manifests/0/spec/{field}"),
            value,
        }
    }
}

/// Applies a missing image, a crashing container, a setting that fails the front page, and a
/// missing image of the database. Then tries the edits and commands that an owner needs afterwards.
pub async fn run() -> Result<BTreeMap<&'static str, Outcome>> {
    let (mut drill, _resolver) = Box::pin(shop::open("rollouts")).await?;
    let clients = shop::start_clients(&drill.fleet).await?;
    drill.await_clients(&[shop::CUSTOMER]).await?;
    let mut outcomes = BTreeMap::new();
    for (name, edit) in [
        (
            "missing_image",
            Edit::of_web("image", "registry.example/pod:typo"),
        ),
        ("crashing_container", Edit::of_web("args/0", "shpo")),
        ("ready_pod_answers_500", Edit::of_web("env/0/value", "0,19")),
        (
            "wrong_database_image",
            Edit::of_database("imageName", "registry.example/postgresql:15.99"),
        ),
    ] {
        let outcome = Box::pin(drill.fail(&edit)).await?;
        writeln!(io::stderr(), "{name}: {outcome:?}")?;
        outcomes.insert(name, outcome);
    }
    drill.update_database().await?;
    drill.undo_stuck_set().await?;
    drill.restart_pods().await?;
    drill.judge("rollouts", &[shop::CUSTOMER], None).await?;
    drop(clients);
    drill.fleet.end().await?;
    Ok(outcomes)
}

impl Drill {
    /// Applies a bad edit, waits for its end, and applies the example's file again.
    async fn fail(&self, edit: &Edit) -> Result<Outcome> {
        let before = self.generations(edit.object).await?;
        let errors = self.write_errors()?;
        let mut load = self.fleet.start_load_at(shop::HOST_NAME, "50ms").await?;
        let began = Instant::now();
        self.edit(edit).await?;
        let rollout = self
            .await_phase(edit.workload, &["RolledBack", "Paused"])
            .await?;
        let decided_s = began.elapsed().as_secs_f64();
        self.await_hosts(edit.workload).await?;
        hold_condition("the rollout stays over", AFTERMATH, async || {
            self.await_phase(edit.workload, &["RolledBack", "Paused"])
                .await
                .map(drop)
        })
        .await?;
        load.stdin.take();
        let front_page = serde_json::from_slice(&load.wait_with_output().await?.stdout)?;
        let after = self.generations(edit.object).await?;
        let outcome = Outcome {
            phase: rollout["phase"].as_str().unwrap_or_default().to_owned(),
            decided_s,
            message: rollout["message"].as_str().unwrap_or_default().to_owned(),
            members: MEMBERS
                .into_iter()
                .filter(|member| before[member] != after[member])
                .collect(),
            front_page,
            write_errors: self.write_errors()? - errors,
        };
        self.revert(edit.workload).await?;
        Ok(outcome)
    }

    /// A good edit restarts the database in each member, and in no two members at once.
    async fn update_database(&self) -> Result<()> {
        let environment = r#"'[{"op": "add", "path": "/spec/manifests/0/spec/env", "value": [{"name": "TZ", "value": "UTC"}]}]'"#;
        let before = self.pods("cnpg.io/podRole=instance").await?;
        self.shell(
            HOME,
            &format!("kubectl patch fwl orders -n shop --type=json -p {environment}"),
        )
        .await?;
        let (mut order, mut most_down) = (Vec::new(), 0);
        await_condition("the database is updated", 3 * SOON, async || {
            let now = self.pods("cnpg.io/podRole=instance").await?;
            let changed: Vec<_> = MEMBERS
                .into_iter()
                .filter(|member| now[member] != before[member] && !order.contains(member))
                .collect();
            if !changed.is_empty() {
                let down = now.values().filter(|pods| !pods.ends_with("True")).count();
                most_down = most_down.max(down);
                order.extend(changed);
            }
            ensure!(order.len() == MEMBERS.len(), "{order:?}");
            Ok(())
        })
        .await?;
        ensure!(
            order == ["bergen", "riga", HOME] && most_down <= 1,
            "{order:?}, with {most_down} down at once"
        );
        self.await_phase("orders", &["Settled"]).await?;
        self.await_copies(HOME, &["bergen", "riga"], "Current")
            .await
    }

    /// A `StatefulSet` waits for its broken pod, so its undo needs that pod to be deleted.
    async fn undo_stuck_set(&self) -> Result<()> {
        self.edit(&Edit {
            workload: "files",
            object: "statefulset/files",
            path: format!("{CONTAINER}/image"),
            value: "registry.example/pod:typo",
        })
        .await?;
        await_condition("the pod is stuck", SOON, async || {
            let pods = self
                .shell(
                    HOME,
                    "kubectl hanse rollout status files -n shop --watch=false",
                )
                .await?;
            ensure!(pods.contains("ImagePull"), "{pods}");
            Ok(())
        })
        .await?;
        self.shell(HOME, "kubectl hanse rollout undo files -n shop")
            .await?;
        self.await_phase("files", &["RolledBack"]).await?;
        self.await_hosts("files").await
    }

    /// The owner restarts the web tier in all members, and then one pod of the database in another
    /// owner's cluster.
    async fn restart_pods(&self) -> Result<()> {
        let before = self.pods("app=storefront").await?;
        self.shell(HOME, "kubectl hanse restart storefront -n shop")
            .await?;
        await_condition("all web pods are new", SOON, async || {
            let now = self.pods("app=storefront").await?;
            ensure!(
                MEMBERS
                    .iter()
                    .all(|member| !now[member].contains(&before[member])),
                "{now:?}"
            );
            Ok(())
        })
        .await?;
        let before = self.pods("cnpg.io/podRole=instance").await?;
        self.shell(
            HOME,
            "kubectl hanse restart orders orders-1 --member riga -n shop",
        )
        .await?;
        await_condition("only the database's pod in riga is new", SOON, async || {
            let now = self.pods("cnpg.io/podRole=instance").await?;
            let changed: Vec<_> = MEMBERS
                .into_iter()
                .filter(|member| now[member] != before[member])
                .collect();
            ensure!(
                changed == ["riga"] && now["riga"].ends_with("True"),
                "{now:?}"
            );
            Ok(())
        })
        .await?;
        Ok(())
    }

    async fn edit(&self, edit: &Edit) -> Result<()> {
        let Edit {
            workload,
            path,
            value,
            ..
        } = edit;
        let times = if *workload == "storefront" {
            WEB_TIMES
        } else {
            DATA_TIMES
        };
        let patch = format!("kubectl patch fwl {workload} -n shop");
        let replace = format!(r#"[{{"op": "replace", "path": "{path}", "value": "{value}"}}]"#);
        let script = format!(
            "{patch} --type=merge -p 'spec: {{rollout: {times}}}' && {patch} --type=json -p '{replace}'"
        );
        self.shell(HOME, &script).await.map(drop)
    }

    /// Applies the example's file again, as a revert in Git does.
    async fn revert(&self, workload: &str) -> Result<()> {
        let apply = "kubectl apply --server-side --force-conflicts -f examples/shop/workloads.yaml";
        self.shell(HOME, apply).await?;
        self.await_phase(workload, &["Settled"]).await?;
        let wait =
            format!("kubectl wait fwl/{workload} -n shop --for=condition=Ready --timeout=2m");
        self.shell(HOME, &wait).await.map(drop)
    }

    async fn field(&self, workload: &str, path: &str) -> Result<String> {
        let get = format!("kubectl get fwl {workload} -n shop -o jsonpath='{path}'");
        self.shell(HOME, &get).await
    }

    /// Returns `status.rollout` once it has one of these phases.
    async fn await_phase(&self, workload: &str, phases: &[&str]) -> Result<Value> {
        let rollout = await_condition(format!("{workload} is {phases:?}"), SOON, async || {
            let rollout: Value =
                serde_json::from_str(&self.field(workload, "{.status.rollout}").await?)?;
            ensure!(
                phases.iter().any(|phase| rollout["phase"] == *phase),
                "{rollout}"
            );
            Ok(rollout)
        });
        Ok(rollout.await?)
    }

    /// Waits until all hosts and standbys are ready, and all copies are current.
    async fn await_hosts(&self, workload: &str) -> Result<()> {
        let path = "{.status.placements[*].state} {.status.standbys[*].state} {.status.data.copies[*].state}";
        await_condition(
            format!("{workload} is ready in all members"),
            SOON,
            async || {
                let states = self.field(workload, path).await?;
                let mut each = states.split_whitespace();
                ensure!(
                    each.all(|state| ["Ready", "Current"].contains(&state)),
                    "{states}"
                );
                Ok(())
            },
        )
        .await?;
        Ok(())
    }

    /// The output of `kubectl get ARGUMENTS` in the shop's namespace of each member.
    async fn in_each_member(&self, arguments: &str) -> Result<BTreeMap<&'static str, String>> {
        let mut found = BTreeMap::new();
        for member in MEMBERS {
            let namespace = namespace_in(self.fleet.machine(member)?);
            let get = format!("kubectl get -n {namespace} {arguments}");
            found.insert(member, self.shell(member, &get).await?);
        }
        Ok(found)
    }

    async fn generations(&self, object: &str) -> Result<BTreeMap<&'static str, String>> {
        self.in_each_member(&format!("{object} -o jsonpath={{.metadata.generation}}"))
            .await
    }

    /// The UIDs of these pods, followed by their readiness.
    async fn pods(&self, selector: &str) -> Result<BTreeMap<&'static str, String>> {
        let path =
            r#"{.items[*].metadata.uid}{.items[*].status.conditions[?(@.type=="Ready")].status}"#;
        self.in_each_member(&format!("pods -l {selector} -o jsonpath='{path}'"))
            .await
    }

    /// The client prints a line for each acknowledged write, and for each error that differs from
    /// the error before it.
    fn write_errors(&self) -> Result<usize> {
        let log = fs::read_to_string(shop::client_log(&self.fleet, ORDERS))?;
        let lines = log
            .split_inclusive('\n')
            .filter(|line| line.ends_with('\n'));
        Ok(lines
            .filter(|line| !line.starts_with("acknowledged") && line.len() > 1)
            .count())
    }
}

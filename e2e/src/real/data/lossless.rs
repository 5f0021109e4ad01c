//! The database has `commit: Quorum`, and the volume has `rejoin` and `keep`. No event needs a
//! command for the old primary, the database loses no acknowledged row, and one command undoes the
//! removal of the files.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    Clients, Drill, FILES, HOME, MEMBERS, ORDERS, Outcomes, Store, copy_in, namespace_in, setup,
};
use crate::{
    condition::{SOON, await_condition},
    tool::output_of,
};

/// Prints the directory of the file server's volume on its node.
const FIND_VOLUME: &str = "kubectl get pv \"$(kubectl -n amber--shop get pvc data-files-0 -o jsonpath={.spec.volumeName})\" -o jsonpath={..path}";

/// Prints the key and then the certificate of a CA. `CloudNativePG` reads only this form of a key.
const MAKE_CA: &str = "key=$(openssl ecparam -name prime256v1 -genkey -noout); echo \"$key\"; \
    echo \"$key\" | openssl req -x509 -key /dev/stdin -subj /CN=orders -days 365";

/// Asks the primary from the member's own database pod, which trusts the workload's CA alone.
const VERIFY: &str = "exec orders-1 -c postgres -- psql -Atc 'SELECT pg_is_in_recovery()' \
    'host=orders-primary user=app dbname=app sslmode=verify-full sslrootcert=/controller/certificates/server-ca.crt'";

fn manifest(store: Store, authority: &str) -> String {
    let with = |fields: &str| {
        setup::example(store).replace("maxLoss: 30s", &format!("maxLoss: 30s, {fields}"))
    };
    if store.name == FILES.name {
        return with("rejoin: Automatic, keep: {last: 1}");
    }
    let (key, certificate) =
        authority.split_at(authority.find("-----BEGIN CERT").unwrap_or_default());
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "orders-ca"}, "stringData": {"ca.key": key, "ca.crt": certificate}});
    format!(
        "{}        certificates: {{serverCASecret: orders-ca}}\n    - {secret}\n",
        with("commit: Quorum")
    )
}

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    let stores = [FILES, ORDERS];
    let authority = output_of("openssl", Command::new("sh").args(["-ec", MAKE_CA]), "").await?;
    let fleet = setup::start_with(&stores, |store| manifest(store, &authority)).await?;
    let mut drill = Drill::new(fleet, &stores, Clients::InPods);
    drill.await_protection(HOME, &["bergen", "riga"]).await?;
    drill.start_clients().await?;
    drill.drain(&MEMBERS).await?;
    drill.await_protection("bergen", &[HOME, "riga"]).await?;
    drill.await_demotion().await?;

    drill.fleet.power_off("bergen").await?;
    drill.await_copies("riga", &[HOME], "Current").await?;
    drill.read_logs()?;
    drill.fleet.power_on("bergen").await?;
    drill.await_rejoin("power_loss", "riga", "bergen").await?;

    drill.connect("riga", false).await?;
    drill.await_copies("bergen", &[HOME], "Current").await?;
    drill.connect("riga", true).await?;
    drill.await_rejoin("partition", "bergen", "riga").await?;

    drill.undo_a_removal().await?;
    drill.call_the_local_service().await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

impl Drill {
    /// Waits until each workload is ready in `primary`, `followers` are current, and a failover
    /// would need no command.
    async fn await_protection(&self, primary: &str, followers: &[&str]) -> Result<()> {
        self.await_copies(primary, followers, "Current").await?;
        let wait = "kubectl wait fwl --all -n shop --for=condition=Protected --timeout=90s || \
            { kubectl get fwl -n shop -o jsonpath={..status} >&2; false; }";
        self.shell(HOME, wait).await?;
        for machine in &self.fleet.machines {
            let verify = format!("kubectl -n {} {VERIFY}", namespace_in(machine));
            let is_follower = machine.shell(&verify).await?;
            ensure!(
                is_follower.trim() == "f",
                "{}: {is_follower}",
                machine.name()
            );
        }
        Ok(())
    }

    /// `CloudNativePG` applies no setting to a former primary until it has finished its own switch,
    /// so a failover would wait for that.
    async fn await_demotion(&self) -> Result<()> {
        let get = "kubectl -n shop get clusters.postgresql.cnpg.io orders -o jsonpath={.status.switchReplicaClusterStatus.inProgress}";
        let ended = await_condition(
            "the former primary is a replica cluster",
            SOON,
            async || {
                ensure!(
                    self.shell(HOME, get).await?.trim() != "true",
                    "the switch is under way"
                );
                Ok(())
            },
        );
        Ok(ended.await?)
    }

    /// A client of `orders-rw` would fail in each follower, so it is not ready.
    async fn call_the_local_service(&self) -> Result<()> {
        let settings = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"url": "postgres://app@orders-rw/app"}});
        let metadata = json!({"name": "web", "namespace": "shop"});
        let web = json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "FederatedWorkload", "metadata": metadata, "spec": {"manifests": [settings]}});
        self.fleet.machine(HOME)?.apply(&web.to_string()).await?;
        let wait = r#"kubectl -n shop wait fwl web --for='jsonpath={.status.conditions[?(@.type=="Ready")].reason}=LocalDatabaseName'"#;
        self.shell(HOME, wait).await.map(drop)
    }

    /// Only the files may lack writes, and only after the reported bound. The old primary has saved
    /// these writes.
    async fn await_rejoin(
        &mut self,
        event: &'static str,
        primary: &str,
        former: &str,
    ) -> Result<()> {
        self.await_protection(primary, &[HOME, former]).await?;
        self.await_clients(&MEMBERS).await?;
        let outages = self.shell(HOME, "kubectl hanse outages -o json").await?;
        let outages: Vec<Value> = serde_json::from_str(&outages)?;
        let outage = outages.iter().rfind(|outage| outage["member"] == former);
        let losses = &outage.context("no outage is listed")?["data"];
        ensure!(
            losses[0]["workload"] == "amber/shop/files" && losses[1].is_null(),
            "{losses}"
        );
        self.older_copy(former, "Replaced").await?;
        self.judge_by(event, &[losses[0]["afterMs"].as_u64(), None])
            .await
    }

    /// The newest older copy of the files in `member` that is kept for `reason`.
    async fn older_copy(&self, member: &str, reason: &str) -> Result<Value> {
        let found = await_condition(
            format!("{member} lists a copy as {reason}"),
            SOON,
            async || {
                let status = self.status(FILES).await?;
                let mut older = copy_in(&status, member)?["older"]
                    .as_array()
                    .into_iter()
                    .flatten();
                older
                    .rfind(|copy| copy["reason"] == reason)
                    .cloned()
                    .with_context(|| status.to_string())
            },
        );
        Ok(found.await?)
    }

    /// Removes all files in bergen, and returns to the copy before that.
    async fn undo_a_removal(&self) -> Result<()> {
        let before = self.clients.list(&self.fleet, FILES).await?;
        let listed = Timestamp::now();
        await_condition("riga has these files", SOON, async || {
            let status = self.status(FILES).await?;
            ensure!(
                super::as_of(copy_in(&status, "riga")?)? > listed,
                "{status}"
            );
            Ok(())
        })
        .await?;
        let volume = self.shell("bergen", FIND_VOLUME).await?;
        let remove = [
            "find",
            volume.trim(),
            "-mindepth",
            "1",
            "-type",
            "f",
            "-delete",
        ];
        self.fleet.machine("bergen")?.on_node(&remove).await?;
        let kept = self.older_copy("riga", "BeforeRemoval").await?;
        let time = kept["asOf"].as_str().unwrap_or_default();
        let copies = self.shell(HOME, "kubectl hanse copies shop/files").await?;
        ensure!(copies.contains(time), "{copies}");
        // The plugin reads a confirmation only from a terminal.
        let rewind = format!("kubectl hanse rewind shop/files --to {time}");
        let confirmed = format!("echo y | script --quiet --return --command '{rewind}' /dev/null");
        let said = self.shell(HOME, &confirmed).await?;
        ensure!(said.contains("the primary is ready in riga"), "{said}");
        let after = await_condition("the files are listed", SOON, async || {
            self.clients.list(&self.fleet, FILES).await
        })
        .await?;
        let after: BTreeSet<_> = after.split_whitespace().collect();
        let missing = before
            .split_whitespace()
            .filter(|file| !after.contains(file))
            .count();
        ensure!(missing == 0, "{missing} files are missing after the rewind");
        self.older_copy("bergen", "Replaced").await.map(drop)
    }
}

//! The file server has `consistency: Snapshot`, on Btrfs and with the snapshot controller of
//! Kubernetes.

use anyhow::{Result, ensure};
use serde_json::json;
use tokio::process::Command;

use super::{Clients, Drill, FILES, HOME, MEMBERS, Outcomes, setup};
use crate::{
    condition::{SOON, await_condition},
    real::Machine,
    workspace,
};

const DRIVER: &str = "btrfs.hanse.dev";

/// The loop device ends with the machine's mounts.
const START_DRIVER: &str = "truncate -s 2G btrfs.img; mkfs.btrfs -q btrfs.img; mkdir btrfs; mount -o loop btrfs.img btrfs; \
    \"$PROGRAMS/storage\" admin.kubeconfig \"$PWD/btrfs\" >logs/storage.log 2>&1 &";

const START_CONTROLLER: &str = "\"$PROGRAMS/snapshot-controller\" --kubeconfig=admin.kubeconfig --kube-api-qps=50 --kube-api-burst=100 \
    >logs/snapshot-controller.log 2>&1 &";

const LIST_OBJECTS: &str =
    "kubectl get volumesnapshots,pvc,deployments -A -l hanse.dev/snapshot -o name";

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    let programs = workspace::target_dir().join("testbed/storage");
    let mut build = Command::new(workspace::root().join("e2e/testbed/storage/build.sh"));
    let status = build.arg(&programs).status().await?;
    ensure!(status.success(), "failed to build the CSI driver");
    let programs = programs.to_string_lossy();
    let manifest = |store| {
        setup::example(store)
            .replace("consistency: Paused", "consistency: Snapshot")
            .replace("maxLoss: 30s", "maxLoss: 60s")
            .replace(
                "accessModes:",
                "storageClassName: btrfs\n              accessModes:",
            )
    };
    let mut drill = Drill::new(
        setup::start_with(&[FILES], manifest).await?,
        &[FILES],
        Clients::InPods,
    );
    for machine in &drill.fleet.machines {
        start_driver(machine, &programs).await?;
    }
    drill
        .await_message("Protected", "install the snapshot controller")
        .await?;
    for machine in &drill.fleet.machines {
        start_controller(machine, &programs).await?;
    }
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    drill.start_clients().await?;

    drill
        .shell(HOME, "kubectl delete volumesnapshotclass btrfs")
        .await?;
    drill
        .await_message("Protected", "default snapshot class")
        .await?;
    drill.await_copies(HOME, &[], "").await?;
    drill.drain(&MEMBERS).await?;
    await_condition("the former primary has no snapshot", SOON, async || {
        let left = drill.shell(HOME, LIST_OBJECTS).await?;
        ensure!(left.is_empty(), "{left}");
        Ok(())
    })
    .await?;
    drill.await_deletions("bergen").await?;

    drill.fleet.power_off("bergen").await?;
    drill.await_failover("riga").await?;
    drill
        .judge("power_loss", &[HOME, "riga"], Some("bergen"))
        .await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

impl Drill {
    /// Waits until `member` has none of the objects that it has for snapshots now, and has newer
    /// objects.
    async fn await_deletions(&self, member: &str) -> Result<()> {
        let before = self.shell(member, LIST_OBJECTS).await?;
        ensure!(!before.is_empty(), "{member} has no snapshot");
        let replaced = await_condition("the used snapshots are deleted", SOON, async || {
            let now = self.shell(member, LIST_OBJECTS).await?;
            let has_old = now.lines().any(|name| before.contains(name));
            ensure!(!now.is_empty() && !has_old, "{now}");
            Ok(())
        });
        Ok(replaced.await?)
    }
}

async fn start_on_node(machine: &Machine, programs: &str, script: &str) -> Result<()> {
    let directory = machine.directory().to_string_lossy();
    let variable = format!("PROGRAMS={programs}");
    let command = ["env", "--chdir", &directory, &variable, "sh", "-ec", script];
    machine.on_node(&command).await.map(drop)
}

async fn start_driver(machine: &Machine, programs: &str) -> Result<()> {
    let driver = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": DRIVER},
        "spec": {"attachRequired": false, "fsGroupPolicy": "File"},
    });
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "btrfs"}, "provisioner": DRIVER});
    machine.apply(&format!("{driver}\n{class}")).await?;
    start_on_node(machine, programs, START_DRIVER).await
}

async fn start_controller(machine: &Machine, programs: &str) -> Result<()> {
    let install = format!("kubectl apply --server-side -f '{programs}/crds.yaml'");
    machine.shell(&install).await?;
    let class = json!({
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotClass", "driver": DRIVER, "deletionPolicy": "Delete",
        "metadata": {"name": "btrfs", "annotations": {"snapshot.storage.kubernetes.io/is-default-class": "true"}},
    });
    await_condition("the CRDs of snapshots are served", SOON, async || {
        machine.apply(&class.to_string()).await
    })
    .await?;
    start_on_node(machine, programs, START_CONTROLLER).await
}

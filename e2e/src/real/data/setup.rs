//! Three clusters with gateways, `CloudNativePG`, the grants of `docs/guides/volumes.md`, and the
//! two examples.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use futures::future::try_join_all;
use serde_json::json;
use tokio::process::Command;

use super::{HOME, MEMBERS, ORDERS, Store, namespace_in};
use crate::{
    real::{self, Machine, POD_IMAGE, RealFleet, install, switch::Family},
    testbed::Testbed,
    workspace,
};

/// Each resync uses up the volumes of a copy.
const VOLUMES: usize = 10;

pub(super) const RIGHTS: &str = "--set rbac.sources=true";

/// Boots the machines with volumes for the copies, and with the operator of `CloudNativePG` if a
/// store needs it.
pub(super) async fn boot(name: &str, stores: &[Store]) -> Result<RealFleet> {
    boot_with(name, stores, Family::Ipv4, &[]).await
}

pub(super) async fn boot_with(
    name: &str,
    stores: &[Store],
    family: Family,
    with_two_nodes: &[&str],
) -> Result<RealFleet> {
    if let Some(obstacle) = real::obstacle() {
        bail!("not run: {obstacle}");
    }
    let has_database = stores.iter().any(|it| it.name == ORDERS.name);
    if has_database {
        build_database_operator().await?;
    }
    let fleet = RealFleet::start_with(name, &MEMBERS, family, with_two_nodes).await?;
    if has_database {
        install_database_operators(&fleet).await?;
    }
    for machine in &fleet.machines {
        machine.add_volumes(VOLUMES).await?;
    }
    Ok(fleet)
}

pub(super) async fn build_enforcer() -> Result<()> {
    let mut build = Command::new(workspace::root().join("e2e/testbed/policies/build.sh"));
    build.arg(workspace::target_dir().join("testbed/policies"));
    crate::tool::output_of("the build of the enforcer", &mut build, "")
        .await
        .map(drop)
}

/// Starts the `NetworkPolicy` controller of kube-router on each node.
pub(super) async fn enforce_policies(machine: &Machine) -> Result<()> {
    let program = workspace::target_dir().join("testbed/policies/policies");
    let script = format!(
        "'{}' admin.kubeconfig $NAME >logs/policies.log 2>&1 &",
        program.display()
    );
    machine.on_each_node(&script).await
}

fn database_images() -> PathBuf {
    workspace::target_dir().join("testbed/cnpg")
}

pub(super) async fn build_database_operator() -> Result<()> {
    let mut build = Command::new(workspace::root().join("e2e/testbed/cnpg/build.sh"));
    build
        .arg(database_images())
        .env("KUBECTL", Testbed::ready().await?.kubectl());
    if !build.status().await?.success() {
        bail!("failed to build CloudNativePG");
    }
    Ok(())
}

pub(super) async fn install_database_operators(fleet: &RealFleet) -> Result<()> {
    let images = database_images();
    try_join_all(
        fleet
            .machines
            .iter()
            .map(|machine| install_operator(machine, &images)),
    )
    .await?;
    Ok(())
}

pub(super) async fn start(stores: &[Store]) -> Result<RealFleet> {
    start_with(stores, example).await
}

/// The same with the workloads that `manifest` writes.
pub(super) async fn start_with(
    stores: &[Store],
    manifest: impl Fn(Store) -> String,
) -> Result<RealFleet> {
    let fleet = boot("data", stores).await?;
    install_with(fleet, stores, manifest).await
}

/// Installs Hanse with its grants on machines that have booted, and applies the workloads.
pub(super) async fn install_with(
    fleet: RealFleet,
    stores: &[Store],
    manifest: impl Fn(Store) -> String,
) -> Result<RealFleet> {
    install::with_gateways_and(&fleet, RIGHTS).await?;
    grant_the_stores(&fleet).await?;
    if stores.iter().any(|store| store.name == ORDERS.name) {
        await_database_operators(&fleet).await?;
    }
    for store in stores {
        fleet.machine(HOME)?.apply(&manifest(*store)).await?;
    }
    Ok(fleet)
}

/// Adds the kinds of both stores to the grant of each member.
pub(super) async fn grant_the_stores(fleet: &RealFleet) -> Result<()> {
    let kinds = [
        json!({"kind": "PersistentVolumeClaim"}),
        json!({"group": "apps", "kind": "StatefulSet"}),
        json!({"group": "batch", "kind": "Job"}),
        json!({"group": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot"}),
        json!({"group": "postgresql.cnpg.io", "kind": "Cluster"}),
    ];
    let grants =
        json!(kinds.map(|it| json!({"op": "add", "path": "/spec/grants/0/kinds/-", "value": it})));
    for machine in &fleet.machines {
        machine
            .shell(&format!(
                "kubectl patch hostingpolicy guests --type=json -p '{grants}'"
            ))
            .await?;
    }
    Ok(())
}

/// The operator of `CloudNativePG` serves its webhook only once the kubelet has mounted its new
/// certificate, which can take two minutes. A member that refuses the database for one minute is
/// left out for ten.
pub(super) async fn await_database_operators(fleet: &RealFleet) -> Result<()> {
    let wait = "kubectl -n cnpg-system rollout status deployment --timeout=3m";
    try_join_all(fleet.machines.iter().map(|machine| machine.shell(wait))).await?;
    Ok(())
}

async fn install_operator(machine: &Machine, directory: &Path) -> Result<()> {
    for image in ["operator.tar", "postgresql.tar"] {
        machine.import_image(&directory.join(image)).await?;
    }
    let directory = directory.display();
    machine
        .shell(&format!(
            "kubectl apply --server-side -f '{directory}/operator.yaml'"
        ))
        .await
        .map(drop)
}

/// The example of `store` for these machines.
pub(super) fn example(store: Store) -> String {
    with_local_images(if store.name == ORDERS.name {
        include_str!("../../../../examples/data-postgresql.yaml")
    } else {
        include_str!("../../../../examples/data-volumes.yaml")
    })
}

/// An example with the images of these machines. The clients have no password.
pub(super) fn with_local_images(example: &str) -> String {
    let image =
        "registry.example/postgresql:15\n        postgresql: {pg_hba: [host app app all trust]}";
    example
        .replace("ghcr.io/cloudnative-pg/postgresql:15", image)
        .replace("docker.io/rclone/rclone:1.71", POD_IMAGE)
        .replace("[serve, webdav, /data, --addr=:8080]", "[files, /data]")
}

/// A pod beside the workloads that Hanse does not manage, so that it writes on in a cluster that is
/// cut off or has just booted.
pub(super) fn client(machine: &Machine, store: Store) -> String {
    let container = json!({
        "name": "client", "image": POD_IMAGE, "args": ["write", store.kind, store.address],
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    let security = json!({"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("{}-{}", machine.name(), store.name), "namespace": namespace_in(machine)},
        "spec": {"containers": [container], "securityContext": security, "automountServiceAccountToken": false},
    })
    .to_string()
}

//! The three clusters, and the parts of a cloud that they need: volumes, and a controller that
//! makes Secrets.

use std::{
    convert::Infallible,
    fs,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

use crate::{
    condition::{SOON, await_condition},
    real::{
        Machine, RealFleet,
        data::{HOME, releases, setup},
        install,
    },
    release::Release,
    workspace, yaml,
};

/// The second cluster of the releases' owner.
pub(super) const OWN_FOLLOWER: &str = "bergen";

/// The cluster of another owner. Its storage class allows no expansion.
pub(super) const GUEST_FOLLOWER: &str = "riga";

const OWNERS: [&str; 3] = ["amber", "amber", "daugava"];

const VALUES: &str = r#"--set rbac.sources=true,gateway.enabled=true,gateway.replicas=1 \
    --set-json 'rbac.extraKinds=[{"apiGroups": ["secrets.example.com"], "resources": ["encryptedsecrets"]}]'"#;

/// More volumes than one round uses in a cluster: six releases that each get three claims twice,
/// with stores and controls.
const SPARE_VOLUMES: usize = 110;

const ENCRYPTED_SECRETS: &str = "/apis/secrets.example.com/v1/encryptedsecrets";

/// The socket of `kubectl proxy` in a machine's directory.
const API_SOCKET: &str = "api.sock";

const ANSWER_WITHIN: Duration = Duration::from_secs(30);

const RECONCILE_EVERY: Duration = Duration::from_secs(3);

/// Boots the clusters with Hanse of this checkout, or of a released commit.
pub(super) async fn start(commit: Option<&str>) -> Result<RealFleet> {
    let fleet = setup::boot("admin", &[]).await?;
    fleet
        .import_program("registry.example/busybox:1", "/bin/busybox")
        .await?;
    let definition = yaml::foreign_definition("secrets.example.com", "EncryptedSecret");
    crate::fleet::install_crypto_provider();
    for machine in &fleet.machines {
        start_proxy(machine).await?;
        machine.apply(&definition).await?;
    }
    let home = fleet.machine(HOME)?;
    match commit {
        Some(commit) => {
            let release = Release::of_commit(commit).await?;
            let plugin = home.directory().join("../bin/kubectl-hanse");
            fs::copy(release.binaries.cli(), plugin)?;
            releases::federate(&fleet, &release, OWNERS, VALUES).await?;
        }
        None => {
            install::in_each_cluster(&fleet, OWNERS, VALUES).await?;
            install::await_three_voters(&fleet).await?;
        }
    }
    let grant = json!({
        "name": "amber", "owner": "amber", "namespaces": ["*"], "preset": "Application", "gateway": true,
        "kinds": [{"group": "secrets.example.com", "kind": "EncryptedSecret"}],
    });
    let policy = json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "HostingPolicy", "metadata": {"name": "guests"}, "spec": {"grants": [grant]}});
    let guest = fleet.machine(GUEST_FOLLOWER)?;
    guest.apply(&policy.to_string()).await?;
    for machine in &fleet.machines {
        machine
            .assign_load_balancer("hanse-system", "hanse-gateway")
            .await?;
    }
    for member in [HOME, OWN_FOLLOWER] {
        let expand = r#"kubectl patch storageclass local -p '{"allowVolumeExpansion": true}'"#;
        fleet.machine(member)?.shell(expand).await?;
    }
    install::await_gateways(&fleet, "").await?;
    let chart = workspace::root().join("e2e/src/real/data/admin/chart");
    home.shell(&format!("cp -r '{}' notes", chart.display()))
        .await?;
    Ok(fleet)
}

/// The items of a list in the API server.
pub(super) async fn list(machine: &Machine, path: &str) -> Result<Vec<Value>> {
    let mut list = get(machine, path).await?;
    ensure!(list["items"].is_array(), "{path} is no list");
    Ok(serde_json::from_value(list["items"].take())?)
}

pub(super) async fn get(machine: &Machine, path: &str) -> Result<Value> {
    let client = reqwest::Client::builder()
        .unix_socket(machine.directory().join(API_SOCKET))
        .tls_certs_only([])
        .timeout(ANSWER_WITHIN)
        .build()?;
    let answer = client.get(format!("http://localhost{path}")).send().await?;
    Ok(answer.error_for_status()?.json().await?)
}

/// Starts the proxy that [`get`] uses. It ends with the machine's power. A kubectl for each look
/// would take a quarter of two cores.
pub(super) async fn start_proxy(machine: &Machine) -> Result<()> {
    let start = format!(
        "rm -f {API_SOCKET}; ../bin/kubectl --kubeconfig=admin.kubeconfig proxy --unix-socket={API_SOCKET} >logs/proxy.log 2>&1 &"
    );
    machine.on_each_node(&start).await?;
    await_condition("the proxy answers", SOON, async || {
        get(machine, "/version").await
    })
    .await?;
    Ok(())
}

/// Adds empty volumes where few are left. A released volume is never used again.
pub(super) async fn provide_volumes(fleet: &RealFleet) -> Result<()> {
    static BATCHES: AtomicUsize = AtomicUsize::new(0);
    for machine in &fleet.machines {
        let volumes = list(machine, "/api/v1/persistentvolumes").await?;
        let is_free = |volume: &&Value| volume["status"]["phase"] == "Available";
        let missing = SPARE_VOLUMES.saturating_sub(volumes.iter().filter(is_free).count());
        if missing > 0 {
            let prefix = format!("batch-{}", BATCHES.fetch_add(1, Ordering::Relaxed));
            machine.add_named_volumes(&prefix, missing).await?;
        }
    }
    Ok(())
}

/// Makes a Secret for each `EncryptedSecret` in each cluster that has power. Runs until it is
/// dropped.
pub(super) async fn make_secrets(fleet: &RealFleet) -> Infallible {
    let mut passes = interval(RECONCILE_EVERY);
    passes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        passes.tick().await;
        for machine in &fleet.machines {
            for encrypted in list(machine, ENCRYPTED_SECRETS).await.unwrap_or_default() {
                // Like any controller, it tries again in its next pass.
                _ = make_secret(machine, &encrypted).await;
            }
        }
    }
}

/// Like the controller of Sealed Secrets, it refuses a Secret that it does not own.
async fn make_secret(machine: &Machine, encrypted: &Value) -> Result<()> {
    let (metadata, value) = (&encrypted["metadata"], &encrypted["spec"]["value"]);
    let namespace = metadata["namespace"].as_str().unwrap_or_default();
    let path = format!("/api/v1/namespaces/{namespace}/secrets?fieldSelector=metadata.name=token");
    let is_left_alone = |found: &Value| {
        found["metadata"]["ownerReferences"][0]["uid"] != metadata["uid"]
            || found["metadata"]["annotations"]["example.com/value"] == *value
    };
    if !metadata["deletionTimestamp"].is_null()
        || list(machine, &path).await?.iter().any(is_left_alone)
    {
        return Ok(());
    }
    let owner = json!({"apiVersion": "secrets.example.com/v1", "kind": "EncryptedSecret", "name": "token", "uid": metadata["uid"], "controller": true});
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "stringData": {"value": value},
        "metadata": {"name": "token", "namespace": namespace, "ownerReferences": [owner], "annotations": {"example.com/value": value}},
    });
    machine.apply(&secret.to_string()).await
}

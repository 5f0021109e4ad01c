//! A host limits and ends its guests. Runs last in the fleet of `federation.rs`, because it revokes
//! the host.

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, SOON, await_condition,
    yaml::{deployment, workload},
};

const HOME: &str = "bergen";
const HOST: &str = "riga";
/// The guests have nowhere else to go.
const PINNED: &str = "{require: {matchLabels: {hanse.dev/owner: daugava}}}";
const GUEST_NAMESPACE: &str = "fjord--stay";
const CLAIM: &str = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], \
                     resources: {requests: {storage: 1Gi}}}}";
const CONFIG: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: config}}";
const IDENTITY: &str = "{.metadata.uid}{.metadata.deletionTimestamp}";

pub(crate) async fn a_host_limits_and_ends_its_guests(fleet: &mut Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["stay", "second"]).await?;
    grant(fleet, "1h").await?;
    apply_guest(fleet, CONFIG).await?;
    fleet.await_ready(HOME, "app", "stay").await?;
    let claim = identity(fleet, "pvc/data").await?;
    let first = identity(fleet, "deploy/app").await?;

    limits_refuse_with_the_field(fleet).await?;
    withdraw(fleet).await?;
    await_message(fleet, "stay", "withdrew its grant and ends").await?;
    grant(fleet, "0s").await?;
    fleet.await_ready(HOME, "app", "stay").await?;
    an_edit_adds_an_ungranted_kind(fleet).await?;
    ensure!(
        identity(fleet, "deploy/app").await? == first,
        "a refused edit or a restored grant replaced the Deployment"
    );

    withdraw(fleet).await?;
    await_message(fleet, "stay", "withdrew its grant and ended").await?;
    await_ended(fleet).await?;
    a_notice_runs_out_after_a_restart_without_a_leader(fleet).await?;
    a_revoked_host_ends_only_its_guests(fleet).await?;
    ensure!(
        identity(fleet, "pvc/data").await? == claim,
        "the claim was deleted"
    );
    Ok(())
}

async fn limits_refuse_with_the_field(fleet: &Fleet) -> Result<()> {
    fleet
        .apply_yaml(HOME, &workload("app", "second", PINNED, &[CONFIG]))
        .await?;
    await_message(fleet, "second", "`maxNamespaces` is 1").await?;
    fleet
        .kubectl(HOME, &["delete", "fwl/app", "-n", "second"])
        .await?;
    for (annotation, kind, words) in [
        ("", "LoadBalancer", "`maxLoadBalancers` is 0"),
        ("cloud.example/role: admin", "ClusterIP", "`annotations`"),
        (
            "external-dns.alpha.kubernetes.io/hostname: bank.example",
            "ClusterIP",
            "`hostnames`",
        ),
    ] {
        let service = format!(
            "{{apiVersion: v1, kind: Service, metadata: {{name: app, annotations: {{{annotation}}}}}, spec: {{type: {kind}, \
             selector: {{app: app}}, ports: [{{port: 80}}]}}}}"
        );
        apply_guest(fleet, &service).await?;
        await_message(fleet, "stay", words).await?;
    }
    let warning = "{.status.conditions[?(@.type==\"Limited\")].reason}";
    fleet
        .await_value(HOST, "hpol/limited", "default", warning, "LimitsOpen")
        .await?;
    apply_guest(fleet, CONFIG).await?;
    fleet.await_ready(HOME, "app", "stay").await
}

async fn an_edit_adds_an_ungranted_kind(fleet: &Fleet) -> Result<()> {
    apply_guest(fleet, &CONFIG.replace("ConfigMap", "ServiceAccount")).await?;
    await_message(fleet, "stay", "ServiceAccount").await?;
    apply_guest(fleet, CONFIG).await?;
    fleet.await_ready(HOME, "app", "stay").await
}

async fn a_notice_runs_out_after_a_restart_without_a_leader(fleet: &mut Fleet) -> Result<()> {
    bring_back(fleet, "4s").await?;
    fleet.isolate(HOST)?;
    withdraw(fleet).await?;
    fleet.kill_all(&[HOST]).await?;
    fleet.restart(HOST).await?;
    await_ended(fleet).await?;
    fleet.heal_all();
    fleet.await_quorum().await
}

async fn a_revoked_host_ends_only_its_guests(fleet: &Fleet) -> Result<()> {
    bring_back(fleet, "1s").await?;
    fleet.create_namespaces(HOST, &["own"]).await?;
    fleet
        .apply_yaml(HOST, &workload("app", "own", PINNED, &[CONFIG]))
        .await?;
    fleet.await_ready(HOST, "app", "own").await?;
    for voter in fleet.members().filter(|it| *it != HOST) {
        fleet
            .hanse(voter, &["expel", &fleet.plan(HOST)?.owner, "--yes"])
            .await?;
    }
    await_ended(fleet).await?;
    fleet
        .kubectl(HOST, &["get", "cm/config", "-n", "own"])
        .await?;
    Ok(())
}

/// The Deployment asks to be kept, which must not keep it running.
async fn apply_guest(fleet: &Fleet, extra: &str) -> Result<()> {
    let kept = "{name: app, annotations: {helm.sh/resource-policy: keep}}";
    let app = deployment("app", 1).replacen("{name: app}", kept, 1);
    fleet
        .apply_yaml(
            HOME,
            &workload("app", "stay", PINNED, &[CLAIM, &app, extra]),
        )
        .await
        .map(drop)
}

async fn grant(fleet: &Fleet, notice: &str) -> Result<()> {
    let policy = format!(
        "{{apiVersion: hanse.dev/v1alpha1, kind: HostingPolicy, metadata: {{name: limited}}, spec: {{grants: [{{owner: fjord, \
         namespaces: [stay, second], kinds: [{{group: apps, kind: Deployment}}, {{kind: Service}}, {{kind: ConfigMap}}, \
         {{kind: PersistentVolumeClaim}}], podSecurity: Baseline, maxNamespaces: 1, maxLoadBalancers: 0, annotations: [], \
         hostnames: ['*.guests.example'], noticePeriod: {notice}}}]}}}}"
    );
    fleet.apply_yaml(HOST, &policy).await.map(drop)
}

async fn withdraw(fleet: &Fleet) -> Result<()> {
    fleet
        .kubectl(HOST, &["delete", "hpol/limited"])
        .await
        .map(drop)
}

async fn bring_back(fleet: &Fleet, notice: &str) -> Result<()> {
    grant(fleet, notice).await?;
    fleet
        .await_value(HOST, "deploy/app", GUEST_NAMESPACE, "{.spec.replicas}", "1")
        .await?;
    fleet.await_ready(HOME, "app", "stay").await
}

async fn identity(fleet: &Fleet, object: &str) -> Result<String> {
    let found = fleet.value(HOST, object, GUEST_NAMESPACE, IDENTITY).await?;
    ensure!(!found.is_empty(), "{object} does not exist");
    Ok(found)
}

async fn await_ended(fleet: &Fleet) -> Result<()> {
    fleet
        .await_value(HOST, "deploy/app", GUEST_NAMESPACE, IDENTITY, "")
        .await
}

/// Waits for these words in a message of the tenant's status.
async fn await_message(fleet: &Fleet, namespace: &str, words: &str) -> Result<()> {
    await_condition(format!("the status says '{words}'"), SOON, async || {
        let found = fleet
            .value(HOME, "fwl/app", namespace, "{.status..message}")
            .await?;
        ensure!(found.contains(words), "it says '{found}'");
        Ok(())
    })
    .await?;
    Ok(())
}

//! A pinned `Single` needs no lease, and fails over only when a person declares its host off.

use std::{net::IpAddr, pin::pin};

use anyhow::{Context as _, Result, ensure};
use futures::{TryStreamExt as _, future::ok};
use hanse_crds::{FederatedWorkload, FederatedWorkloadStatus, names::ROLLOUT_ANNOTATION};
use hanse_e2e::{Fleet, MemberPlan, SOON, Workload, dns::NameServer, yaml};
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams, WatchEvent, WatchParams},
};
use serde_json::json;
use tokio::time::timeout;

const HOME: &str = "lubeck";
const HOST: &str = "riga";
const NAME: &str = "till.apps.example.com";
const TILL: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "till",
};
/// It has no pin, so its failover shows that the host's lease is over.
const SCALES: Workload = Workload {
    name: "scales",
    ..TILL
};

const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: till}, spec: {type: LoadBalancer, selector: {app: till}, ports: [{port: 80}]}}";
const PLACEMENT: &str = "{mode: Single, require: {matchLabels: {keeps: 'yes'}}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_pinned_single_keeps_its_name_in_a_partition_and_fails_over_by_hand() -> Result<()> {
    let mut host = MemberPlan::new(HOST).owner("amber").label("keeps", "yes");
    let server = NameServer::add_to(&mut host, "apps.example.com").await?;
    let [home, successor] = [HOME, "bergen"].map(|name| MemberPlan::new(name).owner("amber"));
    let mut fleet = Fleet::federated("patience", [home, successor, host]).await?;
    start(&fleet).await?;
    let address = IpAddr::from([192, 0, 2, 1]);
    fleet
        .assign_load_balancer(HOST, "shop", "till", json!({"ip": address}))
        .await?;
    server.await_addresses(NAME, &[address]).await?;
    fleet.hanse(HOME, &["pin", "shop/till"]).await?;

    fleet.isolate(HOST)?;
    fleet
        .patch_member("bergen", &json!({"spec": {"labels": {"keeps": "yes"}}}))
        .await?;
    fleet
        .await_shares(
            "the unpinned workload fails over",
            &SCALES,
            &[("bergen", 1), (HOST, 0)],
        )
        .await?;
    fleet
        .await_shares("the pinned workload stays", &TILL, &[(HOST, 1)])
        .await?;
    ensure!(
        server.resolve(NAME).await? == [address],
        "the name has lost its address"
    );
    fleet
        .await_field(
            HOME,
            &TILL,
            "{.status.conditions[?(@.type=='Placed')].message}",
            "kubectl hanse promote",
        )
        .await?;

    fleet.kill(HOST).await?;
    // The command waits for `Ready`, which needs an address in the successor.
    tokio::try_join!(
        fleet.hanse(HOME, &["promote", "shop/till", "--yes"]),
        fleet.assign_load_balancer("bergen", "shop", "till", json!({"ip": "192.0.2.2"}))
    )?;
    fleet
        .await_shares("the pinned workload fails over", &TILL, &[("bergen", 1)])
        .await?;
    fleet.end().await
}

/// The plugin reads the status as soon as its request is answered. In an older status,
/// `federate --restore` would take a restore for done that has not begun.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn the_status_shows_a_request_before_the_request_is_answered() -> Result<()> {
    let host = MemberPlan::new(HOST).owner("amber").label("keeps", "yes");
    let fleet = Fleet::federated("answers", [MemberPlan::new(HOME).owner("amber"), host]).await?;
    start(&fleet).await?;
    for request in ["pin", "unpin", "pin", "unpin", "unpin"] {
        let status = timeout(SOON, status_at_answer(&fleet, request)).await??;
        let is_pinned = status.failover.is_some_and(|failover| failover.pinned);
        ensure!(
            is_pinned == (request == "pin"),
            "'{request}' is answered with an older status"
        );
    }
    fleet.end().await
}

/// Sends a request, and returns the status of the first version that lacks the annotation.
async fn status_at_answer(fleet: &Fleet, request: &str) -> Result<FederatedWorkloadStatus> {
    let api = Api::<FederatedWorkload>::namespaced(fleet.client(HOME)?, SCALES.namespace);
    let annotations = json!({ROLLOUT_ANNOTATION: json!(request).to_string()});
    let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
    let asked = api
        .patch(SCALES.name, &PatchParams::default(), &patch)
        .await?;
    let only_scales = WatchParams::default().fields("metadata.name=scales");
    let since = asked.resource_version().unwrap_or_default();
    let events = api.watch(&only_scales, &since).await?;
    let mut answered = pin!(events.try_filter_map(|event| {
        let WatchEvent::Modified(object) = event else {
            return ok(None);
        };
        let is_answered = !object.annotations().contains_key(ROLLOUT_ANNOTATION);
        ok(object.status.filter(|_| is_answered))
    }));
    answered.try_next().await?.context("the watch has ended")
}

async fn start(fleet: &Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["shop"]).await?;
    let deployment = |name| {
        yaml::deployment(name, 1).replace(
            "containers:",
            "terminationGracePeriodSeconds: 1, containers:",
        )
    };
    let till = yaml::workload("till", "shop", PLACEMENT, &[&deployment("till"), SERVICE]);
    let scales = yaml::workload("scales", "shop", PLACEMENT, &[&deployment("scales")]);
    let both = format!(
        "{till}  traffic: [{{host: {NAME}, to: {{kind: Service, name: till}}}}]\n---\n{scales}"
    );
    fleet.apply_yaml(HOME, &both).await?;
    for workload in [TILL, SCALES] {
        fleet
            .await_shares("the workload starts", &workload, &[(HOST, 1)])
            .await?;
    }
    Ok(())
}

//! A pinned `Single` needs no lease, and fails over only when a person declares its host off.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use hanse_e2e::{Fleet, MemberPlan, Workload, dns::NameServer, yaml};
use serde_json::json;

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

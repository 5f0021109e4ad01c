//! A federation of one cluster loses its volume, and with it the key of its member and the ledger.
//!
//! The operator is still told to found a federation, and founds none beside what the first one
//! runs. Once its owner says that the first one is gone, the second takes over what runs, though
//! its numbers are lower.
//!
//! Another one gets an older copy of its volume, and goes on with that once its owner says so.

use anyhow::{Result, ensure};
use hanse_crds::Quorum;
use hanse_e2e::{Fleet, MemberPlan, SOON, Workload, await_condition, workspace::WorkDir, yaml};
use serde_json::json;

const MEMBER: &str = "lubeck";

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_lost_volume_founds_nothing_until_its_owner_says_so() -> Result<()> {
    let plans = [MemberPlan::new(MEMBER).owner(WEB.owner)];
    let mut fleet = Fleet::federated("founding", plans).await?;
    fleet.create_namespaces(MEMBER, &[WEB.namespace]).await?;
    let web = yaml::workload(
        WEB.name,
        WEB.namespace,
        "{}",
        &[&yaml::deployment(WEB.name, 1)],
    );
    fleet.apply_yaml(MEMBER, &web).await?;
    // Each is an entry: the second federation begins below what this one has counted to.
    for replicas in 2..=6 {
        let more = json!({"spec": {"placement": {"replicas": replicas}}});
        fleet.patch_workload(MEMBER, &WEB, &more).await?;
        fleet
            .await_shares("the edit", &WEB, &[(MEMBER, replicas)])
            .await?;
    }
    fleet.await_ready(MEMBER, WEB.name, WEB.namespace).await?;
    let before = fleet.federation(MEMBER).await?.id;
    let pods = fleet.pods(MEMBER, &WEB).await?;

    let operator = fleet.operator(MEMBER)?;
    operator.kill().await?;
    operator.lose_volume()?;
    operator.restart_with("--found").await?;
    await_condition("it says why it founds nothing", SOON, async || {
        let log = fleet.operator_of(MEMBER)?.log_tail(5);
        ensure!(
            log.contains("nothing is founded"),
            "its log ends with {log}"
        );
        Ok(())
    })
    .await?;
    ensure!(fleet.federation(MEMBER).await?.id == before, "another one");

    fleet
        .kubectl(MEMBER, &["delete", "federation", "hanse"])
        .await?;
    let operator = fleet.operator(MEMBER)?;
    operator.kill().await?;
    operator.restart()?;
    let more = json!({"spec": {"placement": {"replicas": 7}}});
    fleet.patch_workload(MEMBER, &WEB, &more).await?;
    fleet
        .await_shares("a decision of the second", &WEB, &[(MEMBER, 7)])
        .await?;
    fleet.await_ready(MEMBER, WEB.name, WEB.namespace).await?;
    let now = fleet.pods(MEMBER, &WEB).await?;
    ensure!(now.is_superset(&pods), "{pods:?} became {now:?}");
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn an_older_copy_of_the_only_volume_goes_on_when_its_owner_says_so() -> Result<()> {
    let plans = [MemberPlan::new(MEMBER).owner(WEB.owner)];
    let mut fleet = Fleet::federated("older", plans).await?;
    fleet.create_namespaces(MEMBER, &[WEB.namespace]).await?;
    let deployment = yaml::deployment(WEB.name, 1);
    let web = yaml::workload(WEB.name, WEB.namespace, "{}", &[&deployment]);
    fleet.apply_yaml(MEMBER, &web).await?;
    let one = [(MEMBER, 1)];
    fleet.await_shares("the first share", &WEB, &one).await?;

    let snapshot = WorkDir::create("snapshot")?;
    let operator = fleet.operator(MEMBER)?;
    operator.stop().await?;
    operator.copy_ledger(snapshot.path())?;
    operator.restart()?;
    let more = json!({"spec": {"placement": {"replicas": 2}}});
    fleet.patch_workload(MEMBER, &WEB, &more).await?;
    let two = [(MEMBER, 2)];
    fleet.await_shares("after the copy", &WEB, &two).await?;
    let operator = fleet.operator(MEMBER)?;
    operator.stop().await?;
    operator.restore_ledger(snapshot.path())?;
    operator.restart()?;

    await_condition("it does not vote with the copy", SOON, async || {
        let log = fleet.operator_of(MEMBER)?.log_tail(50);
        ensure!(log.contains("is an older copy"), "its log ends with {log}");
        let quorum = fleet.federation(MEMBER).await?.quorum;
        ensure!(quorum == Some(Quorum::Lost), "it is {quorum:?}");
        Ok(())
    })
    .await?;
    fleet.hanse(MEMBER, &["recover", MEMBER, "--yes"]).await?;
    let more = json!({"spec": {"placement": {"replicas": 3}}});
    fleet.patch_workload(MEMBER, &WEB, &more).await?;
    let three = [(MEMBER, 3)];
    fleet.await_shares("a later decision", &WEB, &three).await?;
    fleet.end().await
}

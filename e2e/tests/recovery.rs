//! Most voters are gone for good. The remaining members continue with the ledger of one of these
//! members, each by decision of its owner.
//!
//! Another workload waits for lost members, and nothing of it moves.
//!
//! Three of four members vote. Two voters are killed. The third goes on alone, and the member that
//! never votes follows it. Later one of the two comes back after all, with all that it had. Then
//! every replica is lost, and a backup is not.

use std::fs;

use age::{pq, secrecy::ExposeSecret as _};
use anyhow::{Context as _, Result, ensure};
use hanse_crds::{ConditionStatus, Quorum, condition::VERIFIED};
use hanse_e2e::{Fleet, MemberPlan, SOON, Workload, await_condition, workspace::WorkDir, yaml};
use serde_json::json;

/// Goes on alone.
const HEIR: &str = "lubeck";
/// Never votes.
const FOLLOWER: &str = "oslo";
/// Comes back.
const RETURNS: &str = "riga";

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

/// Waits for members that are lost.
const DATABASE: Workload = Workload {
    name: "database",
    ..WEB
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn those_who_are_left_go_on_when_most_voters_are_gone_for_good() -> Result<()> {
    let members = [HEIR, "bergen", RETURNS, FOLLOWER];
    let mut plans = members.map(|name| MemberPlan::new(name).owner(WEB.owner));
    plans[3] = MemberPlan::new(FOLLOWER).owner(WEB.owner).dials_out_only();
    let mut fleet = Fleet::federated("recovery", plans).await?;
    for member in members {
        fleet.create_namespaces(member, &[WEB.namespace]).await?;
    }
    let web = yaml::workload(
        WEB.name,
        WEB.namespace,
        "{}",
        &[&yaml::deployment(WEB.name, 4)],
    );
    fleet.apply_yaml(FOLLOWER, &web).await?;
    let deployment = yaml::deployment(DATABASE.name, 4);
    let database = yaml::workload(DATABASE.name, DATABASE.namespace, "{}", &[&deployment]);
    fleet.apply_yaml(FOLLOWER, &database).await?;
    let waits = json!({"spec": {"failover": {"after": "Never"}}});
    fleet.patch_workload(FOLLOWER, &DATABASE, &waits).await?;
    let each = members.map(|member| (member, 1));
    fleet
        .await_shares("one of the database in each", &DATABASE, &each)
        .await?;
    fleet
        .await_shares("one replica in each member", &WEB, &each)
        .await?;
    let refused = fleet.hanse(HEIR, &["recover", HEIR, "--yes"]).await;
    ensure!(
        refused.is_err(),
        "recovered although there is a quorum: {refused:?}"
    );

    fleet.kill_all(&["bergen", RETURNS]).await?;
    for member in [HEIR, FOLLOWER] {
        await_loss(&fleet, member).await?;
        fleet.hanse(member, &["recover", HEIR, "--yes"]).await?;
    }
    let two_each = [(HEIR, 2), (FOLLOWER, 2)];
    fleet
        .await_shares("what the others ran", &WEB, &two_each)
        .await?;
    // A member is silent until it follows, and what is added to a workload meanwhile goes to
    // others.
    await_condition("everybody is heard", SOON, async || {
        let metrics = fleet.operator_of(HEIR)?.metrics().await?;
        ensure!(
            metrics.contains("\nhanse_silent_members 0\n"),
            "somebody is silent"
        );
        Ok(())
    })
    .await?;
    fleet
        .await_shares("no more than that", &WEB, &two_each)
        .await?;
    let more = json!({"spec": {"placement": {"replicas": 6}}});
    fleet.patch_workload(FOLLOWER, &WEB, &more).await?;
    fleet
        .await_shares("a later decision", &WEB, &[(HEIR, 3), (FOLLOWER, 3)])
        .await?;

    let left = [(HEIR, 1), (FOLLOWER, 1)];
    fleet
        .await_shares("nothing of the database moved", &DATABASE, &left)
        .await?;

    fleet.restart(RETURNS).await?;
    await_condition(
        format!("{RETURNS} knows what it may follow"),
        SOON,
        async || {
            let status = fleet.federation(RETURNS).await?;
            let reasons: Vec<_> = status
                .conditions
                .iter()
                .map(|it| it.reason.as_str())
                .collect();
            ensure!(reasons.contains(&"Succeeded"), "{reasons:?}");
            Ok(())
        },
    )
    .await?;
    fleet.hanse(RETURNS, &["recover", HEIR, "--yes"]).await?;
    let more = json!({"spec": {"placement": {"replicas": 9}}});
    fleet.patch_workload(RETURNS, &WEB, &more).await?;
    let each = [HEIR, FOLLOWER, RETURNS].map(|member| (member, 3));
    fleet
        .await_shares("a share of the member that came back", &WEB, &each)
        .await?;
    let back = [HEIR, FOLLOWER, RETURNS].map(|member| (member, 1));
    fleet
        .await_shares("the database is where it was", &DATABASE, &back)
        .await?;
    from_a_backup(&mut fleet).await?;
    fleet.end().await
}

/// Every replica of the ledger is lost, and a backup is not. What was asked for after it is asked
/// for again.
async fn from_a_backup(fleet: &mut Fleet) -> Result<()> {
    fleet.create_pod(HEIR).await?;
    let directory = WorkDir::create("backup")?;
    let [file, identity] = ["ledger.age", "key.txt"].map(|name| {
        let path = directory.path().join(name);
        path.to_string_lossy().into_owned()
    });
    let key = pq::Identity::generate();
    fs::write(&identity, key.to_string().expose_secret())?;
    let recipient = key.to_public().to_string();
    let backup = ["backup", &file, "--recipient", &recipient];
    let said = fleet.hanse(HEIR, &backup).await?;
    ensure!(said.contains("signed by 1 of 1 voters"), "{said}");
    let kept = [file.as_str(), "--identity", &identity];
    most_voters_signed(fleet, &kept).await?;
    let restore = [&["restore"], &kept[..]].concat();
    let refused = fleet.hanse(HEIR, &restore).await;
    let newer = refused
        .as_ref()
        .is_err_and(|it| it.to_string().contains("newer than any backup"));
    ensure!(newer, "restored although there is a quorum: {refused:?}");
    let pods = fleet.pods(HEIR, &WEB).await?;
    let more = json!({"spec": {"placement": {"replicas": 12}}});
    fleet.patch_workload(RETURNS, &WEB, &more).await?;
    let each = [HEIR, FOLLOWER, RETURNS].map(|member| (member, 4));
    fleet
        .await_shares("a decision after the backup", &WEB, &each)
        .await?;

    for member in [HEIR, RETURNS] {
        fleet.operator(member)?.kill().await?;
    }
    for member in [HEIR, RETURNS] {
        let operator = fleet.operator(member)?;
        operator.lose_ledger()?;
        operator.restart()?;
    }
    fleet.hanse(HEIR, &restore).await?;
    for member in [HEIR, FOLLOWER, RETURNS] {
        await_loss(fleet, member).await?;
        fleet.hanse(member, &["recover", HEIR, "--yes"]).await?;
    }
    let more = json!({"spec": {"placement": {"replicas": 15}}});
    fleet.patch_workload(RETURNS, &WEB, &more).await?;
    // Not evenly: others may have run a part of RETURNS in addition when this was decided, and what
    // runs does not move.
    await_condition("decisions go on from the backup", SOON, async || {
        let shares = fleet.shares(&WEB).await?;
        let all: i32 = shares.values().sum();
        ensure!(all == 15, "{all} replicas run: {shares:?}");
        Ok(())
    })
    .await?;
    let now = fleet.pods(HEIR, &WEB).await?;
    ensure!(
        now.is_superset(&pods),
        "pods were replaced: {pods:?}, then {now:?}"
    );
    Ok(())
}

/// Every member finds that it is told what most voters signed, and a backup shows whether it was
/// changed.
async fn most_voters_signed(fleet: &Fleet, backup: &[&str]) -> Result<()> {
    for member in [HEIR, FOLLOWER, RETURNS] {
        let verified = format!("{member} finds that its leader does not lie");
        await_condition(verified, SOON, async || {
            let conditions = fleet.federation(member).await?.conditions;
            let verified = conditions.into_iter().find(|it| it.type_ == VERIFIED);
            let verified = verified.context("it has no such condition")?;
            ensure!(verified.status == ConditionStatus::True, "{verified:?}");
            Ok(())
        })
        .await?;
        let said = fleet.hanse(member, &["audit", "verify"]).await?;
        ensure!(said.contains("voters: "), "{said}");
    }
    let verify = [&["audit", "verify"], backup].concat();
    let said = fleet.hanse(HEIR, &verify).await?;
    ensure!(said.contains("voters: "), "{said}");
    let whole = fs::read(backup[0])?;
    let mut changed = whole.clone();
    let last = changed.last_mut().context("it is not empty")?;
    *last ^= 1;
    fs::write(backup[0], changed)?;
    let said = fleet.hanse(HEIR, &verify).await;
    fs::write(backup[0], whole)?;
    ensure!(said.is_err(), "a changed backup is believed: {said:?}");
    Ok(())
}

async fn await_loss(fleet: &Fleet, member: &str) -> Result<()> {
    let lost = format!("{member} knows that the quorum is lost");
    await_condition(lost, SOON, async || {
        let quorum = fleet.federation(member).await?.quorum;
        ensure!(quorum == Some(Quorum::Lost), "it is {quorum:?}");
        Ok(())
    })
    .await
    .map_err(Into::into)
}

//! An owner's only cluster is gone for good, and a copy of its member's key is not.
//!
//! In another cluster the copy starts nothing, because the first one may still run what the member
//! was told. Once its owner says that it does not, the other cluster is the member, and the owner
//! has its workloads again.

use anyhow::{Context as _, Result, ensure};
use hanse_crds::Lease;
use hanse_e2e::{Fleet, Links, MemberPlan, SOON, Workload, await_condition, shared};
use serde_json::json;

const STAYS: &str = "riga";
const LOST: &str = "lubeck";
/// Takes the place of the lost one.
const SPARE: &str = "bergen";

const WEB: Workload = Workload {
    owner: "beta",
    namespace: "shop",
    name: "web",
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_copied_member_starts_in_another_cluster_only_if_its_owner_says_so() -> Result<()> {
    let owners = [(STAYS, "amber"), (LOST, WEB.owner), (SPARE, WEB.owner)];
    let mut plans = owners.map(|(name, owner)| MemberPlan::new(name).owner(owner));
    plans[1].operator_flags = shared();
    let mut fleet = Fleet::start("replaced", plans, Links::Proxied).await?;
    fleet.found(STAYS).await?;
    let invitation = fleet.invite(STAYS, WEB.owner, &[]).await?;
    fleet.join(LOST, &invitation).await?;
    for member in [LOST, SPARE] {
        fleet.create_namespaces(member, &[WEB.namespace]).await?;
    }
    fleet.apply_example(STAYS, "hosting-policy.yaml").await?;
    fleet.apply_example(LOST, "web.yaml").await?;
    let ready = "{.status.conditions[?(@.type=='Ready')].reason}";
    fleet
        .await_field(LOST, &WEB, ready, "AllReplicasReady")
        .await?;
    let identity = fleet.identity(LOST).await?;
    fleet.kill(LOST).await?;
    fleet
        .await_shares("all in the one that is left", &WEB, &[(STAYS, 6)])
        .await?;
    fleet.move_operator(LOST, SPARE, &identity).await?;
    let mut flag = String::new();
    await_condition("the copy says what it needs", SOON, async || {
        let log = fleet.operator_of(LOST)?.log_tail(5);
        let mut words = log.split_whitespace();
        let found = words.find(|word| word.starts_with("--replaces-cluster="));
        flag = found.with_context(|| log.clone())?.to_owned();
        Ok(())
    })
    .await?;
    await_lease(&fleet, Lease::Lost).await?;

    fleet.operator(LOST)?.restart_with(&flag).await?;
    await_lease(&fleet, Lease::Held).await?;
    // The operator renews its lease before it mirrors the workload into the new cluster.
    fleet.await_ready(SPARE, WEB.name, WEB.namespace).await?;
    let more = json!({"spec": {"placement": {"replicas": 12}}});
    fleet.patch_workload(SPARE, &WEB, &more).await?;
    let each = [(STAYS, 6), (SPARE, 6)];
    fleet.await_shares("six in each", &WEB, &each).await?;
    fleet.end().await
}

async fn await_lease(fleet: &Fleet, expected: Lease) -> Result<()> {
    let what = format!("the lease of {LOST} is {expected:?}");
    await_condition(what, SOON, async || {
        let lease = fleet.lease(STAYS, LOST).await?;
        ensure!(lease == Some(expected), "it is {lease:?}");
        Ok(())
    })
    .await
    .map_err(Into::into)
}

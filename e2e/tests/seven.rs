//! Seven clusters vote. All three of one provider are killed at once, the leader's among them: the
//! other four go on deciding, and run everything.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use hanse_crds::{Lease, Quorum};
use hanse_e2e::{Fleet, MemberPlan, SOON, Workload, await_condition};
use serde_json::json;

const WEB: Workload = Workload {
    owner: "fjord",
    namespace: "shop",
    name: "web",
};

/// Where the workload is applied.
const HOME: &str = "bergen";

/// The clusters of one provider. The first founds the federation, and so leads it.
const LOST: [&str; 3] = ["lubeck", "visby", "rostock"];

const LEFT: [&str; 4] = [HOME, "riga", "danzig", "oslo"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run planner` runs it"]
async fn the_loss_of_a_provider_with_three_of_seven_voters_is_survived() -> Result<()> {
    let plans = [
        MemberPlan::new(LOST[0]).located("baltic", "west"),
        MemberPlan::new(HOME).owner(WEB.owner),
        MemberPlan::new(LOST[1]).located("baltic", "east"),
        MemberPlan::new(LOST[2]).located("baltic", "south"),
        MemberPlan::new(LEFT[1]),
        MemberPlan::new(LEFT[2]),
        MemberPlan::new(LEFT[3]),
    ];
    let mut fleet = Fleet::federated("seven", plans).await?;
    let voters = fleet.federation(HOME).await?.voter_count;
    ensure!(voters == 7, "there are {voters} voters");
    fleet.await_consent_of_all(HOME).await?;
    fleet.apply_example(HOME, "web.yaml").await?;
    let replicas = json!({"spec": {"placement": {"replicas": 14, "survive": "Provider"}}});
    fleet.patch_workload(HOME, &WEB, &replicas).await?;
    let two_each: Vec<_> = LOST
        .iter()
        .chain(&LEFT)
        .map(|member| (*member, 2))
        .collect();
    fleet
        .await_shares("each member runs two", &WEB, &two_each)
        .await?;
    let survivable = "{.status.conditions[?(@.type=='Survivable')].status}";
    fleet.await_field(HOME, &WEB, survivable, "True").await?;

    fleet.kill_all(&LOST).await?;
    everything_runs_in_the_others(&fleet).await?;
    the_others_decide(&fleet).await?;
    fleet.end().await
}

/// The four surviving members run all replicas, and none of them runs fewer than before.
async fn everything_runs_in_the_others(fleet: &Fleet) -> Result<()> {
    await_condition("all replicas are ready in four members", SOON, async || {
        for member in LOST {
            let lease = fleet.lease(HOME, member).await?;
            ensure!(lease == Some(Lease::Lost), "{member}'s lease is {lease:?}");
        }
        let shares: BTreeMap<_, _> = fleet.settled_shares(HOME, &WEB).await?;
        let least = shares.values().min().copied().unwrap_or_default();
        ensure!(
            shares.len() == 4 && shares.values().sum::<i32>() == 14 && least >= 2,
            "the replicas are {shares:?}"
        );
        Ok(())
    })
    .await?;
    Ok(())
}

async fn the_others_decide(fleet: &Fleet) -> Result<()> {
    let leader = fleet.leader().await?;
    ensure!(!LOST.contains(&leader.as_str()), "{leader} leads");
    let quorum = fleet.federation(HOME).await?.quorum;
    ensure!(
        quorum != Some(Quorum::Healthy),
        "three of seven are gone, and it is {quorum:?}"
    );
    let more = json!({"spec": {"placement": {"replicas": 16}}});
    fleet.patch_workload(HOME, &WEB, &more).await?;
    let four_each = LEFT.map(|member| (member, 4));
    fleet
        .await_shares("an edit is decided", &WEB, &four_each)
        .await
}

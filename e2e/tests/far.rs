//! Voters on three continents: a round trip between any two takes 300 ms. With the default settings
//! they are a quorum, suspect nobody, and take over what one of them ran.

use std::time::Duration;

use anyhow::{Result, ensure};
use hanse_e2e::{Direction, Fleet, Flow, Links, MemberPlan, Workload, hold_condition, yaml};

/// From one cluster to another.
const ONE_WAY: Duration = Duration::from_millis(150);

/// Twenty heartbeats of a member, and two leases.
const STEADY: Duration = Duration::from_secs(10);

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn clusters_on_three_continents_are_one_federation() -> Result<()> {
    let members = ["lubeck", "sydney", "valparaiso"];
    let plans = members.map(|name| MemberPlan::new(name).owner(WEB.owner));
    let mut fleet = Fleet::start("far", plans, Links::Proxied).await?;
    for from in members {
        for to in members.into_iter().filter(|to| *to != from) {
            for direction in [Direction::Forward, Direction::Backward] {
                fleet.link(from, to)?.set(direction, Flow::Delay(ONE_WAY));
            }
        }
    }
    fleet.federate().await?;
    for member in members {
        fleet.create_namespaces(member, &[WEB.namespace]).await?;
    }
    let web = yaml::workload(
        WEB.name,
        WEB.namespace,
        "{}",
        &[&yaml::deployment(WEB.name, 6)],
    );
    fleet.apply_yaml("sydney", &web).await?;
    let each = members.map(|member| (member, 2));
    fleet.await_shares("two each", &WEB, &each).await?;
    let term = fleet.federation("lubeck").await?.term;
    hold_condition("one leader leads, and nothing moves", STEADY, async || {
        let now = fleet.federation("lubeck").await?.term;
        ensure!(now == term, "term {term:?} became {now:?}");
        for reason in ["Surged", "Moved"] {
            let events = fleet.events("sydney", &WEB, reason).await?;
            ensure!(events.is_empty(), "something moved: {events:?}");
        }
        Ok(())
    })
    .await?;
    fleet.kill("lubeck").await?;
    let left = [("sydney", 3), ("valparaiso", 3)];
    fleet
        .await_shares("the others took over", &WEB, &left)
        .await?;
    fleet.end().await
}

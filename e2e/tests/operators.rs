//! Two operators of one member: while one of them runs, nothing moves and nothing stops, whichever
//! goes and however.

use anyhow::{Context, Result, ensure};
use futures::{TryStreamExt, future};
use hanse_crds::{FederatedWorkload, names};
use hanse_e2e::{Fleet, MemberPlan, Operator, SOON, Workload, await_condition, shared, yaml};
use kube::{
    Api,
    runtime::{WatchStreamExt, watcher},
};
use serde_json::json;

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

const SURVIVABLE: &str = "{.status.conditions[?(@.type=='Survivable')].message}";

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_member_with_two_operators_misses_neither() -> Result<()> {
    let mut plans = MEMBERS.map(|name| MemberPlan::new(name).owner("amber"));
    plans[0].operator_flags = shared();
    let mut fleet = Fleet::federated("operators", plans).await?;
    for member in MEMBERS {
        fleet.create_namespaces(member, &["shop"]).await?;
    }
    let mut standby = fleet.start_standby("lubeck").await?;
    await_condition("the standby is ready", SOON, async || standby.ready().await).await?;
    await_active(&fleet, "first").await?;
    let web = yaml::workload("web", "shop", "{}", &[&yaml::deployment("web", 3)]);
    fleet.apply_yaml("bergen", &web).await?;
    await_each(&fleet, 1).await?;
    // Said once the leader has simulated losses; what is compared below begins after that.
    let simulated = "survives the loss of any one provider";
    fleet
        .await_field("bergen", &WEB, SURVIVABLE, simulated)
        .await?;
    let pods = fleet.pods("lubeck", &WEB).await?;

    // It leads: what was planned and what hosts reported is gone with it.
    ensure!(fleet.leader().await? == "lubeck", "another one leads");
    let seen = tokio::spawn(seen_until(fleet.client("bergen")?, 6));
    fleet.operator("lubeck")?.kill().await?;
    await_active(&fleet, "standby").await?;
    scale(&fleet, 6).await?;
    let seen = seen.await??;
    ensure!(seen.len() == 1, "the status went through {seen:#?}");

    fleet.operator("lubeck")?.restart()?;
    await_ready(&fleet).await?;
    standby.stop().await?;
    await_active(&fleet, "first").await?;
    scale(&fleet, 9).await?;

    let now = fleet.pods("lubeck", &WEB).await?;
    ensure!(pods.is_subset(&now), "{pods:?} became {now:?}");

    restart(&mut standby).await?;
    a_volume_that_is_lost_costs_no_membership(&mut fleet).await?;
    standby.stop().await?;
    await_active(&fleet, "first").await?;
    restart(&mut standby).await?;
    one_that_stood_still_changes_nothing(&mut fleet, &standby).await?;
    standby.stop().await?;
    await_active(&fleet, "first").await?;
    restart(&mut standby).await?;
    one_that_is_cut_off_leaves_the_cluster_to_the_other(&fleet).await?;

    for reason in ["Surged", "Moved"] {
        let events = fleet.events("bergen", &WEB, reason).await?;
        ensure!(events.is_empty(), "something moved: {events:?}");
    }
    fleet.end().await
}

/// Missing RBAC rights stand in for a slow API server: the operator's second turn ends before it
/// has listed the workloads.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn an_operator_that_lost_the_lease_during_its_start_acts_again() -> Result<()> {
    let mut plan = MemberPlan::new("lubeck").owner("amber");
    plan.operator_flags = shared();
    let fleet = Fleet::federated("interrupted-start", [plan]).await?;
    fleet.create_namespaces("lubeck", &["shop"]).await?;

    allow_on_workloads(&fleet, "get").await?;
    interrupt_turn(&fleet).await?;
    interrupt_turn(&fleet).await?;
    allow_on_workloads(&fleet, "*").await?;

    let web = yaml::workload("web", "shop", "{}", &[&yaml::deployment("web", 1)]);
    fleet.apply_yaml("lubeck", &web).await?;
    fleet.await_ready("lubeck", "web", "shop").await?;
    fleet.end().await
}

/// Sets the only verb of the first rule of lubeck's `ClusterRole`, which covers the workloads.
async fn allow_on_workloads(fleet: &Fleet, verb: &str) -> Result<()> {
    let patch = json!([
        {"op": "test", "path": "/rules/0/resources/0", "value": "federatedworkloads"},
        {"op": "replace", "path": "/rules/0/verbs", "value": [verb]},
    ]);
    let patch = format!("--patch={patch}");
    let role = "clusterrole/hanse-system:hanse";
    let arguments = ["patch", role, "--type=json", &patch];
    fleet.kubectl("lubeck", &arguments).await.map(drop)
}

/// Gives the Lease to an operator that never renews it, and waits until lubeck's operator is active
/// again.
async fn interrupt_turn(fleet: &Fleet) -> Result<()> {
    let patch = r#"--patch={"spec": {"holderIdentity": "absent"}}"#;
    let namespace = names::DEFAULT_NAMESPACE;
    let arguments = ["patch", "lease/hanse-member", "-n", namespace, patch];
    fleet.kubectl("lubeck", &arguments).await?;
    await_active(fleet, "first").await?;
    await_condition("the operator begins its next turn", SOON, async || {
        let metrics = fleet.operator_of("lubeck")?.metrics().await?;
        ensure!(metrics.contains("hanse_active 1"), "it is a standby");
        Ok(())
    })
    .await?;
    Ok(())
}

/// The different things that the workload's status says until so many replicas are wanted.
async fn seen_until(client: kube::Client, desired: i32) -> Result<Vec<String>> {
    let api: Api<FederatedWorkload> = Api::namespaced(client, WEB.namespace);
    let statuses = watcher(api, watcher::Config::default()).applied_objects();
    let statuses = statuses.map_ok(|workload| workload.status.unwrap_or_default());
    let statuses = statuses.try_take_while(|status| future::ok(status.desired != desired));
    let said = statuses.map_ok(|status| {
        let conditions = status.conditions.iter();
        let said = conditions.map(|it| format!("{} {:?}: {}", it.type_, it.status, it.message));
        said.collect::<Vec<_>>().join("\n")
    });
    let mut said: Vec<String> = said.try_collect().await.context("the watch ended")?;
    said.dedup();
    Ok(said)
}

/// The member goes on with what its operators share, and votes under another number.
async fn a_volume_that_is_lost_costs_no_membership(fleet: &mut Fleet) -> Result<()> {
    let key = fleet
        .row("bergen", "lubeck")
        .await?
        .status
        .and_then(|status| status.key);
    fleet.operator("lubeck")?.stop().await?;
    await_active(fleet, "standby").await?;
    fleet.operator("lubeck")?.lose_volume()?;
    // As the chart leaves it in place. It must not found a second federation.
    fleet.operator("lubeck")?.restart_with("--found").await?;
    await_ready(fleet).await?;
    fleet.await_quorum().await?;
    let now = fleet
        .row("bergen", "lubeck")
        .await?
        .status
        .and_then(|status| status.key);
    ensure!(now == key, "{key:?} became {now:?}");
    Ok(())
}

/// The workload is scaled down while the active operator stands still.
async fn one_that_stood_still_changes_nothing(fleet: &mut Fleet, standby: &Operator) -> Result<()> {
    let paused = |fleet: &Fleet, pause: bool| -> Result<()> {
        let process = fleet.operator_of("lubeck")?.process();
        process
            .into_iter()
            .for_each(|it| if pause { it.pause() } else { it.resume() });
        Ok(())
    };
    paused(fleet, true)?;
    await_active(fleet, "standby").await?;
    scale(fleet, 3).await?;
    paused(fleet, false)?;
    await_condition(
        "the first operator knows that it is a standby",
        SOON,
        async || {
            let metrics = fleet.operator_of("lubeck")?.metrics().await?;
            ensure!(metrics.contains("hanse_active 0"), "it is active");
            Ok(())
        },
    )
    .await?;
    let metrics = standby.metrics().await?;
    ensure!(metrics.contains("hanse_active 1"), "nobody is active");
    await_each(fleet, 1).await
}

/// It reaches its API server and no other member, and so would act on nothing new.
async fn one_that_is_cut_off_leaves_the_cluster_to_the_other(fleet: &Fleet) -> Result<()> {
    fleet.isolate("lubeck")?;
    await_active(fleet, "standby").await?;
    scale(fleet, 6).await?;
    fleet.heal_all();
    Ok(())
}

/// Waits until this operator of lubeck acts.
async fn await_active(fleet: &Fleet, operator: &str) -> Result<()> {
    let holder = "jsonpath={.spec.holderIdentity}";
    let get = [
        "get",
        "lease",
        "hanse-member",
        "-n",
        names::DEFAULT_NAMESPACE,
        "-o",
        holder,
    ];
    await_condition(
        format!("the {operator} operator of lubeck is active"),
        SOON,
        async || {
            let active = fleet.kubectl("lubeck", &get).await?;
            ensure!(active == operator, "{active:?} is");
            Ok(())
        },
    )
    .await?;
    Ok(())
}

async fn restart(operator: &mut Operator) -> Result<()> {
    operator.restart()?;
    await_condition("the standby is ready", SOON, async || {
        operator.ready().await
    })
    .await?;
    Ok(())
}

async fn await_ready(fleet: &Fleet) -> Result<()> {
    let operator = fleet.operator_of("lubeck")?;
    await_condition("lubeck's operator is ready", SOON, async || {
        operator.ready().await
    })
    .await?;
    Ok(())
}

/// Changes how many replicas the workload has, and waits until each member runs its third.
async fn scale(fleet: &Fleet, replicas: i32) -> Result<()> {
    let patch = json!({"spec": {"placement": {"replicas": replicas}}});
    fleet.patch_workload("bergen", &WEB, &patch).await?;
    await_each(fleet, replicas / 3).await
}

async fn await_each(fleet: &Fleet, replicas: i32) -> Result<()> {
    let shares = MEMBERS.map(|member| (member, replicas));
    let what = format!("{replicas} replicas in each member");
    fleet.await_shares(&what, &WEB, &shares).await?;
    fleet.await_ready("bergen", "web", "shop").await
}

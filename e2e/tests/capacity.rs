//! Nothing is placed where it has no room: by the shape of nodes, on real nodes and pods. One fleet
//! of three members of one owner; each has three nodes, none of which holds two pods of ten cores.

use std::{fs, time::Duration};

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, Workload, await_condition, hold_condition, workspace::WorkDir, yaml,
};
use serde_json::json;

/// Several times what the leader takes to decide, and a host to act.
const STAYS: Duration = Duration::from_secs(10);
const OWNER: &str = "amber";
const NAMESPACE: &str = "shop";
const PLACED: &str = "{.status.conditions[?(@.type=='Placed')].message}";
const SURVIVABLE: &str = "{.status.conditions[?(@.type=='Survivable')].message}";
const EXCLUDED: &str = "{.status.excluded[*].message}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run planner` runs it"]
async fn a_workload_goes_where_nodes_have_room_for_its_pods() -> Result<()> {
    let plans = [
        MemberPlan::new("lubeck").owner(OWNER),
        MemberPlan::new("bergen").owner(OWNER),
        MemberPlan::new("riga").owner(OWNER),
    ];
    let mut fleet = Fleet::federated("capacity", plans).await?;
    for member in ["lubeck", "bergen", "riga"] {
        fleet.create_namespaces(member, &[NAMESPACE]).await?;
    }
    only_nodes_with_graphics_cards_hold_what_asks_for_them(&fleet).await?;
    replicas_are_shared_out_by_room_where_a_workload_says_so(&fleet).await?;
    a_quota_allows_no_more(&fleet).await?;
    a_full_member_gets_no_more(&fleet).await?;
    a_more_important_workload_gets_the_place_of_one_that_may_be_preempted(&fleet).await?;
    what_fits_nowhere_after_a_loss_is_said_and_runs_as_soon_as_it_fits(&mut fleet).await?;
    an_elastic_member_is_never_full(&mut fleet).await?;
    fleet.end().await
}

fn named(name: &'static str) -> Workload {
    Workload {
        owner: OWNER,
        namespace: NAMESPACE,
        name,
    }
}

/// A Deployment whose pods each ask for `requests`.
fn requesting(name: &str, replicas: u32, requests: &str) -> String {
    let requested = format!("name: app, resources: {{requests: {requests}, limits: {requests}}}");
    yaml::deployment(name, replicas).replace("name: app", &requested)
}

/// A workload of a Deployment whose pods each ask for `requests`.
fn workload(name: &str, replicas: u32, requests: &str) -> String {
    let deployment = requesting(name, replicas, requests);
    yaml::workload(name, NAMESPACE, "{mode: Divided}", &[&deployment])
}

async fn apply(fleet: &Fleet, name: &str, replicas: u32, requests: &str) -> Result<()> {
    let workload = workload(name, replicas, requests);
    fleet.apply_yaml("bergen", &workload).await.map(drop)
}

/// Changes what a node has of a resource.
async fn equip(fleet: &Fleet, node: &str, resource: &str, amount: &str) -> Result<()> {
    let (member, _) = node.rsplit_once('-').unwrap_or((node, ""));
    let amounts = format!(r#"{{"{resource}": "{amount}"}}"#);
    let patch = format!(r#"{{"status": {{"capacity": {amounts}, "allocatable": {amounts}}}}}"#);
    let arguments = [
        "patch",
        "node",
        node,
        "--subresource=status",
        "--type=merge",
        "-p",
        &patch,
    ];
    fleet.kubectl(member, &arguments).await.map(drop)
}

async fn only_nodes_with_graphics_cards_hold_what_asks_for_them(fleet: &Fleet) -> Result<()> {
    let train = named("train");
    apply(fleet, train.name, 2, "{nvidia.com/gpu: 2}").await?;
    let why = "no member that may host it has room for it";
    fleet.await_field("bergen", &train, PLACED, why).await?;
    let why = "a pod asks for nvidia.com/gpu 2, and no node has more than 0 left";
    fleet.await_field("bergen", &train, EXCLUDED, why).await?;

    // Four in all, but three on one node: room for one pod.
    equip(fleet, "riga-0", "nvidia.com/gpu", "3").await?;
    equip(fleet, "riga-1", "nvidia.com/gpu", "1").await?;
    let one = [("riga", 1)];
    fleet
        .await_shares("one pod fits one node", &train, &one)
        .await?;
    let why = "1 of 2 replicas have room nowhere; each asks for nvidia.com/gpu 2";
    fleet.await_field("bergen", &train, PLACED, why).await?;
    equip(fleet, "lubeck-2", "nvidia.com/gpu", "2").await?;
    let both = [("riga", 1), ("lubeck", 1)];
    fleet
        .await_shares("the other fits elsewhere", &train, &both)
        .await
}

async fn replicas_are_shared_out_by_room_where_a_workload_says_so(fleet: &Fleet) -> Result<()> {
    equip(fleet, "lubeck-0", "example.com/disk", "12").await?;
    equip(fleet, "riga-0", "example.com/disk", "4").await?;
    let render = named("render");
    let deployment = requesting(render.name, 4, "{example.com/disk: 1}");
    let placement = "{mode: Divided, divide: ByCapacity}";
    let workload = yaml::workload(render.name, NAMESPACE, placement, &[&deployment]);
    // Both have told the leader of their new room.
    await_simulated(fleet, &workload, "lubeck -→3, riga -→1").await?;
    fleet.apply_yaml("bergen", &workload).await?;
    let shares = [("lubeck", 3), ("riga", 1)];
    fleet
        .await_shares(
            "three times the room, three times as many",
            &render,
            &shares,
        )
        .await?;
    fleet.delete_workload("bergen", &render).await
}

async fn a_quota_allows_no_more(fleet: &Fleet) -> Result<()> {
    let limited = Workload {
        namespace: "limited",
        ..named("few")
    };
    for member in ["lubeck", "bergen", "riga"] {
        fleet
            .create_namespaces(member, &[limited.namespace])
            .await?;
    }
    let quota = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: pods, namespace: limited}, spec: {hard: {pods: 1}}}";
    fleet.apply_yaml("lubeck", quota).await?;
    let deployment = requesting(limited.name, 5, "{cpu: 1}");
    let placement = "{mode: Divided}";
    let workload = yaml::workload(limited.name, limited.namespace, placement, &[&deployment]);
    await_simulated(fleet, &workload, "bergen -→2, lubeck -→1, riga -→2").await?;
    fleet.apply_yaml("bergen", &workload).await?;
    let name = limited.name;
    fleet.await_ready("bergen", name, limited.namespace).await?;
    fleet.delete_workload("bergen", &limited).await
}

async fn a_full_member_gets_no_more(fleet: &Fleet) -> Result<()> {
    // Somebody's own pods on two of the three nodes.
    let deployment = requesting("local", 2, "{cpu: 10}")
        .replace("{name: local}", "{name: local, namespace: shop}");
    fleet.apply_yaml("lubeck", &deployment).await?;
    fleet
        .await_value(
            "lubeck",
            "deploy/local",
            NAMESPACE,
            "{.status.readyReplicas}",
            "2",
        )
        .await?;
    let web = workload("web", 7, "{cpu: 10}");
    await_simulated(fleet, &web, "bergen -→3, lubeck -→1, riga -→3").await?;
    apply(fleet, "web", 7, "{cpu: 10}").await?;
    let shares = [("lubeck", 1), ("bergen", 3), ("riga", 3)];
    fleet
        .await_shares(
            "each member gets what its nodes hold",
            &named("web"),
            &shares,
        )
        .await?;
    apply(fleet, "more", 1, "{cpu: 10}").await?;
    let why = "a pod asks for cpu 10, and no node has more than";
    fleet
        .await_field("bergen", &named("more"), EXCLUDED, why)
        .await?;
    stays(fleet, &named("more"), &[]).await
}

async fn a_more_important_workload_gets_the_place_of_one_that_may_be_preempted(
    fleet: &Fleet,
) -> Result<()> {
    let (web, more) = (named("web"), named("more"));
    let yields = json!({"spec": {"priority": -1, "preemptible": true}});
    fleet.patch_workload("bergen", &web, &yields).await?;
    fleet.await_ready("bergen", more.name, NAMESPACE).await?;
    let why = "1 of 7 replicas have room nowhere; each asks for cpu 10";
    fleet.await_field("bergen", &web, PLACED, why).await?;
    let note = "it made room for amber/shop/more";
    await_condition("an Event says for whom", SOON, async || {
        let events = fleet.events("bergen", &web, "Moved").await?;
        ensure!(
            events
                .iter()
                .any(|it| it.message.as_deref().is_some_and(|it| it.contains(note))),
            "no '{note}' in {events:?}"
        );
        Ok(())
    })
    .await?;
    fleet.delete_workload("bergen", &more).await?;
    let shares = [("lubeck", 1), ("bergen", 3), ("riga", 3)];
    fleet
        .await_shares("it gets the place back", &web, &shares)
        .await?;
    let keeps = json!({"spec": {"priority": null, "preemptible": null}});
    fleet.patch_workload("bergen", &web, &keeps).await?;
    apply(fleet, more.name, 1, "{cpu: 10}").await?;
    stays(fleet, &more, &[]).await
}

/// Waits until a simulation says that this workload would run like that. A measure of room is a
/// second old at most.
async fn await_simulated(fleet: &Fleet, workload: &str, moves: &str) -> Result<()> {
    let directory = WorkDir::create("capacity-simulated")?;
    let file = directory.path().join("workload.yaml");
    fs::write(&file, workload)?;
    let file = file.to_string_lossy();
    let simulate = ["simulate", "--change", &file];
    await_condition("a simulation shows what fits", SOON, async || {
        let output = fleet.cli("bergen", &simulate)?.output().await?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(text.contains(moves), "no '{moves}' in {text}");
        Ok(())
    })
    .await?;
    Ok(())
}

async fn what_fits_nowhere_after_a_loss_is_said_and_runs_as_soon_as_it_fits(
    fleet: &mut Fleet,
) -> Result<()> {
    let web = named("web");
    let why = "would not survive the loss of any one cluster: without member 'bergen' 3 of 7 replicas have room nowhere";
    fleet.await_field("bergen", &web, SURVIVABLE, why).await?;
    fleet.kill("riga").await?;
    let why = "3 of 7 replicas have room nowhere; each asks for cpu 10";
    fleet.await_field("bergen", &web, PLACED, why).await?;
    let reason = "{.status.conditions[?(@.type=='Placed')].reason}";
    fleet
        .await_field("bergen", &web, reason, "NotAllPlaced")
        .await?;
    let shares = [("lubeck", 1), ("bergen", 3)];
    stays(fleet, &web, &shares).await?;
    equip(fleet, "bergen-1", "cpu", "40").await?;
    let shares = [("lubeck", 1), ("bergen", 5)];
    fleet
        .await_shares("a larger node takes two over", &web, &shares)
        .await?;
    let why = "1 of 7 replicas have room nowhere; each asks for cpu 10";
    fleet.await_field("bergen", &web, PLACED, why).await
}

async fn an_elastic_member_is_never_full(fleet: &mut Fleet) -> Result<()> {
    let operator = fleet.operator("lubeck")?;
    operator.restart_with("--capacity=Elastic").await?;
    let web = named("web");
    let shares = [("lubeck", 2), ("bergen", 5)];
    fleet.await_shares("it takes the rest", &web, &shares).await
}

async fn stays(fleet: &Fleet, workload: &Workload, expected: &[(&str, i32)]) -> Result<()> {
    let expected = expected.iter();
    let expected = expected
        .map(|(member, replicas)| ((*member).to_owned(), *replicas))
        .collect();
    hold_condition("nothing moves", STAYS, async || {
        let shares = fleet.shares(workload).await?;
        ensure!(shares == expected, "the replicas are {shares:?}");
        Ok(())
    })
    .await
}

//! `bulk --crowded`: the load on an API server while many pods find no node, and a failover in that
//! state.
//!
//! Each workload is a Deployment of two replicas in one namespace. Every second asks for a node
//! that does not exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use hanse_crds::FederatedWorkload;
use hanse_e2e::{Fleet, Links, MemberPlan, yaml};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::ConfigMap};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams, PostParams},
    runtime::{WatchStreamExt, watcher},
};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout, timeout_at};

use super::{path::NAMESPACE, rounded};

const MEMBERS: [&str; 3] = ["one", "two", "three"];

/// How long the clusters run between the last Deployment and the loss.
const OBSERVED: Duration = Duration::from_mins(1);

/// The longest wait for all shares.
const PATIENCE: Duration = Duration::from_mins(10);

/// The replicas of each Deployment, by member.
type Replicas = BTreeMap<String, BTreeMap<&'static str, i32>>;

pub(super) async fn run(workloads: u32) -> Result<Value> {
    let plans = MEMBERS.map(|name| MemberPlan {
        nodes: 3 + workloads / 200,
        operator_flags: vec!["--capacity=Elastic".to_owned()],
        ..MemberPlan::new(name).owner("north")
    });
    let mut fleet = Fleet::start("bench-crowded", plans, Links::Direct).await?;
    fleet.federate().await?;
    let home = MEMBERS[0];
    fleet.create_namespaces(home, &[NAMESPACE]).await?;
    let names: BTreeSet<_> = (0..workloads)
        .map(|number| format!("web-{number}"))
        .collect();
    let api = Api::namespaced(fleet.client(home)?, NAMESPACE);
    let started = Instant::now();
    stream::iter(
        names
            .iter()
            .enumerate()
            .map(|(index, name)| workload(name, index % 2 == 0)),
    )
    .try_for_each_concurrent(16, async |workload| {
        Ok(api
            .create(&PostParams::default(), &workload)
            .await
            .map(drop)?)
    })
    .await?;
    let (mut changes, mut replicas) = (changes(&fleet)?, Replicas::new());
    complete(&mut changes, &mut replicas, names).await?;
    let end = Instant::now() + OBSERVED;
    while let Ok(Some((member, deployment))) = timeout_at(end, changes.next()).await {
        note(&mut replicas, member, &deployment);
    }
    let requests = requests(&fleet.kubectl(home, &["get", "--raw=/metrics"]).await?);
    let counted = started.elapsed();

    let lost = if fleet.leader().await? == MEMBERS[1] {
        MEMBERS[2]
    } else {
        MEMBERS[1]
    };
    let moved = replicas
        .iter_mut()
        .filter_map(|(name, hosts)| hosts.remove(lost).map(|_| name.clone()))
        .collect();
    let began = Instant::now();
    fleet.kill(lost).await?;
    let mut changes = changes.filter(|(member, _)| std::future::ready(*member != lost));
    let times = complete(&mut changes, &mut replicas, moved).await?;
    // The controllers finish their work on the moved shares first.
    let end = Instant::now() + OBSERVED;
    while let Ok(Some(_)) = timeout_at(end, changes.next()).await {}
    let plain = create_plainly(&fleet, lost, times.len()).await?;
    fleet.end().await?;
    let since =
        |time: Option<&Instant>| time.map(|it| rounded(it.duration_since(began).as_secs_f64()));
    Ok(json!({
        "bench": "bulk", "workloads": workloads, "moved": times.len(), "counted_s": counted.as_secs(), "requests": requests,
        "first_s": since(times.first()), "half_s": since(times.get(times.len() / 2)), "last_s": since(times.last()),
        "plain_client_s": rounded(plain.as_secs_f64()),
    }))
}

/// The time in which a plain client writes an inventory and a Deployment of one replica into the
/// other members, for each of the `shares`.
async fn create_plainly(fleet: &Fleet, lost: &str, shares: usize) -> Result<Duration> {
    let others = MEMBERS.into_iter().filter(|member| *member != lost);
    let clients = others
        .map(|member| fleet.client(member))
        .collect::<Result<Vec<_>>>()?;
    let (params, began) = (PatchParams::apply("bench"), Instant::now());
    stream::iter((0..shares).map(anyhow::Ok))
        .try_for_each_concurrent(16 * clients.len(), async |number| {
            let (client, name) = (&clients[number % clients.len()], format!("plain-{number}"));
            let inventory = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"objects": name}});
            let inventories = Api::<ConfigMap>::namespaced(client.clone(), NAMESPACE);
            inventories.patch(&name, &params, &Patch::Apply(inventory)).await?;
            let object: Deployment = serde_yaml::from_str(&deployment(&name, 1, number % 4 < 2))?;
            let deployments = Api::<Deployment>::namespaced(client.clone(), NAMESPACE);
            deployments.patch(&name, &params, &Patch::Apply(object)).await?;
            Ok(())
        })
        .await?;
    Ok(began.elapsed())
}

fn deployment(name: &str, replicas: u32, fits: bool) -> String {
    let pod = if fits {
        "containers:"
    } else {
        "nodeSelector: {disk: none}, containers:"
    };
    yaml::deployment(name, replicas).replace("containers:", pod)
}

fn workload(name: &str, fits: bool) -> Result<FederatedWorkload> {
    let deployment = deployment(name, 2, fits);
    Ok(serde_yaml::from_str(&yaml::workload(
        name,
        NAMESPACE,
        "{}",
        &[&deployment],
    ))?)
}

fn changes(
    fleet: &Fleet,
) -> Result<impl Stream<Item = (&'static str, Deployment)> + Unpin + use<>> {
    let mut watches = Vec::new();
    for member in MEMBERS {
        let api = Api::<Deployment>::namespaced(fleet.client(member)?, NAMESPACE);
        let objects = watcher(api, watcher::Config::default())
            .default_backoff()
            .applied_objects();
        watches.push(
            objects
                .filter_map(move |it| std::future::ready(it.ok().map(|it| (member, it))))
                .boxed(),
        );
    }
    Ok(stream::select_all(watches))
}

/// Returns the replicas of this Deployment in all members.
fn note(replicas: &mut Replicas, member: &'static str, deployment: &Deployment) -> i32 {
    let hosts = replicas.entry(deployment.name_any()).or_default();
    match deployment
        .spec
        .as_ref()
        .and_then(|it| it.replicas)
        .filter(|_| deployment.metadata.deletion_timestamp.is_none())
    {
        Some(count) => hosts.insert(member, count),
        None => hosts.remove(member),
    };
    hosts.values().sum()
}

/// The times at which the `missing` Deployments reach two replicas.
async fn complete(
    changes: &mut (impl Stream<Item = (&'static str, Deployment)> + Unpin),
    replicas: &mut Replicas,
    mut missing: BTreeSet<String>,
) -> Result<Vec<Instant>> {
    let mut times = Vec::new();
    missing.retain(|name| {
        replicas
            .get(name)
            .is_none_or(|hosts| hosts.values().sum::<i32>() < 2)
    });
    let waiting = async {
        while !missing.is_empty()
            && let Some((member, deployment)) = changes.next().await
        {
            if note(replicas, member, &deployment) >= 2 && missing.remove(&deployment.name_any()) {
                times.push(Instant::now());
            }
        }
    };
    timeout(PATIENCE, waiting)
        .await
        .context("some shares did not arrive")?;
    Ok(times)
}

/// The requests about workloads, their objects and their pods, by verb and resource, from the
/// metrics of an API server.
fn requests(metrics: &str) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for (labels, count) in metrics.lines().filter_map(|line| {
        line.strip_prefix("apiserver_request_total{")?
            .split_once("} ")
    }) {
        let label = |name: &str| {
            labels
                .split(',')
                .find_map(|it| it.strip_prefix(name))
                .unwrap_or_default()
                .trim_matches('"')
        };
        if [
            "pods",
            "events",
            "deployments",
            "configmaps",
            "federatedworkloads",
        ]
        .contains(&label("resource="))
        {
            let request = format!(
                "{} {}/{}",
                label("verb="),
                label("resource="),
                label("subresource=")
            );
            *counts
                .entry(request.trim_end_matches('/').to_owned())
                .or_default() += count.parse().unwrap_or(0);
        }
    }
    counts
}

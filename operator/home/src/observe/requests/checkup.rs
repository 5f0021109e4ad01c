//! Answers `kubectl hanse check`. It needs no leader: a lost quorum is a reason to ask.

use hanse_core::{checkup::Checkup, inquiry::Answer, slice::Slice};
use hanse_operator_member::{
    cluster::{CallError, Cluster},
    peer::{Peers, reachability::survey},
};
use kube::Client;

use crate::observe::rights::may;

/// A sample of each rule in the chart's `ClusterRole` that the operator cannot work without.
const OWN_RIGHTS: [(&str, &str); 8] = [
    ("patch", "federatedworkloads.hanse.dev"),
    ("create", "members.hanse.dev"),
    ("watch", "hostingpolicies.hanse.dev"),
    ("watch", "customresourcedefinitions.apiextensions.k8s.io"),
    ("create", "namespaces"),
    ("create", "events.events.k8s.io"),
    ("create", "networkpolicies.networking.k8s.io"),
    ("watch", "pods"),
];

/// The kinds of a usual web application.
const WORKLOAD_RIGHTS: [(&str, &str); 7] = [
    ("create", "configmaps"),
    ("create", "secrets"),
    ("create", "serviceaccounts"),
    ("create", "services"),
    ("create", "deployments.apps"),
    ("create", "ingresses.networking.k8s.io"),
    ("create", "poddisruptionbudgets.policy"),
];

pub(super) async fn answer(cluster: &Cluster, peers: &Peers, slice: &Slice) -> Answer {
    match gather(cluster, peers, slice).await {
        Ok(checkup) => Answer::Checked { checkup },
        Err(error) => Answer::Refused {
            reason: format!("the operator cannot review its RBAC permissions: {error}"),
        },
    }
}

async fn gather(cluster: &Cluster, peers: &Peers, slice: &Slice) -> Result<Checkup, CallError> {
    let client = &cluster.client;
    Ok(Checkup {
        missing_rights: missing(client, &OWN_RIGHTS).await?,
        missing_workload_rights: missing(client, &WORKLOAD_RIGHTS).await?,
        peers: survey(peers, slice).await,
        rescue_days: rescue_days(cluster, slice),
    })
}

fn rescue_days(cluster: &Cluster, slice: &Slice) -> Option<u64> {
    let until_ms = slice.members.get(&cluster.member)?.rescue_until_ms?;
    Some(until_ms.checked_sub(cluster.clock.now_ms())? / (24 * 60 * 60 * 1_000))
}

async fn missing(client: &Client, rights: &[(&str, &str)]) -> Result<Vec<String>, CallError> {
    let mut missing = Vec::new();
    for (verb, name) in rights {
        let (resource, group) = name.split_once('.').unwrap_or((name, ""));
        if !may(client, verb, group, resource).await? {
            missing.push(format!("{verb} {name}"));
        }
    }
    Ok(missing)
}

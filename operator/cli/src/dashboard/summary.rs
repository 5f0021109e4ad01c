//! A workload as the page shows it: a short row for the list, and its details. Neither has a
//! manifest, which may hold a Secret.

use hanse_crds::{FederatedWorkload, PlacementMode, PlacementState, RehearsalStatus, Survives};
use kube::ResourceExt as _;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    prose::clean,
    status::{Safety, WorkloadRow},
};

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Summary {
    namespace: String,
    name: String,
    mode: PlacementMode,
    ready: i32,
    desired: i32,
    survives: Option<Survives>,
    /// As `kubectl hanse status` judges it.
    safety: Safety,
    /// The reason for a safety other than `Safe`.
    problem: Option<String>,
    hosts: Vec<Host>,
    /// Its global DNS names.
    names: Vec<String>,
    /// Whether a failover would keep its data; `None` without data.
    protected: Option<bool>,
    /// The lag of its best copy.
    lag_seconds: Option<i64>,
    /// Whether it has data, with or without a copy.
    has_data: bool,
    /// Its last rehearsal.
    rehearsal: Option<RehearsalStatus>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Host {
    member: String,
    replicas: i32,
    ready: i32,
    state: PlacementState,
}

impl Summary {
    pub(super) fn of(workload: &FederatedWorkload) -> Self {
        let row = WorkloadRow::of(workload, k8s_openapi::jiff::Timestamp::now());
        let (safety, problem) = row.problem().unzip();
        let status = workload.status.as_ref();
        let names = status.iter().flat_map(|it| &it.traffic);
        let data = status.and_then(|it| it.data.as_ref());
        let copies = data.iter().flat_map(|it| &it.copies);
        let mut conditions = status.iter().flat_map(|it| &it.conditions);
        let hosts = row.placements.into_iter().map(|it| Host {
            member: it.member,
            replicas: it.replicas,
            ready: it.ready,
            state: it.state,
        });
        Self {
            namespace: row.namespace,
            name: row.name,
            mode: row.mode,
            ready: row.ready,
            desired: row.desired,
            survives: row.survives,
            safety: safety.unwrap_or(Safety::Safe),
            problem,
            hosts: hosts.collect(),
            names: names.map(|it| clean(&it.host)).collect(),
            protected: row.protected,
            has_data: workload.spec.data.is_some() || conditions.any(|it| it.reason == "NoCopy"),
            rehearsal: row.last_rehearsal,
            lag_seconds: copies.filter_map(|it| it.lag_seconds).min(),
        }
    }
}

/// `NAMESPACE/NAME`.
pub(super) fn key(workload: &FederatedWorkload) -> String {
    let namespace = workload.namespace().unwrap_or_default();
    format!("{namespace}/{}", workload.name_any())
}

/// The whole status, and the kind and name of each manifest.
pub(super) fn details(workload: &FederatedWorkload) -> Value {
    let manifests = json!(workload.spec.manifests);
    let manifests = manifests.as_array().into_iter().flatten();
    let objects: Vec<_> = manifests
        .map(|it| json!({"kind": it["kind"], "name": it["metadata"]["name"]}))
        .collect();
    json!({"status": workload.status.clone().unwrap_or_default(), "objects": objects})
}

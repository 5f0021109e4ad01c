//! A workload with `spec.rollout` in three honest hosts, and its owner's edits.
//!
//! [`lies`] falsifies its placements, and [`assigned`] checks the revision in each host.

pub mod assigned;
pub mod lies;

use hanse_core::{
    id::WorkloadKey,
    rollout::{Progress, Steering},
    state::{Rollout, State},
};
use hanse_crds::names;
use k8s_openapi::api::{apps::v1::ReplicaSet, batch::v1::Job};
use serde_json::{Value, json};

use crate::api::{
    kinds::Kind,
    store::{Author, Id, Store},
};

/// The cluster in which the owner edits the workload.
pub const HOME: &str = "birch";

/// The members of its owner `beta`, and the member of `gamma`.
pub const HOSTS: [&str; 3] = [HOME, "elm", "cedar"];

const NAME: &str = "duplicated-staged";

/// The annotation of the pod template that has the number of the revision.
const MARKER: &str = "example.com/revision";

/// Serves the kinds through which the gates look for a workload's pods.
pub fn serve_owners_of_pods(store: &mut Store) {
    store.add_kind(Kind::of::<ReplicaSet>(true));
    store.add_kind(Kind::of::<Job>(true));
}

/// Creates the workload at revision 1. Each of its three stages has one host, and the second stage
/// waits for an approval.
pub fn create(store: &mut Store) -> Result<(), String> {
    let spec = json!({
        "manifests": [deployment(1)],
        "placement": {"mode": "Duplicated", "replicas": 1, "owners": ["gamma"]},
        "rollout": {"soak": "5s", "stages": [{"hosts": 1}, {"hosts": 1, "approval": true}]},
    });
    let workload = json!({"apiVersion": names::API_VERSION, "kind": "FederatedWorkload", "metadata": {"name": NAME}, "spec": spec});
    let id = id(store);
    let created = store.create(&id, workload, &owner());
    created.map(drop).map_err(|refusal| refusal.message)
}

/// Changes the pod template, which makes a new revision.
pub fn edit(store: &mut Store, revision: u32) -> Result<(), String> {
    merge(
        store,
        &json!({"spec": {"manifests": [deployment(revision)]}}),
    )
}

/// Adds a replica. That makes no revision, and sends each host a new placement.
pub fn scale_up(store: &mut Store) -> Result<(), String> {
    let workload = store.get(&id(store)).map_err(|refusal| refusal.message)?;
    let replicas = workload["spec"]["placement"]["replicas"].as_u64();
    let replicas = replicas.ok_or("the workload names no replicas")? + 1;
    merge(
        store,
        &json!({"spec": {"placement": {"replicas": replicas}}}),
    )
}

/// Approves the waiting stage, as `kubectl hanse rollout promote` does.
pub fn promote(store: &mut Store, progress: &Progress) -> Result<(), String> {
    let request = Steering::Promote {
        attempt: progress.attempt,
        stage: progress.stage + 1,
    };
    let request = serde_json::to_string(&request).map_err(|error| error.to_string())?;
    let annotations = json!({names::ROLLOUT_ANNOTATION: request});
    merge(store, &json!({"metadata": {"annotations": annotations}}))
}

/// The ledger's record of the rollout.
#[must_use]
pub fn record(state: &State) -> Option<&Rollout> {
    let key: WorkloadKey = format!("beta/shop/{NAME}").parse().ok()?;
    state.workloads.get(&key)?.rollout.as_deref()
}

/// The revision of the Deployment in a host's cluster.
#[must_use]
pub fn applied_revision(store: &Store) -> Option<u32> {
    let mut deployments = store.list(store.kind("apps", "Deployment"), "");
    let (_, deployment) = deployments.find(|(id, _)| id.name == NAME)?;
    let marker = &deployment["spec"]["template"]["metadata"]["annotations"][MARKER];
    marker.as_str()?.parse().ok()
}

fn deployment(revision: u32) -> Value {
    let metadata = json!({"annotations": {MARKER: revision.to_string()}});
    let template = json!({"metadata": metadata, "spec": {"terminationGracePeriodSeconds": 1}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": NAME}, "spec": {"replicas": 1, "template": template}})
}

fn merge(store: &mut Store, patch: &Value) -> Result<(), String> {
    let id = id(store);
    let merged = store.merge(&id, patch, &owner());
    merged.map(drop).map_err(|refusal| refusal.message)
}

fn id(store: &Store) -> Id {
    Id {
        kind: store.kind(names::GROUP, "FederatedWorkload"),
        namespace: "shop".to_owned(),
        name: NAME.to_owned(),
    }
}

fn owner() -> Author {
    Author {
        manager: "kubectl-edit".to_owned(),
        status: false,
        dry_run: false,
    }
}

//! A slice with a rollout, for tests.

use std::sync::Arc;

use hanse_core::{
    id::{Epoch, WorkloadKey},
    slice::{HostStanding, HostState, Slice},
    workload::{Manifest, WorkloadSpec},
};
use hanse_operator_member::fixture::{owned, slice};
use serde_json::{Value, json};

/// Revision 2 of `acme/shop/web` on the hosts `a` and `b`, of which `lost` has no lease. `changes`
/// replaces fields of a rollout that has just begun.
pub(super) fn with_rollout(changes: &Value, lost: Option<&str>) -> Slice {
    let host = |name: &str| {
        let standing = HostStanding {
            replicas: 3,
            surge: 0,
            host: HostState::Well,
            epoch: Epoch(3),
            reason: None,
            removing: false,
            standby: false,
            lease_held: lost != Some(name),
            report: None,
        };
        (name.parse().unwrap(), standing)
    };
    let mut workload = owned([host("a"), host("b")].into());
    let mut first = WorkloadSpec::clone(&workload.spec);
    first.rollout = Some(Box::default());
    let metadata = json!({"name": "web", "labels": {"version": "2"}});
    let edited = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata});
    let mut second = first.clone();
    second.manifests = vec![Manifest::try_from(edited).unwrap()];
    second.succeed(Some(&first), 1).unwrap();
    workload.spec = Arc::new(second);

    let mut progress = json!({"stable": 1, "attempt": 7, "phase": "rollingOut", "stage": 0});
    for (field, value) in changes.as_object().unwrap() {
        progress[field.as_str()] = value.clone();
    }
    workload.rollout = Some(serde_json::from_value(progress).unwrap());
    let mut slice = slice("acme", "acme-1", 20);
    let key: WorkloadKey = "acme/shop/web".parse().unwrap();
    slice.workloads.insert(key, workload.into());
    slice
}

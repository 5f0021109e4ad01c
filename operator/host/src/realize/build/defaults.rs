//! Defaults that a host adds: the requests and limits of a guest's containers, without which a
//! `ResourceQuota` refuses a container, and the shutdown of a finished `RayJob`'s cluster.

use std::collections::BTreeMap;

use hanse_core::{capacity::thousandths, grant::GuestLimits, workload::pod_pointers};
use serde_json::{Map, Value, json};

/// The resources for which a quota refuses containers that name no amount, each with its default
/// request and its default limit.
const DEFAULTS: [(&str, &str, &str); 2] = [("cpu", "100m", "250m"), ("memory", "200Mi", "256Mi")];

/// Returns the `spec` of a `LimitRange` with defaults for containers without requests or limits;
/// `None` if the quota needs no defaults.
pub(crate) fn container_defaults(quota: &BTreeMap<String, String>) -> Option<Value> {
    let mut defaults = json!({"type": "Container"});
    for (resource, request, limit) in DEFAULTS {
        let has = |prefix: &str| quota.contains_key(&format!("{prefix}{resource}"));
        if has("") || has("requests.") || has("limits.") {
            defaults["defaultRequest"][resource] = json!(request);
        }
        if has("limits.") {
            defaults["default"][resource] = json!(limit);
        }
    }
    defaults
        .get("defaultRequest")
        .is_some()
        .then(|| json!({"limits": [defaults]}))
}

/// Under a quota on limits, sets the missing limit of a container to its request, if the request
/// exceeds the default limit. The container would be invalid otherwise.
pub(super) fn add_limits(object: &mut Value, GuestLimits { quota, .. }: &GuestLimits) {
    if quota.is_empty() {
        return;
    }
    for pointer in pod_pointers(object) {
        if let Some(pod) = object.pointer_mut(&pointer).and_then(Value::as_object_mut) {
            add_limits_to_pod(pod, quota);
        }
    }
}

fn add_limits_to_pod(pod: &mut Map<String, Value>, quota: &BTreeMap<String, String>) {
    let lists = pod
        .iter_mut()
        .filter(|(field, _)| ["containers", "initContainers"].contains(&field.as_str()));
    let containers = lists.filter_map(|(_, list)| list.as_array_mut()).flatten();
    for resources in containers.filter_map(|container| container.get_mut("resources")) {
        for (resource, _, limit) in DEFAULTS {
            let request = resources["requests"][resource].clone();
            let is_unlimited = resources["limits"].is_null()
                || resources["limits"]
                    .as_object()
                    .is_some_and(|limits| !limits.contains_key(resource));
            if is_unlimited
                && quota.contains_key(&format!("limits.{resource}"))
                && thousandths(request.to_string().trim_matches('"')) > thousandths(limit)
            {
                resources["limits"][resource] = request;
            }
        }
    }
}

/// Makes a `RayJob` shut down its cluster when it finishes. By default `KubeRay` keeps the pods,
/// although the planner gives their capacity to other jobs.
pub(super) fn end_ray_cluster(job: &mut Value) {
    const FIELD: &str = "shutdownAfterJobFinishes";
    let choices = [
        FIELD,
        "deletionPolicy",
        "deletionStrategy",
        "clusterSelector",
    ];
    if let Some(spec) = job["spec"].as_object_mut()
        && !choices.iter().any(|field| spec.contains_key(*field))
    {
        spec.insert(FIELD.to_owned(), json!(true));
    }
}

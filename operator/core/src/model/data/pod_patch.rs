//! The fence of a database, in the annotation with which `CloudNativePG` patches its pods. Each
//! change of it replaces the pods.

use cronexpr::jiff::Timestamp;
use serde_json::{Value, json};

use super::driver::object_at;
use crate::{
    limits::NamespaceLimits,
    model::fields,
    workload::{is_fence, stands_in_for},
};

pub(crate) const POD_PATCH: &str = "cnpg.io/podPatch";

/// A database that is unready for longer may be so because of its fence. Each change of its role
/// makes it unready for a moment.
const UNREADY_SECONDS: i64 = 300;

fn operations(cluster: &Value) -> Vec<Value> {
    serde_json::from_str(fields::annotation(cluster, POD_PATCH).unwrap_or_default())
        .unwrap_or_default()
}

/// Adds the fence after the author's own operations.
pub(super) fn add_fence(cluster: &mut Value, fence: &Value) {
    let mut operations = operations(cluster);
    operations.push(json!({"op": "add", "path": "/spec/shareProcessNamespace", "value": true}));
    operations.push(json!({"op": "add", "path": "/spec/initContainers/-", "value": fence}));
    object_at(cluster, &["metadata", "annotations"])[POD_PATCH] =
        json!(json!(operations).to_string());
}

/// Fits the fence of a `Cluster` to the `limits` of its namespace. Any other object stays as it is.
#[doc(hidden)]
pub fn fit_database_fence(cluster: &mut Value, limits: &NamespaceLimits) {
    let mut operations = operations(cluster);
    if let Some(last) = operations
        .last_mut()
        .filter(|last| is_fence(&last["value"]))
    {
        limits.fit_beside(&mut last["value"], &cluster["spec"]["resources"]);
        cluster["metadata"]["annotations"][POD_PATCH] = json!(json!(operations).to_string());
    }
}

/// The author's operations.
pub(super) fn own_operations(cluster: &Value) -> Vec<Value> {
    split(cluster).map_or_else(|| operations(cluster), |(own, _)| own)
}

/// The author's operations and the fence; `None` without a fence.
pub(super) fn split(cluster: &Value) -> Option<(Vec<Value>, Value)> {
    match &operations(cluster)[..] {
        [own @ .., _, last] if is_fence(&last["value"]) => {
            Some((own.to_vec(), last["value"].clone()))
        }
        _ => None,
    }
}

/// `wanted` with the fence of `live`, so that an upgrade of the operator replaces no pod; `None` if
/// the pods are replaced anyway, or that fence must not be kept. `now` is in seconds since 1970.
#[must_use]
pub fn with_running_database_fence(wanted: &Value, live: &Value, now: i64) -> Option<Value> {
    let ((own, new), (own_before, old)) = (split(wanted)?, split(live)?);
    let mut conditions = live["status"]["conditions"].as_array()?.iter();
    let ready = conditions.find(|condition| condition["type"] == "Ready")?;
    let since: Timestamp = ready["lastTransitionTime"].as_str()?.parse().ok()?;
    let works = ready["status"] == "True" || now - since.as_second() < UNREADY_SECONDS;
    let has_same_image = wanted["spec"]
        .get("imageName")
        .is_none_or(|image| *image == live["spec"]["imageName"]);
    let is_unedited = ["args", "command", "securityContext"]
        .iter()
        .all(|field| old[field] == new[field]);
    if !(works && has_same_image && is_unedited && own == own_before && stands_in_for(&old, &new)) {
        return None;
    }
    let mut kept = wanted.clone();
    kept["metadata"]["annotations"][POD_PATCH] = live["metadata"]["annotations"][POD_PATCH].clone();
    Some(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fence_of_a_database_satisfies_a_range_and_keeps_the_class() {
        let mut limits = NamespaceLimits::default();
        limits
            .add(&json!({"spec": {"limits": [{"type": "Container", "min": {"memory": "128Mi"}}]}}));
        let fence_beside = |resources: Value| {
            let mut cluster = json!({"spec": {"resources": resources}});
            let usual =
                json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}});
            add_fence(
                &mut cluster,
                &json!({"name": "hanse-fence", "resources": usual}),
            );
            fit_database_fence(&mut cluster, &limits);
            split(&cluster).unwrap().1["resources"].take()
        };
        assert_eq!(
            fence_beside(json!({"requests": {"memory": "1Gi"}})),
            json!({"requests": {"cpu": "5m", "memory": "128Mi"}, "limits": {"memory": "128Mi"}})
        );
        let equal = json!({"cpu": "100m", "memory": "128Mi"});
        assert_eq!(
            fence_beside(json!({"limits": {"cpu": 1, "memory": "1Gi"}})),
            json!({"requests": equal, "limits": equal})
        );
    }
}

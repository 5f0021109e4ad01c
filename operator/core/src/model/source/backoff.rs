//! Decides when to wake a controller whose pods were denied.
//!
//! Each denial doubles the controller's backoff, up to 16 minutes. An open hold can still deny a
//! pod, because the webhook may time out, or because another API server has not seen the hold open
//! yet. So a controller is woken until it has its pods.

use serde_json::Value;

use crate::model::fields;

/// A change of this annotation ends the backoff of a controller. Its value is a time in
/// milliseconds since 1970.
pub const RELEASED_ANNOTATION: &str = "hanse.dev/released";

/// The annotation itself starts a round, which must not write it again at once.
const MIN_WAKE_INTERVAL_MS: u64 = 5_000;

/// Whether the controller of `object` has failed to create a pod, or may have: the status of a
/// `StatefulSet` shows no failure.
#[must_use]
pub fn may_back_off(object: &Value) -> bool {
    let (spec, status) = (&object["spec"], &object["status"]);
    if object["kind"] == "StatefulSet" {
        let created = status["replicas"].as_u64().unwrap_or(0);
        let ready = status["readyReplicas"].as_u64().unwrap_or(0);
        return created < spec["replicas"].as_u64().unwrap_or(1)
            && (ready == created || spec["podManagementPolicy"] == "Parallel");
    }
    let mut conditions = fields::items(status, "/conditions");
    conditions.any(|it| it["type"] == "ReplicaFailure" && it["status"] == "True")
}

/// Whether the controller of a `ReplicaSet` or `StatefulSet` should try its pods again now.
#[must_use]
pub fn is_wake_due(set: &Value, now_ms: u64) -> bool {
    let woken = fields::annotation(set, RELEASED_ANNOTATION);
    let woken_ms = woken.and_then(|time| time.parse().ok());
    may_back_off(set) && woken_ms.is_none_or(|time| now_ms.abs_diff(time) >= MIN_WAKE_INTERVAL_MS)
}

//! Pods that are stuck on a template which their object no longer has, or in an object that is to
//! stop. Their controller waits for them to become ready before it replaces or deletes them, so the
//! edit that would mend them never arrives.

use cronexpr::jiff::Timestamp;
use serde_json::Value;

use super::{
    fields::{holds, is_deleting, items, number, text},
    pods_say,
};

/// A pod without an obvious fault counts as stuck after it has been unready for so many seconds.
const UNREADY_SECONDS: i64 = 60;

/// The same for a pod of the template that its `StatefulSet` last ran throughout. Such a pod is
/// more likely to be recovering its data.
const RECOVERY_SECONDS: i64 = 600;

/// Whether a `StatefulSet` replaces its pods by itself, and has a pod to replace.
#[must_use]
pub fn has_outdated_pods(set: &Value) -> bool {
    let count = |pointer| number(set, pointer).unwrap_or(0);
    set["apiVersion"] == "apps/v1"
        && set["kind"] == "StatefulSet"
        && text(set, "/spec/updateStrategy/type") != "OnDelete"
        && count("/status/observedGeneration") == count("/metadata/generation")
        && count("/status/updatedReplicas") < count("/status/replicas")
}

/// Whether a `StatefulSet` cannot reach its zero replicas. In order, its controller deletes an
/// unready pod only if no lower ordinal is unready, and after a power loss, all pods wait behind
/// their fences.
#[doc(hidden)]
#[must_use]
pub fn cannot_stop(set: &Value) -> bool {
    let count = |pointer| number(set, pointer).unwrap_or(0);
    number(set, "/spec/replicas") == Some(0)
        && text(set, "/spec/podManagementPolicy") != "Parallel"
        && count("/status/observedGeneration") == count("/metadata/generation")
        && count("/status/replicas") > count("/status/readyReplicas") + 1
}

/// The next pod of a `StatefulSet` to delete. `now` is in seconds since 1970.
#[must_use]
pub fn stuck_in_set<'a>(set: &Value, pods: &'a [Value], now: i64) -> Option<&'a Value> {
    if cannot_stop(set) {
        let unready = pods
            .iter()
            .filter(|pod| is_controlled_by(pod, set) && is_unready(pod));
        return unready.max_by_key(|pod| ordinal(pod));
    }
    let is_at = |pod: &Value, revision: &str| {
        pod["metadata"]["labels"]["controller-revision-hash"] == set["status"][revision]
    };
    let (updated, outdated): (Vec<_>, Vec<_>) = pods
        .iter()
        .filter(|pod| is_controlled_by(pod, set))
        .partition(|pod| is_at(pod, "updateRevision"));
    // While the new template does not work or is about to be tried, an old pod is worth more than
    // its successor.
    if !has_outdated_pods(set)
        || updated.iter().any(|pod| !holds(pod, "Ready"))
        || outdated.iter().any(|pod| is_deleting(pod))
    {
        return None;
    }
    // The controller makes the pods below this ordinal from the old template again.
    let first_updated = |pod: &Value| {
        let others = outdated.iter().filter(|other| {
            is_at(other, "currentRevision") && other["metadata"]["name"] != pod["metadata"]["name"]
        });
        let partition = number(set, "/spec/updateStrategy/rollingUpdate/partition");
        number(set, "/spec/ordinals/start").unwrap_or(0)
            + partition.unwrap_or_else(|| others.count() as u64)
    };
    let is_due = |pod: &&Value| {
        let unready =
            items(pod, "/status/conditions").find(|condition| condition["type"] == "Ready");
        let since = unready.and_then(|condition| seconds(condition, "/lastTransitionTime"));
        let patience = if is_at(pod, "currentRevision") {
            RECOVERY_SECONDS
        } else {
            UNREADY_SECONDS
        };
        let is_late = since.is_some_and(|since| now - since >= patience);
        is_unready(pod) && (is_late || has_fault(pod)) && ordinal(pod) >= Some(first_updated(pod))
    };
    outdated
        .iter()
        .copied()
        .filter(is_due)
        .max_by_key(|pod| ordinal(pod))
}

/// The next pod of a database to delete: it cannot start, and `manager` has changed the database's
/// object since its creation. A slow pod stays, because it may be recovering.
#[must_use]
pub fn stuck_in_database<'a>(
    database: &Value,
    pods: &'a [Value],
    manager: &str,
) -> Option<&'a Value> {
    let entries = items(database, "/metadata/managedFields");
    let applied = entries
        .filter(|entry| entry["manager"] == manager && entry["operation"] == "Apply")
        .find_map(|entry| seconds(entry, "/time"))?;
    pods.iter().find(|pod| {
        let created = seconds(pod, "/metadata/creationTimestamp");
        is_controlled_by(pod, database)
            && created.is_some_and(|created| created <= applied)
            && is_unready(pod)
            && has_fault(pod)
    })
}

/// Whether a pod has never been ready, or has had the time to come back by itself. `now` is in
/// seconds since 1970.
#[must_use]
pub fn is_stuck_for_long(pod: &Value, now: i64) -> bool {
    let ready = items(pod, "/status/conditions").find(|condition| condition["type"] == "Ready");
    let since = ready.and_then(|condition| seconds(condition, "/lastTransitionTime"));
    since.is_none_or(|since| {
        now - since >= UNREADY_SECONDS || Some(since) <= seconds(pod, "/status/startTime")
    })
}

fn ordinal(pod: &Value) -> Option<u64> {
    let (_, ordinal) = text(pod, "/metadata/name").rsplit_once('-')?;
    ordinal.parse().ok()
}

fn is_controlled_by(pod: &Value, object: &Value) -> bool {
    let uid = text(object, "/metadata/uid");
    items(pod, "/metadata/ownerReferences").any(|owner| owner["uid"] == uid)
}

fn is_unready(pod: &Value) -> bool {
    !holds(pod, "Ready") && !is_deleting(pod)
}

fn has_fault(pod: &Value) -> bool {
    pods_say(std::slice::from_ref(pod)).is_some()
}

fn seconds(object: &Value, pointer: &str) -> Option<i64> {
    let time: Timestamp = text(object, pointer).parse().ok()?;
    Some(time.as_second())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A pod that has been in `state` since its creation, 100 s after 1970.
    fn pod(name: &str, revision: &str, state: &str) -> Value {
        let time = "1970-01-01T00:01:40Z";
        let ready = if state == "ready" { "True" } else { "False" };
        json!({
            "metadata": {
                "name": name, "creationTimestamp": time, "ownerReferences": [{"uid": "1"}],
                "labels": {"controller-revision-hash": revision},
            },
            "status": {
                "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": time}],
                "containerStatuses": [{"name": "app", "state": {"waiting": {"reason": state}}}],
            },
        })
    }

    #[test]
    fn a_set_loses_only_an_unready_pod_of_an_old_template() {
        let stuck = |strategy: Value, pods: &[Value], now| {
            let set = json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"uid": "1"}, "spec": {"updateStrategy": strategy},
                "status": {"replicas": 2, "updatedReplicas": 1, "updateRevision": "new"},
            });
            stuck_in_set(&set, pods, now).is_some()
        };
        let pods = |first, second| [pod("db-0", "new", first), pod("db-1", "old", second)];
        let undone = pods("ready", "ImagePullBackOff");
        assert!(stuck(json!({}), &undone, 101));
        assert!(!stuck(json!({"type": "OnDelete"}), &undone, 101));
        assert!(!stuck(
            json!({"rollingUpdate": {"partition": 2}}),
            &undone,
            101
        ));
        assert!(!stuck(json!({}), &pods("ready", "ready"), 999));
        assert!(!stuck(json!({}), &pods("ready", "starting"), 159));
        assert!(stuck(json!({}), &pods("ready", "starting"), 160));
        assert!(!stuck(
            json!({}),
            &pods("CrashLoopBackOff", "starting"),
            999
        ));
    }

    #[test]
    fn a_set_loses_one_pod_at_a_time_and_waits_for_a_recovery() {
        let set = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"uid": "1"},
            "status": {"replicas": 2, "currentRevision": "old", "updateRevision": "new"},
        });
        let stuck = |pods: &[Value], now| {
            stuck_in_set(&set, pods, now).map(|pod| text(pod, "/metadata/name").to_owned())
        };
        let pods = |first, second| [pod("db-0", "old", first), pod("db-1", "old", second)];
        assert_eq!(stuck(&pods("starting", "starting"), 699), None);
        assert_eq!(stuck(&pods("starting", "starting"), 700).unwrap(), "db-1");
        // Without `rollingUpdate`, the controller would make this pod from the old template again.
        assert_eq!(stuck(&pods("CrashLoopBackOff", "ready"), 700), None);
        let mut terminating = pods("ready", "CrashLoopBackOff");
        terminating[0]["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:02:00Z");
        assert_eq!(stuck(&terminating, 700), None);
    }

    #[test]
    fn a_set_without_replicas_loses_its_last_pod_if_its_controller_would_wait_forever() {
        let stuck = |replicas: u32, ready: u32, first| {
            let set = json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"uid": "1"}, "spec": {"replicas": replicas},
                "status": {"replicas": 2, "readyReplicas": ready, "updatedReplicas": 2, "updateRevision": "new"},
            });
            let pods = [pod("db-0", "new", first), pod("db-1", "new", "starting")];
            stuck_in_set(&set, &pods, 101).map(|pod| text(pod, "/metadata/name").to_owned())
        };
        assert_eq!(stuck(0, 0, "starting").unwrap(), "db-1");
        assert_eq!(stuck(0, 1, "ready"), None);
        assert_eq!(stuck(2, 0, "starting"), None);
    }

    #[test]
    fn a_database_loses_only_a_faulty_pod_from_before_its_last_edit() {
        let stuck = |applied: &str, state| {
            let entry = json!({"manager": "hanse", "operation": "Apply", "time": applied});
            let database = json!({"metadata": {"uid": "1", "managedFields": [entry]}});
            stuck_in_database(&database, &[pod("db-1", "", state)], "hanse").is_some()
        };
        assert!(stuck("1970-01-01T00:02:00Z", "ErrImagePull"));
        assert!(!stuck("1970-01-01T00:02:00Z", "starting"));
        assert!(!stuck("1970-01-01T00:01:00Z", "ErrImagePull"));
    }
}

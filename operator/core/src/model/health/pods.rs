//! The messages of the pods of an object that stays unready.

use serde_json::{Map, Value};

use super::{
    fields::{items, text},
    kinds::{container_words, unscheduled_words},
};
use crate::workload::{GroupKind, Stop};

/// The labels of the pods that a known controller has started for `object`; `None` if it is no such
/// object.
#[must_use]
pub fn labels_of_pods(object: &Value) -> Option<String> {
    let of = GroupKind::of(object);
    if of.has_nested_pods() {
        let (label, value) = match of.kind.as_str() {
            "RayJob" => ("ray.io/cluster", "/status/rayClusterName"),
            "LeaderWorkerSet" => ("leaderworkerset.sigs.k8s.io/name", "/metadata/name"),
            // A TrainJob makes a JobSet of its own name.
            _ => ("jobset.sigs.k8s.io/jobset-name", "/metadata/name"),
        };
        return Some(format!("{label}={}", object.pointer(value)?.as_str()?));
    }
    let runs_pods = matches!(of.stop(), Some(Stop::Scale | Stop::Suspend | Stop::Delete));
    if !runs_pods {
        return None;
    }
    let selector = object.pointer("/spec/selector")?.as_object()?;
    let labels = match selector.get("matchLabels") {
        Some(labels) if !selector.contains_key("matchExpressions") => labels.as_object()?,
        Some(_) => return None,
        None => selector,
    };
    listed(labels)
}

/// Whether any of these pods belongs to `object` and has not terminated. A Deployment's pods belong
/// to its `ReplicaSet`s, and a `CronJob`'s to its Jobs. The intermediate objects of a custom kind
/// are unknown.
#[must_use]
pub fn runs_any(object: &Value, pods: &[Value]) -> bool {
    let (uid, name) = (
        text(object, "/metadata/uid"),
        text(object, "/metadata/name"),
    );
    let of = GroupKind::of(object);
    let made = |kind: &str, owner: &str| {
        let stem = owner.rsplit_once('-').map(|(stem, _)| stem);
        match of.kind.as_str() {
            "Deployment" => kind == "ReplicaSet" && stem == Some(name),
            "CronJob" => kind == "Job" && stem == Some(name),
            _ => false,
        }
    };
    let is_of = |pod: &Value| {
        let mut owners = items(pod, "/metadata/ownerReferences");
        owners.any(|it| text(it, "/uid") == uid || made(text(it, "/kind"), text(it, "/name")))
    };
    let has_ended = |pod: &Value| matches!(text(pod, "/status/phase"), "Succeeded" | "Failed");
    pods.iter().any(|pod| !has_ended(pod) && is_of(pod))
}

fn listed(labels: &Map<String, Value>) -> Option<String> {
    let labels = labels.iter();
    let labels: Option<Vec<_>> = labels
        .map(|(key, value)| Some(format!("{key}={}", value.as_str()?)))
        .collect();
    labels
        .filter(|labels| !labels.is_empty())
        .map(|labels| labels.join(","))
}

/// Whether a container of this pod crashes, or cannot be pulled or created. A wait for a node or a
/// volume usually ends by itself.
#[must_use]
pub fn has_failing_container(pod: &Value) -> bool {
    let has_crashed = |container: &Value| {
        container["restartCount"].as_u64() > Some(0)
            && container["state"]["terminated"]["exitCode"]
                .as_i64()
                .is_some_and(|code| code != 0)
    };
    container_words(pod).is_some() || items(pod, "/status/containerStatuses").any(has_crashed)
}

/// The obstacle of these pods: a container that does not start, or else a pod without a node.
/// `None` if they are only slow.
#[must_use]
pub fn pods_say(pods: &[Value]) -> Option<String> {
    let said = |words: fn(&Value) -> Option<String>| {
        pods.iter().find_map(|pod| {
            let name = text(pod, "/metadata/name");
            Some(format!("pod '{name}' {}", words(pod)?))
        })
    };
    said(container_words).or_else(|| said(unscheduled_words))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_container_that_does_not_start_says_more_than_a_pod_without_a_node() {
        let pod = |name: &str, status: Value| json!({"metadata": {"name": name}, "status": status});
        let waits = pod("a", json!({"phase": "Pending"}));
        let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes are available"});
        let lost = pod("b", json!({"phase": "Pending", "conditions": [condition]}));
        let waiting = json!({"reason": "ImagePullBackOff", "message": "no such image"});
        let stuck = pod(
            "c",
            json!({"containerStatuses": [{"name": "app", "state": {"waiting": waiting}}]}),
        );
        assert_eq!(pods_say(std::slice::from_ref(&waits)), None);
        assert_eq!(
            pods_say(&[waits.clone(), lost.clone()]).as_deref(),
            Some("pod 'b' has no node: 0/3 nodes are available")
        );
        assert_eq!(
            pods_say(&[waits, lost, stuck]).as_deref(),
            Some("pod 'c' has container 'app' in ImagePullBackOff: no such image")
        );
    }

    #[test]
    fn a_pod_is_of_the_object_that_it_was_started_for() {
        let object = |kind: &str| {
            let group = if kind == "Database" {
                "db.example/v1"
            } else {
                "apps/v1"
            };
            json!({"apiVersion": group, "kind": kind, "metadata": {"name": "shop", "uid": "1"}})
        };
        let runs = |of: &str, (kind, name, uid): (&str, &str, &str), phase: &str| {
            let owner = json!({"kind": kind, "name": name, "uid": uid});
            let pod = json!({"metadata": {"ownerReferences": [owner]}, "status": {"phase": phase}});
            runs_any(&object(of), &[pod])
        };
        assert!(runs("StatefulSet", ("StatefulSet", "shop", "1"), "Running"));
        assert!(!runs(
            "StatefulSet",
            ("StatefulSet", "shop", "1"),
            "Succeeded"
        ));
        assert!(!runs(
            "StatefulSet",
            ("StatefulSet", "shop", "2"),
            "Running"
        ));
        assert!(runs(
            "Deployment",
            ("ReplicaSet", "shop-5f7", "2"),
            "Pending"
        ));
        assert!(!runs(
            "Deployment",
            ("ReplicaSet", "shop-worker-5f7", "2"),
            "Running"
        ));
        assert!(!runs("Deployment", ("StatefulSet", "shop", "2"), "Running"));
        assert!(runs("CronJob", ("Job", "shop-29387", "2"), "Running"));
        assert!(runs("Database", ("Database", "shop", "1"), "Running"));
        assert!(!runs("Database", ("StatefulSet", "shop", "2"), "Running"));
    }

    #[test]
    fn the_pods_of_an_object_are_found_by_its_selector() {
        let of = |api_version: &str, kind: &str, selector: Value| {
            let object =
                json!({"apiVersion": api_version, "kind": kind, "spec": {"selector": selector}});
            labels_of_pods(&object)
        };
        let labels = json!({"app": "web", "tier": "a"});
        let matched = json!({"matchLabels": labels});
        let expected = Some("app=web,tier=a".to_owned());
        assert_eq!(of("apps/v1", "Deployment", matched.clone()), expected);
        assert_eq!(of("batch/v1", "Job", matched.clone()), expected);
        assert_eq!(of("v1", "ReplicationController", labels.clone()), expected);
        let more = json!({"matchLabels": labels, "matchExpressions": []});
        assert_eq!(of("apps/v1", "Deployment", more), None);
        assert_eq!(of("v1", "Service", labels), None);
        assert_eq!(of("db.example/v1", "Database", matched), None);
        assert_eq!(of("apps/v1", "Deployment", json!({})), None);
    }
}

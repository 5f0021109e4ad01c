//! The pods and Events of a workload, reduced to the fields that a host shows to its owner.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::LogQuery;
use crate::{
    health::bounded,
    model::fields::{self, items},
};

/// The longest chain of owners between a pod and a manifest: a `LeaderWorkerSet`, its
/// `StatefulSet`, a leader, and the `StatefulSet` of the workers.
const MAX_OWNERS: usize = 4;

fn text(object: &Value, pointer: &str) -> String {
    bounded(fields::text(object, pointer))
}

fn number(value: &Value) -> u32 {
    u32::try_from(value.as_u64().unwrap_or(0)).unwrap_or(u32::MAX)
}

/// The objects that belong to a workload, by UID. Labels do not count: a guest's selector could
/// match the pods of its host.
#[derive(Debug, Default)]
pub struct Ownership {
    roots: BTreeSet<String>,
    owners: BTreeMap<String, String>,
}

impl Ownership {
    /// Starts with the UIDs of the objects that Hanse applied.
    #[must_use]
    pub fn new(roots: BTreeSet<String>) -> Self {
        Self {
            roots,
            owners: BTreeMap::new(),
        }
    }

    /// Records the controller of an object.
    pub fn add(&mut self, uid: String, controller: String) {
        self.owners.insert(uid, controller);
    }

    /// Whether the object was applied for the workload, or descends from such an object.
    #[must_use]
    pub fn includes(&self, uid: &str) -> bool {
        std::iter::successors(Some(uid), |it| self.owners.get(*it).map(String::as_str))
            .take(MAX_OWNERS + 1)
            .any(|it| self.roots.contains(it))
    }
}

/// A pod, as `kubectl get pods` shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodRow {
    /// Its name.
    pub name: String,
    /// Its ready containers.
    pub ready: usize,
    /// Its containers, sidecars included.
    pub containers: usize,
    /// Its phase, or the reason why a container does not run.
    pub status: String,
    /// The restarts of all its containers.
    pub restarts: u32,
    /// Its creation time, in RFC 3339.
    pub created: String,
    /// Its node; empty until it is scheduled.
    pub node: String,
}

impl PodRow {
    /// Reads a `Pod`.
    #[must_use]
    pub fn of(pod: &Value) -> Self {
        let sidecars =
            items(pod, "/spec/initContainers").filter(|it| it["restartPolicy"] == "Always");
        let lasting: Vec<_> = items(pod, "/spec/containers")
            .chain(sidecars)
            .map(|it| &it["name"])
            .collect();
        Self {
            name: text(pod, "/metadata/name"),
            ready: statuses(pod)
                .filter(|it| it["ready"] == true && lasting.contains(&&it["name"]))
                .count(),
            containers: lasting.len(),
            status: status(pod),
            restarts: statuses(pod)
                .map(|it| number(&it["restartCount"]))
                .fold(0, u32::saturating_add),
            created: text(pod, "/metadata/creationTimestamp"),
            node: text(pod, "/spec/nodeName"),
        }
    }
}

fn statuses(pod: &Value) -> impl Iterator<Item = &Value> {
    items(pod, "/status/initContainerStatuses").chain(items(pod, "/status/containerStatuses"))
}

fn status(pod: &Value) -> String {
    if fields::is_deleting(pod) {
        return "Terminating".to_owned();
    }
    let reason = |container: &Value| {
        let state = &container["state"];
        state["waiting"]["reason"]
            .as_str()
            .or_else(|| state["terminated"]["reason"].as_str())
            .map(bounded)
    };
    let failing_init = items(pod, "/status/initContainerStatuses")
        .filter_map(reason)
        .find(|it| it != "Completed" && it != "PodInitializing");
    let candidates = [
        pod["status"]["reason"].as_str().map(bounded),
        failing_init.map(|it| format!("Init:{it}")),
        items(pod, "/status/containerStatuses").find_map(reason),
    ];
    candidates
        .into_iter()
        .flatten()
        .next()
        .unwrap_or_else(|| text(pod, "/status/phase"))
}

/// A container whose log a query selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Container {
    /// The pod's name.
    pub pod: String,
    /// The pod's UID.
    pub uid: String,
    /// The container's name.
    pub name: String,
    /// Its restart count.
    pub restarts: u32,
}

impl LogQuery {
    /// The selected containers of a `Pod`. As with kubectl, the default is the container in an
    /// annotation, or else the first.
    #[must_use]
    pub fn containers_of(&self, pod: &Value) -> Vec<Container> {
        let pod_name = text(pod, "/metadata/name");
        if self.pod.as_ref().is_some_and(|it| *it != pod_name) {
            return Vec::new();
        }
        let mut names: Vec<_> = items(pod, "/spec/containers")
            .chain(items(pod, "/spec/initContainers"))
            .map(|it| text(it, "/name"))
            .collect();
        let default = text(
            pod,
            "/metadata/annotations/kubectl.kubernetes.io~1default-container",
        );
        match &self.container {
            Some(wanted) => names.retain(|it| it == wanted),
            None if self.all_containers => {}
            None if names.contains(&default) => names = vec![default],
            None => names.truncate(1),
        }
        let container = |name: String| Container {
            pod: pod_name.clone(),
            uid: text(pod, "/metadata/uid"),
            restarts: statuses(pod)
                .find(|it| it["name"] == name)
                .map_or(0, |it| number(&it["restartCount"])),
            name,
        };
        names.into_iter().map(container).collect()
    }
}

/// An Event, as `kubectl events` shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EventRow {
    /// Its last occurrence, in RFC 3339.
    pub last_seen: String,
    /// `Normal` or `Warning`.
    #[serde(rename = "type")]
    pub type_: String,
    /// Its reason.
    pub reason: String,
    /// `KIND/NAME` of its subject.
    pub object: String,
    /// The number of occurrences.
    pub count: u32,
    /// Its message, at most 1,024 characters.
    pub message: String,
}

impl EventRow {
    /// Reads an `Event` of the core group.
    #[must_use]
    pub fn of(event: &Value) -> Self {
        let times = [
            "/series/lastObservedTime",
            "/lastTimestamp",
            "/eventTime",
            "/metadata/creationTimestamp",
        ];
        Self {
            last_seen: times
                .iter()
                .map(|it| text(event, it))
                .find(|it| !it.is_empty())
                .unwrap_or_default(),
            type_: text(event, "/type"),
            reason: text(event, "/reason"),
            object: format!(
                "{}/{}",
                text(event, "/involvedObject/kind"),
                text(event, "/involvedObject/name")
            ),
            count: number(&event["count"])
                .max(number(&event["series"]["count"]))
                .max(1),
            message: text(event, "/message"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod() -> Value {
        json!({
            "metadata": {"name": "web-0", "uid": "u", "annotations": {"kubectl.kubernetes.io/default-container": "app"}},
            "spec": {
                "nodeName": "n1", "containers": [{"name": "proxy"}, {"name": "app"}],
                "initContainers": [{"name": "migrate"}, {"name": "fence", "restartPolicy": "Always"}],
            },
            "status": {
                "phase": "Running",
                "initContainerStatuses": [
                    {"name": "migrate", "ready": true, "state": {"terminated": {"reason": "Completed"}}},
                    {"name": "fence", "ready": true},
                ],
                "containerStatuses": [
                    {"name": "proxy", "ready": true},
                    {"name": "app", "restartCount": 7, "state": {"waiting": {"reason": "CrashLoopBackOff"}}},
                ],
            },
        })
    }

    #[test]
    fn a_pod_is_shown_as_by_kubectl() {
        let row = PodRow::of(&pod());
        assert_eq!(
            (row.ready, row.containers, row.status.as_str(), row.restarts),
            (2, 3, "CrashLoopBackOff", 7)
        );
    }

    #[test]
    fn containers_are_selected_as_by_kubectl() {
        let names = |query: Value| -> Vec<String> {
            let query: LogQuery = serde_json::from_value(query).unwrap();
            query
                .containers_of(&pod())
                .into_iter()
                .map(|it| format!("{}:{}", it.name, it.restarts))
                .collect()
        };
        assert_eq!(names(json!({})), ["app:7"]);
        assert_eq!(names(json!({"container": "migrate"})), ["migrate:0"]);
        assert_eq!(names(json!({"allContainers": true})).len(), 4);
        assert!(names(json!({"pod": "web-1"})).is_empty());
    }

    #[test]
    fn only_descendants_of_applied_objects_belong_to_a_workload() {
        let mut ownership = Ownership::new(["deployment".to_owned()].into());
        for (uid, controller) in [
            ("pod", "set"),
            ("set", "deployment"),
            ("foreign", "loop"),
            ("loop", "foreign"),
        ] {
            ownership.add(uid.into(), controller.into());
        }
        assert_eq!(
            ["pod", "deployment", "foreign", "unknown"].map(|it| ownership.includes(it)),
            [true, true, false, false]
        );
    }
}

//! Predicts from a manifest whether a namespace with a Pod Security level admits its pods.
//!
//! The API server of the host decides. This module has only the rules of the [Pod Security
//! Standards](https://kubernetes.io/docs/concepts/security/pod-security-standards/) that are broken
//! most often. Each of these rules holds in every version of Kubernetes that Hanse supports.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    json::Json,
    workload::{Manifest, Override, WorkloadSpec},
};

/// The pod-security level of a namespace made for a guest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PodSecurity {
    /// Hardened pods only.
    Restricted,
    /// No known way to gain privileges.
    Baseline,
    /// Everything is allowed.
    Privileged,
}

impl PodSecurity {
    /// The value of the label `pod-security.kubernetes.io/enforce`.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Restricted => "restricted",
            Self::Baseline => "baseline",
            Self::Privileged => "privileged",
        }
    }
}

/// A rule that pods break: the least strict level that contains it, and a phrase after "the
/// workload's pods".
pub type Broken = (PodSecurity, &'static str);

/// Whether a pod breaks a rule by itself or by this one of its containers.
type Breaks = fn(&Json, &Json) -> bool;

const RULES: [(Broken, Breaks); 9] = [
    (
        (
            PodSecurity::Baseline,
            "use the network, processes or IPC of their node",
        ),
        |pod, _| {
            ["hostNetwork", "hostPID", "hostIPC"]
                .iter()
                .any(|field| pod[field] == true)
        },
    ),
    (
        (PodSecurity::Baseline, "have a `hostPath` volume"),
        |pod, _| items(&pod["volumes"]).any(|volume| !volume["hostPath"].is_null()),
    ),
    (
        (PodSecurity::Baseline, "take a `hostPort`"),
        |_, container| {
            let mut ports = items(&container["ports"]);
            ports.any(|port| port["hostPort"].as_u64().is_some_and(|port| port > 0))
        },
    ),
    (
        (PodSecurity::Baseline, "are `privileged`"),
        |_, container| container["securityContext"]["privileged"] == true,
    ),
    (
        (
            PodSecurity::Restricted,
            "do not set `allowPrivilegeEscalation: false`",
        ),
        |_, container| container["securityContext"]["allowPrivilegeEscalation"] != false,
    ),
    (
        (PodSecurity::Restricted, "do not drop `ALL` capabilities"),
        |_, container| {
            let mut dropped = items(&container["securityContext"]["capabilities"]["drop"]);
            !dropped.any(|capability| *capability == "ALL")
        },
    ),
    (
        (PodSecurity::Restricted, "do not set `runAsNonRoot: true`"),
        |pod, container| *either(pod, container, "runAsNonRoot") != true,
    ),
    (
        (PodSecurity::Restricted, "run as user 0"),
        |pod, container| *either(pod, container, "runAsUser") == 0,
    ),
    (
        (PodSecurity::Restricted, "have no `seccompProfile`"),
        |pod, container| either(pod, container, "seccompProfile").is_null(),
    ),
];

const ROOT_FENCE: Broken = (
    PodSecurity::Restricted,
    "do not set `runAsUser`, without which their fence has to run as root",
);

const ROOT_MOVER: Broken = (
    PodSecurity::Restricted,
    "do not set one `runAsUser` for the containers with a claim, without which their mover has to run as root",
);

impl WorkloadSpec {
    /// The rules that its pods break. None are known where overrides may change the pods.
    #[must_use]
    pub fn broken_pod_security(&self) -> Vec<Broken> {
        self.broken_rules(false)
    }

    /// The same in a cluster that assigns users. A mover needs no root there, and a fence only
    /// beside containers of several users.
    pub(crate) fn broken_with_assigned_users(&self) -> Vec<Broken> {
        self.broken_rules(true)
    }

    fn broken_rules(&self, has_assigned_users: bool) -> Vec<Broken> {
        let changes = |change: &Override| change.merge.is_some() || !change.patch.is_empty();
        if self.overrides.iter().any(changes) {
            return Vec::new();
        }
        let pods: Vec<_> = self
            .manifests
            .iter()
            .flat_map(Manifest::pod_specs)
            .collect();
        let is_broken = |breaks: Breaks| pods.iter().any(|pod| breaks_any(pod, breaks));
        let broken = RULES.iter().filter(|(_, breaks)| is_broken(*breaks));
        let needs_root_fence = |manifest: &Manifest| {
            manifest.needs_root_fence()
                && (!has_assigned_users || manifest.pod_specs().any(has_several_users))
        };
        let has_root_fence = self.has_fences() && self.manifests.iter().any(needs_root_fence);
        let has_root_mover = !has_assigned_users && self.needs_root_mover();
        broken
            .map(|(rule, _)| *rule)
            .chain(has_root_fence.then_some(ROOT_FENCE))
            .chain(has_root_mover.then_some(ROOT_MOVER))
            .collect()
    }
}

/// Whether a container of the pod breaks the rule. Windows, and pods with users of their own, have
/// other rules.
fn breaks_any(pod: &Json, breaks: Breaks) -> bool {
    let is_special = pod["os"]["name"] == "windows" || pod["hostUsers"] == false;
    let mut containers = items(&pod["initContainers"]).chain(items(&pod["containers"]));
    !is_special && containers.any(|container| breaks(pod, container))
}

fn has_several_users(pod: &Json) -> bool {
    let containers = items(&pod["initContainers"]).chain(items(&pod["containers"]));
    let users = containers.map(|container| either(pod, container, "runAsUser").as_u64());
    users.collect::<BTreeSet<_>>().len() > 1
}

fn items(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

/// A field that a container has from its pod unless it says otherwise.
fn either<'a>(pod: &'a Json, container: &'a Json, field: &str) -> &'a Json {
    match &container["securityContext"][field] {
        Json::Null => &pod["securityContext"][field],
        own => own,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn broken(pod: &Value) -> Vec<String> {
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": {"spec": pod}},
        });
        let rules = PlacementRules::new(Mode::Divided);
        let spec = WorkloadSpec::new(vec![deployment], rules, &"shop".parse().unwrap()).unwrap();
        let broken = spec.broken_pod_security().into_iter();
        broken
            .map(|(level, words)| format!("{}: {words}", level.label()))
            .collect()
    }

    #[test]
    fn a_plain_pod_is_not_restricted_and_a_hardened_one_is() {
        assert_eq!(
            broken(&json!({"containers": [{"image": "web"}]})),
            [
                "restricted: do not set `allowPrivilegeEscalation: false`",
                "restricted: do not drop `ALL` capabilities",
                "restricted: do not set `runAsNonRoot: true`",
                "restricted: have no `seccompProfile`",
            ]
        );
        let container =
            json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        let mut hardened = json!({
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"securityContext": container}],
        });
        assert_eq!(broken(&hardened), Vec::<String>::new());
        hardened["containers"][0]["securityContext"]["runAsUser"] = json!(0);
        assert_eq!(broken(&hardened), ["restricted: run as user 0"]);
    }

    #[test]
    fn what_reaches_the_node_breaks_the_baseline_too() {
        let pod = json!({
            "hostNetwork": true,
            "hostUsers": null,
            "volumes": [{"emptyDir": {}}, {"hostPath": {"path": "/"}}],
            "containers": [{"ports": [{"hostPort": 80}]}, {"securityContext": {"privileged": true}}],
        });
        let broken = broken(&pod);
        let baseline = broken.iter().filter(|it| it.starts_with("baseline"));
        assert_eq!(baseline.count(), 4, "{broken:?}");
    }
}

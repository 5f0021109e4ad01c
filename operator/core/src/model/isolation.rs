//! The rules that keep a workload inside its namespace in a host.

mod network;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

pub use self::network::{InvalidNetwork, Network};
use crate::{model::fields, workload::GroupKind};

/// The `ServiceAccount` that the operator impersonates in a workload's namespace, and its
/// `RoleBinding`. The account has no object, so Kubernetes issues no token for it.
pub const APPLIER: &str = "hanse-applier";

/// The name of the `ResourceQuota`, `LimitRange` and `NetworkPolicy` in a guest's namespace.
pub const GUEST_LIMITS: &str = "hanse-guest";

/// The `NetworkPolicy` that lets a guest's fence sidecars reach the operators.
pub const GUEST_FENCES: &str = "hanse-guest-fences";

/// With the value `allowed`, this label lets the workloads of a namespace contain cluster-scoped
/// objects.
pub const CLUSTER_SCOPED_LABEL: &str = "hanse.dev/cluster-scoped";

/// The prefix of the labels of Pod Security Admission.
pub const POD_SECURITY_PREFIX: &str = "pod-security.kubernetes.io/";

/// The API group of roles and bindings.
pub const RBAC_GROUP: &str = "rbac.authorization.k8s.io";

/// The settings of a host's administrator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Isolation {
    /// The `ClusterRole` to which [`APPLIER`] is bound. `None`: the operator applies with its own
    /// rights.
    pub workload_role: Option<String>,
    /// The namespaces that need no [`CLUSTER_SCOPED_LABEL`]; `*` stands for all.
    pub cluster_scoped_from: BTreeSet<String>,
    /// The ranges of this cluster's pods, Services and nodes, which guests must not reach.
    pub cluster_networks: Vec<Network>,
}

impl Isolation {
    /// Whether the settings alone allow cluster-scoped objects from a namespace.
    #[must_use]
    pub fn lists(&self, namespace: &str) -> bool {
        self.cluster_scoped_from.contains("*") || self.cluster_scoped_from.contains(namespace)
    }
}

/// Whether the labels of a namespace allow cluster-scoped objects from it.
#[must_use]
pub fn allows_cluster_scoped(labels: &BTreeMap<String, String>) -> bool {
    labels
        .get(CLUSTER_SCOPED_LABEL)
        .is_some_and(|value| value == "allowed")
}

/// The egress rules of a `NetworkPolicy` for any DNS server.
#[must_use]
pub fn dns_rules() -> [Value; 2] {
    let ports =
        |port: u16| ["UDP", "TCP"].map(|protocol| json!({"protocol": protocol, "port": port}));
    let namespaces = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["kube-system", "openshift-dns"]});
    // A policy names the port of the pod, not of the Service. CoreDNS has these on OpenShift and
    // Gardener.
    let unprivileged = [5353, 8053].map(ports).concat();
    [
        json!({"ports": ports(53)}),
        json!({"to": [{"namespaceSelector": {"matchExpressions": [namespaces]}}], "ports": unprivileged}),
    ]
}

/// How an administrator allows cluster-scoped objects from a namespace.
#[must_use]
pub fn remedy(namespace: &str) -> String {
    format!(
        "label namespace '{namespace}' in this host `{CLUSTER_SCOPED_LABEL}=allowed`, or add it to the chart value `rbac.clusterScopedFrom`"
    )
}

/// Why a host refuses an object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The object would replace an object of the operator.
    #[error("Hanse reserves this name; choose another name")]
    ReservedName,
    /// A guest's `RoleBinding` has this subject.
    #[error("a guest may bind only ServiceAccounts of its own namespace; remove subject '{0}'")]
    ForeignSubject(String),
    /// A `RoleBinding` would widen the rights of [`APPLIER`].
    #[error("Hanse reserves ServiceAccount '{APPLIER}'; remove it from the subjects")]
    ReservedSubject,
    /// Cluster-scoped objects are not allowed from this namespace.
    #[error("it is cluster-scoped; {}", remedy(.0))]
    ClusterScoped(String),
    /// The workload's Namespace has this label or annotation of Hanse.
    #[error(
        "only the host's administrator may set `{0}` on a Namespace; remove it from the manifest"
    )]
    ReservedKey(String),
    /// The workload's Namespace may get a weaker pod security than it has.
    #[error("`{label}` may lower pod security; remove it, or {}", remedy(.namespace))]
    LowersPodSecurity {
        /// The label, as `KEY=VALUE`.
        label: String,
        /// The name of the Namespace.
        namespace: String,
    },
}

/// Checks an object that is to be applied in `namespace`.
pub fn check_namespaced(
    kind: &GroupKind,
    object: &Value,
    namespace: &str,
    is_guest: bool,
) -> Result<(), Refusal> {
    match (
        kind.group.as_str(),
        kind.kind.as_str(),
        text(&object["metadata"]["name"]),
    ) {
        ("", "ServiceAccount", APPLIER) | (RBAC_GROUP, "RoleBinding", APPLIER) => {
            Err(Refusal::ReservedName)
        }
        ("", "ResourceQuota" | "LimitRange", GUEST_LIMITS)
        | ("networking.k8s.io", "NetworkPolicy", GUEST_LIMITS | GUEST_FENCES)
            if is_guest =>
        {
            Err(Refusal::ReservedName)
        }
        (RBAC_GROUP, "RoleBinding", _) => {
            let mut subjects = fields::items(object, "/subjects");
            subjects.try_for_each(|subject| check_subject(subject, namespace, is_guest))
        }
        _ => Ok(()),
    }
}

fn check_subject(subject: &Value, namespace: &str, is_guest: bool) -> Result<(), Refusal> {
    let name = text(&subject["name"]);
    // The subject's namespace, and its ServiceAccount unless it is a group.
    let account = match (text(&subject["kind"]), text(&subject["namespace"])) {
        ("ServiceAccount", "") => Some((namespace, name)),
        ("ServiceAccount", written) => Some((written, name)),
        ("User", _) => name
            .strip_prefix("system:serviceaccount:")
            .and_then(|rest| rest.split_once(':')),
        ("Group", _) => name
            .strip_prefix("system:serviceaccounts:")
            .map(|rest| (rest, "")),
        _ => None,
    };
    match account {
        Some((_, APPLIER)) => Err(Refusal::ReservedSubject),
        _ if is_guest && account.is_none_or(|(home, _)| home != namespace) => {
            Err(Refusal::ForeignSubject(name.to_owned()))
        }
        _ => Ok(()),
    }
}

/// Checks a cluster-scoped object of a workload whose `namespace` the administrator has not
/// allowed. Only that Namespace itself can pass. `current` has its labels in the host.
pub fn check_cluster_scoped(
    kind: &GroupKind,
    object: &Value,
    namespace: &str,
    current: &BTreeMap<String, String>,
) -> Result<(), Refusal> {
    /// A Namespace that is deleted to stop it comes back without its labels.
    const STOP: &str = "hanse.dev/stop";
    let metadata = &object["metadata"];
    if !kind.group.is_empty() || kind.kind != "Namespace" || metadata["name"] != namespace {
        return Err(Refusal::ClusterScoped(namespace.to_owned()));
    }
    if metadata["annotations"].get(STOP).is_some() {
        return Err(Refusal::ReservedKey(STOP.to_owned()));
    }
    for (key, value) in metadata["labels"].as_object().into_iter().flatten() {
        if key.starts_with("hanse.dev/") {
            return Err(Refusal::ReservedKey(key.clone()));
        }
        if let Some(mode) = key.strip_prefix(POD_SECURITY_PREFIX)
            && may_lower(mode, current.get(key).map(String::as_str), text(value))
        {
            return Err(Refusal::LowersPodSecurity {
                label: format!("{key}={}", text(value)),
                namespace: namespace.to_owned(),
            });
        }
    }
    Ok(())
}

fn may_lower(mode: &str, current: Option<&str>, wanted: &str) -> bool {
    match (current, wanted) {
        (_, "restricted" | "latest") | (Some("privileged"), "baseline") => false,
        (Some(current), _) => current != wanted,
        // The API server's default applies, which cannot be read and may be the strictest level.
        (None, _) => mode.starts_with("enforce"),
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

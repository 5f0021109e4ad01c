//! The API groups whose kinds Hanse knows. Anybody may define a group that ends with `.k8s.io`, so
//! the lists are closed.

use crate::workload::GroupKind;

/// The groups of kube-apiserver that have a dot in their name, without `.k8s.io`.
const BUILT_IN: [&str; 19] = [
    "admissionregistration",
    "apiextensions",
    "apiregistration",
    "authentication",
    "authorization",
    "certificates",
    "coordination",
    "discovery",
    "events",
    "flowcontrol.apiserver",
    "internal.apiserver",
    "networking",
    "node",
    "rbac.authorization",
    "resource",
    "scheduling",
    "settings",
    "storage",
    "storagemigration",
];

/// The groups of Kubernetes' own add-ons, likewise. Their objects run no application code.
const ADD_ONS: [&str; 5] = [
    "autoscaling",
    "gateway.networking",
    "groupsnapshot.storage",
    "policy.networking",
    "snapshot.storage",
];

impl GroupKind {
    /// Whether it is this kind of this group.
    #[must_use]
    pub fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }

    /// Whether kube-apiserver serves it without a CRD. The group of a CRD must have a dot.
    pub(crate) fn is_built_in(&self) -> bool {
        !self.group.contains('.') || self.is_among(&BUILT_IN)
    }

    /// Whether it is a kind neither of Kubernetes nor of its add-ons, so that its objects may run
    /// anything.
    #[must_use]
    pub fn is_custom(&self) -> bool {
        !self.is_built_in() && !self.is_among(&ADD_ONS)
    }

    /// Whether it is a custom kind that level 2 took for built in.
    pub(in crate::model::workload) fn was_built_in(&self) -> bool {
        self.is_custom() && self.group.ends_with(".k8s.io")
    }

    fn is_among(&self, groups: &[&str]) -> bool {
        self.group
            .strip_suffix(".k8s.io")
            .is_some_and(|group| groups.contains(&group))
    }
}

/// Whether Kubernetes, a distribution of it or Istio makes an object of this name in every
/// namespace.
#[must_use]
pub fn is_in_every_namespace(kind: &str, name: &str) -> bool {
    matches!(
        (kind, name),
        (
            "ConfigMap",
            "kube-root-ca.crt" | "istio-ca-root-cert" | "istio-ca-crl" | "openshift-service-ca.crt"
        ) | ("ServiceAccount", "default")
            | (
                "RoleBinding",
                "system:deployers" | "system:image-builders" | "system:image-pullers"
            )
    )
}

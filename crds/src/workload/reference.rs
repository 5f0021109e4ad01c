//! Secrets and `ConfigMap`s that a workload names instead of containing them.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An object in the namespace of the workload, with the label `hanse.dev/shareable: "true"`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Reference {
    /// `Secret` or `ConfigMap`.
    pub kind: ReferenceKind,

    /// The name of the object, here and in every host.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// With `spec.rollout`: whether a new value reaches all hosts at once, restarts no pod and is never rolled back. Use it for rotated
    /// credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub immediate: bool,
}

/// The kinds that a workload can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ReferenceKind {
    /// A Secret.
    Secret,
    /// A `ConfigMap`.
    ConfigMap,
}

impl ReferenceKind {
    /// The kind as a manifest names it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Secret => "Secret",
            Self::ConfigMap => "ConfigMap",
        }
    }
}

//! The ties between the workloads of one chart.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// A main workload and its companions. A companion runs where the main workload does. It is deleted with the main workload, or when
/// that no longer lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Bundle {
    /// The version of the chart's output. Hosts roll it out once all awaited companions have the same revision.
    #[schemars(length(min = 1, max = 64))]
    pub revision: String,

    /// Reference to the main workload. Set only in a companion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub main: Option<WorkloadRef>,

    /// In the main workload: its companions, at most 32. An entry counts only if that workload names this one in `main`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub companions: Vec<Companion>,
}

/// Another `FederatedWorkload` of the same owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct WorkloadRef {
    /// The name of the workload.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,

    /// The namespace of the workload. Defaults to the namespace of this workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// A companion of a main workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Companion {
    /// Reference to the companion.
    pub workload: WorkloadRef,

    /// Whether a host applies waves above 40 of the main workload only when the companion is ready there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaited: bool,
}

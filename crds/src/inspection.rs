//! [`Inspection`]: one request of `kubectl hanse pods`, `logs` or `events` to one host.

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{DNS_LABEL, MAX_SAFE_INTEGER},
};

/// The condition of an [`Inspection`] that has a response, or the reason for none.
pub const ANSWERED: &str = "Answered";

/// A request for the pods, logs or Events of a workload in one host.
// It has no category: `kubectl get hanse` must work for users who may not read logs.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "Inspection",
    namespaced,
    status = "InspectionStatus",
    derive = "PartialEq",
    doc = "A request of `kubectl hanse pods`, `logs` or `events` to one host. The right to create it in a namespace is the right to \
           read the logs of that namespace's workloads. The plugin deletes it, or else the operator after a minute. In the operator's \
           namespace and with the label `hanse.dev/question`, it is a question to the leader: only `spec.query` counts, and the response \
           is plain JSON.",
    printcolumn(name = "Workload", type_ = "string", json_path = ".spec.workload"),
    printcolumn(name = "Member", type_ = "string", json_path = ".spec.member"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct InspectionSpec {
    /// Name of the `FederatedWorkload` in this namespace.
    #[schemars(length(min = 1, max = 253))]
    pub workload: String,
    /// The host to ask.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// The post-quantum public key of age for which the host encrypts its response.
    #[schemars(length(min = 1, max = 4096))]
    pub recipient: String,
    /// The query, as JSON in the plugin's own format.
    #[schemars(length(min = 1, max = 57_344))]
    pub query: String,
}

/// The host's response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct InspectionStatus {
    /// The `metadata.generation` that was answered. Each object is answered once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The response as JSON, compressed with gzip, encrypted for `spec.recipient`, in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 921_600))]
    pub response: Option<String>,
    /// `Answered`: there is a response. Otherwise the reason is `Refused`, `HostDown`, or `Unavailable` if a retry may succeed soon.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

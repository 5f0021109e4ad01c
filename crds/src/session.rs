//! [`Session`]: one request of `kubectl hanse exec`, `port-forward` or `drill --rehearse` to one
//! host.

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{DNS_LABEL, MAX_SAFE_INTEGER},
};

/// A request to run a program beside a workload's data in one host.
// It is no `Inspection`, so that the right to read logs gives no shell.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "Session",
    namespaced,
    status = "SessionStatus",
    derive = "PartialEq",
    doc = "A request of `kubectl hanse exec`, `port-forward` or `drill --rehearse` to one host. The right to create it in a namespace is \
           the right to run programs with the data and the Secrets of that namespace's workloads. The plugin deletes it, or else the \
           operator after a minute.",
    printcolumn(name = "Workload", type_ = "string", json_path = ".spec.workload"),
    printcolumn(name = "Member", type_ = "string", json_path = ".spec.member"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SessionSpec {
    /// Name of the `FederatedWorkload` in this namespace.
    #[schemars(length(min = 1, max = 253))]
    pub workload: String,
    /// The host to ask.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// The post-quantum public key of age for which the host encrypts its response.
    #[schemars(length(min = 1, max = 4096))]
    pub recipient: String,
    /// The request, as JSON in the plugin's own format.
    #[schemars(length(min = 1, max = 57_344))]
    pub query: String,
}

/// The host's response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SessionStatus {
    /// The `metadata.generation` that was answered. Each object is answered once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The response as JSON, compressed with gzip, encrypted for `spec.recipient`, in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 921_600))]
    pub response: Option<String>,
    /// The path of this API server through which the plugin reaches the host. The host answers only with the key in `response`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub path: Option<String>,
    /// `Answered`: there is a response. Otherwise the reason is `Refused`, `HostDown`, or `Unavailable` if a retry may succeed soon.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

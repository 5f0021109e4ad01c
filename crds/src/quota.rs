//! [`FederatedQuota`]: the limits of one namespace over all members.

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{self, MAX_SAFE_INTEGER},
};

/// The limits of a namespace.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "FederatedQuota",
    namespaced,
    status = "FederatedQuotaStatus",
    shortname = "fquota",
    category = "hanse",
    derive = "PartialEq",
    doc = "Limits the requests of this namespace's workloads over all members. Of all quotas of the namespace in the owner's \
           clusters, the lowest value of each limit holds. A quota never blocks a failover, and stops nothing that runs.",
    printcolumn(
        name = "State",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct FederatedQuotaSpec {
    /// The limits, at most 32. A key is `pods`, or `requests.` and a resource of pods, such as `requests.nvidia.com/gpu`.
    #[schemars(schema_with = "schema::quota")]
    pub hard: BTreeMap<String, String>,
}

/// The use of the namespace's quota.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct FederatedQuotaStatus {
    /// The `metadata.generation` that this status is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The limits in force.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quota")]
    pub hard: BTreeMap<String, String>,
    /// The requests that the specifications of the namespace's workloads ask for.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quota")]
    pub used: BTreeMap<String, String>,
    /// `Ready`: the ledger has these limits. The message names the members with a quota, and the workloads that are not wholly counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

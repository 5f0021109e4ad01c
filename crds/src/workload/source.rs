//! The running application that a workload takes over.

use std::collections::{BTreeMap, BTreeSet};

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{self, DNS_LABEL};

/// The objects of an application in this namespace. Without `helmRelease` and `selector`, these are all objects of the namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Source {
    /// The cluster of this owner in which the application runs. The namespace there needs the label `hanse.dev/source: allowed`.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// Selects the objects of this Helm release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 53), regex(pattern = "^[a-z0-9][-a-z0-9.]*$"))]
    pub helm_release: Option<String>,
    /// Selects the objects with these labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub selector: BTreeMap<String, String>,
    /// Selected objects that stay in `member` alone, as `KIND/NAME`, at most 64. An object that a pod names is taken all the same.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(
        length(max = 64),
        inner(length(max = 317), regex(pattern = "^[A-Za-z0-9]+/[^/]+$"))
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub exclude: BTreeSet<String>,
    /// How often `member` has changed. `kubectl hanse federate --take-over` raises it, so that no older file moves the source back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub takeovers: Option<i32>,
}

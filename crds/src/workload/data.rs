//! `spec.data` and `status.data`: copies of a workload's data in its standbys.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{self, DNS_LABEL, DURATION, MAX_SAFE_INTEGER};

/// Replication of the primary's data to the standbys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataRules {
    /// `Volumes` copies the files of all claims at an interval. `CloudNativePG` streams the log of the one `Cluster` in `manifests`.
    pub driver: DataDriver,
    /// The time between two copies of driver `Volumes`: `1s` to `168h`; default `1m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub interval: Option<String>,
    /// Maximum lag at which a copy automatically replaces a lost primary; at least `interval` plus `10s`. Defaults to `30s`
    /// plus three intervals. An older copy waits for `kubectl hanse accept-loss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub max_loss: Option<String>,
    /// The `status.data.epoch` of a lost primary that a copy of any age may replace. Prefer `kubectl hanse accept-loss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub accept_loss: Option<i64>,
    /// Members whose copy is to be deleted and recreated, each with the `epoch` of that copy in `status.data.copies`. At
    /// most 32. Prefer `kubectl hanse resync`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::epoch_by_member")]
    pub resync: BTreeMap<String, i64>,
}

/// A mechanism that copies data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DataDriver {
    /// Hanse copies the files of all claims.
    Volumes,
    /// The operator of that name replicates a database.
    CloudNativePG,
}

/// The primary and the copies of the data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataStatus {
    /// The member that takes writes or, during a move, took them last.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub primary: String,
    /// The epoch at which that member became the primary, or at which its lease last ended or began, whichever is later.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub epoch: i64,
    /// `Transactional`: a copy is the database at one moment. `Live`: files are read one by one while the application writes, except in
    /// the last copy of a planned move.
    #[schemars(length(max = 32))]
    pub consistency: String,
    /// The copies in other members, at most 32.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["member".into()]))]
    pub copies: Vec<CopyStatus>,
}

/// The copy in one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CopyStatus {
    /// Name of the member that holds the copy.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// `Pending`: the first copy is not complete. `Current`: the lag is within `maxLoss`. `Behind`: the lag exceeds `maxLoss`. `Diverged`:
    /// it may have writes that the primary lacks, and is kept until `kubectl hanse resync`. `Lost`: the member's lease has expired.
    pub state: CopyState,
    /// The epoch at which the member got this role.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub epoch: i64,
    /// The copy has all writes before this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<Time>,
    /// The age of the copy when this status was written, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub lag_seconds: Option<i64>,
    /// The replication error, or the next step for the user. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
}

/// The state of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CopyState {
    /// The first copy is not complete.
    Pending,
    /// Its lag is within `maxLoss`.
    Current,
    /// Its lag is above `maxLoss`.
    Behind,
    /// It may have writes that the primary lacks.
    Diverged,
    /// The member's lease has ended.
    Lost,
}

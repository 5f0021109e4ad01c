//! `spec.data` and `status.data`: copies of a workload's data in its standbys.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{self, DNS_LABEL, DURATION, MAX_SAFE_INTEGER};

/// Replication of the primary's data to the standbys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataRules {
    /// `Volumes` copies the files of all claims at an interval. `CloudNativePG` streams the log of the one `Cluster` in `manifests`,
    /// and copies the claims beside it as `Volumes` does.
    pub driver: DataDriver,
    /// The time between two copies of the claims: `1s` to `168h`; default `1m`. `Auto` is the shortest time from `5s` to `10m` at
    /// which the copies take at most a tenth of the primary's time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = "^([0-9]{1,5}[smh]|Auto)$"))]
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
    /// For driver `CloudNativePG`. `Local` (default): the primary acknowledges a commit alone. `Quorum`: a commit waits for one follower, so
    /// the loss of one member costs no acknowledged write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<DataCommit>,
    /// `Automatic`: a diverged copy follows again by itself, and its files are saved first, unless `commit: Quorum` proves that they have
    /// no acknowledged write of their own. `Manual`: it waits for `kubectl hanse resync`. Defaults to `Automatic` with `commit: Quorum`,
    /// and else to `Manual`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoin: Option<DataRejoin>,
    /// For the claims. `Live` (default): files are read while the application writes, so a database's copy may not open. `Paused`: the
    /// fence sidecar stops the processes for a moment, and the copy has the files of that moment. `Snapshot`: each copy is read from a
    /// `VolumeSnapshot` of each claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<DataConsistency>,
    /// The older copies of the claims that each follower keeps for `kubectl hanse rewind`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<DataKeep>,
}

/// When a database acknowledges a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum DataCommit {
    /// Once the primary has stored it.
    Local,
    /// Once a follower has stored it too.
    Quorum,
}

/// How a diverged copy follows again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum DataRejoin {
    /// By `kubectl hanse resync`.
    Manual,
    /// By itself.
    Automatic,
}

/// How volumes are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum DataConsistency {
    /// While the application writes.
    Live,
    /// While the application's processes are stopped.
    Paused,
    /// From a `VolumeSnapshot`.
    Snapshot,
}

/// The numbers of older copies to keep.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[non_exhaustive]
pub struct DataKeep {
    /// The number of copies just before the current copy; at most 16.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 16))]
    pub last: Option<i32>,
    /// The number of hours whose last copy is kept; at most 48.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 48))]
    pub hourly: Option<i32>,
    /// The number of days, in UTC, whose last copy is kept; at most 31.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 31))]
    pub daily: Option<i32>,
}

/// A mechanism that copies data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DataDriver {
    /// Hanse copies the files of all claims.
    #[default]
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
    /// `Transactional`: a copy is the database at one moment. `Paused` and `Snapshot`: a copy is the files at one moment. `Live`: files are
    /// read one by one while the application writes, except in the last copy of a planned move.
    #[schemars(length(max = 32))]
    pub consistency: String,
    /// While the workload is not placed: whether it waits for `kubectl hanse accept-loss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaits_accept_loss: Option<bool>,
    /// The copies in other members, at most 32.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["member".into()]))]
    pub copies: Vec<CopyStatus>,
    /// The older copies that the primary has kept from its time as a follower, the oldest first; at most 101.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 101))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub older: Vec<OlderCopy>,
}

/// The copy in one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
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
    /// The bytes that this follower exchanges with the primary in a day, at the pace of up to two days and without its first copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub bytes_per_day: Option<i64>,
    /// Whether the last attempt failed only because the application keeps writing. A planned move still loses nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub busy: bool,
    /// The replication error, or the next step for the user. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
    /// The older copies in this follower, the oldest first; at most 101.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 101))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub older: Vec<OlderCopy>,
}

/// An older copy, to which `kubectl hanse rewind` can return.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct OlderCopy {
    /// The time at which the copy began, or at which its files were replaced.
    pub as_of: Time,
    /// The number of its files.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub files: i64,
    /// `Schedule`: `data.keep` asks for it. `BeforeRemoval`: the next copy had less than half of its files. `Replaced`: a rejoin or a rewind
    /// has replaced its files.
    #[schemars(length(max = 32))]
    pub reason: String,
}

impl OlderCopy {
    /// A copy with these fields.
    #[must_use]
    pub fn new(as_of: Time, files: i64, reason: String) -> Self {
        Self {
            as_of,
            files,
            reason,
        }
    }
}

/// The state of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CopyState {
    /// The first copy is not complete.
    #[default]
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

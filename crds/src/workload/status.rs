//! The status of a `FederatedWorkload`: its hosts, the reasons for them, and the losses that it
//! would survive.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    data::DataStatus,
    drill::{DrillStatus, RehearsalStatus},
    failover::FailoverStatus,
    rollout::RolloutStatus,
    traffic::TrafficStatus,
};
use crate::{
    condition::Condition,
    schema::{self, DNS_LABEL, MAX_SAFE_INTEGER, REASON},
};

/// Observed state of the workload, from the latest scheduling decision and the hosts' latest reports.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederatedWorkloadStatus {
    /// The `metadata.generation` that this status was based on. If it is older than the object's, the status is out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// Generation of the workload in the ledger. The same in every cluster of its owner; increases by one with every accepted change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub ledger_generation: Option<i64>,
    /// The member whose API server received the last change of the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub home: Option<String>,
    /// Owners whose clusters can decrypt the Secrets of this workload, at most 1,000. Unset if the workload has no sealed values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000), inner(length(min = 1, max = 63)))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub secret_readers: Vec<String>,
    /// DNS answers for the names in `spec.traffic`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub traffic: Vec<TrafficStatus>,
    /// State of the primary and its data copies. Set only with `spec.data`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<DataStatus>,
    /// State of the rollout, with each host's revision. Set only with `spec.rollout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// The last run of `kubectl hanse drill`, with its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<DrillStatus>,
    /// The last run of `kubectl hanse drill --rehearse`, with its result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_rehearsal: Option<RehearsalStatus>,
    /// The pin and the failover delay in force. Set only in mode `Single`, with data, fences, a delay or a pin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverStatus>,
    /// Total number of desired replicas across all members.
    #[serde(default)]
    #[schemars(range(min = 0, max = 100_000_000))]
    pub desired: i32,
    /// Total number of ready replicas across all members whose lease is held.
    #[serde(default)]
    #[schemars(range(min = 0, max = 100_000_000))]
    pub ready: i32,
    /// Human-readable summary of the hosts: up to three names and a count of the rest, such as `eu-1, us-1, ap-1 +2`.
    /// Programs should read `placements`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub hosts: Option<String>,
    /// Largest failure domain whose loss leaves an eligible host for every desired replica: `Nothing`, `Cluster`, `Region`,
    /// `Provider` or `Owner`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Survives")]
    pub survives: Option<Survives>,
    /// Highest epoch of the placements. Increases with every move; objects applied under a lower epoch are out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub epoch: Option<i64>,
    /// Fencing mechanism behind the at-most-one guarantee of mode `Single`. `Cooperative`, for `failover.fencing: Operator`:
    /// the operator of the old host stops its copy when its lease expires, before another copy starts. `Sidecar`: a sidecar
    /// in each pod also stops the copy, even without an operator. `None`: no guarantee, as in the other modes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Fencing")]
    pub fencing: Option<Fencing>,
    /// Status per host: an entry for each member that has a placement or is still removing it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["member".into()]))]
    pub placements: Vec<PlacementStatus>,
    /// Standby members, which have the objects applied but run no pods. See `spec.failover.standby`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["member".into()]))]
    pub standbys: Vec<StandbyStatus>,
    /// Number of members excluded in the last scheduling decision.
    #[serde(default)]
    #[schemars(range(min = 0, max = 2_147_483_647))]
    pub excluded_members: i32,
    /// Number of excluded members by CamelCase reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::by_reason")]
    pub excluded_by: BTreeMap<String, i32>,
    /// Excluded members: the first three by name for each reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["member".into()]))]
    pub excluded: Vec<Exclusion>,
    /// Conditions of the workload. `Ready`: all replicas are ready. `Placed`: every replica has a host. `Compliant`: every host is within
    /// the domicile and has a matching grant. `Survivable`: the workload survives the loss of any one member, or of the domain in
    /// `placement.survive`. `Protected` (only with claims, `spec.data` or `spec.source`): a failover would start the current version of the
    /// whole application, with its data. `Progressing`: a rollout to the
    /// hosts is in progress. `Stalled`: no progress is possible without intervention. `Synced` (only as `False`, with the annotation
    /// `hanse.dev/gitops`): this object differs from the version that runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// Largest failure domain whose loss leaves an eligible host for every replica.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Survives {
    /// The loss of a single member leaves too few hosts.
    Nothing,
    /// Any one member.
    Cluster,
    /// All members of any one region.
    Region,
    /// All members of any one provider.
    Provider,
    /// All members of any one owner.
    Owner,
}

/// Fencing mechanism behind the at-most-one guarantee.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Fencing {
    /// No guarantee.
    None,
    /// The old host stops its own copy when its lease expires.
    Cooperative,
    /// A sidecar in each pod also stops the copy, even without an operator or an API server.
    Sidecar,
}

/// The part of a workload that one member runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlacementStatus {
    /// The member that hosts this part.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// The owner of that member.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub owner: String,
    /// Number of replicas assigned to this member.
    #[schemars(range(min = 0, max = 100_000))]
    pub replicas: i32,
    /// Number of assigned replicas that are surge replicas for a silent member. They are removed if that member responds
    /// again, and kept if it is lost.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = 100_000))]
    pub surge: i32,
    /// Number of ready replicas in this member.
    #[schemars(range(min = 0, max = 100_000))]
    pub ready: i32,
    /// Epoch of this placement, used as its fencing token. Never decreases.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub epoch: i64,
    /// `Pending`: scheduled but not yet applied. `Applied`: the objects exist. `Ready`: the objects are healthy. `Refused`: the host could
    /// not apply an object. `Failed`: an object cannot become healthy. `Stopped`: the host stopped its copy because its lease expired.
    /// `Silent`: the member does not respond, so its replicas are in an unknown state and as many surge replicas run elsewhere. `Lost`: the
    /// member's lease has expired. `Removing`: the objects are being deleted.
    pub state: PlacementState,
    /// Details about the state, as reported by the host. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
}

#[allow(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &i32) -> bool {
    *number == 0
}

/// A standby member, which can take over the workload immediately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct StandbyStatus {
    /// Name of the standby member.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// State of the standby, with the same values as in `placements`. `Ready` means that every object exists.
    pub state: PlacementState,
    /// Details about the state, as reported by the member. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
}

/// The state of a placement.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum PlacementState {
    /// Scheduled but not yet applied.
    Pending,
    /// The objects exist.
    Applied,
    /// The objects are healthy.
    Ready,
    /// The host could not apply an object.
    Refused,
    /// An object cannot become healthy.
    Failed,
    /// The host has stopped its copy because its lease ended.
    Stopped,
    /// The member is silent, and others run its replicas in addition.
    Silent,
    /// The member sends heartbeats, but its API server does not respond, so the last report is stale.
    Unknown,
    /// The member's lease has ended.
    Lost,
    /// The objects are being deleted.
    Removing,
}

/// A member excluded from hosting the workload, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Exclusion {
    /// Name of the excluded member.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// Machine-readable reason for the exclusion, in CamelCase.
    #[schemars(length(min = 1, max = 128), regex(pattern = REASON))]
    pub reason: String,
    /// Human-readable reason for the exclusion. At most 512 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 512))]
    pub message: String,
}

//! The conditions, which every status of this API group has.
//!
//! The shape is that of `metav1.Condition`. It is a type of its own because the schema derived from
//! the original has lost its limits: here the API server refuses a status other than `True`,
//! `False` or `Unknown`, an empty reason and a message that would not fit.
//!
//! All conditions of a kind are set on the first visit, `Unknown` if need be, so that a missing one
//! never reads as good. `Ready`, `Progressing` and `Stalled` let `kubectl wait`, Helm and Flux tell
//! "not yet" from "never".

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::MAX_SAFE_INTEGER;

/// All requested objects exist and are healthy. The summary condition of every kind that has one.
pub const READY: &str = "Ready";
/// Workload: every replica has a host.
pub const PLACED: &str = "Placed";
/// Workload: every host is within the domicile and granted.
pub const COMPLIANT: &str = "Compliant";
/// Workload: a rollout to the hosts is in progress.
pub const PROGRESSING: &str = "Progressing";
/// Workload: nothing will change unless someone changes the workload, a grant or a member.
pub const STALLED: &str = "Stalled";
/// Workload with `spec.traffic`: each of its names resolves to a ready host.
pub const ROUTED: &str = "Routed";
/// Workload: it survives the loss that its placement says it must.
pub const SURVIVABLE: &str = "Survivable";
/// Workload with claims or a source: a failover would start the current version of the whole application, with its data.
pub const PROTECTED: &str = "Protected";
/// Job: it has succeeded. Other workloads lack this condition.
pub const COMPLETE: &str = "Complete";
/// Member: this object matches the member's description in the ledger.
pub const SYNCED: &str = "Synced";
/// Reason of [`SYNCED`] on a `Member`: the ledger rejected its `spec`.
pub const DESCRIPTION_REJECTED: &str = "DescriptionRejected";
/// Reason of [`SYNCED`] on a `Member`: the ledger rejected its revocation.
pub const REVOCATION_REJECTED: &str = "RevocationRejected";
/// Federation rules: no attestation of this member expires soon.
pub const ATTESTED: &str = "Attested";
/// Hosting policy: the grants are recorded in the ledger.
pub const PUBLISHED: &str = "Published";
/// Hosting policy: no grant leaves a limit open.
pub const LIMITED: &str = "Limited";
/// Federation: a majority of voters is in contact, so decisions can be made.
pub const QUORATE: &str = "Quorate";
/// Federation: this member's stream to the leader is open.
pub const ATTACHED: &str = "Attached";
/// Federation: this operator's flags equal the federation's timings.
pub const CONFIGURED: &str = "Configured";
/// Federation: too many members are silent at once for their replicas to be placed elsewhere in addition.
pub const BRAKED: &str = "Braked";
/// Federation: this member's view of the ledger matches the checkpoint that a majority of voters signed.
pub const VERIFIED: &str = "Verified";

/// The reason of the `Federation` conditions that fail because this member was revoked.
pub const REVOKED: &str = "Revoked";
/// The reason of [`SYNCED`] on the object of a workload that another cluster has deleted.
pub const DELETED_ELSEWHERE: &str = "DeletedElsewhere";
/// The reason of [`PROTECTED`] while a source's new version is not captured yet.
pub const SOURCE_UPGRADING: &str = "SourceUpgrading";
/// The reason of [`PROTECTED`] while no version of a source can be captured.
pub const SOURCE_NOT_CAPTURED: &str = "SourceNotCaptured";
/// The reason of [`PROTECTED`] while some objects of an application exist in its source alone.
pub const LEFT_BEHIND: &str = "LeftBehind";
/// The reason of [`PROTECTED`] while the pods of a source lack their fences, or another member lacks a prerequisite of the application.
pub const UNPREPARED: &str = "Unprepared";

/// The reason of [`PROTECTED`] until a new source has handed the application to its tool.
pub const TAKING_OVER: &str = "TakingOver";

/// The reason of [`PROTECTED`] until a source has made its missing objects again.
pub const RESTORING: &str = "Restoring";

/// The reason of [`PROTECTED`] while a claim of the primary is deleted or replaced in its source.
pub const DATA_LOST: &str = "DataLost";

/// The reason of a workload that waits because a deleted workload of its name has a kept copy.
pub const COPY_KEPT: &str = "CopyKept";

/// A condition of the `Federation` that exists while deleted workloads of this owner have kept copies, or this member keeps a copy. Its
/// message has a line for each copy.
pub const KEPT_COPIES: &str = "KeptCopies";
/// The reason of [`PROTECTED`] while the application runs an older version than an upgrade in its source has begun to deploy.
pub const UPGRADE_INTERRUPTED: &str = "UpgradeInterrupted";
/// The reason of [`PROTECTED`] from a failed rehearsal until a rehearsal passes.
pub const REHEARSAL_FAILED: &str = "RehearsalFailed";
/// The reason of [`PROTECTED`] from a failed drill until a drill or a rehearsal passes.
pub const DRILL_FAILED: &str = "DrillFailed";

/// Reason of `Protected`: the host has yet to confirm a new follower or a shorter patience.
pub const TERMS_PENDING: &str = "TermsPending";

/// Reason of `Protected`: a member has writes that the primary lacks, and that wait for a person.
pub const WRITES_SET_ASIDE: &str = "WritesSetAside";

/// Reason of `Protected`: a host gives the workload another namespace, and the name reaches its pods. For a workload of an earlier
/// release, the condition stays true.
pub const NAMESPACE_RENAMED: &str = "NamespaceRenamed";
/// The reason of [`PROGRESSING`] after a fault or a loss, as opposed to an edit or a planned move.
pub const RECOVERING: &str = "Recovering";
/// The reason of [`READY`] while a fenced primary runs without its operators.
#[doc(hidden)]
pub const OPERATORS_AWAY: &str = "OperatorsAway";

/// The reason of `Protected` while the automatic interval gives an RPO of more than two minutes.
#[doc(hidden)]
pub const SLOW_COPIES: &str = "SlowCopies";

/// The latest observation of one aspect of an object's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// Type of the condition, in CamelCase. An object has at most one condition of each type.
    #[serde(rename = "type")]
    #[schemars(
        length(min = 1, max = 316),
        regex(
            pattern = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$"
        )
    )]
    pub type_: String,
    /// Status of the condition: `True`, `False` or `Unknown`.
    pub status: ConditionStatus,
    /// The `metadata.generation` that the condition was based on. If it is older than the object's, the condition is out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The last time that `status` changed.
    pub last_transition_time: Time,
    /// Machine-readable reason for the status, in CamelCase.
    #[schemars(
        length(min = 1, max = 1024),
        regex(pattern = r"^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$")
    )]
    pub reason: String,
    /// Human-readable details about the status. May be empty.
    #[schemars(length(max = 32768))]
    pub message: String,
}

/// The status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ConditionStatus {
    /// The condition is met.
    True,
    /// The condition is not met.
    False,
    /// The status is unknown.
    Unknown,
}

impl From<bool> for ConditionStatus {
    fn from(holds: bool) -> Self {
        if holds { Self::True } else { Self::False }
    }
}

impl Condition {
    /// The most characters of a message the API server takes.
    pub const MAX_MESSAGE_CHARS: usize = 32768;

    /// A condition that has just come to this status. [`set_condition`] puts back the older time if it has not.
    ///
    /// A message that is too long is cut: losing its end is better than the API server refusing the whole status.
    #[must_use]
    pub fn new(
        type_: &str,
        status: impl Into<ConditionStatus>,
        reason: &str,
        message: impl Into<String>,
        now: Time,
    ) -> Self {
        let mut message = message.into();
        if let Some((end, _)) = message.char_indices().nth(Self::MAX_MESSAGE_CHARS) {
            message.truncate(end);
        }
        Self {
            type_: type_.to_owned(),
            status: status.into(),
            observed_generation: None,
            last_transition_time: now,
            reason: reason.to_owned(),
            message,
        }
    }

    /// The same condition, observed at this generation of its object.
    #[must_use]
    pub fn observed_at(mut self, generation: Option<i64>) -> Self {
        self.observed_generation = generation;
        self
    }
}

/// Puts `new` in the place of the condition of its type, or at the end if there is none.
///
/// `lastTransitionTime` stays what it was while the status stays what it was: it says since when, not when it was last
/// looked at, and a status that only differs in it would be written for nothing. Returns whether anything has changed.
pub fn set_condition(conditions: &mut Vec<Condition>, mut new: Condition) -> bool {
    let Some(old) = conditions.iter_mut().find(|old| old.type_ == new.type_) else {
        conditions.push(new);
        return true;
    };
    if old.status == new.status {
        new.last_transition_time = old.last_transition_time.clone();
    }
    let changed = *old != new;
    *old = new;
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Time {
        Time(k8s_openapi::jiff::Timestamp::from_second(second).unwrap())
    }

    fn ready(status: bool, reason: &str, second: i64) -> Condition {
        Condition::new(READY, status, reason, "", at(second)).observed_at(Some(1))
    }

    #[test]
    fn a_condition_of_a_new_type_is_added_at_the_end() {
        let placed = Condition::new(PLACED, true, "AllReplicasPlaced", "", at(1));
        let mut conditions = vec![placed.clone()];
        assert!(set_condition(&mut conditions, ready(true, "AllReady", 2)));
        assert_eq!(conditions, [placed, ready(true, "AllReady", 2)]);
    }

    #[test]
    fn the_transition_time_is_kept_while_the_status_is() {
        let mut conditions = vec![ready(false, "NoHost", 1)];
        assert!(set_condition(&mut conditions, ready(false, "Starting", 2)));
        assert_eq!(conditions, [ready(false, "Starting", 1)]);
    }

    #[test]
    fn the_transition_time_moves_with_the_status() {
        let mut conditions = vec![ready(false, "NoHost", 1)];
        assert!(set_condition(&mut conditions, ready(true, "AllReady", 2)));
        assert_eq!(conditions, [ready(true, "AllReady", 2)]);
    }

    #[test]
    fn saying_the_same_again_changes_nothing() {
        let mut conditions = vec![ready(true, "AllReady", 1)];
        assert!(!set_condition(&mut conditions, ready(true, "AllReady", 2)));
        assert_eq!(conditions, [ready(true, "AllReady", 1)]);
    }

    #[test]
    fn a_message_is_cut_at_the_limit_of_the_schema_in_characters() {
        let condition = Condition::new(READY, false, "Failed", "ü".repeat(40_000), at(1));
        assert_eq!(condition.message, "ü".repeat(Condition::MAX_MESSAGE_CHARS));
    }
}

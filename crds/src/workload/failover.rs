//! `spec.failover`: the times after which a share of a workload leaves a member and moves back, and
//! the fencing of pods that must not run twice.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;
use crate::schema::{DNS_LABEL, DURATION, DURATION_OR_NEVER, MAX_SAFE_INTEGER};

/// The value of a duration field that disables the timeout.
pub const NEVER: &str = "Never";

/// Rules for moving replicas away from a failed member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("!has(self.unplaceableAfter) || (duration(self.unplaceableAfter) >= duration('1s') \
    && duration(self.unplaceableAfter) <= duration('24h'))")
    .message("`unplaceableAfter` must be from 1s to 24h")
    .field_path(".unplaceableAfter"))]
#[x_kube(validation = Rule::new("!has(self.unhealthyAfter) || self.unhealthyAfter == 'Never' \
    || (duration(self.unhealthyAfter) >= duration('1s') && duration(self.unhealthyAfter) <= duration('24h'))")
    .message("`unhealthyAfter` must be `Never`, or from 1s to 24h")
    .field_path(".unhealthyAfter"))]
#[x_kube(validation = Rule::new("!has(self.after) || self.after == 'Never' \
    || (duration(self.after) >= duration('1s') && duration(self.after) <= duration('24h'))")
    .message("`after` must be `Never`, or from 1s to 24h")
    .field_path(".after"))]
#[x_kube(validation = Rule::new("!has(self.hardStop) || !self.hardStop || (has(self.fencing) && self.fencing == 'Sidecar')")
    .message("`fencing` must be `Sidecar` for `hardStop`")
    .field_path(".hardStop"))]
#[serde(rename_all = "camelCase")]
pub struct FailoverRules {
    /// Delay before the replicas of a lost member are rescheduled: `1s` to `24h`, or `Never`. Defaults to no delay. During the delay, no
    /// surge replicas run for that member, and a `Single` workload keeps running there. With `Never`, a `Single` needs no lease, and fails
    /// over by `kubectl hanse promote`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION_OR_NEVER))]
    pub after: Option<String>,
    /// Action that a member takes when it has not reached a quorum for the lease duration: `KeepRunning` (default) or
    /// `Stop`. Other members take over its replicas at about that time, so with `KeepRunning` they may run twice until the
    /// member reconnects. Mode `Single` stops after the delay in `after`, or with `Stop` before that delay.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_disconnect: OnDisconnect,
    /// Time that a member may refuse its placement (port conflict, exceeded quota, admission denial) before the replicas move to a member
    /// that accepts them: `1s` to `24h`. Defaults to `60s`. The placement stays if it is partly running and no other member is ready with
    /// this version, or if no other member can host it. Has no effect in mode `Duplicated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub unplaceable_after: Option<String>,
    /// Time before replicas that became unready, or whose pods are unschedulable, move to another member: `1s` to `24h`, or `Never`.
    /// Defaults to `60s`, or to `Never` in mode `Single` and for pods with a volume claim. Replicas stay if no other member is ready with
    /// this version, so a version that fails everywhere is not moved around. Has no effect in mode `Duplicated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION_OR_NEVER))]
    pub unhealthy_after: Option<String>,
    /// Rules for moving replicas back to a member that was lost or drained.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failback: FailbackRules,
    /// Whether extra replicas start elsewhere while a host is silent but not yet lost: `MemberSilent` (default) or `Never`. They are
    /// removed when the host responds again. Applies only in mode `Divided`, and only if the workload consists of built-in kinds other than
    /// `StatefulSet`, `DaemonSet` and `PersistentVolumeClaim`, and its Jobs and Pods have succeeded.
    #[serde(default, skip_serializing_if = "is_default")]
    pub surge: SurgeWhen,
    /// Component that stops a `Single` workload when its member's lease expires. `Operator` (default): the member's
    /// operator, through the API server. `Sidecar`: also a sidecar container, which lets the pod's processes start and run
    /// only while an operator of the member confirms that they may. The pods then use a shared process namespace.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fencing: FencedBy,
    /// With `fencing: Sidecar`: rely on the sidecar alone, which freezes the pods when their member's lease ends. The workload then
    /// starts elsewhere after 10 to 12 s instead of 49 s. Planned moves keep the grace period. Added to a running workload, it shortens
    /// the wait from its next planned move on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hard_stop: bool,
    /// Number of standby members, which have the objects applied but run no pods: 0 (default) to 10. In a standby, scalable objects have 0
    /// replicas, a `CronJob` or `Job` is suspended, and a `DaemonSet` or `Pod` is created only when needed. Standbys take over first. They
    /// reserve no capacity and do not pre-pull images. Not for mode `Duplicated`, which runs everywhere.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(range(min = 0, max = 10))]
    pub standby: i32,
}

/// Rules for moving replicas back to a member that was lost or drained.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("!has(self.after) || self.after == 'Never' \
    || (duration(self.after) >= duration('1s') && duration(self.after) <= duration('24h'))")
    .message("`after` must be `Never`, or from 1s to 24h")
    .field_path(".after"))]
#[serde(rename_all = "camelCase")]
pub struct FailbackRules {
    /// Time that the member must be continuously available before failback: `1s` to `24h`, or `Never`. Defaults to `10m`.
    /// Its replicas become ready there first. Only workloads that qualify for `surge`, and `Divided` workloads with a `source`,
    /// fail back automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION_OR_NEVER))]
    pub after: Option<String>,
}

/// Action that a member takes on its replicas while its lease is expired.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub enum OnDisconnect {
    /// Keep the replicas running.
    #[default]
    KeepRunning,
    /// Stop the replicas, and restart them if the member still has the placement when it reconnects.
    Stop,
}

/// Component that stops a `Single` workload when its member's lease expires.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub enum FencedBy {
    /// The operator of the member, through its API server.
    #[default]
    Operator,
    /// A sidecar container in the same pod, in addition to the operator.
    Sidecar,
}

/// Trigger for surge replicas, which run in addition to the desired count.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub enum SurgeWhen {
    /// While a host is silent.
    #[default]
    MemberSilent,
    /// Never.
    Never,
}

/// The terms on which the host of a `Single` workload runs it without a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct FailoverStatus {
    /// The present or last host.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub host: String,
    /// Whether `kubectl hanse pin` has suspended the automatic failover.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pinned: bool,
    /// The delay that is in force, in seconds such as `15s`, or `Never`. A shorter `spec.failover.after` holds once the host has confirmed it.
    #[schemars(length(max = 16))]
    pub after: String,
    /// Whether the host has yet to confirm the present delay and followers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pending: bool,
    /// The ledger entry that ended the host's lease. Unset while the host holds its lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub lost_epoch: Option<i64>,
}

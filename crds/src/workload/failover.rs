//! `spec.failover`: when a part of a workload leaves a member, when it moves back, and who stops what must not run twice.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;
use crate::schema::{DURATION, DURATION_OR_NEVER};

/// What stands for no time at all where a duration may stand.
pub const NEVER: &str = "Never";

/// When a part of a workload leaves a member.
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
    /// How long the part of a member that is lost waits there before it runs elsewhere: `1s` to `24h`, or `Never`. By default it
    /// does not wait. For what has its data in one place. While it waits, nothing runs in addition for that member either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION_OR_NEVER))]
    pub after: Option<String>,
    /// What a member does with its part when no quorum has answered it for as long as its lease lasts: `KeepRunning` (default) or
    /// `Stop`. Others take the part over at about that time, so with `KeepRunning` it may run twice until the member is back. Mode
    /// `Single` always stops.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_disconnect: OnDisconnect,
    /// How long a member may refuse its part (a port is taken, a quota is used up, its admission says no) before that part
    /// moves to a member that takes it: `1s` to `24h`, default `60s`. It stays if something of it runs there and no other
    /// member is ready with this version, and if no other member can host it. Mode `Duplicated` moves nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub unplaceable_after: Option<String>,
    /// How long replicas that were ready and no longer are, or whose pods find no node, stay with their member before they run
    /// elsewhere: `1s` to `24h`, or `Never`. Default: `60s`, and `Never` for mode `Single` and where a pod has a claim. They stay if
    /// no other member is ready with this version, so that what fails everywhere is not moved around. Mode `Duplicated` moves
    /// nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION_OR_NEVER))]
    pub unhealthy_after: Option<String>,
    /// When what others took over from a member that was lost or drained moves back.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failback: FailbackRules,
    /// Whether replicas run elsewhere in addition while a member that has some is silent and not yet lost: `MemberSilent`
    /// (default) or `Never`. They go again when it is heard. Only mode `Divided`, and only if the workload consists of built-in
    /// kinds other than `StatefulSet`, `DaemonSet` and `PersistentVolumeClaim`, and its jobs and pods have succeeded.
    #[serde(default, skip_serializing_if = "is_default")]
    pub surge: SurgeWhen,
    /// Who stops the copy of mode `Single` when its member's lease is over. `Operator` (default): the member's operator, through
    /// the API server. `Sidecar`: also a container beside it, which ends the pod's processes when no operator of the member says
    /// that it may run, and lets them start only when one does. The pods then share their process namespace.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fencing: FencedBy,
    /// With `fencing: Sidecar`: kill the pods at once when their member's lease ends, without SIGTERM or a grace period. The workload then
    /// starts elsewhere after 10 to 12 s instead of 49 s. Planned moves keep the grace period. Added to a running workload, it shortens
    /// the wait from its next planned move on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hard_stop: bool,
    /// How many more members have its objects ready and run nothing of it: 0 (default) to 10. What scales has 0 replicas there, a
    /// `CronJob` or `Job` is suspended, and a `DaemonSet` or `Pod` is made when it is needed. These members take over first. They
    /// keep no room free and pull no images before. Not for mode `Duplicated`, which runs everywhere.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(range(min = 0, max = 10))]
    pub standby: i32,
}

/// When what others took over from a member that was lost or drained moves back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("!has(self.after) || self.after == 'Never' \
    || (duration(self.after) >= duration('1s') && duration(self.after) <= duration('24h'))")
    .message("`after` must be `Never`, or from 1s to 24h")
    .field_path(".after"))]
#[serde(rename_all = "camelCase")]
pub struct FailbackRules {
    /// How long that member must be back without a break: `1s` to `24h`, or `Never`; default `10m`. Its part is made ready there
    /// first. Only where replicas may run in addition, as for `surge`; nothing else moves back by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION_OR_NEVER))]
    pub after: Option<String>,
}

/// What a member does with its part of a workload while its lease is over.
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
    /// It runs on.
    #[default]
    KeepRunning,
    /// It is stopped, and runs again when the member still has it when it is back.
    Stop,
}

/// Who stops a copy of mode `Single` when its member's lease is over.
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
    /// A container in the same pod too.
    Sidecar,
}

/// When replicas run in addition to what was asked for.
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
    /// While a member that has some is silent.
    #[default]
    MemberSilent,
    /// Never.
    Never,
}

//! `spec.rollout` and `status.rollout`: an edit that reaches the hosts in stages.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::selector::MemberSelector;
use crate::schema::{self, DNS_LABEL, DURATION, MAX_SAFE_INTEGER};

/// Stages and gates for changes to `manifests`, `overrides`, `health` and the values of `references`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rollout {
    /// Stages in order, at most 8. The remaining hosts are a last stage. Defaults to one host, then half of the hosts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub stages: Vec<RolloutStage>,
    /// How long each host has to be healthy before the next stage opens: `1s` to `168h`. Defaults to `1m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub soak: Option<String>,
    /// How long a host may be unready with the new revision before the revision fails: `1s` to `168h`. Defaults to `10m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub progress_deadline: Option<String>,
    /// Reaction to a failed gate. `Rollback`: all hosts return to the stable revision. `Pause`: all hosts keep their revision, and
    /// traffic leaves the failed host. Defaults to `Rollback`, and to `Pause` once the primary of `spec.data` has the new revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "OnFailure")]
    pub on_failure: Option<OnFailure>,
    /// Checks that each updated host runs every 5 seconds. Readiness is always a gate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gates: Option<RolloutGates>,
}

/// One stage of a rollout.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RolloutStage {
    /// Selects the hosts that the stage may take. If no host matches, the stage takes one host.
    #[serde(default, skip_serializing_if = "MemberSelector::is_empty")]
    pub members: MemberSelector,
    /// Number of hosts that the stage adds, or a percentage of all hosts such as `50%`. Defaults to all hosts that `members` selects, and
    /// to 1 without `members`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::host_count")]
    pub hosts: Option<IntOrString>,
    /// Replaces `rollout.soak` for this stage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub soak: Option<String>,
    /// Whether the stage starts only after `kubectl hanse rollout promote`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub approval: bool,
}

/// Reaction to a failed gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum OnFailure {
    /// All hosts return to the stable revision.
    Rollback,
    /// All hosts keep their revision.
    Pause,
}

/// The gates of a rollout besides readiness.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RolloutGates {
    /// Maximum number of restarts of one container since the host applied the revision. Defaults to 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub max_restarts: Option<i32>,
    /// GET requests to the ready pods behind a Service, at most 8. Three checks in a row without a status from 200 to 399 fail the revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub http: Vec<HttpGate>,
    /// Queries to each host's own Prometheus, at most 8. Three checks in a row with a value out of bounds fail the revision. A query
    /// without a result pauses the rollout at the deadline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub prometheus: Vec<PrometheusGate>,
}

/// A GET request to the pods behind a Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[non_exhaustive]
pub struct HttpGate {
    /// Name of a Service in `manifests`.
    #[schemars(length(min = 1, max = 63))]
    pub service: String,
    /// A `port` of that Service.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// Path of the request, such as `/healthz`.
    #[schemars(length(min = 1, max = 256))]
    pub path: String,
}

/// An instant query, with the bounds of its values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[non_exhaustive]
pub struct PrometheusGate {
    /// The query. `$namespace` stands for the namespace of the workload in the host.
    #[schemars(length(min = 1, max = 2048))]
    pub query: String,
    /// Lowest value that passes, as a quoted number such as `"0.99"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub min: Option<String>,
    /// Highest value that passes, as a quoted number such as `"0.5"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub max: Option<String>,
    /// Whether a host that offers no Prometheus to this workload skips the gate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// State of the rollout, and the revisions that are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RolloutStatus {
    /// `Settled`: the revision of the spec is stable. `RollingOut`: a stage is open. `AwaitingApproval`: the next stage waits for a
    /// promotion. `Paused`: no stage opens before a promotion. `RolledBack`: all hosts run an earlier revision than the spec has.
    pub phase: RolloutPhase,
    /// Number of the revision in the spec.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub revision: i64,
    /// Number of the revision that new hosts run, and that a rollback returns to.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub stable_revision: i64,
    /// Identifies the last rollout. Increases with every new revision, retry and undo.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub attempt: i64,
    /// The stage that is open, waits or has failed, from 1.
    #[schemars(range(min = 1, max = 100_000))]
    pub stage: i32,
    /// Human-readable state, with the failing gate and its value. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
    /// Revision of each host and standby, at most 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["member".into()]))]
    pub hosts: Vec<RolloutHost>,
    /// The revision in the spec and the earlier revisions that are kept, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 5))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub history: Vec<RevisionStatus>,
}

/// How far a rollout is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum RolloutPhase {
    /// The revision of the spec is stable.
    #[default]
    Settled,
    /// A stage is open.
    RollingOut,
    /// The next stage waits for a promotion.
    AwaitingApproval,
    /// No stage opens before a promotion.
    Paused,
    /// All hosts run an earlier revision than the spec has.
    RolledBack,
}

/// The part of one member in a rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RolloutHost {
    /// Name of the member.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// The revision that the member last reported, or else the revision that it has to run.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub revision: i64,
    /// `Stable`: it is in no opened stage. `Testing`: it runs the gates. `Passed`: its soak is over, or was promoted. `Failed`: a gate has
    /// failed. `Inconclusive`: a gate has no result. `Lost`: it lost its lease or its placement during its soak.
    pub state: RolloutHostState,
    /// The gate that does not hold, with its value. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub gate: String,
}

/// The state of one member in a rollout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum RolloutHostState {
    /// It is in no opened stage.
    #[default]
    Stable,
    /// It runs the gates.
    Testing,
    /// Its soak is over, or was promoted.
    Passed,
    /// A gate has failed.
    Failed,
    /// A gate has no result.
    Inconclusive,
    /// It lost its lease or its placement during its soak.
    Lost,
}

/// One revision that is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RevisionStatus {
    /// Number of the revision.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub revision: i64,
    /// Its first 8 container images.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(max = 512)))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub images: Vec<String>,
    /// The first 8 objects that differ from the revision before it, as `KIND/NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(max = 512)))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub changed: Vec<String>,
}

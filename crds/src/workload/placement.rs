//! The placement rules of a `FederatedWorkload`: its members, its replica count, and the losses
//! that it must survive.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    is_default,
    preference::{Division, Preference, Rebalance, Weight},
    selector::MemberSelector,
};
use crate::{
    member::TaintEffect,
    schema::{DNS_LABEL_OR_ALL, JURISDICTION, MAX_PRICE},
};

/// Reference to a manifest of the workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScaledObject {
    /// Kind of the manifest, for example `Deployment`.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// The `metadata.name` of the manifest.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Replica count and scheduling constraints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("self.mode != 'Single' || !has(self.replicas) || self.replicas <= 1")
    .message("`replicas` must be 0, 1 or absent when `mode` is 'Single'")
    .field_path(".replicas"))]
#[x_kube(validation = Rule::new("self.mode == 'Divided' || !has(self.spread) || self.spread.all(it, !has(it.maxSkew))")
    .message("`maxSkew` must be used with mode 'Divided' only")
    .field_path(".spread"))]
#[x_kube(validation = Rule::new("!has(self.weights) || (self.mode == 'Divided' && !has(self.spread))")
    .message("`weights` must be used with mode 'Divided' and without `spread`")
    .field_path(".weights"))]
#[x_kube(validation = Rule::new("!has(self.divide) || self.divide == 'Evenly' || (self.mode == 'Divided' && !has(self.spread))")
    .message("`divide` must be used with mode 'Divided' and without `spread`")
    .field_path(".divide"))]
#[x_kube(validation = Rule::new("!has(self.divide) || self.divide == 'Evenly' || !has(self.weights) || self.weights.all(it, !has(it.weight))")
    .message("`weights` must have no `weight` unless `divide` is 'Evenly'")
    .field_path(".divide"))]
#[x_kube(validation = Rule::new("!has(self.divide) || self.divide != 'ByPreference' || (has(self.prefer) && self.prefer.exists(it, has(it.weight)))")
    .message("`prefer` must have weights with `divide: ByPreference`")
    .field_path(".divide"))]
#[serde(rename_all = "camelCase")]
pub struct Placement {
    /// Placement mode. `Divided` (default): the replicas are divided among the hosts. `Duplicated`: every host runs all
    /// replicas. `Single`: one host runs the replicas that the manifests name, and never two hosts at the same time.
    #[serde(default)]
    pub mode: PlacementMode,
    /// Number of replicas, 0 to 100000: the total for `Divided`, per host for `Duplicated`, at most 1 for `Single`.
    /// Defaults to the `spec.replicas` of each manifest. With 0, all objects exist but no pods run. If several manifests
    /// have replicas, any other value requires `scales`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub replicas: Option<i32>,
    /// Scheduled replica counts, at most 16. The entry whose schedule fired last, by the leader's clock, overrides `replicas`, so `kubectl
    /// scale` then has no effect. If the manifests include an autoscaler, the scheduled count is the minimum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub replicas_at: Vec<ReplicasAt>,
    /// The manifest that `replicas` applies to. Required if several manifests have replicas; the others keep their own count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scales: Option<ScaledObject>,
    /// Requirements that a member must meet to host this workload. Defaults to any member.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub require: Requirements,
    /// Maximum hourly price of one replica, in millionths of the federation's currency, computed from the member's
    /// `spec.prices` and the requests of one pod of each manifest. A pod without `cpu` or `memory` requests counts as 100m
    /// and 200Mi. Members that cost more, or have no prices, are excluded. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_PRICE))]
    pub max_price: Option<i64>,
    /// Scheduling preferences, at most 4. Without weights, the first rule that distinguishes two members decides. Replicas
    /// that do not fit in the preferred members go to the next best. Preferences do not move running replicas, and `spread`
    /// takes precedence. By default, replicas are divided evenly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    #[x_kube(validation = Rule::new("self.all(it, has(it.weight)) || self.all(it, !has(it.weight))")
        .message("either all preferences must have a `weight`, or none"))]
    pub prefer: Vec<Preference>,
    /// Relative weights and minimum and maximum replica counts per member. At most 16 rules. The first matching rule applies; the default
    /// weight is 1. Only in mode `Divided` and without `spread`. Changing a weight does not move running replicas.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub weights: Vec<Weight>,
    /// Strategy for dividing replicas. `Evenly` (default): members without a `weight` get equal shares. `ByCapacity`: new replicas are
    /// divided in proportion to each member's free capacity. `ByPreference`: in proportion to each member's score on the weighted `prefer`
    /// rules, so the best members get most replicas but not all. Only in mode `Divided`, without `spread` and without any `weight`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub divide: Division,
    /// Affinity: names of `FederatedWorkload`s in this namespace, at most 8. This workload runs only in members that run
    /// all of them, and follows them when they move.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub together: BTreeSet<String>,
    /// Anti-affinity: names of `FederatedWorkload`s in this namespace, at most 8. This workload is not scheduled to a
    /// member that runs any of them, and moves away if any of them arrives.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub apart: BTreeSet<String>,
    /// Rebalancing policy. `Never` (default): running replicas do not move just because another member could run them. `WhenUneven`: a
    /// member that has no replicas, or is at least 10% and two replicas below its share, receives replicas after ten minutes of
    /// availability, if that improves the balance or `prefer` ranks it first. New replicas are ready before the old replicas are removed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rebalance: Rebalance,
    /// Until this time, rebalance as with `WhenUneven`, without the ten-minute delay. `kubectl hanse rebalance` sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebalance_until: Option<Time>,
    /// Maximum number of replicas that `rebalance` and `rebalanceUntil` may move per hour, 1 to 100000. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub moves_per_hour: Option<i32>,
    /// Failure domain whose loss the workload must survive, including all smaller domains: `Cluster` (default), `Region`,
    /// `Provider` or `Owner`. The condition `Survivable` reports whether, after the loss of any one such domain, another
    /// member may host the workload and the remaining voters have a quorum. This field does not move replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "FailureDomain")]
    pub survive: Option<FailureDomain>,
    /// Topology spread constraints across failure domains, at most 4. They also apply to running replicas, which move if
    /// necessary. Replicas that would violate a constraint are not scheduled, and the condition `Placed` reports it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 4))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub spread: Vec<Spread>,
    /// Tolerations for member taints. At most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub tolerations: Vec<Toleration>,
    /// Jurisdictions that this workload may run in, such as `EU` or `CH`, including their subdivisions: `DE` is in `EU`, `US-CA` in `US`. A
    /// member in another jurisdiction, or in none, is excluded even if all other members are lost. Defaults to anywhere.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 32), regex(pattern = JURISDICTION)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub domicile: BTreeSet<String>,
    /// Other owners that may host this workload, and so read its Secrets. `[]`: own clusters only. `*`: any owner with a matching grant;
    /// with Secrets, that owner must also be endorsed. Defaults to the chart value `placement.defaultOwners`, or else `*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<String>", length(max = 64), inner(length(min = 1, max = 40), regex(pattern = DNS_LABEL_OR_ALL)))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub owners: Option<BTreeSet<String>>,
}

/// A replica count that takes effect on a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicasAt {
    /// Schedule in cron format, as in a `CronJob`: minute, hour, day of month, month, day of week. For example `0 8 * * 1-5`.
    #[schemars(length(min = 9, max = 100))]
    pub schedule: String,
    /// IANA time zone name for the schedule, such as `Europe/Berlin`. Defaults to UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 100))]
    pub time_zone: Option<String>,
    /// Number of replicas, 0 to 100000; at most 1 in mode `Single`.
    #[schemars(range(min = 0, max = 100_000))]
    pub replicas: i32,
}

/// A topology spread constraint for one type of failure domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("has(self.by) != has(self.label)")
    .message("a rule must have either `by` or `label`"))]
#[x_kube(validation = Rule::new("has(self.min) || has(self.max) || has(self.maxSkew)")
    .message("a rule must have `min`, `max` or `maxSkew`"))]
#[x_kube(validation = Rule::new("!has(self.min) || !has(self.max) || self.min <= self.max")
    .message("`min` must not be above `max`")
    .field_path(".min"))]
#[serde(rename_all = "camelCase")]
pub struct Spread {
    /// Type of failure domain: `Cluster`, `Region` (within a provider), `Provider` or `Owner`. A member without a provider
    /// or region is its own domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "FailureDomain")]
    pub by: Option<FailureDomain>,
    /// Member label key, as an alternative to `by`. Members with the same value form a domain; a member without the label
    /// is its own domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub label: Option<String>,
    /// Minimum number of domains, 1 to 100. If the workload runs in fewer, replicas move to an empty domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub min: Option<i32>,
    /// Maximum number of domains, 1 to 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub max: Option<i32>,
    /// Maximum difference in replica count between domains, 1 to 100000. Only in mode `Divided`. Domains without replicas
    /// are ignored, so a new or returning domain moves no replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub max_skew: Option<i32>,
}

/// A set of members that can fail together.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum FailureDomain {
    /// A single member.
    Cluster,
    /// The members of one provider in one region.
    Region,
    /// The members of one provider.
    Provider,
    /// The members of one owner.
    Owner,
}

/// A toleration for member taints. All specified fields must match the taint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Toleration {
    /// Taint key to match. Defaults to any key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 317))]
    pub key: Option<String>,
    /// Taint value to match. Defaults to any value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub value: Option<String>,
    /// Taint effect to match. Defaults to any effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "TaintEffect")]
    pub effect: Option<TaintEffect>,
}

/// Distribution of replicas among hosts.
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
pub enum PlacementMode {
    /// The replicas are divided among the hosts.
    #[default]
    Divided,
    /// Every host runs all replicas.
    Duplicated,
    /// One host runs all replicas, and never two hosts at the same time.
    Single,
}

/// Requirements that a member must meet to host a workload. All must be met.
///
/// In addition to its `spec.labels`, every member has the labels `hanse.dev/member`, `hanse.dev/owner`,
/// `hanse.dev/provider`, `hanse.dev/region` and `hanse.dev/jurisdiction`, where their values are known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Requirements {
    /// Label selector that the member must match.
    #[serde(flatten)]
    pub labels: MemberSelector,
    /// CEL expression that must be true for `member`, which has the fields `name`, `owner`, `provider`, `region`,
    /// `jurisdiction`, `labels` and `prices`. For example `member.owner == 'acme' || member.prices.cpu <= 20000`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub cel: Option<String>,
}

impl Requirements {
    /// Whether every member meets the requirements.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.cel.is_none()
    }
}

//! [`FederatedWorkload`]: the objects to run, their replica counts and their placement rules. Its
//! status has the hosts, the reasons for them, and the losses that the workload would survive.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

mod bundle;
mod data;
mod drill;
mod failover;
mod overrides;
mod placement;
mod preference;
mod reference;
mod rollout;
mod selector;
mod source;
mod status;
mod traffic;

pub use bundle::{Bundle, Companion, WorkloadRef};
pub use data::{
    CopyState, CopyStatus, DataCommit, DataConsistency, DataDriver, DataKeep, DataRejoin,
    DataRules, DataStatus, OlderCopy,
};
pub use drill::{DrillResult, DrillStatus, RehearsalStatus};
pub use failover::{
    FailbackRules, FailoverRules, FailoverStatus, FencedBy, NEVER, OnDisconnect, SurgeWhen,
};
pub use overrides::{OverriddenManifests, Override, PatchOperation, PatchOperator};
pub use placement::{
    FailureDomain, Placement, PlacementMode, ReplicasAt, Requirements, ScaledObject, Spread,
    Toleration,
};
pub use preference::{Division, ImagePreference, Preference, PricePreference, Rebalance, Weight};
pub use reference::{Reference, ReferenceKind};
pub use rollout::{
    HttpGate, OnFailure, PrometheusGate, RevisionStatus, Rollout, RolloutGates, RolloutHost,
    RolloutHostState, RolloutPhase, RolloutStage, RolloutStatus,
};
pub use selector::{LabelExpression, LabelOperator, MemberSelector};
pub use source::Source;
pub use status::{
    Exclusion, FederatedWorkloadStatus, Fencing, PlacementState, PlacementStatus, StandbyStatus,
    Survives,
};
pub use traffic::{
    FailedProbe, TrafficPolicy, TrafficProbe, TrafficRoute, TrafficStatus, TrafficTarget,
};

use crate::schema;

/// `placement.replicas` is a number for one manifest with replicas, unless `placement.scales` names it. Zero is for all.
const ONE_SCALES: &str = "!has(self.placement) || !has(self.placement.replicas) || self.placement.replicas == 0 \
    || has(self.placement.scales) || !has(self.manifests) \
    || self.manifests.filter(it, (it.kind in ['Deployment', 'ReplicaSet', 'StatefulSet'] && it.apiVersion == 'apps/v1') \
    || (it.kind == 'ReplicationController' && it.apiVersion == 'v1')).size() <= 1";

/// `placement.together` and `placement.apart` are about others.
const NAMES_NOT_ITSELF: &str = "!has(self.spec.placement) || \
    !(has(self.spec.placement.together) && self.metadata.name in self.spec.placement.together || \
      has(self.spec.placement.apart) && self.metadata.name in self.spec.placement.apart)";

const DATA_IS_SINGLE: &str = "!has(self.data) || has(self.placement) && has(self.placement.mode) && self.placement.mode == 'Single'";

/// The operator could not tell these values from their absence, for which it has defaults.
const DATA_HAS_STANDBY: &str = "!has(self.data) || !has(self.failover) || !has(self.failover.standby) || self.failover.standby > 0";
const DATA_HAS_FENCE: &str = "!has(self.data) || !has(self.failover) || !has(self.failover.fencing) || self.failover.fencing == 'Sidecar' \
    || self.data.driver == 'Volumes' && (!has(self.data.consistency) || self.data.consistency != 'Paused')";

/// Desired state of the workload: unmodified Kubernetes manifests and a placement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, CustomResource, KubeSchema)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "FederatedWorkload",
    namespaced,
    status = "FederatedWorkloadStatus",
    shortname = "fwl",
    scale(
        spec_replicas_path = ".spec.placement.replicas",
        status_replicas_path = ".status.ready"
    ),
    category = "hanse",
    derive = "PartialEq",
    doc = "A workload that runs in the clusters of a federation and moves when one of them is lost. It can be read and \
           changed in every cluster of its owner.",
    printcolumn(
        name = "Ready",
        type_ = "integer",
        json_path = ".status.ready",
        description = "Ready replicas across all members."
    ),
    printcolumn(
        name = "Desired",
        type_ = "integer",
        json_path = ".status.desired",
        description = "Desired replicas across all members."
    ),
    printcolumn(
        name = "Members",
        type_ = "string",
        json_path = ".status.hosts",
        description = "The members that host the workload."
    ),
    printcolumn(
        name = "Survives",
        type_ = "string",
        json_path = ".status.survives",
        description = "The largest failure domain whose loss the workload survives."
    ),
    printcolumn(
        name = "Epoch",
        type_ = "integer",
        json_path = ".status.epoch",
        description = "Placement epoch. Increases with every move."
    ),
    printcolumn(
        name = "Protected",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Protected\")].status",
        description = "Whether a failover would keep the data; empty without volumes."
    ),
    printcolumn(
        name = "Hostname",
        type_ = "string",
        json_path = ".spec.traffic[0].host",
        description = "The first host name."
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Home",
        type_ = "string",
        json_path = ".status.home",
        description = "The member that received the last change.",
        priority = "1"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        description = "Reason of the Ready condition.",
        priority = "1"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        description = "Message of the Ready condition.",
        priority = "1"
    ),
    validation = Rule::new(NAMES_NOT_ITSELF)
        .message("`together` and `apart` must name other workloads, not this one")
        .field_path(".spec.placement")
)]
#[x_kube(validation = Rule::new(ONE_SCALES)
    .message("`scales` must name the manifest that `replicas` is about: several have replicas")
    .field_path(".placement.scales"))]
#[x_kube(validation = Rule::new("has(self.manifests) || has(self.source)").message("a workload must have `manifests` or `source`"))]
#[x_kube(validation = Rule::new(DATA_IS_SINGLE).message("with `data`, `placement.mode` must be `Single`: data has one writer"))]
#[x_kube(validation = Rule::new(DATA_HAS_STANDBY).message("with `data`, `failover.standby` must be at least 1: the standbys keep the copies"))]
#[x_kube(validation = Rule::new(DATA_HAS_FENCE).message("with driver `CloudNativePG` or `consistency: Paused`, `failover.fencing` must be `Sidecar`"))]
#[serde(rename_all = "camelCase")]
pub struct FederatedWorkloadSpec {
    /// Kubernetes objects to create in every host, 1 to 256. They are applied in waves by kind, and in list order within a
    /// wave. The annotation `hanse.dev/wave` assigns an object to another wave. Hanse changes only the replica count for
    /// each host and the fields that `overrides` sets. With `source`, Hanse writes this field and `references`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::manifests")]
    pub manifests: Vec<serde_json::Value>,
    /// Replica count and scheduling constraints. By default, the replicas in the manifests are divided among all eligible members.
    #[serde(default)]
    pub placement: Placement,
    /// Per-member changes to the manifests, applied in list order, each to the result of the previous override. At most 32.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub overrides: Vec<Override>,
    /// Suspends the workload in every host: replicas are scaled to 0 and no job starts. All objects stay in place. Setting
    /// it to `false` resumes the workload in the same hosts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub suspend: bool,
    /// Rules for moving replicas away from a failed member.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failover: FailoverRules,
    /// Retention policy for `PersistentVolumeClaim`s. `Retain` also overrides the `persistentVolumeClaimRetentionPolicy` of
    /// a `StatefulSet`. A host that returns after an outage never deletes a claim.
    #[serde(default, skip_serializing_if = "is_default")]
    pub volumes: Volumes,
    /// Adoption policy for an object that already exists in a host and was not created for this workload. `Never` (default)
    /// leaves the object unchanged and reports it. `IfUnchanged` adopts it if applying the manifest changes no field that
    /// is already set. `Always` adopts it. An adopted object is never deleted with the workload.
    #[serde(default, skip_serializing_if = "is_default")]
    pub adopt: Adopt,
    /// Policy for server-side apply conflicts, where another field manager has set a field to a different value in a host.
    /// `Refuse` (default) leaves the field unchanged and reports the field and its manager. `Force` takes ownership of the
    /// field. Changes made in the host with kubectl are always reverted.
    #[serde(default, skip_serializing_if = "is_default")]
    pub conflicts: Conflicts,
    /// Update strategy for changes to the manifests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub update: UpdateRules,
    /// Priority among the workloads of the same owner, -1000 to 1000. Defaults to 0. Higher priorities are scheduled first
    /// when capacity is short or many workloads are pending. Only `preemptible` workloads can be preempted.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(range(min = -1000, max = 1000))]
    pub priority: i32,
    /// Whether replicas may be preempted for a workload of the same owner that has a higher `priority` and fits nowhere.
    /// They are rescheduled as soon as there is capacity. An indivisible workload is evicted from a member as a whole. Not
    /// for mode `Duplicated` or with an autoscaler.
    #[serde(default, skip_serializing_if = "is_default")]
    pub preemptible: bool,
    /// Custom health checks for objects whose kinds do not report health. The first rule that matches an object applies. At most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub health: Vec<HealthRule>,

    /// Ties together the workloads of a chart that is too large for one, or spans namespaces. `kubectl hanse wrap` writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bundle: Option<Bundle>,

    /// Secrets and `ConfigMaps` in this namespace to copy to every host, at most 32. Values are encrypted in transit, and
    /// the copies are updated on every change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub references: Vec<Reference>,

    /// DNS names that follow the workload from host to host, at most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub traffic: Vec<TrafficRoute>,

    /// Makes the standbys of a `Single` workload keep copies of its data, so that the data follows a move or a failover. It needs
    /// gateways. `failover.standby` then defaults to 1, and `failover.fencing` to `Sidecar` for a database or a paused copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<DataRules>,

    /// Rolls an edit out in stages, and rolls it back if a gate fails. `{}` takes one host, then half of the hosts, then the rest. Without
    /// this field an edit reaches all hosts at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,

    /// Takes over an application that already runs, in place and without a restart. Helm or a `GitOps` tool goes on deploying it in that
    /// member, and the other members follow. `kubectl hanse federate` writes this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
}

/// A health check for objects of a kind, as CEL expressions over `object`, the live object in its host.
///
/// For a custom resource, the rule replaces its conditions. A built-in kind must also pass its built-in readiness check.
/// Inside a macro such as `object.status.nodes.all(it, it.ready)`, only the loop variable may be used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthRule {
    /// Kind of the objects to check, for example `Database`.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// The `metadata.name` of the object to check. Defaults to all objects of the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub name: Option<String>,
    /// CEL expression that is true while the object is ready, such as `object.status.phase == 'Running'`. An expression
    /// that cannot be evaluated yet, for example because a field is missing, is not true.
    #[schemars(length(min = 1, max = 1_024))]
    pub ready: String,
    /// CEL expression that is true once the object cannot become ready without a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1_024))]
    pub failed: Option<String>,
    /// CEL expression for the status message while the object is not ready, such as `object.status.reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1_024))]
    pub message: Option<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Adoption policy for an object that already exists.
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
pub enum Adopt {
    /// Never adopt the object.
    #[default]
    Never,
    /// Adopt the object if applying the manifest changes nothing.
    IfUnchanged,
    /// Always adopt the object.
    Always,
}

/// Policy for a field that another field manager has set.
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
pub enum Conflicts {
    /// Leave the field unchanged.
    #[default]
    Refuse,
    /// Take ownership of the field.
    Force,
}

/// Update strategy for changes to the manifests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateRules {
    /// Action when an update changes an immutable field. `Fail` (default) leaves the object unchanged and reports the
    /// error. `Recreate` deletes the object, including its pods, and creates it again.
    #[serde(default)]
    pub on_immutable: OnImmutable,
}

/// Action when an update changes an immutable field.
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
pub enum OnImmutable {
    /// Leave the object unchanged.
    #[default]
    Fail,
    /// Delete the object and create it again.
    Recreate,
}

/// Retention policy for the volume claims of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Volumes {
    /// Policy for the claims in a member that the workload leaves: `Retain` (default) or `Delete`.
    #[serde(default = "retain")]
    pub on_move: VolumePolicy,
    /// Policy for the claims when the workload is deleted: `Delete` (default, as in Kubernetes) or `Retain`.
    #[serde(default = "delete")]
    pub on_delete: VolumePolicy,
}

impl Default for Volumes {
    fn default() -> Self {
        Self {
            on_move: retain(),
            on_delete: delete(),
        }
    }
}

fn retain() -> VolumePolicy {
    VolumePolicy::Retain
}

fn delete() -> VolumePolicy {
    VolumePolicy::Delete
}

/// Retention policy for a volume claim.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum VolumePolicy {
    /// Keep the claim and its data.
    Retain,
    /// Delete the claim.
    Delete,
}

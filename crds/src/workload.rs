//! [`FederatedWorkload`]: what to run, how many and where; and in its status where it runs, why, and what it would survive.

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

mod bundle;
mod data;
mod failover;
mod overrides;
mod placement;
mod preference;
mod reference;
mod status;
mod traffic;

pub use bundle::{Bundle, Companion, WorkloadRef};
pub use data::{CopyState, CopyStatus, DataDriver, DataRules, DataStatus};
pub use failover::{FailbackRules, FailoverRules, FencedBy, NEVER, OnDisconnect, SurgeWhen};
pub use overrides::{OverriddenManifests, Override, PatchOperation, PatchOperator};
pub use placement::{
    FailureDomain, LabelExpression, LabelOperator, MemberSelector, Placement, PlacementMode,
    ReplicasAt, Requirements, ScaledObject, Spread, Toleration,
};
pub use preference::{Division, ImagePreference, Preference, PricePreference, Rebalance, Weight};
pub use reference::{Reference, ReferenceKind};
pub use status::{
    Exclusion, FederatedWorkloadStatus, Fencing, PlacementState, PlacementStatus, StandbyStatus,
    Survives,
};
pub use traffic::{TrafficPolicy, TrafficProbe, TrafficRoute, TrafficStatus, TrafficTarget};

use crate::schema;

/// `placement.replicas` is a number for one manifest with replicas, unless `placement.scales` names it. Zero is for all.
const ONE_SCALES: &str = "!has(self.placement) || !has(self.placement.replicas) || self.placement.replicas == 0 \
    || has(self.placement.scales) \
    || self.manifests.filter(it, (it.kind in ['Deployment', 'ReplicaSet', 'StatefulSet'] && it.apiVersion == 'apps/v1') \
    || (it.kind == 'ReplicationController' && it.apiVersion == 'v1')).size() <= 1";

/// `placement.together` and `placement.apart` are about others.
const NAMES_NOT_ITSELF: &str = "!has(self.spec.placement) || \
    !(has(self.spec.placement.together) && self.metadata.name in self.spec.placement.together || \
      has(self.spec.placement.apart) && self.metadata.name in self.spec.placement.apart)";

/// What to run and where. Kubernetes objects as they are, plus a placement.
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
        description = "Replicas that are ready, over all members."
    ),
    printcolumn(
        name = "Desired",
        type_ = "integer",
        json_path = ".status.desired",
        description = "Replicas asked for, over all members."
    ),
    printcolumn(
        name = "Members",
        type_ = "string",
        json_path = ".status.hosts",
        description = "The members it runs in."
    ),
    printcolumn(
        name = "Survives",
        type_ = "string",
        json_path = ".status.survives",
        description = "The largest failure domain whose loss it survives."
    ),
    printcolumn(
        name = "Epoch",
        type_ = "integer",
        json_path = ".status.epoch",
        description = "Grows with every move."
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
        description = "The member its last change came from.",
        priority = "1"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        description = "Why it is ready, or is not.",
        priority = "1"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        description = "The same as a sentence.",
        priority = "1"
    ),
    validation = Rule::new(NAMES_NOT_ITSELF)
        .message("`together` and `apart` must name other workloads, not this one")
        .field_path(".spec.placement")
)]
#[x_kube(validation = Rule::new(ONE_SCALES)
    .message("`scales` must name the manifest that `replicas` is about: several have replicas")
    .field_path(".placement.scales"))]
#[serde(rename_all = "camelCase")]
pub struct FederatedWorkloadSpec {
    /// The Kubernetes objects to create in every host, 1 to 256. They are applied in waves by their kind, and within a wave in
    /// this order; the annotation `hanse.dev/wave` puts one into another wave. Only the replicas that a host runs, and what
    /// `overrides` says, are changed on the way.
    #[schemars(schema_with = "schema::manifests")]
    pub manifests: Vec<serde_json::Value>,
    /// How many replicas to run and in which members. Without it the workload's own replicas are divided over all
    /// members that may host it.
    #[serde(default)]
    pub placement: Placement,
    /// What of the manifests is different in some members, applied in this order, each to the result of those before it. At
    /// most 32.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub overrides: Vec<Override>,
    /// Stops everything that runs, in every host: nothing has replicas and no job starts. All objects stay where they are,
    /// and `false` starts everything again in the same hosts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub suspend: bool,
    /// When a part of it leaves a member.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failover: FailoverRules,
    /// Whether `PersistentVolumeClaim`s are deleted. `Retain` also overrules the `persistentVolumeClaimRetentionPolicy` of a
    /// `StatefulSet`. A host that returns after an outage never deletes a claim.
    #[serde(default, skip_serializing_if = "is_default")]
    pub volumes: Volumes,
    /// What becomes of an object that exists already in a host and was not made for this workload: `Never` (default) leaves
    /// it alone and says so, `IfUnchanged` takes it over if applying the manifest changes nothing that anybody set, `Always`
    /// takes it over. An object that was taken over is never deleted with the workload.
    #[serde(default, skip_serializing_if = "is_default")]
    pub adopt: Adopt,
    /// What becomes of a field that another field manager has set to another value in a host: `Refuse` (default) leaves it
    /// alone and names the field and its manager, `Force` takes it over. What somebody set there with kubectl is corrected in
    /// any case.
    #[serde(default, skip_serializing_if = "is_default")]
    pub conflicts: Conflicts,
    /// How edits are carried out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub update: UpdateRules,
    /// How important it is among the workloads of its owner, -1000 to 1000, default 0. Where room is short, and when many have to be
    /// placed at once, the most important come first. From those that run it takes something away only where they are `preemptible`.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(range(min = -1000, max = 1000))]
    pub priority: i32,
    /// Whether replicas may be taken away for a workload of the same owner that has a higher `priority` and room nowhere. They are placed
    /// again as soon as there is room. What cannot be divided leaves a member as a whole. Not with mode `Duplicated` or an autoscaler.
    #[serde(default, skip_serializing_if = "is_default")]
    pub preemptible: bool,
    /// When its objects are healthy, where their kinds do not say it: the first rule about an object is the one that counts. At
    /// most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub health: Vec<HealthRule>,

    /// Ties together the workloads of a chart that is too large for one, or spans namespaces. `kubectl hanse wrap` writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bundle: Option<Bundle>,

    /// Secrets and `ConfigMaps` of this namespace that every host gets a copy of, at most 32. Their values travel encrypted, and the
    /// copies follow each change.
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
    /// `failover.standby` and gateways.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<DataRules>,
}

/// When the objects of a kind are healthy, as expressions of CEL about `object`, which is such an object as its host has it.
///
/// A custom object is judged by these instead of by its conditions; a kind of Kubernetes itself must be ready by its own rule as well.
/// In a loop such as `object.status.nodes.all(it, it.ready)` only the variable of the loop may be used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthRule {
    /// Their kind, for example `Database`.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// Their `metadata.name`. Absent: all of that kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub name: Option<String>,
    /// True while such an object is ready: `object.status.phase == 'Running'`. What cannot be told yet, such as a field that is not
    /// there, is not true.
    #[schemars(length(min = 1, max = 1_024))]
    pub ready: String,
    /// True once it will not become ready without a change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1_024))]
    pub failed: Option<String>,
    /// A text that says how it is doing while it is not ready: `object.status.reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1_024))]
    pub message: Option<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// What becomes of an object that exists already.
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
    /// It is left alone.
    #[default]
    Never,
    /// It is taken over if nothing in it changes.
    IfUnchanged,
    /// It is taken over.
    Always,
}

/// What becomes of a field that another field manager has set.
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
    /// It is left alone.
    #[default]
    Refuse,
    /// It is taken over.
    Force,
}

/// How edits are carried out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateRules {
    /// What becomes of an object of which an edit changes a field that cannot be changed: `Fail` (default) leaves it as it is
    /// and says so, `Recreate` deletes it, with what it runs, and makes it again.
    #[serde(default)]
    pub on_immutable: OnImmutable,
}

/// What becomes of an object that an edit cannot change.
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
    /// It stays as it is.
    #[default]
    Fail,
    /// It is deleted and made again.
    Recreate,
}

/// What becomes of the volume claims of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Volumes {
    /// When the workload no longer runs in a member: `Retain` (default) or `Delete`.
    #[serde(default = "retain")]
    pub on_move: VolumePolicy,
    /// When the workload is deleted: `Delete` (default, as Kubernetes does) or `Retain`.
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

/// What becomes of a volume claim.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum VolumePolicy {
    /// It stays, with its data.
    Retain,
    /// It is deleted.
    Delete,
}

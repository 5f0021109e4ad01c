//! The objects that users of Hanse write and read: the Kubernetes API of group `hanse.dev`, version
//! `v1alpha1`.
//!
//! | module | kind | scope | written by |
//! |---|---|---|---|
//! | [`workload`] | [`FederatedWorkload`] | namespaced | the tenant |
//! | [`member`] | [`Member`] | cluster | own row: the cluster's owner; other rows are mirrored |
//! | [`policy`] | [`HostingPolicy`] | cluster | the owner of the cluster that hosts |
//! | [`federation`] | [`Federation`] | cluster, one | the operator |
//! | [`inspection`] | [`Inspection`] | namespaced | the plugin |
//! | [`session`] | [`Session`] | namespaced | the plugin |
//! | [`rules`] | [`FederationRules`] | cluster, one | each voting owner |
//! | [`quota`] | [`FederatedQuota`] | namespaced | the tenant's administrator |
//!
//! Beside the kinds: [`condition`] (what every status has in common), [`names`] (labels,
//! annotations and other fixed names the operator and the CLI agree on) and [`manifest`] (the
//! definitions as YAML, as committed in `manifests/`).
//!
//! Types only. No client, no clock, no decision: whether a value makes sense for a given federation
//! is decided by the operator and said in a condition; what an API server can refuse on its own is
//! in the schema.
//!
//! Definitions come from [`all`], never from a type's own `crd()`: only `all` gives them the form
//! that is installed (see [`manifest`]).
//!
//! An item with `#[doc(hidden)]` is public only for Hanse's other crates, or as a path of an
//! earlier release.
#![warn(missing_docs)]
#![allow(
    unreachable_pub,
    reason = "KubeSchema copies each struct, with its `pub`, into the body of a function"
)]
#![allow(
    clippy::duplicated_attributes,
    reason = "two printer columns may well have the same type"
)]

pub mod condition;
pub mod federation;
pub mod inspection;
pub mod manifest;
pub mod member;
pub mod names;
pub mod policy;
pub mod question;
pub mod quota;
pub mod rules;
mod schema;
pub mod session;
pub mod workload;

pub use condition::{Condition, ConditionStatus, set_condition};
pub use federation::{
    Checkpoint, Federation, FederationRole, FederationSpec, FederationStatus, OwnerRequest, Quorum,
};
pub use inspection::{Inspection, InspectionSpec, InspectionStatus};
pub use manifest::{Manifest, all, manifest_yaml, manifests};
pub use member::{
    Lease, Member, MemberRole, MemberSpec, MemberStatus, Scheduling, Taint, TaintEffect,
};
pub use policy::{
    Egress, Grant, GrantPreset, GrantStatus, GrantedKind, HostingPolicy, HostingPolicySpec,
    HostingPolicyStatus, PodSecurity, Visibility,
};
pub use question::{Loss, Question};
pub use quota::{FederatedQuota, FederatedQuotaSpec, FederatedQuotaStatus};
pub use rules::{FederationRules, FederationRulesSpec, FederationRulesStatus, Issuer};
pub use session::{Session, SessionSpec, SessionStatus};
pub use workload::{
    Adopt, Conflicts, CopyState, CopyStatus, DataCommit, DataConsistency, DataDriver, DataKeep,
    DataRejoin, DataRules, DataStatus, Division, DrillResult, DrillStatus, Exclusion,
    FailbackRules, FailedProbe, FailoverRules, FailoverStatus, FailureDomain, FederatedWorkload,
    FederatedWorkloadSpec, FederatedWorkloadStatus, FencedBy, Fencing, HealthRule, HttpGate,
    ImagePreference, LabelExpression, LabelOperator, MemberSelector, NEVER, OlderCopy,
    OnDisconnect, OnFailure, OnImmutable, OverriddenManifests, Override, PatchOperation,
    PatchOperator, Placement, PlacementMode, PlacementState, PlacementStatus, Preference,
    PricePreference, PrometheusGate, Rebalance, Reference, ReferenceKind, RehearsalStatus,
    ReplicasAt, Requirements, RevisionStatus, Rollout, RolloutGates, RolloutHost, RolloutHostState,
    RolloutPhase, RolloutStage, RolloutStatus, ScaledObject, Source, Spread, StandbyStatus,
    SurgeWhen, Survives, Toleration, TrafficPolicy, TrafficProbe, TrafficRoute, TrafficStatus,
    TrafficTarget, UpdateRules, VolumePolicy, Volumes, Weight,
};

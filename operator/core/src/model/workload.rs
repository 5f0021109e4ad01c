//! A workload as the ledger stores it: its manifests, its replica counts and its placement rules.
//!
//! Only [`WorkloadSpec::new`] creates a `WorkloadSpec`, and checks every rule that needs no
//! cluster. So code that holds a specification need not check whether a manifest has a kind or a
//! replica count fits the mode.
//!
//! Each file in `workload/` adds one aspect. Start with `manifest` (one object), `share` (replicas
//! by object) and `check` (validation). Five folders group the other aspects:
//!
//! | folder | subject |
//! |---|---|
//! | `kinds` | the facts about each kind of object: its wave, its scaling, its health and its removal |
//! | `pods` | the pods of a workload: their requests, their security and their fences |
//! | `placement` | the members in which replicas may run, and the times at which they move |
//! | `traffic` | Services and host names |
//! | `rollout` | stages, gates and revisions |

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

pub use self::source::{SOURCE_LABEL, Source};
use crate::{
    domain::FailureDomain,
    id::{Digest, Namespace, ObjectName},
    json::Json,
    level::Level,
    price::Price,
    selector::{Expression, Toleration},
};

mod check;
mod check_manifest;
mod data;
mod edition;
mod error;
mod format1;
mod guest;
mod items;
mod kinds;
mod manifest;
mod overrides;
mod placement;
mod pods;
mod rename;
mod rollout;
mod scale_path;
mod sealed;
mod share;
mod size;
mod source;
mod traffic;

pub use data::{Commit, Consistency, DataDriver, DataRules, Rejoin, Retention};
pub use error::SpecError;
pub use guest::rename_subjects;
pub use kinds::Stop;
pub use kinds::autoscale::Autoscaler;
pub(crate) use kinds::disruption::selects_labels;
pub use kinds::groups::is_in_every_namespace;
pub use kinds::health::{HealthRule, MAX_HEALTH};
pub use kinds::hooks::{RUN_ON_ANNOTATION, RunOn, STEP_ANNOTATION, Stage};
pub use kinds::jobs::{QUEUE_LABEL, is_under_kueue};
pub use kinds::parts::{MAX_PARTS, has_parts, write_parts};
pub use kinds::references::references;
pub use kinds::retention::{Departure, EXTERNAL_ANNOTATION, TEMPLATE_CLAIM_ANNOTATION};
pub use kinds::rules::{
    Adopt, Conflicts, Keep, ON_IMMUTABLE_ANNOTATION, OnImmutable, VolumePolicy, Volumes,
};
pub use kinds::scale::{ScalePaths, has_custom_kind};
pub use kinds::templates::pod_pointers;
pub use kinds::wave::{LAST_PASSIVE_WAVE, LAST_WAVE, STOP_ANNOTATION, WAVE_ANNOTATION};
pub(crate) use kinds::{Readiness, Runs};
pub use manifest::{
    GroupKind, Manifest, ManifestId, SERVER_ANNOTATIONS, SERVER_SET, VersionedKind, Versions,
};
pub use overrides::{MAX_OPERATIONS, MAX_OVERRIDES, Override, Which, check_overrides, overridden};
pub use placement::audience::{Audience, HostOwners, MAX_OWNERS};
pub use placement::bundle::{Bundle, Companion, MAX_COMPANIONS, WorkloadRef};
pub(crate) use placement::failover::FAILBACK_AFTER;
pub use placement::failover::{Failover, OnDisconnect, SurgeWhen};
pub use placement::preference::{
    Division, ImagePreference, MAX_MOVES, MAX_PREFERENCES, MAX_WEIGHT, Preference, PricePreference,
    Rebalance, Weight,
};
pub use placement::spread::{MAX_SPREAD, Spread};
pub(crate) use placement::timetable::Slot;
pub use placement::timetable::{MAX_TIMES, ReplicasAt};
pub use placement::together::DIVIDE_ANNOTATION;
pub use pods::fencing::{
    FENCE_POD_VARIABLE, FenceImage, FencedBy, fence_name, has_same_pods, running_fences,
    with_running_fences, without_fence,
};
#[doc(hidden)]
pub use pods::fencing::{
    FENCE_PORT_VARIABLE, FENCE_WAITS_SECONDS, FENCE_WAITS_VARIABLE, can_leave_services,
};
pub(crate) use pods::fencing::{
    PAUSED_ANNOTATION, STORE_VOLUME, add_fences, fence_container, fence_users, has_pods_to_spare,
    is_fence, is_paused, stands_in_for,
};
pub use pods::pod_security::{Broken, PodSecurity};
#[doc(hidden)]
pub use pods::unstoppable::unstoppable_container;
pub use pods::{Demands, EGRESS_ANNOTATION, Pods};
pub(crate) use rename::NAMESPACE_FILE;
pub(crate) use rollout::revisions::Portion;
pub use rollout::revisions::Revisions;
pub use rollout::{
    Gates, HostCount, HttpGate, OnFailure, PrometheusGate, RolloutRules, RolloutStage,
};
pub use scale_path::{SCALE_ANNOTATION, ScalePath};
pub use sealed::{MissingValue, REFERENCE_ANNOTATION, SEAL_ANNOTATION, Sealed, Values};
pub use share::{ScaleTarget, Share};
pub use traffic::forwarding::{GATEWAY_LABEL, ServicePort, ServiceShape};
pub use traffic::routes::{DEFAULT_TTL, MAX_ROUTES, Route, RoutePolicy, RouteProbe, RouteTarget};
pub use traffic::services::{ENDPOINTS_ANNOTATION, LocalService};

/// The most manifests one workload may carry; the CRD states the same bound.
pub const MAX_MANIFESTS: usize = 256;

/// The largest specification, in bytes of JSON. It must fit one command (1 MiB) with room for the
/// envelope, and etcd refuses objects above 1.5 MiB anyway.
pub const MAX_SPEC_BYTES: usize = 900 * 1024;

/// The most members that may have a workload ready without running it.
pub const MAX_STANDBYS: u32 = 10;

/// The annotation of a Job that says in how many parts it may run, each in another member.
pub const PARTS_ANNOTATION: &str = "hanse.dev/parts";

/// How replicas are spread over members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// The replicas are divided among the members.
    Divided,
    /// Every eligible member runs all replicas.
    Duplicated,
    /// All replicas in one member at a time, never in two.
    Single,
}

/// The object whose count `placement.replicas` is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Scales {
    /// Its kind, for example `Deployment`.
    pub kind: String,
    /// Its name.
    pub name: String,
}

impl Scales {
    fn is(&self, manifest: &Manifest) -> bool {
        self.kind == manifest.kind && self.name == manifest.name
    }
}

/// Where a workload may run and how many replicas it wants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlacementRules {
    /// How replicas are spread over members.
    pub mode: Mode,
    /// Replicas in all (`Divided`) or per member (`Duplicated`) of the object that scales; `None`
    /// takes the manifests' own numbers. Zero is for all objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// How many there are instead from some times on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replicas_at: Vec<ReplicasAt>,
    /// The object that `replicas` is about, where several scale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scales: Option<Scales>,
    /// Labels a member must carry, all of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub match_labels: BTreeMap<String, String>,
    /// Further requirements on a member's labels, all of which must hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub match_expressions: Vec<Expression>,
    /// A CEL expression that must be true for a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cel: Option<String>,
    /// The most that an hour of one replica may cost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_price: Option<Price>,
    /// Which members it goes to first. The first rule that tells two apart decides.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefer: Vec<Preference>,
    /// How many replicas members get in relation to others. The first rule that accepts a member is
    /// for it; without one its weight is 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weights: Vec<Weight>,
    /// The weights of members without such a rule.
    #[serde(default, skip_serializing_if = "is_default")]
    pub divide: Division,
    /// The workloads beside which it runs, of the same owner and namespace.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub together: BTreeSet<ObjectName>,
    /// The workloads that it keeps away from.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub apart: BTreeSet<ObjectName>,
    /// When it moves to members that have none of it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rebalance: Rebalance,
    /// Until then it may also move because its owner asks for it: in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebalance_until: Option<i64>,
    /// How many replicas may move for evenness within an hour, 1 to [`MAX_MOVES`]; `None` for any
    /// number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moves_per_hour: Option<u32>,
    /// The taints that keep it from no member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tolerations: Vec<Toleration>,
    /// The kind of failure domain of which the loss of any one must be survived, and of all smaller
    /// kinds; `None` for clusters. It moves nothing: whether it holds is reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survive: Option<FailureDomain>,
    /// In how many domains it runs, and how evenly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spread: Vec<Spread>,
    /// Jurisdictions the workload may be in, with all that is part of them; empty means any.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub domicile: BTreeSet<String>,
    /// The other owners that may host it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub owners: HostOwners,
}

impl PlacementRules {
    /// Anywhere, with the manifests' own numbers of replicas.
    #[must_use]
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            replicas: None,
            replicas_at: Vec::new(),
            scales: None,
            match_labels: BTreeMap::new(),
            match_expressions: Vec::new(),
            cel: None,
            max_price: None,
            prefer: Vec::new(),
            weights: Vec::new(),
            divide: Division::Evenly,
            together: BTreeSet::new(),
            apart: BTreeSet::new(),
            rebalance: Rebalance::Never,
            rebalance_until: None,
            moves_per_hour: None,
            tolerations: Vec::new(),
            survive: None,
            spread: Vec::new(),
            domicile: BTreeSet::new(),
            owners: HostOwners::default(),
        }
    }
}

/// The validated specification of one workload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadSpec {
    /// The objects to run. They are applied by wave, and within a wave in this order.
    pub manifests: Vec<Manifest>,
    /// Where and how many.
    pub placement: PlacementRules,
    /// Changes to the manifests in some members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<Override>,
    /// Whether everything that runs is stopped, while its objects stay where they are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub suspend: bool,
    /// When it leaves a place.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failover: Failover,
    /// The retention of its volumes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub volumes: Volumes,
    /// The policy for objects that exist already.
    #[serde(default, skip_serializing_if = "is_default")]
    pub adopt: Adopt,
    /// The policy for fields that another manager has set.
    #[serde(default, skip_serializing_if = "is_default")]
    pub conflicts: Conflicts,
    /// The policy for an edit of an immutable field.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_immutable: OnImmutable,
    /// How important it is among the workloads of its owner.
    #[serde(default, skip_serializing_if = "is_default")]
    pub priority: i32,
    /// Whether replicas of it may be taken away for workloads of the same owner that are more
    /// important and have room nowhere.
    #[serde(default, skip_serializing_if = "is_default")]
    pub preemptible: bool,
    /// When its objects are healthy, where their kinds do not say it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub health: Vec<HealthRule>,
    /// Its ties to the other workloads of the same chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bundle: Option<Box<Bundle>>,
    /// The level whose placement rules apply. The author's operator sets it with an edit, so an
    /// upgrade moves nothing. It is not part of the [digest](Self::digest).
    #[serde(default, skip_serializing_if = "Level::is_first")]
    pub edition: Level,
    /// The values of its Secrets. They are not part of the digest either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sealed: Option<Box<Sealed>>,
    /// The host names that lead to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub traffic: Vec<Route>,
    /// How its standbys copy its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Box<DataRules>>,
    /// How an edit reaches its hosts; `None` for all hosts at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Box<RolloutRules>>,
    /// The earlier revisions of a workload with `rollout`. They are not part of the digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revisions: Option<Box<Revisions>>,
    /// The running application that its manifests are read from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Box<Source>>,
}

/// For serde: default values are not written.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl WorkloadSpec {
    /// Checks everything about a specification that can be known without a cluster. `namespace` is
    /// that of the `FederatedWorkload`.
    pub fn new(
        manifests: Vec<Value>,
        placement: PlacementRules,
        namespace: &Namespace,
    ) -> Result<Self, SpecError> {
        let spec = Self::unchecked(manifests, placement)?;
        spec.check_draft(namespace)?;
        Ok(spec)
    }

    /// As [`new`](Self::new) without [`check`](Self::check), for a caller that sets more fields
    /// first.
    pub fn unchecked(manifests: Vec<Value>, placement: PlacementRules) -> Result<Self, SpecError> {
        let manifests = manifests
            .into_iter()
            .map(Manifest::try_from)
            .collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            manifests,
            placement,
            overrides: Vec::new(),
            suspend: false,
            failover: Failover::default(),
            volumes: Volumes::default(),
            adopt: Adopt::default(),
            conflicts: Conflicts::default(),
            on_immutable: OnImmutable::default(),
            priority: 0,
            preemptible: false,
            health: Vec::new(),
            bundle: None,
            edition: Level::FIRST,
            sealed: None,
            traffic: Vec::new(),
            data: None,
            rollout: None,
            revisions: None,
            source: None,
        })
    }

    /// The replicas the workload wants of each of its objects that scales: in all (`Divided`,
    /// `Single`) or on each member (`Duplicated`).
    #[must_use]
    pub fn counts(&self) -> Share {
        self.counts_with(None)
    }

    /// As [`counts`](Self::counts), with `replicas` in place of `placement.replicas` if it is set.
    #[must_use]
    pub fn counts_with(&self, replicas: Option<u32>) -> Share {
        let replicas = replicas.or(self.placement.replicas);
        let scalable = self.manifests.iter().filter(|it| it.is_scalable());
        // Format 1 accepted any count in the manifests of a `Single`, and ran one replica.
        let most = if self.runs_one_of_each() { 1 } else { u32::MAX };
        let mut counts: Share = scalable
            .map(|manifest| {
                let count = self.count_of(manifest, replicas);
                (ScaleTarget::Object(manifest.id()), count.min(most))
            })
            .collect();
        for Autoscaler { id, max, .. } in self.autoscalers() {
            counts.set(ScaleTarget::Limit(id), max);
        }
        for (whole, parts) in self.parts() {
            let parts = if replicas == Some(0) { 0 } else { parts };
            counts.set(ScaleTarget::Object(whole), parts);
        }
        for id in self.tasks() {
            counts.set(ScaleTarget::Task(id), 1);
        }
        if counts.is_empty() {
            let whole = replicas.unwrap_or(1);
            [(ScaleTarget::Workload, whole)].into_iter().collect()
        } else {
            counts
        }
    }

    /// The replicas of one object: from the placement, or else its autoscaler, or else its
    /// manifest.
    pub(crate) fn count_of(&self, manifest: &Manifest, replicas: Option<u32>) -> u32 {
        let scales = self.placement.scales.as_ref();
        let autoscaler = self.autoscaler_of(&manifest.id());
        match replicas {
            Some(0) => 0,
            Some(replicas) if scales.is_none_or(|scales| scales.is(manifest)) => {
                // For an autoscaled object this is the minimum.
                autoscaler.map_or(replicas, |it| replicas.min(it.max))
            }
            Some(_) | None => match autoscaler {
                // The manifest of a source has the count that its autoscaler chose last.
                Some(autoscaler) if self.source.is_some() && self.is_whole() => manifest
                    .replicas()
                    .unwrap_or(0)
                    .clamp(autoscaler.min, autoscaler.max),
                Some(autoscaler) => autoscaler.min,
                None => manifest.replicas().unwrap_or(1),
            },
        }
    }

    /// The first level at which all of it may be used.
    #[must_use]
    pub fn level(&self) -> Level {
        let scales = self.manifests.iter().any(Manifest::says_scale);
        let stops = self.failover.on_disconnect != OnDisconnect::KeepRunning;
        let needed = [
            (scales, Level::CUSTOM_KINDS_SCALE),
            (!self.health.is_empty(), Level::HEALTH_RULES),
            (!self.parts().is_empty(), Level::PARTS),
            (self.has_fences(), Level::FENCES),
            (
                self.placement.chooses() || self.priority != 0 || self.preemptible,
                Level::CHOICES,
            ),
            (stops, Level::STOPS),
            (self.failover.hard_stop, Level::HARD_STOPS),
            (!self.traffic.is_empty(), Level::TRAFFIC),
            (
                self.traffic
                    .iter()
                    .any(|route| route.to.kind == "HTTPRoute"),
                Level::SHARED_GATEWAYS,
            ),
            (self.data.is_some(), Level::DATA),
            (
                self.data
                    .as_deref()
                    .is_some_and(DataRules::has_automatic_interval),
                Level::AUTOMATIC_INTERVALS,
            ),
            (self.source.is_some(), Level::SOURCES),
            (
                self.source
                    .as_ref()
                    .is_some_and(|source| !source.exclude.is_empty()),
                Level::KEPT_COPIES,
            ),
            (
                self.source
                    .as_ref()
                    .is_some_and(|source| source.takeovers > 0),
                Level::SESSIONS,
            ),
            (
                self.data.as_deref().is_some_and(DataRules::needs_safe_data),
                Level::SAFE_DATA,
            ),
            (
                self.rollout.is_some() || self.revisions.is_some(),
                Level::ROLLOUTS,
            ),
            (
                self.sealed.is_some() || self.placement.owners.0.is_some(),
                Level::TRUST,
            ),
            (
                self.placement.named().any(ObjectName::is_long),
                Level::LONG_NAMES,
            ),
            (self.bundle.is_some(), Level::EDITIONS),
            (!self.edition.is_first(), self.edition.max(Level::EDITIONS)),
            (self.failover.standby > 0, Level::STANDBYS),
        ];
        let needed = needed.into_iter().filter(|(is_used, _)| *is_used);
        needed.map(|(_, level)| level).max().unwrap_or_default()
    }

    /// The kinds of all manifests and of the data driver's objects: a host must have granted them.
    #[must_use]
    pub fn kinds(&self) -> BTreeSet<GroupKind> {
        let written = self.manifests.iter().map(Manifest::group_kind);
        written.chain(self.data_kinds()).collect()
    }

    /// The kinds that a host must serve, each with its version. Kinds that the workload itself
    /// defines are left out.
    #[must_use]
    pub fn kinds_needed(&self) -> BTreeSet<VersionedKind> {
        let defined = self.manifests.iter().filter_map(Manifest::defines);
        let defined: BTreeSet<_> = defined.collect();
        let manifests = self.manifests.iter();
        manifests
            .filter(|it| !defined.contains(&it.group_kind()))
            // Another workload of its bundle may bring the CRD.
            .filter(|it| self.bundle.is_none() || it.group_kind().is_built_in())
            .map(|it| VersionedKind {
                api_version: it.api_version.clone(),
                kind: it.kind.clone(),
            })
            .collect()
    }

    /// The JSON that stands for this specification everywhere: same specification, same bytes
    /// (object keys are sorted).
    #[must_use]
    pub fn canonical(&self) -> String {
        let written = serde_json::to_string(self).unwrap_or_default();
        let sorted = serde_json::from_str::<Json>(&written);
        sorted.map_or_default(|it| it.to_string())
    }

    /// SHA-256 of [`WorkloadSpec::canonical`], without the parts that users do not write.
    #[must_use]
    pub fn digest(&self) -> Digest {
        if !self.edition.is_first() || self.has_secrets() || self.revisions.is_some() {
            let mut written = Self {
                edition: Level::FIRST,
                revisions: None,
                ..self.clone()
            };
            written.strip_sealing();
            return Digest(Sha256::digest(written.canonical()).into());
        }
        Digest(Sha256::digest(self.canonical()).into())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn deployment(name: &str, replicas: u32) -> Value {
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": {"replicas": replicas}})
    }

    fn shop() -> Namespace {
        "shop".parse().unwrap()
    }

    fn rules(mode: Mode, replicas: Option<u32>) -> PlacementRules {
        PlacementRules {
            replicas,
            ..PlacementRules::new(mode)
        }
    }

    fn scaling(kind: &str, name: &str, replicas: Option<u32>) -> PlacementRules {
        let (kind, name) = (kind.to_owned(), name.to_owned());
        PlacementRules {
            scales: Some(Scales { kind, name }),
            ..rules(Mode::Divided, replicas)
        }
    }

    /// The counts in words, or the rule that the specification breaks.
    fn counts(manifests: &[Value], rules: PlacementRules) -> String {
        match WorkloadSpec::new(manifests.to_vec(), rules, &shop()) {
            Ok(spec) => spec.counts().to_string(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn every_object_keeps_its_own_count_and_the_placement_sets_at_most_one() {
        let config = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}});
        let one = [config.clone(), deployment("web", 4)];
        let two = [deployment("web", 3), deployment("worker", 1)];
        let autoscaler = json!({
            "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "web"},
            "spec": {
                "minReplicas": 4, "maxReplicas": 10,
                "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            },
        });
        let scaled = [deployment("web", 1), autoscaler];
        let divided = |replicas| rules(Mode::Divided, replicas);
        let cases = [
            (counts(&one, divided(None)), "4"),
            (counts(&one, divided(Some(6))), "6"),
            (counts(&one, divided(Some(0))), "0"),
            (
                counts(&two, divided(None)),
                "Deployment.apps/web 3, Deployment.apps/worker 1",
            ),
            (
                counts(&two, scaling("Deployment", "web", Some(6))),
                "Deployment.apps/web 6, Deployment.apps/worker 1",
            ),
            (
                counts(&two, divided(Some(0))),
                "Deployment.apps/web 0, Deployment.apps/worker 0",
            ),
            (
                counts(&two, divided(Some(6))),
                "`placement.replicas` is about one object, and several have replicas (Deployment 'web', Deployment \
                 'worker'): name it in `placement.scales`, or write each number in its manifest",
            ),
            (
                counts(&two, scaling("StatefulSet", "web", None)),
                "`placement.scales` names StatefulSet 'web', which is no manifest with replicas",
            ),
            (counts(&scaled, divided(None)), "4"),
            (
                counts(&scaled, divided(Some(3))),
                "the replicas of Deployment 'web' are decided by HorizontalPodAutoscaler 'web': set its limits, or \
                 `placement.replicas` to 0",
            ),
            (counts(&scaled, rules(Mode::Single, None)), "1"),
            (counts(std::slice::from_ref(&config), divided(None)), "1"),
            (counts(&[config], divided(Some(2))), "2"),
            (
                counts(&[deployment("web", 2)], rules(Mode::Single, None)),
                "1",
            ),
            (
                counts(&[deployment("web", 2)], rules(Mode::Single, Some(1))),
                "1",
            ),
            (
                counts(
                    &[
                        json!({"apiVersion": "db.example/v1", "kind": "Database", "metadata": {"name": "d"}}),
                    ],
                    rules(Mode::Single, None),
                ),
                "mode 'Single' must be able to stop Database 'd', and nothing is known of how a Database is stopped: say \
                 it in its annotation 'hanse.dev/stop' ('Scale' to zero, 'Suspend', 'Delete' or 'None')",
            ),
        ];
        for (found, expected) in cases {
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_single_runs_all_replicas_unless_an_earlier_release_has_stored_it() {
        let edited = |replicas, stored: Option<&WorkloadSpec>| {
            let manifests = vec![deployment("web", replicas)];
            let mut spec =
                WorkloadSpec::new(manifests, rules(Mode::Single, None), &shop()).unwrap();
            spec.choose_edition(stored, Level::NEWEST);
            (spec.level(), spec.counts().total())
        };
        assert_eq!(edited(1, None), (Level::FIRST, 1));
        assert_eq!(edited(3, None), (Level::WHOLE_RELEASES, 3));
        let of_format_1 =
            WorkloadSpec::unchecked(vec![deployment("web", 3)], rules(Mode::Single, None)).unwrap();
        assert_eq!(edited(3, Some(&of_format_1)), (Level::FIRST, 1));
        assert!(matches!(
            of_format_1.check(&shop()),
            Err(SpecError::SingleCount { count: 3, .. })
        ));
    }

    #[test]
    fn every_refusal_names_the_object_and_the_rule() {
        let refusal = |manifests, rules| {
            WorkloadSpec::new(manifests, rules, &shop())
                .unwrap_err()
                .to_string()
        };
        let mut elsewhere = deployment("web", 1);
        elsewhere["metadata"]["namespace"] = json!("bank");
        let set_by_server = |pointer: &str, value: Value| {
            let mut service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}, "spec": {}});
            let (parent, field) = pointer.rsplit_once('/').unwrap();
            service.pointer_mut(parent).unwrap()[field] = value;
            vec![service]
        };
        let cases = [
            (
                set_by_server("/metadata/uid", json!("1-2")),
                "manifest Service 's' must not set `metadata.uid`: the API server of each host sets it",
            ),
            (
                set_by_server("/spec/clusterIP", json!("10.0.0.7")),
                "manifest Service 's' must not set `spec.clusterIP` to '10.0.0.7', an address of one cluster: leave it \
                 out, or write 'None' for a headless Service",
            ),
            (
                vec![
                    json!({"apiVersion": "v1", "kind": "List", "metadata": {"name": "l"}, "items": []}),
                ],
                "manifest List 'l' must not be a list: put its items into `manifests`",
            ),
            (
                vec![
                    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": "3"}}),
                ],
                "manifest Deployment 'web' must have a whole number from 0 in `spec.replicas`, not \"3\"",
            ),
            (vec![], "`manifests` must have 1 to 256 items, not 0"),
            (
                vec![json!({"kind": "Deployment"})],
                "a manifest must have `apiVersion`, a non-empty string",
            ),
            (
                vec![deployment("web", 1), deployment("web", 2)],
                "manifest Deployment 'web' must appear once, not twice",
            ),
            (
                vec![elsewhere],
                "manifest Deployment 'web' must be in namespace 'shop' (that of its workload) or name none, not 'bank'",
            ),
        ];
        for (manifests, message) in cases {
            assert_eq!(refusal(manifests, rules(Mode::Divided, None)), message);
        }
        assert_eq!(
            refusal(vec![deployment("web", 1)], rules(Mode::Single, Some(2))),
            "`placement.replicas` must be 0, 1 or absent with mode 'Single', not 2"
        );
    }

    #[test]
    fn what_was_exported_from_one_cluster_is_refused_by_its_author() {
        let refusal = |kind: &str, version: &str, fields: Value| {
            let object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": "x"}, "spec": fields});
            let spec = WorkloadSpec::new(vec![object], rules(Mode::Divided, None), &shop());
            let checked = spec.unwrap().check_as_author();
            checked.map_err(|error| error.to_string())
        };
        let selector = json!({"matchLabels": {"batch.kubernetes.io/controller-uid": "1-2"}});
        assert_eq!(
            refusal("Pod", "v1", json!({"nodeName": "node-1"})).unwrap_err(),
            "manifest Pod 'x' must not set `spec.nodeName`, which is a node of one cluster: leave it out"
        );
        assert_eq!(
            refusal("Job", "batch/v1", json!({"selector": selector})).unwrap_err(),
            "manifest Job 'x' must not set `spec.selector`, which an API server made for one Job, with the labels \
             `controller-uid` and `job-name`: leave it out"
        );
        let own = json!({"manualSelector": true, "selector": selector});
        assert_eq!(refusal("Job", "batch/v1", own), Ok(()));
        assert_eq!(refusal("Job", "batch/v1", json!({})), Ok(()));
    }

    #[test]
    fn what_generators_write_as_empty_is_accepted() {
        let manifest = json!({
            "apiVersion": "v1", "kind": "Service",
            "metadata": {"name": "s", "creationTimestamp": null},
            "spec": {"clusterIP": "None"}, "status": {"loadBalancer": {}},
        });
        assert_eq!(counts(&[manifest], rules(Mode::Divided, None)), "1");
    }

    #[test]
    fn equal_specifications_have_equal_digests_whatever_the_order_of_keys() {
        let spec = |text: &str| {
            WorkloadSpec::new(
                vec![serde_json::from_str(text).unwrap()],
                rules(Mode::Divided, None),
                &shop(),
            )
            .unwrap()
        };
        let left = spec(r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"c"}}"#);
        let right = spec(r#"{"metadata":{"name":"c"},"kind":"ConfigMap","apiVersion":"v1"}"#);
        assert_eq!(left.digest(), right.digest());
    }
}

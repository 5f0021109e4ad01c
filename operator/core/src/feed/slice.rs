//! The part of the federation's state that one member receives, and how it is kept up to date.
//!
//! A member sees its own placements and removals, its owner's workloads with their status, the list
//! of members and the state of the ledger. It sees nothing of other owners' workloads elsewhere.
//! The leader keeps the slices of all members ([`Slices`]), and sends each member its slice, whole
//! on attach and then as differences ([`Difference`], [`Slice::update`]).
//!
//! A slice is a view, not an order: a host deletes no object because a placement is missing from
//! its slice. Only a row of `removals` makes it delete objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::{
    command::{Attributes, Failure, SignedCommand},
    data::{Orders, Role},
    domain::FailureDomain,
    failsafe::relay::{LocalFence, RelayOrders},
    gateway::{Export, Gateway, Peers, Tenant},
    governance::Pending,
    id::{
        Digest, Epoch, FederationId, Generation, MemberName, NodeId, OwnerName, PublicKey,
        WorkloadKey,
    },
    level::Level,
    per_host::{PerHost, changed_keys},
    rollout::{Assignment, Restarts},
    schedule::{Diagnosis, Findings, Gap, Shortage, with_shortage},
    shared,
    state::{Lease, Removal, Seat, State, Succession},
    suspicion::Suspects,
    tenure::Terms,
    timings::Timings,
    traffic::{NameReport, Routed},
    workload::{ManifestId, Share, is_default},
    zone::Zones,
};

mod absent;
mod copies;
mod encode;
mod gateways;
mod hashing;
mod host;
mod kept;
mod members;
mod names;
mod owned;
mod packed;
mod parts;
mod recent;
mod rows;
mod slices;
mod table;
mod update;

pub use crate::report::{PlacementPhase, PlacementReport};
pub use copies::Unprotected;
pub use host::{HostStanding, HostState};
pub use names::NameStanding;
pub use owned::OwnedWorkload;
pub use parts::{Known, Parts};
pub(crate) use rows::placement as placement_of;
pub use slices::{Concerned, Slices};
pub use table::TableDifference;
pub use update::{Difference, SliceUpdate};

/// The part of the federation's state that one member receives.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Slice {
    /// The ledger and its voters.
    pub federation: FederationView,
    /// Every member.
    pub members: OrdMap<MemberName, Arc<MemberView>>,
    /// The leader's soft state about each member, unless it is the default.
    #[serde(default)]
    pub heard: OrdMap<MemberName, Heard>,
    /// This member's placements.
    pub placements: OrdMap<WorkloadKey, Arc<AssignedPlacement>>,
    /// This member's pending removals.
    pub removals: OrdMap<WorkloadKey, Removal>,
    /// The workloads of this member's owner.
    pub workloads: OrdMap<WorkloadKey, Arc<OwnedWorkload>>,
    /// The findings that workloads with the same needs share, by the number in their diagnoses.
    #[serde(default)]
    pub findings: OrdMap<u64, Arc<Findings>>,
    /// The workloads with a host name in this member's zones.
    #[serde(default, skip_serializing_if = "OrdMap::is_empty")]
    pub names: OrdMap<WorkloadKey, Arc<Routed>>,
    /// The workloads that leave this member while external-dns may still publish its addresses.
    #[serde(default, skip_serializing_if = "OrdMap::is_empty")]
    pub old_records: OrdMap<WorkloadKey, ()>,
    /// The gateways of each tenant for which this member's gateway takes part.
    #[serde(default, skip_serializing_if = "OrdMap::is_empty")]
    pub peers: OrdMap<Tenant, Arc<Peers>>,
    /// The Services of these tenants.
    #[serde(default, skip_serializing_if = "OrdMap::is_empty")]
    pub exports: OrdMap<WorkloadKey, Arc<Export>>,
}

/// The ledger and its voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FederationView {
    /// Which federation.
    pub id: FederationId,
    /// The ledger's height: the index of the last entry applied.
    pub index: u64,
    /// The hash chain's head there.
    pub head: Digest,
    /// The leader's term.
    pub term: u64,
    /// The level of the commands and rules in use.
    #[serde(default, skip_serializing_if = "Level::is_first")]
    pub level: Level,
    /// The last time the ledger went on without a majority of its voters, if it ever did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succession: Option<Succession>,
    /// The leader.
    pub leader: MemberName,
    /// The voters.
    pub voters: BTreeSet<MemberName>,
    /// How long a lease lasts, and how often it is renewed.
    #[serde(default)]
    pub timings: Timings,
    /// The voters that do not vote: their leases are lost, or their ledgers answer nothing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub silent_voters: BTreeSet<MemberName>,
    /// The ledger's height when the leader last simulated the loss of every failure domain; 0 if it
    /// has not yet.
    #[serde(default)]
    pub drilled: u64,
    /// The open motions of owners.
    #[serde(default, skip_serializing_if = "is_default")]
    pub motions: Vec<Pending>,
    /// The last entry that may have changed the readers of a circle.
    #[serde(default, skip_serializing_if = "is_default")]
    pub readers_changed: u64,
}

/// One member as the others see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberView {
    /// Its owner.
    pub owner: OwnerName,
    /// Its identity.
    pub key: PublicKey,
    /// Whether its owner has vouched for it, as it must for each member after its first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub vouched: bool,
    /// Whether it only votes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_witness: bool,
    /// When its rescue file expires, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rescue_until_ms: Option<u64>,
    /// Its owner's description of it.
    pub attributes: Attributes,
    /// The version of its operator; empty until it has reported one.
    #[serde(default)]
    pub version: String,
    /// The newest level that its operator knows.
    #[serde(default, skip_serializing_if = "Level::is_first")]
    pub level: Level,
    /// How many bytes of memory its operator may use; 0 until it has said it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub memory: u64,
    /// Its right to run its placements.
    pub lease: Lease,
    /// Its seat, where it offered to vote.
    pub seat: Option<Seat>,
    /// How many placements it has.
    pub placements: usize,
    /// The DNS zones that it answers for.
    #[serde(default, skip_serializing_if = "is_default")]
    pub zones: Zones,
    /// Its gateway, while that is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Gateway>,
}

/// The leader's soft state about one member. It is not in the ledger, and thousands of members may
/// fall silent at once, so it is sent apart from the members' rows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Heard {
    /// Whether it is silent for longer than usual, though its lease runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub silent: bool,
    /// Whether it is silent and the brake prevents a surge for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub held_back: bool,
    /// Whether its API server does not respond, though its operator is heard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub control_plane_down: bool,
    /// How many other operators of it stand by.
    #[serde(default, skip_serializing_if = "is_default")]
    pub standbys: u32,
}

/// One placement as its host receives it, with everything needed to verify it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssignedPlacement {
    /// The replicas, by object.
    pub share: Share,
    /// The fencing token.
    pub epoch: Epoch,
    /// Whether its objects are only to be ready: nothing of it may run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prepared: bool,
    /// This member's role for the data, with `spec.data`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The consents of the data's owner that concern this member.
    #[serde(default, skip_serializing_if = "is_default")]
    pub orders: Orders,
    /// The generation of the workload that `proof` made.
    pub generation: Generation,
    /// The author's signed command; its body is the specification.
    #[serde(deserialize_with = "shared::read_command")]
    pub proof: Arc<SignedCommand>,
    /// The author.
    pub home: MemberName,
    /// The objects that are not run again, each with the digest of its manifest.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub completed: BTreeMap<ManifestId, Digest>,
    /// The objects that failed permanently, and do not run again either.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<ManifestId, Failure>,
    /// The revision to run, with `spec.rollout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Box<Assignment>>,
    /// The restarts that the owner asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Box<Restarts>>,
}

impl AssignedPlacement {
    /// The terms on which this host runs a `Single`, with the entry that last changed them or the
    /// placement. `None` in a standby.
    #[must_use]
    pub fn terms(&self) -> Option<(Epoch, &Terms)> {
        let tenure = &self
            .orders
            .tenure
            .as_ref()
            .filter(|_| !self.prepared)?
            .tenure;
        Some((self.epoch.max(tenure.epoch), &tenure.offered))
    }

    /// The gateway's orders about the workload's `fences` in this member; `None` unless this is a
    /// primary or a follower with fences.
    #[doc(hidden)]
    #[must_use]
    pub fn relay_orders(&self, fences: Vec<LocalFence>) -> Option<RelayOrders> {
        self.orders.tenure.as_ref().filter(|it| it.has_fences)?;
        match (self.terms(), self.role?) {
            (Some((epoch, terms)), _) => {
                RelayOrders::new(epoch, Some(terms.successors.clone()?), fences)
            }
            (None, Role::Follower { .. }) => RelayOrders::new(self.epoch, None, fences),
            (None, _) => None,
        }
    }
}

/// A placement without a valid proof, which every host refuses.
impl Default for AssignedPlacement {
    fn default() -> Self {
        Self {
            share: Share::default(),
            epoch: Epoch(0),
            prepared: false,
            role: None,
            orders: Orders::default(),
            generation: Generation(0),
            proof: Arc::new(SignedCommand::unsigned()),
            home: MemberName::unnamed(),
            completed: BTreeMap::new(),
            failed: BTreeMap::new(),
            rollout: None,
            restarts: None,
        }
    }
}

/// A member's reports about its placements, whole on attach and then as differences.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Reports {
    /// By workload.
    pub placements: OrdMap<WorkloadKey, Arc<PlacementReport>>,
}

/// The leader's soft state: the members' reports and the planner's findings, by workload.
#[derive(Debug, Clone, Default)]
pub struct Standing {
    /// The members' last reports.
    pub reports: PerHost<Arc<PlacementReport>>,
    /// The last reports of the members with a zone.
    pub name_reports: PerHost<Arc<NameReport>>,
    /// The planner's last diagnosis of each workload.
    pub diagnoses: OrdMap<WorkloadKey, Diagnosis>,
    /// The findings that workloads with the same needs share.
    pub findings: OrdMap<u64, Arc<Findings>>,
    /// The ledger's height when the loss of every failure domain was last simulated.
    pub drilled: u64,
    /// The workloads that would lack room after the loss of a failure domain.
    pub shortages: OrdMap<WorkloadKey, Arc<Shortage>>,
    /// The silent members.
    pub suspects: Suspects,
    /// The members that are heard and say that their API server answers nothing.
    pub control_planes_down: BTreeSet<MemberName>,
    /// The seats whose ledgers answer nothing, though their members may be heard.
    pub silent_voters: BTreeSet<NodeId>,
    /// How many operators of a member stand by, beside the one that acts.
    pub standbys: OrdMap<MemberName, u32>,
}

impl Standing {
    /// Counts one standby operator of `member` more, or one fewer.
    pub fn stands_by(&mut self, member: &MemberName, more: bool) {
        let count = self.standbys.entry(member.clone()).or_default();
        *count = if more {
            *count + 1
        } else {
            count.saturating_sub(1)
        };
        if *count == 0 {
            self.standbys.remove(member);
        }
    }

    /// The members of which something else is heard than `before`.
    fn others_than<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a MemberName> {
        let (now, was) = (&self.suspects, &before.suspects);
        let (down, was_down) = (&self.control_planes_down, &before.control_planes_down);
        let silent = now.silent.symmetric_difference(&was.silent);
        silent
            .chain(now.covered.symmetric_difference(&was.covered))
            .chain(down.symmetric_difference(was_down))
            .chain(changed_keys(&before.standbys, &self.standbys))
    }
}

impl Slice {
    /// The leader's soft state about `member`.
    #[must_use]
    pub fn heard_of(&self, member: &MemberName) -> Heard {
        self.heard.get(member).copied().unwrap_or_default()
    }

    /// A workload of this owner.
    #[must_use]
    pub fn workload(&self, key: &WorkloadKey) -> Option<&OwnedWorkload> {
        self.workloads.get(key).map(Arc::as_ref)
    }

    /// The workloads of this owner that are others than in `older`, or are gone.
    pub fn changed_workloads<'a>(
        &'a self,
        older: &'a Self,
    ) -> impl Iterator<Item = &'a WorkloadKey> {
        changed_keys(&older.workloads, &self.workloads)
    }

    /// The workloads whose placement or removal here is another than in `older`, or is gone.
    pub fn changed_here<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = &'a WorkloadKey> {
        let placed = changed_keys(&older.placements, &self.placements);
        placed
            .chain(changed_keys(&older.removals, &self.removals))
            .chain(changed_keys(&older.old_records, &self.old_records))
    }

    /// The planner's findings that apply to `workload`.
    #[must_use]
    pub fn findings_of<'a>(&'a self, workload: &'a OwnedWorkload) -> Option<&'a Findings> {
        let Diagnosis { own, findings, .. } = &workload.diagnosis;
        let shared = || self.findings.get(findings).map(Arc::as_ref);
        own.as_ref().or_else(shared)
    }

    /// The largest failure domain whose loss `workload` survives, and the obstacle to a larger one.
    /// `None` before the first plan.
    #[must_use]
    pub fn survival_of<'a>(
        &'a self,
        workload: &'a OwnedWorkload,
    ) -> Option<(Option<FailureDomain>, Option<&'a Gap>)> {
        let found = self.findings_of(workload)?;
        let found = (found.survives, found.gap.as_ref());
        Some(with_shortage(found, workload.shortage.as_deref()))
    }

    /// Whether the leader has simulated the loss of every failure domain since `workload` was put.
    #[must_use]
    pub fn has_drilled(&self, workload: &OwnedWorkload) -> bool {
        workload.born.0 <= self.federation.drilled
    }
}

/// The placements and the removals of `member`.
pub(crate) fn assigned(
    state: &State,
    member: &MemberName,
) -> (
    OrdMap<WorkloadKey, Arc<AssignedPlacement>>,
    OrdMap<WorkloadKey, Removal>,
) {
    let placed = state.placements.at(member).chain(state.prepared.at(member));
    let removed = state.removals.at(member);
    (
        table(placed, |key| rows::placement(state, key, member)),
        table(removed, |key| state.removals.get(key, member).copied()),
    )
}

/// Sets a row. Returns whether it is another than before.
fn set<K: Ord + Clone, V: Clone + PartialEq>(
    table: &mut OrdMap<K, V>,
    key: &K,
    row: Option<V>,
) -> bool {
    let is_new = table.get(key) != row.as_ref();
    if is_new {
        match row {
            Some(row) => table.insert(key.clone(), row),
            None => table.remove(key),
        };
    }
    is_new
}

/// The rows of these keys that there are.
fn table<'a, K: Ord + Clone + 'a, V: Clone>(
    keys: impl IntoIterator<Item = &'a K>,
    row: impl Fn(&K) -> Option<V>,
) -> OrdMap<K, V> {
    let rows = keys.into_iter();
    rows.filter_map(|key| Some((key.clone(), row(key)?)))
        .collect()
}

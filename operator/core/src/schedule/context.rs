//! The facts about one workload that the planning steps read. The steps are functions in `share`
//! and `moves`.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use self::{verdicts::Verdicts, view::PlanView};
use super::{
    eligible::{candidates::Candidates, endpoints::Endpoints, rooms},
    history::observations::{DrillPhase, WorkloadObservations},
};
use crate::{
    capacity::Room,
    id::{MemberName, WorkloadKey},
    per_host::Rows,
    state::{Placement, Workload},
    workload::{Demands, ManifestId, PlacementRules, Pods, ScaleTarget, Share},
};

pub(super) mod drain;
pub(super) mod findings;
pub(super) mod verdicts;
pub(super) mod view;

/// One workload, its current placements, and the members that may host it.
pub(crate) struct WorkloadContext<'a> {
    pub(crate) view: PlanView<'a>,
    pub(crate) key: &'a WorkloadKey,
    pub(crate) workload: &'a Workload,
    /// The replicas that the workload asks for, by object.
    pub(crate) counts: Share,
    /// The objects whose replicas stay together in one member.
    together: BTreeSet<ManifestId>,
    /// The Services of which each host needs an endpoint.
    pub(crate) endpoints: Endpoints,
    /// The current placements.
    pub(crate) placed: Rows<Arc<Placement>>,
    /// The filters' results for all workloads with the same needs.
    pub(crate) candidates: &'a Candidates,
    /// The filters' results for this workload alone.
    pub(crate) verdicts: Verdicts<'a>,
    /// The members to place it on, best first. Empty until the planner sets it from
    /// `ranking::shortlist`.
    pub(crate) shortlist: Vec<MemberName>,
    /// The leader's conclusions from the hosts' reports over time.
    pub(crate) observations: Option<&'a WorkloadObservations>,
    /// The resource requests of its pods.
    pub(crate) pods: Pods,
    /// The smallest useful shares. A new host must have room for any of them.
    pub(crate) least: Vec<Demands>,
}

impl<'a> WorkloadContext<'a> {
    pub(crate) fn new(
        view: PlanView<'a>,
        key: &'a WorkloadKey,
        workload: &'a Workload,
        candidates: &'a Candidates,
    ) -> Self {
        let (state, spec) = (view.state, &workload.spec);
        // Requests do not matter while no member reports a capacity.
        let pods = if view.rooms.is_empty() {
            Pods::default()
        } else {
            workload.pods()
        };
        let counts = spec.counts_with(view.soft.observations.wanted(key));
        let ahead = workload.ahead(&counts);
        let hosts = state.placements.of(key).map(|(host, _)| host);
        let endpoints = Endpoints::of(state, key, spec, &counts, candidates.iter().chain(hosts));
        let least = match endpoints.smallest_share() {
            Some(share) => vec![pods.added(None, &share)],
            None => pods.least(spec.placement.mode, &ahead),
        };
        let may_leave_drained = drain::may_leave(&view, key, workload, &counts);
        let mut context = Self {
            view,
            key,
            workload,
            counts,
            together: spec.kept_together(),
            endpoints,
            placed: state.placements.rows(key),
            candidates,
            verdicts: Verdicts::of(&view, key, workload, candidates, may_leave_drained),
            shortlist: Vec::new(),
            observations: view.soft.observations.get(key),
            pods,
            least,
        };
        context.let_tasks_wait(&ahead);
        context
    }

    /// Lets the replicas start without the tasks if no member has room for both.
    fn let_tasks_wait(&mut self, ahead: &Share) {
        let has_tasks = ahead.iter().any(|(target, _)| target.is_task());
        let has_objects = ahead
            .iter()
            .any(|(it, _)| matches!(it, ScaleTarget::Object(_)));
        let fits = |name| !self.verdicts.rules_out(name) && self.has_room(name);
        if has_tasks && has_objects && !self.candidates.iter().any(fits) {
            let replicas = ahead
                .iter()
                .filter(|(it, _)| !it.is_task())
                .map(|(it, count)| (it.clone(), count))
                .collect();
            self.least = self.pods.least(self.rules().mode, &replicas);
        }
    }

    /// The workload's `placement`.
    pub(crate) fn rules(&self) -> &'a PlacementRules {
        &self.workload.spec.placement
    }

    /// Whether one member runs all replicas of `target`.
    pub(crate) fn is_together(&self, target: &ScaleTarget) -> bool {
        matches!(target, ScaleTarget::Object(id) if self.together.contains(id))
    }

    /// The objects that have replicas, each with its total.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (&ScaleTarget, u32)> {
        self.counts.iter().filter(|(it, _)| it.has_replicas())
    }

    /// The objects whose replicas may run on several members.
    pub(crate) fn divided_objects(&self) -> impl Iterator<Item = (&ScaleTarget, u32)> {
        self.objects().filter(|(it, _)| !self.is_together(it))
    }

    /// A member's rank by `placement.prefer`; lower is better.
    pub(crate) fn preference(&self, name: &MemberName) -> Vec<u64> {
        let images = self.view.rooms.images(name);
        self.view
            .member(name)
            .map_or_else(Vec::new, |it| self.candidates.preference(name, it, images))
    }

    /// The replicas of `target` that are placed on a member now.
    pub(crate) fn placed_on(&self, name: &MemberName, target: &ScaleTarget) -> u32 {
        self.placed.get(name).map_or(0, |row| row.share.of(target))
    }

    /// The members that have the objects ready and run no replica.
    pub(crate) fn standbys(&self) -> impl Iterator<Item = &MemberName> {
        self.view.state.prepared.of(self.key).map(|(name, _)| name)
    }

    pub(crate) fn is_standby(&self, name: &MemberName) -> bool {
        self.view.state.prepared.get(self.key, name).is_some()
    }

    pub(crate) fn may_host(&self, name: &MemberName) -> bool {
        self.verdicts.may_host(name)
    }

    pub(crate) fn drill(&self) -> Option<&'a DrillPhase> {
        self.observations?.drill.as_ref()
    }

    /// The member to which a `Single` returns after a drill, if that member could start it now.
    pub(crate) fn returns_to(&self) -> Option<&'a MemberName> {
        let DrillPhase::Back(member) = self.drill()? else {
            return None;
        };
        let could_start =
            self.may_host(member) && !self.view.is_unresponsive(member) && self.has_room(member);
        (could_start && !self.placed.contains_key(member)).then_some(member)
    }

    /// Whether a candidate has no placement and is not ruled out.
    pub(crate) fn is_unused(&self, name: &MemberName) -> bool {
        !self.placed.contains_key(name) && !self.verdicts.rules_out(name)
    }

    /// Whether a member is lost and keeps its share, because `failover.after` waits for it.
    pub(crate) fn awaits(&self, name: &MemberName) -> bool {
        self.view.member(name).is_some_and(|it| !it.lease.is_held()) && self.may_host(name)
    }

    /// The free capacity of a member for this workload, within its quotas; `None` if the member is
    /// never full.
    pub(crate) fn room(&self, name: &MemberName) -> Option<Cow<'_, Room>> {
        let room = self.view.rooms.of(name)?;
        Some(rooms::within(room, name, self.key, self.view.state))
    }

    /// Whether a new host could run the smallest useful share.
    pub(crate) fn has_room(&self, name: &MemberName) -> bool {
        self.room(name)
            .is_none_or(|room| rooms::holds_any(&room, &self.least))
    }

    /// Whether a member could run all replicas.
    pub(crate) fn has_room_for_all(&self, name: &MemberName) -> bool {
        self.room(name)
            .is_none_or(|room| rooms::holds(&room, &self.pods.added(None, &self.counts)))
    }
}

//! Plans one workload, with preemption if it lacks room, and records the result for the workloads
//! after it.

use std::collections::BTreeSet;

use super::{Planner, queue::Ticket, set_membership};
use crate::{
    cause::Cause,
    command::PlacementChange,
    id::{MemberName, WorkloadKey},
    schedule::{
        context::{WorkloadContext, findings, view::PlanView},
        eligible::diagnosis::Diagnosis,
        history::observations::WorkloadObservations,
        moves::{
            data,
            desired::{self, DesiredShares},
            jobs, modes,
            preemption::Offers,
            quota, standby,
            surge::SurgeBudget,
            tenure,
        },
        share::ranking,
        soft_state::SoftState,
    },
    workload::{Demands, Mode, Share},
};

/// The plan for one workload.
struct Decision {
    changes: Vec<PlacementChange>,
    /// The rows that preempt other workloads for it.
    preemptions: Vec<PlacementChange>,
    /// The pods that each member gains.
    added_pods: Vec<(MemberName, Demands)>,
    /// The net gain in replicas and tasks, without surges and standbys.
    gained: i64,
    diagnosis: Diagnosis,
    /// Whether the plan may change with the free capacity of any member.
    waits_for_room: bool,
    /// Whether the plan may change when any member becomes a candidate or ceases to be one.
    depends_on_members: bool,
    /// Whether its surge exceeded the budget.
    is_over_budget: bool,
    /// The budget that is left for later workloads.
    budget: SurgeBudget,
}

fn note_position(diagnosis: &mut Diagnosis, ticket: &Ticket) {
    let position = ticket.ahead + 1;
    let why = diagnosis.unplaced.get_or_insert_default();
    *why = format!("queued at position {position} among its owner's jobs: {why}");
    diagnosis.cause = Some(Cause::Queued);
}

impl Planner {
    /// The rows for one workload, after the rows that preempt other workloads for it. `None` if it
    /// was removed. A job in the queue has a `ticket`.
    pub(super) fn plan_workload(
        &mut self,
        key: &WorkloadKey,
        soft: &SoftState<'_>,
        budget: &mut SurgeBudget,
        ticket: Option<&Ticket>,
    ) -> Option<Vec<PlacementChange>> {
        let mut decision = self.decide(key, soft, *budget)?;
        if self.preempted.contains(key) {
            // The next plan handles it, once the ledger has accepted the preemption.
            decision.changes.clear();
            decision.added_pods.clear();
        } else if decision.diagnosis.unplaced.is_some()
            && let Some(better) = self.preempt(key, soft, &decision, *budget)
        {
            decision = better;
        } else if let Some(ticket) = ticket
            && decision.diagnosis.cause == Some(Cause::NoRoom)
        {
            decision = self.enqueue(key, soft, decision, ticket);
        } else if let Some(ticket) = ticket
            && decision.diagnosis.cause == Some(Cause::OverQuota)
        {
            self.jobs.reserve_quota(key, &self.state);
            note_position(&mut decision.diagnosis, ticket);
        }
        *budget = decision.budget;
        self.record(key, &decision);
        decision.preemptions.append(&mut decision.changes);
        Some(decision.preemptions)
    }

    /// Places a job without room in a member's Kueue, or else notes its position.
    fn enqueue(
        &mut self,
        key: &WorkloadKey,
        soft: &SoftState<'_>,
        mut plain: Decision,
        ticket: &Ticket,
    ) -> Decision {
        let queues = self.host_queues(key, ticket);
        if !queues.is_empty() {
            self.rooms.lend(queues);
            let attempt = self.decide(key, soft, plain.budget);
            self.rooms.take_back();
            if let Some(queued) = attempt.filter(|decision| decision.gained > plain.gained) {
                return queued;
            }
        }
        note_position(&mut plain.diagnosis, ticket);
        plain
    }

    fn decide(
        &self,
        key: &WorkloadKey,
        soft: &SoftState<'_>,
        mut budget: SurgeBudget,
    ) -> Option<Decision> {
        let (number, candidates) = self.groups.of(key)?;
        let workload = self.state.workloads.get(key)?;
        let drilled = soft.observations.drained_by_drill(key, workload);
        let with_drilled =
            drilled.map(|member| self.drained.iter().chain([member]).cloned().collect());
        let view = PlanView {
            state: &self.state,
            soft,
            drained: with_drilled.as_ref().unwrap_or(&self.drained),
            order: &self.order,
            rooms: &self.rooms,
        };
        let mut context = WorkloadContext::new(view, key, workload, candidates);
        context.shortlist = ranking::shortlist(&context);

        let mode = context.rules().mode;
        let selection = match (mode, &workload.spec.data) {
            (Mode::Divided, _) => modes::divided(&context, &mut budget),
            (Mode::Duplicated, _) => modes::duplicated(&context),
            (Mode::Single, None) => modes::single(&context),
            (Mode::Single, Some(rules)) => data::primary(&context, rules),
        };
        let selection = tenure::keep_lost_host(&context, selection);
        let selection = jobs::restart_cleanly(&context, selection);
        let reservation = self.jobs.reservation_for(key);
        let (desired, unplaced) = quota::within_quota(&context, selection, reservation);
        let (standbys, lacks_standby) = match workload.spec.data {
            Some(_) => data::follower_rows(&context, &desired),
            None => standby::rows(&context, &desired),
        };
        let missing_endpoint = missing_endpoint(&context, &desired);
        let taker = workload
            .lineage
            .as_ref()
            .and_then(|_| data::taker::row(&context, &desired, unplaced.as_ref()));
        let mut changes = desired::rows(&context, desired);
        changes.extend(standbys.into_iter().chain(taker));

        let is_incomplete = unplaced.is_some() || lacks_standby;
        let mut full = BTreeSet::new();
        if is_incomplete || mode == Mode::Duplicated {
            full = findings::full_members(&context);
        }
        let own = findings::own(&context, &full);
        let has_limits = context
            .observations
            .is_some_and(WorkloadObservations::has_limits);
        Some(Decision {
            preemptions: Vec::new(),
            added_pods: added_pods(&context, &changes),
            gained: changes.iter().map(|row| gained(&context, row)).sum(),
            waits_for_room: budget.take_waits_for_room()
                || is_incomplete
                || !full.is_empty()
                || has_limits,
            depends_on_members: unplaced.is_some() || own.is_some() || depends_on_members(&context),
            is_over_budget: budget.take_refused(),
            budget,
            diagnosis: Diagnosis {
                findings: number,
                own,
                missing_endpoint,
                cause: unplaced.as_ref().map(|wait| wait.cause),
                unplaced: unplaced.map(|wait| wait.message),
                wanted: soft.observations.wanted(key),
                complete: workload.is_complete_job(),
                generation: workload.generation,
            },
            changes,
        })
    }

    /// A decision that places more than `plain` by preemption. A binary search finds the fewest
    /// pods that gain as much as all would.
    fn preempt(
        &mut self,
        key: &WorkloadKey,
        soft: &SoftState<'_>,
        plain: &Decision,
        budget: SurgeBudget,
    ) -> Option<Decision> {
        // The queue comes last, so the workloads of lower priority may have rows in this plan
        // already.
        let with_rows = self
            .jobs
            .is_waiting(key)
            .then(|| &self.preempted | &self.pending);
        let taken = with_rows.as_ref().unwrap_or(&self.preempted);
        let offers = Offers::to(key, &self.state, &self.preemptible, taken);
        if offers.pods() == 0 {
            return None;
        }
        let mut best = self.decide_with(&offers, key, soft, budget)?;
        if plain.changes.is_empty() && self.only_leaves_lost_members(key, &best) {
            return Some(best);
        }
        let gained = u32::try_from(best.gained - plain.gained)
            .ok()
            .filter(|it| *it > 0)?;
        // One preempted pod makes room for one pod, so fewer than `gained` cannot be enough.
        let (mut too_few, mut enough, mut next) = (gained - 1, offers.pods(), gained);
        while enough.saturating_sub(too_few) > 1 {
            match self.decide_with(&offers.first(next), key, soft, budget) {
                Some(fewer) if fewer.gained >= best.gained => (best, enough) = (fewer, next),
                Some(_) | None => too_few = next,
            }
            next = too_few + (enough - too_few) / 2;
        }
        self.preempted
            .extend(best.preemptions.iter().map(|row| row.workload.clone()));
        Some(best)
    }

    /// Whether `decision` only removes a `Single` from a lost member. That removal starts the wait
    /// for its stop; preemption follows it.
    fn only_leaves_lost_members(&self, key: &WorkloadKey, decision: &Decision) -> bool {
        let workload = self.state.workloads.get(key);
        !decision.changes.is_empty()
            && workload.is_some_and(|it| it.spec.placement.mode == Mode::Single)
            && decision.changes.iter().all(|row| {
                let member = self.state.members.get(&row.member);
                row.share.is_none() && member.is_some_and(|it| !it.lease.is_held())
            })
    }

    /// The decision with the room of the offered pods. `None` if their preemption would not free
    /// enough.
    fn decide_with(
        &mut self,
        offers: &Offers,
        key: &WorkloadKey,
        soft: &SoftState<'_>,
        budget: SurgeBudget,
    ) -> Option<Decision> {
        self.rooms.lend(offers.rooms(&self.rooms));
        let attempt = self.decide(key, soft, budget);
        self.rooms.take_back();
        let mut decision = attempt?;
        decision.preemptions =
            offers.accept(key, &decision.added_pods, &self.state, &self.rooms)?;
        Some(decision)
    }

    /// Counts a decision against load and room, and indexes it for the next plan.
    fn record(&mut self, key: &WorkloadKey, decision: &Decision) {
        for row in &decision.changes {
            let is_placed = self.state.placements.get(key, &row.member).is_some();
            if is_placed != row.share.is_some() && !row.prepared {
                self.order.plan(&row.member, row.share.is_some());
            }
        }
        for (member, demands) in &decision.added_pods {
            self.rooms.plan(key, &self.state, member, demands);
        }
        let diagnosis = &decision.diagnosis;
        if let Some(dependents) = self.groups.dependents_mut(diagnosis.findings) {
            set_membership(dependents, key, decision.depends_on_members);
        }
        if self.diagnoses.get(key) != Some(diagnosis) {
            self.diagnoses.insert(key.clone(), diagnosis.clone());
        }
        set_membership(&mut self.waiting_for_room, key, decision.waits_for_room);
        set_membership(&mut self.over_budget, key, decision.is_over_budget);
        set_membership(&mut self.pending, key, !decision.changes.is_empty());
    }
}

/// The first Service that a host would not reach once `desired` applies.
fn missing_endpoint(context: &WorkloadContext<'_>, desired: &DesiredShares) -> Option<String> {
    let planned = desired
        .iter()
        .filter_map(|(name, it)| Some((name, it.share.as_ref()?)));
    let unchanged = context
        .placed
        .iter()
        .filter(|(name, _)| !desired.contains_key(*name))
        .map(|(name, row)| (name, &row.share));
    context.endpoints.gap(planned.chain(unchanged))
}

fn added_pods(
    context: &WorkloadContext<'_>,
    changes: &[PlacementChange],
) -> Vec<(MemberName, Demands)> {
    let added = changes.iter().filter_map(|row| {
        let before = context.placed.get(&row.member).map(|it| &it.share);
        Some((
            row.member.clone(),
            context
                .pods
                .added(before, row.share.as_ref().filter(|_| !row.prepared)?),
        ))
    });
    added.collect()
}

/// The lasting replicas and tasks that a row adds. Replicas on a member that they must leave do not
/// count.
fn gained(context: &WorkloadContext<'_>, row: &PlacementChange) -> i64 {
    if !context.may_host(&row.member) {
        return 0;
    }
    let count = |share: &Share| -> i64 {
        let running = share
            .iter()
            .filter(|(it, _)| it.has_replicas() || it.is_task());
        running.map(|(_, count)| i64::from(count)).sum()
    };
    let after = match (row.share.as_ref().filter(|_| !row.prepared), &row.surge) {
        (Some(share), Some(surge)) => count(&share.without(&surge.share)),
        (Some(share), None) => count(share),
        (None, _) => 0,
    };
    after
        - context
            .placed
            .get(&row.member)
            .map_or(0, |it| count(&it.base()))
}

/// Whether a fully placed workload still has a use for another candidate.
fn depends_on_members(context: &WorkloadContext<'_>) -> bool {
    let (workload, view) = (context.workload, &context.view);
    context
        .placed
        .iter()
        .any(|(name, row)| row.surge.is_some() || view.is_away(name))
        || context.observations.is_some()
        || context.endpoints.depends_on_gateways()
        || !workload.avoided.is_empty()
        || workload.rebalances()
        || workload.spec.bundle.is_some()
        || workload.spec.failover.standby > 0
        || context.rules().has_affinity()
        || context.rules().mode == Mode::Duplicated
}

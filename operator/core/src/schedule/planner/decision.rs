//! What is decided about one workload, and what follows for those that are planned after it.

use std::sync::Arc;

use super::{
    super::{Diagnosis, case::Case, data, preemption::Offers, select, standby, surge::Budget},
    Planner, keep,
};
use crate::{
    command::PlacementChange,
    id::{MemberName, WorkloadKey},
    state::Placement,
    workload::{Demands, Mode, Share},
};

/// What was decided about one workload.
struct Decided {
    changes: Vec<PlacementChange>,
    /// The pods that members get in addition to what they have.
    placed: Vec<(MemberName, Demands)>,
    /// How many replicas and tasks there are more than before, without those that run in addition or are only ready to take over.
    gained: i64,
    diagnosis: Diagnosis,
    /// Whether it may be decided otherwise when any member has more or less room, or is added or lost.
    is_crowded: bool,
    is_watchful: bool,
    /// Whether replicas in addition were refused, because there would be too many.
    is_over_budget: bool,
    /// What is left for the others.
    budget: Budget,
}

/// How many replicas and tasks a member gains that are to stay.
fn gained(before: Option<&Arc<Placement>>, row: &PlacementChange) -> i64 {
    let count = |share: &Share| -> i64 {
        let counts = share.iter();
        let counts = counts.filter(|(target, _)| target.has_replicas() || target.is_task());
        counts.map(|(_, count)| i64::from(count)).sum()
    };
    let before = before.map_or(0, |row| count(&row.base()));
    let share = row.share.as_ref().filter(|_| !row.prepared);
    let after = share.map_or(0, |share| match &row.surge {
        Some(surge) => count(&share.without(&surge.share)),
        None => count(share),
    });
    after - before
}

impl Planner {
    /// Plans one workload. Where it has no room, others may make some: their rows come first.
    pub(super) fn plan_workload(
        &mut self,
        key: &WorkloadKey,
        budget: &mut Budget,
    ) -> Option<Vec<PlacementChange>> {
        let mut decided = self.decide(key, *budget)?;
        let mut rows = Vec::new();
        if self.preempted.contains(key) {
            // What it has left is planned once the ledger has taken the rest away.
            decided.changes.clear();
            decided.placed.clear();
        } else if decided.diagnosis.unplaced.is_some()
            && let Some((better, others)) = self.preempt(key, &decided, *budget)
        {
            decided = better;
            rows = others;
        }
        *budget = decided.budget;
        self.note(key, &decided);
        rows.extend(decided.changes);
        Some(rows)
    }

    /// A decision that places more than `decided`, because less important workloads give something up, and the rows with which they do: as
    /// few of their pods as place as much as all of them would, the least important first.
    fn preempt(
        &mut self,
        key: &WorkloadKey,
        decided: &Decided,
        budget: Budget,
    ) -> Option<(Decided, Vec<PlacementChange>)> {
        let offers = Offers::to(key, &self.state, &self.preemptible, &self.preempted);
        if offers.pods() == 0 {
            return None;
        }
        let mut best = self.decide_with(&offers, key, budget)?;
        if decided.changes.is_empty() && self.only_ends_lost(key, &best.0) {
            return Some(best);
        }
        let gained = u32::try_from(best.0.gained - decided.gained).ok();
        let gained = gained.filter(|gained| *gained > 0)?;
        // A pod makes room for one, so fewer cannot be enough.
        let (mut too_few, mut enough, mut next) = (gained - 1, offers.pods(), gained);
        while enough.saturating_sub(too_few) > 1 {
            let fewer = self.decide_with(&offers.first(next), key, budget);
            match fewer.filter(|(fewer, _)| fewer.gained >= best.0.gained) {
                Some(fewer) => (best, enough) = (fewer, next),
                None => too_few = next,
            }
            next = too_few + (enough - too_few) / 2;
        }
        let others = best.1.iter().map(|row| row.workload.clone());
        self.preempted.extend(others);
        Some(best)
    }

    /// Whether `decided` only takes a `Single` from a member that is lost. Before it is certain that it has stopped there, it takes nothing
    /// from others, and it is never certain while the row stays.
    fn only_ends_lost(&self, key: &WorkloadKey, decided: &Decided) -> bool {
        let workload = self.state.workloads.get(key);
        let is_lost = |name| { self.state.members.get(name) }.is_some_and(|it| !it.lease.is_held());
        let mut ends = decided.changes.iter();
        !decided.changes.is_empty()
            && workload.is_some_and(|it| it.spec.placement.mode == Mode::Single)
            && ends.all(|row| row.share.is_none() && is_lost(&row.member))
    }

    /// What is decided if others make this room, and the rows with which they do. `None` if it is not enough for what was decided.
    fn decide_with(
        &mut self,
        offers: &Offers,
        key: &WorkloadKey,
        budget: Budget,
    ) -> Option<(Decided, Vec<PlacementChange>)> {
        self.rooms.lend(offers.rooms(&self.rooms));
        let decided = self.decide(key, budget);
        self.rooms.take_back();
        let decided = decided?;
        let rows = offers.accept(key, &decided.placed, &self.state, &self.rooms)?;
        Some((decided, rows))
    }

    fn decide(&self, key: &WorkloadKey, mut budget: Budget) -> Option<Decided> {
        let number = *self.known.get(key)?;
        let candidates = self.candidates.get(&number)?;
        let workload = self.state.workloads.get(key)?;
        let mut case = Case::new(
            &self.state,
            (key, workload),
            candidates,
            &self.observations,
            &self.heard,
            (&self.order, &self.rooms),
        );
        let (wishes, unplaced) = match (workload.spec.placement.mode, &workload.spec.data) {
            (Mode::Divided, _) => select::divided(&case, &mut budget),
            (Mode::Duplicated, _) => select::duplicated(&case),
            (Mode::Single, None) => select::single(&case),
            (Mode::Single, Some(rules)) => data::primary(&case, rules, &self.order),
        };
        let is_everywhere = workload.spec.placement.mode == Mode::Duplicated;
        let (standbys, lacks_standby) = match workload.spec.data {
            Some(_) => data::followers(&case, &wishes, &self.order),
            None => standby::rows(&case, &wishes, &self.order),
        };
        let lacks_some = unplaced.is_some() || lacks_standby;
        if lacks_some || is_everywhere {
            case.note_full();
        }
        let planned = wishes
            .iter()
            .filter_map(|(name, wish)| Some((name, wish.share.as_ref()?)));
        let unchanged = case
            .placed
            .iter()
            .filter(|(name, _)| !wishes.contains_key(*name));
        let missing_endpoint = case
            .endpoints
            .gap(planned.chain(unchanged.map(|(name, row)| (name, &row.share))));
        let mut changes = case.changes(wishes);
        changes.extend(standbys);
        // What is on a member that it has to leave does not count: it may not run.
        let stays = changes.iter().filter(|row| case.may_host(&row.member));
        let gained = stays.map(|row| gained(case.placed.get(&row.member), row));
        let gained = gained.sum();
        let placed = changes.iter().filter_map(|row| {
            let before = case.placed.get(&row.member).map(|row| &row.share);
            let added = case.pods.added(before, row.share.as_ref()?);
            Some((row.member.clone(), added))
        });
        Some(Decided {
            placed: placed.collect(),
            gained,
            is_crowded: budget.crowded() || lacks_some || case.is_crowded(),
            is_watchful: unplaced.is_some() || case.is_watchful() || self.observations.has(key),
            is_over_budget: budget.refused(),
            budget,
            diagnosis: Diagnosis {
                findings: number,
                own: case.findings(),
                missing_endpoint,
                unplaced,
                wanted: self.observations.wanted(key),
                generation: workload.generation,
            },
            changes,
        })
    }

    /// Notes what follows from a decision for the workloads that come after it, and for the next plan.
    fn note(&mut self, key: &WorkloadKey, decided: &Decided) {
        for row in &decided.changes {
            let is_placed = self.state.placements.get(key, &row.member).is_some();
            if is_placed != row.share.is_some() {
                self.order.plan(&row.member, row.share.is_some());
            }
        }
        for (member, demands) in &decided.placed {
            self.rooms.plan((key, &self.state), member, demands);
        }
        let diagnosis = &decided.diagnosis;
        if let Some(candidates) = self.candidates.get_mut(&diagnosis.findings) {
            keep(&mut candidates.watchful, key, decided.is_watchful);
        }
        if self.diagnoses.get(key) != Some(diagnosis) {
            self.diagnoses.insert(key.clone(), diagnosis.clone());
        }
        keep(&mut self.crowded, key, decided.is_crowded);
        keep(&mut self.over_budget, key, decided.is_over_budget);
        keep(&mut self.pending, key, !decided.changes.is_empty());
    }
}

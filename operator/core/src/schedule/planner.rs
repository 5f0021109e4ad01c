//! The planner's entry. It keeps indexes from one plan to the next, so that a plan costs only as
//! much as the change before it.
//!
//! ```text
//!  State, SoftState ─► changes: the workloads that are due ─► decision, for each by priority, then for the queue of jobs ─► rows, most urgent first
//! ```
//!
//! Guarantee: the plan equals the plan of a new planner for the same inputs. No index holds a fact
//! that the ledger and the [`SoftState`] lack.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use imbl::OrdMap;

use self::{changes::PreviousSoftState, groups::CandidateGroups, queue::Jobs};
use super::{
    eligible::{
        affinity::Dependents,
        diagnosis::{self, Diagnosis, Findings},
        load::LoadOrder,
        rooms::Rooms,
    },
    moves::{preemption::Preemptible, surge::Surges},
    soft_state::SoftState,
};
use crate::{
    command::PlacementChange,
    id::{MemberName, OwnerName, WorkloadKey},
    state::State,
};

mod changes;
mod decision;
mod groups;
mod queue;

/// A workload's place in the planning order: by owner, then by descending priority, then by name.
/// Earlier workloads get the room.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    owner: OwnerName,
    priority: Reverse<i32>,
    key: WorkloadKey,
}

/// Plans the placements of all workloads, for one state after another.
#[derive(Debug, Default)]
pub struct Planner {
    /// The state of the last plan.
    state: State,
    previous: PreviousSoftState,
    /// The members that their owners drain.
    drained: BTreeSet<MemberName>,
    order: LoadOrder,
    rooms: Rooms,
    surges: Surges,
    groups: CandidateGroups,
    dependents: Dependents,
    preemptible: Preemptible,
    jobs: Jobs,
    /// Workloads with rows in the last plan, which the ledger may not have accepted.
    pending: BTreeSet<WorkloadKey>,
    /// Workloads whose surge exceeded the budget.
    over_budget: BTreeSet<WorkloadKey>,
    /// Workloads whose plan may change with the free capacity of any member.
    waiting_for_room: BTreeSet<WorkloadKey>,
    /// Workloads with `placement.rebalance`.
    rebalancing: BTreeSet<WorkloadKey>,
    /// Workloads that the current plan preempts.
    preempted: BTreeSet<WorkloadKey>,
    diagnoses: OrdMap<WorkloadKey, Diagnosis>,
}

impl Planner {
    /// The rows for one or more `Assign` commands, in the order in which to commit them: failovers
    /// and preemptions first.
    pub fn plan(&mut self, state: &State, soft: SoftState<'_>) -> Vec<PlacementChange> {
        let mut due = self.sync(state, &soft);
        due.append(&mut self.pending);
        let is_queue_due = self.jobs.sync(&due, state, &soft);
        let mut budget = self.surges.budget();
        let any_silent = !soft.silent.is_empty();
        let mut only_for_budget = BTreeSet::new();
        if !budget.is_spent(any_silent) {
            only_for_budget = &self.over_budget - &due;
        }
        let mut queue: BTreeSet<Turn> = due
            .iter()
            .chain(&only_for_budget)
            .map(|key| self.turn(key))
            .collect();
        let mut changes = Vec::new();
        let mut has_used_room = false;
        while let Some(turn) = queue.pop_first() {
            let is_over_budget = budget.is_spent(any_silent) && only_for_budget.contains(&turn.key);
            if is_over_budget || self.jobs.is_waiting(&turn.key) {
                continue;
            }
            let rows = self
                .plan_workload(&turn.key, &soft, &mut budget, None)
                .unwrap_or_default();
            // Preempted workloads have a lower priority, so their turn is still to come.
            let preempted = rows.iter().filter(|row| row.workload != turn.key);
            queue.extend(preempted.map(|row| self.turn(&row.workload)));
            changes.extend(rows);
            // Later workloads that wait for room now have less of it.
            if !has_used_room && self.rooms.is_used_by_plan() {
                has_used_room = true;
                let waiting = self.waiting_for_room.iter().map(|key| self.turn(key));
                queue.extend(waiting.filter(|later| *later > turn));
            }
        }
        if is_queue_due || has_used_room {
            changes.extend(self.plan_queue(&soft, &mut budget));
        }
        self.order.end_plan(&self.state);
        self.pending.append(&mut self.preempted);
        // The sort is stable, so a workload's rows stay in order.
        changes.sort_by_key(|row| row.reason.urgency());
        changes
    }

    fn turn(&self, key: &WorkloadKey) -> Turn {
        let workload = self.state.workloads.get(key);
        Turn {
            owner: key.owner.clone(),
            priority: Reverse(workload.map_or(0, |it| it.spec.priority)),
            key: key.clone(),
        }
    }

    /// The last plan's diagnosis of each workload.
    #[must_use]
    pub fn diagnoses(&self) -> &OrdMap<WorkloadKey, Diagnosis> {
        &self.diagnoses
    }

    /// The findings that workloads with the same needs share, by the number in their diagnoses.
    #[must_use]
    pub fn findings(&self) -> &OrdMap<u64, Arc<Findings>> {
        &self.groups.findings
    }

    /// The diagnosis of a workload, and the findings that apply to it.
    pub(super) fn found(&self, key: &WorkloadKey) -> Option<(&Diagnosis, &Findings)> {
        diagnosis::found(&self.diagnoses, self.findings(), key)
    }

    /// A member's rank by the preferences of a workload; lower is better.
    pub(super) fn preference(&self, key: &WorkloadKey, name: &MemberName) -> Vec<u64> {
        match (self.groups.of(key), self.state.members.get(name)) {
            (Some((_, candidates)), Some(member)) => {
                candidates.preference(name, member, self.rooms.images(name))
            }
            (None, _) | (_, None) => Vec::new(),
        }
    }
}

fn set_membership(set: &mut BTreeSet<WorkloadKey>, key: &WorkloadKey, is_member: bool) {
    if is_member {
        set.insert(key.clone());
    } else {
        set.remove(key);
    }
}

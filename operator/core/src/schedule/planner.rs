//! What the planner keeps from one plan to the next, so that a plan costs what changed.
//!
//! ```text
//!  State ─ difference ─► workloads with other rows ───────────────────────────┐
//!                 └────► members ─► Candidates of each need ─► watchful ones ─┼─► plan anew
//!  Hearsay ─ difference ─► those observed, those whose hosts are away ────────┤
//!                     what the last plan wanted changed, and is not yet so ───┘
//! ```
//!
//! `decision`: what is decided about one workload.
//!
//! Guarantee: the plan is the one that a new planner makes of the same state. So it rests on nothing that is not in the ledger
//! or in [`Hearsay`].

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;

use super::{
    Diagnosis, Findings, Observations,
    affinity::Followers,
    candidates::{Candidates, Subjects},
    diagnosis,
    hearsay::{Heard, Hearsay},
    needs::Needs,
    preemption::Preemptible,
    rooms::Rooms,
    score::Order,
    surge::Surges,
    survival::Survival,
};
use crate::{
    command::PlacementChange,
    id::{MemberName, NodeId, OwnerName, WorkloadKey},
    per_host::changed_keys,
    state::{State, Workload},
};

mod decision;

/// The order in which workloads are planned: those of an owner by how important they are, and then by name. What comes first gets the
/// room.
type Turn = (OwnerName, Reverse<i32>, WorkloadKey);

/// Plans what should run where, one state after the other.
#[derive(Debug, Default)]
pub struct Planner {
    /// The state of the last plan.
    state: State,
    observations: Observations,
    heard: Heard,
    /// The seats that do not count for the quorum though their members hold their leases.
    silent_voters: BTreeSet<NodeId>,
    order: Order,
    rooms: Rooms,
    surges: Surges,
    /// What the quorum survives.
    quorum: Arc<Survival>,
    candidates: BTreeMap<u64, Candidates>,
    numbers: BTreeMap<Needs, u64>,
    last_number: u64,
    /// The number of each workload's candidates.
    known: BTreeMap<WorkloadKey, u64>,
    /// The workloads of which the last plan wanted something changed.
    pending: BTreeSet<WorkloadKey>,
    /// Those that get no replicas in addition because there would be too many.
    over_budget: BTreeSet<WorkloadKey>,
    /// Those whose plan may be another when any member has more or less room.
    crowded: BTreeSet<WorkloadKey>,
    /// Those with `placement.rebalance`.
    rebalancing: BTreeSet<WorkloadKey>,
    /// Those that depend on where others run.
    followers: Followers,
    /// Those that may have to make room for others.
    preemptible: Preemptible,
    /// Those that make room in the current plan.
    preempted: BTreeSet<WorkloadKey>,
    diagnoses: OrdMap<WorkloadKey, Diagnosis>,
    findings: OrdMap<u64, Arc<Findings>>,
}

impl Planner {
    /// The plan for `state`: the rows for one or more `Assign`, in the order in which they should be committed, what is lost first.
    pub fn plan(&mut self, state: &State, hearsay: Hearsay<'_>) -> Vec<PlacementChange> {
        let mut due = self.take_over(state, hearsay);
        due.extend(std::mem::take(&mut self.pending));
        let mut budget = self.surges.budget();
        let silent = !self.heard.silent.is_empty();
        let mut waiting = BTreeSet::new();
        if !budget.is_spent(silent) {
            waiting = &self.over_budget - &due;
            due.extend(waiting.iter().cloned());
        }
        let mut changes = Vec::new();
        let mut filled = false;
        let mut due: BTreeSet<Turn> = due.into_iter().map(|key| self.turn(key)).collect();
        while let Some(turn) = due.pop_first() {
            let key = turn.2.clone();
            // Nothing changed about it, and what it waits for is used up by those before it.
            if budget.is_spent(silent) && waiting.contains(&key) {
                continue;
            }
            let rows = self.plan_workload(&key, &mut budget).unwrap_or_default();
            // Those that make room for it are less important, and so their turn is still to come.
            let others = rows.iter().filter(|row| row.workload != key);
            due.extend(others.map(|row| self.turn(row.workload.clone())));
            changes.extend(rows);
            // What this takes of a room is missing for those that come after it.
            if !filled && self.rooms.is_filled() {
                filled = true;
                let crowded = self.crowded.iter().map(|key| self.turn(key.clone()));
                due.extend(crowded.filter(|other| *other > turn));
            }
        }
        self.order.end_plan(&self.state);
        self.pending.append(&mut self.preempted);
        // What lost its place is more urgent than what grows; the sort is stable, so a workload's rows stay in order.
        changes.sort_by_key(|row| row.reason.urgency());
        changes
    }

    /// The turn of a workload.
    fn turn(&self, key: WorkloadKey) -> Turn {
        let workload = self.state.workloads.get(&key);
        let priority = workload.map_or(0, |workload| workload.spec.priority);
        (key.owner.clone(), Reverse(priority), key)
    }

    /// What the last plan found about each workload.
    #[must_use]
    pub fn diagnoses(&self) -> &OrdMap<WorkloadKey, Diagnosis> {
        &self.diagnoses
    }

    /// What it found for all workloads of the same needs, by the numbers in their diagnoses.
    #[must_use]
    pub fn findings(&self) -> &OrdMap<u64, Arc<Findings>> {
        &self.findings
    }

    /// What the last plan found about a workload.
    pub(super) fn found(&self, key: &WorkloadKey) -> Option<(&Diagnosis, &Findings)> {
        diagnosis::found(&self.diagnoses, &self.findings, key)
    }

    /// What the preferences of a workload say of a member.
    pub(super) fn preference(&self, key: &WorkloadKey, name: &MemberName) -> Vec<u64> {
        let candidates = self.known.get(key).and_then(|it| self.candidates.get(it));
        let member = self.state.members.get(name);
        let preference = candidates.zip(member).map(|(candidates, member)| {
            candidates.preference((name, member), self.rooms.images(name))
        });
        preference.unwrap_or_default()
    }

    /// Takes over a state and what is heard. Returns the workloads that have to be planned because of it.
    fn take_over(&mut self, state: &State, hearsay: Hearsay<'_>) -> BTreeSet<WorkloadKey> {
        let before = std::mem::replace(&mut self.state, state.clone());
        let mut due: BTreeSet<WorkloadKey> = BTreeSet::new();
        if self.rooms.report(state, hearsay.capacities) {
            due.extend(self.rebalancing.iter().cloned());
        }
        // Before workloads with new needs are known: their candidates are found among the new members.
        let members: Vec<_> = changed_keys(&before.members, &state.members).collect();
        for name in &members {
            self.order.sync(state, name);
            for key in state.placements.at(name) {
                self.rooms.sync(state, key, name);
            }
            let concerned = state.placements.at(name).chain(state.removals.at(name));
            due.extend(concerned.chain(state.prepared.at(name)).cloned());
        }
        let subjects = Subjects::default();
        let changed = (&members[..], &before);
        self.update_quorum(changed, hearsay.silent_voters, &subjects, &mut due);
        self.update_candidates(changed, &subjects, &mut due);
        for key in state.placements.changed_since(&before.placements) {
            let hosts = before.placements.of(key).chain(state.placements.of(key));
            for (host, _) in hosts {
                self.order.sync(state, host);
                self.rooms.sync(state, key, host);
            }
            self.surges.sync(state, key);
            due.insert(key.clone());
            due.extend(self.followers.of(key));
            if self.preemptible.has(key) {
                due.extend(self.crowded_of(&key.owner));
            }
        }
        due.extend(state.removals.changed_since(&before.removals).cloned());
        for key in state.prepared.changed_since(&before.prepared) {
            due.insert(key.clone());
            due.extend(self.followers.of(key));
        }
        for key in changed_keys(&before.workloads, &state.workloads) {
            for (host, _) in state.placements.of(key) {
                self.rooms.sync(state, key, host);
            }
            self.know(key, &subjects);
            due.insert(key.clone());
            self.followers.sync(key, state.workloads.get(key));
            due.extend(self.followers.of(key));
            self.preemptible.sync(key, state.workloads.get(key));
            if self.preemptible.has(key) {
                due.extend(self.crowded_of(&key.owner));
            }
        }
        self.hear(&members, hearsay, &mut due);
        // What guests may use is in the grants.
        let is_granted_anew = members.iter().any(|name| {
            let [was, is] = [&before, state].map(|it| it.members.get(*name));
            was.map(|it| &it.grants) != is.map(|it| &it.grants)
        });
        if self.rooms.begin_plan() || is_granted_anew {
            due.extend(self.crowded.iter().cloned());
        }
        due
    }

    /// The workloads of an owner that wait for room.
    fn crowded_of(&self, owner: &OwnerName) -> impl Iterator<Item = WorkloadKey> {
        let crowded = self.crowded.iter().filter(|key| key.owner == *owner);
        crowded.cloned()
    }

    /// Takes over who refused something, who is silent, who has not been heard and how far hosts have come.
    fn hear(
        &mut self,
        members: &[&MemberName],
        hearsay: Hearsay<'_>,
        due: &mut BTreeSet<WorkloadKey>,
    ) {
        let observations = hearsay.observations;
        if self.observations != *observations {
            if self.observations.settled() != observations.settled() {
                due.extend(self.rebalancing.iter().cloned());
            }
            due.extend(self.observations.difference(observations).cloned());
            self.observations = observations.clone();
        }
        let (heard, changed) = (&mut self.heard, (&self.state, members));
        if heard.update(changed, hearsay, &self.surges, due) {
            // Who was heard may be a host for the others' surge.
            for candidates in self.candidates.values() {
                due.extend(candidates.watchful.iter().cloned());
            }
        }
    }

    /// Finds the candidates of a workload that is new or changed, or forgets one that is removed.
    fn know(&mut self, key: &WorkloadKey, subjects: &Subjects) {
        let workload = self.state.workloads.get(key).filter(|it| !it.removed);
        if workload.is_some_and(Workload::rebalances) {
            self.rebalancing.insert(key.clone());
        } else {
            self.rebalancing.remove(key);
        }
        let needs = workload.map(|workload| Needs::of(key, workload));
        let known = self.known.get(key).copied();
        let has = known.and_then(|number| self.candidates.get(&number));
        if has.map(Candidates::needs) == needs.as_ref() {
            return;
        }
        if let Some(number) = known {
            self.forget(key, number);
        }
        let Some(needs) = needs else { return };
        let number = match self.numbers.get(&needs) {
            Some(number) => *number,
            None => self.number(needs, key, subjects),
        };
        if let Some(candidates) = self.candidates.get_mut(&number) {
            candidates.workloads += 1;
        }
        self.known.insert(key.clone(), number);
    }

    /// Finds the candidates for needs that no other workload has, and numbers them.
    fn number(&mut self, needs: Needs, example: &WorkloadKey, subjects: &Subjects) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        self.numbers.insert(needs.clone(), number);
        let members = (&self.state, subjects);
        let candidates = Candidates::new(needs, example.clone(), members, &self.quorum);
        self.findings.insert(number, candidates.findings.clone());
        self.candidates.insert(number, candidates);
        number
    }

    fn forget(&mut self, key: &WorkloadKey, number: u64) {
        self.known.remove(key);
        self.over_budget.remove(key);
        self.crowded.remove(key);
        self.pending.remove(key);
        self.diagnoses.remove(key);
        let Some(candidates) = self.candidates.get_mut(&number) else {
            return;
        };
        candidates.watchful.remove(key);
        candidates.workloads -= 1;
        if candidates.workloads == 0 {
            self.numbers.remove(candidates.needs());
            self.candidates.remove(&number);
            self.findings.remove(&number);
        }
    }

    /// What the quorum survives is part of what every workload survives.
    fn update_quorum(
        &mut self,
        (members, before): (&[&MemberName], &State),
        silent_voters: &BTreeSet<NodeId>,
        subjects: &Subjects,
        due: &mut BTreeSet<WorkloadKey>,
    ) {
        let votes = |state: &State, name| {
            let member = state.members.get(name);
            member.is_some_and(|member| state.is_voter(member))
        };
        let mut members = members.iter();
        let concerned = before.voters != self.state.voters
            || self.silent_voters != *silent_voters
            || members.any(|name| votes(before, *name) || votes(&self.state, *name));
        if !concerned {
            return;
        }
        self.silent_voters.clone_from(silent_voters);
        let quorum = Survival::of_quorum(&self.state, silent_voters);
        if *self.quorum == quorum {
            return;
        }
        self.quorum = Arc::new(quorum);
        for (number, candidates) in &mut self.candidates {
            candidates.conclude((&self.state, subjects), &self.quorum);
            self.findings.insert(*number, candidates.findings.clone());
            due.extend(candidates.watchful.iter().cloned());
        }
    }

    fn update_candidates(
        &mut self,
        (members, before): (&[&MemberName], &State),
        subjects: &Subjects,
        due: &mut BTreeSet<WorkloadKey>,
    ) {
        let subjects_before = Subjects::default();
        for (number, candidates) in &mut self.candidates {
            let mut changed = false;
            for name in members {
                if let Some(member) = self.state.members.get(*name) {
                    let before = (before.members.get(*name), &subjects_before);
                    changed |= candidates.update(name, before, (member, subjects));
                }
            }
            if changed {
                candidates.conclude((&self.state, subjects), &self.quorum);
                self.findings.insert(*number, candidates.findings.clone());
                due.extend(candidates.watchful.iter().cloned());
            }
        }
    }
}

/// Makes `set` have `key`, or not.
fn keep(set: &mut BTreeSet<WorkloadKey>, key: &WorkloadKey, has: bool) {
    if has {
        set.insert(key.clone());
    } else {
        set.remove(key);
    }
}

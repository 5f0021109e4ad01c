//! Updates the planner's indexes with the changes since the last plan, and finds the workloads that
//! these changes affect.

use std::{collections::BTreeSet, sync::Arc};

use super::{Planner, set_membership};
use crate::{
    command::Scheduling,
    id::{MemberName, WorkloadKey},
    per_host::{PerHost, changed_keys},
    report::PlacementReport,
    schedule::{
        eligible::{condition::CelSubjects, needs::Needs},
        history::observations::Observations,
        soft_state::SoftState,
    },
    state::{State, Workload},
    usage::Team,
};

/// A copy of the last plan's [`SoftState`], kept only to detect changes.
#[derive(Debug, Default)]
pub(super) struct PreviousSoftState {
    observations: Observations,
    silent: BTreeSet<MemberName>,
    unheard: BTreeSet<MemberName>,
    control_planes_down: BTreeSet<MemberName>,
    reports: Option<PerHost<Arc<PlacementReport>>>,
}

impl Planner {
    /// Returns the workloads that are due.
    pub(super) fn sync(&mut self, state: &State, soft: &SoftState<'_>) -> BTreeSet<WorkloadKey> {
        let before = std::mem::replace(&mut self.state, state.clone());
        let members: Vec<_> = changed_keys(&before.members, &state.members).collect();
        let subjects = CelSubjects::default();
        // Members come before workloads: a new group finds its candidates among the new members.
        let mut due = self
            .groups
            .update(&before, state, &members, soft.silent_voters, &subjects);
        let has_new_images = self.rooms.report(state, soft.capacities);
        if has_new_images {
            due.extend(self.rebalancing.iter().cloned());
        }
        let mut has_new_grants = false;
        for name in &members {
            self.sync_member(state, name, &mut due);
            let [old, new] = [&before, state].map(|it| it.members.get(*name));
            has_new_grants |= old.map(|it| &it.grants) != new.map(|it| &it.grants);
        }
        for key in state.placements.changed_since(&before.placements) {
            for (host, _) in before.placements.of(key).chain(state.placements.of(key)) {
                self.order.sync(state, host);
                self.rooms.sync(state, key, host);
            }
            self.surges.sync(state, key);
            self.add_with_neighbours(key, &mut due);
        }
        due.extend(state.removals.changed_since(&before.removals).cloned());
        for key in state.prepared.changed_since(&before.prepared) {
            due.insert(key.clone());
            due.extend(self.dependents.of(key));
        }
        for key in changed_keys(&before.workloads, &state.workloads) {
            self.sync_workload(state, key, &subjects);
            self.add_with_neighbours(key, &mut due);
        }
        self.sync_soft_state(soft, &mut due);
        // Each change within a team may change the use of its quota.
        let quotas = &state.standards.quotas;
        let mut teams: BTreeSet<_> = changed_keys(&before.standards.quotas, quotas)
            .cloned()
            .collect();
        if !quotas.is_empty() {
            teams.extend(
                due.iter()
                    .map(Team::of)
                    .filter(|team| quotas.contains_key(team)),
            );
        }
        if !teams.is_empty() {
            let waiting = self.waiting_for_room.iter();
            due.extend(
                waiting
                    .filter(|key| teams.contains(&Team::of(key)))
                    .cloned(),
            );
        }
        // Grants set the quotas of guests.
        if self.rooms.begin_plan() || has_new_grants {
            due.extend(self.waiting_for_room.iter().cloned());
        }
        due
    }

    fn sync_member(&mut self, state: &State, name: &MemberName, due: &mut BTreeSet<WorkloadKey>) {
        self.order.sync(state, name);
        for key in state.placements.at(name) {
            self.rooms.sync(state, key, name);
            due.insert(key.clone());
        }
        due.extend(
            state
                .removals
                .at(name)
                .chain(state.prepared.at(name))
                .cloned(),
        );
        let scheduling = state.members.get(name).map(|it| it.attributes.scheduling);
        let has_changed = if scheduling == Some(Scheduling::Drained) {
            self.drained.insert(name.clone())
        } else {
            self.drained.remove(name)
        };
        if has_changed {
            due.extend(self.groups.dependents().cloned());
        }
    }

    /// Indexes a workload that was added, edited or removed.
    fn sync_workload(&mut self, state: &State, key: &WorkloadKey, subjects: &CelSubjects) {
        for (host, _) in state.placements.of(key) {
            self.rooms.sync(state, key, host);
        }
        self.dependents.sync(key, state.workloads.get(key));
        self.preemptible.sync(key, state.workloads.get(key));
        let workload = state.workloads.get(key).filter(|it| !it.removed);
        set_membership(
            &mut self.rebalancing,
            key,
            workload.is_some_and(Workload::rebalances),
        );
        let needs = workload.map(|it| Needs::of(key, it));
        if self.groups.of(key).map(|(_, it)| it.needs()) == needs.as_ref() {
            return;
        }
        if self.groups.remove(key).is_some() {
            self.over_budget.remove(key);
            self.waiting_for_room.remove(key);
            self.pending.remove(key);
            self.diagnoses.remove(key);
        }
        if let Some(needs) = needs {
            self.groups.add(key, needs, state, subjects);
        }
    }

    /// Adds a workload, the workloads with an affinity to it, and the workloads that could preempt
    /// it.
    fn add_with_neighbours(&self, key: &WorkloadKey, due: &mut BTreeSet<WorkloadKey>) {
        due.insert(key.clone());
        due.extend(self.dependents.of(key));
        if self.preemptible.has(key) {
            let waiting = self.waiting_for_room.iter();
            due.extend(waiting.filter(|it| it.owner == key.owner).cloned());
        }
    }

    fn sync_soft_state(&mut self, soft: &SoftState<'_>, due: &mut BTreeSet<WorkloadKey>) {
        let (previous, state) = (&mut self.previous, &self.state);
        if previous.observations != *soft.observations {
            if previous.observations.settled() != soft.observations.settled() {
                due.extend(self.rebalancing.iter().cloned());
            }
            due.extend(previous.observations.difference(soft.observations).cloned());
            previous.observations = soft.observations.clone();
        }
        if let (Some(before), Some(now)) = (&previous.reports, soft.reports) {
            // Only surges, drains, jobs and copies of data wait for reports.
            let waiting = now.changed_since(before).filter(|key| {
                self.surges.has(key)
                    || self.jobs.has(key)
                    || state.lineage(key).is_some()
                    || self
                        .drained
                        .iter()
                        .any(|it| state.placements.get(key, it).is_some())
            });
            due.extend(waiting.cloned());
        }
        previous.reports = soft.reports.cloned();
        let changed = &(&previous.silent ^ soft.silent)
            | &(&previous.control_planes_down ^ soft.control_planes_down);
        for name in &changed {
            due.extend(state.placements.at(name).cloned());
        }
        if !changed.is_empty() || previous.unheard != *soft.unheard {
            // A member that is heard again may take the surge of other members.
            due.extend(self.groups.dependents().cloned());
            previous.silent.clone_from(soft.silent);
            previous.unheard.clone_from(soft.unheard);
            previous
                .control_planes_down
                .clone_from(soft.control_planes_down);
        }
    }
}

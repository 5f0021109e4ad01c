//! Workloads grouped by their needs, so that the filters run once for each group.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;

use crate::{
    id::{MemberName, NodeId, WorkloadKey},
    schedule::eligible::{
        candidates::Candidates, condition::CelSubjects, diagnosis::Findings, needs::Needs,
        survival::Survival,
    },
    state::State,
};

/// The [`Candidates`] of each group, under a number that is never reused.
#[derive(Debug, Default)]
pub(super) struct CandidateGroups {
    candidates: BTreeMap<u64, Candidates>,
    by_needs: BTreeMap<Needs, u64>,
    by_workload: BTreeMap<WorkloadKey, u64>,
    last_number: u64,
    pub(super) findings: OrdMap<u64, Arc<Findings>>,
    /// The failures that the quorum survives. No workload survives more.
    quorum: Arc<Survival>,
    /// The voters that `quorum` does not count.
    silent_voters: BTreeSet<NodeId>,
}

impl CandidateGroups {
    /// The number and the candidates of a workload's group.
    pub(super) fn of(&self, key: &WorkloadKey) -> Option<(u64, &Candidates)> {
        let number = *self.by_workload.get(key)?;
        Some((number, self.candidates.get(&number)?))
    }

    /// Adds a workload to the group of `needs`. Creates the group if it is the first.
    pub(super) fn add(
        &mut self,
        key: &WorkloadKey,
        needs: Needs,
        state: &State,
        subjects: &CelSubjects,
    ) {
        let number = *self.by_needs.entry(needs).or_insert_with_key(|needs| {
            self.last_number += 1;
            let group = Candidates::new(needs.clone(), key.clone(), state, subjects, &self.quorum);
            self.findings
                .insert(self.last_number, group.findings.clone());
            self.candidates.insert(self.last_number, group);
            self.last_number
        });
        if let Some(group) = self.candidates.get_mut(&number) {
            group.workloads += 1;
        }
        self.by_workload.insert(key.clone(), number);
    }

    /// Removes a workload, and its group if it was the last.
    pub(super) fn remove(&mut self, key: &WorkloadKey) -> Option<()> {
        let number = self.by_workload.remove(key)?;
        let group = self.candidates.get_mut(&number)?;
        group.dependents.remove(key);
        group.workloads -= 1;
        if group.workloads == 0 {
            self.by_needs.remove(group.needs());
            self.candidates.remove(&number);
            self.findings.remove(&number);
        }
        Some(())
    }

    /// The workloads of a group whose plan may change when any member becomes a candidate or ceases
    /// to be one.
    pub(super) fn dependents_mut(&mut self, number: u64) -> Option<&mut BTreeSet<WorkloadKey>> {
        Some(&mut self.candidates.get_mut(&number)?.dependents)
    }

    /// The workloads of all groups that depend on members.
    pub(super) fn dependents(&self) -> impl Iterator<Item = &WorkloadKey> {
        self.candidates.values().flat_map(|it| &it.dependents)
    }

    /// Filters the `changed` members again. Returns the workloads to plan again.
    pub(super) fn update(
        &mut self,
        before: &State,
        state: &State,
        changed: &[&MemberName],
        silent_voters: &BTreeSet<NodeId>,
        subjects: &CelSubjects,
    ) -> BTreeSet<WorkloadKey> {
        let has_new_quorum = self.update_quorum(before, state, changed, silent_voters);
        let old_subjects = CelSubjects::default();
        let mut due = BTreeSet::new();
        for (number, group) in &mut self.candidates {
            let mut is_stale = has_new_quorum;
            for (name, member) in changed
                .iter()
                .filter_map(|it| state.members.get_key_value(*it))
            {
                is_stale |= group.update(
                    name,
                    before.members.get(name),
                    &old_subjects,
                    member,
                    subjects,
                );
            }
            if is_stale {
                group.conclude(state, subjects, &self.quorum);
                self.findings.insert(*number, group.findings.clone());
                due.extend(group.dependents.iter().cloned());
            }
        }
        due
    }

    /// Returns whether the quorum survives other failures than before.
    fn update_quorum(
        &mut self,
        before: &State,
        state: &State,
        changed: &[&MemberName],
        silent_voters: &BTreeSet<NodeId>,
    ) -> bool {
        let votes =
            |state: &State, name| state.members.get(name).is_some_and(|it| state.is_voter(it));
        if before.voters == state.voters
            && self.silent_voters == *silent_voters
            && !changed
                .iter()
                .any(|it| votes(before, *it) || votes(state, *it))
        {
            return false;
        }
        self.silent_voters.clone_from(silent_voters);
        let quorum = Arc::new(Survival::of_quorum(state, silent_voters));
        std::mem::replace(&mut self.quorum, quorum) != self.quorum
    }
}

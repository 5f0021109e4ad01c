//! The filters' results that hold for one workload alone, because members host it, still remove it,
//! or refused it.

use std::collections::{BTreeMap, BTreeSet};

use super::view::PlanView;
use crate::{
    id::{MemberName, WorkloadKey},
    schedule::eligible::{
        affinity::Affinity,
        candidates::Candidates,
        condition::CelSubjects,
        diagnosis::Exclusion,
        filter::{self, FilterInput, HostedShare},
    },
    state::Workload,
};

/// The differences between one workload and the [`Candidates`] of its needs.
pub(crate) struct Verdicts<'a> {
    candidates: &'a Candidates,
    /// Members excluded for this workload, each with the first reason.
    pub(crate) excluded: BTreeMap<MemberName, Exclusion>,
    /// Members that refused the workload, each with its message.
    pub(crate) refusing: BTreeMap<MemberName, String>,
    /// Hosts that keep the workload although they accept no new workload, such as cordoned members.
    pub(crate) staying: BTreeSet<MemberName>,
}

impl<'a> Verdicts<'a> {
    pub(crate) fn of(
        view: &PlanView<'_>,
        key: &WorkloadKey,
        workload: &Workload,
        candidates: &'a Candidates,
        may_leave_drained: bool,
    ) -> Self {
        let (state, observations) = (view.state, view.soft.observations);
        let placed = state.placements.rows(key);
        let mut verdicts = Self {
            candidates,
            excluded: BTreeMap::new(),
            refusing: BTreeMap::new(),
            staying: BTreeSet::new(),
        };
        for name in involved_members(view, key, workload) {
            let Some(member) = view.member(name) else {
                continue;
            };
            let input = FilterInput {
                key,
                needs: candidates.needs(),
                condition: candidates.condition(),
                subjects: &CelSubjects::default(),
                name,
                member,
                placed: placed.get(name).map(|_| HostedShare {
                    is_refused: observations.leaves(key, name),
                    may_leave_drained,
                    is_awaited: observations.waits_for(key, workload, name),
                }),
                owes: state.owes_another(key, name),
            };
            if let Some(exclusion) = filter::first_objection(&input) {
                verdicts.excluded.insert(name.clone(), exclusion);
                continue;
            }
            if let Some(message) = observations.refusal(key, workload, name) {
                verdicts.refusing.insert(name.clone(), message.to_owned());
            }
            if !candidates.has(name) {
                verdicts.staying.insert(name.clone());
            }
        }
        if let Some(name) = observations.drained_by_drill(key, workload)
            && (may_leave_drained || !placed.contains_key(name))
        {
            let exclusion = Exclusion::new(filter::DRAINED, "a drill keeps the workload off it");
            verdicts.excluded.entry(name.clone()).or_insert(exclusion);
            verdicts.staying.remove(name);
            verdicts.refusing.remove(name);
        }
        if let Some(affinity) = Affinity::of(state, key) {
            for name in candidates.iter().chain(placed.keys()) {
                if let Some(exclusion) = affinity.objection(name) {
                    verdicts.excluded.entry(name.clone()).or_insert(exclusion);
                }
            }
        }
        // If every member refuses the workload, its current hosts keep it.
        if verdicts.refusing.len() == verdicts.passed() {
            let has_host = placed.keys().any(|it| !verdicts.excluded.contains_key(it));
            verdicts
                .refusing
                .retain(|name, _| has_host && !placed.contains_key(name));
        }
        verdicts
    }

    pub(crate) fn rules_out(&self, name: &MemberName) -> bool {
        self.excluded.contains_key(name) || self.refusing.contains_key(name)
    }

    pub(crate) fn may_host(&self, name: &MemberName) -> bool {
        !self.rules_out(name) && (self.candidates.has(name) || self.staying.contains(name))
    }

    /// The number of members that pass all filters, refusing members included.
    pub(crate) fn passed(&self) -> usize {
        let excluded = self.excluded.keys().filter(|it| self.candidates.has(it));
        self.candidates.len() + self.staying.len() - excluded.count()
    }

    /// Whether the result differs from that of an unplaced workload with the same needs.
    pub(crate) fn differ_from_candidates(&self) -> bool {
        !self.refusing.is_empty()
            || !self.staying.is_empty()
            || self.excluded.keys().any(|it| self.candidates.has(it))
    }
}

/// The members that host the workload, still remove it, refused it, or keep a copy of its data.
fn involved_members<'a>(
    view: &PlanView<'a>,
    key: &'a WorkloadKey,
    workload: &'a Workload,
) -> BTreeSet<&'a MemberName> {
    let mut members: BTreeSet<_> = workload.avoided.keys().collect();
    members.extend(view.state.placements.of(key).map(|(name, _)| name));
    members.extend(view.state.removals.of(key).map(|(name, _)| name));
    members.extend(view.soft.observations.leaving(key));
    if workload.spec.data.is_some() {
        members.extend(view.state.prepared.of(key).map(|(name, _)| name));
    }
    members
}

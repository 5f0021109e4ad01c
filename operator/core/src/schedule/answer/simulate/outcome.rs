//! The result of a simulation: its copy of the state when nothing is left to plan.

use std::{collections::BTreeMap, sync::Arc};

use imbl::OrdMap;

use crate::{
    cause::Cause,
    domain::FailureDomain,
    id::{MemberName, WorkloadKey},
    price::Price,
    schedule::{Diagnosis, Findings, eligible::diagnosis::found},
    state::{State, Workload},
    workload::{Mode, Share},
};

/// The members that are named as ruled out.
const NAMED: usize = 5;

/// A state with the planner's diagnoses.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) state: State,
    pub(super) diagnoses: OrdMap<WorkloadKey, Diagnosis>,
    pub(super) findings: OrdMap<u64, Arc<Findings>>,
}

/// Whether a member holds its lease.
pub(super) fn holds_lease(state: &State, name: &MemberName) -> bool {
    let member = state.members.get(name);
    member.is_some_and(|member| member.lease.is_held())
}

impl Outcome {
    /// A workload's shares on members that hold their leases.
    pub(super) fn runs(&self, key: &WorkloadKey) -> BTreeMap<MemberName, Share> {
        let rows = self.state.placements.of(key);
        rows.filter(|(name, _)| holds_lease(&self.state, name))
            .map(|(name, row)| (name.clone(), row.share.clone()))
            .collect()
    }

    /// A workload's hourly price; `None` if it runs nowhere, or a host has no prices.
    pub(super) fn price(&self, key: &WorkloadKey) -> Option<Price> {
        let pods = self.state.workloads.get(key)?.spec.pods();
        let runs = self.runs(key);
        if runs.is_empty() {
            return None;
        }
        runs.iter()
            .try_fold(Price::default(), |sum, (name, share)| {
                let prices = &self.state.members.get(name)?.attributes.prices;
                Some(sum.plus(pods.price(share, prices)?))
            })
    }

    fn found(&self, key: &WorkloadKey) -> Option<(&Diagnosis, &Findings)> {
        found(&self.diagnoses, &self.findings, key)
    }

    pub(super) fn survives(&self, key: &WorkloadKey) -> Option<FailureDomain> {
        self.found(key)?.1.survives
    }

    /// The replicas that `workload` asks for, less the replicas that run under `key` in this
    /// outcome.
    pub(super) fn missing(&self, key: &WorkloadKey, workload: &Workload) -> u32 {
        let wanted = self.diagnoses.get(key).and_then(|found| found.wanted);
        let asked = workload.spec.counts_with(wanted).total();
        let runs = self.runs(key);
        match workload.spec.placement.mode {
            Mode::Duplicated if runs.is_empty() => asked,
            Mode::Duplicated => 0,
            Mode::Divided | Mode::Single => {
                asked.saturating_sub(runs.values().map(Share::total).sum())
            }
        }
    }

    /// Whether `workload` does not run as it should, and did `before`.
    pub(super) fn fails(&self, before: &Self, key: &WorkloadKey, workload: &Workload) -> bool {
        let lacks = |outcome: &Self| outcome.why_unplaced(key).is_some();
        let stops = || self.runs(key).is_empty() && !before.runs(key).is_empty();
        (lacks(self) && !lacks(before))
            || self.missing(key, workload) > before.missing(key, workload)
            || stops()
    }

    /// Why it is not wholly placed.
    pub(super) fn why_unplaced(&self, key: &WorkloadKey) -> Option<&str> {
        self.diagnoses.get(key)?.unplaced.as_deref()
    }

    /// Why it would not run after a loss that has not happened. The planner's advice for a real
    /// loss would mislead.
    pub(in crate::schedule) fn obstacle(&self, key: &WorkloadKey) -> &str {
        match self.diagnoses.get(key).and_then(|found| found.cause) {
            Some(Cause::LossNotAccepted) => {
                "no other member has a current copy: see the condition Protected"
            }
            _ => self.why_unplaced(key).unwrap_or("it would not run"),
        }
    }

    /// Why it is not fully placed, with the excluded members.
    pub(super) fn unplaced(&self, key: &WorkloadKey) -> Option<String> {
        let unplaced = self.why_unplaced(key)?;
        let named = self.found(key)?.1.excluded.named().into_iter();
        let named = named.map(|(name, (_, message))| format!("{name}: {message}"));
        let named: Vec<_> = named.take(NAMED).collect();
        Some(match named.as_slice() {
            [] => unplaced.to_owned(),
            named => format!("{unplaced} ({})", named.join("; ")),
        })
    }
}

//! The leader's decision to keep a lost host whose fences run on the promises of its successors.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    cause::Cause,
    id::{Epoch, MemberName, WorkloadKey},
    level::Level,
    per_host::PerHost,
    report::{PlacementPhase, PlacementReport},
    state::State,
    tenure::{Lapse, Tenure},
};

/// The most rows in one command. The next pass of the leader proposes further rows.
const MAX_DEFERRALS: usize = 1_000;

/// Returns the rows that defer or resume the failovers from `hosts`, which are lost or about to be.
#[doc(hidden)]
pub fn deferrals_due<'a>(
    state: &State,
    reports: &PerHost<Arc<PlacementReport>>,
    hosts: impl Iterator<Item = &'a MemberName>,
) -> BTreeSet<(WorkloadKey, Epoch, Lapse)> {
    let mut due = BTreeSet::new();
    for host in hosts.filter(|_| state.level >= Level::PROMISING_GATEWAYS) {
        let Some(member) = state.members.get(host) else {
            continue;
        };
        for key in state.placements.at(host).chain(state.removals.at(host)) {
            let Some(tenure) = state.tenure(key).filter(|tenure| tenure.host == *host) else {
                continue;
            };
            let runs = state.may_defer(key) && is_heard(state, reports, key, tenure);
            if runs != tenure.is_deferred && due.len() < MAX_DEFERRALS {
                let step = if runs {
                    Lapse::Deferred
                } else {
                    Lapse::Resumed
                };
                due.insert((key.clone(), member.lease.epoch(), step));
            }
        }
    }
    due
}

/// Whether a successor hears the fences, and no successor that could hear them disagrees. So one
/// successor that lies cannot keep another successor from starting.
fn is_heard(
    state: &State,
    reports: &PerHost<Arc<PlacementReport>>,
    key: &WorkloadKey,
    tenure: &Tenure,
) -> bool {
    let successors = tenure.offered.successors.iter().flatten();
    let mut answers = successors
        .filter(|member| state.holds_lease(member))
        .filter_map(|member| reports.get(key, member))
        .filter(|report| report.phase != PlacementPhase::Stopped)
        .map(|report| report.causes.contains(&Cause::HearsFences))
        .peekable();
    answers.peek().is_some() && answers.all(|hears| hears)
}

//! The moment at which a workload leaves a drained member.
//!
//! A `Divided` workload leaves once other members run all its replicas; until then those members
//! run its replicas in addition to their own. A `Duplicated` workload leaves once another copy is
//! ready, if another copy exists. Any other workload leaves at once: a `Single` must stop before
//! its successor starts.

use super::view::PlanView;
use crate::{
    id::WorkloadKey,
    state::Workload,
    workload::{Mode, Share},
};

/// Whether the workload may leave its drained hosts now. `counts` are the replicas that it asks
/// for.
pub(crate) fn may_leave(
    view: &PlanView<'_>,
    key: &WorkloadKey,
    workload: &Workload,
    counts: &Share,
) -> bool {
    if view.drained.is_empty() {
        return true;
    }
    let (drained, others): (Vec<_>, Vec<_>) = view
        .state
        .placements
        .of(key)
        .partition(|(name, _)| view.drained.contains(*name));
    if drained.is_empty() || view.soft.reports.is_none() {
        return true;
    }
    let is_serving = |name| view.holds_lease(name) && !view.is_away(name);
    if workload.spec.placement.mode == Mode::Duplicated {
        return others.is_empty()
            || others
                .iter()
                .any(|(name, _)| is_serving(name) && view.is_reported_ready(key, name));
    }
    if !workload.may_surge() {
        return true;
    }
    let mut elsewhere = Vec::new();
    for (name, row) in others {
        if is_serving(name) {
            // Every host must be ready: with a surplus, the next division may take replicas from
            // any of them.
            if !view.is_reported_ready(key, name) {
                return false;
            }
            elsewhere.push(row.share.clone());
        } else if view.is_lost(name) && view.soft.observations.waits_for(key, workload, name) {
            // No member replaces an awaited share. Its surge may never have started.
            elsewhere.push(row.base());
        }
    }
    // Tasks never surge, and an autoscaler's limit follows its target.
    counts
        .iter()
        .filter(|(target, _)| target.has_replicas())
        .all(|(target, total)| {
            elsewhere
                .iter()
                .map(|share| share.of(target))
                .fold(0, u32::saturating_add)
                >= total
        })
}

//! Replicas that fit on no member, and the current hosts that keep running them meanwhile.

use super::{Shares, weight};
use crate::{
    id::MemberName,
    schedule::context::WorkloadContext,
    workload::{ScaleTarget, Share},
};

/// The replicas that the workload asks for and `shares` lack.
pub(crate) fn replicas(context: &WorkloadContext<'_>, shares: &Shares) -> Share {
    let missing = context.objects().filter_map(|(target, total)| {
        let count = shares
            .values()
            .map(|it| it.of(target))
            .fold(total, u32::saturating_sub);
        (count > 0).then(|| (target.clone(), count))
    });
    missing.collect()
}

/// The hosts that should leave but keep their shares, as many as `missing` needs. Hosts with a
/// lease come first.
pub(crate) fn keepers(
    context: &WorkloadContext<'_>,
    missing: &Share,
    shares: &Shares,
) -> Vec<MemberName> {
    let (running, lost): (Vec<_>, Vec<_>) = context
        .placed
        .iter()
        .filter(|(name, _)| !context.may_host(name))
        .partition(|(name, _)| context.view.holds_lease(name));
    let (mut uncovered, mut keepers) = (missing.clone(), Vec::new());
    for (name, row) in running.into_iter().chain(lost) {
        let is_needed = uncovered.iter().any(|(target, count)| {
            let has = row.share.of(target);
            // An undivided object is not kept if an instance of the same size runs elsewhere.
            let is_replaced =
                context.is_together(target) && shares.values().any(|it| it.of(target) >= has);
            count.min(has) > 0 && !is_replaced
        });
        uncovered = uncovered.without(&row.share);
        if is_needed {
            keepers.push(name.clone());
        }
    }
    keepers
}

/// The status message about the first object with missing replicas. `is_for_spread`: there is room
/// without `placement.spread`.
pub(crate) fn message(
    context: &WorkloadContext<'_>,
    missing: &Share,
    shares: &Shares,
    is_for_spread: bool,
) -> Option<String> {
    let (target, count) = missing.iter().next()?;
    let total = context.counts.of(target);
    let object = match target {
        ScaleTarget::Object(id) if missing.len() > 1 || context.counts.len() > 1 => {
            format!(" of {id}")
        }
        _ => String::new(),
    };
    let cause = if is_for_spread {
        "would break `placement.spread`"
    } else if shares
        .iter()
        .any(|(name, share)| weight::is_at_max(context, name, share))
    {
        "would be more than `placement.weights` allows"
    } else {
        "have room nowhere"
    };
    let requests = match context
        .pods
        .replica(target)
        .map(|pod| pod.resources.to_string())
    {
        Some(resources) if !resources.is_empty() => format!("; each asks for {resources}"),
        Some(_) | None => String::new(),
    };
    Some(format!(
        "{count} of {total} replicas{object} {cause}{requests}"
    ))
}

/// The most replicas of `target` that still run on an excluded host.
pub(crate) fn still_running(context: &WorkloadContext<'_>, target: &ScaleTarget) -> u32 {
    let rows = context
        .placed
        .iter()
        .filter(|(name, _)| still_runs(context, name));
    rows.map(|(_, row)| row.share.of(target)).max().unwrap_or(0)
}

/// Whether a filter excludes a host that still has its lease, and that neither refuses its share
/// nor fails to keep it ready.
fn still_runs(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    context.view.holds_lease(name)
        && context.verdicts.excluded.contains_key(name)
        && context
            .observations
            .is_none_or(|it| it.reason(name).is_none())
}

/// Removes from `shares` each new instance of a task or an undivided object that still runs on a
/// keeper.
pub(crate) fn avoid_duplicates(
    context: &WorkloadContext<'_>,
    keepers: &[MemberName],
    shares: &mut Shares,
) {
    let rows = keepers
        .iter()
        .filter(|name| still_runs(context, name))
        .filter_map(|name| context.placed.get(name));
    for (target, count) in rows.flat_map(|row| row.share.iter()) {
        if count == 0 || !(target.is_task() || context.is_together(target)) {
            continue;
        }
        for (name, share) in &mut *shares {
            if share.of(target) > 0 && context.placed_on(name, target) == 0 {
                share.set(target.clone(), 0);
            }
        }
    }
}

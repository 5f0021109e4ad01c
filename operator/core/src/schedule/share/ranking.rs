//! Orders the members that may host a workload, and keeps only as many as the workload can use.

use super::weight;
use crate::{
    id::MemberName,
    schedule::context::WorkloadContext,
    workload::{Division, Mode},
};

/// Sorts standbys first, then by preference, then the owner's members first, then by load and name.
fn sort(context: &WorkloadContext<'_>, names: &mut [MemberName]) {
    names.sort_by_cached_key(|name| {
        let is_guest = context
            .view
            .member(name)
            .is_none_or(|it| it.owner != context.key.owner);
        let tiebreak = (is_guest, context.view.order.load(name), name.clone());
        (
            !context.is_standby(name),
            context.preference(name),
            tiebreak,
        )
    });
}

/// The best `count` candidates that `accepts` accepts. Without preferences this needs no sort: the
/// order by load is kept between plans.
pub(crate) fn best(
    context: &WorkloadContext<'_>,
    count: usize,
    accepts: impl Fn(&MemberName) -> bool,
) -> Vec<MemberName> {
    let candidates = context.candidates;
    if !candidates.needs().has_preferences() {
        return candidates.first(count, context.view.order, accepts);
    }
    let mut best: Vec<_> = candidates
        .iter()
        .filter(|it| accepts(it))
        .cloned()
        .collect();
    sort(context, &mut best);
    best.truncate(count);
    best
}

/// The members to place the workload on, best first: its current hosts, its standbys, and as many
/// new hosts as it can use.
pub(crate) fn shortlist(context: &WorkloadContext<'_>) -> Vec<MemberName> {
    let view = &context.view;
    // A workload that cannot surge stays where it is first placed. So it goes to an unresponsive
    // member only as a last resort.
    let is_pinned = !context.workload.may_surge() && context.rules().mode != Mode::Duplicated;
    let is_possible = |name: &MemberName| context.is_unused(name) && context.has_room(name);
    let is_safe =
        |name: &MemberName| !(is_pinned && view.is_unresponsive(name)) && is_possible(name);
    let has_choice = context.placed.keys().any(|name| view.holds_lease(name))
        || !best(context, 1, is_safe).is_empty();
    let accepts: &dyn Fn(&MemberName) -> bool = if has_choice { &is_safe } else { &is_possible };

    let wanted = usable_new_hosts(context);
    let mut hosts = best(context, wanted, accepts);
    // If a host may lack room for its share, more hosts are needed.
    if hosts.len() == wanted && !hosts.iter().all(|name| context.has_room_for_all(name)) {
        hosts = best(context, usize::MAX, accepts);
    }
    for name in context.standbys() {
        if is_safe(name) && context.may_host(name) && !hosts.contains(name) {
            hosts.push(name.clone());
        }
    }
    hosts.extend(
        context
            .placed
            .keys()
            .filter(|it| context.may_host(it))
            .cloned(),
    );
    sort(context, &mut hosts);
    hosts
}

fn usable_new_hosts(context: &WorkloadContext<'_>) -> usize {
    let (rules, view) = (context.rules(), &context.view);
    // The best members may share one failure domain, and the members with the largest weights may
    // not be among them.
    if !rules.spread.is_empty() || rules.divide != Division::Evenly || weight::has_bounds(context) {
        return usize::MAX;
    }
    match rules.mode {
        Mode::Divided => {
            // Each new host takes at least one replica, unless it is unavailable.
            let most = context.counts.iter().map(|(_, count)| count).max();
            let unavailable = view.soft.silent.len() + view.drained.len() + view.soft.unheard.len();
            usize::try_from(most.unwrap_or(0).max(1))
                .map_or(usize::MAX, |it| it.saturating_add(unavailable))
        }
        Mode::Duplicated => usize::MAX,
        Mode::Single => 1,
    }
}

//! The desired shares for each `placement.mode`. If no member can take the workload, its placements
//! stay unchanged.

use super::{
    desired::{Desired, DesiredShares, Selection, unchanged},
    failback, reasons,
    surge::{self, SurgeBudget},
};
use crate::{
    cause::{Cause, Wait},
    id::MemberName,
    reason::Reason,
    schedule::{
        context::WorkloadContext,
        share::{Shares, division, missing, spread, weight},
    },
};

/// `Divided`: the replicas of hosts that must leave go to the other members, which keep their own
/// replicas.
pub(crate) fn divided(context: &WorkloadContext<'_>, budget: &mut SurgeBudget) -> Selection {
    let hosts = &context.shortlist;
    if hosts.is_empty() {
        return unchanged(reasons::no_host(context));
    }
    let held = surge::basis(context);
    let domains = spread::domains(context, hosts);
    let mut shares = division::shares(context, hosts, &held, |_| true, &domains);
    let missing = missing::replicas(context, &shares);
    let keepers = missing::keepers(context, &missing, &shares);
    missing::avoid_duplicates(context, &keepers, &mut shares);

    let mut desired = with_reasons(context, &shares, &keepers);
    surge::add(context, &shares, budget, &mut desired);
    if missing.is_empty() {
        failback::add(context, &shares, budget, &mut desired);
    }

    let is_for_spread = !domains.is_empty() && !missing.is_empty() && {
        let unspread = division::shares(context, hosts, &held, |_| true, &[]);
        missing::replicas(context, &unspread).total() < missing.total()
    };
    let unplaced = missing::message(context, &missing, &shares, is_for_spread)
        .or_else(|| spread::violation(context, &shares))
        .or_else(|| weight::violation(context, &shares));
    (desired, unplaced.map(Wait::from))
}

/// Runs `shares`, and removes all other placements unless they are on `keepers`.
fn with_reasons(
    context: &WorkloadContext<'_>,
    shares: &Shares,
    keepers: &[MemberName],
) -> DesiredShares {
    let mut desired = DesiredShares::new();
    for name in context.placed.keys().filter(|it| !keepers.contains(it)) {
        let reason = if context.may_host(name) {
            reasons::for_shrinking(context, name)
        } else {
            reasons::for_leaving(context, name)
        };
        desired.insert(name.clone(), Desired::stop(reason));
    }
    // With zero replicas the objects stay on their hosts. Without a host, they exist on the best
    // member.
    let is_idle = context.counts.total() == 0;
    let has_host = context
        .shortlist
        .iter()
        .any(|it| context.placed.contains_key(it));
    let idle_host = context.shortlist.first().filter(|_| !has_host);
    let gaining = reasons::for_gaining(context);
    for (name, share) in shares {
        let placed = context.placed.get(name);
        let is_host = if is_idle {
            placed.is_some() || idle_host == Some(name)
        } else {
            share.total() > 0
        };
        if !is_host {
            continue;
        }
        let reason = match placed {
            Some(row) if row.surge.is_some() && row.base() == *share => {
                reasons::for_shrinking(context, name)
            }
            // A failback needs to know whose replicas this host took over.
            Some(row) if row.reason.gone().is_some() && row.share.runs_like(share) => {
                row.reason.clone()
            }
            Some(_) | None => gaining.clone(),
        };
        desired.insert(name.clone(), Desired::run(share.clone(), reason));
    }
    desired
}

/// `Duplicated`: all replicas on every eligible member. A lost member has nothing to hand over, so
/// its row stays.
pub(crate) fn duplicated(context: &WorkloadContext<'_>) -> Selection {
    let hosts = spread::duplicate_hosts(context);
    let mut desired = DesiredShares::new();
    for name in context.placed.keys().filter(|it| !hosts.contains(*it)) {
        if context.may_host(name) {
            desired.insert(name.clone(), Desired::stop(Reason::WorkloadChanged));
        } else if !context.view.is_lost(name) && !context.shortlist.is_empty() {
            desired.insert(
                name.clone(),
                Desired::stop(reasons::for_leaving(context, name)),
            );
        }
    }
    for name in &hosts {
        let reason = if context.placed.contains_key(name) {
            Reason::WorkloadChanged
        } else {
            Reason::EveryMember
        };
        desired.insert(name.clone(), Desired::run(context.counts.clone(), reason));
    }
    if hosts.is_empty() {
        return (desired, Some(reasons::no_host(context)));
    }
    let shares = hosts.into_iter().map(|it| (it, context.counts.clone()));
    let violation = spread::violation(context, &shares.collect());
    (desired, violation.map(Wait::from))
}

/// `Single`: one copy, which stays while its host is eligible. A move takes two plans: the second
/// waits until the old copy has stopped.
pub(crate) fn single(context: &WorkloadContext<'_>) -> Selection {
    let (state, key) = (context.view.state, context.key);
    let Some(best) = context.shortlist.first() else {
        return unchanged(reasons::no_host(context));
    };
    // Any allowed member can give itself an idle removal.
    let former_hosts = || {
        let removals = state.removals.of(key);
        removals.filter_map(|(name, removal)| (!removal.idle).then_some(name))
    };
    // A former host can restart the copy at once. Any other member has to wait for that host.
    let may_restart = |name: &&MemberName| {
        !context.view.is_unresponsive(name)
            && context.may_host(name)
            && state.may_run_elsewhere(key, name).is_none()
    };
    let current = context.placed.keys().find(|name| context.may_host(name));
    let chosen = context
        .returns_to()
        .or(current)
        .or_else(|| former_hosts().find(may_restart))
        .unwrap_or(best);
    let mut desired = DesiredShares::new();
    for name in context.placed.keys().filter(|name| *name != chosen) {
        desired.insert(
            name.clone(),
            Desired::stop(reasons::for_leaving(context, name)),
        );
    }
    // The ledger applies removals first, but a removal only asks the host to stop.
    if let Some(elsewhere) = state.may_run_elsewhere(key, chosen) {
        let waits = if state.runs_until_removed(key, elsewhere) {
            format!(
                "waiting until {elsewhere} has removed the copies from before the workload was `Single`"
            )
        } else {
            format!(
                "waiting to be certain that its copy on {elsewhere} has stopped: {elsewhere} confirms it, or its lease has \
                 been over for long enough"
            )
        };
        return (desired, Some(Cause::BetweenHosts.with(waits)));
    }
    let reason = match former_hosts().next() {
        Some(host) => reasons::for_leaving(context, host),
        None => reasons::for_gaining(context),
    };
    desired.insert(chosen.clone(), Desired::run(context.counts.clone(), reason));
    (desired, None)
}

//! Chooses the standbys of `failover.standby`: members that have a workload's objects ready and run
//! no replica.
//!
//! Members outside the hosts' failure domains come first. A standby reserves no room; the planner
//! checks its room again at a failover.

use std::collections::BTreeSet;

use super::{
    desired::{Desired, DesiredShares},
    reasons,
};
use crate::{
    command::PlacementChange,
    domain::FailureDomain,
    id::MemberName,
    reason::Reason,
    schedule::{context::WorkloadContext, share::ranking},
};

/// The rows that add and remove standbys once `desired` applies, and whether there are too few
/// standbys.
pub(crate) fn rows(
    context: &WorkloadContext<'_>,
    desired: &DesiredShares,
) -> (Vec<PlacementChange>, bool) {
    let wanted = wanted(context);
    if wanted == 0 && context.standbys().next().is_none() {
        return (Vec::new(), false);
    }
    let hosts: BTreeSet<_> = context
        .placed
        .keys()
        .chain(desired.keys())
        .filter(|name| desired.get(*name).is_none_or(|it| it.share.is_some()))
        .collect();
    let chosen = choose(context, &hosts, wanted);
    // A standby that becomes a host needs no removal.
    let surplus = context
        .standbys()
        .filter(|name| !chosen.contains(*name) && !hosts.contains(*name));
    let new = chosen.iter().filter(|name| !context.is_standby(name));
    let mut rows: Vec<_> = surplus
        .filter_map(|name| row(context, name, false))
        .collect();
    rows.extend(new.filter_map(|name| row(context, name, true)));
    (rows, chosen.len() < wanted)
}

pub(crate) fn wanted(context: &WorkloadContext<'_>) -> usize {
    usize::try_from(context.workload.spec.failover.standby).unwrap_or(usize::MAX)
}

/// The row that makes a member a standby, or ends that. Neither has a share; `prepared` tells them
/// apart.
pub(crate) fn row(
    context: &WorkloadContext<'_>,
    name: &MemberName,
    prepared: bool,
) -> Option<PlacementChange> {
    let reason = if context.verdicts.refusing.contains_key(name) {
        reasons::for_leaving(context, name)
    } else {
        Reason::Standby
    };
    let row = Desired::stop(reason).row(context, name)?;
    Some(PlacementChange { prepared, ..row })
}

/// Current standbys first, then new members, then lost standbys, which may return.
fn choose(
    context: &WorkloadContext<'_>,
    hosts: &BTreeSet<&MemberName>,
    wanted: usize,
) -> BTreeSet<MemberName> {
    let is_free = |name: &MemberName| !hosts.contains(name) && context.may_host(name);
    let current = context.standbys().filter(|name| is_free(name));
    let mut chosen: BTreeSet<MemberName> = current.take(wanted).cloned().collect();
    let new = best_apart(context, hosts, wanted - chosen.len(), |name| {
        is_free(name) && !chosen.contains(name) && could_start(context, name)
    });
    chosen.extend(new);
    let lost = context.standbys().filter(|name| context.view.is_lost(name));
    chosen.extend(lost.take(wanted - chosen.len()).cloned());
    chosen
}

/// Up to `count` candidates that `accepts` accepts. Members outside the failure domains of all
/// `hosts` come first.
pub(crate) fn best_apart(
    context: &WorkloadContext<'_>,
    hosts: &BTreeSet<&MemberName>,
    count: usize,
    accepts: impl Fn(&MemberName) -> bool,
) -> Vec<MemberName> {
    let label = context
        .rules()
        .survive
        .unwrap_or(FailureDomain::Provider)
        .label();
    let domain =
        |name: &MemberName| Some(context.view.member(name)?.label(name, label)?.to_owned());
    let used: BTreeSet<_> = hosts.iter().map(|name| domain(name)).collect();
    let mut chosen = Vec::new();
    for only_apart in [true, false] {
        if chosen.len() < count {
            let more = ranking::best(context, count - chosen.len(), |name| {
                accepts(name)
                    && !chosen.contains(name)
                    && !(only_apart && used.contains(&domain(name)))
            });
            chosen.extend(more);
        }
    }
    chosen
}

/// Whether a member without a placement could start the workload now.
fn could_start(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    could_prepare(context, name) && context.has_room(name)
}

/// Whether a member without a placement could create the workload's objects now.
pub(crate) fn could_prepare(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let is_removing = context.view.state.removals.get(context.key, name).is_some();
    context.view.is_available(name) && !is_removing
}

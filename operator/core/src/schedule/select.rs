//! Which of the members that may host a workload do, for each mode.
//!
//! Each function returns what it wishes of the members it has an opinion on, and why the workload is not wholly placed,
//! if it is not. A member without a wish keeps what it has.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    case::Case,
    divide::divide,
    endpoints, failback,
    missing::{self, keep, no_room, why_missing},
    parts::Parts,
    spare::Spare,
    spread::{self, Zones},
    surge::{self, Budget},
    wish::{Wish, Wishes},
};
use crate::{
    id::MemberName,
    reason::Reason,
    state::Lease,
    workload::{Autoscaler, ScaleTarget, Share},
};

/// Replicas shared out. What a lost member had goes to the others; what the others have stays.
pub(super) fn divided(case: &Case<'_>, budget: &mut Budget) -> (Wishes, Option<String>) {
    let Some(best) = case.eligible.first() else {
        // When no member can take over, placements stay unchanged.
        return (Wishes::new(), Some(case.nobody()));
    };
    let reason = case.why_here();
    let stop = |name: &MemberName| {
        let why = if case.may_host(name) {
            case.why_less(name)
        } else {
            case.why_not(name)
        };
        (name.clone(), Wish::stop(why))
    };
    let mut wishes: Wishes = case.placed.keys().map(stop).collect();
    let (hosts, held) = (&case.eligible, surge::held(case));
    let parts = |zones: &[Zones]| shares(case, hosts, &held, |_| true, zones);
    let zones = case.zones(hosts);
    let mut shares = parts(&zones);
    let missing = missing::missing(case, &shares);
    let kept: Vec<_> = keep(case, &missing, &shares).into_iter().cloned().collect();
    wishes.retain(|name, _| !kept.contains(name));
    case.leave_whole(&kept, &mut shares);
    // Zero is a number: the objects stay where they were, or exist in one place.
    let idle = case.counts.total() == 0;
    let stays = |name: &MemberName| case.placed.contains_key(name);
    let anywhere = case.eligible.iter().any(stays);
    let hosts = |name: &MemberName, share: &Share| {
        if idle {
            stays(name) || (!anywhere && name == best)
        } else {
            share.total() > 0
        }
    };
    for (name, share) in &shares {
        if hosts(name, share) {
            let reason = match case.placed.get(name) {
                Some(row) if row.surge.is_some() && row.base() == *share => case.why_less(name),
                // Whose replicas it took over is still of use when that member returns.
                Some(row) if row.reason.gone().is_some() && row.share.runs_like(share) => {
                    row.reason.clone()
                }
                Some(_) | None => reason.clone(),
            };
            wishes.insert(name.clone(), Wish::run(share.clone(), reason));
        }
    }
    surge::add(case, &shares, budget, &mut wishes);
    if missing.is_empty() {
        failback::add(case, &shares, budget, &mut wishes);
    }
    let fits = || missing::missing(case, &parts(&[])).total() < missing.total();
    let is_spread = !zones.is_empty() && !missing.is_empty() && fits();
    let lacks = no_room(case, &missing, why_missing(case, &shares, is_spread));
    let lacks = lacks
        .or_else(|| case.broken_rule(&shares))
        .or_else(|| case.broken_least(&shares));
    (wishes, lacks)
}

/// What has replicas, and how many. Under rules about domains the largest comes first: it chooses those in which the others have to find room.
fn by_size<'a>(case: &'a Case<'_>, zones: &[Zones]) -> Vec<(&'a ScaleTarget, u32)> {
    let objects = case.counts.iter();
    let objects = objects.filter(|(target, _)| target.has_replicas());
    let mut objects: Vec<_> = objects.collect();
    if !zones.is_empty() {
        objects.sort_by_key(|(_, total)| Reverse(*total));
    }
    objects.sort_by_key(|(target, _)| case.endpoints.order(target));
    objects
}

/// The part of each member that may host the workload. Each object is divided by itself.
/// `held` is what each has of it now; only those that it `takes` get more.
pub(super) fn shares(
    case: &Case<'_>,
    hosts: &[MemberName],
    held: &BTreeMap<MemberName, Share>,
    takes: impl Fn(&MemberName) -> bool,
    zones: &[Zones],
) -> BTreeMap<MemberName, Share> {
    let mut shares: BTreeMap<MemberName, Share> = BTreeMap::new();
    let rooms = Spare::default();
    let limit = |name: &MemberName| case.limit(name);
    for (target, total) in by_size(case, zones) {
        let had = |name: &MemberName| held.get(name).map_or(0, |share| share.of(target));
        let open = hosts_by_endpoints(case, target, hosts, held, &shares)
            .or_else(|| spread::beside(hosts, zones, &shares));
        let limit = |name: &MemberName| match &open {
            Some(open) if !open.contains(name) => 0,
            _ => limit(name),
        };
        let keeps = |name: &MemberName| had(name).min(limit(name));
        let current = hosts
            .iter()
            .map(|name| (name.clone(), keeps(name)))
            .collect();
        let most = |name: &MemberName| {
            let more = if takes(name) && !case.awaits(name) {
                rooms.holds(case, name, target)
            } else {
                0
            };
            let most = had(name).saturating_add(more);
            most.min(limit(name))
        };
        let mut divided = case.divide((target, total), hosts, &current, most, zones);
        if case.endpoints.is_backend(target) && !case.is_together(target) {
            let mut required = hosts_of_clients(case, held, &shares);
            if case.endpoints.is_local_backend(target) {
                let local_anchor = case.endpoints.local_anchor();
                required.extend(local_anchor.iter().flat_map(|it| hosts_of(it, &shares)));
            }
            required.retain(|name| most(name) > 0);
            endpoints::cover(&mut divided, &required);
        }
        // Replicas that fit nowhere else stay where they are, ready or not.
        let mut missing = divided
            .values()
            .fold(total, |left, part| left.saturating_sub(*part));
        for (name, replicas) in &mut divided {
            let more = had(name).saturating_sub(*replicas).min(missing);
            *replicas += more;
            missing -= more;
        }
        // Fewer of what stays together would be another one of it, beside the one that runs.
        let most = divided.values().copied().max();
        if missing > 0 && case.is_together(target) && most < Some(case.stays_behind(target)) {
            for (name, replicas) in &mut divided {
                *replicas = (*replicas).min(had(name));
            }
        }
        for (name, replicas) in divided {
            rooms.take(case, &name, target, replicas.saturating_sub(had(&name)));
            let share = shares.entry(name).or_default();
            share.set(target.clone(), replicas);
        }
    }
    divide_limits(case, hosts, held, &mut shares);
    give_tasks(case, held, &mut shares);
    shares
}

/// The hosts to which the workload's Services limit `target`; `None` for all. `shares` has the objects that are divided already.
fn hosts_by_endpoints(
    case: &Case<'_>,
    target: &ScaleTarget,
    hosts: &[MemberName],
    held: &BTreeMap<MemberName, Share>,
    shares: &BTreeMap<MemberName, Share>,
) -> Option<BTreeSet<MemberName>> {
    let anchor = case.endpoints.anchor()?;
    let holders = hosts_of(target, held);
    let is_running = hosts
        .iter()
        .any(|name| holders.contains(name) && case.limit(name) > 0);
    // A StatefulSet never leaves its volumes for the sake of a Service.
    if is_running && case.is_together(target) {
        return None;
    }
    if target != anchor {
        return Some(match case.endpoints.local_anchor() {
            _ if case.is_together(target) => hosts_of(anchor, shares),
            Some(local_anchor) if local_anchor != target => hosts_of(local_anchor, shares),
            Some(_) | None => case.endpoints.within_reach(hosts_of(anchor, shares)),
        });
    }
    if is_running || !(case.is_together(target) || case.counts.of(target) == 1) {
        return None;
    }
    // One host gets the anchor: the host of the volumes, or a host that gateways reach, or else a host with room for all replicas.
    let clients = hosts_of_clients(case, held, shares);
    let usable = hosts.iter().filter(|name| case.limit(name) > 0);
    let beside_volumes: BTreeSet<_> = usable
        .clone()
        .filter(|name| clients.contains(*name))
        .cloned()
        .collect();
    let is_forwarded = case.endpoints.local_anchor() != Some(anchor);
    let callable = usable
        .clone()
        .filter(|name| is_forwarded && case.endpoints.is_callable(name) && case.has_room(name))
        .cloned()
        .collect();
    let roomy = usable
        .filter(|name| !case.is_narrow(name))
        .cloned()
        .collect();
    [beside_volumes, callable, roomy]
        .into_iter()
        .find(|hosts| !hosts.is_empty())
}

/// The hosts that need an endpoint of each Service: the hosts of the anchor, and of objects that are not divided.
fn hosts_of_clients(
    case: &Case<'_>,
    held: &BTreeMap<MemberName, Share>,
    shares: &BTreeMap<MemberName, Share>,
) -> BTreeSet<MemberName> {
    let undivided = case
        .counts
        .iter()
        .filter(|(target, _)| case.is_together(target));
    let of_anchor = case
        .endpoints
        .anchor()
        .into_iter()
        .flat_map(|anchor| hosts_of(anchor, shares));
    undivided
        .flat_map(|(target, _)| hosts_of(target, held))
        .chain(of_anchor)
        .collect()
}

fn hosts_of(target: &ScaleTarget, shares: &BTreeMap<MemberName, Share>) -> BTreeSet<MemberName> {
    shares
        .iter()
        .filter(|(_, share)| share.of(target) > 0)
        .map(|(name, _)| name.clone())
        .collect()
}

/// Gives each object that runs and cannot be divided to one of the hosts: the one that has it, or else the first that is there. Of the
/// parts of a Job each host gets as many as its share counts; one that is in no share waits.
pub(super) fn give_tasks(
    case: &Case<'_>,
    held: &BTreeMap<MemberName, Share>,
    shares: &mut BTreeMap<MemberName, Share>,
) {
    let mut parts = Parts::of(case, shares);
    let has = |name: &MemberName, task: &ScaleTarget| {
        held.get(name).is_some_and(|share| share.of(task) > 0)
    };
    let tasks = case.counts.iter().map(|(target, _)| target);
    let tasks = tasks.filter(|target| matches!(target, ScaleTarget::Task(_)));
    let mut tasks: Vec<_> = tasks.collect();
    if !parts.is_empty() {
        // Who has a part keeps it, and the others get the rest.
        tasks.sort_by_key(|task| !case.eligible.iter().any(|name| has(name, task)));
    }
    for task in tasks {
        let is_idle = case.counts.total() == 0;
        let hosts = case.eligible.iter().filter(|name| {
            let share = shares.get(*name);
            share.is_some_and(|share| share.total() > 0 || is_idle)
                && (is_idle || parts.may_have(name, task))
        });
        let rank = |name: &&MemberName| {
            let is_new = is_idle && !case.placed.contains_key(*name);
            (!has(name, task), case.heard.is_away(name), is_new)
        };
        let chosen = hosts.min_by_key(rank).cloned();
        if let Some(chosen) = &chosen {
            parts.give(chosen, task);
        }
        for (name, share) in &mut *shares {
            let runs = chosen.as_ref() == Some(name);
            share.set(task.clone(), u32::from(runs));
        }
    }
}

/// Divides what autoscalers may scale to.
pub(super) fn divide_limits(
    case: &Case<'_>,
    hosts: &[MemberName],
    held: &BTreeMap<MemberName, Share>,
    shares: &mut BTreeMap<MemberName, Share>,
) {
    for autoscaler in case.workload.spec.autoscalers() {
        divide_limit(case, hosts, &autoscaler, held, shares);
    }
}

/// Divides what an autoscaler may scale to over the members that have a part of its minimum: each at least that part.
fn divide_limit(
    case: &Case<'_>,
    hosts: &[MemberName],
    autoscaler: &Autoscaler,
    held: &BTreeMap<MemberName, Share>,
    shares: &mut BTreeMap<MemberName, Share>,
) {
    let target = ScaleTarget::Object(autoscaler.target.clone());
    let limit = ScaleTarget::Limit(autoscaler.id.clone());
    let hosts: Vec<MemberName> = hosts
        .iter()
        .filter(|name| shares.get(*name).is_some_and(|share| share.of(&target) > 0))
        .cloned()
        .collect();
    let by_use = case
        .observations
        .and_then(|about| about.limits_by_use.as_ref());
    let above = |name: &MemberName, share: &Share| {
        let moved = by_use.and_then(|limits| limits.most.get(name).copied());
        let most = moved.unwrap_or_else(|| share.of(&limit));
        most.saturating_sub(share.of(&target))
    };
    let all = autoscaler.max.saturating_sub(case.counts.of(&target));
    let most = |name: &MemberName| {
        let least = shares.get(name).map_or(0, |share| share.of(&target));
        case.most(name).saturating_sub(least)
    };
    // What a member may have can be less than what it was given.
    let keeps = |name, share| above(name, share).min(most(name));
    let current = held.iter();
    let current = current
        .map(|(name, share)| (name.clone(), keeps(name, share)))
        .collect();
    let weight = |name: &MemberName| case.weight(name);
    for (name, above) in divide(all, &hosts, &current, most, weight) {
        if let Some(share) = shares.get_mut(&name) {
            let least = share.of(&target);
            share.set(limit.clone(), least.saturating_add(above));
        }
    }
}

/// All replicas on every member that may. One that is merely lost has nothing to hand over, so its row stays.
pub(super) fn duplicated(case: &Case<'_>) -> (Wishes, Option<String>) {
    let mut wishes = Wishes::new();
    for name in case.placed.keys().filter(|name| !case.may_host(name)) {
        let lost = case
            .member(name)
            .is_some_and(|member| matches!(member.lease, Lease::Lost { .. }));
        if !lost && !case.eligible.is_empty() {
            wishes.insert(name.clone(), Wish::stop(case.why_not(name)));
        }
    }
    let hosts = case.in_few_domains();
    let surplus = case.eligible.iter().filter(|name| !hosts.contains(*name));
    for name in surplus.filter(|name| case.placed.contains_key(*name)) {
        wishes.insert(name.clone(), Wish::stop(Reason::WorkloadChanged));
    }
    for name in &hosts {
        let reason = if case.placed.contains_key(name) {
            Reason::WorkloadChanged
        } else {
            Reason::EveryMember
        };
        wishes.insert(name.clone(), Wish::run(case.counts.clone(), reason));
    }
    let shares = hosts.iter().map(|name| (name.clone(), case.counts.clone()));
    let unplaced = if hosts.is_empty() {
        Some(case.nobody())
    } else {
        case.broken_rule(&shares.collect())
    };
    (wishes, unplaced)
}

/// One copy. It stays where it is while it may; it moves in two steps, and the second waits until the first is certain.
pub(super) fn single(case: &Case<'_>) -> (Wishes, Option<String>) {
    let Some(best) = case.eligible.first() else {
        return (Wishes::new(), Some(case.nobody()));
    };
    let stays = case.placed.keys().find(|name| case.may_host(name));
    // Where it may still run, it can start at once; everywhere else it has to wait for that member.
    let returns = || {
        let mut owing = case.state.removals.of(case.key).map(|(name, _)| name);
        owing.find(|name| {
            !case.heard.is_unanswered(name)
                && case.may_host(name)
                && case.state.may_run_elsewhere(case.key, name).is_none()
        })
    };
    let chosen = stays.or_else(returns).unwrap_or(best);
    let mut wishes: Wishes = case
        .placed
        .keys()
        .filter(|name| *name != chosen)
        .map(|name| (name.clone(), Wish::stop(case.why_not(name))))
        .collect();
    // Rows of one plan are applied removals first, but a removal only asks the host to stop.
    match case.state.may_run_elsewhere(case.key, chosen) {
        Some(elsewhere) => {
            let waits = if case.state.runs_until_removed(case.key, elsewhere) {
                format!(
                    "waiting until {elsewhere} has removed the copies from before the workload was `Single`"
                )
            } else {
                format!(
                    "waiting to be certain that its copy on {elsewhere} has stopped: {elsewhere} confirms it, or its lease has \
                     been over for long enough"
                )
            };
            (wishes, Some(waits))
        }
        None => {
            let reason = case
                .last_host()
                .map_or_else(|| case.why_here(), |host| case.why_not(host));
            wishes.insert(chosen.clone(), Wish::run(case.counts.clone(), reason));
            (wishes, None)
        }
    }
}

impl Case<'_> {
    /// The member with a pending removal of this workload: where a `Single` comes from.
    fn last_host(&self) -> Option<&MemberName> {
        self.state
            .removals
            .of(self.key)
            .next()
            .map(|(name, _)| name)
    }
}

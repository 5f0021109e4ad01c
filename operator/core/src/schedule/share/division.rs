//! Divides the replicas, autoscaler limits and tasks of a workload among its hosts.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    Shares, has_replicas, missing,
    parts::JobParts,
    preference,
    remaining::RemainingRoom,
    replicas,
    spread::{self, SpreadDomains},
    weight,
};
use crate::{
    id::MemberName,
    schedule::{context::WorkloadContext, divide::divide, eligible::endpoints},
    workload::ScaleTarget,
};

/// The share of each of `hosts`, which come best first. `held` are their current shares; only hosts
/// that `may_grow` gain replicas.
pub(crate) fn shares(
    context: &WorkloadContext<'_>,
    hosts: &[MemberName],
    held: &Shares,
    may_grow: impl Fn(&MemberName) -> bool,
    domains: &[SpreadDomains],
) -> Shares {
    let mut shares = Shares::new();
    let room = RemainingRoom::new(context);
    for (target, total) in objects_in_order(context, domains) {
        let allowed = hosts_by_endpoints(context, target, hosts, held, &shares)
            .or_else(|| spread::beside(hosts, domains, &shares));
        let limit = |name: &MemberName| match &allowed {
            Some(allowed) if !allowed.contains(name) => 0,
            Some(_) | None => weight::limit(context, name),
        };
        let current = hosts
            .iter()
            .map(|name| (name.clone(), replicas(held, name, target).min(limit(name))))
            .collect();
        let most = |name: &MemberName| {
            let grows = may_grow(name) && !context.awaits(name);
            let more = if grows { room.holds(name, target) } else { 0 };
            replicas(held, name, target)
                .saturating_add(more)
                .min(limit(name))
        };
        let mut counts =
            preference::divide_object(context, target, total, hosts, &current, most, domains);
        if context.endpoints.is_backend(target) && !context.is_together(target) {
            let mut required = hosts_needing_endpoint(context, target, held, &shares);
            required.retain(|name| most(name) > 0);
            endpoints::cover(&mut counts, &required);
        }
        keep_unplaced(context, target, total, held, &mut counts);
        for (name, count) in counts {
            room.take(
                &name,
                target,
                count.saturating_sub(replicas(held, &name, target)),
            );
            shares.entry(name).or_default().set(target.clone(), count);
        }
    }
    divide_limits(context, hosts, held, &mut shares);
    assign_tasks(context, held, &mut shares);
    shares
}

/// The objects with replicas: backends of Services first. With spread rules, larger objects come
/// first and so choose the domains.
fn objects_in_order<'a>(
    context: &'a WorkloadContext<'_>,
    domains: &[SpreadDomains],
) -> Vec<(&'a ScaleTarget, u32)> {
    let mut objects: Vec<_> = context.objects().collect();
    if !domains.is_empty() {
        objects.sort_by_key(|(_, total)| Reverse(*total));
    }
    objects.sort_by_key(|(target, _)| context.endpoints.order(target));
    objects
}

/// Leaves the replicas that `counts` lack of `total` on their current hosts, ready or not.
fn keep_unplaced(
    context: &WorkloadContext<'_>,
    target: &ScaleTarget,
    total: u32,
    held: &Shares,
    counts: &mut BTreeMap<MemberName, u32>,
) {
    let mut unplaced = counts.values().copied().fold(total, u32::saturating_sub);
    for (name, count) in &mut *counts {
        let kept = replicas(held, name, target)
            .saturating_sub(*count)
            .min(unplaced);
        *count += kept;
        unplaced -= kept;
    }
    // Never start a smaller second StatefulSet beside the running StatefulSet.
    let largest = counts.values().copied().max();
    if unplaced > 0
        && context.is_together(target)
        && largest < Some(missing::still_running(context, target))
    {
        for (name, count) in counts {
            *count = (*count).min(replicas(held, name, target));
        }
    }
}

/// The hosts to which the workload's Services limit `target`; `None` for all. `shares` has the
/// objects that are divided already.
fn hosts_by_endpoints(
    context: &WorkloadContext<'_>,
    target: &ScaleTarget,
    hosts: &[MemberName],
    held: &Shares,
    shares: &Shares,
) -> Option<BTreeSet<MemberName>> {
    let endpoints = &context.endpoints;
    let anchor = endpoints.anchor()?;
    let usable = || hosts.iter().filter(|name| weight::limit(context, name) > 0);
    let is_running = usable().any(|name| replicas(held, name, target) > 0);
    let is_together = context.is_together(target);
    // A StatefulSet never leaves its volumes for the sake of a Service.
    if is_running && is_together {
        return None;
    }
    if target != anchor {
        return Some(match endpoints.local_anchor() {
            _ if is_together => hosts_of(anchor, shares),
            Some(local_anchor) if local_anchor != target => hosts_of(local_anchor, shares),
            Some(_) | None => endpoints.within_reach(hosts_of(anchor, shares)),
        });
    }
    if is_running || !(is_together || context.counts.of(target) == 1) {
        return None;
    }
    // One host gets the anchor: the host of the volumes, or a host that gateways reach, or else a
    // host with room for all replicas.
    let clients = hosts_of_clients(context, held, shares);
    let is_forwarded = endpoints.local_anchor() != Some(anchor);
    let choices: [&dyn Fn(&&MemberName) -> bool; 3] = [
        &|name| clients.contains(*name),
        &|name| is_forwarded && endpoints.is_callable(name) && context.has_room(name),
        &|name| context.has_room_for_all(name),
    ];
    choices
        .into_iter()
        .map(|accepts| usable().filter(accepts).cloned().collect::<BTreeSet<_>>())
        .find(|hosts| !hosts.is_empty())
}

/// The hosts that must get a replica of the backend `target`.
fn hosts_needing_endpoint(
    context: &WorkloadContext<'_>,
    target: &ScaleTarget,
    held: &Shares,
    shares: &Shares,
) -> BTreeSet<MemberName> {
    let mut hosts = hosts_of_clients(context, held, shares);
    if context.endpoints.is_local_backend(target)
        && let Some(local_anchor) = context.endpoints.local_anchor()
    {
        hosts.extend(hosts_of(local_anchor, shares));
    }
    hosts
}

/// The hosts that need an endpoint of each Service: the hosts of the anchor, and of undivided
/// objects.
fn hosts_of_clients(
    context: &WorkloadContext<'_>,
    held: &Shares,
    shares: &Shares,
) -> BTreeSet<MemberName> {
    let anchor = context.endpoints.anchor();
    let mut hosts = anchor.map_or_default(|it| hosts_of(it, shares));
    for (target, _) in context.counts.iter() {
        if context.is_together(target) {
            hosts.extend(hosts_of(target, held));
        }
    }
    hosts
}

fn hosts_of(target: &ScaleTarget, shares: &Shares) -> BTreeSet<MemberName> {
    let hosts = shares.iter().filter(|(_, share)| share.of(target) > 0);
    hosts.map(|(name, _)| name.clone()).collect()
}

/// Assigns each task (a Job, Pod or other object that cannot be divided) to its current host, or
/// else to the first host that is not away. Each host gets as many parts of a Job as its share
/// counts; the other parts wait.
pub(crate) fn assign_tasks(context: &WorkloadContext<'_>, held: &Shares, shares: &mut Shares) {
    let mut parts = JobParts::of(context, shares);
    let has = |name: &MemberName, task: &ScaleTarget| replicas(held, name, task) > 0;
    let mut tasks: Vec<_> = context.counts.iter().map(|(target, _)| target).collect();
    tasks.retain(|target| target.is_task());
    if !parts.is_empty() {
        // Running parts come first, so that they keep their hosts.
        tasks.sort_by_key(|task| !context.shortlist.iter().any(|name| has(name, task)));
    }
    let is_idle = context.counts.total() == 0;
    for task in tasks {
        let hosts = context.shortlist.iter().filter(|name| {
            if is_idle {
                shares.contains_key(*name)
            } else {
                has_replicas(shares, name) && parts.may_have(name, task)
            }
        });
        let chosen = hosts.min_by_key(|name| {
            let is_new = is_idle && !context.placed.contains_key(*name);
            (!has(name, task), context.view.is_away(name), is_new)
        });
        if let Some(chosen) = chosen {
            parts.give(chosen, task);
        }
        for (name, share) in &mut *shares {
            share.set(task.clone(), u32::from(chosen == Some(name)));
        }
    }
}

/// Divides each autoscaler's `maxReplicas` among the hosts of its target. Each host gets at least
/// its replicas of the target.
pub(crate) fn divide_limits(
    context: &WorkloadContext<'_>,
    hosts: &[MemberName],
    held: &Shares,
    shares: &mut Shares,
) {
    let by_use = context
        .observations
        .and_then(|it| it.limits_by_use.as_ref());
    for autoscaler in context.workload.spec.autoscalers() {
        let target = ScaleTarget::Object(autoscaler.target);
        let limit = ScaleTarget::Limit(autoscaler.id);
        let mut scaling = hosts.to_vec();
        scaling.retain(|name| replicas(shares, name, &target) > 0);
        // Only the headroom above the minimum is divided.
        let total = autoscaler.max.saturating_sub(context.counts.of(&target));
        let most = |name: &MemberName| {
            weight::max(context, name).saturating_sub(replicas(shares, name, &target))
        };
        let mut current = BTreeMap::new();
        for (name, share) in held {
            let moved = by_use.and_then(|limits| limits.most.get(name).copied());
            let headroom = moved
                .unwrap_or_else(|| share.of(&limit))
                .saturating_sub(share.of(&target));
            current.insert(name.clone(), headroom.min(most(name)));
        }
        for (name, headroom) in divide(total, &scaling, &current, most, |name| {
            weight::fixed(context, name)
        }) {
            if let Some(share) = shares.get_mut(&name) {
                share.set(limit.clone(), share.of(&target).saturating_add(headroom));
            }
        }
    }
}

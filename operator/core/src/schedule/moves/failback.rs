//! Moves replicas between healthy members: back to a member that has returned, and to members with
//! too few replicas under `placement.rebalance` or a `min` weight.
//!
//! Donors and receivers divide the donors' replicas again. The receivers start their new replicas
//! as a surge, within its budget. The donors scale down once the receivers are ready.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    desired::{Desired, DesiredShares},
    surge::{SurgeBudget, SurgeStep},
};
use crate::{
    id::MemberName,
    reason::Reason,
    schedule::{
        context::WorkloadContext,
        history::observations::WorkloadObservations,
        share::{
            Shares, division, has_replicas, preference, remaining::RemainingRoom, replicas, spread,
            weight,
        },
    },
    workload::{Division, Rebalance, ScaleTarget, Share},
};

/// Adds the next step of a failback or a rebalance to `desired`. `shares` are the shares without
/// it.
pub(crate) fn add(
    context: &WorkloadContext<'_>,
    shares: &Shares,
    budget: &mut SurgeBudget,
    desired: &mut DesiredShares,
) {
    // Cover for an away member comes first.
    if shares
        .keys()
        .any(|name| has_replicas(shares, name) && context.view.is_away(name))
    {
        return;
    }
    let transfer = Transfer::to_source(context, shares)
        .or_else(|| Transfer::failback(context, shares))
        .or_else(|| Transfer::rebalance(context, shares, budget));
    if let Some(transfer) = transfer {
        budget.note_waits_for_room(true);
        transfer.advance(budget, desired);
    }
}

/// A move of replicas from donors to receivers.
struct Transfer<'a> {
    context: &'a WorkloadContext<'a>,
    /// The shares before the move.
    shares: &'a Shares,
    /// Each receiver, with the most replicas that it may gain.
    receivers: BTreeMap<MemberName, u32>,
    /// Donors and receivers, in the order in which they get replicas.
    hosts: Vec<MemberName>,
    reason: fn(MemberName) -> Reason,
}

impl<'a> Transfer<'a> {
    /// `None` without receivers.
    fn new(
        context: &'a WorkloadContext<'a>,
        shares: &'a Shares,
        receivers: BTreeMap<MemberName, u32>,
        mut hosts: Vec<MemberName>,
        reason: fn(MemberName) -> Reason,
    ) -> Option<Self> {
        hosts.sort_by_cached_key(|name| context.preference(name));
        (!receivers.is_empty()).then_some(Self {
            context,
            shares,
            receivers,
            hosts,
            reason,
        })
    }

    /// From the members that took over replicas to the returned members that had them.
    fn failback(context: &'a WorkloadContext<'a>, shares: &'a Shares) -> Option<Self> {
        let reason = |member| Reason::MemberReturned { member };
        // A member that gets replicas for another reason needs no failback.
        let receivers: BTreeMap<_, _> = started(context, reason)
            .chain(returned(context))
            .filter(|name| may_receive(context, name) && !has_replicas(shares, name))
            .map(|name| (name.clone(), u32::MAX))
            .collect();
        let donors = shares.keys().filter(|name| {
            let replaced = context.placed.get(*name).and_then(|row| row.reason.gone());
            replaced.is_some_and(|it| receivers.contains_key(it))
        });
        let hosts = receivers.keys().chain(donors).cloned().collect();
        Self::new(context, shares, receivers, hosts, reason)
    }

    /// From all other hosts to the source, whose tool runs all replicas there anyway. The source
    /// waits for its failback, unless it has got a replica in another way, as by scaling up.
    fn to_source(context: &'a WorkloadContext<'a>, shares: &'a Shares) -> Option<Self> {
        let source = &context.workload.spec.source.as_ref()?.member;
        let reason = |member| Reason::MemberReturned { member };
        let mut receivers = started(context, reason).chain(returned(context));
        let is_due = has_replicas(shares, source) || receivers.any(|name| name == source);
        let is_allowed =
            context.workload.failback_to(source).is_some() && may_receive(context, source);
        let donors = shares
            .keys()
            .filter(|name| *name != source && has_replicas(shares, name));
        let mut hosts: Vec<_> = donors.cloned().collect();
        if !is_due || !is_allowed || hosts.is_empty() {
            return None;
        }
        hosts.insert(0, source.clone());
        let receivers = [(source.clone(), u32::MAX)].into();
        Self::new(context, shares, receivers, hosts, reason)
    }

    /// From all hosts to the members with clearly fewer replicas than a new division gives them, or
    /// fewer than their `min`.
    fn rebalance(
        context: &'a WorkloadContext<'a>,
        shares: &'a Shares,
        budget: &mut SurgeBudget,
    ) -> Option<Self> {
        let is_even = !context.candidates.needs().has_preferences()
            && !weight::has_bounds(context)
            && shares
                .values()
                .flat_map(Share::iter)
                .all(|(_, count)| count <= 1);
        if !context.workload.rebalances() || is_even {
            return None;
        }
        let reason = |member| Reason::MemberFree { member };
        let started: BTreeSet<_> = started(context, reason)
            .filter(|name| may_receive(context, name))
            .collect();
        let (mut newcomers, full): (BTreeSet<_>, BTreeSet<_>) = context
            .candidates
            .iter()
            .filter(|name| allowance(context, name) > 0 && context.is_unused(name))
            .partition(|name| context.has_room(name));
        budget.note_waits_for_room(!full.is_empty());
        newcomers.extend(&started);
        newcomers.retain(|name| !has_replicas(shares, name));
        // Current hosts win ties, so that as few replicas as possible move.
        let mut hosts: Vec<_> = shares
            .keys()
            .filter(|name| has_replicas(shares, name))
            .chain(newcomers)
            .cloned()
            .collect();

        let unlimited = hosts
            .iter()
            .map(|name| (name.clone(), allowance(context, name)))
            .filter(|(name, most)| {
                started.contains(name) || (may_receive(context, name) && *most > 0)
            })
            .collect();
        let ideal = Self::new(context, shares, unlimited, hosts.clone(), reason)?;
        budget.note_waits_for_room(ideal.is_limited_by_room());
        let mut short = ideal.short_receivers();
        short.retain(|name| !started.contains(name));

        let moves_left = context.observations.and_then(|it| it.moves_left);
        let mut receivers = split_moves(moves_left, &started, short);
        for (name, most) in &mut receivers {
            *most = allowance(context, name).min(*most);
        }
        hosts.retain(|name| has_replicas(shares, name) || receivers.contains_key(name));
        Self::new(context, shares, receivers, hosts, reason)
    }

    /// The shares after the move; `None` if they would break a spread rule that holds now, or leave
    /// a host without a Service.
    fn result(&self) -> Option<Shares> {
        let context = self.context;
        let mut after = self.divide_again();
        let hosts: Vec<MemberName> = after.keys().cloned().collect();
        division::divide_limits(context, &hosts, self.shares, &mut after);
        division::assign_tasks(context, self.shares, &mut after);
        let breaks_spread = spread::violation(context, &after).is_some()
            && spread::violation(context, self.shares).is_none();
        (!breaks_spread && !context.endpoints.rejects(&after)).then_some(after)
    }

    /// Divides the hosts' replicas from scratch. No donor gains a replica.
    fn divide_again(&self) -> Shares {
        let context = self.context;
        let (mut after, mut allowances) = (self.shares.clone(), self.receivers.clone());
        let room = RemainingRoom::new(context);
        for (target, _) in context.objects() {
            let has = |name: &MemberName| replicas(self.shares, name, target);
            let most = |name: &MemberName| match allowances.get(name) {
                Some(allowance) => {
                    let more = room.holds(name, target).min(*allowance);
                    let grown = context.placed_on(name, target).saturating_add(more);
                    // Replicas that already exceed the limit fit nowhere else.
                    grown.min(weight::limit(context, name)).max(has(name))
                }
                None => has(name),
            };
            let mut hosts = self.hosts.clone();
            if context.is_together(target) {
                // The current host of an undivided object wins ties.
                hosts.sort_by_cached_key(|it| (context.preference(it), has(it) == 0));
            }
            let (total, none) = (self.pool(target), BTreeMap::new());
            let counts =
                preference::divide_object(context, target, total, &hosts, &none, most, &[]);
            for (name, count) in counts {
                let gained = count.saturating_sub(context.placed_on(&name, target));
                room.take(&name, target, gained);
                if let Some(left) = allowances.get_mut(&name).filter(|it| **it < u32::MAX) {
                    *left = left.saturating_sub(gained);
                }
                after.entry(name).or_default().set(target.clone(), count);
            }
        }
        after
    }

    /// The receivers for which a new division is worth a move, in the order in which they get
    /// replicas.
    fn short_receivers(&self) -> Vec<MemberName> {
        let (ideal, empty) = (self.divide_again(), Share::default());
        let short = self.hosts.iter().filter(|name| {
            let [has, fair] = [self.shares, &ideal].map(|all| all.get(*name).unwrap_or(&empty));
            // Weights by capacity change all the time, so they move replicas only to new hosts.
            let is_steady = has.total() == 0 || self.context.rules().divide != Division::ByCapacity;
            let is_below_min =
                fair.total() > has.total() && weight::below_min(self.context, name) > 0;
            self.receivers.contains_key(*name)
                && (is_below_min || (is_steady && is_far_below(has, fair)))
        });
        short.cloned().collect()
    }

    /// The replicas of `target` on all hosts of the transfer.
    fn pool(&self, target: &ScaleTarget) -> u32 {
        self.hosts
            .iter()
            .map(|name| replicas(self.shares, name, target))
            .sum()
    }

    /// Whether any receiver lacks room for the whole pool.
    fn is_limited_by_room(&self) -> bool {
        let room = RemainingRoom::new(self.context);
        let mut objects = self.context.objects();
        objects.any(|(target, _)| {
            let pool = self.pool(target);
            self.receivers
                .keys()
                .any(|name| room.holds(name, target) < pool)
        })
    }

    /// Starts the receivers' surge or, once it is ready, applies the final shares.
    fn advance(&self, budget: &mut SurgeBudget, desired: &mut DesiredShares) -> Option<()> {
        let (context, after) = (self.context, self.result()?);
        let steps: BTreeMap<_, _> = self
            .receivers
            .keys()
            .filter_map(|name| {
                Some((
                    name,
                    SurgeStep::between(self.shares.get(name), after.get(name)?)?,
                ))
            })
            .collect();
        let first = *steps.keys().next()?;
        let changed = after
            .iter()
            .filter(|(name, share)| self.shares.get(*name) != Some(share));
        let placed = |name| context.placed.get(name).map(|row| &row.share);
        let is_ready = steps.iter().all(|(name, step)| {
            placed(*name) == Some(&step.share) && context.view.is_reported_ready(context.key, name)
        });
        if is_ready {
            for (name, share) in changed {
                let receiver = if self.receivers.contains_key(name) {
                    name
                } else {
                    first
                };
                let mut last = Desired::stop((self.reason)(receiver.clone()));
                last.share = Some(share.clone()).filter(|share| share.total() > 0);
                desired.insert(name.clone(), last);
            }
            return Some(());
        }
        let new_replicas = steps.iter().map(|(name, step)| {
            step.share
                .total()
                .saturating_sub(placed(*name).map_or(0, Share::total))
        });
        if budget.spend(new_replicas.sum(), false) {
            let mut donors: BTreeSet<_> = changed.map(|(name, _)| name.clone()).collect();
            donors.retain(|name| !self.receivers.contains_key(name));
            for (name, SurgeStep { share, extra }) in steps {
                let reason = (self.reason)(name.clone());
                desired.insert(
                    name.clone(),
                    Desired::surge(share, extra, donors.clone(), reason),
                );
            }
        }
        Some(())
    }
}

/// The replicas that a member may gain by a rebalance. There is no limit on request, or under
/// `placement.rebalance` once the member has been healthy for long enough. Otherwise a healthy
/// member gets only the replicas that it lacks of its `min`.
fn allowance(context: &WorkloadContext<'_>, name: &MemberName) -> u32 {
    let is_requested = context
        .observations
        .is_some_and(|it| it.rebalance_requested);
    let is_settled = context.view.soft.observations.settled().contains(name);
    if is_requested || (is_settled && context.rules().rebalance == Rebalance::WhenUneven) {
        u32::MAX
    } else if is_settled {
        weight::below_min(context, name)
    } else {
        0
    }
}

/// The receivers whose surge for this reason is placed already.
fn started<'a>(
    context: &'a WorkloadContext<'_>,
    reason: fn(MemberName) -> Reason,
) -> impl Iterator<Item = &'a MemberName> {
    context
        .placed
        .iter()
        .filter(move |(name, row)| row.surge.is_some() && row.reason == reason((*name).clone()))
        .map(|(name, _)| name)
}

/// The members whose failback is due and has not started.
fn returned<'a>(context: &'a WorkloadContext<'_>) -> impl Iterator<Item = &'a MemberName> {
    context
        .observations
        .into_iter()
        .flat_map(WorkloadObservations::returned)
        .filter(|name| !context.placed.contains_key(*name))
}

fn may_receive(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    context.view.is_available(name) && context.may_host(name)
}

/// Whether a share is empty, or lacks two replicas and a tenth of its `fair` share. Two even
/// divisions may differ by one replica.
fn is_far_below(has: &Share, fair: &Share) -> bool {
    let is_new = has.total() == 0;
    let mut objects = fair.iter().filter(|(target, _)| target.has_replicas());
    objects.any(|(target, count)| {
        let lacks = count.saturating_sub(has.of(target));
        (is_new && lacks > 0) || (lacks > 1 && lacks.saturating_mul(10) >= count)
    })
}

/// Splits the moves that `movesPerHour` still allows among the `short` members. Started receivers
/// keep their surge and gain no more.
fn split_moves(
    moves_left: Option<u32>,
    started: &BTreeSet<&MemberName>,
    mut short: Vec<MemberName>,
) -> BTreeMap<MemberName, u32> {
    let (mut for_started, mut for_short) = (u32::MAX, u32::MAX);
    if let Some(moves) = moves_left {
        short.truncate(usize::try_from(moves).unwrap_or(usize::MAX));
        for_started = 0;
        for_short = moves / u32::try_from(short.len()).unwrap_or(u32::MAX).max(1);
    }
    let kept = started.iter().map(|name| ((*name).clone(), for_started));
    kept.chain(short.into_iter().map(|name| (name, for_short)))
        .collect()
}

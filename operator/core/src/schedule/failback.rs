//! What members get of what others run: those that are back get their part again, and with `placement.rebalance` or a `min` those that have
//! too little get a part. It becomes ready there first, and then leaves the others.
//!
//! Givers and takers divide among them what the givers have. As long as the takers are not ready with their part, that is in addition,
//! within the budget for it.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    case::Case,
    observations::About,
    select,
    spare::Spare,
    surge::Budget,
    wish::{Wish, Wishes},
};
use crate::{
    id::MemberName,
    reason::Reason,
    state::Surge,
    workload::{Rebalance, ScaleTarget, Share},
};

/// Adds to the wishes what takers should run, and what those should that run it by `shares`.
pub(super) fn add(
    case: &Case<'_>,
    shares: &BTreeMap<MemberName, Share>,
    budget: &mut Budget,
    wishes: &mut Wishes,
) {
    // What stands in for somebody who is away comes first.
    let has_part = |share: &Share| share.total() > 0;
    let mut hosts = shares.iter().filter(|(_, share)| has_part(share));
    if hosts.any(|(name, _)| case.heard.is_away(name)) {
        return;
    }
    let exchange = Exchange::with_returned(case, shares);
    let Some(exchange) = exchange.or_else(|| Exchange::with_free(case, shares, budget)) else {
        return;
    };
    budget.note_crowded(true);
    if let Some(after) = exchange.after(case, shares) {
        exchange.wish(case, shares, &after, budget, wishes);
    }
}

impl Case<'_> {
    /// How many replicas of others a member may take over now. `placement.rebalance` lets it have any number once it has been well for
    /// long enough, or its owner asked for it; without that, it gets what it lacks of its least.
    pub(super) fn may_take(&self, name: &MemberName) -> u32 {
        let is_requested = self.observations.is_some_and(|it| it.rebalance_requested);
        let is_settled = self.settled.contains(name);
        let is_allowed = self.workload.spec.placement.rebalance == Rebalance::WhenUneven;
        if is_requested || (is_settled && is_allowed) {
            u32::MAX
        } else if is_settled {
            self.lacks(name)
        } else {
            0
        }
    }

    /// The members that have nothing of it, may host it and have been well for long enough; and whether one of them has no room.
    pub(super) fn free(&self) -> (Vec<MemberName>, bool) {
        let free = self.candidates.iter().filter(|name| {
            self.may_take(name) > 0 && !self.placed.contains_key(*name) && !self.rules_out(name)
        });
        let (free, full): (Vec<_>, Vec<_>) = free.cloned().partition(|name| self.has_room(name));
        (free, !full.is_empty())
    }
}

/// Who gives what to whom.
struct Exchange {
    /// Who gets some, with the most that it gets in addition to what it has.
    takers: BTreeMap<MemberName, u32>,
    /// All of them, in the order in which they get replicas.
    hosts: Vec<MemberName>,
    why: fn(MemberName) -> Reason,
}

impl Exchange {
    /// Those that are back, or about to get their part, and those that took it over.
    fn with_returned(case: &Case<'_>, shares: &BTreeMap<MemberName, Share>) -> Option<Self> {
        let why = |member| Reason::MemberReturned { member };
        let has_part = |name: &MemberName| shares.get(name).is_some_and(|it| it.total() > 0);
        let back = case.observations.into_iter().flat_map(About::back);
        let back = back.filter(|name| !case.placed.contains_key(*name));
        // One that has a part anyway, because something else changed, is not waited for.
        let takers = begun(case, why).chain(back);
        let takers = takers.filter(|name| takes(case, name) && !has_part(name));
        let takers: BTreeMap<_, _> = takers.map(|name| (name.clone(), u32::MAX)).collect();
        let gives = |name: &&MemberName| {
            let row = case.placed.get(*name);
            let gone = row.and_then(|row| row.reason.gone());
            gone.is_some_and(|gone| takers.contains_key(gone))
        };
        let givers = shares.keys().filter(gives);
        let hosts = takers.keys().chain(givers).cloned().collect();
        Self::new(case, takers, hosts, why)
    }

    /// With `placement.rebalance`: those that have less than a new division would give them, and all that run it. Without: only those that
    /// have less than their least.
    fn with_free(
        case: &Case<'_>,
        shares: &BTreeMap<MemberName, Share>,
        budget: &mut Budget,
    ) -> Option<Self> {
        let has_several = |share: &Share| share.iter().any(|(_, count)| count > 1);
        let is_even =
            !case.has_preferences() && !case.has_bounds() && !shares.values().any(has_several);
        if !case.workload.rebalances() || is_even {
            return None;
        }
        let why = |member| Reason::MemberFree { member };
        let begun = begun(case, why).filter(|name| takes(case, name));
        let begun: BTreeSet<_> = begun.cloned().collect();
        let (free, is_full) = case.free();
        budget.note_crowded(is_full);
        let runs = |name: &MemberName| shares.get(name).is_some_and(|it| it.total() > 0);
        let others: BTreeSet<_> = begun.iter().chain(&free).collect();
        let others = others.into_iter().filter(|name| !runs(name));
        // Of equals, those that run it come first: no more moves than has to.
        let hosts = shares.keys().filter(|name| runs(name)).chain(others);
        let hosts: Vec<MemberName> = hosts.cloned().collect();
        let takes = |name: &&MemberName| {
            begun.contains(*name) || (takes(case, name) && case.may_take(name) > 0)
        };
        let takers = hosts.iter().filter(takes);
        let takers = takers.map(|name| (name.clone(), case.may_take(name)));
        let takers = takers.collect();
        let anew = Self::new(case, takers, hosts.clone(), why)?;
        budget.note_crowded(anew.is_bound(case, shares));
        let mut short = anew.short(case, shares);
        short.retain(|name| !begun.contains(name));
        let mut takers = allowed(case.moves_left(), &begun, short);
        for (name, most) in &mut takers {
            *most = case.may_take(name).min(*most);
        }
        let hosts = hosts.into_iter();
        let hosts = hosts.filter(|name| runs(name) || takers.contains_key(name));
        Self::new(case, takers.clone(), hosts.collect(), why)
    }

    fn new(
        case: &Case<'_>,
        takers: BTreeMap<MemberName, u32>,
        mut hosts: Vec<MemberName>,
        why: fn(MemberName) -> Reason,
    ) -> Option<Self> {
        hosts.sort_by_cached_key(|name| case.preference(name));
        (!takers.is_empty()).then_some(Self { takers, hosts, why })
    }

    /// What all of them run in the end; `None` if that would break a rule that holds now.
    fn after(
        &self,
        case: &Case<'_>,
        shares: &BTreeMap<MemberName, Share>,
    ) -> Option<BTreeMap<MemberName, Share>> {
        let mut after = self.divided(case, shares);
        let all: Vec<MemberName> = after.keys().cloned().collect();
        select::divide_limits(case, &all, shares, &mut after);
        select::give_tasks(case, shares, &mut after);
        let breaks = case.broken_rule(&after).is_some() && case.broken_rule(shares).is_none();
        (!breaks && !case.endpoints.rejects(&after)).then_some(after)
    }

    /// What all of them have if it is divided anew, and who gives gets no more.
    fn divided(
        &self,
        case: &Case<'_>,
        shares: &BTreeMap<MemberName, Share>,
    ) -> BTreeMap<MemberName, Share> {
        let (mut after, mut left) = (shares.clone(), self.takers.clone());
        let rooms = Spare::default();
        let objects = case.counts.iter().map(|(target, _)| target);
        for target in objects.filter(|target| target.has_replicas()) {
            let has = |name: &MemberName| shares.get(name).map_or(0, |share| share.of(target));
            let pool = self.pool(shares, target);
            let held =
                |name: &MemberName| case.placed.get(name).map_or(0, |row| row.share.of(target));
            let most = |name: &MemberName| match left.get(name) {
                Some(left) => {
                    let more = rooms.holds(case, name, target).min(*left);
                    let most = held(name).saturating_add(more).min(case.limit(name));
                    // What is more than its limit already fits nowhere else.
                    most.max(has(name))
                }
                None => has(name),
            };
            let mut hosts = self.hosts.clone();
            if case.is_together(target) {
                // Of equals, who has all of it keeps it.
                hosts.sort_by_cached_key(|name| (case.preference(name), has(name) == 0));
            }
            let none = BTreeMap::new();
            let divided = case.divide((target, pool), &hosts, &none, most, &[]);
            for (name, replicas) in divided {
                let more = replicas.saturating_sub(held(&name));
                rooms.take(case, &name, target, more);
                if let Some(left) = left.get_mut(&name).filter(|left| **left < u32::MAX) {
                    *left = left.saturating_sub(more);
                }
                let share = after.entry(name).or_default();
                share.set(target.clone(), replicas);
            }
        }
        after
    }

    /// The takers that have much less than a new division gives them, in the order in which they get replicas.
    fn short(&self, case: &Case<'_>, shares: &BTreeMap<MemberName, Share>) -> Vec<MemberName> {
        let (anew, nothing) = (self.divided(case, shares), Share::default());
        let short = self.hosts.iter().filter(|name| {
            let [has, fair] = [shares, &anew].map(|all| all.get(*name).unwrap_or(&nothing));
            // How much room there is changes all the time.
            let is_steady = has.total() == 0 || !case.by_capacity();
            let lacks_least = fair.total() > has.total() && case.lacks(name) > 0;
            let is_short = lacks_least || (is_steady && is_short(has, fair));
            self.takers.contains_key(*name) && is_short
        });
        short.cloned().collect()
    }

    /// How many replicas of `target` all hosts have.
    fn pool(&self, shares: &BTreeMap<MemberName, Share>, target: &ScaleTarget) -> u32 {
        let shares = self.hosts.iter().filter_map(|name| shares.get(name));
        shares.map(|share| share.of(target)).sum()
    }

    /// Whether any taker has no room for all of what the hosts run.
    fn is_bound(&self, case: &Case<'_>, shares: &BTreeMap<MemberName, Share>) -> bool {
        let rooms = Spare::default();
        let objects = case.counts.iter().map(|(target, _)| target);
        let mut objects = objects.filter(|target| target.has_replicas());
        objects.any(|target| {
            let pool = self.pool(shares, target);
            let mut takers = self.takers.keys();
            takers.any(|name| rooms.holds(case, name, target) < pool)
        })
    }

    /// Wishes for what is between `shares` and `after`: the takers' part in addition, or all of it once that is ready.
    fn wish(
        &self,
        case: &Case<'_>,
        shares: &BTreeMap<MemberName, Share>,
        after: &BTreeMap<MemberName, Share>,
        budget: &mut Budget,
        wishes: &mut Wishes,
    ) {
        let taking = self.takers.keys().filter_map(|name| {
            let meanwhile = Meanwhile::of(shares.get(name), after.get(name)?);
            (meanwhile.surge.total() > 0).then_some((name, meanwhile))
        });
        let taking: BTreeMap<_, _> = taking.collect();
        let Some(first) = taking.keys().next() else {
            return;
        };
        let changed = after
            .iter()
            .filter(|(name, share)| shares.get(*name) != Some(share));
        let is_ready = |(name, meanwhile): (&&MemberName, &Meanwhile)| {
            let row = case.placed.get(*name);
            row.is_some_and(|row| row.share == meanwhile.share && case.is_reported_ready(name, row))
        };
        if taking.iter().all(is_ready) {
            for (name, share) in changed {
                let is_taker = self.takers.contains_key(name);
                let wish = Wish {
                    share: Some(share.clone()).filter(|share| share.total() > 0),
                    surge: None,
                    reason: (self.why)(if is_taker { name } else { *first }.clone()),
                };
                wishes.insert(name.clone(), wish);
            }
            return;
        }
        let held = |name: &MemberName| case.placed.get(name).map_or(0, |row| row.share.total());
        let more = |(name, meanwhile): (&&MemberName, &Meanwhile)| {
            meanwhile.share.total().saturating_sub(held(name))
        };
        if budget.take(taking.iter().map(more).sum(), false) {
            let givers = changed.map(|(name, _)| name);
            let givers = givers.filter(|name| !self.takers.contains_key(*name));
            self.begin(taking, &givers.cloned().collect(), wishes);
        }
    }

    /// Wishes for the takers' part in addition to what `givers` have.
    fn begin(
        &self,
        taking: BTreeMap<&MemberName, Meanwhile>,
        givers: &BTreeSet<MemberName>,
        wishes: &mut Wishes,
    ) {
        for (name, Meanwhile { share, surge }) in taking {
            let surge = Surge {
                share: surge,
                covers: givers.clone(),
            };
            let wish = Wish {
                share: Some(share),
                surge: Some(surge),
                reason: (self.why)(name.clone()),
            };
            wishes.insert(name.clone(), wish);
        }
    }
}

/// What a taker runs until the others give theirs up.
struct Meanwhile {
    share: Share,
    /// What of it is in addition.
    surge: Share,
}

impl Meanwhile {
    /// No less than `before`; and what cannot be divided stays where it is.
    fn of(before: Option<&Share>, after: &Share) -> Self {
        let before = before.cloned().unwrap_or_default();
        let mut share = after.at_least(&before);
        share.keep_tasks(&before);
        let surge = share.without(&before);
        Self { share, surge }
    }
}

/// The members that have begun to take some for this reason.
fn begun<'a>(
    case: &'a Case<'_>,
    why: fn(MemberName) -> Reason,
) -> impl Iterator<Item = &'a MemberName> {
    let begun = case.placed.iter().filter(move |(name, row)| {
        let is_own = row.reason == why((*name).clone());
        is_own && row.surge.is_some()
    });
    begun.map(|(name, _)| name)
}

/// Whether a member may take some now.
fn takes(case: &Case<'_>, name: &MemberName) -> bool {
    let is_there = !case.heard.is_away(name) && !case.heard.unheard.contains(name);
    is_there && case.may_host(name)
}

/// Whether a member that `has` this is to get more if `fair` is what a new division gives it: if it has nothing, or lacks two replicas
/// and a tenth. A new division of what is even already may differ by one.
fn is_short(has: &Share, fair: &Share) -> bool {
    let is_new = has.total() == 0;
    let mut objects = fair.iter().filter(|(target, _)| target.has_replicas());
    objects.any(|(target, fair)| {
        let lacks = fair.saturating_sub(has.of(target));
        (is_new && lacks > 0) || (lacks > 1 && lacks.saturating_mul(10) >= fair)
    })
}

/// Those that get some if only so many replicas may move, each with its part of that. Those that have begun get no more, but keep it.
fn allowed(
    moves: Option<u32>,
    begun: &BTreeSet<MemberName>,
    mut short: Vec<MemberName>,
) -> BTreeMap<MemberName, u32> {
    let (of_begun, of_short) = match moves {
        None => (u32::MAX, u32::MAX),
        Some(moves) => {
            short.truncate(usize::try_from(moves).unwrap_or(usize::MAX));
            let takers = u32::try_from(short.len()).unwrap_or(u32::MAX);
            (0, moves / takers.max(1))
        }
    };
    let begun = begun.iter().map(|name| (name.clone(), of_begun));
    let short = short.into_iter().map(|name| (name, of_short));
    begun.chain(short).collect()
}

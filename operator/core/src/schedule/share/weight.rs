//! The rules of `placement.weights`: each member's relative weight, minimum and maximum.

use std::collections::BTreeMap;

use super::{Shares, remaining::RemainingRoom, replicas};
use crate::{
    id::MemberName,
    schedule::{context::WorkloadContext, divide::divide},
    workload::{Division, MAX_WEIGHT, ScaleTarget, Share, Weight},
};

fn rule<'a>(context: &WorkloadContext<'a>, name: &MemberName) -> Option<&'a Weight> {
    context
        .workload
        .weight_rule(name, context.view.member(name)?)
}

/// A member's weight by its rule; 1 without a rule.
pub(crate) fn fixed(context: &WorkloadContext<'_>, name: &MemberName) -> u32 {
    rule(context, name).and_then(|it| it.weight).unwrap_or(1)
}

/// The replicas of each object that a member gets before other members exceed their minimum.
pub(crate) fn min(context: &WorkloadContext<'_>, name: &MemberName) -> u32 {
    rule(context, name).and_then(|it| it.min).unwrap_or(0)
}

/// The most replicas of each object that a member may have.
pub(crate) fn max(context: &WorkloadContext<'_>, name: &MemberName) -> u32 {
    rule(context, name)
        .and_then(|it| it.max)
        .unwrap_or(u32::MAX)
}

/// The maximum, lowered to the number of replicas that the member keeps ready if it has failed with
/// more.
pub(crate) fn limit(context: &WorkloadContext<'_>, name: &MemberName) -> u32 {
    let ready = context.observations.and_then(|it| it.limit_of(name));
    ready
        .map_or(u32::MAX, |(most, _)| most)
        .min(max(context, name))
}

pub(crate) fn is_at_max(context: &WorkloadContext<'_>, name: &MemberName, share: &Share) -> bool {
    let most = max(context, name);
    share.iter().any(|(_, count)| count >= most)
}

/// Whether any rule has a minimum or a maximum.
pub(crate) fn has_bounds(context: &WorkloadContext<'_>) -> bool {
    let mut rules = context.rules().weights.iter();
    rules.any(|rule| rule.min.is_some() || rule.max.is_some())
}

/// The weight of each of `hosts` for the replicas of `target`, by `placement.divide`.
pub(crate) fn of_hosts(
    context: &WorkloadContext<'_>,
    target: &ScaleTarget,
    hosts: &[MemberName],
) -> impl Fn(&MemberName) -> u32 {
    // Placed replicas count as capacity. Otherwise replicas would move to a member that is no
    // larger, and back.
    let capacity = move |name: &MemberName| {
        let free = RemainingRoom::new(context).holds(name, target);
        context.placed_on(name, target).saturating_add(free)
    };
    let division = context.rules().divide;
    let mut largest = 1;
    if division == Division::ByCapacity {
        // A member that is never full weighs as much as the largest other member.
        largest = hosts
            .iter()
            .map(capacity)
            .filter(|it| *it < u32::MAX)
            .fold(1, u32::max);
    }
    move |name| match division {
        Division::ByCapacity => scaled(capacity(name), largest),
        Division::ByPreference => {
            let score = context.candidates.needs().score(&context.preference(name));
            u32::try_from(score.unwrap_or(0)).map_or(MAX_WEIGHT, |it| it.clamp(1, MAX_WEIGHT))
        }
        Division::Evenly => fixed(context, name),
    }
}

/// The replicas that a member lacks of its minimum, summed over all divided objects.
pub(crate) fn below_min(context: &WorkloadContext<'_>, name: &MemberName) -> u32 {
    let least = min(context, name);
    context
        .divided_objects()
        .map(|(target, total)| {
            least
                .min(total)
                .saturating_sub(context.placed_on(name, target))
        })
        .fold(0, u32::saturating_add)
}

/// The status message about a member that stays below its minimum while another member exceeds its
/// own.
pub(crate) fn violation(context: &WorkloadContext<'_>, shares: &Shares) -> Option<String> {
    if !has_bounds(context) {
        return None;
    }
    let settled = context.view.soft.observations.settled();
    // A new member gets its share only once it has been healthy for a while.
    let is_due = |name: &MemberName| {
        (!context.workload.rebalances() || settled.contains(name))
            && !context.view.is_away(name)
            && context.may_host(name)
    };
    context.divided_objects().find_map(|(target, _)| {
        let has = |name: &MemberName| replicas(shares, name, target);
        if !shares.keys().any(|name| has(name) > min(context, name)) {
            return None;
        }
        let short = context
            .candidates
            .iter()
            .find(|name| has(name) < min(context, name) && is_due(name))?;
        let (count, least) = (has(short), min(context, short));
        Some(format!(
            "{short} has {count}, and `placement.weights` asks for at least {least} there"
        ))
    })
}

/// The weight of a host with room for `most`, where that of one with room for `largest` is
/// [`MAX_WEIGHT`].
fn scaled(most: u32, largest: u32) -> u32 {
    let weight = u64::from(most.min(largest)) * u64::from(MAX_WEIGHT) / u64::from(largest);
    u32::try_from(weight).unwrap_or(MAX_WEIGHT).max(1)
}

/// Divides `total` with `divide_freely`, which gets the number, the hosts and their current
/// replicas. Hosts below their `least` gain first, and hosts above it lose first. If `total` is
/// less than these minimums, all hosts lose as if there were none. Only the difference to `total`
/// moves, as with [`divide`].
pub(crate) fn at_least<K: Ord + Clone>(
    total: u32,
    hosts: &[K],
    current: &BTreeMap<K, u32>,
    least: impl Fn(&K) -> u32,
    divide_freely: impl Fn(u32, &[K], &BTreeMap<K, u32>) -> BTreeMap<K, u32>,
) -> BTreeMap<K, u32> {
    let sum = |of: &dyn Fn(&K) -> u32| hosts.iter().map(of).fold(0, u32::saturating_add);
    let has = |host: &K| current.get(host).copied().unwrap_or(0);
    let raised = if sum(&has) < total {
        divide(
            total,
            hosts,
            current,
            |host| has(host).max(least(host)),
            |_| 1,
        )
    } else {
        current.clone()
    };
    let floor = |host: &K| least(host).min(raised.get(host).copied().unwrap_or(0));
    if sum(&floor) > total {
        return divide_freely(total, hosts, &raised);
    }
    let (mut open, mut left, mut shares) = (hosts.to_vec(), total, BTreeMap::new());
    loop {
        let divided = divide_freely(left, &open, &raised);
        let is_short = |host: &K| divided.get(host).copied().unwrap_or(0) < floor(host);
        let (short, others): (Vec<K>, Vec<K>) = open.into_iter().partition(is_short);
        if short.is_empty() {
            shares.extend(divided);
            return shares;
        }
        // These hosts keep their minimum, and the other hosts lose more instead.
        for host in short {
            left -= floor(&host);
            shares.insert(host.clone(), floor(&host));
        }
        open = others;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Hosts with what they have and their least.
    fn divided(total: u32, hosts: &[(u32, u32)]) -> Vec<u32> {
        let names: Vec<usize> = (0..hosts.len()).collect();
        let current = names.iter().map(|host| (*host, hosts[*host].0)).collect();
        let least = |host: &usize| hosts[*host].1;
        let freely = |total, hosts: &[usize], current: &_| {
            divide(total, hosts, current, |_| u32::MAX, |_| 1)
        };
        at_least(total, &names, &current, least, freely)
            .into_values()
            .collect()
    }

    #[test]
    fn a_host_gets_its_least_first_and_gives_it_up_last() {
        assert_eq!(divided(6, &[(0, 4), (0, 0), (0, 0)]), [4, 1, 1]);
        assert_eq!(divided(9, &[(0, 1), (0, 0), (0, 0)]), [3, 3, 3]);
        assert_eq!(divided(3, &[(0, 2), (0, 2)]), [2, 1]);
        // Nothing moves for it; what is new goes there.
        assert_eq!(divided(6, &[(0, 2), (6, 0)]), [0, 6]);
        assert_eq!(divided(7, &[(0, 2), (6, 0)]), [1, 6]);
        // Excess replicas leave the other members first, until too few replicas are left for all
        // minimums.
        assert_eq!(divided(4, &[(3, 3), (3, 0)]), [3, 1]);
        assert_eq!(divided(2, &[(3, 3), (3, 0)]), [1, 1]);
    }

    proptest! {
        #[test]
        fn only_the_difference_moves_and_never_below_the_least_while_others_have_more(
            total in 0_u32..100,
            hosts in prop::collection::vec((0_u32..12, 0_u32..12), 1..9),
        ) {
            let shares = divided(total, &hosts);
            prop_assert_eq!(shares.iter().sum::<u32>(), total);
            let held: u32 = hosts.iter().map(|(held, _)| held).sum();
            let moved: u32 = shares.iter().zip(&hosts).map(|(share, (held, _))| share.abs_diff(*held)).sum();
            prop_assert_eq!(moved, held.abs_diff(total));
            let enough = hosts.iter().map(|(held, least)| least.min(held)).sum::<u32>() <= total;
            for (share, (held, least)) in shares.iter().zip(&hosts) {
                prop_assert!(!enough || share >= least.min(held));
            }
            // While one is below its least, nobody gets anything beyond its own.
            let is_short = shares.iter().zip(&hosts).any(|(share, (_, least))| share < least);
            for (share, (held, least)) in shares.iter().zip(&hosts) {
                prop_assert!(!is_short || share <= held || share <= least);
            }
        }
    }
}

//! Fills the members that a workload prefers before the other members.
//!
//! Members of equal rank form a tier. New replicas go to the first tier with room, evenly within
//! it. Surplus replicas leave the last tier. No other replica moves.

use std::collections::BTreeMap;

use super::{
    spread::{self, SpreadDomains},
    weight,
};
use crate::{
    id::MemberName,
    schedule::{
        context::WorkloadContext,
        divide::{divide, together},
    },
    workload::{Division, ScaleTarget},
};

/// Divides the `total` replicas of `target` among `hosts`, which come best first, by weights,
/// preferences and spread rules. Other arguments and the result are as for [`divide`].
pub(crate) fn divide_object(
    context: &WorkloadContext<'_>,
    target: &ScaleTarget,
    total: u32,
    hosts: &[MemberName],
    current: &BTreeMap<MemberName, u32>,
    most: impl Fn(&MemberName) -> u32,
    domains: &[SpreadDomains],
) -> BTreeMap<MemberName, u32> {
    if context.is_together(target) {
        return together(total, hosts, current, most);
    }
    let without_min = |total, hosts: &[_], current: &_| {
        divide_by_tiers(context, target, total, hosts, current, &most, domains)
    };
    if !weight::has_bounds(context) {
        return without_min(total, hosts, current);
    }
    let least = |name: &MemberName| weight::min(context, name).min(most(name));
    weight::at_least(total, hosts, current, least, without_min)
}

fn divide_by_tiers(
    context: &WorkloadContext<'_>,
    target: &ScaleTarget,
    total: u32,
    hosts: &[MemberName],
    current: &BTreeMap<MemberName, u32>,
    most: &dyn Fn(&MemberName) -> u32,
    domains: &[SpreadDomains],
) -> BTreeMap<MemberName, u32> {
    let weights = weight::of_hosts(context, target, hosts);
    let within_tiers = |current: &_, most: &dyn Fn(&MemberName) -> u32| match domains {
        [] => divide(total, hosts, current, most, &weights),
        _ => spread::divide_over_domains(total, hosts, current, most, domains),
    };
    if !context.candidates.needs().has_preferences()
        || context.rules().divide == Division::ByPreference
    {
        return within_tiers(current, most);
    }
    let mut by_rank: BTreeMap<Vec<u64>, Vec<MemberName>> = BTreeMap::new();
    for name in hosts {
        by_rank
            .entry(context.preference(name))
            .or_default()
            .push(name.clone());
    }
    Tiers::new(by_rank.into_values(), current, most, &weights).divide(
        total,
        within_tiers,
        |shares| spread::is_complete(total, hosts, shares, domains),
    )
}

/// One host of a tier.
struct Host<K> {
    name: K,
    tier: usize,
    held: u32,
    most: u32,
    weight: u32,
}

/// Hosts, the best tiers first.
struct Tiers<K>(Vec<Host<K>>);

impl<K: Ord + Clone> Tiers<K> {
    fn new(
        tiers: impl Iterator<Item = Vec<K>>,
        current: &BTreeMap<K, u32>,
        most: impl Fn(&K) -> u32,
        weight: impl Fn(&K) -> u32,
    ) -> Self {
        let hosts = tiers.enumerate().flat_map(|(tier, names)| {
            let names = names.into_iter();
            names.map(move |name| (tier, name))
        });
        let hosts = hosts.map(|(tier, name)| Host {
            held: current.get(&name).copied().unwrap_or(0),
            most: most(&name),
            weight: weight(&name),
            name,
            tier,
        });
        Self(hosts.collect())
    }

    /// Divides `total` with `divide`, which gets each host's current and maximum replicas. Opens
    /// later tiers until the result `is_complete`, twice as many each time, so that unsatisfiable
    /// rules cost little.
    fn divide(
        mut self,
        total: u32,
        divide: impl Fn(&BTreeMap<K, u32>, &dyn Fn(&K) -> u32) -> BTreeMap<K, u32>,
        is_complete: impl Fn(&BTreeMap<K, u32>) -> bool,
    ) -> BTreeMap<K, u32> {
        let held = self.0.iter().map(|host| host.held);
        let held = held.fold(0, u32::saturating_add);
        self.take(held.saturating_sub(total));
        let (mut open, mut more) = (self.fill(total.saturating_sub(held)), 1);
        let last = self.0.last().map_or(0, |host| host.tier);
        loop {
            let names = || self.0.iter().map(|host| host.name.clone());
            let held = self.0.iter().map(|host| host.held);
            let most = self.0.iter().map(|host| {
                if host.tier <= open {
                    host.most
                } else {
                    host.held
                }
            });
            let held = names().zip(held).collect();
            let most: BTreeMap<K, u32> = names().zip(most).collect();
            let shares = divide(&held, &|name| most.get(name).copied().unwrap_or(0));
            if open >= last || is_complete(&shares) {
                return shares;
            }
            for host in &mut self.0 {
                host.held = shares.get(&host.name).copied().unwrap_or(0);
            }
            open += more;
            more *= 2;
        }
    }

    /// Takes `surplus` replicas out of the last tiers that have any.
    fn take(&mut self, mut surplus: u32) {
        for tier in self
            .0
            .chunk_by_mut(|one, other| one.tier == other.tier)
            .rev()
        {
            let held = tier.iter().map(|host| host.held);
            let held = held.fold(0, u32::saturating_add);
            let taken = held.min(surplus);
            if taken == 0 {
                continue;
            }
            let hosts: Vec<usize> = (0..tier.len()).collect();
            let current = hosts.iter().map(|host| (*host, tier[*host].held));
            let weight = |host: &usize| tier[*host].weight;
            let shares = divide(
                held - taken,
                &hosts,
                &current.collect(),
                |_| u32::MAX,
                weight,
            );
            for (host, share) in shares {
                tier[host].held = share;
            }
            surplus -= taken;
        }
    }

    /// Fills the first tiers as long as the `missing` replicas need all their room. Returns the
    /// next tier.
    fn fill(&mut self, mut missing: u32) -> usize {
        let mut next = 0;
        for tier in self.0.chunk_by_mut(|one, other| one.tier == other.tier) {
            next = tier.first().map_or(next, |host| host.tier);
            let room = tier.iter().map(|host| host.most.saturating_sub(host.held));
            let room = room.fold(0, u32::saturating_add);
            if room >= missing {
                break;
            }
            for host in tier {
                host.held = host.held.max(host.most);
            }
            missing -= room;
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Hosts with their tier, what they have and their room on top of it.
    type Hosts = Vec<(usize, u32, u32)>;

    fn divided(total: u32, hosts: &Hosts) -> Vec<u32> {
        let names: Vec<usize> = (0..hosts.len()).collect();
        let current = names.iter().map(|host| (*host, hosts[*host].1)).collect();
        let most = |host: &usize| hosts[*host].1 + hosts[*host].2;
        let tier = |tier| {
            let names = names.iter().copied();
            names.filter(|host| hosts[*host].0 == tier).collect()
        };
        let tiers = (0..4).map(tier).filter(|tier: &Vec<_>| !tier.is_empty());
        let shares = Tiers::new(tiers, &current, most, |_| 1).divide(
            total,
            |current, most| divide(total, &names, current, most, |_| 1),
            |_| true,
        );
        shares.into_values().collect()
    }

    #[test]
    fn the_first_tier_is_filled_first_and_the_last_is_emptied_first() {
        let cases: [(&str, u32, Hosts, &[u32]); 5] = [
            ("all fits the first", 4, vec![(0, 0, 9), (1, 0, 9)], &[4, 0]),
            (
                "the next get what is left, evenly",
                8,
                vec![(0, 0, 4), (1, 0, 9), (1, 0, 9)],
                &[4, 2, 2],
            ),
            (
                "nothing moves when nothing changed",
                4,
                vec![(0, 1, 9), (1, 3, 9)],
                &[1, 3],
            ),
            (
                "what is too much leaves the last",
                3,
                vec![(0, 2, 9), (1, 2, 9), (2, 2, 9)],
                &[2, 1, 0],
            ),
            (
                "what fits nowhere is in no share",
                9,
                vec![(0, 1, 1), (1, 0, 3)],
                &[2, 3],
            ),
        ];
        for (name, total, hosts, expected) in cases {
            assert_eq!(divided(total, &hosts), expected, "{name}");
        }
    }

    proptest! {
        #[test]
        fn a_later_tier_gets_something_only_when_the_earlier_are_full_and_only_the_difference_moves(
            total in 0_u32..100,
            hosts in prop::collection::vec((0_usize..4, 0_u32..12, 0_u32..12), 1..9),
        ) {
            let shares = divided(total, &hosts);
            let (held, room): (u32, u32) = hosts.iter().fold((0, 0), |sum, it| (sum.0 + it.1, sum.1 + it.2));
            let placed = total.min(held + room);
            prop_assert_eq!(shares.iter().sum::<u32>(), placed);
            let moved: u32 = shares.iter().zip(&hosts).map(|(share, it)| share.abs_diff(it.1)).sum();
            prop_assert_eq!(moved, held.abs_diff(placed));
            for ((tier, held, room), share) in hosts.iter().zip(&shares) {
                for ((other, had, more), has) in hosts.iter().zip(&shares) {
                    prop_assert!(share <= held || other >= tier || *has == had + more);
                    prop_assert!(share >= held || other <= tier || *has == 0);
                    prop_assert!(*share <= held + room);
                }
            }
        }
    }
}

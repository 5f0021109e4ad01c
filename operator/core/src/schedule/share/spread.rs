//! Divides replicas so that the spread rules about failure domains hold.
//!
//! The rules apply to running replicas, and as few replicas as possible move. An empty domain
//! counts only for `min`, so a new or returning domain causes no move.
//!
//! Each replica in turn goes to the member whose domains have the fewest replicas. If that leaves
//! replicas without a member, `search` tries fewer domains. The cost is the number of placed or
//! moved replicas, times the number of combinations of domains.

use std::collections::{BTreeMap, BTreeSet};

use self::table::{Table, Used, number};
use super::{Shares, has_replicas};
use crate::{
    id::MemberName,
    schedule::{context::WorkloadContext, divide::divide, eligible::survival::Domain},
    workload::{Share, Spread},
};

mod search;
mod table;

/// One rule, and the domain of each host.
pub(crate) struct SpreadDomains {
    rule: Spread,
    of: Vec<usize>,
    /// How many there are.
    all: usize,
}

/// Each spread rule of the workload, with the domains of `hosts`.
pub(crate) fn domains(context: &WorkloadContext<'_>, hosts: &[MemberName]) -> Vec<SpreadDomains> {
    let mut rules = Vec::new();
    for rule in &context.rules().spread {
        let mut numbers = BTreeMap::new();
        let number_of = |name: &MemberName| {
            let next = numbers.len();
            *numbers
                .entry(domain_name(context, rule, name))
                .or_insert(next)
        };
        let of = hosts.iter().map(number_of).collect();
        rules.push(SpreadDomains {
            rule: rule.clone(),
            of,
            all: numbers.len(),
        });
    }
    rules
}

/// The name of a member's domain. A member without the rule's label is a domain of its own.
fn domain_name(context: &WorkloadContext<'_>, rule: &Spread, name: &MemberName) -> String {
    let named = context.view.member(name).and_then(|member| match rule.by {
        Some(kind) => Some(Domain::of(kind, name, member).to_string()),
        None => Some(format!("'{}'", member.label(name, rule.label.as_ref()?)?)),
    });
    named.unwrap_or_else(|| format!("member '{name}'"))
}

/// The status message about the first spread rule that `shares` break.
pub(crate) fn violation(context: &WorkloadContext<'_>, shares: &Shares) -> Option<String> {
    let hosts: Vec<_> = shares
        .keys()
        .filter(|name| has_replicas(shares, name))
        .cloned()
        .collect();
    if hosts.is_empty() {
        return None;
    }
    for SpreadDomains { rule, of, all } in domains(context, &hosts) {
        let (least, most) = (number(rule.min, 0), number(rule.max, usize::MAX));
        if !(least..=most).contains(&all) {
            let asked = if all < least {
                format!("least {least}")
            } else {
                format!("most {most}")
            };
            let used = rule.counted(all);
            return Some(format!(
                "it runs in {used}, and `placement.spread` asks for at {asked}"
            ));
        }
        // The skew counts for each object by itself, and not for the headroom of autoscalers.
        for (target, _) in context.divided_objects() {
            let mut counts = vec![0; all];
            for (domain, name) in of.iter().zip(&hosts) {
                counts[*domain] += i64::from(shares[name].of(target));
            }
            let used = Used::of(&counts);
            if used.unevenness(&rule) > 0 {
                let (domain, skew) = (rule.counted(1), used.most - used.least);
                let max_skew = rule.max_skew.unwrap_or_default();
                return Some(format!(
                    "{domain} runs {skew} replicas more than another, and `placement.spread` asks for at most {max_skew}"
                ));
            }
        }
    }
    None
}

/// The hosts of a `Duplicated` workload: the shortlist, in no more domains than allowed. Current
/// hosts come first.
pub(crate) fn duplicate_hosts(context: &WorkloadContext<'_>) -> BTreeSet<MemberName> {
    let hosts = &context.shortlist;
    in_few_domains(hosts, &domains(context, hosts), |name| {
        context.placed.contains_key(name)
    })
}

/// The hosts that may run another object of a workload beside these shares; `None`: all may.
pub(crate) fn beside(
    hosts: &[MemberName],
    spreads: &[SpreadDomains],
    shares: &BTreeMap<MemberName, Share>,
) -> Option<BTreeSet<MemberName>> {
    let runs = |name: &MemberName| shares.get(name).is_some_and(|share| share.total() > 0);
    let is_limited = spreads.iter().any(|spread| spread.rule.max.is_some());
    (is_limited && hosts.iter().any(runs)).then(|| in_few_domains(hosts, spreads, runs))
}

/// The hosts in no more domains than `spreads` allow. Hosts that are taken already come first.
fn in_few_domains(
    hosts: &[MemberName],
    spreads: &[SpreadDomains],
    is_taken: impl Fn(&MemberName) -> bool,
) -> BTreeSet<MemberName> {
    let mut used: Vec<BTreeSet<usize>> = vec![BTreeSet::new(); spreads.len()];
    let (taken, others): (Vec<_>, Vec<_>) =
        (0..hosts.len()).partition(|host| is_taken(&hosts[*host]));
    let mut chosen = BTreeSet::new();
    for host in taken.into_iter().chain(others) {
        let mut rules = spreads.iter().zip(&used);
        let fits = rules.all(|(spread, used)| {
            let most = number(spread.rule.max, usize::MAX);
            used.contains(&spread.of[host]) || used.len() < most
        });
        if fits {
            chosen.insert(hosts[host].clone());
            for (spread, used) in spreads.iter().zip(&mut used) {
                used.insert(spread.of[host]);
            }
        }
    }
    chosen
}

/// Divides `total` replicas over `hosts` as [`divide`] does, within the rules of `spreads`.
/// Replicas that would break a rule are in no share.
///
/// Hosts that are in the same domains by every rule are one cell: the rules decide about cells.
pub(crate) fn divide_over_domains<K: Ord + Clone>(
    total: u32,
    hosts: &[K],
    current: &BTreeMap<K, u32>,
    most: impl Fn(&K) -> u32,
    spreads: &[SpreadDomains],
) -> BTreeMap<K, u32> {
    let held = |host: &K| current.get(host).copied().unwrap_or(0);
    let mut cells: BTreeMap<Vec<usize>, Vec<usize>> = BTreeMap::new();
    for host in 0..hosts.len() {
        let domains = spreads.iter().map(|spread| spread.of[host]).collect();
        cells.entry(domains).or_default().push(host);
    }
    // The best hosts are the first, and so are their cells.
    let mut cells: Vec<_> = cells.into_iter().collect();
    cells.sort_by_key(|(_, members)| members.first().copied());
    let sum = |members: &[usize], of: &dyn Fn(&K) -> u32| {
        let members = members.iter().map(|host| of(&hosts[*host]));
        members.fold(0, u32::saturating_add)
    };
    let table = Table {
        shares: cells
            .iter()
            .map(|(_, members)| sum(members, &held))
            .collect(),
        most: cells
            .iter()
            .map(|(_, members)| sum(members, &most))
            .collect(),
        domains: cells.iter().map(|(domains, _)| domains.clone()).collect(),
        rules: spreads.iter().map(|spread| spread.rule.clone()).collect(),
        counts: spreads.iter().map(|spread| vec![0; spread.all]).collect(),
    };
    let table = search::divided(&table, total);
    let cells = cells.into_iter().zip(table.shares);
    let shares = cells.flat_map(|((_, members), share)| {
        let members: Vec<K> = members.iter().map(|host| hosts[*host].clone()).collect();
        divide(share, &members, current, &most, |_| 1)
    });
    shares.collect()
}

/// Whether all of `total` is placed, and as the rules of `spreads` ask for.
pub(crate) fn is_complete<K: Ord>(
    total: u32,
    hosts: &[K],
    shares: &BTreeMap<K, u32>,
    spreads: &[SpreadDomains],
) -> bool {
    let has = |host: &K| shares.get(host).copied().unwrap_or(0);
    let placed = hosts.iter().map(has).fold(0, u32::saturating_add);
    let holds = |SpreadDomains { rule, of, all }: &SpreadDomains| {
        let mut counts = vec![0; *all];
        for (domain, host) in of.iter().zip(hosts) {
            counts[*domain] += i64::from(has(host));
        }
        let used = Used::of(&counts);
        let least = number(rule.min, 0).min(number(Some(total), 0));
        used.domains >= least && used.unevenness(rule) == 0
    };
    placed >= total && spreads.iter().all(holds)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::domain::FailureDomain;

    /// Hosts with their domain, what they have and their room on top of it.
    type Hosts = Vec<(usize, u32, u32)>;

    fn divided(total: u32, hosts: &Hosts, rule: &Spread) -> Vec<u32> {
        let numbers: Vec<usize> = (0..hosts.len()).collect();
        let current = numbers.iter().map(|host| (*host, hosts[*host].1)).collect();
        let spreads = SpreadDomains {
            rule: rule.clone(),
            of: hosts.iter().map(|(domain, ..)| *domain).collect(),
            all: 4,
        };
        let most = |host: &usize| hosts[*host].1.saturating_add(hosts[*host].2);
        let shares = divide_over_domains(total, &numbers, &current, most, &[spreads]);
        shares.into_values().collect()
    }

    fn counts(hosts: &Hosts, shares: &[u32]) -> Vec<u32> {
        let mut counts = vec![0; 4];
        for ((domain, ..), share) in hosts.iter().zip(shares) {
            counts[*domain] += share;
        }
        counts.retain(|count| *count > 0);
        counts
    }

    fn rules() -> impl Strategy<Value = Spread> {
        let limit = |range: std::ops::Range<u32>| prop::option::of(range);
        (limit(1..3), limit(3..5), limit(1..4)).prop_map(|(min, max, max_skew)| Spread {
            by: Some(FailureDomain::Provider),
            label: None,
            min,
            max,
            max_skew,
        })
    }

    proptest! {
        #[test]
        fn rules_hold_where_there_is_room(
            total in 0_u32..60,
            hosts in prop::collection::vec((0_usize..4, 0_u32..12), 1..7),
            rule in rules(),
        ) {
            let hosts = hosts.into_iter().map(|(domain, held)| (domain, held, 1_000)).collect();
            let shares = divided(total, &hosts, &rule);
            let counts = counts(&hosts, &shares);
            let (least, most) = (counts.iter().min(), counts.iter().max());
            let differ = most.zip(least).map_or(0, |(most, least)| most - least);
            prop_assert_eq!(shares.iter().sum::<u32>(), total);
            prop_assert!(differ <= rule.max_skew.unwrap_or(u32::MAX), "{:?}", counts);
            prop_assert!(counts.len() <= number(rule.max, usize::MAX));
            let domains: BTreeSet<_> = hosts.iter().map(|(domain, ..)| domain).collect();
            let least = number(rule.min, 0).min(domains.len()).min(total as usize);
            prop_assert!(counts.len() >= least);
        }

        #[test]
        fn no_host_gets_more_than_it_has_room_for_and_the_same_again_changes_nothing(
            total in 0_u32..60,
            hosts in prop::collection::vec((0_usize..4, 0_u32..12, 0_u32..12), 1..7),
            rule in rules(),
        ) {
            let shares = divided(total, &hosts, &rule);
            prop_assert!(shares.iter().zip(&hosts).all(|(share, (_, held, room))| *share <= held + room));
            prop_assert!(shares.iter().sum::<u32>() <= total);
            prop_assert!(counts(&hosts, &shares).len() <= number(rule.max, usize::MAX));
            let most = hosts.iter().map(|(_, held, room)| held + room);
            let settled = hosts.iter().zip(&shares).zip(most);
            let settled: Hosts = settled.map(|(((domain, ..), share), most)| (*domain, *share, most - share)).collect();
            prop_assert_eq!(divided(total, &settled, &rule), shares);
        }
    }
}

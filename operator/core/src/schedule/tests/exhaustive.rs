//! The planner against a search through everything: what it calls impossible is impossible, and
//! nothing costs less than what it chooses for a workload that prefers low prices. With rules about
//! domains, with weights, and beside other workloads or away from them.

use super::*;
use crate::{domain::FailureDomain, workload::Spread};

/// One member: its provider, its region, and for how many replicas it has room.
type Place = (u8, u8, u32);

/// A rule about providers or regions.
fn rule(by: FailureDomain) -> impl Strategy<Value = Spread> {
    let limit = || prop::option::of(1_u32..4);
    let asks = |(min, max, skew): &(Option<u32>, Option<u32>, Option<u32>)| {
        min.or(*max).or(*skew).is_some()
    };
    let limits = (limit(), limit(), limit()).prop_filter("it asks for nothing", asks);
    limits.prop_map(move |(min, max, max_skew)| Spread {
        by: Some(by),
        label: None,
        min,
        max: max.max(min),
        max_skew,
    })
}

/// Regions of two providers are two, also if they have the same name.
fn domain(rule: &Spread, (provider, region, _): Place) -> (u8, u8) {
    match rule.by {
        Some(FailureDomain::Provider) => (provider, 0),
        _ => (provider, region),
    }
}

/// How many replicas run in each domain of a rule in which any do.
fn counts(rule: &Spread, places: &[Place], shares: &[u32]) -> Vec<u32> {
    let mut counts: BTreeMap<(u8, u8), u32> = BTreeMap::new();
    for (place, share) in places.iter().zip(shares).filter(|(_, share)| **share > 0) {
        *counts.entry(domain(rule, *place)).or_default() += share;
    }
    counts.into_values().collect()
}

/// Whether these replicas keep a rule, as the documentation of `placement.spread` says it.
fn keeps(rule: &Spread, places: &[Place], shares: &[u32]) -> bool {
    let counts = counts(rule, places, shares);
    let domains = u32::try_from(counts.len()).unwrap();
    let (most, least) = (counts.iter().max(), counts.iter().min());
    let skew = most.zip(least).map_or(0, |(most, least)| most - least);
    domains >= rule.min.unwrap_or(0)
        && domains <= rule.max.unwrap_or(u32::MAX)
        && skew <= rule.max_skew.unwrap_or(u32::MAX)
}

/// Whether they run in several domains where these must not differ much. A workload rather lacks
/// replicas than that.
fn is_spread(rule: &Spread, places: &[Place], shares: &[u32]) -> bool {
    rule.max_skew.is_none() || counts(rule, places, shares).len() > 1
}

/// Looks through all ways to put `left` replicas into the members from `shares.len()` on.
fn exists(
    left: u32,
    places: &[Place],
    shares: &mut Vec<u32>,
    holds: &dyn Fn(&[u32]) -> bool,
) -> bool {
    let Some((.., room)) = places.get(shares.len()) else {
        return left == 0 && holds(shares);
    };
    (0..=left.min(*room)).any(|share| {
        shares.push(share);
        let found = exists(left - share, places, shares, holds);
        shares.pop();
        found
    })
}

/// One member for a workload with weights: for how many replicas it has room, how many it gets at
/// least and at most, and whether it runs `db`.
type Host = (u32, Option<u32>, Option<u32>, bool);

fn host() -> impl Strategy<Value = Host> {
    let limit = || prop::option::of(1_u32..4);
    let host = (0_u32..5, limit(), limit(), any::<bool>());
    host.prop_map(|(room, min, max, runs)| (room, min, max.max(min), runs))
}

/// Members that run `db`, or do not.
fn beside_db(hosts: &[Host]) -> Federation {
    let names: Vec<String> = (1..=hosts.len()).map(|it| format!("acme-{it}")).collect();
    let rooms = names.iter().zip(hosts);
    let rooms: Vec<_> = rooms.map(|(name, host)| (name.as_str(), host.0)).collect();
    let mut federation = Federation::with_room(&rooms);
    for (name, host) in names.iter().zip(hosts) {
        let runs = ("db".to_owned(), host.3.to_string());
        federation.change(name, |row| {
            row.level = Level::NEWEST;
            row.attributes.labels = [runs].into();
        });
    }
    let placement = PlacementRules {
        match_labels: [("db".to_owned(), "true".to_owned())].into(),
        ..PlacementRules::new(Mode::Duplicated)
    };
    federation.put_named("acme/shop/db", vec![capacity::web(0)], placement);
    federation.step();
    federation
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn a_workload_that_prefers_low_prices_costs_as_little_as_it_can(
        replicas in 1_u32..9,
        places in prop::collection::vec((1_u64..5, 0_u32..5), 1..6),
        mode in prop::sample::select(vec![Mode::Divided, Mode::Single]),
    ) {
        let replicas = if mode == Mode::Single { 1 } else { replicas };
        let names: Vec<String> = (1..=places.len()).map(|it| format!("acme-{it}")).collect();
        let rooms: Vec<_> = names.iter().zip(&places).map(|(name, place)| (name.as_str(), place.1)).collect();
        let mut federation = Federation::with_room(&rooms);
        for (name, (price, _)) in names.iter().zip(&places) {
            federation.change(name, |row| row.level = Level::NEWEST);
            federation.price(name, *price);
        }
        let placement = PlacementRules {
            replicas: Some(replicas),
            prefer: vec![preference::cheapest()],
            ..PlacementRules::new(mode)
        };
        federation.put_named(WEB, vec![capacity::web(1)], placement);
        let settled = federation.settled();
        let cost = |shares: &[u32]| -> u64 {
            shares.iter().zip(&places).map(|(share, (price, _))| u64::from(*share) * price).sum()
        };
        let shares = names.iter().map(|name| federation.shares().get(name).copied().unwrap_or(0));
        let chosen = cost(&shares.collect::<Vec<_>>());
        let rooms: Vec<Place> = places.iter().map(|(_, room)| (0, 0, *room)).collect();
        let cheaper = exists(replicas, &rooms, &mut Vec::new(), &|shares| cost(shares) < chosen);
        prop_assert!(!cheaper || federation.unplaced().is_some(), "{}", settled);
    }

    #[test]
    fn weights_and_neighbours_hold_wherever_they_can(
        replicas in 1_u32..9,
        hosts in prop::collection::vec(host(), 1..6),
        mode in prop::sample::select(vec![Mode::Divided, Mode::Duplicated, Mode::Single]),
        (together, apart) in prop::sample::select(vec![(false, false), (true, false), (false, true)]),
    ) {
        let mut federation = beside_db(&hosts);
        let is_divided = mode == Mode::Divided;
        let replicas = if mode == Mode::Single { 1 } else { replicas };
        let bounded = (1..).zip(&hosts).filter(|(_, (_, min, max, _))| is_divided && min.or(*max).is_some());
        let weights = bounded.map(|(number, (_, min, max, _))| {
            preference::weighed(&format!("acme-{number}"), None, *min, *max)
        });
        let db = |wanted: bool| wanted.then(|| "db".parse().unwrap()).into_iter().collect();
        let placement = PlacementRules {
            replicas: Some(replicas),
            weights: weights.collect(),
            together: db(together),
            apart: db(apart),
            ..PlacementRules::new(mode)
        };
        federation.put_named(WEB, vec![capacity::web(1)], placement);
        let (settled, unplaced) = (federation.settled(), federation.unplaced());
        let shares = (1..=hosts.len()).map(|it| federation.shares().get(&format!("acme-{it}")).copied());
        let shares: Vec<u32> = shares.map(Option::unwrap_or_default).collect();
        let most = hosts.iter().map(|(room, _, max, runs)| {
            let is_ruled_out = (together && !runs) || (apart && *runs);
            let max = max.filter(|_| is_divided).unwrap_or(u32::MAX);
            if is_ruled_out { 0 } else { max.min(*room) }
        });
        let most: Vec<u32> = most.collect();
        if !is_divided {
            let fits = most.iter().filter(|most| **most >= replicas).count();
            let expected = if mode == Mode::Single { fits.min(1) } else { fits };
            prop_assert_eq!(shares.iter().filter(|it| **it > 0).count(), expected, "{}", settled);
            prop_assert_eq!(unplaced.is_none(), expected > 0);
            return Ok(());
        }
        prop_assert!(shares.iter().zip(&most).all(|(share, most)| share <= most), "{}", settled);
        let places: Vec<Place> = most.iter().map(|most| (0, 0, *most)).collect();
        let possible = exists(replicas, &places, &mut Vec::new(), &|_| true);
        prop_assert_eq!(unplaced.is_none(), possible, "{} {:?}", settled, unplaced);
        let least = |at: usize| hosts[at].1.unwrap_or(0).min(most[at]);
        let is_short = (0..hosts.len()).any(|at| shares[at] < least(at));
        let has_more = (0..hosts.len()).any(|at| shares[at] > least(at));
        prop_assert!(!(is_short && has_more), "{}", settled);
    }

    #[test]
    fn what_the_planner_calls_impossible_is_impossible(
        replicas in 1_u32..7,
        places in prop::collection::vec((0_u8..3, 0_u8..2, 0_u32..5), 1..5),
        rules in (prop::option::of(rule(FailureDomain::Provider)), prop::option::of(rule(FailureDomain::Region))),
    ) {
        let names: Vec<String> = (1..=places.len()).map(|it| format!("acme-{it}")).collect();
        let rooms: Vec<_> = names.iter().zip(&places).map(|(name, place)| (name.as_str(), place.2)).collect();
        let mut federation = Federation::with_room(&rooms);
        for (name, (provider, region, _)) in names.iter().zip(&places) {
            federation.change(name, |row| {
                row.attributes.provider = provider.to_string();
                row.attributes.region = region.to_string();
            });
        }
        let spread: Vec<Spread> = [rules.0, rules.1].into_iter().flatten().collect();
        let placement = PlacementRules {
            replicas: Some(replicas),
            spread: spread.clone(),
            ..PlacementRules::new(Mode::Divided)
        };
        federation.put_named(WEB, vec![capacity::web(1)], placement);
        let settled = federation.settled();
        let keeps = |shares: &[u32]| spread.iter().all(|rule| keeps(rule, &places, shares));
        let is_spread = |shares: &[u32]| spread.iter().all(|rule| is_spread(rule, &places, shares));
        let exists = |holds: &dyn Fn(&[u32]) -> bool| exists(replicas, &places, &mut Vec::new(), holds);
        let unplaced = federation.unplaced();
        if unplaced.is_none() {
            let shares = names.iter().map(|name| federation.shares().get(name).copied().unwrap_or(0));
            prop_assert!(keeps(&shares.collect::<Vec<_>>()), "{}", settled);
        } else {
            prop_assert!(!exists(&|shares| keeps(shares) && is_spread(shares)), "{} {:?}", settled, unplaced);
        }
    }
}

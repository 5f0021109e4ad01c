//! Divides replicas among members as evenly as possible, while moving few replicas.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use crate::workload::MAX_WEIGHT;

/// How full a host is, is a fraction with its weight below the line. Two different ones, multiplied
/// by this, differ by at least 1, so that they are still different when they are rounded down.
const UNIT: u64 = MAX_WEIGHT as u64 * MAX_WEIGHT as u64;

/// Divides `total` replicas over `hosts`, which hold `current` of them now, have room for `most`,
/// which is at least that, and should have as many as their `weight` says, from 1 to
/// [`MAX_WEIGHT`].
///
/// Hosts keep their replicas; only the difference to `total` moves. Each missing replica goes to
/// the host with the fewest for its weight, and each surplus replica leaves the host with the most.
/// In a tie, earlier hosts gain first and lose last. A first division follows Sainte-Laguë.
/// Replicas that fit on no host are in no share. The cost does not depend on `total`. Every host is
/// in the result, also with 0.
pub(super) fn divide<K: Ord + Clone>(
    total: u32,
    hosts: &[K],
    current: &BTreeMap<K, u32>,
    most: impl Fn(&K) -> u32,
    weight: impl Fn(&K) -> u32,
) -> BTreeMap<K, u32> {
    let mut parts: Vec<HostShare> = hosts
        .iter()
        .map(|host| HostShare {
            share: current.get(host).copied().unwrap_or(0),
            most: most(host),
            weight: weight(host).max(1),
        })
        .collect();
    let held: u64 = parts.iter().map(|part| u64::from(part.share)).sum();
    match u64::from(total).checked_sub(held) {
        Some(0) => {}
        Some(missing) => fill(&mut parts, missing),
        None => drain(&mut parts, held - u64::from(total)),
    }
    let shares = parts.into_iter().map(|part| part.share);
    hosts.iter().cloned().zip(shares).collect()
}

/// One host while replicas are divided.
struct HostShare {
    share: u32,
    most: u32,
    weight: u32,
}

impl HostShare {
    /// How full it is for its weight when it has `halves` half replicas.
    fn fullness(&self, halves: u64) -> u64 {
        halves * UNIT / u64::from(self.weight)
    }

    /// Its fullness halfway to its next replica. The least full host gains first.
    fn before_next(&self) -> u64 {
        self.fullness(2 * u64::from(self.share) + 1)
    }

    /// Its fullness halfway to its last replica. The fullest host loses first.
    fn before_last(&self) -> u64 {
        self.fullness((2 * u64::from(self.share)).saturating_sub(1))
    }

    /// As many as its weight asks for when a host of weight 1 has `level`.
    fn at(&self, level: u32) -> u32 {
        level.saturating_mul(self.weight)
    }

    fn filled(&self, level: u32) -> u32 {
        self.at(level).min(self.most).max(self.share)
    }

    fn drained(&self, level: u32) -> u32 {
        self.at(level).min(self.share)
    }
}

/// Gives all of `total` to one host: the host with the most replicas, or else the host with the
/// most room, or else the first. Arguments and result are as for [`divide`].
pub(super) fn together<K: Ord + Clone>(
    total: u32,
    hosts: &[K],
    current: &BTreeMap<K, u32>,
    most: impl Fn(&K) -> u32,
) -> BTreeMap<K, u32> {
    let rank = |host: &&K| {
        let held = current.get(*host).copied().unwrap_or(0);
        (Reverse(held), Reverse(most(host).min(total)))
    };
    let chosen = hosts.iter().min_by_key(rank);
    let share = |host: &K| match chosen {
        Some(chosen) if chosen == host => most(host).min(total),
        Some(_) | None => 0,
    };
    hosts.iter().map(|it| (it.clone(), share(it))).collect()
}

/// Raises all shares to the highest level that `missing` is enough for, then gives out the rest one
/// by one.
fn fill(parts: &mut [HostShare], missing: u64) {
    let given = |parts: &[HostShare], level| {
        let more = parts
            .iter()
            .map(|it| u64::from(it.filled(level) - it.share));
        more.sum::<u64>()
    };
    let level = last_level(|level| given(parts, level) <= missing);
    let rest = missing - given(parts, level);
    for part in &mut *parts {
        part.share = part.filled(level);
    }
    let open = parts.iter().enumerate();
    let open = open.filter(|(_, part)| part.share < part.most);
    let mut next: BTreeSet<_> = open
        .map(|(host, part)| (part.before_next(), host))
        .collect();
    for _ in 0..rest {
        let Some((_, host)) = next.pop_first() else {
            return;
        };
        parts[host].share += 1;
        if parts[host].share < parts[host].most {
            next.insert((parts[host].before_next(), host));
        }
    }
}

/// Lowers all shares to the lowest level that takes no more than `surplus`, then takes the rest one
/// by one.
fn drain(parts: &mut [HostShare], surplus: u64) {
    let taken = |parts: &[HostShare], level| {
        let less = parts
            .iter()
            .map(|it| u64::from(it.share - it.drained(level)));
        less.sum::<u64>()
    };
    // One level lower would take too much.
    let level = last_level(|level| level == 0 || taken(parts, level - 1) > surplus);
    let rest = surplus - taken(parts, level);
    for part in &mut *parts {
        part.share = part.drained(level);
    }
    let some = parts.iter().enumerate();
    let some = some.filter(|(_, part)| part.share > 0);
    let mut next: BTreeSet<_> = some
        .map(|(host, part)| (part.before_last(), host))
        .collect();
    for _ in 0..rest {
        let Some((_, host)) = next.pop_last() else {
            return;
        };
        parts[host].share -= 1;
        if parts[host].share > 0 {
            next.insert((parts[host].before_last(), host));
        }
    }
}

/// The highest level that `holds`, which holds for 0 and up to some level.
fn last_level(holds: impl Fn(u32) -> bool) -> u32 {
    let (mut low, mut high) = (0, u32::MAX);
    while low < high {
        let middle = high - (high - low) / 2;
        if holds(middle) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shares(total: u32, current: &[u32]) -> Vec<u32> {
        bounded(total, current, &vec![u32::MAX; current.len()])
    }

    fn bounded(total: u32, current: &[u32], most: &[u32]) -> Vec<u32> {
        let hosts: Vec<usize> = (0..current.len()).collect();
        let held = hosts.iter().copied().zip(current.iter().copied()).collect();
        let divided = divide(total, &hosts, &held, |host| most[*host], |_| 1);
        hosts
            .iter()
            .map(|host| divided.get(host).copied().unwrap_or(0))
            .collect()
    }

    #[test]
    fn replicas_are_divided_evenly_and_moved_little() {
        let cases: [(&str, u32, &[u32], &[u32]); 7] = [
            ("a first division is even", 6, &[0, 0, 0], &[2, 2, 2]),
            ("the remainder goes to the first", 7, &[0, 0, 0], &[3, 2, 2]),
            (
                "nothing moves when nothing changed",
                6,
                &[1, 5, 0],
                &[1, 5, 0],
            ),
            ("what is missing goes to the fewest", 6, &[2, 2], &[3, 3]),
            ("growth leaves what runs", 9, &[5, 1, 1], &[5, 2, 2]),
            (
                "what is too much is taken from the most, last first",
                4,
                &[2, 2, 2],
                &[2, 1, 1],
            ),
            ("fewer replicas than hosts", 2, &[0, 0, 0], &[1, 1, 0]),
        ];
        for (name, total, current, expected) in cases {
            assert_eq!(shares(total, current), expected, "{name}");
        }
    }

    fn weighted(total: u32, current: &[u32], most: &[u32], weights: &[u32]) -> Vec<u32> {
        let hosts: Vec<usize> = (0..current.len()).collect();
        let held = hosts.iter().copied().zip(current.iter().copied()).collect();
        let shares = divide(total, &hosts, &held, |it| most[*it], |it| weights[*it]);
        shares.into_values().collect()
    }

    #[test]
    fn a_host_with_twice_the_weight_gets_twice_as_many() {
        let free = [u32::MAX; 3];
        let given = |total, current: &[u32]| weighted(total, current, &free, &[1, 3, 2]);
        assert_eq!(given(6, &[0, 0, 0]), [1, 3, 2]);
        assert_eq!(given(600, &[0, 0, 0]), [100, 300, 200]);
        // Too few for all: the heaviest first.
        assert_eq!(given(1, &[0, 0, 0]), [0, 1, 0]);
        assert_eq!(given(2, &[0, 0, 0]), [0, 1, 1]);
        // Nothing moves; what is new evens it out, and what goes leaves who has too many.
        assert_eq!(given(6, &[6, 0, 0]), [6, 0, 0]);
        assert_eq!(given(12, &[6, 0, 0]), [6, 4, 2]);
        assert_eq!(given(6, &[2, 6, 4]), [1, 3, 2]);
        assert_eq!(weighted(9, &[0; 3], &[9, 2, 9], &[1, 3, 2]), [2, 2, 5]);
    }

    #[test]
    fn what_stays_together_goes_to_one_host_and_stays_there() {
        let given = |total, current: &[u32], most: &[u32]| {
            let hosts: Vec<usize> = (0..current.len()).collect();
            let held = hosts.iter().copied().zip(current.iter().copied()).collect();
            let shares = together(total, &hosts, &held, |host| most[*host]);
            shares.into_values().collect::<Vec<_>>()
        };
        assert_eq!(given(3, &[0, 0, 0], &[9, 9, 9]), [3, 0, 0]);
        assert_eq!(given(3, &[0, 0, 0], &[1, 2, 9]), [0, 0, 3]);
        assert_eq!(given(3, &[0, 0, 0], &[1, 2, 1]), [0, 2, 0]);
        assert_eq!(given(5, &[0, 3, 0], &[9, 4, 9]), [0, 4, 0]);
        assert_eq!(given(1, &[0, 3, 0], &[9, 4, 9]), [0, 1, 0]);
        assert_eq!(given(0, &[0, 3], &[9, 9]), [0, 0]);
        assert_eq!(given(3, &[], &[]), [0_u32; 0]);
    }

    #[test]
    fn a_host_gets_no_more_than_it_has_room_for() {
        assert_eq!(bounded(9, &[0, 0, 0], &[1, 9, 9]), [1, 4, 4]);
        assert_eq!(bounded(9, &[2, 0, 0], &[2, 3, 9]), [2, 3, 4]);
        assert_eq!(bounded(9, &[2, 0, 0], &[2, 3, 0]), [2, 3, 0]);
        assert_eq!(bounded(1, &[2, 0, 0], &[2, 0, 0]), [1, 0, 0]);
    }

    proptest! {
        #[test]
        fn what_has_room_is_placed_and_nothing_else_moves(
            total in 0_u32..2_000,
            hosts in prop::collection::vec((0_u32..200, 0_u32..200), 1..12),
        ) {
            let current: Vec<u32> = hosts.iter().map(|(held, _)| *held).collect();
            let most: Vec<u32> = hosts.iter().map(|(held, room)| held + room).collect();
            let (held, all): (u32, u32) = (current.iter().sum(), most.iter().sum());
            let new = bounded(total, &current, &most);
            prop_assert!(new.iter().zip(&most).all(|(new, most)| new <= most));
            prop_assert_eq!(new.iter().sum::<u32>(), total.min(all));
            let moved: u32 = new.iter().zip(&current).map(|(new, old)| new.abs_diff(*old)).sum();
            prop_assert_eq!(moved, held.abs_diff(total.min(all)));
        }

        #[test]
        fn a_first_division_follows_the_weights_as_closely_as_whole_replicas_can(
            total in 0_u32..=u32::MAX,
            weights in prop::collection::vec(1..=MAX_WEIGHT, 1..12),
        ) {
            let (none, free) = (vec![0; weights.len()], vec![u32::MAX; weights.len()]);
            let new = weighted(total, &none, &free, &weights);
            prop_assert_eq!(new.iter().copied().map(u64::from).sum::<u64>(), u64::from(total));
            // No replica would be better off elsewhere: what Sainte-Laguë's method guarantees.
            for (gives, of) in new.iter().zip(&weights) {
                for (takes, for_) in new.iter().zip(&weights) {
                    let (gives, takes) = (2 * u64::from(*gives), 2 * u64::from(*takes));
                    prop_assert!(gives == 0 || (gives - 1) * u64::from(*for_) <= (takes + 1) * u64::from(*of));
                }
            }
            prop_assert_eq!(weighted(total, &new, &free, &weights), new);
        }

        #[test]
        fn the_sum_is_exact_and_only_the_difference_moves(
            total in 0_u32..100_000,
            current in prop::collection::vec(0_u32..1_000, 1..20),
        ) {
            let new = shares(total, &current);
            let (sum, held): (u64, u64) =
                (new.iter().copied().map(u64::from).sum(), current.iter().copied().map(u64::from).sum());
            prop_assert_eq!(sum, u64::from(total));
            let moved: u64 = new.iter().zip(&current).map(|(new, old)| u64::from(new.abs_diff(*old))).sum();
            prop_assert_eq!(moved, held.abs_diff(u64::from(total)));
            prop_assert_eq!(shares(total, &new), new);
        }
    }
}

//! Chooses the failure domains of a workload that may not use all domains.
//!
//! If replicas are placed one at a time, a workload that may use only one provider starts in the
//! first provider, even if that provider has room for a single replica. With `maxSkew`, the
//! smallest domain that the workload has entered limits its other domains. So if replicas are left
//! out, the search tries fewer open domains: the domains in use, then the domains with the most
//! room. With `maxSkew` a workload lacks replicas rather than run in a single domain.
//!
//! With several rules, the roomiest domains by one rule may be wrong by another. So the last resort
//! is a search through all divisions, bounded by a number of steps that is enough for few domains
//! and replicas.

use std::{cmp::Reverse, collections::BTreeMap};

use super::table::Table;

/// How many counts of domains are tried for each rule. With one rule and no more domains than that,
/// the search is complete.
const TRIES: usize = 4;

/// How many steps the search through all divisions may take: enough for ten replicas in five cells.
const STEPS: u32 = 4_000;

/// With more cells than this, that search is left out: it would see too few divisions to find one.
const MOST_CELLS: usize = 12;

/// `table` with `total` replicas in it, or as many as can be placed.
pub(super) fn divided(table: &Table, total: u32) -> Table {
    let mut best = table.clone();
    best.divide(total);
    if !falls_short(&best, total) {
        return best;
    }
    for mut other in narrower(table, 0) {
        other.divide(total);
        if score(&other) > score(&best) {
            best = other;
        }
        if !falls_short(&best, total) {
            return best;
        }
    }
    if table.rules.len() > 1 && table.shares.len() <= MOST_CELLS {
        return among_all(table, &best.shares, total).unwrap_or(best);
    }
    best
}

/// The first division of `total` that keeps all rules, starting near `best`.
fn among_all(table: &Table, best: &[u32], total: u32) -> Option<Table> {
    let mut table = table.clone();
    table.shares.fill(0);
    let mut steps = STEPS;
    fill(&mut table, 0, total, best, &mut steps).then_some(table)
}

/// Puts `left` replicas into the cells from `cell` on, each as near as possible to `wished`.
/// Returns whether all rules then hold.
fn fill(table: &mut Table, cell: usize, left: u32, wished: &[u32], steps: &mut u32) -> bool {
    if cell == table.shares.len() {
        return left == 0 && table.is_spread_as_asked();
    }
    for share in nearest_first(wished[cell], table.most[cell].min(left)) {
        if *steps == 0 {
            break;
        }
        *steps -= 1;
        table.set(cell, share);
        if fill(table, cell + 1, left - share, wished, steps) {
            return true;
        }
    }
    table.set(cell, 0);
    false
}

fn falls_short(table: &Table, total: u32) -> bool {
    table.held() < u64::from(total) || table.missing_domains() > 0 || table.excess() > 0
}

/// More replicas first, then fewer domains too few, then domains that differ by less too much.
fn score(table: &Table) -> (u64, Reverse<usize>, Reverse<i64>) {
    let (missing, excess) = (table.missing_domains(), table.excess());
    (table.held(), Reverse(missing), Reverse(excess))
}

/// The numbers up to `most`, beginning with `wished`.
fn nearest_first(wished: u32, most: u32) -> impl Iterator<Item = u32> {
    let first = wished.min(most);
    let farther = 1..=first.max(most - first);
    let both = farther.flat_map(move |by| [first.checked_sub(by), first.checked_add(by)]);
    let others = both.flatten().filter(move |share| *share <= most);
    std::iter::once(first).chain(others)
}

/// Copies of the table with fewer open domains, by the rules from `rule` on.
fn narrower(table: &Table, rule: usize) -> Vec<Table> {
    if rule == table.rules.len() {
        return vec![table.clone()];
    }
    let mut tables = narrower(table, rule + 1);
    let ranked = ranked(table, rule);
    let used = ranked.iter().filter(|(_, (held, _))| *held > 0).count();
    let most = super::number(table.rules[rule].max, usize::MAX).min(ranked.len());
    // `maxSkew` implies at least two domains.
    let least = if table.rules[rule].max_skew.is_some() {
        2
    } else {
        1
    };
    for count in (used.max(least).min(most)..=most).rev().take(TRIES) {
        let open = &ranked[..count];
        let mut narrow = table.clone();
        for cell in 0..narrow.shares.len() {
            let domain = narrow.domains[cell][rule];
            if !open.iter().any(|(it, _)| *it == domain) {
                narrow.most[cell] = 0;
            }
        }
        tables.extend(narrower(&narrow, rule + 1));
    }
    tables
}

/// The domains of a rule, each with its replicas and its room: domains in use first, then by
/// descending room.
fn ranked(table: &Table, rule: usize) -> Vec<(usize, (u64, u64))> {
    let mut domains: BTreeMap<usize, (u64, u64)> = BTreeMap::new();
    for (cell, of) in table.domains.iter().enumerate() {
        let (held, room) = domains.entry(of[rule]).or_default();
        *held += u64::from(table.shares[cell]);
        *room += u64::from(table.most[cell]);
    }
    let mut ranked: Vec<_> = domains.into_iter().collect();
    ranked.sort_by_key(|(domain, (held, room))| (*held == 0, Reverse(*room), *domain));
    ranked
}

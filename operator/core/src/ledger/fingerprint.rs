//! A hash of the ledger's whole state, by which replicas are compared.
//!
//! Two replicas with the same chain head applied the same commands. Only their states show whether
//! the results are equal, and these are too large to send. The fingerprint is the XOR of the hashes
//! of all rows, so an update costs only the changed rows.
//!
//! It detects faults, not attacks: an attacker who chooses many rows can find two states with the
//! same fingerprint.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use crate::{
    id::Digest,
    per_host::{PerHost, changed_keys},
    state::State,
};

/// Computes the fingerprint of one state after the other.
#[derive(Debug, Default)]
pub struct Fingerprint {
    /// The last state.
    state: Option<Arc<State>>,
    /// The hashes of all rows in its tables, combined.
    sum: [u8; 32],
}

impl Fingerprint {
    /// The fingerprint of `state`. Costs only the difference to the last state.
    pub fn of(&mut self, state: &Arc<State>) -> Digest {
        let start = State::default();
        let last = self.state.replace(state.clone());
        let last = last.as_deref().unwrap_or(&start);
        self.table("issuers", &last.issuers, &state.issuers);
        self.table("members", &last.members, &state.members);
        self.table("invitations", &last.invitations, &state.invitations);
        self.table("workloads", &last.workloads, &state.workloads);
        self.table("history", &last.history, &state.history);
        self.table(
            "tombstones",
            &last.trust.tombstones,
            &state.trust.tombstones,
        );
        self.table("circles", &last.trust.circles, &state.trust.circles);
        let (was, is) = (&last.standards, &state.standards);
        self.table("quotas", &was.quotas, &is.quotas);
        self.table("accounts", &was.accounts, &is.accounts);
        self.per_host("placements", &last.placements, &state.placements);
        self.per_host("prepared", &last.prepared, &state.prepared);
        self.per_host("removals", &last.removals, &state.removals);
        // The fields besides the tables are small.
        let mut rest = State::clone(state);
        rest.issuers = start.issuers;
        rest.members = start.members;
        rest.invitations = start.invitations;
        rest.workloads = start.workloads;
        rest.history = start.history;
        rest.trust.tombstones = start.trust.tombstones;
        rest.trust.circles = start.trust.circles;
        rest.standards.quotas = start.standards.quotas;
        rest.standards.accounts = start.standards.accounts;
        rest.placements = start.placements;
        rest.prepared = start.prepared;
        rest.removals = start.removals;
        let mut hash = Sha256::new();
        hash.update(self.sum);
        hash.update(bytes(&rest));
        Digest(hash.finalize().into())
    }

    fn table<K: Ord + Clone + Serialize, V: Clone + PartialEq + Serialize>(
        &mut self,
        name: &str,
        last: &OrdMap<K, V>,
        now: &OrdMap<K, V>,
    ) {
        for key in changed_keys(last, now) {
            for row in [last.get(key), now.get(key)].into_iter().flatten() {
                self.change(name, &(key, row));
            }
        }
    }

    fn per_host<V: Clone + PartialEq + Serialize>(
        &mut self,
        name: &str,
        last: &PerHost<V>,
        now: &PerHost<V>,
    ) {
        for key in now.changed_since(last) {
            for rows in [last.rows(key), now.rows(key)] {
                if !rows.is_empty() {
                    self.change(name, &(key, rows));
                }
            }
        }
    }

    /// Adds the hash of a row, or takes it out if it is in.
    fn change(&mut self, table: &str, row: &impl Serialize) {
        let mut hash = Sha256::new();
        hash.update(table);
        hash.update([0]);
        hash.update(bytes(row));
        let row: [u8; 32] = hash.finalize().into();
        for (sum, row) in self.sum.iter_mut().zip(row) {
            *sum ^= row;
        }
    }
}

/// The types of the state have string keys and no fallible serialisers.
fn bytes(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

/// A voter's conclusion about its replica, from the other voters' fingerprints at the same entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// All answers are equal to its own.
    Same,
    /// Some have another, and with this voter a majority has the same one.
    OthersDiffer,
    /// Some answers differ and no fingerprint has a majority, so the faulty replica is unknown.
    Undecided,
    /// A majority of the voters has the same one, and this voter another.
    Differs,
}

/// Compares a voter's fingerprint with the answers of other voters. `voters` counts all voters,
/// this voter included.
#[must_use]
pub fn compare(own: Digest, others: &[Digest], voters: usize) -> Comparison {
    let count = |of: &Digest| others.iter().filter(|other| *other == of).count();
    let same = count(&own);
    if same == others.len() {
        return Comparison::Same;
    }
    if (same + 1) * 2 > voters {
        return Comparison::OthersDiffer;
    }
    let mut different = others.iter().filter(|other| **other != own);
    if different.any(|other| count(other) * 2 > voters) {
        Comparison::Differs
    } else {
        Comparison::Undecided
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_voter_that_is_alone_against_a_majority_is_wrong_for_certain() {
        let [a, b, c] = [1, 2, 3].map(|it| Digest([it; 32]));
        let cases = [
            (vec![], 1, Comparison::Same),
            (vec![a, a], 3, Comparison::Same),
            (vec![a], 3, Comparison::Same),
            (vec![b, b], 3, Comparison::Differs),
            (vec![b], 3, Comparison::Undecided),
            (vec![a, b], 3, Comparison::OthersDiffer),
            (vec![b, c], 3, Comparison::Undecided),
            (vec![a, b, b, b], 5, Comparison::Differs),
            (vec![a, a, b, b], 5, Comparison::OthersDiffer),
            (vec![a, b, b], 5, Comparison::Undecided),
            (vec![b], 2, Comparison::Undecided),
        ];
        for (others, voters, expected) in cases {
            assert_eq!(compare(a, &others, voters), expected, "{others:?}");
        }
    }
}

//! Computes how long a host may run a `Single`, from its lease, its [`Terms`] and the promises of
//! its successors: the members that may start the workload in its place (docs/adr/0059).
//!
//! A promise is a successor's signed statement that it starts no copy of the workload until the
//! host has had the time to stop. A promise only extends a permit to run that has not expired yet.
//! No successor can have started during that permit, so a member can promise safely without knowing
//! the ledger.
//!
//! Operators exchange promises as [`Letter`]s. Fences get theirs from the gateways, which need no
//! operator: see the modules `relay` and `record`.
//!
//! All times are on one monotonic clock.

#[doc(hidden)]
pub mod record;
#[doc(hidden)]
pub mod relay;

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    id::{Digest, FederationId, MemberName, PrivateKey, PublicKey, Signature},
    tenure::Terms,
};

/// The duration of a promise, independent of the lease. It counts from the time at which the host
/// made the challenge.
pub const PROMISE: Duration = Duration::from_secs(5);

/// A request for a promise, or its answer. Two members exchange these messages while no leader
/// answers them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Letter {
    /// The other member's key: the recipient's in a letter that is sent to a mailbox, and the
    /// sender's in a letter that is received from a mailbox.
    pub peer: PublicKey,
    /// An unpredictable nonce that the host chooses.
    pub challenge: Digest,
    /// The successor's signature; `None` in a request.
    pub promise: Option<Signature>,
}

impl Letter {
    /// Asks the member with the key `peer` for a promise.
    #[must_use]
    pub fn ask(peer: PublicKey, challenge: Digest) -> Self {
        Self {
            peer,
            challenge,
            promise: None,
        }
    }

    /// Returns the answer to this request from `host`: the same letter with a promise signed by
    /// `key`.
    #[must_use]
    pub fn answer(&self, key: &PrivateKey, federation: &FederationId, host: &MemberName) -> Self {
        Self {
            promise: Some(key.sign(&self.signed(federation, host))),
            ..self.clone()
        }
    }

    /// Whether the sender has signed this letter as a promise to `host`.
    #[must_use]
    pub fn is_promise_to(&self, federation: &FederationId, host: &MemberName) -> bool {
        self.promise.as_ref().is_some_and(|signature| {
            self.peer
                .verifies(&self.signed(federation, host), signature)
        })
    }

    fn signed(&self, federation: &FederationId, host: &MemberName) -> Vec<u8> {
        [
            &b"hanse/promise/v1\0"[..],
            &federation.0,
            &self.challenge.0,
            host.as_str().as_bytes(),
        ]
        .concat()
    }
}

/// An interval that the promises of one member cover without a gap.
#[derive(Debug, Clone, Copy)]
struct Span {
    since: Duration,
    until: Duration,
}

/// The promises that one operator of a host has received.
#[derive(Debug, Default)]
pub struct Promises(BTreeMap<MemberName, Span>);

impl Promises {
    /// Records a promise of `member`, in answer to the challenge that the host made at `asked`.
    pub fn heard(&mut self, member: &MemberName, asked: Duration, now: Duration) {
        let new = Span {
            since: now,
            until: asked + PROMISE,
        };
        let span = self.0.entry(member.clone()).or_insert(new);
        if now < span.until {
            span.until = span.until.max(new.until);
        } else if now < new.until {
            *span = new;
        }
    }

    /// Returns the time until which a host with `terms` may run the workload, or [`Duration::MAX`]
    /// if the host needs no lease.
    #[must_use]
    pub fn permit(&self, terms: &Terms, lease_ends: Option<Duration>) -> Duration {
        let Some(patience) = terms.patience.limit() else {
            return Duration::MAX;
        };
        let own = lease_ends.map_or(Duration::ZERO, |ends| ends + patience);
        let Some(successors) = &terms.successors else {
            return own;
        };
        let promised = successors.iter().map(|member| match self.0.get(member) {
            Some(span) if span.since < own => span.until,
            Some(_) | None => Duration::ZERO,
        });
        own.max(promised.min().unwrap_or(Duration::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tenure::Patience;

    /// Returns the end of the permit, in seconds, of a host whose lease ends at second 5. Each
    /// promise arrives a second after its challenge.
    fn permit(patience: Patience, successors: &[&str], challenges: &[(&str, u64)]) -> u64 {
        let (mut promises, at) = (Promises::default(), Duration::from_secs);
        for (member, asked) in challenges {
            promises.heard(&member.parse().unwrap(), at(*asked), at(asked + 1));
        }
        let successors = Some(
            successors
                .iter()
                .map(|name| name.parse().unwrap())
                .collect(),
        );
        promises
            .permit(
                &Terms {
                    patience,
                    successors,
                },
                Some(at(5)),
            )
            .as_secs()
    }

    #[test]
    fn a_host_needs_no_lease_while_no_other_copy_can_start() {
        assert_eq!(permit(Patience::Unlimited, &["b"], &[]), u64::MAX);
        assert_eq!(permit(Patience::Seconds(0), &[], &[]), u64::MAX);
        assert_eq!(permit(Patience::Seconds(10), &["b"], &[]), 15);
    }

    #[test]
    fn promises_count_only_from_all_successors_and_without_a_gap() {
        let with = |challenges| permit(Patience::Seconds(0), &["b", "c"], challenges);
        assert_eq!(with(&[("b", 2), ("c", 3), ("b", 5)]), 8);
        assert_eq!(with(&[("b", 2), ("b", 5)]), 5);
        assert_eq!(with(&[("b", 2), ("c", 4)]), 5);
        assert_eq!(with(&[("b", 2), ("c", 3), ("c", 6), ("b", 6)]), 5);
    }

    #[test]
    fn a_promise_is_for_one_host_and_one_challenge() {
        let (key, federation) = (PrivateKey::from_seed(&[1; 32]), FederationId([0; 16]));
        let [host, other] = ["a", "b"].map(|name| name.parse().unwrap());
        let mut letter =
            Letter::ask(key.public(), Digest([7; 32])).answer(&key, &federation, &host);
        assert!(letter.is_promise_to(&federation, &host));
        assert!(!letter.is_promise_to(&federation, &other));
        letter.challenge = Digest([8; 32]);
        assert!(!letter.is_promise_to(&federation, &host));
    }
}

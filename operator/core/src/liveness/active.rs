//! Elects the operator that acts on the cluster, if a member has several operators.
//!
//! ```text
//!  active    acts on the cluster ── renews ──► Lease ◄── looks ── standby    sends heartbeats, acts on nothing
//!                                                         └─ given up, or not renewed for too long: takes it
//! ```
//!
//! Every operator of a member renews the member's lease in the federation, so that the loss of one
//! operator does not end that lease. A `Lease` object in the cluster's own API server names the
//! active operator. Times are on one operator's monotonic clock: as in Kubernetes' controllers,
//! another operator's timestamps are only compared with its earlier timestamps.

use std::time::Duration;

use crate::mutation::{Mutation, is_on};

/// The maximum time for which an active operator may act after its last renewal.
const LONGEST: Duration = Duration::from_secs(15);

/// The minimum duration of the `Lease`, because the Kubernetes API stores whole seconds.
const SHORTEST: Duration = Duration::from_secs(1);

/// An operator's role in its member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// The operator acts on the cluster. A member's only operator has this role.
    #[default]
    Active,
    /// The operator is ready to take over from the active operator.
    Standby,
}

/// How long an active operator may act after its last renewal. It is shorter than the federation's
/// `lease`: if the active operator is gone and the standby is cut off, the standby acts before
/// `Single` workloads must stop.
#[must_use]
pub fn valid_for(lease: Duration) -> Duration {
    let whole = Duration::from_secs(lease.as_secs());
    whole
        .saturating_sub(Duration::from_secs(1))
        .clamp(SHORTEST, LONGEST)
}

/// Returns the interval at which the active operator renews the `Lease` and a standby reads it.
#[must_use]
pub fn renew_every(valid_for: Duration) -> Duration {
    valid_for / 4
}

/// The content of the `Lease` object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The name of the active operator; empty if that operator released the `Lease`.
    pub holder: String,
    /// How long the holder may act after its last renewal.
    pub valid_for: Duration,
    /// The time of the last renewal, on the holder's clock. Other operators only check whether the
    /// value changes.
    pub renewed: String,
}

/// An operator's next action on the `Lease` object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The operator writes its name into the `Lease`, and becomes active if the write succeeds.
    Take,
    /// The operator writes its name into the `Lease`, but does not act yet, because the previous
    /// holder may still be acting.
    Claim,
    /// Another operator acts.
    Wait,
}

/// One operator's view of the `Lease` object.
#[derive(Debug)]
pub struct Candidate {
    name: String,
    /// Another operator's last record, and when it last changed.
    seen: Option<(Record, Duration)>,
    /// The time since which the federation has received heartbeats from this operator but not from
    /// the active operator.
    alone_since: Option<Duration>,
    /// The time until which the previous holder may act, after this operator has claimed the
    /// `Lease`.
    claimed: Option<Duration>,
}

impl Candidate {
    /// Creates the view of an operator that has not read the `Lease` yet. `name` is unique in the
    /// member, and survives a restart.
    #[must_use]
    pub fn new(name: String) -> Self {
        Self {
            name,
            seen: None,
            alone_since: None,
            claimed: None,
        }
    }

    /// Decides the next step from the `Lease` as read at `now`. `record` is `None` if the object
    /// does not exist. `is_alone` means that the federation receives heartbeats from this operator
    /// but not from the active operator, which therefore gets no slices.
    pub fn look(&mut self, record: Option<Record>, is_alone: bool, now: Duration) -> Step {
        let Some(record) = record.filter(|it| !it.holder.is_empty() && it.holder != self.name)
        else {
            let waits = self.claimed.is_some_and(|until| now < until);
            return if waits { Step::Claim } else { Step::Take };
        };
        if is_on(Mutation::AwaitTurn) {
            return Step::Take;
        }
        self.claimed = None;
        let valid_for = record.valid_for;
        match &self.seen {
            Some((seen, since)) if *seen == record => {
                if now.saturating_sub(*since) >= record.valid_for {
                    return Step::Take;
                }
            }
            _ => self.seen = Some((record, now)),
        }
        if !is_alone {
            self.alone_since = None;
            return Step::Wait;
        }
        // An active operator that has exited stops renewing, so the check above replaces it before
        // this wait ends.
        let since = *self.alone_since.get_or_insert(now);
        if now.saturating_sub(since) < valid_for * 2 {
            return Step::Wait;
        }
        self.claimed = Some(now + valid_for);
        Step::Claim
    }

    /// Records a failed read of the `Lease`. The active operator could not renew it either, so the
    /// wait for its expiry starts again.
    pub fn failed(&mut self) {
        self.seen = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn record(holder: &str, renewed: &str) -> Option<Record> {
        Some(Record {
            holder: holder.into(),
            valid_for: seconds(4),
            renewed: renewed.into(),
        })
    }

    #[test]
    fn an_operator_takes_what_nobody_holds_and_what_it_held_before() {
        for free in [None, record("", "9"), record("hanse-0", "9")] {
            let mut candidate = Candidate::new("hanse-0".into());
            assert_eq!(candidate.look(free, false, seconds(0)), Step::Take);
        }
    }

    #[test]
    fn a_standby_takes_over_when_nothing_was_renewed_for_as_long_as_that_is_valid() {
        let mut standby = Candidate::new("hanse-standby".into());
        let looks = [
            (0, "1", Step::Wait),
            (3, "2", Step::Wait),
            (6, "2", Step::Wait),
            (7, "2", Step::Take),
        ];
        for (at, renewed, step) in looks {
            let look = standby.look(record("hanse-0", renewed), false, seconds(at));
            assert_eq!(look, step, "at {at} s");
        }
    }

    #[test]
    fn a_standby_that_is_heard_alone_claims_the_lease_and_acts_when_the_other_may_not_any_more() {
        let mut standby = Candidate::new("hanse-standby".into());
        let looks = [
            (0, "hanse-0", true, Step::Wait),
            (5, "hanse-0", false, Step::Wait),
            (6, "hanse-0", true, Step::Wait),
            (13, "hanse-0", true, Step::Wait),
            (14, "hanse-0", true, Step::Claim),
            (17, "hanse-standby", true, Step::Claim),
            (18, "hanse-standby", true, Step::Take),
            (30, "hanse-standby", false, Step::Take),
        ];
        for (at, holder, is_alone, step) in looks {
            let look = standby.look(record(holder, &at.to_string()), is_alone, seconds(at));
            assert_eq!(look, step, "at {at} s");
        }
    }

    #[test]
    fn while_the_api_server_answers_nothing_nobody_is_late() {
        let mut standby = Candidate::new("hanse-standby".into());
        standby.look(record("hanse-0", "1"), false, seconds(0));
        standby.failed();
        for (at, step) in [(60, Step::Wait), (63, Step::Wait), (64, Step::Take)] {
            let look = standby.look(record("hanse-0", "1"), false, seconds(at));
            assert_eq!(look, step, "at {at} s");
        }
    }

    #[test]
    fn an_operator_that_is_gone_is_replaced_before_the_federation_s_lease_is_over() {
        let valid = |lease_ms| valid_for(Duration::from_millis(lease_ms)).as_secs();
        assert_eq!([5_000, 8_500, 60_000, 300].map(valid), [4, 7, 15, 1]);
        assert_eq!(renew_every(seconds(4)), seconds(1));
    }
}

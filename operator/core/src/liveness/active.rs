//! Which operator of a member acts on its cluster, if the member has several.
//!
//! ```text
//!  active    acts on the cluster ── renews ──► Lease ◄── looks ── standby    sends heartbeats, acts on nothing
//!                                                         └─ given up, or not renewed for too long: takes it
//! ```
//!
//! Every operator of a member renews the member's lease in the federation, so that no single operator is missed. A `Lease` object in the
//! cluster's own API server names the active operator. Times are on one operator's monotonic clock: as in Kubernetes' controllers, another
//! operator's timestamps are only compared with its earlier timestamps.

use std::time::Duration;

use crate::mutation::{Mutation, is_on};

/// The longest that an active operator may act after it last renewed.
const LONGEST: Duration = Duration::from_secs(15);

/// The shortest: the API has whole seconds.
const SHORTEST: Duration = Duration::from_secs(1);

/// An operator's role in its member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// It acts on the cluster, or is the only one.
    #[default]
    Active,
    /// It is ready to.
    Standby,
}

/// How long an active operator may act after its last renewal. It is shorter than the federation's `lease`: if the active operator is gone
/// and the standby is cut off, the standby acts before `Single` workloads must stop.
#[must_use]
pub fn valid_for(lease: Duration) -> Duration {
    let whole = Duration::from_secs(lease.as_secs());
    whole
        .saturating_sub(Duration::from_secs(1))
        .clamp(SHORTEST, LONGEST)
}

/// How often it renews, and how often a standby looks.
#[must_use]
pub fn renew_every(valid_for: Duration) -> Duration {
    valid_for / 4
}

/// The content of the `Lease` object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The active operator; empty if it gave up the lease.
    pub holder: String,
    /// For how long it may act after it last renewed.
    pub valid_for: Duration,
    /// When it renewed, by its own clock: only that this changes means something.
    pub renewed: String,
}

/// An operator's next action on the `Lease` object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// It writes itself into it, and acts if that succeeds.
    Take,
    /// It writes itself into it, and does not act yet: the operator before it still may.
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
    /// When the federation began to hear this operator and not the active operator.
    alone_since: Option<Duration>,
    /// Until when the operator may act from which this one claimed the lease.
    claimed: Option<Duration>,
}

impl Candidate {
    /// An operator that has not read the `Lease` yet. Its name is unique in its member, and survives a restart.
    #[must_use]
    pub fn new(name: String) -> Self {
        Self {
            name,
            seen: None,
            alone_since: None,
            claimed: None,
        }
    }

    /// Handles the object as read at `now`; `None` if there is none. `is_alone`: the federation hears this operator and not the active
    /// operator, which therefore gets no slices.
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
        // An operator that has ended renews no more, and is replaced before this.
        let since = *self.alone_since.get_or_insert(now);
        if now.saturating_sub(since) < valid_for * 2 {
            return Step::Wait;
        }
        self.claimed = Some(now + valid_for);
        Step::Claim
    }

    /// The object could not be read. The active operator could not renew either, so the time until here does not count.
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

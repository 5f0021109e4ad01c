//! Detects a slow leader: a voter that follows measures how long the leader takes to renew the
//! lease of the voter's own member (docs/adr/0047).
//!
//! ```text
//!  heartbeat sent ── limit ──► complaint ── a candidate asks ──► withdrawal ── most voters withdraw ──► election
//! ```

use std::{collections::VecDeque, time::Duration};

use super::LEADER_LEASE;
use crate::timings::Timings;

/// The minimum time limit for a renewal. Even with the longest round trip, a heartbeat is
/// acknowledged sooner.
const LEAST_LIMIT: Duration = Duration::from_secs(1);

/// The limit for the first renewal of a term, in which all members attach at once.
const FIRST_LIMIT: Duration = Duration::from_secs(10);

/// How long a complaint counts towards the time limit for the leaders of later terms.
const REMEMBERED: Duration = Duration::from_mins(2);

/// The maximum number of times that the limit doubles. It doubles with each remembered complaint
/// but the first, so that a load that overwhelms every leader causes no chain of elections.
const MOST_DOUBLINGS: usize = 5;

/// A voter's record of its leader's lease renewals. All times are on the voter's monotonic clock.
#[derive(Debug, Default)]
pub struct Renewals {
    /// The term of the leader, and when this voter began to follow it.
    term: u64,
    followed: Duration,
    /// The time since which this voter has waited for a renewal. `None` while another voter relays
    /// the member's heartbeats, because that voter may cause the delay.
    owed_since: Option<Duration>,
    /// The timings of the last renewal in this term.
    timings: Option<Timings>,
    complains_until: Duration,
    withdrawn_until: Duration,
    /// The last terms with a complaint, each with the time of its first complaint.
    complaints: VecDeque<(u64, Duration)>,
}

impl Renewals {
    /// Records a message from the leader of `term`.
    pub fn follow(&mut self, term: u64, now: Duration) {
        if term > self.term {
            let mut complaints = std::mem::take(&mut self.complaints);
            complaints.retain(|(_, at)| now.saturating_sub(*at) < REMEMBERED);
            *self = Self {
                term,
                followed: now,
                owed_since: Some(now),
                complaints,
                ..Self::default()
            };
        }
    }

    /// Records that the member opens a stream through this voter.
    pub fn asked(&mut self, now: Duration) {
        self.owed_since.get_or_insert(now);
    }

    /// Records that the leader acknowledged a heartbeat that the member sent through this voter at
    /// `sent`.
    pub fn renewed(&mut self, sent: Duration, timings: Timings) {
        if sent >= self.followed {
            self.owed_since = self.owed_since.max(Some(sent));
            self.timings = Some(timings);
        }
    }

    /// Records that the leader acknowledged a heartbeat that the member sent through another voter.
    pub fn renewed_elsewhere(&mut self, timings: Timings) {
        self.owed_since = None;
        self.timings = Some(timings);
    }

    /// Extends the leader's deadline by `pause`, the time for which this voter's own process was
    /// paused.
    pub fn excuse(&mut self, pause: Duration) {
        self.owed_since = self.owed_since.map(|since| since + pause);
    }

    /// Returns the deadline for the leader's next renewal. At that deadline, three quarters of the
    /// time between the next heartbeat and the end of the lease are left for an election.
    #[must_use]
    pub fn late_at(&self) -> Option<Duration> {
        let limit = self.timings.map_or(FIRST_LIMIT, |timings| {
            let slack = timings.lease().saturating_sub(timings.heartbeat());
            LEAST_LIMIT.max(timings.heartbeat() + slack / 4)
        });
        let earlier = self.complaints.iter().filter(|(term, _)| *term < self.term);
        let doublings = earlier.count().saturating_sub(1).min(MOST_DOUBLINGS);
        Some(self.owed_since? + limit * (1 << doublings))
    }

    /// Complains for the length of a lease if the leader is late. Returns whether this is the first
    /// complaint of the term.
    pub fn look(&mut self, now: Duration) -> bool {
        if self.late_at().is_none_or(|late| now < late) {
            return false;
        }
        self.complains_until = now + self.timings.unwrap_or_default().lease();
        let is_first = self.complaints.iter().all(|(term, _)| *term != self.term);
        if is_first {
            self.complaints.push_front((self.term, now));
            self.complaints.truncate(MOST_DOUBLINGS + 2);
        }
        is_first
    }

    /// Whether this voter wants the leader of `term` replaced.
    #[must_use]
    pub fn complains(&self, term: u64, now: Duration) -> bool {
        term == self.term && now < self.complains_until
    }

    /// Records that this voter supports a candidate. The voter accepts no log entries during the
    /// election, because a log longer than the candidate's would forbid its vote.
    pub fn withdraw(&mut self, now: Duration) {
        self.withdrawn_until = now + LEADER_LEASE;
    }

    /// Whether this voter refuses the entries of the leader of `term`.
    #[must_use]
    pub fn has_withdrawn(&self, term: u64, now: Duration) -> bool {
        term == self.term && now < self.withdrawn_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn served(renewals: &mut Renewals, term: u64, at: u64) {
        renewals.follow(term, ms(at));
        renewals.renewed(ms(at), Timings::default());
    }

    #[test]
    fn a_late_renewal_is_a_complaint_that_lasts_a_lease_and_ends_with_the_term() {
        let mut renewals = Renewals::default();
        served(&mut renewals, 1, 0);
        assert!(!renewals.look(ms(1_624)));
        assert!(renewals.look(ms(1_625)));
        renewals.renewed(ms(1_500), Timings::default());
        assert!(renewals.complains(1, ms(6_624)));
        assert!(!renewals.complains(1, ms(6_625)));
        renewals.follow(2, ms(2_000));
        assert!(!renewals.complains(1, ms(2_000)) && !renewals.complains(2, ms(2_000)));
        assert_eq!(renewals.late_at(), Some(ms(12_000)));
    }

    #[test]
    fn neither_another_relay_nor_an_own_pause_counts_against_the_leader() {
        let mut renewals = Renewals::default();
        served(&mut renewals, 1, 0);
        renewals.excuse(ms(3_000));
        assert_eq!(renewals.late_at(), Some(ms(4_625)));
        renewals.renewed_elsewhere(Timings::default());
        assert_eq!(renewals.late_at(), None);
        renewals.asked(ms(9_000));
        assert_eq!(renewals.late_at(), Some(ms(10_625)));
    }

    #[test]
    fn leaders_that_are_late_one_after_the_other_get_more_and_more_time() {
        let mut renewals = Renewals::default();
        let mut limits = Vec::new();
        for (term, at) in [(1, 0), (2, 10_000), (3, 20_000), (4, 30_000), (5, 300_000)] {
            served(&mut renewals, term, at);
            let late = renewals.late_at().unwrap();
            assert!(renewals.look(late));
            limits.push(late.saturating_sub(ms(at)).as_millis());
        }
        assert_eq!(limits, [1_625, 1_625, 3_250, 6_500, 1_625]);
    }
}

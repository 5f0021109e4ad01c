//! Suspicion: the members that are silent for longer than they usually are, before their leases
//! end.
//!
//! ```text
//!  heard ── 2 heartbeats + 4 × jitter ──► suspected ── heard steadily for a while ──► heard again
//!                                             └─────── its lease ends ──► lost (lease)
//! ```
//!
//! Suspicion is soft state: it exists only in the leader's memory and removes no workload from a
//! member. A false suspicion only costs some surge replicas for a few seconds, so the timeout can
//! be short.
//!
//! The timeout adapts to the jitter of each member's heartbeats, like TCP's retransmission timeout
//! (RFC 6298: the mean deviation, smoothed by 1/4, counts fourfold). Only the interval between
//! heartbeats counts, so a constant network delay, however long, causes no suspicion. A false
//! suspicion raises the member's measured jitter, and so its next timeout.

use std::{collections::BTreeSet, time::Duration};

use crate::{active::Role, id::MemberName, timings::Timings};

/// The number of consecutive heartbeats that a member must miss to be suspected. A single lost
/// heartbeat causes no suspicion.
const MISSED: u32 = 2;

/// The weight of the smoothed deviation in the timeout, and the divisor by which a new sample is
/// smoothed (RFC 6298).
const DEVIATIONS: u32 = 4;
const SMOOTHED_BY: u32 = 4;

/// The minimum allowance for jitter is the heartbeat interval divided by this number. It covers the
/// delay of a timer on a busy machine.
const LEAST_ALLOWANCE: u32 = 5;

/// The steady period: the number of heartbeat intervals for which a suspected member must send
/// regular heartbeats before the suspicion ends.
const STEADY_FOR: u32 = 10;

/// A member is flapping if it is suspected again within this many steady periods.
const FLAPS_WITHIN: u32 = 10;

/// The maximum number of times that the steady period doubles for a flapping member: from 5 s to 5
/// min 20 s by default.
const MOST_DOUBLINGS: u32 = 6;

/// The failure detector for one member, which tracks the regularity of its heartbeats. All times
/// are on the leader's monotonic clock.
#[derive(Debug)]
pub(crate) struct FailureDetector {
    heard: Duration,
    /// When the member's active operator was last heard. The standby's heartbeats do not count for
    /// regularity.
    active_heard: Duration,
    /// The smoothed deviation of the heartbeat interval from its target.
    deviation: Duration,
    /// The end of the last silence that was long enough for suspicion.
    steady_since: Duration,
    suspected: bool,
    /// Whether the next heartbeat ends the suspicion.
    until_heard: bool,
    /// When the last suspicion ended.
    cleared: Option<Duration>,
    /// The number of consecutive suspicions that began less than ten steady periods after the
    /// previous suspicion ended.
    doublings: u32,
    /// The extra time to find another voter, while the voter that relayed the last heartbeat may be
    /// gone.
    grace: Duration,
}

/// Returns the time from the last heartbeat until a member with regular heartbeats is suspected.
#[must_use]
pub fn suspect_after(timings: Timings) -> Duration {
    timings.heartbeat() * MISSED + timings.heartbeat() / LEAST_ALLOWANCE
}

impl FailureDetector {
    /// Creates the detector as if the member had sent a heartbeat at `now`, which may be in the
    /// future.
    pub(crate) fn new(now: Duration) -> Self {
        Self {
            heard: now,
            active_heard: now,
            deviation: Duration::ZERO,
            steady_since: now,
            suspected: false,
            until_heard: false,
            cleared: None,
            doublings: 0,
            grace: Duration::ZERO,
        }
    }

    /// Marks the member as suspected, regardless of its heartbeats so far.
    pub(crate) fn suspect(&mut self, now: Duration) {
        self.suspected = true;
        self.steady_since = now;
    }

    /// Marks the member as suspected until its next heartbeat.
    pub(crate) fn suspect_until_heard(&mut self, now: Duration) {
        self.suspect(now);
        self.until_heard = true;
    }

    /// Gives the member extra time to find another voter, unless the voter that relayed its last
    /// heartbeat was heard after the next heartbeat was due. `relay_heard` is `None` for a member
    /// without a relay.
    pub(crate) fn allow_for_relay(&mut self, relay_heard: Option<Duration>, timings: Timings) {
        let due = self.heard + timings.heartbeat() + timings.heartbeat() / LEAST_ALLOWANCE;
        self.grace = if relay_heard.is_some_and(|heard| heard < due) {
            timings.answer_within()
        } else {
            Duration::ZERO
        };
    }

    pub(crate) fn heard(&mut self, now: Duration, role: Role, timings: Timings) {
        if std::mem::take(&mut self.until_heard) {
            self.suspected = false;
        }
        self.look(now, timings);
        if role == Role::Active {
            // Skip the first interval of a member that was given time to attach: `active_heard` is
            // then still in the future.
            if let Some(mut interval) = now.checked_sub(self.active_heard) {
                // The standby sent heartbeats while the active operator was away, so cap the
                // interval.
                if self.heard > self.active_heard {
                    interval = interval.min(timings.heartbeat() * MISSED);
                }
                let deviation = interval.abs_diff(timings.heartbeat());
                self.deviation = (self.deviation * (SMOOTHED_BY - 1) + deviation) / SMOOTHED_BY;
            }
            self.active_heard = now;
        }
        self.heard = now;
    }

    /// Whether the member is suspected at `now`.
    pub(crate) fn look(&mut self, now: Duration, timings: Timings) -> bool {
        let steady_for = timings.heartbeat() * STEADY_FOR * 2_u32.pow(self.doublings);
        if now >= self.suspect_at(timings) {
            if !self.suspected {
                let calm = self.cleared.map(|at| now.saturating_sub(at));
                let flaps = calm.is_some_and(|calm| calm < steady_for * FLAPS_WITHIN);
                let doublings = if flaps { self.doublings + 1 } else { 0 };
                self.doublings = doublings.min(MOST_DOUBLINGS);
            }
            self.suspect(now);
        } else if self.suspected && now.saturating_sub(self.steady_since) >= steady_for {
            self.suspected = false;
            self.cleared = Some(now);
        }
        self.suspected
    }

    /// When the silence since the last heartbeat becomes suspicious.
    fn suspect_at(&self, timings: Timings) -> Duration {
        let heartbeat = timings.heartbeat();
        let allowance = (self.deviation * DEVIATIONS).max(heartbeat / LEAST_ALLOWANCE);
        self.heard + heartbeat * MISSED + allowance + self.grace
    }

    /// Returns the time of the next check, if no heartbeat arrives before then.
    pub(crate) fn next_look(&self, timings: Timings) -> Duration {
        self.suspect_at(timings)
    }

    /// Moves the times of the last heartbeats forward by `lateness`, during which the leader was
    /// paused or had no quorum.
    pub(crate) fn excuse(&mut self, lateness: Duration) {
        self.heard += lateness;
        self.active_heard += lateness;
    }
}

/// The silent members, and the subset whose replicas a surge duplicates in other members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Suspects {
    /// The members that are silent.
    pub silent: BTreeSet<MemberName>,
    /// The silent members that a surge covers.
    pub covered: BTreeSet<MemberName>,
}

impl Suspects {
    /// Records the silent members. `members` is the number of members with a lease. If more than
    /// one member and more than a third of them are silent at once, the cause is probably the
    /// leader's own connection, so a brake applies: the surge covers no further member. A covered
    /// member stays covered while it is silent. Returns whether anything changed.
    pub fn update(&mut self, silent: BTreeSet<MemberName>, members: usize) -> bool {
        let mut covered = silent.clone();
        if Self::brakes(silent.len(), members) {
            covered.retain(|name| self.covered.contains(name));
        }
        let next = Self { silent, covered };
        let changed = *self != next;
        *self = next;
        changed
    }

    /// Whether too many of the members are silent at once to start further surges.
    #[must_use]
    fn brakes(silent: usize, members: usize) -> bool {
        silent > 1 && silent * 3 > members
    }

    /// The silent members that are not covered, because too many are silent at once.
    pub fn held_back(&self) -> impl Iterator<Item = &MemberName> {
        self.silent.difference(&self.covered)
    }

    /// Whether the brake leaves a silent member uncovered.
    #[must_use]
    pub fn is_braked(&self) -> bool {
        self.held_back().next().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMINGS: Timings = Timings {
        lease_ms: 5_000,
        heartbeat_ms: 500,
    };

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns the detector of a member that has sent a heartbeat every half second for a minute,
    /// and the time of the last heartbeat.
    fn steady() -> (FailureDetector, u64) {
        let mut pulse = FailureDetector::new(ms(0));
        hear(&mut pulse, 500, 60_000);
        (pulse, 60_000)
    }

    /// Records a heartbeat every half second from `from` to `until`, inclusive.
    fn hear(pulse: &mut FailureDetector, from: u64, until: u64) {
        for at in (from..=until).step_by(500) {
            pulse.heard(ms(at), Role::Active, TIMINGS);
        }
    }

    /// Returns the milliseconds after `from` until the member's suspicion equals `suspected`.
    fn changes_to(pulse: &mut FailureDetector, suspected: bool, from: u64) -> u64 {
        let mut times = (from..).take(1_000_000);
        let at = times.find(|at| pulse.look(ms(*at), TIMINGS) == suspected);
        at.unwrap() - from
    }

    #[test]
    fn a_steady_member_is_suspected_after_two_missed_heartbeats_and_a_fifth_of_one() {
        let (mut pulse, last) = steady();
        assert_eq!(changes_to(&mut pulse, true, last), 1_100);
        assert_eq!(pulse.next_look(TIMINGS), ms(last + 1_100));
    }

    #[test]
    fn an_irregular_member_is_suspected_later_by_four_times_its_deviation() {
        let mut pulse = FailureDetector::new(ms(0));
        let mut at = 0;
        for number in 0..200 {
            at += if number % 2 == 0 { 300 } else { 700 };
            pulse.heard(ms(at), Role::Active, TIMINGS);
        }
        // The deviation is 200 ms at each heartbeat.
        let after = changes_to(&mut pulse, true, at);
        assert!((1_790..=1_800).contains(&after), "{after}");
    }

    #[test]
    fn a_standby_keeps_its_member_from_suspicion_and_is_no_irregularity() {
        let mut pulse = FailureDetector::new(ms(0));
        for at in (500..=60_000).step_by(500) {
            pulse.heard(ms(at - 370), Role::Standby, TIMINGS);
            pulse.heard(ms(at), Role::Active, TIMINGS);
        }
        for at in (60_130..=90_130).step_by(500) {
            pulse.heard(ms(at), Role::Standby, TIMINGS);
            assert!(!pulse.look(ms(at), TIMINGS));
        }
        assert_eq!(changes_to(&mut pulse, true, 90_130), 1_100);
        // The active operator returns after half a minute. That gap does not count as a silence of
        // the member.
        hear(&mut pulse, 90_500, 92_000);
        assert!(changes_to(&mut pulse, true, 92_000) < 1_500);
    }

    #[test]
    fn a_constant_delay_is_no_irregularity() {
        let mut pulse = FailureDetector::new(ms(0));
        hear(&mut pulse, 2_500, 60_500);
        assert_eq!(changes_to(&mut pulse, true, 60_500), 1_100);
    }

    #[test]
    fn suspicion_ends_after_ten_steady_heartbeats_and_each_time_later_for_a_member_that_flaps() {
        let (mut pulse, mut last) = steady();
        let mut waits = Vec::new();
        for _ in 0..9 {
            changes_to(&mut pulse, true, last);
            let back = last + 4_000;
            hear(&mut pulse, back, back);
            let mut at = back;
            while pulse.look(ms(at), TIMINGS) {
                at += 500;
                pulse.heard(ms(at), Role::Active, TIMINGS);
            }
            waits.push((at - back) / 1_000);
            // The heartbeats are regular for a while, but too briefly to reset the doubling.
            hear(&mut pulse, at + 500, at + 20_000);
            last = at + 20_000;
        }
        assert_eq!(waits, [5, 10, 20, 40, 80, 160, 320, 320, 320]);
        // After a long period of regular heartbeats, the next suspicion has the initial length
        // again.
        hear(&mut pulse, last + 500, last + 3_600_000);
        last += 3_600_000;
        changes_to(&mut pulse, true, last);
        hear(&mut pulse, last + 2_000, last + 6_500);
        assert!(pulse.look(ms(last + 6_500), TIMINGS));
        hear(&mut pulse, last + 7_000, last + 7_000);
        assert!(!pulse.look(ms(last + 7_000), TIMINGS));
    }

    #[test]
    fn a_leader_that_stood_still_suspects_nobody_for_it() {
        let (mut pulse, last) = steady();
        pulse.excuse(ms(10_000));
        assert!(!pulse.look(ms(last + 11_000), TIMINGS));
        assert!(pulse.look(ms(last + 11_100), TIMINGS));
    }

    #[test]
    fn more_than_a_third_that_is_silent_at_once_is_not_acted_on() {
        let names = |names: &str| -> BTreeSet<MemberName> {
            let names = names.split_whitespace();
            names.map(|name| name.parse().unwrap()).collect()
        };
        let mut suspects = Suspects::default();
        let mut steps = Vec::new();
        for silent in ["a-1", "a-1 b-1 c-1", "b-1 c-1", "b-1", ""] {
            suspects.update(names(silent), 6);
            steps.push((suspects.covered.clone(), suspects.is_braked()));
        }
        assert_eq!(
            steps,
            [
                (names("a-1"), false),
                (names("a-1"), true),
                (names("b-1 c-1"), false),
                (names("b-1"), false),
                (names(""), false)
            ]
        );
        // If one of two members is silent, the cause is unknown, and a surge costs little.
        assert!(suspects.update(names("a-1"), 2));
        assert_eq!(suspects.covered, names("a-1"));
        assert!(!suspects.update(names("a-1"), 2));
    }
}

//! The election timeout: a voter starts an election when its leader has been silent for longer than
//! it recently was.
//!
//! ```text
//!  leader heard ── patience ──► the next in line stands ── TURN ──► the one after it ── TURN ──► …
//!                                    └─ granted by a majority: it leads ─► heard
//! ```
//!
//! The timeout adapts to the silences that each voter observes. So a stable network gets a fast
//! election, and neither a long network path nor a busy machine deposes a leader. Only the interval
//! between messages counts, not their latency.
//!
//! The consensus engine, not this module, decides which voters are eligible and when a vote is
//! refused.

use std::{collections::BTreeSet, ops::Bound, time::Duration};

use crate::id::NodeId;

mod renewals;
mod terms;

pub use renewals::Renewals;
pub use terms::{MAX_TERM_STEP, TermCeiling};

/// How often a leader sends a heartbeat to the other voters.
pub const HEARTBEAT: Duration = Duration::from_millis(250);

/// How long a voter that heard its leader votes for no other candidate: three heartbeats.
pub const LEADER_LEASE: Duration = Duration::from_millis(750);

/// How long a leader keeps acknowledging members' heartbeats after it last heard from a majority.
/// Also the time that a new leader waits in addition to a lease before it declares a member lost.
///
/// Both times must be equal. A leader that is cut off may grant leases for this long after a
/// majority last heard from it. A new leader may have been elected right after that contact,
/// because a restarted voter has forgotten [`LEADER_LEASE`]. The new leader waits longer by the
/// same time, so it ends no lease that a member may still hold.
pub const ACKNOWLEDGES_FOR: Duration = Duration::from_secs(1);

/// The longest round trip between voters. The message that a majority last answered may be two
/// round trips old, which must be less than [`ACKNOWLEDGES_FOR`].
pub const LONGEST_ROUND_TRIP: Duration = Duration::from_millis(400);

/// The delay between the elections that two consecutive voters in the line of succession start. A
/// candidate first runs a pre-vote, which takes a round trip, and then requests votes. If half a
/// round trip is shorter than this delay, the first candidate's request reaches the second
/// candidate before the second sends its own request.
pub const TURN: Duration = Duration::from_millis(250);

/// The maximum election timeout. A leader that is often silent for longer is of no use.
pub const MOST_PATIENCE: Duration = Duration::from_secs(3);

/// A silence affects the election timeout for at least this long, and for at most twice as long.
const REMEMBERED: Duration = Duration::from_mins(1);

/// A voter's record of its leader's silences. All times are on the voter's monotonic clock.
#[derive(Debug)]
pub struct Silence {
    heard: Duration,
    /// The term of the leader that was heard last.
    term: u64,
    /// The longest silence in the window that began at `counted`, and the longest silence in the
    /// previous window.
    longest: [Duration; 2],
    counted: Duration,
    /// When this voter last started an election, if it has heard from no leader since.
    stood: Option<Duration>,
    last_heard: Option<Duration>,
}

impl Silence {
    /// Creates the record of a voter that starts at `now`.
    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self {
            heard: now,
            term: 0,
            longest: [Duration::ZERO; 2],
            counted: now,
            stood: None,
            last_heard: None,
        }
    }

    /// When a leader was last heard.
    #[must_use]
    pub fn last_heard(&self) -> Option<Duration> {
        self.last_heard
    }

    /// Records a message from the leader of `term`. Silence before that term does not count.
    pub fn heard(&mut self, now: Duration, term: u64) {
        if std::mem::replace(&mut self.term, term) != term {
            self.begin(now);
        }
        if now.saturating_sub(self.counted) >= REMEMBERED {
            self.longest = [Duration::ZERO, self.longest[0]];
            self.counted = now;
        }
        self.longest[0] = self.longest[0].max(now.saturating_sub(self.heard));
        self.last_heard = Some(now);
        self.begin(now);
    }

    /// Restarts the election timer, because this voter was the leader until now or has just voted.
    /// Earlier silence does not count.
    pub fn begin(&mut self, now: Duration) {
        self.heard = self.heard.max(now);
        self.stood = None;
    }

    /// Returns the election timeout: twice the leader's longest recent silence, rounded up to whole
    /// heartbeats so that it seldom changes.
    #[must_use]
    pub fn patience(&self) -> Duration {
        let longest = self.longest[0].max(self.longest[1]) * 2;
        let beats = longest.as_millis().div_ceil(HEARTBEAT.as_millis());
        let beats = u32::try_from(beats).unwrap_or(u32::MAX);
        HEARTBEAT
            .saturating_mul(beats)
            .clamp(LEADER_LEASE, MOST_PATIENCE)
    }

    /// Returns when the voter at `place` in the line of succession starts an election, if it hears
    /// from no leader until then.
    #[must_use]
    pub fn stands_at(&self, place: u32) -> Duration {
        let since = self
            .stood
            .map_or_else(|| self.heard + self.patience(), |at| at + LEADER_LEASE);
        since + TURN * place
    }

    /// Records that the voter starts an election. Returns whether this is its first attempt since
    /// it last heard from a leader.
    pub fn stand(&mut self, now: Duration) -> bool {
        self.stood.replace(now).is_none()
    }

    /// Records that the voter's process was paused until `now`. The voter gets one [`TURN`] to read
    /// the messages that arrived meanwhile.
    pub fn oversleep(&mut self, now: Duration) {
        self.stood = None;
        self.heard = self.heard.max((now + TURN).saturating_sub(self.patience()));
    }
}

/// Returns the position of `own` in the line of succession after `leader`. The next higher node id
/// is first, and the leader itself, which may have restarted, is last. Returns `None` if `own` is
/// not a voter.
#[must_use]
pub fn place(voters: &BTreeSet<NodeId>, leader: Option<NodeId>, own: NodeId) -> Option<u32> {
    let after = leader.map_or(Bound::Unbounded, Bound::Excluded);
    let later = voters.range((after, Bound::Unbounded));
    let mut line = later.chain(voters);
    let place = line.position(|voter| *voter == own)?;
    u32::try_from(place).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns a voter that has heard from its leader at the intervals `pauses`, repeated up to
    /// `until`, and the time of the last message.
    fn hearing(pauses: &[u64], until: u64) -> (Silence, u64) {
        let (mut silence, mut at) = (Silence::new(ms(0)), 0);
        for pause in pauses.iter().cycle() {
            at += pause;
            silence.heard(ms(at), 1);
            if at >= until {
                break;
            }
        }
        (silence, at)
    }

    #[test]
    fn a_regular_leader_is_followed_after_three_heartbeats_and_an_irregular_one_later() {
        let patience = |pauses: &[u64]| hearing(pauses, 10_000).0.patience().as_millis();
        assert_eq!(patience(&[250]), 750);
        assert_eq!(patience(&[250, 250, 600]), 1_250);
        assert_eq!(patience(&[250, 9_000]), 3_000);
    }

    #[test]
    fn a_silence_is_forgotten_after_one_to_two_minutes() {
        let (mut silence, from) = hearing(&[1_000], 2_000);
        let mut patience = Vec::new();
        for at in (from..=from + 180_000).step_by(250) {
            silence.heard(ms(at), 1);
            if (at - from).is_multiple_of(30_000) {
                patience.push(silence.patience().as_millis());
            }
        }
        assert_eq!(patience, [2_000, 2_000, 2_000, 2_000, 750, 750, 750]);
    }

    #[test]
    fn who_is_next_in_line_stands_first_and_again_until_a_leader_is_heard() {
        let (mut silence, last) = hearing(&[250], 10_000);
        let stands = |silence: &Silence| {
            [0, 1, 2].map(|place| {
                silence
                    .stands_at(place)
                    .saturating_sub(ms(last))
                    .as_millis()
            })
        };
        assert_eq!(stands(&silence), [750, 1_000, 1_250]);
        silence.stand(ms(last + 750));
        assert_eq!(stands(&silence), [1_500, 1_750, 2_000]);
        silence.heard(ms(last + 800), 2);
        assert_eq!(stands(&silence)[0], 800 + 750);
        silence.heard(ms(last + 1_800), 2);
        assert_eq!(stands(&silence)[0], 1_800 + 2_000);
    }

    #[test]
    fn a_voter_that_stood_still_reads_first_what_it_was_sent() {
        let (mut silence, last) = hearing(&[250], 10_000);
        silence.oversleep(ms(last + 20_000));
        assert_eq!(silence.stands_at(0), ms(last + 20_250));
    }

    #[test]
    fn a_voter_that_led_waits_for_the_next_leader_as_for_any_other() {
        let (mut silence, last) = hearing(&[250], 10_000);
        silence.begin(ms(last + 600_000));
        assert_eq!(silence.stands_at(0), ms(last + 600_750));
        assert_eq!(silence.last_heard(), Some(ms(last)));
        assert_eq!(silence.patience(), LEADER_LEASE);
    }

    #[test]
    fn the_line_begins_after_the_leader_and_ends_with_it_and_only_voters_are_in_it() {
        let voters = BTreeSet::from([1, 4, 9].map(NodeId));
        let places = |leader| [1, 4, 9, 5].map(|own| place(&voters, leader, NodeId(own)));
        assert_eq!(places(Some(NodeId(4))), [Some(1), Some(2), Some(0), None]);
        assert_eq!(places(Some(NodeId(9))), [Some(0), Some(1), Some(2), None]);
        assert_eq!(places(None), [Some(0), Some(1), Some(2), None]);
    }
}

//! Decides whether a leader accepts the higher term with which a follower, the *challenger*,
//! answers (docs/adr/0047).
//!
//! An honest voter has a higher term after a failed election, and then follows no leader of a lower
//! term. But any voter can claim a higher term.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{election::LEADER_LEASE, id::NodeId, state::State};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The minimum interval at which a leader with a majority accepts a higher term from the same
/// challenger.
const HEEDED_EVERY: Duration = Duration::from_secs(30);

/// How long the leader ignores the challenger while it runs for re-election: the time for a
/// pre-vote and a vote.
const DEFENDS_FOR: Duration = Duration::from_millis(1_500);

/// A leader's record of its followers and challengers. Each map has at most one entry for each seat
/// that this process has led.
#[derive(Debug, Default)]
pub(super) struct Challenges(Mutex<Record>);

#[derive(Debug, Default)]
struct Record {
    /// When each voter last answered as a follower.
    followed: BTreeMap<NodeId, Instant>,
    /// When the leader last accepted each challenger's term although a majority still followed.
    heeded: BTreeMap<NodeId, Instant>,
}

impl Challenges {
    /// Records that `voter` answered as a follower.
    pub(super) fn followed_by(&self, voter: NodeId) {
        self.0.lock().followed.insert(voter, Instant::now());
    }

    /// Whether `leader` accepts the higher term of `challenger`.
    pub(super) fn heeds(&self, state: &State, leader: NodeId, challenger: NodeId) -> bool {
        let mut record = self.0.lock();
        record.followed.remove(&challenger);
        let follows = |voter: &&NodeId| {
            let answered = record.followed.get(voter);
            **voter == leader || answered.is_some_and(|at| at.elapsed() < LEADER_LEASE)
        };
        if state.voters.iter().filter(follows).count() * 2 <= state.voters.len() {
            return true;
        }
        record.heeded.retain(|_, at| at.elapsed() < HEEDED_EVERY);
        let is_first = !record.heeded.contains_key(&challenger);
        record.heeded.entry(challenger).or_insert_with(Instant::now);
        is_first
    }

    /// Returns the challenger against which this voter is currently running for re-election.
    pub(super) fn challenger(&self) -> Option<NodeId> {
        let record = self.0.lock();
        let newest = record.heeded.iter().max_by_key(|(_, at)| **at);
        let (challenger, at) = newest?;
        (at.elapsed() < DEFENDS_FOR).then_some(*challenger)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_leader_with_a_majority_heeds_a_challenger_twice_a_minute_and_defends_itself() {
        let [leader, follower, challenger] = [1, 2, 3].map(NodeId);
        let state = State {
            voters: [leader, follower, challenger].into(),
            ..State::default()
        };
        let challenges = Challenges::default();
        challenges.followed_by(follower);
        assert!(challenges.heeds(&state, leader, challenger));
        assert_eq!(challenges.challenger(), Some(challenger));
        assert!(!challenges.heeds(&state, leader, challenger));

        advance(DEFENDS_FOR).await;
        assert!(challenges.heeds(&state, leader, challenger), "no majority");
        assert_eq!(challenges.challenger(), None);

        advance(HEEDED_EVERY).await;
        challenges.followed_by(follower);
        assert!(challenges.heeds(&state, leader, challenger));
    }
}

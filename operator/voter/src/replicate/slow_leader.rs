//! Replaces a leader that is still reachable but renews leases too late, and protects a healthy
//! leader from being replaced (docs/adr/0047).
//!
//! While the engine hears from its leader, it refuses every candidate, unless the vote request is
//! flagged as a leadership transfer. This voter sets that flag itself, and ignores the flag that a
//! candidate sends.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    election::{HEARTBEAT, Renewals, TURN},
    mutation::{Mutation, is_on},
};
use openraft::{RaftState, async_runtime::WatchReceiver as _, raft::VoteRequest};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::{
    engine::{TypeConfig, Vote},
    machine::Raft,
    network::Network,
};

/// How this voter treats a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stance {
    /// The engine decides.
    Neutral,
    /// The candidate may be elected although the leader is still heard.
    Open,
    /// The candidate is the leader that is being replaced.
    Opposed,
}

/// This voter's opinion of its leader. Clones share the state.
#[derive(Clone)]
pub(super) struct SlowLeaderCheck {
    started: Instant,
    opinion: Arc<Mutex<LeaderRecord>>,
}

#[derive(Default)]
struct LeaderRecord {
    renewals: Renewals,
    /// The vote of the leader that was heard last.
    leader: Option<Vote>,
    /// The vote of a leader that is transferring its leadership, and the node id of its successor.
    transfer: Option<(Vote, u64)>,
}

impl Default for SlowLeaderCheck {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            opinion: Arc::default(),
        }
    }
}

impl SlowLeaderCheck {
    /// Reads or changes the record of renewals. `action` also gets the present time on the clock of
    /// that record.
    pub(super) fn renewals<T>(&self, action: impl FnOnce(&mut Renewals, Duration) -> T) -> T {
        action(&mut self.opinion.lock().renewals, self.started.elapsed())
    }

    /// Records a message from the leader whose vote is `leader`.
    pub(super) fn follow(&self, leader: Vote) {
        let mut opinion = self.opinion.lock();
        opinion.leader = Some(leader);
        let now = self.started.elapsed();
        opinion.renewals.follow(leader.leader_id.term, now);
    }

    /// Records that the leader whose vote is `leader` transfers its leadership to `successor`.
    pub(super) fn transfer(&self, leader: Vote, successor: u64) {
        self.opinion.lock().transfer = Some((leader, successor));
    }

    /// The stance towards `candidate` of a voter whose vote is `own`.
    pub(super) fn stance(&self, own: &Vote, candidate: u64) -> Stance {
        let (opinion, now) = (self.opinion.lock(), self.started.elapsed());
        if opinion.transfer == Some((*own, candidate)) {
            return Stance::Open;
        }
        let Some(leader) = opinion.leader else {
            return Stance::Neutral;
        };
        let (term, has_led) = (leader.leader_id.term, leader.leader_id.node_id == candidate);
        if has_led && opinion.renewals.has_withdrawn(term, now) {
            return Stance::Opposed;
        }
        // A leader that a single voter has challenged runs for re-election, and keeps the votes of
        // the followers that have no complaint.
        if leader == *own && has_led != opinion.renewals.complains(term, now) {
            return Stance::Open;
        }
        Stance::Neutral
    }

    /// Asks the other voters to replace the leader whenever it is late. Returns when the engine is
    /// gone.
    pub(super) async fn keep(self, network: Network, engine: impl Fn() -> Option<Raft>) {
        loop {
            let planned = self.renewals(|renewals, now| {
                let late = renewals.late_at().filter(|late| *late > now);
                late.unwrap_or(Duration::MAX).min(now + HEARTBEAT)
            });
            sleep_until(self.started + planned).await;
            let Some(raft) = engine() else { return };
            let vote = raft.server_metrics().borrow_watched().vote;
            if self.complains(&vote, planned) && !is_on(Mutation::ReplaceSlowLeader) {
                self.stand(&network, &raft, vote).await;
            }
        }
    }

    /// Whether this voter, whose vote is `own`, follows a leader that it wants replaced. `planned`
    /// is the time for which this check was scheduled.
    fn complains(&self, own: &Vote, planned: Duration) -> bool {
        let (mut opinion, now) = (self.opinion.lock(), self.started.elapsed());
        if opinion.leader != Some(*own) {
            return false;
        }
        let pause = now.saturating_sub(planned);
        if pause > TURN {
            opinion.renewals.excuse(pause);
        }
        if opinion.renewals.look(now) {
            warn!(
                leader = own.leader_id.node_id,
                "the leader renews this member's lease too late; it is replaced if most voters find the same"
            );
        }
        opinion.renewals.complains(own.leader_id.term, now)
    }

    /// Starts an election if a majority would replace the leader whose vote is `leader`. The engine
    /// itself would not even send a pre-vote.
    async fn stand(&self, network: &Network, raft: &Raft, leader: Vote) -> Option<()> {
        let position =
            |state: &RaftState<TypeConfig>| (*state.vote_ref(), state.log_ids.last().copied());
        let (_, last_log) = raft.with_raft_state(position).await.ok()?;
        let metrics = raft.server_metrics().borrow_watched().clone();
        // A voter whose own candidacy has failed is in the next term already, and has voted for
        // itself.
        let term = leader.leader_id.term;
        let request = VoteRequest::new(Vote::new(term + 2, metrics.id), last_log);
        let voters = metrics.membership_config.membership();
        let highest = network.would_elect(voters, &request).await?;
        // Another candidate may have been faster.
        let (own, _) = raft.with_raft_state(position).await.ok()?;
        if own != leader {
            return None;
        }
        self.renewals(Renewals::withdraw);
        if highest > term {
            raft.trigger().elect(false).await.ok()?;
        }
        raft.trigger().elect(false).await.ok()
    }
}

//! Has this voter stand for election when its leader is silent for too long ([`hanse_core::election`]), and send heartbeats while it leads.
//!
//! The engine's own timeouts are off. They are drawn between two fixed numbers, and counted from the end of its leader's lease: longer than
//! a quiet network needs, and too short on a bad one.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    election::{HEARTBEAT, Silence, TURN, TermCeiling, place},
    id::NodeId,
};
use openraft::{ServerState, async_runtime::WatchReceiver as _, metrics::RaftServerMetrics};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::info;

use super::{engine::TypeConfig, machine::Raft};

/// What this voter has heard of its leaders. Clones are the same.
#[derive(Clone)]
pub(super) struct Elections {
    started: Instant,
    silence: Arc<Mutex<Silence>>,
    terms: Arc<Mutex<TermCeiling>>,
}

impl Default for Elections {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            terms: Arc::default(),
            silence: Arc::new(Mutex::new(Silence::new(Duration::ZERO))),
        }
    }
}

impl Elections {
    /// Whether a request may take this voter from term `own` to term `asked`.
    pub(super) fn admits(&self, own: u64, asked: u64) -> bool {
        self.terms.lock().admits(own, asked, self.started.elapsed())
    }

    /// The leader of `term` sent something that this voter followed.
    pub(super) fn heard(&self, term: u64) {
        self.silence.lock().heard(self.started.elapsed(), term);
    }

    /// This voter waits for a leader from now on.
    pub(super) fn begin(&self) {
        self.silence.lock().begin(self.started.elapsed());
    }

    /// When this voter last heard a leader.
    pub(super) fn last_heard(&self) -> Option<Instant> {
        let heard = self.silence.lock().last_heard();
        heard.map(|at| self.started + at)
    }

    /// For how long its leader may be silent before this voter stands for election.
    pub(super) fn patience(&self) -> Duration {
        self.silence.lock().patience()
    }

    /// Stands for election whenever it is this voter's turn. `seated`: whether it had a vote when it started; another one waits until its
    /// seat is committed. A leader that `defends` its office against a challenger stands again at once. Ends when there is no engine any more.
    pub(super) async fn keep(
        self,
        mut seated: bool,
        stands_last: impl Fn() -> bool,
        defends: impl Fn() -> bool,
        engine: impl Fn() -> Option<Raft>,
    ) {
        let Some(mut metrics) = engine().map(|raft| raft.server_metrics()) else {
            return;
        };
        loop {
            let place = place_of(&metrics.borrow_watched(), &mut seated, stands_last());
            let Some(place) = place else {
                if metrics.changed().await.is_err() {
                    return;
                }
                self.begin();
                if let Some(raft) = engine().filter(|_| defends()) {
                    // An engine that has stopped ends this loop in its next turn.
                    let _ = raft.trigger().elect(true).await;
                }
                continue;
            };
            let due = self.silence.lock().stands_at(place);
            sleep_until(self.started + due).await;
            let Some(raft) = engine() else { return };
            if place_of(&metrics.borrow_watched(), &mut seated, stands_last()) != Some(place) {
                continue;
            }
            // It asks first whether it would be elected, so that it disturbs no leader that others hear.
            if self.is_due(place, due) && raft.trigger().elect(true).await.is_err() {
                return;
            }
        }
    }

    /// Whether to stand now, at a time that was to be `planned`.
    fn is_due(&self, place: u32, planned: Duration) -> bool {
        let now = self.started.elapsed();
        let mut silence = self.silence.lock();
        if silence.stands_at(place) > now {
            return false;
        }
        if now.saturating_sub(planned) > TURN {
            silence.oversleep(now);
            return false;
        }
        if silence.stand(now) {
            let patience = silence.patience();
            info!(
                ?patience,
                place, "no contact with a leader; starting elections"
            );
        }
        true
    }
}

/// This voter's place in the line of those who would follow the leader; `None` while it leads or has no vote. A witness `stands_last`.
fn place_of(
    metrics: &RaftServerMetrics<TypeConfig>,
    seated: &mut bool,
    stands_last: bool,
) -> Option<u32> {
    let mut committed = metrics.committed_membership_config.voter_ids();
    *seated |= committed.any(|voter| voter == metrics.id);
    if !*seated || metrics.state == ServerState::Leader {
        return None;
    }
    let voters = metrics.membership_config.voter_ids().map(NodeId).collect();
    let leader = metrics.current_leader.map(NodeId);
    let place = place(&voters, leader, NodeId(metrics.id))?;
    let line = u32::try_from(voters.len()).ok()?;
    Some(if stands_last { line + 1 + place } else { place })
}

/// Has the leader send its heartbeats until there is no engine any more. The engine sends none while it does not lead.
pub(super) async fn beat(engine: impl Fn() -> Option<Raft>) {
    while let Some(raft) = engine() {
        if raft.trigger().heartbeat().await.is_err() {
            return;
        }
        drop(raft);
        sleep(HEARTBEAT).await;
    }
}

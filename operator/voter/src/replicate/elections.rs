//! Starts an election when the leader has been silent for too long ([`hanse_core::election`]), and
//! sends heartbeats while this voter is the leader.
//!
//! The engine's own election timeouts are disabled. They are drawn from a fixed range, and count
//! from the end of the leader's lease, so they are too long for a stable network and too short for
//! a bad network.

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

/// This voter's election timer. Clones share the state.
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

    /// Records that this voter accepted a message from the leader of `term`.
    pub(super) fn heard(&self, term: u64) {
        self.silence.lock().heard(self.started.elapsed(), term);
    }

    /// Restarts the election timer.
    pub(super) fn begin(&self) {
        self.silence.lock().begin(self.started.elapsed());
    }

    /// When this voter last heard a leader.
    pub(super) fn last_heard(&self) -> Option<Instant> {
        let heard = self.silence.lock().last_heard();
        heard.map(|at| self.started + at)
    }

    /// Returns the election timeout: how long the leader may be silent before this voter starts an
    /// election.
    pub(super) fn patience(&self) -> Duration {
        self.silence.lock().patience()
    }

    /// Starts an election whenever it is this voter's turn. `seated` says whether the node was a
    /// voter at startup; otherwise it waits until its seat is committed. While `defends` returns
    /// true, a leader that stepped down for a challenger starts a new election at once. Returns
    /// when the engine is gone.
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
                    // If the engine has stopped, the next iteration ends this loop.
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
            // The election starts with a pre-vote, so that it does not disturb a leader that other
            // voters still hear.
            if self.is_due(place, due) && raft.trigger().elect(true).await.is_err() {
                return;
            }
        }
    }

    /// Whether to start an election now. `planned` is the time for which this check was scheduled.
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

/// Returns this voter's position in the leader's line of succession, or `None` while it is the
/// leader or has no vote. `stands_last` is set for a witness, which comes after all other voters.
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

/// Triggers the engine's heartbeats until the engine is gone. The engine sends heartbeats only
/// while it is the leader.
pub(super) async fn beat(engine: impl Fn() -> Option<Raft>) {
    while let Some(raft) = engine() {
        if raft.trigger().heartbeat().await.is_err() {
            return;
        }
        drop(raft);
        sleep(HEARTBEAT).await;
    }
}

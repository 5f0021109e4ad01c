//! The leader's loop: decides which leases are held and what runs where. Each decision is a
//! command, proposed after the one before it is answered.
//!
//! ```text
//!  state changed │ lease due │ member silent │ lost member's heartbeat
//!      └─► expire ─► renew ─► fence ─► suspect ─► schedule (once members were heard) ─► Assign ─► (again)
//! ```
//!
//! Every step reads the current state, computes a decision from it with a pure function of
//! hanse-core, and proposes the decision fenced to this term: a decision of a deposed leader cannot
//! commit later. Planning happens here and never in `apply`, so that two versions in a rolling
//! upgrade cannot compute different states from one log.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    election::ACKNOWLEDGES_FOR,
    id::NodeId,
    lease::{Lessor, Predecessor},
    suspicion::Suspects,
};
use hanse_operator_member::cluster::restarting;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tracing::{info, warn};

use super::{
    forecasts,
    leader_state::LeaderState,
    slices,
    term::{Leader, Term},
};

/// A pass of the loop reads every lease, and heartbeats wait meanwhile. So the loop pauses for a
/// millisecond per this many leases, which is 50 ms among 10,000 members. Without the pause, a
/// burst of entries or of returning members would starve the heartbeats.
const LEASES_PER_MS_OF_PAUSE: u64 = 200;

/// Runs the loop whenever this node is the leader, until `stop`.
pub(super) async fn run(leader: Leader, stop: CancellationToken) {
    // The task holds the whole state, and must end with this seat, because the same process may get
    // another seat.
    let _awake = spawn(&leader, keep_awake);
    let mut leadership = leader.ledger().leadership();
    loop {
        let mut predecessor = None;
        let elected = leadership.wait_for(|now| {
            if !now.is_self {
                predecessor = now.leader.or(predecessor);
            }
            now.is_self
        });
        let term = tokio::select! {
            () = stop.cancelled() => return,
            now = elected => match now {
                Ok(now) => now.term,
                Err(_) => return,
            },
        };
        info!(term, "leading");
        // Once the term has begun, this voter's own member may receive a slice that lists only the
        // standbys that have attached again.
        let has_standby = predecessor.is_some_and(|node| leader.knew_standby(node));
        leader.state.begin_term(term);
        let tasks = [
            spawn(&leader, move |state| slices::publish(state, term)),
            spawn(&leader, forecasts::forecast),
        ];
        let end = tokio::select! {
            () = stop.cancelled() => return,
            _ = leadership.wait_for(|now| !now.is_self || now.term != term) => "the term ended".to_owned(),
            () = lead(&leader, term, predecessor, has_standby) => "the ledger is closed".to_owned(),
        };
        info!(term, reason = end, "no longer leading");
        leader.state.lessor(Lessor::follow);
        leader.metrics.show(&Suspects::default());
        // Once these tasks have ended, nothing more is published for this term.
        for task in tasks {
            task.abort();
            let _ = task.await;
        }
        leader.state.end_term();
    }
}

/// Runs a task until its handle is dropped, and restarts the task after a panic.
fn spawn<F>(
    leader: &Leader,
    task: impl Fn(Arc<LeaderState>) -> F + Send + 'static,
) -> AbortOnDropHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    let state = leader.state.clone();
    AbortOnDropHandle::new(tokio::spawn(restarting(move || task(state.clone()))))
}

/// Tells the lessor regularly that this process is not paused, and whether it hears a quorum. This
/// is a separate task, because heartbeats still arrive during a long decision.
async fn keep_awake(state: Arc<LeaderState>) {
    loop {
        let look_every = state.ledger.read(|state| state.timings.look_every());
        sleep(look_every).await;
        let (now, hears_quorum) = (state.now(), state.ledger.hears_quorum(ACKNOWLEDGES_FOR));
        state.lessor(|lessor| lessor.note_quorum(now, hears_quorum));
    }
}

/// Waits until a quorum confirms this leader, and all entries of earlier terms and all committed
/// proposals of this term are applied.
async fn confirmed(leader: &Leader) {
    while let Err(error) = leader.ledger().confirm_leadership().await {
        warn!(%error, "waiting to be confirmed as the leader");
        sleep(leader.look_every()).await;
    }
}

/// Runs the leader's loop for one term. `predecessor` is the previous leader, if known, and
/// `has_standby` says whether its member has a standby operator. Returns when the ledger is closed.
async fn lead(leader: &Leader, term: u64, predecessor: Option<NodeId>, has_standby: bool) {
    confirmed(leader).await;
    let mut term = Term::new(leader, term);
    let (now, heard) = (leader.state.now(), leader.ledger().leader_heard());
    leader.state.lessor(|lessor| {
        leader.ledger().read(|state| {
            let predecessor = predecessor.and_then(|node| state.member_at(node));
            let predecessor = predecessor.map(|(name, _)| Predecessor {
                name,
                has_standby,
                heard: heard.and_then(|at| now.checked_sub(at.elapsed())),
            });
            lessor.lead(now, state, predecessor);
        });
    });
    let mut applied = leader.ledger().applied();
    loop {
        applied.mark_unchanged();
        // After an error the term continues, and keeps its deadlines and the members' streams,
        // because members do not resend their reports.
        if let Err(error) = term.decide().await {
            warn!(%error, "a decision was not acknowledged; retrying once a quorum responds");
            confirmed(leader).await;

            continue;
        }
        let now = leader.state.now();
        let next = leader.state.lessor(|lessor| lessor.next_look(now));
        let wait = next.map_or(Duration::MAX, |at| at.saturating_sub(now));
        let look = Instant::now() + wait.min(leader.look_every());
        let leases = leader.state.lessor(|lessor| lessor.holders()) as u64;
        let pause = Duration::from_millis(leases / LEASES_PER_MS_OF_PAUSE);
        if !pause.is_zero() {
            sleep(pause.min(leader.look_every())).await;
        }
        tokio::select! {
            changed = applied.changed() => if changed.is_err() { return },
            () = leader.state.look.notified() => {}
            () = sleep_until(look) => {}
        }
    }
}

#[cfg(test)]
mod tests;

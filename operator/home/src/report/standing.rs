//! This member's attachment and lease, for its status.

use std::time::Duration;

use hanse_core::state::Succession;
use hanse_operator_member::uplink::UplinkStanding;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

/// The facts that are not in the slice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Attachment {
    /// This member's stream to the leader is open.
    pub(super) attached: bool,
    /// A leader with a quorum acknowledged a heartbeat within the lease.
    pub(super) quorate: bool,
    /// A ledger that went on without a majority of its voters, and that this member may follow.
    pub(super) offered: Option<Succession>,
    /// Every voter that answers says that this member was revoked.
    pub(super) revoked: bool,
    /// For how long the leader may be silent before this member stands for election.
    pub(super) election_timeout: Option<Duration>,
}

impl Attachment {
    pub(super) fn of(standing: &UplinkStanding) -> Self {
        let ends = standing.lease_ends;
        Self {
            attached: standing.attached,
            quorate: ends.is_some_and(|ends| ends > Instant::now()),
            offered: standing.offered,
            revoked: standing.revoked,
            election_timeout: standing.election_timeout,
        }
    }
}

/// Waits until the standing differs from `seen`. Returns `false` when the uplink has ended.
pub(super) async fn differs(
    standing: &mut watch::Receiver<UplinkStanding>,
    seen: Attachment,
) -> bool {
    loop {
        let now = *standing.borrow_and_update();
        if Attachment::of(&now) != seen {
            return true;
        }
        // Every heartbeat extends the lease; only its end changes the standing.
        let over = async {
            match now.lease_ends.filter(|_| seen.quorate) {
                Some(ends) => sleep_until(ends).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = over => {}
            changed = standing.changed() => if changed.is_err() { return false },
        }
    }
}

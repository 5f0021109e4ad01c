//! Publishes this member's attachment and lease.

use std::{mem, time::Duration};

use hanse_core::{active::Role, state::Succession};
use tokio::{sync::watch, time::Instant};
use tracing::{info, warn};

use super::handle::UplinkStanding;

/// The sending half of [`Uplink::standing`](super::Uplink::standing). Its receivers are woken only
/// by a change.
pub(super) struct StandingSender(pub(super) watch::Sender<UplinkStanding>);

impl StandingSender {
    pub(super) fn is_attached(&self) -> bool {
        self.0.borrow().attached
    }

    /// Whether the published lease still runs, so that no work has been stopped for the lack of it.
    pub(super) fn holds_lease(&self) -> bool {
        self.0.borrow().lease_ends > Some(Instant::now())
    }

    pub(super) fn set_attached(&self, attached: bool) {
        let changed = self.0.send_if_modified(|standing| {
            let changed = standing.attached != attached || standing.since.is_none();
            if changed {
                standing.attached = attached;
                standing.alone = false;
                standing.since = Some(Instant::now());
            }
            changed
        });
        if attached {
            self.offer(None);
            self.set_revoked(false);
        }
        if changed && attached {
            info!("attached to the federation");
        }
    }

    /// Whether the leader hears this operator and not the one of its member that acts.
    pub(super) fn set_alone(&self, alone: bool) {
        self.0
            .send_if_modified(|standing| mem::replace(&mut standing.alone, alone) != alone);
    }

    /// Whether every voter that answers says that this member was revoked.
    pub(super) fn set_revoked(&self, revoked: bool) {
        self.0
            .send_if_modified(|standing| mem::replace(&mut standing.revoked, revoked) != revoked);
    }

    /// As what this operator got a slice on the stream that is open.
    pub(super) fn set_told_as(&self, role: Option<Role>) {
        self.0
            .send_if_modified(|standing| mem::replace(&mut standing.told_as, role) != role);
    }

    /// When the lease ends.
    pub(super) fn set_end(&self, ends: Option<Instant>) {
        self.0
            .send_if_modified(|standing| mem::replace(&mut standing.lease_ends, ends) != ends);
    }

    /// How long this member's own voter waits for a leader.
    pub(super) fn set_election_timeout(&self, timeout: Option<Duration>) {
        self.0.send_if_modified(|standing| {
            mem::replace(&mut standing.election_timeout, timeout) != timeout
        });
    }

    /// The ledger that this member was offered to follow instead of its own.
    pub(super) fn offer(&self, offered: Option<Succession>) {
        let changed = self
            .0
            .send_if_modified(|standing| mem::replace(&mut standing.offered, offered) != offered);
        if let Some(offered) = offered.filter(|_| changed) {
            let by = offered.by.short();
            warn!(
                entry = offered.index,
                by,
                "the ledger was recovered without a majority of its voters; not following it without the owner's approval"
            );
        }
    }
}

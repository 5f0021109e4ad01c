//! Recovers the ledger with this member as its only voter, after the member's owner has decided
//! that a majority will not return (docs/adr/0026).

use anyhow::{Context, ensure};
use hanse_core::{
    id::{NodeId, PrivateKey},
    state::State,
};
use tracing::warn;

use super::seat::SeatKeeper;
use crate::replicate::{
    engine::VoterNode,
    ledger::Ledger,
    succession::{Heir, succeed},
};

impl SeatKeeper {
    /// Recovers the ledger from the replica that the membership names as its heir, if any. A failed
    /// attempt is repeated from the old replica, which stays unchanged. The failed attempt's
    /// replica is deleted first, because it would be mistaken for this member's seat.
    pub(super) fn go_on_alone(&self) -> anyhow::Result<()> {
        let membership = self.membership.now();
        if let Some(begun) = membership.begun {
            let removed = self.replicas().of(begun).remove();
            removed.with_context(|| {
                format!("failed to delete the replica of seat {begun}, which was never complete")
            })?;
            self.membership.change(|it| it.begun = None)?;
        }
        let Some(node) = membership.heir else {
            return Ok(());
        };
        let address = self.settings.peer_address.clone().unwrap_or_default();
        let heir = |key: &PrivateKey| Heir {
            directory: self.replicas().of(node),
            federation: membership.federation,
            node,
            level: self.environment.build.level,
            voter: VoterNode::new(&address, key.public()),
            since: membership.succession.map_or(0, |it| it.index),
        };
        let new = |seat| {
            self.membership.change(|it| it.begun = Some(seat))?;
            Ok(self.replicas().of(seat))
        };
        // The replica may be older than the last key rotations.
        let ring = self.credentials.ring();
        let mut attempt = succeed(&heir(ring.newest()), new);
        for former in &ring.keys()[1..] {
            if attempt.is_err() && self.membership.now().begun.is_none() {
                attempt = succeed(&heir(former), new);
            }
        }
        let succession =
            attempt.with_context(|| format!("the replica of seat {node} cannot go on alone"))?;
        let mut is_wanted = false;
        self.membership.change(|it| {
            is_wanted = it.heir == Some(node);
            if is_wanted {
                it.follow(succession);
                (it.heir, it.begun) = (None, None);
                it.voters.clear();
            }
        })?;
        ensure!(
            is_wanted,
            "its owner no longer wants this member to go on alone"
        );
        let entry = succession.index;
        warn!(
            entry,
            "recovered the ledger with this member as its only voter"
        );
        Ok(())
    }

    /// The seat whose replica this volume holds, in the ledger that this member follows. If it
    /// holds several, the newest.
    pub(super) fn stored_node(&self) -> anyhow::Result<Option<NodeId>> {
        let newest = self.replicas().newest(self.first_index());
        newest.context("failed to look for replicas of the ledger")
    }

    /// The first index of the ledger that this member follows.
    pub(super) fn first_index(&self) -> u64 {
        let succession = self.membership.now().succession;
        succession.map_or(0, |it| it.index)
    }

    /// Deletes a restored backup once this replica has the state; a new replica is empty until the
    /// leader sends the state. Once this replica votes, deletes the replicas of former seats except
    /// the most recent, which may hold entries that were lost with a majority.
    pub(super) async fn forget_former(&self, node: NodeId, ledger: &Ledger) {
        if !comes_to(ledger, |state| state.federation.is_some()).await {
            return;
        }
        self.older.send_replace(None);
        if let Err(error) = self.replicas().forget_restored() {
            warn!(%error, "cannot delete the unused files of a restored backup");
        }
        if !comes_to(ledger, |state| state.voters.contains(&node)).await {
            return;
        }
        if let Err(error) = self.replicas().forget_before(node) {
            warn!(%error, "cannot delete the unused replicas of former seats");
        }
    }
}

/// Waits until `is_so` is true for the replica's state. Returns `false` if the ledger stops first.
async fn comes_to(ledger: &Ledger, is_so: impl Fn(&State) -> bool) -> bool {
    let mut applied = ledger.applied();
    while !ledger.read(&is_so) {
        if applied.changed().await.is_err() {
            return false;
        }
    }
    true
}

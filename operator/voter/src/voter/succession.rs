//! How a voter goes on as the only one, because its owner has decided that a majority will not return (docs/adr/0026).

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
    /// Makes the replica that is to go on the whole ledger, if there is one. An attempt that fails is made again, from the old replica, which
    /// stays as it is. What it has made is deleted first: it would be taken for this member's seat.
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
        // The replica may be older than the last rotations.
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

    /// The seat whose replica this volume holds, in the ledger that this member follows. If it holds several, the newest.
    pub(super) fn stored_node(&self) -> anyhow::Result<Option<NodeId>> {
        let newest = self.replicas().newest(self.first_index());
        newest.context("failed to look for replicas of the ledger")
    }

    /// The first index of the ledger that this member follows.
    pub(super) fn first_index(&self) -> u64 {
        let succession = self.membership.now().succession;
        succession.map_or(0, |it| it.index)
    }

    /// Deletes what was restored from a backup once this replica has the state: a new one is empty until the leader sends it. Deletes the
    /// replicas of former seats once this one votes, but for the last before it: it may have what was lost with a majority.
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

/// Waits until this is true of the replica's state. `false` if it has stopped before.
async fn comes_to(ledger: &Ledger, is_so: impl Fn(&State) -> bool) -> bool {
    let mut applied = ledger.applied();
    while !ledger.read(&is_so) {
        if applied.changed().await.is_err() {
            return false;
        }
    }
    true
}

//! Saves the ledger as one file, for recovery after all replicas are lost
//! (docs/runbooks/quorum-lost.md).
//!
//! ```text
//!  open ledger ──► make ──► file ──► Backup::read ──► restore ──► replica of seat 0 ──► succession
//! ```
//!
//! A backup lacks all later decisions, so a replica that is restored from a backup never votes: its
//! seat, [`RESTORED`], belongs to no member. The replica can only start a new ledger by succession,
//! as any other replica can after a majority of the voters is permanently lost.

use std::io;

use hanse_core::{backup::Backup, id::NodeId, state::AHEAD};
use hanse_operator_member::environment::Directory;

use super::{
    comparison::compare_once,
    engine::VoterNode,
    ledger::{Ledger, LedgerError},
    succession::InitialReplica,
};

/// The seat of a replica that was made from a backup. The ledger gives no seat this number.
pub const RESTORED: NodeId = NodeId(0);

/// Returns a backup of the state at the time of the call, signed by the voters that answer within
/// seconds.
pub async fn make(ledger: &Ledger) -> io::Result<Vec<u8>> {
    let state = ledger.state();
    compare_once(ledger, state.index).await;
    let proven = ledger.proven().borrow().clone();
    let signed = proven.map(|it| it.signed().clone());
    let signed = signed.filter(|it| it.checkpoint.index == state.index);
    let (federation, term) = (ledger.federation(), ledger.leadership().borrow().term);
    let written = move || Backup::write(&state, federation, term, signed);
    Ok(tokio::task::spawn_blocking(written).await??)
}

/// Makes the replica of [`RESTORED`] from `backup`, in `directory`.
pub fn restore(backup: &Backup, directory: &dyn Directory) -> Result<(), LedgerError> {
    InitialReplica {
        federation: backup.head.federation,
        node: RESTORED,
        voter: VoterNode::default(),
        // The backup lacks later elections. Skip their terms, so that no signature from those terms
        // is valid again.
        term: backup.head.term + AHEAD,
        state: &backup.state,
    }
    .write(directory)
}

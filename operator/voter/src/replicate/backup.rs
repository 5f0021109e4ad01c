//! The ledger as one file, for the day on which no replica is left (docs/runbooks/quorum-lost.md).
//!
//! ```text
//!  open ledger ──► make ──► file ──► Backup::read ──► restore ──► replica of seat 0 ──► succession
//! ```
//!
//! What was decided after a backup is not in it. So a replica that is made from one never votes: its seat, [`RESTORED`], is nobody's, and it
//! can only go on as a new ledger, as any other replica can when most voters are gone for good.

use std::io;

use hanse_core::{backup::Backup, id::NodeId, state::AHEAD};
use hanse_operator_member::environment::Directory;

use super::{
    comparison::compare_once,
    engine::VoterNode,
    ledger::{Ledger, LedgerError},
    succession::Beginning,
};

/// The seat of a replica that was made from a backup. The ledger gives no seat this number.
pub const RESTORED: NodeId = NodeId(0);

/// The ledger as a file, signed by the voters that answer within seconds. It is as it was when this was called.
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
    Beginning {
        federation: backup.head.federation,
        node: RESTORED,
        voter: VoterNode::default(),
        // Elections after the backup are not in it. Nobody's signature of that time may count again.
        term: backup.head.term + AHEAD,
        state: &backup.state,
    }
    .write(directory)
}

//! Bounds the size of the log in bytes.
//!
//! The engine takes a snapshot after a fixed number of entries, and keeps some of those entries. An
//! entry may have a MiB, so a member could fill the disks of all voters before then. So each voter
//! also compacts its log after a fixed number of bytes.

use std::{fmt, time::Duration};

use openraft::metrics::WaitError;
use tokio::time::Instant;
use tracing::warn;

use super::{engine::LogId, ledger::Ledger};

/// The bytes that may be written to the log before it is compacted. The volume has 1 GiB, and the
/// largest snapshot is far smaller.
pub const MOST_BYTES: u64 = 64 * 1024 * 1024;

/// The timeout for writing a snapshot, and for purging the log.
const WITHIN: Duration = Duration::from_secs(30);

/// The interval between requests for a snapshot. The engine ignores a request while it writes
/// another snapshot, which may cover fewer entries.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// Why the log was not compacted.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CutError(String);

impl CutError {
    fn new(error: impl fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// Compacts the log whenever `most` bytes of commands have been applied since the last compaction.
/// Returns when the ledger is closed.
pub async fn keep_compacting(ledger: Ledger, most: u64) {
    let (mut applied, mut cut_at) = (ledger.applied(), 0);
    while applied.changed().await.is_ok() {
        let written = ledger.bytes_applied();
        if written - cut_at < most {
            continue;
        }
        // Reset the count even if the compaction fails: a disk fault would still be there at the
        // next entry.
        cut_at = written;
        if let Err(error) = cut(&ledger).await {
            warn!(%error, "log compaction failed, retrying after {most} more bytes");
        }
    }
}

/// Takes a snapshot of everything applied so far and removes the entries that it covers from the
/// log.
pub(super) async fn cut(ledger: &Ledger) -> Result<(), CutError> {
    let raft = ledger.raft();
    let applied = *ledger.applied().borrow();
    let covers = |id: Option<LogId>| id.is_some_and(|id| id.index() >= applied);
    let trigger = raft.trigger();
    let (waiting, briefly, began) = (
        raft.wait(Some(WITHIN)),
        raft.wait(Some(ASK_AGAIN)),
        Instant::now(),
    );
    loop {
        trigger.snapshot().await.map_err(CutError::new)?;
        match briefly
            .metrics(|it| covers(it.snapshot), "a snapshot of everything applied")
            .await
        {
            Ok(_) => break,
            Err(WaitError::Timeout(..)) if began.elapsed() < WITHIN => {}
            Err(error) => return Err(CutError::new(error)),
        }
    }
    trigger.purge_log(applied).await.map_err(CutError::new)?;
    let cut = waiting.metrics(|it| covers(it.purged), "the log to be cut behind it");
    cut.await.map_err(CutError::new)?;
    Ok(())
}

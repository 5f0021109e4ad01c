//! How large the log becomes.
//!
//! The engine takes a snapshot after so many entries, and keeps some of them. One entry may have a MiB, so that a member could fill the
//! disks of all voters before that. Each voter cuts its log after so many bytes, too.

use std::{fmt, time::Duration};

use openraft::metrics::WaitError;
use tokio::time::Instant;
use tracing::warn;

use super::{engine::LogId, ledger::Ledger};

/// How much may be written to the log before it is cut, in bytes. The volume has 1 GiB, and the largest snapshot far less.
pub const MOST_BYTES: u64 = 64 * 1024 * 1024;

/// How long a snapshot may take to be written, and the log to be cut.
const WITHIN: Duration = Duration::from_secs(30);

/// The engine ignores a request for a snapshot while it writes another, which may cover less.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// Why the log was not cut.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CutError(String);

impl CutError {
    fn new(error: impl fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// Cuts the log whenever commands of `most` bytes were applied since the last time. Returns when the ledger is closed.
pub async fn keep_compacting(ledger: Ledger, most: u64) {
    let (mut applied, mut cut_at) = (ledger.applied(), 0);
    while applied.changed().await.is_ok() {
        let written = ledger.bytes_applied();
        if written - cut_at < most {
            continue;
        }
        // Also after a failure: what is wrong with a disk would be wrong at the next entry too.
        cut_at = written;
        if let Err(error) = cut(&ledger).await {
            warn!(%error, "log compaction failed, retrying after {most} more bytes");
        }
    }
}

/// Takes a snapshot of everything applied so far and removes the entries that it covers from the log.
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

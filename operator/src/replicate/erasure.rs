//! Erases the entries and snapshots in which Secret values stood in clear, once the workloads are sealed or gone.

use std::time::Duration;

use tokio::time::sleep;
use tracing::{info, warn};

use super::{compaction::cut, ledger::Ledger};

/// Workloads are sealed one after the other. It also lets the other voters catch up before the log is cut.
const GATHER: Duration = Duration::from_secs(5);

/// The longest pause between two erasures. It doubles with each, because any owner can cause the next.
const LONGEST_PAUSE: Duration = Duration::from_mins(10);

/// Erases whenever the state asks for it. Returns when the ledger is closed.
pub async fn keep_erasing(ledger: Ledger) {
    let mut erased = ledger.stores().0.erased_up_to().unwrap_or(0);
    let mut pause = GATHER;
    while ledger
        .applied()
        .wait_for(|_| ledger.state().trust.erase_up_to > erased)
        .await
        .is_ok()
    {
        sleep(pause).await;
        pause = LONGEST_PAUSE.min(pause * 2);
        match erase(&ledger).await {
            Ok(index) => {
                erased = index;
                info!(
                    index,
                    "erased the log and the snapshots from before Secrets were sealed"
                );
            }
            Err(error) => warn!(%error, "cannot erase old entries, retrying"),
        }
    }
}

/// Returns the index up to which no entry and no older snapshot is left in the files.
pub(super) async fn erase(ledger: &Ledger) -> anyhow::Result<u64> {
    let index = *ledger.applied().borrow();
    cut(ledger).await?;
    let (log, snapshots) = ledger.stores();
    snapshots.wipe()?;
    log.wipe(index)?;
    Ok(index)
}

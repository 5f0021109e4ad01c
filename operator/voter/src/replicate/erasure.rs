//! Erases the log entries and snapshots that held Secret values in plaintext, once the workloads
//! are sealed (encrypted) or deleted.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{compaction::cut, comparison::ask_others, ledger::Ledger};

/// The delay before the first erasure. Workloads are sealed one after the other, and the delay lets
/// one erasure cover several.
const GATHER: Duration = Duration::from_secs(5);

/// The maximum delay between two erasures. The delay doubles with each erasure, because any owner
/// can trigger the next erasure.
const LONGEST_PAUSE: Duration = Duration::from_mins(10);

/// For how long an erasure waits for a voter that lacks entries. Such a voter could otherwise
/// return only by a snapshot, which most voters must sign: the loss of one more replica would then
/// cost the quorum.
const AWAITS_VOTERS: Duration = Duration::from_hours(24);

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
        let began = Instant::now();
        while !all_voters_are_current(&ledger).await && began.elapsed() < AWAITS_VOTERS {
            sleep(GATHER).await;
        }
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

/// Whether every other voter has applied all entries that this voter has applied.
pub(super) async fn all_voters_are_current(ledger: &Ledger) -> bool {
    let index = *ledger.applied().borrow();
    let (voters, answers) = ask_others(ledger, index).await;
    answers.len() + 1 >= voters
}

/// Compacts the log and overwrites the freed space. Returns the index up to which the files hold no
/// entry and no older snapshot.
pub(super) async fn erase(ledger: &Ledger) -> anyhow::Result<u64> {
    let index = *ledger.applied().borrow();
    cut(ledger).await?;
    let (log, snapshots) = ledger.stores();
    snapshots.wipe()?;
    log.wipe(index)?;
    Ok(index)
}

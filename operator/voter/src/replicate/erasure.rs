//! Erases the entries and snapshots in which Secret values stood in clear, once the workloads are sealed or gone.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{compaction::cut, comparison::ask_others, ledger::Ledger};

/// Workloads are sealed one after the other.
const GATHER: Duration = Duration::from_secs(5);

/// The longest pause between two erasures. It doubles with each, because any owner can cause the next.
const LONGEST_PAUSE: Duration = Duration::from_mins(10);

/// For how long an erasure waits for a voter that lacks entries. Such a voter could otherwise return only by a snapshot, which most voters
/// must sign: the loss of one more replica would then cost the quorum.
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

/// Returns the index up to which no entry and no older snapshot is left in the files.
pub(super) async fn erase(ledger: &Ledger) -> anyhow::Result<u64> {
    let index = *ledger.applied().borrow();
    cut(ledger).await?;
    let (log, snapshots) = ledger.stores();
    snapshots.wipe()?;
    log.wipe(index)?;
    Ok(index)
}

//! A stray is a workload that runs here by a decision that the ledger lacks. That happens if the
//! ledger continued without a majority of its voters (docs/adr/0026), or if another operator of
//! this member has confirmed the removal.
//!
//! A stray has neither a placement nor a removal, and a host deletes nothing without a removal. So
//! the host asks the ledger. If the ledger knows the workload, it answers with a removal. A
//! workload that the ledger does not know stays.

use std::time::Duration;

use hanse_core::{command::Command, id::WorkloadKey, slice::Slice};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::realize::{ledger::Ledger, objects::inventories::Inventories};

/// The delay before a host first asks about strays: by then a lost workload has been placed anew,
/// perhaps here.
const FIRST: Duration = Duration::from_mins(1);

/// The longest pause between two questions. Each question adds one ledger entry per stray.
const LONGEST: Duration = Duration::from_hours(1);

/// How long the ledger may take to answer.
const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

/// Proposes each stray to the ledger, with growing pauses. Runs until the future is dropped.
pub(crate) async fn ask_about_strays(ledger: Ledger<'_>, inventories: &Inventories<'_>) {
    let mut pause = FIRST;
    loop {
        sleep(pause).await;
        let slice = ledger.slice().filter(|_| ledger.holds_lease());
        let strays = slice.map(|slice| strays(inventories.lock().keys(), &slice));
        let strays = strays.unwrap_or_default();
        pause = if strays.is_empty() {
            FIRST
        } else {
            LONGEST.min(pause * 2)
        };
        for workload in strays {
            warn!(%workload, "workload runs here without a placement in the ledger; querying the leader");
            let asking = ledger.uplink.propose(Command::Stray { workload });
            if timeout(ANSWERS_WITHIN, asking).await.is_err() {
                break;
            }
        }
    }
}

/// The workloads with an inventory and without a placement or a removal in the slice.
fn strays<'a>(
    inventories: impl Iterator<Item = &'a WorkloadKey>,
    slice: &Slice,
) -> Vec<WorkloadKey> {
    let has_row =
        |key: &WorkloadKey| slice.placements.contains_key(key) || slice.removals.contains_key(key);
    let strays = inventories.filter(|key| !has_row(key));
    strays.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hanse_operator_member::fixture::slice;

    #[test]
    fn what_runs_here_without_a_row_is_a_stray() {
        let inventories: [WorkloadKey; 1] = ["acme/shop/web".parse().unwrap()];
        let slice = slice("acme", "acme-1", 20);
        assert_eq!(strays(inventories.iter(), &slice), inventories);
    }
}

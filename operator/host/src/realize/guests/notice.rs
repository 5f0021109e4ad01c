//! Gives a guest notice when its grant is withdrawn or this member is revoked, and evicts the guest
//! when the notice period expires.
//!
//! This needs only the inventory, the policies and this cluster's API server: no slice and no
//! leader.

use std::time::Duration;

use hanse_core::{
    grant::{Notice, Stay},
    id::WorkloadKey,
};
use hanse_operator_member::cluster::{CallError, work_queue::Next};
use tracing::{info, warn};

use super::{Guests, evict::Scope};
use crate::realize::{
    objects::{id::ObjectId, inventory::Inventory},
    status::report::notice_message,
};

/// How soon a guest under notice gets another round if its last round left work.
const AGAIN: Duration = Duration::from_secs(2);

impl Guests<'_> {
    /// Runs `round`, unless the workload is a guest whose objects are being deleted. Schedules
    /// another round for the end of a notice period.
    pub(crate) async fn with_notice(
        &self,
        key: &WorkloadKey,
        round: impl Future<Output = Next>,
    ) -> Next {
        let notice = match self.review(key).await {
            Ok(Some(notice)) => notice,
            Ok(None) => return round.await,
            Err(error) => {
                warn!(workload = %key, %error, "cannot store a guest's notice period, retrying");
                round.await;
                return Next::Retry;
            }
        };
        let left = notice.ends_at - self.stores.cluster.clock.now().0.as_second();
        if left > 0 {
            let left = Duration::from_secs(left.unsigned_abs());
            return Next::After(match round.await {
                Next::Done => left,
                Next::Retry => left.min(AGAIN),
                Next::After(wait) => left.min(wait),
            });
        }
        let pending = Box::pin(self.end(key))
            .await
            .unwrap_or_else(|error| vec![error.to_string()]);
        if pending.is_empty() {
            return round.await;
        }
        if let Some(slice) = self.stores.ledger.slice() {
            if let Some(placement) = slice.placements.get(key) {
                self.reporter.refused(key, placement, &pending.join("; "));
            } else if let Some(removal) = slice.removals.get(key) {
                self.reporter
                    .removing(key, removal.epoch, pending.join("; "));
            }
        }
        Next::After(AGAIN)
    }

    /// The record of a guest as it is stored, and as it should be now.
    fn stays(&self, key: &WorkloadKey) -> Option<(Stay, Stay)> {
        let inventory = self.running_guest(key)?;
        let hosting = self.stores.terms.hosting.borrow().clone()?;
        let revoked = {
            let standing = self.stores.uplink.standing();
            let standing = standing.borrow();
            (standing.revoked || standing.attached).then_some(standing.revoked)
        };
        let kinds = inventory.objects.keys().map(ObjectId::group_kind).collect();
        let now = self.stores.cluster.clock.now().0.as_second();
        let stay = inventory
            .stay
            .reviewed(&hosting, key, &kinds, revoked, now)?;
        Some((inventory.stay, stay))
    }

    /// Updates the record of a guest, and returns the notice that is in force.
    async fn review(&self, key: &WorkloadKey) -> Result<Option<Notice>, CallError> {
        let inventories = self.stores.inventories;
        let Some((before, stay)) = self.stays(key) else {
            return Ok(None);
        };
        if stay != before {
            // Storing an inventory of an older format would skip the migration of its objects.
            let placement = self.stores.ledger.placement(key);
            Box::pin(inventories.migrate(key, placement.as_deref())).await?;
            if let Some(inventory) = self.running_guest(key) {
                Box::pin(inventories.store(key, Inventory { stay, ..inventory })).await?;
            }
            if let Some(notice) = notice_message(stay) {
                info!(workload = %key, notice, "started a guest's notice period");
            }
        }
        Ok(stay.notice)
    }

    /// The inventory of another owner's workload that has not been evicted.
    fn running_guest(&self, key: &WorkloadKey) -> Option<Inventory> {
        let inventories = self.stores.inventories.lock();
        inventories
            .get(key)
            .filter(|inventory| key.owner != self.stores.cluster.owner && !inventory.stay.ended)
            .cloned()
    }

    /// Deletes the objects of a guest, and returns the deletions that are pending. The inventory
    /// stays, because its epoch keeps older plans from being applied.
    async fn end(&self, key: &WorkloadKey) -> Result<Vec<String>, CallError> {
        let Some(mut inventory) = self.running_guest(key) else {
            return Ok(Vec::new());
        };
        self.stores.workloads.forget(key);
        let pending = self.evict(key, &inventory, Scope::All).await;
        // The inventory is not trimmed earlier: without the objects of a withdrawn kind, the rest
        // would count as granted.
        if pending.is_empty() {
            inventory.objects.clear();
            inventory.stay.ended = true;
            self.stores.inventories.store(key, inventory).await?;
            info!(workload = %key, "evicted a guest whose notice period expired");
        }
        Ok(pending)
    }
}

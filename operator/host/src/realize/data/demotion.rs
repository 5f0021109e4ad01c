//! A former primary of `spec.data` keeps its objects. It confirms the removal of its placement once
//! it takes no more writes.

use hanse_core::{id::WorkloadKey, state::Removal};
use hanse_operator_member::cluster::{CallError, work_queue::Next};

use super::Copies;
use crate::realize::{remove::waves::ends, state::copy::POLL_IN_HANDOVER};

impl Copies<'_> {
    /// Confirms the removal once the former primary takes no more writes. Call this after the
    /// objects were applied for the new role.
    pub(crate) async fn confirm_demotion(&self, key: &WorkloadKey, removal: Removal) -> Next {
        // The pod of a database stays, and its fence must not keep the extended pass of a primary.
        match tokio::try_join!(biased; self.takes_writes(key), self.tenures.call_roll(key, removal.epoch))
        {
            Ok((false, roll)) if !roll.is_behind => {
                self.stores.ledger.confirm_removal(key, removal.epoch).await
            }
            Ok(_) => Next::After(POLL_IN_HANDOVER),
            Err(_) => Next::Retry,
        }
    }

    async fn takes_writes(&self, key: &WorkloadKey) -> Result<bool, CallError> {
        let objects = self.stores.objects;
        let Some(inventory) = self.stores.inventories.get(key) else {
            return Ok(false);
        };
        if let Some(observed) = &inventory.source
            && !Box::pin(self.sources.stop(key, observed)).await?.is_done()
        {
            return Ok(true);
        }
        for (id, entry, _) in inventory.to_stop() {
            let Some(object) = objects.get(id, &entry.version).await? else {
                continue;
            };
            // A controller that has not seen the stop may be about to create a pod.
            let observed = object.data["status"]["observedGeneration"].as_i64();
            let is_unseen = observed.is_some() && observed < object.metadata.generation;
            if ends(objects, id, entry, &object).await?.is_some() || is_unseen {
                return Ok(true);
            }
        }
        Ok(self.stores.workloads.may_take_writes(key))
    }
}

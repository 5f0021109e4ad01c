//! Stores that a primary has worked. The next operator would otherwise mistake a later crash for a
//! bad copy, and recommend older data.

use hanse_core::id::{Epoch, WorkloadKey};
use hanse_operator_member::cluster::CallError;

use super::Copies;

impl Copies<'_> {
    /// Makes the inventory and this process agree on whether the primary of `epoch` has worked.
    pub(crate) async fn remember_start(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
    ) -> Result<(), CallError> {
        let inventories = self.stores.inventories;
        let is_stored = inventories.has(key, |known| known.worked == Some(epoch));
        let has_worked = self.stores.workloads.with_copy(key, epoch, |watched| {
            watched.start.has_worked |= is_stored;
            Some(watched.start.has_worked)
        });
        let known = inventories
            .lock()
            .get(key)
            .filter(|_| has_worked == Some(true) && !is_stored)
            .cloned();
        if let Some(mut known) = known {
            known.worked = Some(epoch);
            inventories.store(key, known).await?;
        }
        Ok(())
    }
}

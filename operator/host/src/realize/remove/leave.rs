//! Prepares an application that outlives the deletion of its workload to run without Hanse.

use std::time::Duration;

use hanse_core::{
    data::{is_added_by_driver, plain_patch},
    id::WorkloadKey,
    state::{Keep, Removal},
    workload::Departure,
};
use hanse_operator_member::cluster::CallError;
use serde_json::json;

use super::Remover;
use crate::realize::{
    objects::{inventory::Inventory, marks::workload_of, used::retention},
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
};

/// The longest time for which a deletion waits until the controllers have replaced the fenced pods.
const REPLACED_WITHIN: Duration = Duration::from_mins(5);

impl Remover<'_> {
    /// Removes the fence and the data driver's additions from each object that stays in the last
    /// host.
    pub(super) async fn make_plain(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
        removal: Removal,
    ) -> Result<(), CallError> {
        if !removal.deleted || removal.idle || !removal.stops {
            return Ok(());
        }
        for (id, entry) in inventory
            .objects
            .iter()
            .filter(|(id, _)| !is_added_by_driver(&id.name, key))
        {
            let found = self.stores.objects.get(id, &entry.version).await?;
            let Some(object) =
                found.filter(|object| workload_of(&object.metadata).as_ref() == Some(key))
            else {
                continue;
            };
            let stays = removal.keep == Keep::Everything
                || !entry.made
                || retention(&object, Departure::Deleted).is_some();
            let Some(patch) = plain_patch(&json!(object), key).filter(|_| stays) else {
                continue;
            };
            match self.stores.objects.merge(id, &entry.version, &patch).await {
                // The containers of a Pod or a Job cannot change.
                Err(error)
                    if !error.is_transient() && ["Pod", "Job"].contains(&id.kind.as_str()) => {}
                patched => patched?,
            }
        }
        Ok(())
    }

    /// In a source, replaces the fenced pods, which mount the movers' stores. Returns the cause of
    /// a wait.
    pub(super) async fn unfence_source(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
        removal: Removal,
    ) -> StepResult {
        let Some(observed) = inventory.source.as_ref().filter(|_| removal.deleted) else {
            return Ok(Done);
        };
        self.sources.replace_fenced(key, observed).await
    }

    /// Returns the cause of a wait while a pod that stays still needs passes for its fence. The
    /// passes end when the removal is confirmed.
    pub(super) async fn await_fences(&self, key: &WorkloadKey, removal: Removal) -> StepResult {
        if !removal.deleted || removal.idle {
            return Ok(Done);
        }
        let roll = self.tenures.call_roll(key, removal.epoch).await?;
        let is_released =
            removal.keep == Keep::Everything && !roll.is_behind && !roll.has_old_fence;
        let waits = roll.running > 0 && !is_released && roll.waited < REPLACED_WITHIN;
        if waits {
            return Ok(WaitingFor(
                "its pods with a fence are being replaced".to_owned(),
            ));
        }
        Ok(Done)
    }
}

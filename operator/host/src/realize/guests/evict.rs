//! Deletes the objects of a guest under notice.
//!
//! Unlike a removal, an eviction is outside the guest's control: all waves are deleted at once, so
//! that a finalizer blocks no other object, and no annotation keeps an object that runs pods or
//! takes traffic. Volumes stay, and so do other objects that a move would retain.

use hanse_core::{
    grant::takes_traffic,
    id::WorkloadKey,
    workload::{Departure, Stop},
};
use hanse_operator_member::cluster::CallError;

use super::{Guests, namespace};
use crate::realize::objects::{
    claims,
    id::ObjectId,
    inventory::{Entry, Inventory},
    marks::workload_of,
    stop::Running,
    used::retention,
};

/// The objects that an eviction is about.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    /// Every object.
    All,
    /// The objects that a removal for this reason would leave running.
    Retained(Departure),
    /// The objects that run pods or take traffic.
    Active,
}

impl Guests<'_> {
    /// Deletes the guest's objects in `scope`. Returns the deletions that are pending or have
    /// failed.
    pub(crate) async fn evict(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
        scope: Scope,
    ) -> Vec<String> {
        let mut pending = Vec::new();
        for (id, entry) in &inventory.objects {
            if !entry.made || id.group_kind().is_volume() {
                continue;
            }
            match self.evict_object(key, inventory, id, entry, scope).await {
                Ok(true) => {}
                Ok(false) => pending.push(format!("{id} is being deleted")),
                Err(error) => pending.push(format!("{id} cannot be deleted: {error}")),
            }
        }
        pending
    }

    /// Returns whether the object is gone or stays.
    async fn evict_object(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
        id: &ObjectId,
        entry: &Entry,
        scope: Scope,
    ) -> Result<bool, CallError> {
        let (objects, version, kind) = (self.stores.objects, &entry.version, id.group_kind());
        let found = objects.get(id, version).await?;
        let Some(object) =
            found.filter(|object| workload_of(&object.metadata).as_ref() == Some(key))
        else {
            return Ok(true);
        };
        let is_retained = retention(&object, Departure::Moved).is_some();
        let stop = entry.stop.filter(|how| *how != Stop::Nothing);
        let is_active = kind.has_pods() || takes_traffic(&kind) || (stop.is_some() && !is_retained);
        let goes = match scope {
            Scope::All => is_active || !is_retained,
            Scope::Retained(departure) => is_active && retention(&object, departure).is_some(),
            Scope::Active => is_active,
        };
        if !goes {
            // The object leaves the inventory, so the end of a lease will no longer stop it.
            if let (Scope::All, Some(how)) = (scope, stop) {
                objects.stop(&Running::new(id, entry, how)).await?;
            }
            if let (Scope::All, Some(made)) = (scope, &inventory.made_namespace) {
                namespace::keep(self.stores.client, made).await?;
            }
            return Ok(true);
        }
        if object.metadata.deletion_timestamp.is_none()
            && claims::release(objects, id, version, &object).await?
        {
            objects.delete(id, version, &object).await?;
        }
        Ok(false)
    }
}

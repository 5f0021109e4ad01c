//! This process's cache of the stored inventories. An entry lasts as long as its `ConfigMap`, so it
//! can outlive the placement.

use std::collections::BTreeMap;

use hanse_core::{
    command::Command, id::WorkloadKey, slice::AssignedPlacement, workload::ScalePath,
};
use hanse_operator_member::cluster::{CallError, Cluster, work_queue::backoff};
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::OnceCell, time::sleep};
use tracing::warn;

use super::{
    Objects,
    id::ObjectId,
    inventory::{self, Inventory},
    live::ObjectCache,
    marked,
};

type ByWorkload = BTreeMap<WorkloadKey, Inventory>;

pub(crate) struct Inventories<'a> {
    cluster: &'a Cluster,
    objects: &'a Objects,
    known: Mutex<ByWorkload>,
    /// The objects with Hanse's marks that no inventory names, once a removal has searched for
    /// them.
    unlisted: OnceCell<Mutex<ByWorkload>>,
}

impl<'a> Inventories<'a> {
    pub(crate) fn new(cluster: &'a Cluster, objects: &'a Objects) -> Self {
        Self {
            cluster,
            objects,
            known: Mutex::default(),
            unlisted: OnceCell::new(),
        }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, ByWorkload> {
        self.known.lock()
    }

    pub(crate) fn read<T>(&self, key: &WorkloadKey, part: impl Fn(&Inventory) -> T) -> Option<T> {
        self.lock().get(key).map(part)
    }

    pub(crate) fn get(&self, key: &WorkloadKey) -> Option<Inventory> {
        self.read(key, Clone::clone)
    }

    /// Whether the workload has an inventory for which `property` is true.
    pub(crate) fn has(&self, key: &WorkloadKey, property: impl Fn(&Inventory) -> bool) -> bool {
        self.read(key, property) == Some(true)
    }

    /// Replaces an inventory in memory only.
    pub(crate) fn put(&self, key: &WorkloadKey, inventory: Inventory) {
        self.lock().insert(key.clone(), inventory);
    }

    /// Replaces an inventory in the API server, and then in memory.
    pub(crate) async fn store(&self, key: &WorkloadKey, new: Inventory) -> Result<(), CallError> {
        inventory::write(self.cluster, key, &new).await?;
        self.put(key, new);
        Ok(())
    }

    /// Stores whether the workload's pods have to wait behind their fences.
    pub(crate) async fn set_holds_pods(
        &self,
        key: &WorkloadKey,
        holds_pods: bool,
    ) -> Result<(), CallError> {
        let changed = self.read(key, |known| {
            (known.holds_pods != holds_pods).then(|| Inventory {
                holds_pods,
                ..known.clone()
            })
        });
        match changed.flatten() {
            Some(changed) => self.store(key, changed).await,
            None => Ok(()),
        }
    }

    /// The workload's objects that have Hanse's marks.
    pub(crate) fn marked(&self, key: &WorkloadKey) -> Vec<(ObjectId, ScalePath)> {
        self.lock().get(key).map_or_default(Inventory::marked)
    }

    /// The objects that Hanse applied for a workload, from the watch cache.
    pub(crate) fn live_objects(
        &self,
        key: &WorkloadKey,
        live: &ObjectCache,
    ) -> Vec<serde_json::Value> {
        let ids = self.marked(key).into_iter();
        ids.filter(|(id, _)| live.is_of(id, key))
            .filter_map(|(id, _)| live.get(&id))
            .collect()
    }

    /// Reads the inventories that earlier processes stored, and watches their objects. Retries
    /// until all are read.
    pub(crate) async fn read_all(&self, live: &ObjectCache) {
        let mut failures = 0;
        loop {
            match inventory::list(self.cluster).await {
                Ok((found, unreadable)) => {
                    let kinds = found.values().flat_map(Inventory::kinds);
                    live.watch(kinds.collect());
                    *self.lock() = found;
                    let Err(error) = unreadable else { return };
                    warn!(%error, "cannot read all inventories, retrying");
                }
                Err(error) => {
                    warn!(%error, "cannot read the inventories, retrying");
                }
            }
            sleep(backoff(failures)).await;
            failures += 1;
        }
    }

    /// Brings the inventory of a workload to the current format, if an older release wrote it.
    pub(crate) async fn migrate(
        &self,
        key: &WorkloadKey,
        placement: Option<&AssignedPlacement>,
    ) -> Result<(), CallError> {
        let mut inventory = match self.lock().get_mut(key) {
            Some(outdated) if outdated.needs_migration => {
                // This comes before any call that may fail: a `Single` has to stop with the lease
                // in any case.
                if let Some(Ok(Command::PutWorkload { spec, .. })) =
                    placement.map(|placement| placement.proof.read())
                {
                    outdated.learn_stops(&spec);
                }
                outdated.clone()
            }
            Some(_) | None => return Ok(()),
        };
        inventory::migrate(self.cluster, self.objects, key, &mut inventory).await?;
        self.lock().insert(key.clone(), inventory);
        Ok(())
    }

    /// The objects that a removal has to delete; `None` if the workload has no object here.
    pub(crate) async fn for_removal(
        &self,
        key: &WorkloadKey,
    ) -> Result<Option<Inventory>, CallError> {
        if let Some(known) = self.lock().get(key) {
            return Ok(Some(known.clone()));
        }
        // Another operator of this member may have applied the workload.
        if let Some(found) = inventory::find(self.cluster, key).await? {
            self.lock().insert(key.clone(), found.clone());
            return Ok(Some(found));
        }
        let find = async || {
            let is_unknown = |key: &WorkloadKey| !self.lock().contains_key(key);
            marked::find(self.objects, is_unknown).await.map(Mutex::new)
        };
        let unlisted = self.unlisted.get_or_try_init(find).await?;
        // These may be objects that a confirmed removal has retained. In the cache of inventories
        // they would look like a stray: a workload with objects and no placement.
        Ok(unlisted.lock().get(key).cloned())
    }

    /// Forgets the objects of a workload whose removal is complete.
    pub(crate) fn forget(&self, key: &WorkloadKey) {
        self.lock().remove(key);
        if let Some(unlisted) = self.unlisted.get() {
            unlisted.lock().remove(key);
        }
    }
}

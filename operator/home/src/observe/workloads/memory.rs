//! The state that rounds keep between two runs, for all workloads.

use std::collections::{BTreeMap, BTreeSet};

use hanse_crds::FederatedWorkload;
use hanse_operator_member::cluster::watched::ObjectKey;
use parking_lot::Mutex;

use super::edit::{Eviction, Memory, Synced};

/// The memory of one object. It ends with the object, except for the fields that concern the name:
/// `decided` and `evicted`.
#[derive(Debug, Clone, Default)]
struct Remembered {
    uid: Option<String>,
    /// The object's own generation when `memory.synced` was noted.
    version: Option<i64>,
    memory: Memory,
}

/// The memories, by object.
#[derive(Debug, Default)]
pub(super) struct Memories {
    objects: Mutex<BTreeMap<ObjectKey, Remembered>>,
    /// The objects that wait for a newer slice.
    waiting: Mutex<BTreeSet<ObjectKey>>,
}

impl Memories {
    /// Lets this object wait for a newer slice.
    pub(super) fn wait(&self, at: &ObjectKey) {
        self.waiting.lock().insert(at.clone());
    }

    /// Removes and returns the waiting objects.
    pub(super) fn take_waiting(&self) -> BTreeSet<ObjectKey> {
        std::mem::take(&mut *self.waiting.lock())
    }

    /// The memory of this object. The memory of an earlier object of the same name is dropped,
    /// except for the fields that concern the name.
    ///
    /// An object that is older than the operator's last write into it comes from a backup of the
    /// API server, or from a list that was read meanwhile: nobody has edited the write away, so the
    /// remembered mark is left out.
    pub(super) fn recall(&self, at: &ObjectKey, object: Option<&FederatedWorkload>) -> Memory {
        let uid = object.and_then(|object| object.metadata.uid.clone());
        let mut memories = self.objects.lock();
        let Some(remembered) = memories.get_mut(at) else {
            return Memory::default();
        };
        if remembered.uid != uid {
            let Memory {
                evicted, decided, ..
            } = remembered.memory;
            remembered.uid = uid;
            remembered.memory = Memory {
                evicted,
                decided,
                ..Memory::default()
            };
        }
        let mut memory = remembered.memory.clone();
        if object.is_some_and(|object| object.metadata.generation < remembered.version) {
            memory.synced = None;
        }
        memory
    }

    /// The deletion that also deleted the last object of this name. It is returned once.
    pub(super) fn take_evicted(&self, at: &ObjectKey) -> Option<Eviction> {
        let mut memories = self.objects.lock();
        memories.get_mut(at)?.memory.evicted.take()
    }

    /// Lets the requests that the ledger refused be proposed again at once.
    pub(super) fn forget_refused(&self) {
        let mut memories = self.objects.lock();
        for remembered in memories.values_mut() {
            remembered.memory.refused = None;
        }
    }

    /// Notes the mark that was written into this object.
    pub(super) fn note_synced(
        &self,
        at: &ObjectKey,
        object: &FederatedWorkload,
        synced: Option<Synced>,
    ) {
        self.remember(at, Some(object), |memory| memory.synced = synced);
        if let Some(remembered) = self.objects.lock().get_mut(at) {
            remembered.version = object.metadata.generation;
        }
    }

    /// Changes the memory of this object.
    pub(super) fn remember(
        &self,
        at: &ObjectKey,
        object: Option<&FederatedWorkload>,
        change: impl FnOnce(&mut Memory),
    ) {
        let mut memories = self.objects.lock();
        let remembered = memories.entry(at.clone()).or_default();
        if let Some(object) = object {
            remembered.uid.clone_from(&object.metadata.uid);
        }
        change(&mut remembered.memory);
    }
}

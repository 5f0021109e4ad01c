//! Orders the workloads of one chart in a host as if they were one workload: the main workload
//! waits for its companions, no object is pruned that another workload of the chart is about to
//! take over, and removal follows the waves.

use hanse_core::{id::WorkloadKey, slice::PlacementPhase};

use super::{objects::inventory::Inventory, status::Reporter, stores::Stores};

pub(super) struct Bundles<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) reporter: &'a Reporter<'a>,
}

impl Bundles<'_> {
    /// Queues a round for the main workload of the companion `key`, because it may be waiting for
    /// that companion.
    pub(super) fn wake_main(&self, key: &WorkloadKey) {
        let inventories = self.stores.inventories.lock();
        let main_of = |key: &WorkloadKey| {
            Some(
                inventories
                    .get(key)?
                    .bundle
                    .as_ref()?
                    .main
                    .as_ref()?
                    .key(key),
            )
        };
        // Two workloads that name each other would queue each other for ever.
        if let Some(main) = main_of(key).filter(|main| main_of(main).is_none()) {
            self.stores.work_queue.mark(main);
        }
    }

    fn has_revision(&self, key: &WorkloadKey, revision: &str) -> bool {
        let has_it = |known: &Inventory| known.bundle.iter().any(|it| it.revision == revision);
        self.stores.inventories.has(key, has_it)
    }

    pub(super) fn is_ready_at(&self, key: &WorkloadKey, revision: &str) -> bool {
        self.has_revision(key, revision)
            && self.reporter.current_phase(key) == Some(PlacementPhase::Ready)
    }

    fn listed_companions(&self, main: &WorkloadKey) -> Vec<WorkloadKey> {
        let inventories = self.stores.inventories.lock();
        let bundle = inventories
            .get(main)
            .and_then(|inventory| inventory.bundle.as_ref());
        bundle
            .iter()
            .flat_map(|bundle| &bundle.companions)
            .map(|companion| companion.workload.key(main))
            .collect()
    }

    /// A companion that may still take over objects of `key`, because it lacks the revision of
    /// `main`.
    pub(super) fn outdated_heir(
        &self,
        main: &WorkloadKey,
        key: &WorkloadKey,
    ) -> Option<WorkloadKey> {
        let bundle = self.stores.inventories.lock().get(main)?.bundle.clone()?;
        let mut awaited = bundle
            .companions
            .iter()
            .filter(|companion| companion.awaited)
            .map(|companion| companion.workload.key(main));
        awaited.find(|companion| {
            companion != key
                && companion.namespace == key.namespace
                && !self.has_revision(companion, &bundle.revision)
        })
    }

    /// The workload of the same chart that the removal of a companion has to wait for.
    pub(super) fn removal_awaits(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
    ) -> Option<WorkloadKey> {
        let main = inventory.bundle.as_ref()?.main.as_ref()?.key(key);
        let slice = self.stores.ledger.slice()?;
        if slice.placements.contains_key(&main) {
            // If an upgrade has dropped the companion, the old pods may still need its objects.
            let is_listed = self.listed_companions(&main).contains(key);
            return match self.reporter.current_phase(&main) {
                Some(_) if is_listed => None,
                Some(PlacementPhase::Ready) => self.outdated_heir(&main, key),
                Some(_) | None => Some(main),
            };
        }
        let last_wave =
            |inventory: &Inventory| inventory.objects.values().map(|entry| entry.wave).max();
        let inventories = self.stores.inventories.lock();
        let mut leaving = inventories
            .iter()
            .filter(|(other, _)| slice.removals.contains_key(*other));
        let (later, _) = leaving.find(|(other, theirs)| {
            theirs
                .bundle
                .as_ref()
                .is_some_and(|bundle| bundle.main_key(other) == main)
                && last_wave(theirs) > last_wave(inventory)
        })?;
        Some(later.clone())
    }
}

//! Orders the workloads of one chart in a host as if they were one: the main workload waits for its companions, no object is pruned
//! that another workload of the chart is about to take over, and removal follows the waves.

use std::time::Duration;

use hanse_core::{id::WorkloadKey, slice::PlacementPhase, state::Keep, workload::Departure};
use tokio::time::Instant;

use super::{
    apply::Round,
    host::Host,
    inventory::Inventory,
    remove::{Terms, remove},
};
use crate::cluster::CallError;

/// After this long a companion may have another revision, so that a half-applied upgrade prevents no failover. A companion that is not
/// ready counts as a refusal then, so that the main workload can move to another host.
const PATIENCE: Duration = Duration::from_secs(30);

impl Round<'_> {
    /// Notes an awaited companion that is not ready. Returns whether there is none.
    pub(super) fn await_companions(&mut self) -> bool {
        let mut lagging = self.lagging_companions();
        if lagging.is_empty() {
            self.record.awaits_since = None;
            return true;
        }
        let is_late = self
            .record
            .awaits_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            > PATIENCE;
        lagging.retain(|it| !is_late || self.host.current_phase(it) != Some(PlacementPhase::Ready));
        let Some(companion) = lagging.first() else {
            return true;
        };
        let words = format!(
            "workload '{}/{}' of its bundle is not ready here",
            companion.namespace, companion.name
        );
        if is_late {
            self.findings
                .refused
                .push(format!("{words}: apply it, or see its status"));
        } else {
            self.findings.waiting = Some(words);
        }
        false
    }

    /// The awaited companions that are not ready at this revision.
    fn lagging_companions(&self) -> Vec<WorkloadKey> {
        let Some(bundle) = &self.verified.spec().bundle else {
            return Vec::new();
        };
        let awaited = bundle
            .companions
            .iter()
            .filter(|it| it.awaited)
            .map(|it| it.workload.key(self.key()));
        awaited
            .filter(|it| !self.host.is_ready_at(it, &bundle.revision))
            .collect()
    }

    /// A workload of the same chart that has yet to roll out this revision, in words.
    pub(super) fn unready_sibling(&self) -> Option<String> {
        let bundle = self.verified.spec().bundle.as_ref()?;
        let main = bundle.main_key(self.key());
        let is_unready = main != *self.key() && !self.host.is_ready_at(&main, &bundle.revision);
        let sibling = if is_unready {
            main
        } else {
            self.host.outdated_heir(&main, self.key())?
        };
        Some(format!(
            "workload '{}' is ready at revision {}",
            sibling.name, bundle.revision
        ))
    }
}

impl Host {
    /// Marks the main workload of a companion, which may wait for it.
    pub(super) fn wake_main(&self, key: &WorkloadKey) {
        let inventories = self.inventories.lock();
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
        // Two workloads that name each other would mark each other for ever.
        if let Some(main) = main_of(key).filter(|main| main_of(main).is_none()) {
            self.agenda.mark(main);
        }
    }

    fn has_revision(&self, key: &WorkloadKey, revision: &str) -> bool {
        self.inventories
            .lock()
            .get(key)
            .and_then(|it| it.bundle.as_ref())
            .is_some_and(|it| it.revision == revision)
    }

    fn is_ready_at(&self, key: &WorkloadKey, revision: &str) -> bool {
        self.has_revision(key, revision) && self.current_phase(key) == Some(PlacementPhase::Ready)
    }

    /// The phase of a placement; `None` until its newest decision is reported.
    fn current_phase(&self, key: &WorkloadKey) -> Option<PlacementPhase> {
        let placement = self.slice()?.placements.get(key)?.clone();
        let report = self.reports.lock().placements.get(key)?.clone();
        report
            .is_about(placement.epoch, placement.generation)
            .then_some(report.phase)
    }

    fn listed_companions(&self, main: &WorkloadKey) -> Vec<WorkloadKey> {
        let inventories = self.inventories.lock();
        let bundle = inventories.get(main).and_then(|it| it.bundle.as_ref());
        bundle
            .iter()
            .flat_map(|it| &it.companions)
            .map(|it| it.workload.key(main))
            .collect()
    }

    /// A companion that may still take over objects of `key`, because it lacks the revision of `main`.
    fn outdated_heir(&self, main: &WorkloadKey, key: &WorkloadKey) -> Option<WorkloadKey> {
        let bundle = self.inventories.lock().get(main)?.bundle.clone()?;
        let mut awaited = bundle
            .companions
            .iter()
            .filter(|it| it.awaited)
            .map(|it| it.workload.key(main));
        awaited.find(|it| {
            it != key && it.namespace == key.namespace && !self.has_revision(it, &bundle.revision)
        })
    }

    /// Gives other workloads the objects that they want of a companion whose removal waits. They cannot become ready before.
    pub(super) async fn hand_over(
        &self,
        key: &WorkloadKey,
        mut inventory: Inventory,
    ) -> Result<(), CallError> {
        let mut ids = inventory.objects.keys().cloned().collect();
        let heirs = self.heirs(key, &ids);
        ids.retain(|id| heirs.contains_key(&id.manifest()));
        let terms = Terms {
            departure: Departure::Pruned,
            keep: Keep::Volumes,
            heirs,
            moves: false,
        };
        remove(&self.objects, key, &terms, &mut inventory, &ids).await?;
        self.inventories.lock().insert(key.clone(), inventory);
        Ok(())
    }

    /// The workload of the same chart that the removal of a companion has to wait for.
    pub(super) fn removal_awaits(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
    ) -> Option<WorkloadKey> {
        let main = inventory.bundle.as_ref()?.main.as_ref()?.key(key);
        let slice = self.slice()?;
        if slice.placements.contains_key(&main) {
            // An upgrade has dropped it, and the old pods may still need its objects.
            let is_listed = self.listed_companions(&main).contains(key);
            return match self.current_phase(&main) {
                Some(_) if is_listed => None,
                Some(PlacementPhase::Ready) => self.outdated_heir(&main, key),
                Some(_) | None => Some(main),
            };
        }
        let last_wave = |inventory: &Inventory| inventory.objects.values().map(|it| it.wave).max();
        let inventories = self.inventories.lock();
        let mut leaving = inventories
            .iter()
            .filter(|(other, _)| slice.removals.contains_key(*other));
        let (later, _) = leaving.find(|(other, theirs)| {
            theirs
                .bundle
                .as_ref()
                .is_some_and(|it| it.main_key(other) == main)
                && last_wave(theirs) > last_wave(inventory)
        })?;
        Some(later.clone())
    }
}

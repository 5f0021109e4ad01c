//! Orders the workloads of one chart in a host as if they were one: the main workload waits for its companions, no object is pruned
//! that another workload of the chart is about to take over, and removal follows the waves.

use std::time::Duration;

use hanse_core::{id::WorkloadKey, slice::PlacementPhase};

use super::{apply::Round, host::Host, inventory::Inventory};

/// After this long, a companion that is not ready counts as a refusal, so that the main workload can move to another host.
const PATIENCE: Duration = Duration::from_secs(30);

impl Round<'_> {
    /// Notes an awaited companion that is not ready. Returns whether there is none.
    pub(super) fn await_companions(&mut self) -> bool {
        let Some(bundle) = &self.verified.spec().bundle else {
            return true;
        };
        let mut awaited = bundle
            .companions
            .iter()
            .filter(|it| it.awaited)
            .map(|it| it.workload.key(self.key()));
        let Some(companion) = awaited.find(|it| !self.host.is_ready_at(it, &bundle.revision))
        else {
            return true;
        };
        let words = format!(
            "workload '{}/{}' of its bundle is not ready here at revision {}",
            companion.namespace, companion.name, bundle.revision
        );
        if self.record.since.elapsed() > PATIENCE {
            self.findings
                .refused
                .push(format!("{words}: apply it, or see its status"));
        } else {
            self.findings.waiting = Some(words);
        }
        false
    }

    /// The main workload of a companion, in words, until it has rolled out the same revision.
    pub(super) fn unready_main(&self) -> Option<String> {
        let bundle = self.verified.spec().bundle.as_ref()?;
        let main = bundle.main.as_ref()?.key(self.key());
        (!self.host.is_ready_at(&main, &bundle.revision))
            .then(|| format!("workload '{}' is ready", main.name))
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

    /// The workload of the same chart that the removal of a companion has to wait for.
    pub(super) fn removal_awaits(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
    ) -> Option<WorkloadKey> {
        let main = inventory.bundle.as_ref()?.main.as_ref()?.key(key);
        let slice = self.slice()?;
        if slice.placements.contains_key(&main) {
            // The new companions may take over its objects.
            if self.current_phase(&main).is_none() {
                return Some(main);
            }
            let bundle = self.inventories.lock().get(&main)?.bundle.clone()?;
            let companions: Vec<_> = bundle
                .companions
                .iter()
                .map(|it| it.workload.key(&main))
                .collect();
            let mut heirs = companions
                .iter()
                .filter(|it| it.namespace == key.namespace && !companions.contains(key));
            return heirs
                .find(|it| !self.has_revision(it, &bundle.revision))
                .cloned();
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

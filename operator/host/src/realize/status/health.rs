//! Judges the health of a placement's objects, from the watch cache.

use std::collections::BTreeSet;

use hanse_core::{
    health::{self, Observed, bounded},
    id::WorkloadKey,
    slice::{AssignedPlacement, PlacementPhase, PlacementReport},
    workload::ScalePath,
};

use super::Reporter;
use crate::realize::objects::{id::ObjectId, inventory::Inventory};

impl Reporter<'_> {
    /// The report about the objects of a placement.
    pub(super) fn assess(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> PlacementReport {
        self.assess_with(key, placement, &BTreeSet::new())
    }

    /// Like [`Self::assess`], but ignores the progress deadlines of the `slow` Deployments.
    pub(super) fn assess_with(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
        slow: &BTreeSet<ObjectId>,
    ) -> PlacementReport {
        let workloads = self.stores.workloads;
        let ids = self.stores.inventories.marked(key).into_iter();
        // A follower is ready although its early pods are not.
        let early = if placement.prepared {
            workloads.early_objects(key)
        } else {
            Vec::new()
        };
        let mut live: Vec<_> = ids
            .filter(|(id, _)| !early.contains(id))
            .filter(|(id, _)| !placement.completed.contains_key(&id.manifest()))
            .map(|(id, scale)| {
                let mut live = self.stores.live.get(&id);
                if let Some(deployment) = live.as_mut().filter(|_| slow.contains(&id)) {
                    health::waive_progress_deadline(deployment);
                }
                let manager = live
                    .as_ref()
                    .and_then(|object| self.stores.autoscalers.manager_of(&id, object, &scale))
                    .map(str::to_owned);
                (id.manifest(), scale, live, manager)
            })
            .collect();
        // A task that has failed in another member was never applied here.
        let known: BTreeSet<_> = live.iter().map(|(id, ..)| id.clone()).collect();
        let failed = placement.failed.keys();
        let failed = failed.filter(|id| placement.share.runs_task(id) && !known.contains(*id));
        live.extend(failed.map(|id| (id.clone(), ScalePath::default(), None, None)));
        let objects: Vec<_> = live
            .iter()
            .map(|(id, scale, object, manager)| Observed {
                id: id.clone(),
                object: object.as_ref(),
                failed: placement
                    .failed
                    .get(id)
                    .map(|failure| failure.message.as_str()),
                scale: scale.clone(),
                scaled_by: manager.as_deref(),
            })
            .collect();
        let (epoch, generation) = (placement.epoch, placement.generation);
        let mut report = health::report(
            epoch,
            generation,
            &placement.share,
            &objects,
            &workloads.rules(key),
        );
        let left = workloads.with(key, |state| Some(state.record.as_ref()?.left.clone()));
        if let (PlacementPhase::Ready, Some(left)) = (report.phase, left)
            && !left.is_empty()
        {
            report.message = bounded(&left.join("; "));
        }
        // After a hold has opened, a Deployment shows the last denial until its next attempt.
        if report.phase == PlacementPhase::Refused && self.has_hold(key) {
            report.phase = PlacementPhase::Applied;
        }
        if self.is_uninstalled(key) {
            report.desired = Some(0);
            "the source is empty; install the application again, or delete the workload"
                .clone_into(&mut report.message);
        }
        report
    }

    fn has_hold(&self, key: &WorkloadKey) -> bool {
        let has_hold = |known: &Inventory| known.source.iter().any(|it| it.hold.is_some());
        self.stores.inventories.has(key, has_hold)
    }

    /// Whether this member is the workload's source, and has no object with pods any more.
    fn is_uninstalled(&self, key: &WorkloadKey) -> bool {
        let inventories = self.stores.inventories.lock();
        let observed = inventories
            .get(key)
            .into_iter()
            .flat_map(Inventory::observed);
        let mut running = observed
            .filter(|(id, _)| id.group_kind().has_pods())
            .peekable();
        running.peek().is_some() && running.all(|(id, _)| self.stores.live.get(id).is_none())
    }
}

//! One check of all gates, in the order restarts, HTTP, readiness, Prometheus, tasks.

use hanse_core::{
    id::WorkloadKey,
    rollout::{Reading, gates::OldPods},
    slice::PlacementPhase,
    workload::RolloutRules,
};

use super::Gates;
use crate::realize::objects::{id::ObjectId, scope::Scope};

/// The inputs of one check.
struct Check {
    revision: u32,
    rules: RolloutRules,
    is_verified: bool,
    is_idle: bool,
    old_pods: Option<OldPods>,
    tasks: Vec<ObjectId>,
}

impl Gates<'_> {
    /// Checks all gates once. Returns `None` after a failure, which is final.
    pub(super) async fn read(&self, key: &WorkloadKey) -> Option<Reading> {
        let check = self.stores.workloads.with_test(key, |test| {
            test.soak.failure().is_none().then(|| Check {
                revision: test.revision,
                rules: test.rules.clone(),
                is_verified: test.is_verified,
                is_idle: test.is_idle,
                old_pods: test.old_pods.clone(),
                tasks: test.tasks.clone(),
            })
        })??;
        if check.is_idle {
            return Some(Reading::Idle);
        }
        if !check.is_verified {
            return Some(self.unready(key));
        }
        let objects = self.stores.inventories.live_objects(key, self.stores.live);
        let scope = match Scope::read(self.stores.client, &objects).await {
            Ok(scope) => scope,
            Err(error) => {
                return Some(Reading::Inconclusive(format!(
                    "its pods cannot be listed: {error}"
                )));
            }
        };
        let Some(old_pods) = &check.old_pods else {
            self.stores.workloads.with_test(key, |test| {
                test.old_pods
                    .get_or_insert_with(|| OldPods::of(&scope.pods));
            });
            return Some(self.unready(key));
        };
        let gates = &check.rules.gates;
        if let Some(broken) = old_pods.check_restarts(&scope.pods, gates.max_restarts()) {
            return Some(broken);
        }
        let unready = self.readiness(key, check.revision);
        // Until the objects are ready, an old pod may still have the fault that this revision
        // fixes.
        let pods = scope.pods.iter();
        let pods: Vec<_> = pods
            .filter(|pod| unready.is_none() || old_pods.is_new(pod))
            .collect();
        let failing = self
            .call_pods(&gates.http, &objects, &pods, unready.is_none())
            .await;
        if let Some(reading) = failing.or(unready) {
            return Some(reading);
        }
        let measured = self.query(key, &gates.prometheus, &scope.namespace).await;
        let reading = measured.or_else(|| self.running_task(key, &check.tasks));
        Some(reading.unwrap_or(Reading::Healthy))
    }

    /// Returns an inconclusive reading while a new task runs. A task is ready once it has started,
    /// and may fail later. A slow task pauses the rollout, because a rollback would kill it.
    fn running_task(&self, key: &WorkloadKey, tasks: &[ObjectId]) -> Option<Reading> {
        let is_running =
            |id: &&ObjectId| self.stores.live.is_of(id, key) && self.stores.live.end(id).is_none();
        let task = tasks.iter().find(is_running)?;
        Some(Reading::Inconclusive(format!("{task} has not ended")))
    }

    /// Checks the readiness gate. A follower of `spec.data` also needs a current copy.
    fn readiness(&self, key: &WorkloadKey, revision: u32) -> Option<Reading> {
        let slice = self.stores.ledger.slice();
        let placement = slice.as_ref().and_then(|slice| slice.placements.get(key));
        let Some((placement, report)) = placement.zip(self.reporter.last_report(key)) else {
            return Some(self.unready(key));
        };
        let is_applied = report
            .rollout
            .as_ref()
            .is_some_and(|reported| reported.revision == revision);
        if is_applied && report.phase == PlacementPhase::Failed && !placement.failed.is_empty() {
            return Some(Reading::Broken(report.message.clone()));
        }
        if !is_applied || report.phase != PlacementPhase::Ready {
            return Some(self.unready(key));
        }
        let is_current = report
            .copy
            .as_ref()
            .is_some_and(|copy| copy.is_current && copy.problem.is_none());
        (placement.prepared && !is_current)
            .then(|| Reading::Unready("its copy of the data is not current".to_owned()))
    }

    fn unready(&self, key: &WorkloadKey) -> Reading {
        Reading::Unready(match self.reporter.last_report(key) {
            Some(report) if !report.message.is_empty() => format!("not ready: {}", report.message),
            Some(_) | None => "not ready".to_owned(),
        })
    }
}

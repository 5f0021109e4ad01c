//! The steps of a round that begin a test, end it, and carry out its failure.

use hanse_core::{
    command::Command,
    id::WorkloadKey,
    rollout::{Assignment, Soak, gates::OldPods},
    slice::AssignedPlacement,
    workload::RolloutRules,
};
use tokio::time::Instant;

use super::Gates;
use crate::realize::{
    build::verify::Verified,
    objects::{id::ObjectId, scope::Scope},
    state::revision::UnderTest,
};

/// The tasks of the verified revision that the stable revision lacks.
fn new_tasks(verified: &Verified<'_>) -> Vec<ObjectId> {
    let (spec, namespace) = (verified.spec(), &verified.consent().namespace);
    let tasks = verified.fallback().map(|stable| spec.tasks_since(stable));
    let tasks = tasks.unwrap_or_default();
    let manifests = spec.manifests.iter();
    manifests
        .filter(|manifest| tasks.contains(&manifest.id()))
        .map(|manifest| ObjectId::of(manifest, namespace))
        .collect()
}

impl Gates<'_> {
    /// Before a round: puts a failure of the test into the inventory, from which the round takes
    /// its revision.
    pub(crate) fn note_failure(&self, key: &WorkloadKey, placement: &AssignedPlacement) {
        let Some(assignment) = placement.rollout.as_deref() else {
            return;
        };
        let failure = self.stores.workloads.with_test(key, |test| {
            let failure = test.soak.failure().map(str::to_owned);
            failure.filter(|_| Some(test.order) == assignment.test)
        });
        let Some(failure) = failure.flatten() else {
            return;
        };
        let mut inventories = self.stores.inventories.lock();
        let inventory = inventories.get_mut(key);
        let Some(inventory) = inventory.filter(|inventory| {
            inventory.rollout == Some(*assignment) && inventory.failed_gate.is_none()
        }) else {
            return;
        };
        inventory.failed_gate = Some(failure);
        drop(inventories);
        // A round without a record stores the inventory, and applies every object.
        self.stores.workloads.with(key, |state| state.record.take());
    }

    /// Records the revision that a round is about to apply, and begins or ends its test.
    pub(crate) async fn learn(&self, verified: &Verified<'_>) {
        let workloads = self.stores.workloads;
        let (key, spec) = (verified.key(), verified.spec());
        let Some(rules) = spec.rollout.as_deref() else {
            workloads.with(key, |state| state.revision.take());
            return;
        };
        self.follow_order(key, verified.placement(), rules);
        workloads.update(key, |state| {
            let revision = state.revision.get_or_insert_default();
            revision.applied = spec.revision();
            if let Some(test) = &mut revision.test {
                test.is_verified = true;
                test.tasks = new_tasks(verified);
                test.is_idle = spec.suspend || spec.counts().total() == 0;
                revision.is_withdrawn |= test.soak.failure().is_some() && !revision.is_ready;
            }
        });
        if workloads.with_test(key, |test| test.old_pods.is_none()) == Some(true) {
            let objects = self.stores.inventories.live_objects(key, self.stores.live);
            // Without this list, the first check counts all pods as old.
            if let Ok(scope) = Scope::read(self.stores.client, &objects).await {
                workloads.with_test(key, |test| test.old_pods = Some(OldPods::of(&scope.pods)));
            }
        }
    }

    /// Begins or ends the test of a placement that this host refuses, so that the refusal fails the
    /// revision at the deadline.
    pub(crate) fn learn_refused(&self, key: &WorkloadKey, placement: &AssignedPlacement) {
        let workloads = self.stores.workloads;
        if placement.rollout.is_some()
            && let Ok(Command::PutWorkload { spec, .. }) = placement.proof.read()
            && let Some(rules) = &spec.rollout
        {
            self.follow_order(key, placement, rules);
            workloads.with_test(key, |test| test.is_verified = false);
        }
    }

    fn follow_order(&self, key: &WorkloadKey, placement: &AssignedPlacement, rules: &RolloutRules) {
        let assignment = placement.rollout.as_deref();
        let wanted = assignment.and_then(|assignment| Some((assignment, assignment.test?)));
        let soak = wanted.map(|(assignment, _)| self.stored_soak(key, assignment));
        self.stores.workloads.update(key, |state| {
            let revision = state.revision.get_or_insert_default();
            let Some((assignment, order)) = wanted else {
                revision.test = None;
                return;
            };
            if let Some(test) = revision.test.as_mut().filter(|test| test.order == order) {
                test.rules.clone_from(rules);
                return;
            }
            revision.test = Some(UnderTest {
                order,
                revision: assignment.revision,
                rules: rules.clone(),
                is_verified: false,
                is_idle: false,
                old_pods: None,
                tasks: Vec::new(),
                soak: soak.unwrap_or_default(),
                checked_at: Instant::now(),
                gate: String::new(),
                sent: None,
            });
            self.checks.mark(key.clone());
        });
    }

    /// Returns the initial soak of a test. A soak begins again after a restart of the operator, and
    /// a failure stays.
    fn stored_soak(&self, key: &WorkloadKey, assignment: &Assignment) -> Soak {
        let inventories = self.stores.inventories.lock();
        let failure = inventories
            .get(key)
            .and_then(|inventory| inventory.failure_in(assignment));
        failure.map_or_else(Soak::default, |gate| Soak::failed(gate.to_owned()))
    }
}

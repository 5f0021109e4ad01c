//! The revision of a workload with `spec.rollout` in this host, and its test.

use hanse_core::{
    id::WorkloadKey,
    rollout::{RevisionReport, Soak, Test, Verdict, gates::OldPods},
    workload::RolloutRules,
};
use tokio::time::Instant;

use super::Workloads;
use crate::realize::objects::id::ObjectId;

#[derive(Default)]
pub(crate) struct Revision {
    /// The revision of the last round; 0 before the first.
    pub(crate) applied: u32,
    /// Whether the last report had ready objects.
    pub(crate) is_ready: bool,
    /// Whether traffic is kept away from this host. That lasts from a failed gate until another
    /// revision is ready or the owner overrules the gate.
    pub(crate) is_withdrawn: bool,
    pub(crate) test: Option<UnderTest>,
}

/// The state of one attempt to test a revision.
pub(crate) struct UnderTest {
    pub(crate) order: Test,
    pub(crate) revision: u32,
    pub(crate) rules: RolloutRules,
    /// Whether the rules and the order are verified and certified. Otherwise only the deadline
    /// counts.
    pub(crate) is_verified: bool,
    /// Whether the workload is suspended or has no replicas.
    pub(crate) is_idle: bool,
    /// The pods from before the test; `None` until the pods have been listed.
    pub(crate) old_pods: Option<OldPods>,
    /// The tasks that the stable revision lacks.
    pub(crate) tasks: Vec<ObjectId>,
    pub(crate) soak: Soak,
    pub(crate) checked_at: Instant,
    /// The gate that did not hold at the last check, with its value.
    pub(crate) gate: String,
    /// The last verdict that the ledger has answered.
    pub(crate) sent: Option<Verdict>,
}

impl Revision {
    /// The gate that failed the current test.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.test.as_ref()?.soak.failure()
    }

    /// Records the readiness of the applied revision. Returns the report about that revision.
    pub(crate) fn note_readiness(&mut self, is_ready: bool) -> RevisionReport {
        self.is_ready = is_ready;
        let test = self.test.as_ref();
        let runs_failed =
            self.failure().is_some() && test.is_some_and(|test| test.revision == self.applied);
        self.is_withdrawn = runs_failed || self.is_withdrawn && !is_ready;
        RevisionReport::new(self.applied, test.map_or("", |test| &test.gate))
    }
}

impl Workloads {
    /// Passes the workload's test to `visit`. Returns `None` if the workload is not under test.
    pub(crate) fn with_test<T>(
        &self,
        key: &WorkloadKey,
        visit: impl FnOnce(&mut UnderTest) -> T,
    ) -> Option<T> {
        self.with(key, |state| {
            state.revision.as_mut()?.test.as_mut().map(visit)
        })
    }
}

//! Tests a new revision: checks its gates every five seconds, and sends the verdict to the ledger.
//!
//! A failure takes effect here without a quorum. The next round withdraws this host from traffic
//! and applies the stable revision.
//!
//! [`order`] begins and ends a test as the rounds say, [`read`] checks the gates once, and
//! [`calls`] has their requests.

mod calls;
mod order;
mod read;

use std::sync::OnceLock;

use hanse_core::{
    command::Command,
    id::WorkloadKey,
    rollout::{CHECK_EVERY, Reading, Test},
};
use hanse_operator_member::cluster::work_queue::{Next, WorkQueue};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{status::Reporter, stores::Stores};

/// The number of workloads whose gates are checked concurrently.
const CHECKS: usize = 16;

pub(super) struct Gates<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) reporter: &'a Reporter<'a>,
    /// The workloads under test.
    pub(super) checks: WorkQueue<WorkloadKey>,
    pub(super) http: OnceLock<Option<reqwest::Client>>,
}

impl Gates<'_> {
    /// Checks the gates of the workloads under test, until `stop` is cancelled.
    pub(super) async fn check_gates(&self, stop: &CancellationToken) {
        let check = |key: WorkloadKey| async move { Box::pin(self.check(&key)).await };
        self.checks.work(CHECKS, stop, check).await;
    }

    async fn check(&self, key: &WorkloadKey) -> Next {
        let workloads = self.stores.workloads;
        let began = Instant::now();
        let slice = self.stores.ledger.slice();
        let is_placed = slice.is_some_and(|slice| slice.placements.contains_key(key));
        let Some(order) = workloads.with_test(key, |test| test.order) else {
            return Next::Done;
        };
        if !is_placed {
            workloads.with(key, |state| state.revision.as_mut()?.test.take());
            return Next::Done;
        }
        if let Some(reading) = self.read(key).await {
            self.note(key, order, &reading);
        }
        self.send_verdict(key, order).await;
        Next::After(CHECK_EVERY.saturating_sub(began.elapsed()))
    }

    /// Counts a reading, and asks for a round if the report or the revision has to change.
    fn note(&self, key: &WorkloadKey, order: Test, reading: &Reading) {
        let needs_round = self.stores.workloads.with(key, |state| {
            let revision = state.revision.as_mut()?;
            let test = revision.test.as_mut().filter(|test| test.order == order)?;
            // A stalled process has observed nothing during its stall, so that time is capped.
            let elapsed = test.checked_at.elapsed().min(3 * CHECK_EVERY);
            test.checked_at = Instant::now();
            let (soak, deadline) = (test.rules.soak(order.stage), test.rules.deadline());
            test.soak.note(reading, elapsed, soak, deadline);
            let failure = test.soak.failure();
            let gate = failure.unwrap_or_else(|| reading.gate());
            if failure.is_some() {
                warn!(workload = %key, revision = test.revision, gate, "the revision has failed");
                revision.is_withdrawn = true;
            }
            let needs_round = failure.is_some() || test.gate != gate;
            gate.clone_into(&mut test.gate);
            Some(needs_round)
        });
        if needs_round == Some(true) {
            self.stores.work_queue.mark(key.clone());
        }
    }

    /// Proposes a verdict that the ledger has not answered yet.
    async fn send_verdict(&self, key: &WorkloadKey, order: Test) {
        let unsent = self.stores.workloads.with_test(key, |test| {
            let verdict = test.soak.verdict().cloned();
            verdict.filter(|verdict| test.order == order && test.sent.as_ref() != Some(verdict))
        });
        let Some(verdict) = unsent.flatten() else {
            return;
        };
        let command = Command::Judge {
            workload: key.clone(),
            attempt: order.attempt,
            verdict: verdict.clone(),
        };
        if self.stores.ledger.confirm(command).await {
            self.stores.workloads.with_test(key, |test| {
                if test.order == order {
                    test.sent = Some(verdict);
                }
            });
        }
    }
}

//! Stops the pods that clients call before the other pods of a primary, so that a handover fails no
//! request: new connections wait in the gateway, and requests under way still reach their database.

use std::time::Duration;

use hanse_core::{fields, id::WorkloadKey, workload::can_leave_services};
use hanse_operator_member::cluster::CallError;
use kube::api::ListParams;
use serde_json::Value;
use tokio::time::Instant;
use tracing::warn;

use super::Copies;
use crate::realize::{
    build::verify::Verified,
    objects::stop::Running,
    state::front::{Front, Step, selects},
};

/// The interval at which the pods are listed.
const LOOK_EVERY: Duration = Duration::from_millis(150);

/// A fence asks once a second, and its pod is unready after two probes.
const UNREADY_WITHIN: Duration = Duration::from_secs(6);

/// The time that kube-proxy gets to route new connections to the gateway alone. It changes its rules
/// at most once a second.
const CALLERS_MOVED_WITHIN: Duration = Duration::from_millis(1_200);

/// The time beyond the grace period in which a kubelet that works removes a pod.
const REMOVED_WITHIN: Duration = Duration::from_secs(5);

impl Copies<'_> {
    /// Records the front of a running primary. Its pods join their Services again if a handover was
    /// called off.
    pub(crate) fn learn_front(&self, verified: &Verified<'_>) {
        self.stores.workloads.learn_front(verified);
        let leaving = &self.stores.uplink.permits().leaving_pods;
        leaving.lock().remove(verified.key());
    }

    /// Takes the next step in stopping the front of a demoted primary. Returns the time until the
    /// next call; `None` once the other pods may stop. After a restart of the operator or a failed
    /// call, all pods stop at once.
    pub(crate) async fn stop_front(&self, key: &WorkloadKey) -> Option<Duration> {
        let workloads = self.stores.workloads;
        let front = workloads.with(key, |state| state.front.clone())?;
        let step = self.next_step(key, &front).await.unwrap_or_else(|error| {
            warn!(workload = %key, %error, "cannot stop the pods of a primary in their order");
            None
        });
        workloads.update(key, |state| {
            state.front = step.map(|_| Front { step, ..*front }.into());
        });
        if step.is_none() {
            self.stores.uplink.permits().leaving_pods.lock().remove(key);
        }
        step.map(|_| LOOK_EVERY)
    }

    async fn next_step(
        &self,
        key: &WorkloadKey,
        front: &Front,
    ) -> Result<Option<(Step, Instant)>, CallError> {
        let (step, since) = front.step.unwrap_or_else(|| (Step::Leave, Instant::now()));
        let pods = self.pods_of(front).await?;
        let next = match step {
            Step::Leave => {
                let uids = pods
                    .iter()
                    .filter_map(|pod| pod["metadata"]["uid"].as_str());
                let leaving = &self.stores.uplink.permits().leaving_pods;
                leaving
                    .lock()
                    .insert(key.clone(), uids.map(str::to_owned).collect());
                let is_called = pods
                    .iter()
                    .any(|pod| can_leave_services(pod) && fields::is_ready(pod));
                if is_called && since.elapsed() < UNREADY_WITHIN {
                    Step::Leave
                } else {
                    Step::Settle
                }
            }
            Step::Settle if since.elapsed() < CALLERS_MOVED_WITHIN => Step::Settle,
            Step::Settle if self.has_only_front(key, front) => return Ok(None),
            Step::Settle => {
                self.stop_objects(key, front, &pods).await?;
                Step::Stop
            }
            Step::Stop if pods.is_empty() || since.elapsed() > front.grace + REMOVED_WITHIN => {
                return Ok(None);
            }
            Step::Stop => Step::Stop,
        };
        Ok(Some(if next == step {
            (step, since)
        } else {
            (next, Instant::now())
        }))
    }

    /// Whether no other object has pods that requests could need.
    fn has_only_front(&self, key: &WorkloadKey, front: &Front) -> bool {
        let has_others = self.stores.inventories.has(key, |known| {
            let stopped = known.to_stop().map(|(id, ..)| id);
            let observed = known.observed().map(|(id, _)| id);
            let mut running = stopped.chain(observed.filter(|id| id.group_kind().has_pods()));
            running.any(|id| !front.objects.contains(id))
        });
        let has_database = self
            .stores
            .workloads
            .with(key, |state| state.copies.first()?.target.cluster.clone());
        !has_others && has_database.is_none()
    }

    async fn pods_of(&self, front: &Front) -> Result<Vec<Value>, CallError> {
        let Some(first) = front.objects.first() else {
            return Ok(Vec::new());
        };
        let objects: Vec<_> = front
            .objects
            .iter()
            .filter_map(|id| self.stores.live.get(id))
            .collect();
        let running = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
        let mut pods = self.stores.objects.pods(&first.namespace, &running).await?;
        pods.retain(|pod| objects.iter().any(|object| selects(object, pod)));
        Ok(pods)
    }

    async fn stop_objects(
        &self,
        key: &WorkloadKey,
        front: &Front,
        pods: &[Value],
    ) -> Result<(), CallError> {
        let inventory = self.stores.inventories.get(key).unwrap_or_default();
        if let Some(observed) = &inventory.source {
            let is_front = |pod: &Value| {
                pods.iter()
                    .any(|it| it["metadata"]["uid"] == pod["metadata"]["uid"])
            };
            Box::pin(self.sources.stop_first(key, observed, is_front)).await?;
        }
        for (id, entry, how) in inventory.to_stop() {
            if front.objects.contains(id) {
                self.stores
                    .objects
                    .stop(&Running::new(id, entry, how))
                    .await?;
            }
        }
        Ok(())
    }
}

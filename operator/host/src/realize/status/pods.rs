//! Finds out why the pods of a workload do not start. A controller's status only says how many pods
//! are ready.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    cause::Wait,
    health::{Health, is_starting_job, labels_of_pods, waive_progress_deadline},
    id::WorkloadKey,
};
use serde_json::Value;
use tokio::time::Instant;

use super::{Reporter, findings::ASK_AFTER};
use crate::realize::{objects::id::ObjectId, state::copy::start::Pods};

/// The most objects of a workload whose pods are checked in one round.
const OBJECTS: usize = 3;

/// The result of checking the pods of a workload.
#[derive(Default)]
pub(super) struct PodCheck {
    /// Why a pod does not start.
    pub(super) trouble: Option<Wait>,
    pub(super) condition: Pods,
    /// Whether another round is needed although no watched object changes.
    pub(super) is_due_again: bool,
}

impl Reporter<'_> {
    /// Reads the pods of a workload that is not ready for longer than [`ASK_AFTER`].
    pub(super) async fn check_pods(&self, key: &WorkloadKey, is_ready: bool) -> PodCheck {
        let workloads = self.stores.workloads;
        let unready = if is_ready {
            Vec::new()
        } else {
            self.unready(key)
        };
        if unready.is_empty() {
            workloads.with(key, |state| state.unready_since.take());
            return PodCheck::default();
        }
        let now = Instant::now();
        let since = workloads.update(key, |state| *state.unready_since.get_or_insert(now));
        let check = if now.duration_since(since) >= ASK_AFTER {
            self.ask_pods_of(&unready).await
        } else {
            None
        };
        PodCheck {
            is_due_again: true,
            ..check.unwrap_or_default()
        }
    }

    /// The Deployments that have exceeded their progress deadline only because their pods start
    /// slowly.
    pub(super) async fn slow_starters(&self, key: &WorkloadKey) -> BTreeSet<ObjectId> {
        let mut slow = BTreeSet::new();
        for (id, _) in self.stores.inventories.marked(key) {
            if let Some(mut live) = self.stores.live.get(&id)
                && waive_progress_deadline(&mut live)
                && let Some(labels) = labels_of_pods(&live)
                && let Some(pods) = self.stores.pods.of(self.stores.client, &id.namespace).await
                && pods.are_starting(&labels, self.stores.cluster.clock.now().0)
            {
                slow.insert(id);
            }
        }
        slow
    }

    /// The extra wait before pods are checked again, which bounds these rounds to 25 a second.
    pub(crate) fn crowding(&self) -> Duration {
        let workloads = self.stores.workloads;
        let unready = workloads.count(|state| state.unready_since.is_some());
        Duration::from_millis(40 * unready as u64)
    }

    /// The objects of a workload whose pods are not ready.
    fn unready(&self, key: &WorkloadKey) -> Vec<Value> {
        let rules = self.stores.workloads.rules(key);
        let ids = self.stores.inventories.marked(key).into_iter();
        let objects = ids.filter_map(|(id, _)| self.stores.live.get(&id));
        objects
            .filter(|object| {
                labels_of_pods(object).is_some()
                    && (is_starting_job(object) || rules.assess(object) != Health::Ready)
            })
            .take(OBJECTS)
            .collect()
    }

    /// The condition of the pods of these objects, and the first reason that they give.
    async fn ask_pods_of(&self, objects: &[Value]) -> Option<PodCheck> {
        let client = self.stores.client;
        let namespace = objects.first()?["metadata"]["namespace"].as_str()?;
        let pods = self.stores.pods.of(client, namespace).await?;
        let trouble = objects.iter().find_map(|object| {
            pods.trouble(
                &labels_of_pods(object)?,
                object["metadata"]["uid"].as_str()?,
            )
        });
        let selectors: Vec<_> = objects.iter().filter_map(labels_of_pods).collect();
        let now = self.stores.cluster.clock.now().0;
        let condition = if selectors.iter().any(|labels| pods.any_fails(labels)) {
            Pods::Failing
        } else if selectors
            .iter()
            .any(|labels| pods.are_starting(labels, now))
        {
            Pods::Starting
        } else {
            Pods::Waiting
        };
        Some(PodCheck {
            trouble,
            condition,
            is_due_again: true,
        })
    }
}

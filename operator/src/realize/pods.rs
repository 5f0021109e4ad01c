//! Why the pods of a workload do not start. A controller only says how many are ready.

use std::time::Duration;

use hanse_core::{
    health::{Health, bounded, is_starting_job, labels_of_pods},
    id::WorkloadKey,
    slice::{PlacementPhase, PlacementReport},
};
use serde_json::Value;
use tokio::time::Instant;

use super::{host::Host, inventory::Inventory};

/// For how long objects may be not ready before their pods are asked, and how often they are asked then.
pub(super) const ASK_AFTER: Duration = Duration::from_secs(5);

/// The most objects of a workload whose pods are asked in one round.
const OBJECTS: usize = 3;

impl Host {
    /// Adds what its pods say to the report of a workload that is not ready for longer than [`ASK_AFTER`]. Returns whether to look
    /// again although nothing changes.
    pub(super) async fn ask_pods(&self, key: &WorkloadKey, report: &mut PlacementReport) -> bool {
        let unready = match report.phase {
            PlacementPhase::Ready => Vec::new(),
            _ => self.unready(key),
        };
        if unready.is_empty() {
            self.unready_since.lock().remove(key);
            return false;
        }
        let now = Instant::now();
        let since = *self.unready_since.lock().entry(key.clone()).or_insert(now);
        if now.duration_since(since) >= ASK_AFTER
            && let Some(words) = self.words_of(&unready).await
        {
            report.message = bounded(&format!("{}; {words}", report.message));
        }
        true
    }

    /// The extra wait before pods are asked again, which bounds these rounds to 25 a second.
    pub(super) fn crowding(&self) -> Duration {
        Duration::from_millis(40 * self.unready_since.lock().len() as u64)
    }

    /// The objects of a workload whose pods are not ready.
    fn unready(&self, key: &WorkloadKey) -> Vec<Value> {
        let rules = self.rules(key);
        let ids = self.inventories.lock().get(key).map(Inventory::marked);
        let objects = ids
            .into_iter()
            .flatten()
            .filter_map(|(id, _)| self.live.get(&id));
        objects
            .filter(|it| {
                labels_of_pods(it).is_some()
                    && (is_starting_job(it) || rules.assess(it) != Health::Ready)
            })
            .take(OBJECTS)
            .collect()
    }

    /// The first reason that the pods of these objects give.
    async fn words_of(&self, objects: &[Value]) -> Option<String> {
        let pods = self
            .pods
            .of(
                &self.objects.client,
                objects.first()?["metadata"]["namespace"].as_str()?,
            )
            .await?;
        objects
            .iter()
            .find_map(|it| pods.trouble(&labels_of_pods(it)?, it["metadata"]["uid"].as_str()?))
    }
}

//! Puts the gateway's petitions to the record of its member's promises
//! ([`hanse_core::failsafe::record`]). The waiting petitions of a queue share one read and one write.

use std::time::Duration;

use hanse_core::{
    failsafe::record::{Petition, RECORD, Tokens},
    id::WorkloadKey,
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, api::Patch};
use parking_lot::Mutex;
use serde_json::json;
use tokio::{
    sync::{Notify, oneshot},
    time::sleep,
};
use tracing::warn;

use crate::cluster::{CallError, Failures, bounded, merging, optional};

/// The most petitions that wait in a queue. Each workload has about one petition in a second.
const MAX_WAITING: usize = 4_096;

/// The attempts of a write that other gateway pods and the operators overtake.
const ATTEMPTS: usize = 5;

/// The pause between two batches, which bounds the load on the API server.
const PACE: Duration = Duration::from_millis(100);

struct Waiting {
    workload: WorkloadKey,
    petition: Petition,
    answer: oneshot::Sender<bool>,
}

#[derive(Default)]
pub(super) struct Recorder {
    /// The petitions of following databases. Their answers last the shortest time, so they wait
    /// for no write.
    reads: Queue,
    writes: Queue,
}

impl Recorder {
    /// Returns whether the record has granted the petition.
    pub(super) async fn ask(&self, workload: WorkloadKey, petition: Petition) -> bool {
        let queue = match petition {
            Petition::Following => &self.reads,
            Petition::Promise { .. } | Petition::Running => &self.writes,
        };
        queue.ask(workload, petition).await
    }

    /// Never ends. `maps` are the `ConfigMap`s of the operator's namespace.
    pub(super) async fn run(&self, maps: Api<ConfigMap>) {
        tokio::join!(self.reads.run(&maps), self.writes.run(&maps));
    }
}

#[derive(Default)]
struct Queue {
    waiting: Mutex<Vec<Waiting>>,
    has_petitions: Notify,
}

impl Queue {
    async fn ask(&self, workload: WorkloadKey, petition: Petition) -> bool {
        let (answer, answered) = oneshot::channel();
        {
            let mut waiting = self.waiting.lock();
            if waiting.len() >= MAX_WAITING {
                return false;
            }
            waiting.push(Waiting {
                workload,
                petition,
                answer,
            });
        }
        self.has_petitions.notify_one();
        answered.await.unwrap_or(false)
    }

    async fn run(&self, maps: &Api<ConfigMap>) {
        let mut failures = Failures::default();
        loop {
            self.has_petitions.notified().await;
            let batch = std::mem::take(&mut *self.waiting.lock());
            let mut answers = Err(CallError::Conflict);
            for _ in 0..ATTEMPTS {
                answers = record(maps, &batch).await;
                if !matches!(answers, Err(CallError::Conflict)) {
                    break;
                }
            }
            if let Some(error) = failures.first(&answers) {
                warn!(%error, config_map = RECORD, "cannot record promises, so fenced applications freeze while their operators are away");
            }
            for (waiting, is_granted) in batch.into_iter().zip(answers.unwrap_or_default()) {
                _ = waiting.answer.send(is_granted);
            }
            sleep(PACE).await;
        }
    }
}

/// Returns the answer to each petition; none if there is no record.
async fn record(maps: &Api<ConfigMap>, batch: &[Waiting]) -> Result<Vec<bool>, CallError> {
    let Some(stored) = optional(maps.get(RECORD)).await? else {
        return Ok(Vec::new());
    };
    let (data, nonce) = (
        stored.data.unwrap_or_default(),
        hex::encode(rand::random::<[u8; 16]>()),
    );
    let mut tokens = Tokens::default();
    let answers = batch
        .iter()
        .map(|waiting| tokens.grant(&data, &waiting.workload, &waiting.petition, &nonce))
        .collect();
    if !tokens.0.is_empty() {
        let metadata = json!({"resourceVersion": stored.metadata.resource_version});
        let patch = Patch::Merge(json!({"metadata": metadata, "data": tokens.0}));
        bounded(maps.patch_metadata(RECORD, &merging(), &patch)).await?;
    }
    Ok(answers)
}

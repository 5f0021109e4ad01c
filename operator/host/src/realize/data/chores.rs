//! Runs each [`Chore`], and writes its objects.

use std::sync::LazyLock;

use hanse_core::id::WorkloadKey;
use hanse_operator_member::cluster::{CallError, agenda::Next, applying};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::{Copies, polls::pod_client};
use crate::realize::{
    objects::{Actor, Write, id::ObjectId},
    state::chore::Chore,
};

const CHORES_AT_ONCE: usize = 16;

impl Copies<'_> {
    /// Works until `stop`.
    pub(crate) async fn do_chores(&self, stop: &CancellationToken) {
        let workloads = self.stores.workloads;
        let http = &LazyLock::new(pod_client);
        let step = |key: WorkloadKey| async move {
            let chore = workloads.with_chore(&key, |progress| Some(progress.chore.clone()));
            match chore {
                Some(Chore::Snapshots(chore)) => match &**http {
                    Some(http) => Box::pin(self.take_snapshots(http, &key, &chore)).await,
                    None => Next::Done,
                },
                Some(Chore::Save(chore)) => Box::pin(self.save_database(&key, &chore)).await,
                None => Next::Done,
            }
        };
        self.chores.work(CHORES_AT_ONCE, stop, step).await;
    }

    /// Applies `object` with the rights of the workload's manifests, and returns it as the API server has it.
    pub(super) async fn put(&self, namespace: &str, object: &Value) -> Result<Value, CallError> {
        let actor = Actor::of(self.stores.cluster);
        let (id, how) = (ObjectId::of_object(namespace, object), applying());
        let (objects, write) = (self.stores.objects, Write::Apply(&how));
        objects.write(&id, "v1", object, write, actor).await
    }

    /// The object as JSON; null if it does not exist.
    pub(super) async fn fetch(&self, id: &ObjectId) -> Result<Value, CallError> {
        let found = self.stores.objects.get(id, "v1").await?;
        Ok(serde_json::to_value(found).unwrap_or_default())
    }
}

//! Runs each [`DataTask`], and writes its objects.

use std::{sync::LazyLock, time::Duration};

use hanse_core::id::WorkloadKey;
use hanse_operator_member::cluster::{CallError, applying, work_queue::Next};
use serde_json::Value;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Copies, polls::pod_client};
use crate::realize::{
    objects::{Actor, Write, id::ObjectId},
    state::data_task::{DataTask, Pull},
};

const TASKS_AT_ONCE: usize = 16;

/// The delay before a new follower pulls images. A member often becomes a follower in a move, and
/// the pods of that move come first.
const PULL_AFTER: Duration = Duration::from_mins(1);

/// How often a follower pulls the images again. A node may be replaced, or may delete an unused
/// image.
const PULL_EVERY: Duration = Duration::from_hours(6);

impl Copies<'_> {
    /// Runs the tasks that are due, until `stop` is cancelled.
    pub(crate) async fn run_tasks(&self, stop: &CancellationToken) {
        let workloads = self.stores.workloads;
        let http = &LazyLock::new(pod_client);
        let step = |key: WorkloadKey| async move {
            let task = workloads.with_data_task(&key, |progress| Some(progress.task.clone()));
            match task {
                Some(DataTask::Snapshots(task)) => match &**http {
                    Some(http) => Box::pin(self.take_snapshots(http, &key, &task)).await,
                    None => Next::Done,
                },
                Some(DataTask::Save(task)) => Box::pin(self.save_database(&key, &task)).await,
                Some(DataTask::Pull(task)) => Box::pin(self.pull_images(&key, &task)).await,
                None => Next::Done,
            }
        };
        self.tasks.work(TASKS_AT_ONCE, stop, step).await;
    }

    async fn pull_images(&self, key: &WorkloadKey, pull: &Pull) -> Next {
        let age = self
            .stores
            .workloads
            .with_data_task(key, |progress| Some(progress.since.elapsed()));
        let left = PULL_AFTER.saturating_sub(age.unwrap_or_default());
        if !left.is_zero() {
            return Next::After(left);
        }
        for job in &pull.jobs {
            if let Err(error) = self.put(&pull.namespace, job).await {
                warn!(workload = %key, %error, "cannot pull the images of a follower");
            }
        }
        Next::After(PULL_EVERY)
    }

    /// Applies an `object` of Hanse's own with the rights of the workload's manifests, and returns
    /// it as the API server has it.
    pub(super) async fn put(&self, namespace: &str, object: &Value) -> Result<Value, CallError> {
        let actor = Actor::of(self.stores.cluster);
        let (id, how) = (ObjectId::of_object(namespace, object), applying());
        let (objects, write) = (self.stores.objects, Write::Apply(&how));
        let mut object = object.clone();
        if id.group_kind().has_pods() {
            let limits = self.stores.limits.of(self.stores.client, namespace).await?;
            limits.fit_whole(&mut object);
        }
        objects.write(&id, "v1", &object, write, actor).await
    }

    /// The object as JSON; null if it does not exist.
    pub(super) async fn fetch(&self, id: &ObjectId) -> Result<Value, CallError> {
        let found = self.stores.objects.get(id, "v1").await?;
        Ok(serde_json::to_value(found).unwrap_or_default())
    }
}

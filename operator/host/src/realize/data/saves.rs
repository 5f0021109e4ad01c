//! Saves the files of a diverged database. Once the saved copy is reported, the owner can have the
//! database cloned again.

use std::time::Duration;

use hanse_core::{
    data::{CopyReport, SavedDatabase},
    id::WorkloadKey,
};
use hanse_operator_member::cluster::{CallError, bounded, work_queue::Next};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, api::ListParams};
use serde_json::json;

use super::Copies;
use crate::realize::{
    objects::id::ObjectId,
    state::data_task::{DataTask, Save},
};

const LOOK_EVERY: Duration = Duration::from_secs(3);

impl Copies<'_> {
    pub(super) async fn save_database(&self, key: &WorkloadKey, save: &Save) -> Next {
        let problem = self
            .run_job(key, save)
            .await
            .unwrap_or_else(|error| Some(format!("its files cannot be saved: {error}")));
        let (report, next) = match problem {
            None => {
                let now = self.stores.cluster.clock.now_ms() / 1_000;
                (CopyReport::of_saved_database(now), Next::Done)
            }
            problem => {
                let report = CopyReport {
                    problem,
                    ..CopyReport::default()
                };
                (report, Next::After(LOOK_EVERY))
            }
        };
        let has_changed = self.stores.workloads.with_data_task(key, |progress| {
            let is_ordered = progress.task == DataTask::Save(save.clone());
            is_ordered.then(|| progress.report.replace(report.clone()) != Some(report))
        });
        if has_changed == Some(true) {
            self.stores.work_queue.mark(key.clone());
        }
        next
    }

    /// Starts the Job that saves the files. Returns the reason why the files are not saved yet.
    async fn run_job(&self, key: &WorkloadKey, save: &Save) -> Result<Option<String>, CallError> {
        let namespace = &save.cluster.namespace;
        let cluster = self.fetch(&save.cluster).await?;
        let api = Api::<PersistentVolumeClaim>::namespaced(self.stores.client.clone(), namespace);
        let which = ListParams::default().labels(&format!("cnpg.io/cluster={}", save.cluster.name));
        let claims = bounded(api.list(&which)).await?;
        let claims: Vec<_> = claims.iter().map(|claim| json!(claim)).collect();
        let Some(database) = SavedDatabase::new(key, &cluster, &claims) else {
            let remedy = format!(
                "`kubectl hanse resync {} {}` goes on without a saved copy",
                key.argument(),
                self.stores.cluster.member
            );
            return Ok(Some(format!("its primary instance has no claim; {remedy}")));
        };
        // Existing objects are not applied again: the PVC of an earlier save may have been
        // enlarged, and the pods of a Job cannot change.
        let (store, mut job) = (database.store(), database.job(save.epoch, &save.image));
        self.stores.leave_users(key, &mut job);
        self.stores
            .add_pull_secret(key, namespace, &[], &mut job)
            .await?;
        if self
            .fetch(&ObjectId::of_object(namespace, &store))
            .await?
            .is_null()
        {
            self.put(namespace, &store).await?;
        }
        let id = ObjectId::of_object(namespace, &job);
        let found = self.fetch(&id).await?;
        if found.is_null() {
            self.put(namespace, &job).await?;
        }
        let has_succeeded = found["status"]["succeeded"].as_u64() > Some(0);
        let waits = format!("{id} saves its files first; if that lasts, read the log of that Job");
        Ok((!has_succeeded).then_some(waits))
    }
}

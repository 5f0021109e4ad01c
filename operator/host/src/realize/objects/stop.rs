//! Stops an object in the way that its kind allows: by scaling, suspending or deleting it.

use hanse_core::{
    fields,
    workload::{ScalePath, Stop},
};
use hanse_operator_member::cluster::CallError;
use kube::api::DynamicObject;
use serde_json::Value;

use super::{Count, Objects, claims, id::ObjectId, inventory::Entry};

/// An object to be stopped.
pub(crate) struct Running {
    pub(crate) id: ObjectId,
    version: String,
    how: Stop,
    /// The path of the object's replica count, if it scales.
    scale: ScalePath,
}

impl Running {
    pub(crate) fn new(id: &ObjectId, entry: &Entry, how: Stop) -> Self {
        Self {
            id: id.clone(),
            version: entry.version.clone(),
            how,
            scale: entry.scale.clone(),
        }
    }

    /// Whether the object has stopped or is stopping.
    pub(crate) fn is_stopped(&self, live: &Value) -> bool {
        is_stopped(live, self.how, &self.scale)
    }
}

impl Objects {
    /// Asks an object to stop its pods.
    pub(crate) async fn stop(&self, object: &Running) -> Result<(), CallError> {
        let Running {
            id,
            version,
            how,
            scale,
        } = object;
        match how {
            Stop::Scale => {
                let zero = Count {
                    path: scale.clone(),
                    replicas: 0,
                    is_partial: true,
                };
                self.scale(id, version, &zero).await
            }
            Stop::Suspend => {
                self.suspend(id, version).await?;
                self.end_runs(id, version).await
            }
            Stop::Delete => match self.get(id, version).await? {
                Some(found) => self.delete_once(id, version, &found).await,
                None => Ok(()),
            },
            Stop::Nothing => Ok(()),
        }
    }

    /// Deletes the Jobs that a `CronJob` has started: they keep running when the `CronJob` is
    /// suspended.
    async fn end_runs(&self, id: &ObjectId, version: &str) -> Result<(), CallError> {
        if !id.is("batch", "CronJob") {
            return Ok(());
        }
        let Some(found) = self.get(id, version).await? else {
            return Ok(());
        };
        for name in active(&found.data) {
            let job = ObjectId {
                kind: "Job".to_owned(),
                name: name.to_owned(),
                ..id.clone()
            };
            if let Some(found) = self.get(&job, version).await? {
                self.delete_once(&job, version, &found).await?;
            }
        }
        Ok(())
    }

    async fn delete_once(
        &self,
        id: &ObjectId,
        version: &str,
        found: &DynamicObject,
    ) -> Result<(), CallError> {
        match found.metadata.deletion_timestamp {
            Some(_) => Ok(()),
            None if claims::release(self, id, version, found).await? => {
                self.delete(id, version, found).await
            }
            None => Err(CallError::Conflict),
        }
    }
}

/// Whether an object has stopped or is stopping.
pub(crate) fn is_stopped(live: &Value, how: Stop, scale: &ScalePath) -> bool {
    match how {
        Stop::Scale => scale.of(live).is_some_and(|count| *count == 0),
        Stop::Suspend => live["spec"]["suspend"] == true && active(live).next().is_none(),
        Stop::Delete => fields::is_deleting(live),
        Stop::Nothing => true,
    }
}

/// The names of the Jobs that a `CronJob` has running.
fn active(object: &Value) -> impl Iterator<Item = &str> {
    let jobs = object["status"]["active"].as_array();
    jobs.into_iter()
        .flatten()
        .filter_map(|job| job["name"].as_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn is_stopped(live: &Value, how: Stop) -> bool {
        super::is_stopped(live, how, &ScalePath::REPLICAS)
    }

    #[test]
    fn an_object_is_stopped_when_it_runs_nothing_any_more() {
        let instances = ".spec.instances".parse().unwrap();
        let database = json!({"spec": {"replicas": 0, "instances": 1}});
        assert!(!super::is_stopped(&database, Stop::Scale, &instances));
        let deployment = |replicas: u32| json!({"spec": {"replicas": replicas}});
        assert!(is_stopped(&deployment(0), Stop::Scale));
        assert!(!is_stopped(&deployment(1), Stop::Scale));
        // `replicas` defaults to 1.
        assert!(!is_stopped(&json!({"spec": {}}), Stop::Scale));
        assert!(!is_stopped(&json!({"spec": {}}), Stop::Suspend));
        assert!(is_stopped(
            &json!({"spec": {"suspend": true}}),
            Stop::Suspend
        ));
        let runs = json!({"spec": {"suspend": true}, "status": {"active": [{"name": "report-1"}]}});
        assert!(!is_stopped(&runs, Stop::Suspend));
        // In a Job, `status.active` is the number of pods.
        let job = json!({"spec": {"suspend": true}, "status": {"active": 1}});
        assert!(is_stopped(&job, Stop::Suspend));
        assert!(!is_stopped(&json!({"metadata": {}}), Stop::Delete));
        let going = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
        assert!(is_stopped(&going, Stop::Delete));
    }
}

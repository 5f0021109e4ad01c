//! Closes and opens the [`Hold`] of a source: the admission policy that denies the application's
//! pods while it may run in another member.

use std::{collections::BTreeSet, ops::ControlFlow};

use hanse_core::{
    fields,
    id::WorkloadKey,
    source::{Admission, HELD, Hold, RELEASED_ANNOTATION, is_wake_due},
    workload::GroupKind,
};
use hanse_operator_member::cluster::{CallError, Cluster, applying, bounded};
use k8s_openapi::api::apps::v1::{ReplicaSet, StatefulSet};
use kube::{
    Api,
    api::{ListParams, ObjectMeta},
};
use serde_json::{Value, json};

use super::{Actor, Objects, Write, id::ObjectId};
use crate::realize::step::{
    StepResult,
    StepState::{Done, WaitingFor},
};

const NO_POLICY: &str = "the admission policy that holds its pods; if that lasts, check the chart value `rbac.sources`, and restart \
    an API server that has seen the policy's binding deleted";

/// The key in the `ConfigMap` of a hold that records that this member was a standby while the hold
/// was closed.
const FOLLOWED: &str = "followed";

/// The key in the `ConfigMap` of a hold whose pods get fences, whether it is open or closed.
pub(crate) const FENCED: &str = "fenced";

/// The key in the `ConfigMap` that lists the PVCs that no pod of the application may mount, whether
/// the hold is open or closed.
const LOST: &str = "lost";

/// The key in the `ConfigMap` of a closed hold that lists the running Jobs of hooks and of custom
/// objects.
const JOBS: &str = "jobs";

/// The value of `admits` in a closed hold that admits the pods whose fences wait.
const WAITING: &str = "Waiting";

/// Returns the `ConfigMap` `wanted` with the records in the `data` of the present `ConfigMap`.
fn with_records(mut wanted: Value, data: &Value) -> Value {
    for key in [FOLLOWED, JOBS] {
        if let Some(value) = data.get(key) {
            wanted["data"][key] = value.clone();
        }
    }
    wanted
}

/// The hold of one workload. If a method returns `Some`, the string says what the caller must wait
/// for.
pub(crate) struct HoldClient<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) objects: &'a Objects,
    pub(crate) key: &'a WorkloadKey,
    pub(crate) namespace: &'a str,
    pub(crate) hold: &'a Hold,
    /// Whether the workload asks for fences.
    pub(crate) has_fences: bool,
    /// The PVCs that were deleted or replaced.
    pub(crate) lost: &'a BTreeSet<String>,
}

impl HoldClient<'_> {
    /// Denies new pods, and deletes the running pods. With `follows`, the mover may change the
    /// volumes while the hold is closed.
    pub(crate) async fn close(&self, follows: bool) -> StepResult {
        self.close_on(follows, |_| true).await
    }

    /// Denies new pods, and deletes those running pods that match `is_due`.
    pub(crate) async fn close_on(
        &self,
        follows: bool,
        is_due: impl Fn(&Value) -> bool,
    ) -> StepResult {
        let found = self.config_map().await?.unwrap_or_default();
        let mut closed = self.closed(self.has_fences && found[FENCED] == "true");
        if follows || found[FOLLOWED] == "true" {
            closed["data"][FOLLOWED] = json!("true");
        }
        let jobs = self.task_jobs().await?;
        if !jobs.is_empty() {
            closed["data"][JOBS] = json!(jobs.join(","));
        }
        self.put(&closed).await?;
        let is_denied = self.denies(&self.hold.application_pod(self.key)).await;
        // Without the policy, a deleted pod would only be created again.
        if !is_denied
            .as_ref()
            .map_or_else(CallError::is_transient, |is_denied| *is_denied)
        {
            return Ok(WaitingFor(NO_POLICY.to_owned()));
        }
        let is_task = |pod: &Value| {
            let job = &pod["metadata"]["labels"]["batch.kubernetes.io/job-name"];
            self.hold.covers_task(pod) || jobs.iter().any(|name| job == name)
        };
        let mut pods = self.running_pods().await?;
        pods.retain(|pod| (self.hold.covers(pod) || is_task(pod)) && is_due(pod));
        for pod in pods.iter().filter(|pod| !fields::is_deleting(pod)) {
            self.objects
                .delete_pod(pod, Actor::of(self.cluster))
                .await?;
        }
        Ok(match pods.first() {
            Some(pod) => WaitingFor(format!("the end of pod {}", pod["metadata"]["name"])),
            None => {
                if is_denied? {
                    Done
                } else {
                    WaitingFor(NO_POLICY.to_owned())
                }
            }
        })
    }

    /// Admits the pods that wait behind their fences, once the hold is closed and no pod is left. A
    /// hold that requires no fences stays closed.
    pub(crate) async fn admit_waiting(&self) -> StepResult {
        let found = self.config_map().await?.unwrap_or_default();
        if found["admits"] == WAITING {
            // The API server may have denied a pod just after the change.
            let now_ms = self.cluster.clock.now_ms();
            return self
                .wake(|set| is_wake_due(set, now_ms))
                .await
                .map(|()| Done);
        }
        let closing = self.close(true).await?;
        if !closing.is_done() || !self.has_fences || found[FENCED] != "true" {
            return Ok(closing);
        }
        let closed = self.config_map().await?.unwrap_or_default();
        self.put(&self.waiting(&closed)).await?;
        self.wake(|set| set["spec"]["replicas"] != 0).await?;
        Ok(Done)
    }

    /// The `ConfigMap` that admits waiting pods, with the records of the `closed` hold.
    fn waiting(&self, closed: &Value) -> Value {
        with_records(
            self.completed(self.hold.open_to_waiting(self.key), true),
            closed,
        )
    }

    /// The names of the Jobs of the release's hooks and custom objects. The admission policy cannot
    /// recognize these Jobs from their pods alone.
    async fn task_jobs(&self) -> Result<Vec<String>, CallError> {
        let of = GroupKind {
            group: "batch".to_owned(),
            kind: "Job".to_owned(),
        };
        let (kind, mut names) = (self.objects.kind(&of, "v1").await?, Vec::new());
        let collect = |metadata: ObjectMeta| {
            if self.hold.covers_task(&json!({"metadata": metadata})) {
                names.extend(metadata.name);
            }
            ControlFlow::<()>::Continue(())
        };
        match self
            .objects
            .visit(&kind, self.namespace, ListParams::default(), collect)
            .await
        {
            // The chart's values may grant no RBAC permission for Jobs, and the hold has to close
            // anyway.
            Err(error) if !error.lacks_rights() => Err(error),
            Ok(_) | Err(_) => Ok(names),
        }
    }

    /// Tests that the hold would work. A hold that exists stays open or closed.
    pub(crate) async fn test(&self) -> StepResult {
        let open = self.opened(false, false);
        match self.config_map().await? {
            None => self.put(&open).await?,
            Some(found) if found[LOST] != open["data"][LOST] => {
                self.require_fences(found[FENCED] == "true").await?;
            }
            Some(_) => {}
        }
        match self.denies(&Hold::test_pod(self.key)).await {
            Err(error) if !error.lacks_rights() => Err(error),
            Ok(true) => Ok(Done),
            Ok(false) | Err(_) => Ok(WaitingFor(NO_POLICY.to_owned())),
        }
    }

    /// Admits the application's pods, and makes their controllers retry at once. If the volumes
    /// have followed another primary, the hold stays closed until the mover's last restore is done.
    pub(crate) async fn open(&self, is_restored: bool) -> StepResult {
        let found = self.config_map().await?.unwrap_or_default();
        if found["wasClosed"] != "true" || found[FOLLOWED] == "true" && !is_restored {
            return Ok(Done);
        }
        let is_fenced = self.has_fences && found[FENCED] == "true";
        self.put(&self.opened(is_fenced, true)).await?;
        if self.denies(&self.hold.application_pod(self.key)).await? {
            return Ok(WaitingFor("the API server to admit its pods".to_owned()));
        }
        self.wake(|set| set["spec"]["replicas"] != 0).await?;
        self.put(&self.opened(is_fenced, false)).await?;
        Ok(Done)
    }

    /// Wakes the controllers that lack a pod although the hold is open.
    pub(crate) async fn wake_again(&self) -> Result<(), CallError> {
        let found = self.config_map().await?.unwrap_or_default();
        if found["wasClosed"] == "true" {
            return Ok(());
        }
        let now_ms = self.cluster.clock.now_ms();
        self.wake(|set| is_wake_due(set, now_ms)).await
    }

    /// Ends the backoff of each `ReplicaSet` and `StatefulSet` of the application that matches
    /// `is_due`.
    async fn wake(&self, is_due: impl Fn(&Value) -> bool) -> Result<(), CallError> {
        let (client, all) = (&self.cluster.client, ListParams::default());
        let replica_sets =
            bounded(Api::<ReplicaSet>::namespaced(client.clone(), self.namespace).list(&all))
                .await?;
        let stateful_sets =
            bounded(Api::<StatefulSet>::namespaced(client.clone(), self.namespace).list(&all))
                .await?;
        let sets = replica_sets
            .iter()
            .map(|set| json!(set))
            .chain(stateful_sets.iter().map(|set| json!(set)));
        let waiting: Vec<_> = sets
            .filter(|set| is_due(set) && self.hold.covers(&set["spec"]["template"]))
            .collect();
        let wake = json!({"metadata": {"annotations": {RELEASED_ANNOTATION: self.cluster.clock.now_ms().to_string()}}});
        for set in waiting {
            self.objects
                .merge(&ObjectId::of_object(self.namespace, &set), "v1", &wake)
                .await?;
        }
        Ok(())
    }

    /// Whether the policy admits only pods with a fence.
    pub(crate) async fn requires_fences(&self) -> Result<bool, CallError> {
        Ok(self
            .config_map()
            .await?
            .is_some_and(|found| found[FENCED] == "true"))
    }

    /// Sets whether the webhook adds fences to pods and the admission policy requires them. The
    /// hold stays open or closed.
    pub(crate) async fn require_fences(&self, is_fenced: bool) -> Result<(), CallError> {
        let Some(found) = self.objects.get(&self.id(), "v1").await? else {
            return Ok(());
        };
        let data = &found.data["data"];
        let is_closed =
            data["admits"].is_null() && (data["selectors"] != "" || data["claims"] != "");
        let mut wanted = if data["admits"] == WAITING && is_fenced {
            self.waiting(data)
        } else if data["admits"] == WAITING || is_closed {
            with_records(self.closed(is_fenced), data)
        } else {
            with_records(self.opened(is_fenced, data["wasClosed"] == "true"), data)
        };
        if wanted["data"] == *data {
            return Ok(());
        }
        // The end of the lease may have closed the hold meanwhile.
        wanted["metadata"]["resourceVersion"] = json!(found.metadata.resource_version);
        self.put(&wanted).await
    }

    fn closed(&self, is_fenced: bool) -> Value {
        self.completed(self.hold.closed(self.key), is_fenced)
    }

    fn opened(&self, is_fenced: bool, was_closed: bool) -> Value {
        let map = if is_fenced {
            self.hold.open_to_fenced(self.key, was_closed)
        } else {
            Hold::open(self.key, was_closed)
        };
        self.completed(map, is_fenced)
    }

    fn completed(&self, mut map: Value, is_fenced: bool) -> Value {
        if is_fenced {
            map["data"][FENCED] = json!("true");
        }
        if !self.lost.is_empty() {
            map["data"][LOST] = json!(self.lost.iter().cloned().collect::<Vec<_>>().join(","));
        }
        map
    }

    /// Whether the volumes have followed another primary, and no pod has been admitted since.
    pub(crate) async fn has_followed(&self) -> Result<bool, CallError> {
        let found = self.config_map().await?;
        Ok(found.is_some_and(|found| found[FOLLOWED] == "true"))
    }

    /// Returns an owner reference to the hold's `ConfigMap`. An object with this reference is
    /// garbage-collected with the hold, and no other controller adopts it.
    pub(crate) async fn as_owner(&self) -> Result<Value, CallError> {
        let id = self.id();
        let found = self.objects.get(&id, "v1").await?;
        let uid = found.and_then(|found| found.metadata.uid);
        Ok(
            json!({"apiVersion": "v1", "kind": "ConfigMap", "name": id.name, "uid": uid, "controller": true}),
        )
    }

    /// Deletes the `ConfigMap` of a hold that is open.
    pub(crate) async fn remove_if_open(&self) -> Result<(), CallError> {
        let id = self.id();
        match self.objects.get(&id, "v1").await? {
            Some(found) if found.data["data"]["wasClosed"] != "true" => {
                self.objects.delete(&id, "v1", &found).await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Deletes the `ConfigMap`, also of a closed hold.
    pub(crate) async fn remove(&self) -> Result<(), CallError> {
        let id = self.id();
        match self.objects.get(&id, "v1").await? {
            Some(found) => self.objects.delete(&id, "v1", &found).await,
            None => Ok(()),
        }
    }

    /// The pods of the application that have not ended.
    pub(crate) async fn pods(&self) -> Result<Vec<Value>, CallError> {
        let mut pods = self.running_pods().await?;
        pods.retain(|pod| self.hold.covers(pod) && !Admission::is_trial(pod));
        Ok(pods)
    }

    async fn running_pods(&self) -> Result<Vec<Value>, CallError> {
        let running = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
        self.objects.pods(self.namespace, &running).await
    }

    fn id(&self) -> ObjectId {
        ObjectId::named(self.namespace, ("", "ConfigMap"), &Hold::name(self.key))
    }

    async fn config_map(&self) -> Result<Option<Value>, CallError> {
        let found = self.objects.get(&self.id(), "v1").await?;
        Ok(found.map(|mut found| found.data["data"].take()))
    }

    async fn put(&self, config_map: &Value) -> Result<(), CallError> {
        let (id, how) = (self.id(), applying());
        let written =
            self.objects
                .write(&id, "v1", config_map, Write::Apply(&how), Actor::Operator);
        written.await.map(drop)
    }

    /// Creates `pod` as a dry run, and returns it as the API server would store it.
    pub(crate) async fn try_pod(&self, pod: &Value) -> Result<Value, CallError> {
        let (id, actor) = (
            ObjectId::of_object(self.namespace, pod),
            Actor::of(self.cluster),
        );
        self.objects
            .write(&id, "v1", pod, Write::TryCreate, actor)
            .await
    }

    /// Whether the policy denies a dry run of `pod`. Other checks, such as a quota, run after the
    /// policy, so their refusal counts as not denied.
    async fn denies(&self, pod: &Value) -> Result<bool, CallError> {
        match self.try_pod(pod).await {
            Err(error) if error.to_string().contains(HELD) => Ok(true),
            Err(error) if error.is_transient() || error.lacks_rights() => Err(error),
            Ok(_) | Err(_) => Ok(false),
        }
    }
}

//! Closes and opens the [`Hold`] of a source.

use hanse_core::{
    id::WorkloadKey,
    source::{HELD, Hold},
};
use hanse_operator_member::cluster::{CallError, Cluster, applying, bounded};
use k8s_openapi::api::apps::v1::{ReplicaSet, StatefulSet};
use kube::{Api, api::ListParams};
use serde_json::{Value, json};

use super::{Actor, Objects, Write, id::ObjectId};

/// A change of this annotation ends the backoff of a controller whose pods were denied.
const RELEASED_ANNOTATION: &str = "hanse.dev/released";

const NO_POLICY: &str =
    "the admission policy that holds its pods; if that lasts, check the chart value `rbac.sources`";

/// The key in the `ConfigMap` of a hold during which this member was a standby.
const FOLLOWED: &str = "followed";

/// The hold of one workload. Each method that returns `Some` names the cause of a wait.
pub(crate) struct Holder<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) objects: &'a Objects,
    pub(crate) key: &'a WorkloadKey,
    pub(crate) namespace: &'a str,
    pub(crate) hold: &'a Hold,
}

impl Holder<'_> {
    /// Denies new pods, and deletes the running pods. With `follows`, the mover may change the volumes while the hold is closed.
    pub(crate) async fn close(&self, follows: bool) -> Result<Option<String>, CallError> {
        let mut closed = self.hold.closed(self.key);
        if follows
            || self
                .config_map()
                .await?
                .is_some_and(|found| found[FOLLOWED] == "true")
        {
            closed["data"][FOLLOWED] = json!("true");
        }
        self.put(&closed).await?;
        let is_denied = self.denies(&self.hold.application_pod(self.key)).await;
        // Without the policy, a deleted pod would only be created again.
        if !is_denied
            .as_ref()
            .map_or_else(CallError::is_transient, |is_denied| *is_denied)
        {
            return Ok(Some(NO_POLICY.to_owned()));
        }
        let pods = self.pods().await?;
        for pod in pods
            .iter()
            .filter(|pod| pod["metadata"]["deletionTimestamp"].is_null())
        {
            self.objects
                .delete_pod(pod, Actor::of(self.cluster))
                .await?;
        }
        Ok(match pods.first() {
            Some(pod) => Some(format!("the end of pod {}", pod["metadata"]["name"])),
            None => (!is_denied?).then(|| NO_POLICY.to_owned()),
        })
    }

    /// Tests that the hold would work, and changes no hold that exists.
    pub(crate) async fn test(&self) -> Result<Option<String>, CallError> {
        if self.config_map().await?.is_none() {
            self.put(&Hold::open(self.key, false)).await?;
        }
        match self.denies(&Hold::test_pod(self.key)).await {
            Err(error) if !error.lacks_rights() => Err(error),
            Ok(true) => Ok(None),
            Ok(false) | Err(_) => Ok(Some(NO_POLICY.to_owned())),
        }
    }

    /// Admits the application's pods, and has their controllers try again at once. Volumes that have followed wait for the mover's last
    /// restore.
    pub(crate) async fn open(&self, is_restored: bool) -> Result<Option<String>, CallError> {
        let found = self.config_map().await?;
        if found.is_none_or(|found| {
            found["wasClosed"] != "true" || found[FOLLOWED] == "true" && !is_restored
        }) {
            return Ok(None);
        }
        self.put(&Hold::open(self.key, true)).await?;
        if self.denies(&self.hold.application_pod(self.key)).await? {
            return Ok(Some("the API server to admit its pods".to_owned()));
        }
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
            .filter(|set| {
                set["spec"]["replicas"] != 0 && self.hold.covers(&set["spec"]["template"])
            })
            .collect();
        let wake = json!({"metadata": {"annotations": {RELEASED_ANNOTATION: self.cluster.clock.now_ms().to_string()}}});
        for set in waiting {
            self.objects
                .merge(&ObjectId::of_object(self.namespace, &set), "v1", &wake)
                .await?;
        }
        self.put(&Hold::open(self.key, false)).await?;
        Ok(None)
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

    /// The pods of the application that have not ended.
    pub(crate) async fn pods(&self) -> Result<Vec<Value>, CallError> {
        let running = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
        let mut pods = self.objects.pods(self.namespace, &running).await?;
        pods.retain(|pod| self.hold.covers(pod));
        Ok(pods)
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

    /// Whether the policy denies a dry run of `pod`. Another refusal, as by a quota, comes after the policy.
    async fn denies(&self, pod: &Value) -> Result<bool, CallError> {
        let id = ObjectId::of_object(self.namespace, pod);
        match self
            .objects
            .write(&id, "v1", pod, Write::TryCreate, Actor::of(self.cluster))
            .await
        {
            Err(error) if error.to_string().contains(HELD) => Ok(true),
            Err(error) if error.is_transient() || error.lacks_rights() => Err(error),
            Ok(_) | Err(_) => Ok(false),
        }
    }
}

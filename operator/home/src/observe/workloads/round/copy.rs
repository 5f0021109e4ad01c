//! The copy of a workload that a round writes into this cluster, and the Events about that copy.

use hanse_core::{id::Generation, slice::OwnedWorkload};
use hanse_crds::{FederatedWorkload, names};
use hanse_operator_member::cluster::{
    CallError, Cluster, bounded, creating, optional, publish_event, work_queue::Next,
};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, ObjectMeta, Preconditions},
    runtime::events::{Event, EventType},
};

use super::{Round, RoundError, RoundFlow};
use crate::observe::workloads::{
    edit::{Eviction, Synced},
    spec::{object_of, spec_of},
};

impl Round<'_> {
    /// Writes the ledger's specification into the object, if the object still has the version that
    /// was read.
    pub(super) async fn follow(
        &self,
        object: &FederatedWorkload,
        owned: &OwnedWorkload,
    ) -> Result<RoundFlow, RoundError> {
        let mut new = object.clone();
        new.spec = object_of(&owned.spec);
        new.status = None;
        self.stamp(&mut new, owned);
        let api = self.api();
        let params = creating();
        let call = api.replace(self.key.name.as_str(), &params, &new);
        let Some(answer) = optional(call).await? else {
            return Ok(RoundFlow::Finished(Next::Retry));
        };
        self.settle(answer, owned).await
    }

    pub(super) async fn mirror(&self, owned: &OwnedWorkload) -> Result<RoundFlow, RoundError> {
        let mut new = FederatedWorkload::new(self.key.name.as_str(), object_of(&owned.spec));
        new.metadata.namespace = Some(self.key.namespace.to_string());
        self.stamp(&mut new, owned);
        let api = self.api();
        let params = creating();
        let answer = match bounded(api.create(&params, &new)).await {
            Ok(answer) => answer,
            Err(error @ CallError::NotFound { .. }) if error.lacks_namespace() => {
                self.create_namespace().await?;
                return Ok(RoundFlow::Again);
            }
            Err(error) => return Err(error.into()),
        };
        tracing::info!(workload = %self.key, generation = %owned.generation, "mirrored a workload of another cluster");
        if let Some(eviction) = self.memories.take_evicted(self.at) {
            self.publish(&answer, self.return_event(eviction)).await;
        }
        self.settle(answer, owned).await
    }

    /// Creates the namespace of a workload, which exists in all clusters of its owner. The operator
    /// never removes it.
    async fn create_namespace(&self) -> Result<(), RoundError> {
        let api: Api<Namespace> = Api::all(self.cluster.client.clone());
        let namespace = Namespace {
            metadata: ObjectMeta {
                name: Some(self.key.namespace.to_string()),
                ..ObjectMeta::default()
            },
            ..Namespace::default()
        };
        match bounded(api.create(&creating(), &namespace)).await {
            Ok(_) | Err(CallError::Conflict) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn stamp(&self, object: &mut FederatedWorkload, owned: &OwnedWorkload) {
        let synced = Synced {
            generation: owned.generation,
            digest: owned.spec.digest(),
        };
        let annotations = object.annotations_mut();
        annotations.extend(self.annotations(synced));
        if owned.home != self.cluster.member {
            // A copy that is restored after the workload was deleted must not bring that back.
            let name = format!("{}/{}", self.key.namespace, self.key.name);
            annotations.insert(names::OBJECT_ANNOTATION.to_owned(), name);
        }
        let guard = names::PLACEMENTS_FINALIZER.to_owned();
        let finalizers = object.finalizers_mut();
        if !finalizers.contains(&guard) {
            finalizers.push(guard);
        }
    }

    /// Remembers the written object and its mark. If the API server stored another spec than it was
    /// sent (it drops fields that its CRD version does not have), the stored spec counts as
    /// unedited. Otherwise two clusters would overwrite each other for ever.
    async fn settle(
        &self,
        answer: FederatedWorkload,
        owned: &OwnedWorkload,
    ) -> Result<RoundFlow, RoundError> {
        let given = owned.spec.digest();
        let stored = spec_of(&answer.spec, &self.key.namespace).map_or(given, |spec| spec.digest());
        let synced = Synced {
            generation: owned.generation,
            digest: stored,
        };
        self.memories.note_synced(self.at, &answer, Some(synced));
        self.objects.put(answer.clone());
        if stored != given {
            self.note_synced(&answer, synced).await?;
        }
        Ok(RoundFlow::Again)
    }

    pub(super) async fn publish_edit_conflict(
        &self,
        object: &FederatedWorkload,
        base: Generation,
        owned: &OwnedWorkload,
    ) {
        let note = format!(
            "this edit was made on generation {base}, but generation {} of member '{}' was accepted before and is \
             kept; look at it and edit again",
            owned.generation, owned.home
        );
        tracing::info!(workload = %self.key, %base, winner = %owned.home, "edit conflicts with a newer generation");
        let event = Event {
            type_: EventType::Warning,
            reason: "EditConflict".into(),
            note: Some(note),
            action: "Overrule".into(),
            secondary: None,
        };
        self.publish(object, event).await;
    }

    pub(in crate::observe::workloads) async fn publish(
        &self,
        object: &FederatedWorkload,
        event: Event,
    ) {
        let reference = object.object_ref(&());
        let recorder = Cluster::new_recorder(&self.cluster.client, &self.cluster.member);
        if let Err(error) = publish_event(self.cluster, &recorder, event, reference).await {
            tracing::warn!(workload = %self.key, %error, "cannot publish an Event about a workload");
        }
    }

    /// The Event on an object that is written again after it was deleted with its namespace or its
    /// definition.
    fn return_event(&self, eviction: Eviction) -> Event {
        let (reason, what) = match eviction {
            Eviction::Namespace => (
                "NamespaceDeleted",
                format!("namespace '{}'", self.key.namespace),
            ),
            Eviction::Definition => ("DefinitionDeleted", "the CRD of its kind".to_owned()),
        };
        let note = format!(
            "{what} was deleted in this cluster; the workload was not deleted, so the deleted objects were recreated"
        );
        Event {
            type_: EventType::Warning,
            reason: reason.into(),
            note: Some(note),
            action: "Mirror".into(),
            secondary: None,
        }
    }

    /// Deletes the copy of a workload that was removed in another cluster, if the object still has
    /// the version that was read.
    pub(super) async fn drop_copy(
        &self,
        object: &FederatedWorkload,
    ) -> Result<RoundFlow, RoundError> {
        tracing::info!(workload = %self.key, "the workload was removed in another cluster, deleting its copy");
        // The file of a copy can be applied again by mistake; the Event tells that user why the
        // object is deleted.
        let event = Event {
            type_: EventType::Normal,
            reason: "DeletedElsewhere".into(),
            note: Some(format!(
                "the workload was deleted in another cluster, so this copy is deleted too; to recreate it, apply it without its annotation '{}'",
                names::SYNCED_ANNOTATION
            )),
            action: "Delete".into(),
            secondary: None,
        };
        self.publish(object, event).await;
        let exactly = Preconditions {
            uid: object.metadata.uid.clone(),
            resource_version: object.metadata.resource_version.clone(),
        };
        let api = self.api();
        let params = DeleteParams::default().preconditions(exactly);
        optional(api.delete(self.key.name.as_str(), &params)).await?;
        // The watch will show the deletion; the next round removes the finalizer.
        Ok(RoundFlow::Finished(Next::Done))
    }
}

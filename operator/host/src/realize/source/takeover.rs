//! Moves the source. The new source hands the objects that Hanse has applied over to Helm, and the
//! former source takes Helm's objects back.
//!
//! Either way the pods restart once, because their fences move between their templates and the
//! webhook.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    command::Command,
    data::DatabaseSetup,
    fields,
    id::{Epoch, WorkloadKey},
    level::Level,
    rollout::Steering,
    statement::Statement,
    workload::{Manifest, ScalePath, Source, WorkloadSpec},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, allows_sources, applying, optional};
use kube::{
    ResourceExt as _,
    api::{DeleteParams, DynamicObject},
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{
    Sources,
    deployed::{Deployed, version_of},
};
use crate::realize::{
    build::Built,
    ledger::LOOK_AGAIN,
    objects::{
        Actor, Write, claims,
        id::ObjectId,
        inventory::{Entry, FenceTrial, Inventory, SourceObjects},
        marks::{self, Marks},
    },
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
};

/// The prefixes of the field managers that deploy a source.
const DEPLOYERS: [&str; 4] = ["argocd", "helm", "kubectl", "kustomize-controller"];

/// The time in which the garbage collector releases the pods of a deleted `StatefulSet`.
const RELEASED_WITHIN: Duration = Duration::from_secs(20);

/// The objects that a new source has yet to hand to its tool.
pub(super) struct Handover {
    source: Source,
    objects: Vec<Deployed>,
}

impl Handover {
    pub(super) fn ids(&self) -> impl Iterator<Item = ObjectId> {
        self.objects.iter().map(|deployed| deployed.id.clone())
    }
}

fn claim_templates(object: &Value) -> Vec<&Value> {
    let templates = fields::items(object, "/spec/volumeClaimTemplates");
    templates
        .map(|template| &template["metadata"]["name"])
        .collect()
}

/// Returns the `managedFields` of `object`, with the fields of the deploying tools transferred to
/// Hanse. Hanse's next apply then removes the fields that its manifest lacks.
fn as_applied_by_hanse(id: &ObjectId, object: &DynamicObject, api_version: &str) -> Vec<Value> {
    let (mut fields, mut entries) = (json!({}), Vec::new());
    if id.group_kind().is_database() {
        fields = DatabaseSetup::fields_of_roles();
    }
    for entry in object.managed_fields() {
        let manager = entry.manager.as_deref().unwrap_or_default();
        let is_deployer = manager == names::FIELD_MANAGER
            || DEPLOYERS.iter().any(|prefix| manager.starts_with(prefix));
        match entry
            .fields_v1
            .as_ref()
            .filter(|_| is_deployer && entry.subresource.is_none())
        {
            Some(owned) => json_patch::merge(&mut fields, &owned.0),
            None => entries.push(json!(entry)),
        }
    }
    entries.push(json!({"manager": names::FIELD_MANAGER, "operation": "Apply", "apiVersion": api_version, "fieldsType": "FieldsV1", "fieldsV1": fields}));
    entries
}

impl Sources<'_> {
    /// The remaining work of a takeover by this member; `None` if the ledger has the confirmation
    /// of the takeover.
    pub(super) fn due_handover(&self, built: &Built<'_>) -> Option<Handover> {
        let verified = &built.verified;
        let (key, written, namespace) = (
            verified.key(),
            verified.written(),
            &verified.consent().namespace,
        );
        let source = written.source.as_deref()?.clone();
        let applied = self.stores.inventories.get(key).unwrap_or_default().objects;
        let is_applied =
            |manifest: &Manifest| applied.contains_key(&ObjectId::of(manifest, namespace));
        let is_open = self
            .stores
            .ledger
            .slice()?
            .workload(key)?
            .is_being_taken_over();
        if !is_open && (source.takeovers == 0 || !written.manifests.iter().any(is_applied)) {
            return None;
        }
        let mut objects = self.as_deployed(built)?;
        objects.retain(|deployed| applied.contains_key(&deployed.id));
        Some(Handover { source, objects })
    }

    /// Returns the reason why this cluster cannot be a source yet, if any. Meanwhile the cluster
    /// stays an ordinary host, so that a takeover stops no application.
    pub(super) async fn can_take_over(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
    ) -> StepResult {
        if !allows_sources(self.stores.client, &observed.namespace).await? {
            return Ok(WaitingFor(super::missing_label(&observed.namespace)));
        }
        match self.holder(key, observed) {
            Some(holder) => holder.test().await,
            None => Ok(Done),
        }
    }

    /// Hands the objects over to the source's tool. Call this once the hold is in place and the
    /// webhook adds the fences.
    pub(super) async fn hand_over(
        &self,
        key: &WorkloadKey,
        handover: &Handover,
    ) -> Result<(), CallError> {
        let (objects, actor) = (self.stores.objects, Actor::of(self.stores.cluster));
        for deployed in &handover.objects {
            let Deployed {
                id,
                version,
                object,
                ..
            } = deployed;
            self.replace_if_templates_differ(id, version, object)
                .await?;
            self.deploy(&handover.source, deployed).await?;
            // Hanse gives up its other fields, which would conflict with the tool's next change.
            let labelled = json!({"apiVersion": object["apiVersion"], "kind": id.kind, "metadata": {"name": id.name, "labels": marks::labels(key)}});
            objects
                .write(id, version, &labelled, Write::Apply(&applying()), actor)
                .await?;
            self.drop_changed_fields(id, version).await?;
            self.give_to_maker(deployed).await?;
        }
        self.inherit_discarded_values(key, &handover.source, &handover.objects)
            .await?;
        self.show_records(key, &handover.source).await?;
        let mut inventory = self.stores.inventories.get(key).unwrap_or_default();
        inventory
            .objects
            .retain(|id, _| handover.ids().all(|handed| handed != *id));
        inventory.fence_trial = Some(FenceTrial::Passed);
        self.stores.inventories.store(key, inventory).await?;
        let ledger = self.stores.ledger;
        let steer = |request| Command::Steer {
            workload: key.clone(),
            request,
        };
        // A round that comes before the slice has the confirmation has no object left, and must not
        // replace the first round's watermark.
        if !handover.objects.is_empty()
            && ledger
                .slice()
                .is_some_and(|slice| slice.federation.level >= Level::KEPT_COPIES)
        {
            let watermark = self
                .watermark_of(&handover.source, &handover.objects)
                .await?;
            ledger
                .confirm(steer(Steering::NoteCapture { watermark }))
                .await;
        }
        let takeovers = handover.source.takeovers;
        ledger
            .confirm(steer(Steering::ConfirmTakeover { takeovers }))
            .await;
        Ok(())
    }

    /// Gives up Hanse's ownership of the fields that it has patched, such as the replicas after a
    /// lease's end.
    async fn drop_changed_fields(&self, id: &ObjectId, version: &str) -> Result<(), CallError> {
        let Some(found) = self.stores.objects.get(id, version).await? else {
            return Ok(());
        };
        let mut entries = found.managed_fields().to_vec();
        entries.retain(|entry| {
            entry.manager.as_deref() != Some(names::FIELD_MANAGER)
                || entry.operation.as_deref() == Some("Apply")
        });
        if entries.len() == found.managed_fields().len() {
            return Ok(());
        }
        let annotations = marks::ANNOTATIONS.map(|name| (name, Value::Null));
        let metadata = json!({"resourceVersion": found.resource_version(), "managedFields": entries, "annotations": BTreeMap::from(annotations)});
        self.stores
            .objects
            .merge(id, version, &json!({"metadata": metadata}))
            .await
    }

    /// Deletes a `StatefulSet` whose PVC templates differ from `wanted`. A follower's `StatefulSet`
    /// has one more template, and templates are immutable. The recreated `StatefulSet` adopts the
    /// pods and PVCs. The deletion orphans them, because any other deletion would also delete the
    /// PVCs that the old object still owns.
    async fn replace_if_templates_differ(
        &self,
        id: &ObjectId,
        version: &str,
        wanted: &Value,
    ) -> Result<(), CallError> {
        let objects = self.stores.objects;
        let found = if id.is("apps", "StatefulSet") {
            objects.get(id, version).await?
        } else {
            None
        };
        if found.is_none_or(|found| {
            found.metadata.deletion_timestamp.is_none()
                && claim_templates(&found.data) == claim_templates(wanted)
        }) {
            return Ok(());
        }
        let gone = async {
            while let Some(found) = objects.get(id, version).await? {
                // With `whenDeleted: Delete`, its controller may own the PVCs again after the
                // garbage collector has released them.
                if found.metadata.deletion_timestamp.is_none()
                    && claims::retain(objects, id, version, &found).await?
                {
                    let api = objects.api(id, version).await?;
                    optional(api.delete(&id.name, &DeleteParams::orphan())).await?;
                }
                sleep(LOOK_AGAIN).await;
            }
            Ok(())
        };
        timeout(RELEASED_WITHIN, gone)
            .await
            .map_err(|_| CallError::Unavailable(format!("{id} is still being deleted")))?
    }

    /// Deletes each pod of a `StatefulSet` that lacks the PVC of a template. The controller would
    /// try to add that PVC forever, and would neither scale nor roll.
    async fn restart_pods_without_claims(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        set: &Value,
    ) -> Result<(), CallError> {
        let templates = claim_templates(set);
        let Some(holder) = self.holder(key, observed).filter(|_| !templates.is_empty()) else {
            return Ok(());
        };
        let prefix = format!("{}-", fields::name(set));
        for pod in holder.pods().await? {
            let volumes = fields::items(&pod, "/spec/volumes");
            let volumes: Vec<_> = volumes.map(|volume| &volume["name"]).collect();
            if pod["metadata"]["generateName"] == prefix
                && !fields::is_deleting(&pod)
                && !templates.iter().all(|name| volumes.contains(name))
            {
                holder
                    .objects
                    .delete_pod(&pod, Actor::of(holder.cluster))
                    .await?;
            }
        }
        Ok(())
    }

    /// Turns the objects of a former source into the objects of an ordinary host. Returns the cause
    /// of a wait.
    pub(super) async fn take_back(
        &self,
        built: &Built<'_>,
        observed: &SourceObjects,
    ) -> StepResult {
        let (verified, key) = (&built.verified, built.verified.key());
        if let Some(holder) = self
            .holder(key, observed)
            .filter(|_| verified.placement().prepared)
            && let WaitingFor(cause) = holder.close(true).await?
        {
            return Ok(WaitingFor(cause));
        }
        let Some(source) = verified.spec().source.as_deref() else {
            return Ok(Done);
        };
        if !allows_sources(self.stores.client, &observed.namespace).await? {
            return Ok(WaitingFor(super::missing_label(&observed.namespace)));
        }
        self.hide_records(key, source).await?;
        self.release_database(observed).await?;
        for (id, version) in &objects_of(verified.spec(), observed) {
            self.adopt(key, verified.placement().epoch, source, (id, version))
                .await?;
            if let Some(wanted) = built.objects.iter().find(|wanted| wanted.id == *id) {
                self.replace_if_templates_differ(id, version, &wanted.object)
                    .await?;
                self.restart_pods_without_claims(key, observed, &wanted.object)
                    .await?;
            }
        }
        Ok(Done)
    }

    /// Adds Hanse's marks to an object of a former source, and transfers the fields of the
    /// deploying tools to Hanse. Returns whether the object belongs to the workload.
    async fn adopt(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
        source: &Source,
        (id, version): (&ObjectId, &str),
    ) -> Result<bool, CallError> {
        let Some(found) = self.stores.objects.get(id, version).await? else {
            return Ok(false);
        };
        if let Some(workload) = marks::workload_of(&found.metadata) {
            return Ok(workload == *key);
        }
        if !id.is("", claims::CLAIM) && !is_of(source, &found) {
            return Ok(false);
        }
        let marks = Marks::of(key, epoch);
        let api_version = found
            .types
            .as_ref()
            .map_or("v1", |types| &types.api_version);
        let metadata = json!({
            "resourceVersion": found.resource_version(), "managedFields": as_applied_by_hanse(id, &found, api_version),
            "labels": marks.labels, "annotations": BTreeMap::from(marks.annotations),
        });
        self.stores
            .objects
            .merge(id, version, &json!({"metadata": metadata}))
            .await?;
        Ok(true)
    }

    /// For a removal in a former source: adds the objects of its outdated release to `inventory`,
    /// except the PVCs. Returns whether this member is a former source, whose hold then stays
    /// closed until these objects are gone.
    pub(in crate::realize) async fn take_back_to_remove(
        &self,
        key: &WorkloadKey,
        inventory: &mut Inventory,
        epoch: Epoch,
    ) -> Result<bool, CallError> {
        let (Some(observed), Some(slice)) = (inventory.source.clone(), self.stores.ledger.slice())
        else {
            return Ok(false);
        };
        let owned = slice
            .workload(key)
            .filter(|owned| owned.is_signed(key, &slice));
        let Some((owned, source)) =
            owned.and_then(|owned| Some((owned, owned.spec.source.as_deref()?)))
        else {
            return Ok(false);
        };
        if source.member == self.stores.cluster.member
            || !allows_sources(self.stores.client, &observed.namespace).await?
        {
            return Ok(false);
        }
        // A leader could show an earlier version, from the time before this member became the
        // source.
        let current = Statement::Current {
            workload: key.clone(),
            signature: owned.proof.signature,
        };
        if !owned.removed
            && let Err(why) = self.stores.uplink.certify(current).await
        {
            return Err(CallError::Unavailable(format!(
                "the move of its source is not certified: {why}"
            )));
        }
        if let Some(holder) = self.holder(key, &observed) {
            holder.close(true).await?;
        }
        self.hide_records(key, source).await?;
        self.release_database(&observed).await?;
        for (id, version) in objects_of(&owned.spec, &observed) {
            if !id.is("", claims::CLAIM) && self.adopt(key, epoch, source, (&id, &version)).await? {
                let entry = entry_of(&id, &version);
                inventory.objects.entry(id).or_insert(entry);
            }
        }
        Ok(true)
    }

    /// The inventory's entries for the objects that were removed from the release since this member
    /// was the source, so that they are pruned.
    pub(super) fn left_objects(
        built: &Built<'_>,
        observed: &SourceObjects,
    ) -> Vec<(ObjectId, Entry)> {
        let manifests = &built.verified.spec().manifests;
        let left = observed.objects.iter().filter(|(id, _)| {
            manifests
                .iter()
                .all(|manifest| manifest.id() != id.manifest())
        });
        left.map(|(id, version)| (id.clone(), entry_of(id, version)))
            .collect()
    }

    /// Ends the hold of a former source, once its objects are those of an ordinary host.
    pub(in crate::realize) async fn forget_source(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
    ) -> Result<(), CallError> {
        let mut inventory = self.stores.inventories.get(key).unwrap_or_default();
        if let Some(holder) = self.holder(key, observed) {
            holder.remove().await?;
            self.unlabel_namespace(&observed.namespace).await?;
        }
        (inventory.source, inventory.fence_trial) = (None, None);
        self.stores.inventories.store(key, inventory).await?;
        self.stores.live.sources.lock().remove(key);
        Ok(())
    }
}

/// The objects of a former source's release, and of the workload's present version, each with its
/// API version.
fn objects_of(spec: &WorkloadSpec, observed: &SourceObjects) -> BTreeMap<ObjectId, String> {
    let manifests = spec.manifests.iter();
    let present = manifests.map(|manifest| {
        (
            ObjectId::of(manifest, &observed.namespace),
            version_of(manifest),
        )
    });
    present.chain(observed.objects.iter().cloned()).collect()
}

fn entry_of(id: &ObjectId, version: &str) -> Entry {
    Entry {
        version: version.to_owned(),
        wave: id.group_kind().wave(),
        made: true,
        stop: None,
        scale: ScalePath::default(),
    }
}

/// Whether the source's tool has deployed `found`. Any other object that the application refers to
/// belongs to its cluster.
fn is_of(source: &Source, found: &DynamicObject) -> bool {
    source.selects(&json!(found))
        && source
            .selector
            .iter()
            .all(|(label, value)| found.labels().get(label) == Some(value))
}

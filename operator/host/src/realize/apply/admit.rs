//! Decides which objects a round may apply: each object's scope in this cluster and its owner. The
//! inventory names an object before it is made.

use hanse_core::{
    command::Command,
    data::TEMPLATE_CLAIM_ANNOTATION,
    fields,
    id::WorkloadKey,
    source::SHARED_ANNOTATION,
    workload::{Adopt, REFERENCE_ANNOTATION, SERVER_SET, ScalePath},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, applying};
use kube::{
    ResourceExt,
    api::{DynamicObject, PatchParams},
};
use serde_json::{Value, json};

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{
        HANDED_OVER, Write,
        id::ObjectId,
        inventory::{self, Entry},
        marks::{ANNOTATIONS, LABELS, workload_of},
        used::is_standard,
    },
};

impl Round<'_> {
    /// Finds each object's scope and owner, refuses foreign objects, and writes the inventory and
    /// the namespace.
    pub(super) async fn admit(
        &mut self,
        objects: &mut [BuiltObject],
    ) -> Result<(), (String, CallError)> {
        let before = self.inventory.clone();
        self.inventory.kept = None;
        for built in objects.iter_mut() {
            // A kind that is not served yet may be served by the time of its wave. A refusal is
            // also reported only then.
            if self.screen(built).await.is_ok() {
                self.admit_one(built).await;
            }
        }
        self.note_old_claims(objects, &before).await;
        self.note_schedules(objects);
        if self.record.prepared && before == self.inventory {
            return Ok(());
        }
        self.busy = true;
        self.prepare().await?;
        self.record.prepared = true;
        Ok(())
    }

    /// Checks that this host serves the object's kind and that the workload may create the object.
    /// Removes the namespace from a cluster-scoped object.
    pub(super) async fn screen(&self, built: &mut BuiltObject) -> Result<(), CallError> {
        let objects = self.stores.objects;
        let kind = objects.kind(&built.id.group_kind(), &built.version).await?;
        if !kind.namespaced && self.verified.is_guest() {
            let message = "a guest must not place a cluster-scoped object".to_owned();
            return Err(CallError::Refused { code: 403, message });
        }
        if !kind.namespaced {
            built.id.namespace.clear();
            if let Some(metadata) = built.object["metadata"].as_object_mut() {
                metadata.remove("namespace");
            }
        }
        // An applied object is checked before its next write, so that an idle round makes no call.
        if self.record.objects.contains_key(&built.id) {
            return Ok(());
        }
        self.confine(built).await
    }

    /// Adds an object to the inventory, unless somebody else made it.
    pub(super) async fn admit_one(&mut self, built: &mut BuiltObject) {
        let entry = |made| Entry {
            version: built.version.clone(),
            wave: built.stage.wave,
            made,
            stop: built.stop,
            scale: built
                .count
                .as_ref()
                .map_or_else(ScalePath::default, |count| count.path.clone()),
        };
        let is_there = self.record.objects.contains_key(&built.id)
            || self.stores.live.is_of(&built.id, self.key());
        if let Some(known) = self.inventory.objects.get_mut(&built.id) {
            *known = entry(known.made);
            // An object is in the inventory while it waits for its wave, so somebody else may have
            // created it since.
            if is_there || !known.made {
                return;
            }
        }
        let Ok(found) = self.stores.objects.get(&built.id, &built.version).await else {
            return;
        };
        let was_made = self.inventory.objects.remove(&built.id).is_some();
        let is_namespace = built.id.is("", "Namespace");
        let was_stopped = self.inventory.stopped.remove(&built.id);
        let made = match found {
            None => !was_stopped,
            Some(found) => match self.owner_of(&found) {
                Some(owner) if owner == *self.key() && is_adopted(&found) => {
                    // An earlier workload of this name adopted the object, and left it behind.
                    if self.verified.spec().adopt == Adopt::Never && !is_handed_over(&found) {
                        return;
                    }
                    false
                }
                Some(owner) if owner == *self.key() => true,
                Some(_) if is_namespace => {
                    built.shared = true;
                    return;
                }
                owner if self.stands_for_reference(built, &found, owner.as_ref()) => {
                    let here = self.stores.cluster.member.as_str();
                    self.findings.lingering.extend(difference(
                        &built.id,
                        &built.object,
                        &found.data,
                        here,
                    ));
                    built.shared = true;
                    return;
                }
                owner if self.shares(built, &found, owner.as_ref()) => {
                    built.shared = true;
                    return;
                }
                None if fields::annotation(&built.object, TEMPLATE_CLAIM_ANNOTATION).is_some() => {
                    built.shared = true;
                    return;
                }
                None if self.replaces_stand_in(&found) => true,
                // Somebody has removed Hanse's marks.
                None if was_made && was_applied(&found) && !is_adopted(&found) => true,
                None if is_namespace || self.may_adopt(built, &found).await => false,
                Some(_) | None => return,
            },
        };
        self.inventory.objects.insert(built.id.clone(), entry(made));
    }

    /// Whether `found` satisfies a reference unchanged: it is the original in a cluster of the
    /// owner, or the copy that another workload of the same owner and namespace has applied.
    fn stands_for_reference(
        &self,
        built: &BuiltObject,
        found: &DynamicObject,
        owner: Option<&WorkloadKey>,
    ) -> bool {
        let is_copy = found.annotations().contains_key(REFERENCE_ANNOTATION);
        fields::annotation(&built.object, REFERENCE_ANNOTATION).is_some()
            && match owner {
                Some(other) => {
                    is_copy
                        && other.owner == self.key().owner
                        && other.namespace == self.key().namespace
                }
                None => !is_copy && !self.verified.is_guest(),
            }
    }

    /// Whether `found` is shared by several releases: another workload of the same owner and
    /// namespace has applied it, or the owner has it in this cluster too.
    fn shares(
        &self,
        built: &BuiltObject,
        found: &DynamicObject,
        owner: Option<&WorkloadKey>,
    ) -> bool {
        let is_named = fields::annotation(&built.object, SHARED_ANNOTATION).is_some();
        match owner {
            Some(other) => {
                (is_named || found.annotations().contains_key(SHARED_ANNOTATION))
                    && other.owner == self.key().owner
                    && other.namespace == self.key().namespace
            }
            None => is_named && !self.verified.is_guest() && !was_applied(found),
        }
    }

    /// Whether `found` is a Service that stood in for a Service of this owner while its workload
    /// ran elsewhere.
    fn replaces_stand_in(&self, found: &DynamicObject) -> bool {
        let owner = found.labels().get(names::OWNER_LABEL);
        names::is_stand_in(&found.metadata)
            && owner.is_some_and(|owner| owner == self.key().owner.as_str())
    }

    /// The workload that an object belongs to. An adopted object that its workload has left for
    /// good belongs to no workload.
    fn owner_of(&self, found: &DynamicObject) -> Option<WorkloadKey> {
        let owner = workload_of(&found.metadata)?;
        let slice = self.stores.ledger.slice();
        let has_row = slice.is_some_and(|slice| {
            slice.placements.contains_key(&owner) || slice.removals.contains_key(&owner)
        });
        let is_known = has_row || self.stores.inventories.lock().contains_key(&owner);
        let is_left = is_adopted(found) && !is_known && owner != *self.key();
        (!is_left).then_some(owner)
    }

    /// Whether an object that no workload created may be adopted.
    async fn may_adopt(&self, built: &BuiltObject, found: &DynamicObject) -> bool {
        match self.verified.spec().adopt {
            // A guest may not adopt the host's objects, whatever the guest writes.
            _ if self.verified.is_guest() || is_standard(&built.id.kind, &built.id.name) => false,
            _ if !self.has_consent(&built.id, found) => false,
            Adopt::Never => false,
            Adopt::Always => true,
            Adopt::IfUnchanged => {
                let BuiltObject {
                    id,
                    version,
                    object,
                    ..
                } = built;
                let careful = PatchParams {
                    force: false,
                    dry_run: true,
                    ..applying()
                };
                let applied = self.send(id, version, object, Write::Apply(&careful)).await;
                let found = serde_json::to_value(found).unwrap_or_default();
                applied.is_ok_and(|applied| content(applied) == content(found))
            }
        }
    }

    /// Marks an object that existed before as adopted. A Namespace that existed before gets no
    /// marks at all: any number of workloads may include it.
    pub(super) fn mark_as_found(&self, built: &mut BuiltObject) {
        let entry = self.inventory.objects.get(&built.id);
        if entry.is_none_or(|entry| entry.made) {
            return;
        }
        if built.id.is("", "Namespace") {
            take_marks_off(&mut built.object);
        } else {
            built.object["metadata"]["annotations"][names::ADOPTED_ANNOTATION] = json!(names::TRUE);
        }
    }

    /// Writes the inventory, then makes the namespace, so that the inventory always names a
    /// namespace made for a guest. No namespace is removed meanwhile.
    async fn prepare(&mut self) -> Result<(), (String, CallError)> {
        let cluster = self.stores.cluster;
        let namespaces = self.host.namespaces;
        let _kept = namespaces.keep().await;
        let consent = self.verified.consent();
        let subject = || format!("Namespace '{}'", consent.namespace);
        if consent.pod_security.is_some() {
            self.inventory.made_namespace = Some(consent.namespace.clone());
        }
        self.write_inventory().await?;
        namespaces
            .make(cluster, self.verified, self.guest_has_fences())
            .await
            .map_err(|error| (subject(), error))
    }

    /// Whether any workload in this guest's namespace has fence sidecars.
    fn guest_has_fences(&self) -> bool {
        if !self.verified.is_guest() {
            return false;
        }
        let (key, slice) = (self.key(), self.stores.ledger.slice());
        let placements = slice.iter().flat_map(|slice| &slice.placements);
        // Searching the text is far cheaper than parsing it.
        let mut commands = placements
            .filter(|(other, _)| other.owner == key.owner && other.namespace == key.namespace)
            .filter(|(_, placement)| placement.proof.body.contains("Sidecar"))
            .filter_map(|(_, placement)| placement.proof.read().ok());
        let has_fences =
            |command| matches!(command, Command::PutWorkload { spec, .. } if spec.has_fences());
        self.verified.fence().is_some() || commands.any(has_fences)
    }

    /// Writes the inventory. The cache is updated before the API server, so that this process can
    /// stop the objects that it is about to apply.
    pub(super) async fn write_inventory(&self) -> Result<(), (String, CallError)> {
        let known = self.inventory.clone();
        self.stores.inventories.put(self.key(), known);
        let written = inventory::write(self.stores.cluster, self.key(), &self.inventory).await;
        written.map_err(|error| ("inventory".to_owned(), error))
    }

    /// Admits an object whose kind was not served when the round began, or returns why the object
    /// cannot be admitted.
    pub(super) async fn admit_late(&mut self, built: &mut BuiltObject) -> Result<(), CallError> {
        self.screen(built).await?;
        self.admit_one(built).await;
        if built.shared {
            return Ok(());
        }
        if self.inventory.objects.contains_key(&built.id) {
            return self.write_inventory().await.map_err(|(_, error)| error);
        }
        let found = self.stores.objects.get(&built.id, &built.version).await?;
        Err(self.foreign(&built.id, found.as_ref()))
    }

    /// Why an object is not in the inventory: the object that was `found` belongs to somebody else.
    pub(super) fn foreign(&self, id: &ObjectId, found: Option<&DynamicObject>) -> CallError {
        let taken = "an object of this name exists already and was not made for this workload";
        let message = match found.map(|found| workload_of(&found.metadata)) {
            None => return CallError::Conflict,
            Some(_) if is_standard(&id.kind, &id.name) => {
                "Kubernetes creates an object of this name in every namespace; choose another name"
                    .to_owned()
            }
            Some(Some(other)) if other != *self.key() => {
                format!(
                    "workload '{other}' has an object of this name here; remove it from one of the workloads"
                )
            }
            Some(_) if self.verified.is_guest() => {
                format!("{taken}; choose another name, because a guest cannot adopt objects")
            }
            Some(_) if found.is_some_and(|found| !self.has_consent(id, found)) => {
                let (annotation, key) = (names::ADOPTABLE_BY_ANNOTATION, self.key());
                format!(
                    "{taken}; choose another name, or annotate it with `{annotation}={key}` and set `spec.adopt`"
                )
            }
            Some(_) => match self.verified.spec().adopt {
                Adopt::Never => {
                    format!("{taken}; choose another name, or set `spec.adopt` to adopt it")
                }
                Adopt::IfUnchanged | Adopt::Always => {
                    format!(
                        "{taken}, and differs from its manifest; choose another name, or set `spec.adopt: Always`"
                    )
                }
            },
        };
        CallError::Refused { code: 409, message }
    }
}

/// A warning if the object that satisfies a reference in member `here` has other contents than the
/// original. It names no key and no value.
fn difference(id: &ObjectId, reference: &Value, found: &Value, here: &str) -> Option<String> {
    let source = fields::annotation(reference, REFERENCE_ANNOTATION)?;
    let differs = ["type", "data", "binaryData"]
        .into_iter()
        .any(|field| reference[field] != found[field]);
    // The original is ahead of the ledger after each change.
    (differs && source != here).then(|| {
        format!("{id} in this cluster differs from the referenced original in '{source}', and pods here use it: update or delete it")
    })
}

/// Whether Hanse has applied an object, whatever marks it has.
pub(super) fn was_applied(object: &DynamicObject) -> bool {
    let mut managers = object.metadata.managed_fields.iter().flatten();
    managers.any(|entry| {
        entry.manager.as_deref() == Some(names::FIELD_MANAGER)
            && entry.operation.as_deref() == Some("Apply")
    })
}

fn is_adopted(object: &DynamicObject) -> bool {
    object.annotations().contains_key(names::ADOPTED_ANNOTATION)
}

fn is_handed_over(object: &DynamicObject) -> bool {
    let adopted = object.annotations().get(names::ADOPTED_ANNOTATION);
    adopted.is_some_and(|value| value == HANDED_OVER)
}

/// An object without the fields that the API server sets and without Hanse's marks.
pub(super) fn content(mut object: Value) -> Value {
    take_marks_off(&mut object);
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        for field in SERVER_SET {
            metadata.remove(field);
        }
        // An empty map equals a missing map.
        metadata.retain(|_, value| value.as_object().is_none_or(|map| !map.is_empty()));
    }
    object
}

fn take_marks_off(object: &mut Value) {
    for (field, marks) in [("labels", &LABELS[..]), ("annotations", &ANNOTATIONS[..])] {
        let map = object.pointer_mut(&format!("/metadata/{field}"));
        if let Some(map) = map.and_then(Value::as_object_mut) {
            map.retain(|name, _| !marks.contains(&name.as_str()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_what_the_api_server_sets_are_no_content() {
        let found = json!({
            "kind": "ConfigMap", "data": {"a": "b"},
            "metadata": {"name": "x", "resourceVersion": "7", "managedFields": []},
        });
        let applied = json!({
            "kind": "ConfigMap", "data": {"a": "b"}, "status": {},
            "metadata": {
                "name": "x", "resourceVersion": "8", "labels": {"hanse.dev/workload": "1"},
                "annotations": {"hanse.dev/workload": "a/b/c", "hanse.dev/epoch": "3"},
            },
        });
        let expected = json!({"kind": "ConfigMap", "data": {"a": "b"}, "metadata": {"name": "x"}});
        assert_eq!(content(found), expected);
        assert_eq!(content(applied), expected);
    }

    #[test]
    fn another_secret_in_the_place_of_a_reference_is_reported_without_its_values() {
        let id = ObjectId {
            group: String::new(),
            kind: "Secret".to_owned(),
            namespace: "shop".to_owned(),
            name: "login".to_owned(),
        };
        let secret = |password: &str| json!({"type": "Opaque", "data": {"password": password}});
        let mut reference = secret("bmV3");
        reference["metadata"] = json!({"annotations": {REFERENCE_ANNOTATION: "acme-1"}});
        let warning = |password, here| difference(&id, &reference, &secret(password), here);
        assert_eq!(
            warning("b2xk", "acme-2").as_deref(),
            Some(
                "Secret 'login' in this cluster differs from the referenced original in 'acme-1', and pods here use it: update or delete it"
            )
        );
        assert_eq!(warning("bmV3", "acme-2"), None);
        assert_eq!(warning("b2xk", "acme-1"), None);
    }
}

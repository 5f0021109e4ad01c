//! Detects edits of immutable fields. API servers and webhooks word that error in many ways, so the
//! test is a dry run: the API server refuses the update, and would accept the object as a new
//! object.

use hanse_core::{
    data::has_other_store,
    workload::{Departure, Manifest, OnImmutable},
};
use hanse_operator_member::cluster::CallError;

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{Write, claims, id::ObjectId, owned::managers_beside},
};

impl Round<'_> {
    /// Returns `error` as `Immutable` if recreating the object would help, and as another error if
    /// it would not.
    pub(super) async fn diagnose(&self, built: &BuiltObject, error: CallError) -> CallError {
        let says_so = matches!(error, CallError::Immutable { .. });
        // A policy that forbids updates must not be evaded by deleting.
        let may_be = matches!(&error, CallError::Refused { code: 422, message } if !message.contains("ValidatingAdmissionPolicy"));
        if !says_so && !may_be {
            return error;
        }
        let is_immutable = match self
            .send(&built.id, &built.version, &built.object, Write::TryCreate)
            .await
        {
            Ok(_) | Err(CallError::Conflict) => true,
            // The existing object itself uses the node port or the quota.
            Err(other)
                if ["already allocated", "exceeded quota"]
                    .iter()
                    .any(|phrase| other.to_string().contains(phrase)) =>
            {
                says_so
            }
            Err(CallError::Immutable { message }) => {
                return CallError::Refused { code: 422, message };
            }
            Err(other) if says_so || other.is_transient() => return other,
            Err(_) => return error,
        };
        if !says_so && let Some(clash) = self.clash(built, &error).await {
            return clash;
        }
        if !is_immutable {
            return error;
        }
        let remedy = if self.is_recreatable(built) {
            "; set `spec.update.onImmutable: Recreate` to delete and recreate it"
        } else {
            ""
        };
        CallError::Immutable {
            message: format!("{error}{remedy}"),
        }
    }

    /// Returns `error` with the names of the other field managers whose fields make a valid
    /// manifest invalid, if there are any. Server-side apply merges their list items and fields
    /// with the manifest, and sees no conflict.
    async fn clash(&self, built: &BuiltObject, error: &CallError) -> Option<CallError> {
        let found = match self.stores.objects.get(&built.id, &built.version).await {
            Ok(found) => serde_json::to_value(found).ok()?,
            Err(unread) => return unread.is_transient().then_some(unread),
        };
        let managers = Vec::from_iter(managers_beside(&found, &error.to_string()));
        (!managers.is_empty()).then(|| CallError::Refused {
            code: 422,
            message: format!(
                "{error}; the manifest clashes with fields that '{}' set in this cluster: undo that change",
                managers.join("', '")
            ),
        })
    }

    /// Whether the user wants an object that cannot be changed to be recreated.
    pub(super) fn may_recreate(&self, built: &BuiltObject) -> bool {
        built.on_immutable == OnImmutable::Recreate && self.is_recreatable(built)
    }

    /// Whether a `StatefulSet` gets or loses the mover's stores of its ordinals. That restarts its
    /// pods in any case.
    pub(super) fn changes_store(&self, built: &BuiltObject) -> bool {
        let live = self.stores.live.get(&built.id);
        live.is_some_and(|live| has_other_store(&built.object, &live, self.key()))
    }

    /// Whether an object may be deleted and recreated. An object that holds data or other objects
    /// is never deleted for an edit.
    fn is_recreatable(&self, built: &BuiltObject) -> bool {
        let id = &built.id;
        let holds_data = id.group_kind().is_volume()
            || id.is("", "Namespace")
            || id.is("apiextensions.k8s.io", "CustomResourceDefinition")
            || Manifest::try_from(built.object.clone()).is_ok_and(|manifest| {
                manifest.is_external()
                    || (manifest.group_kind().is_custom()
                        && manifest.retention(Departure::Deleted).is_some())
            });
        !holds_data
            && self
                .inventory
                .objects
                .get(id)
                .is_some_and(|entry| entry.made)
    }

    /// Deletes an object, but not its PVCs. When the object is gone, the next round recreates it.
    pub(super) async fn recreate(&mut self, id: &ObjectId, version: &str) -> Result<(), CallError> {
        let objects = self.stores.objects;
        if let Some(found) = objects.get(id, version).await?
            && found.metadata.deletion_timestamp.is_none()
            && claims::release(objects, id, version, &found).await?
        {
            objects.delete(id, version, &found).await?;
        }
        self.findings.waiting = Some(format!("{id} is being recreated").into());
        Ok(())
    }
}

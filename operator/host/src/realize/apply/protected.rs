//! Keeps a workload's author from using the operator's permissions on Secrets, `ServiceAccount`s
//! and policies of others.

use hanse_core::{fields, rights::is_adoptable_without_consent};
use hanse_crds::names;
use hanse_operator_member::cluster::CallError;
use kube::{ResourceExt, api::DynamicObject};

use super::{Round, admit::was_applied};
use crate::realize::{
    build::BuiltObject,
    objects::{id::ObjectId, marks::workload_of},
};

impl Round<'_> {
    /// Whether an existing object needs no consent to be adopted, or names this workload in its
    /// annotation.
    pub(super) fn has_consent(&self, id: &ObjectId, found: &DynamicObject) -> bool {
        is_adoptable_without_consent(&id.group_kind())
            || found.annotations().get(names::ADOPTABLE_BY_ANNOTATION)
                == Some(&self.key().to_string())
    }

    /// Refuses to write over a protected object of somebody else, and a Secret that Kubernetes
    /// would fill with the token of somebody else's `ServiceAccount`.
    pub(super) async fn check_protected(&self, built: &BuiltObject) -> Result<(), CallError> {
        if let Some(found) = self.find_protected(&built.id, &built.version).await? {
            return Err(self.foreign(&built.id, Some(&found)));
        }
        let Some(account) = token_account(built) else {
            return Ok(());
        };
        if self.inventory.objects.contains_key(&account)
            && self.find_protected(&account, "v1").await?.is_none()
        {
            return Ok(());
        }
        let message = format!(
            "it asks for a token of {account}, which is not part of this workload; add the account to `manifests`"
        );
        Err(CallError::Refused { code: 403, message })
    }

    /// The object of this name, if it is somebody else's and has not consented. The inventory
    /// cannot decide that: it names objects before they are created, and after they were replaced.
    async fn find_protected(
        &self,
        id: &ObjectId,
        version: &str,
    ) -> Result<Option<DynamicObject>, CallError> {
        if is_adoptable_without_consent(&id.group_kind())
            || id.is("", "Namespace")
            || self.stores.live.is_of(id, self.key())
        {
            return Ok(None);
        }
        let found = self.stores.objects.get(id, version).await?;
        Ok(found.filter(|object| {
            let is_own = workload_of(&object.metadata)
                .map_or_else(|| was_applied(object), |key| key == *self.key());
            !is_own && !self.has_consent(id, object)
        }))
    }
}

/// The `ServiceAccount` whose token a Secret asks for.
fn token_account(built: &BuiltObject) -> Option<ObjectId> {
    let is_token =
        built.id.is("", "Secret") && built.object["type"] == "kubernetes.io/service-account-token";
    let name = fields::annotation(&built.object, "kubernetes.io/service-account.name")?;
    is_token.then(|| ObjectId {
        kind: "ServiceAccount".to_owned(),
        name: name.to_owned(),
        ..built.id.clone()
    })
}

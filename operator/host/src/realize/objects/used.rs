//! The reasons to keep an object: its annotations, and the objects that would be deleted with a
//! Namespace or a CRD.

use hanse_core::{
    id::WorkloadKey,
    isolation::APPLIER,
    workload::{Departure, GroupKind, Manifest, is_in_every_namespace},
};
use hanse_operator_member::cluster::{CallError, bounded};
use kube::{
    api::{ApiResource, DynamicObject},
    core::ObjectMeta,
    discovery::{Discovery, Scope, verbs},
};
use serde_json::Value;

use super::{Kind, Objects, id::ObjectId, marks::workload_of};

/// Why this object must stay: something that others made would be deleted with it. `None` if
/// nothing would.
pub(crate) async fn users_of(
    objects: &Objects,
    key: &WorkloadKey,
    id: &ObjectId,
    object: &DynamicObject,
) -> Result<Option<String>, CallError> {
    if id.is("", "Namespace") {
        return inhabitant(objects, key, &id.name).await;
    }
    if id.is("apiextensions.k8s.io", "CustomResourceDefinition") {
        return instance(objects, key, &object.data).await;
    }
    Ok(None)
}

/// Describes a custom resource that would be deleted with the CRD `definition`, if there is any.
async fn instance(
    objects: &Objects,
    key: &WorkloadKey,
    definition: &Value,
) -> Result<Option<String>, CallError> {
    let text = |pointer: &str| {
        let found = definition.pointer(pointer).and_then(Value::as_str);
        found.unwrap_or_default().to_owned()
    };
    let of = GroupKind {
        group: text("/spec/group"),
        kind: text("/spec/names/kind"),
    };
    let versions = definition
        .pointer("/spec/versions")
        .and_then(Value::as_array);
    let mut versions = versions.into_iter().flatten();
    let served = versions.find(|version| version["served"] == true);
    let served = served.and_then(|version| version["name"].as_str());
    let Some(kind) = objects.any_version(&of, served.unwrap_or_default()).await? else {
        return Ok(None);
    };
    // A custom resource with an owner counts too: its owner would stay, and lose that resource.
    let found = foreign(objects, key, &kind, None).await?;
    Ok(found.map(|what| format!("{what} and would be deleted with it")))
}

/// Describes an object in `namespace` that was not made by Kubernetes or by this workload.
async fn inhabitant(
    objects: &Objects,
    key: &WorkloadKey,
    namespace: &str,
) -> Result<Option<String>, CallError> {
    let discovery = Discovery::new(objects.client.clone()).run_aggregated();
    let discovery = bounded(discovery).await?;
    for group in discovery.groups() {
        for (resource, capabilities) in group.resources_by_stability() {
            let listed = capabilities.supports_operation(verbs::LIST)
                && capabilities.supports_operation(verbs::DELETE);
            if capabilities.scope != Scope::Namespaced
                || !listed
                || is_made_by_kubernetes(&resource)
            {
                continue;
            }
            let kind = Kind {
                resource,
                namespaced: true,
            };
            if let Some(what) = foreign(objects, key, &kind, Some(namespace)).await? {
                return Ok(Some(format!("in it {what} and would be deleted with it")));
            }
        }
    }
    Ok(None)
}

/// Kinds of which every object is made by a controller or is of no value of its own.
fn is_made_by_kubernetes(resource: &ApiResource) -> bool {
    matches!(
        resource.kind.as_str(),
        "Event" | "Endpoints" | "EndpointSlice" | "ControllerRevision" | "Lease"
    )
}

/// Names an object of this kind that neither this workload nor Kubernetes made. Searches all
/// namespaces if `namespace` is `None`. In a single namespace it skips objects with an owner, which
/// are deleted with that owner anyway.
async fn foreign(
    objects: &Objects,
    key: &WorkloadKey,
    kind: &Kind,
    namespace: Option<&str>,
) -> Result<Option<String>, CallError> {
    let is_foreign = |metadata: &ObjectMeta| {
        let has_owner = metadata.owner_references.iter().flatten().next().is_some();
        let owned = namespace.is_some() && has_owner;
        let name = metadata.name.as_deref().unwrap_or_default();
        !owned
            && (kind.resource.kind.as_str(), name) != ("RoleBinding", APPLIER)
            && !is_in_every_namespace(&kind.resource.kind, name)
            // An object of this workload that is still there was kept, or is still in the
            // workload's inventory.
            && (workload_of(metadata).as_ref() != Some(key) || metadata.deletion_timestamp.is_none())
    };
    let plural = &kind.resource.plural;
    match objects
        .find(kind, namespace.unwrap_or_default(), is_foreign)
        .await
    {
        Ok(found) => {
            Ok(found
                .map(|name| format!("{plural} '{name}' is kept or was not made by this workload")))
        }
        // A kind that the operator may not list may have such objects.
        Err(CallError::Refused { code: 403, .. }) => Ok(Some(format!(
            "there may be {plural}, which Hanse may not read"
        ))),
        Err(error) => Err(error),
    }
}

/// Whether Kubernetes makes this object in every namespace.
pub(crate) fn is_standard(kind: &str, name: &str) -> bool {
    matches!(
        (kind, name),
        ("ConfigMap", "kube-root-ca.crt") | ("ServiceAccount", "default")
    )
}

/// Why an object must stay, by its annotations in the host.
pub(crate) fn retention(object: &DynamicObject, departure: Departure) -> Option<String> {
    Manifest::try_from(serde_json::to_value(object).ok()?)
        .ok()?
        .retention(departure)
}

//! Keeps the garbage collector from deleting PVCs with their owner object, and erases kept PVCs on
//! request.

use std::ops::ControlFlow;

use hanse_core::{fields, id::WorkloadKey, workload::GroupKind};
use hanse_crds::names;
use hanse_operator_member::cluster::CallError;
use kube::api::{DynamicObject, ListParams, ObjectMeta};
use serde_json::{Value, json};
use tracing::info;

use super::{CLAIM_POLICY, Objects, id::ObjectId, marks::workload_of};

pub(crate) const CLAIM: &str = "PersistentVolumeClaim";

/// The annotation that names the workload of a PVC which a controller created for a since deleted
/// object of that workload.
const LEFT_BY_ANNOTATION: &str = "hanse.dev/left-by";

/// Removes `owner` from the owner references of its PVCs. Returns whether `owner` can be deleted
/// now; if not, its status will change.
pub(crate) async fn release(
    objects: &Objects,
    id: &ObjectId,
    version: &str,
    owner: &DynamicObject,
) -> Result<bool, CallError> {
    if owner.data["spec"]["volumeClaimTemplates"].is_array() && id.is("apps", "StatefulSet") {
        if !retain(objects, id, version, owner).await? {
            return Ok(false);
        }
    } else if !id.group_kind().is_custom()
        || id.namespace.is_empty()
        || id.group_kind().is_keda_scaler()
    {
        return Ok(true);
    }
    for claim in list(objects, &id.namespace).await? {
        let (released, others): (Vec<_>, Vec<_>) = claim
            .owner_references
            .iter()
            .flatten()
            .partition(|reference| Some(&reference.uid) == owner.metadata.uid.as_ref());
        if !released.is_empty() {
            let patch = json!({"metadata": {"ownerReferences": others, "annotations": {LEFT_BY_ANNOTATION: workload_of(&owner.metadata)}}});
            let claim = ObjectId {
                group: String::new(),
                kind: CLAIM.to_owned(),
                namespace: id.namespace.clone(),
                name: claim.name.unwrap_or_default(),
            };
            objects.merge(&claim, "v1", &patch).await?;
        }
    }
    Ok(true)
}

/// Makes a `StatefulSet` retain its PVCs when it is deleted. Returns whether its controller has
/// observed that policy, and so will not add the owner references again.
pub(crate) async fn retain(
    objects: &Objects,
    id: &ObjectId,
    version: &str,
    set: &DynamicObject,
) -> Result<bool, CallError> {
    if set.data["spec"][CLAIM_POLICY]["whenDeleted"] == "Delete" {
        let patch =
            json!({"spec": {CLAIM_POLICY: {"whenDeleted": "Retain", "whenScaled": "Retain"}}});
        objects.merge(id, version, &patch).await?;
        return Ok(false);
    }
    let observed = set.data["status"]["observedGeneration"].as_i64();
    Ok(observed.is_none() || observed >= set.metadata.generation)
}

/// Deletes the PVCs that were created for a workload, unless another object or workload has taken
/// them over.
pub(crate) async fn erase(objects: &Objects, key: &WorkloadKey) -> Result<(), CallError> {
    for claim in list(objects, "").await? {
        let annotations = claim.annotations.clone().unwrap_or_default();
        let workload =
            workload_of(&claim).or_else(|| annotations.get(LEFT_BY_ANNOTATION)?.parse().ok());
        let has_owner = claim
            .owner_references
            .is_some_and(|owners| !owners.is_empty());
        if workload.as_ref() != Some(key)
            || has_owner
            || annotations.contains_key(names::ADOPTED_ANNOTATION)
        {
            continue;
        }
        let id = ObjectId::named(
            &claim.namespace.unwrap_or_default(),
            ("", CLAIM),
            &claim.name.unwrap_or_default(),
        );
        let pods = objects.pods(&id.namespace, &ListParams::default()).await?;
        if pods.iter().any(|pod| mounts(pod, &id.name)) {
            info!(workload = %key, namespace = id.namespace, claim = id.name, "a claim is not erased, because a pod mounts it");
        } else if let Some(found) = objects.get(&id, "v1").await? {
            objects.delete(&id, "v1", &found).await?;
            info!(workload = %key, namespace = id.namespace, claim = id.name, "erased a claim, as its owner asked");
        }
    }
    Ok(())
}

pub(crate) fn mounts(pod: &Value, claim: &str) -> bool {
    let mut volumes = fields::items(pod, "/spec/volumes");
    volumes.any(|volume| volume["persistentVolumeClaim"]["claimName"] == claim)
}

pub(crate) async fn list(objects: &Objects, namespace: &str) -> Result<Vec<ObjectMeta>, CallError> {
    let kind = objects
        .kind(
            &GroupKind {
                group: String::new(),
                kind: CLAIM.to_owned(),
            },
            "v1",
        )
        .await?;
    let mut claims = Vec::new();
    let collect = |claim| {
        claims.push(claim);
        ControlFlow::<()>::Continue(())
    };
    objects
        .visit(&kind, namespace, ListParams::default(), collect)
        .await?;
    Ok(claims)
}

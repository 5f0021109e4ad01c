//! Keeps the garbage collector from deleting claims with their owner.

use std::ops::ControlFlow;

use hanse_core::workload::GroupKind;
use kube::api::{DynamicObject, ListParams, ObjectMeta};
use serde_json::json;

use super::{CLAIM_POLICY, Objects, id::ObjectId};
use crate::cluster::CallError;

pub(crate) const CLAIM: &str = "PersistentVolumeClaim";

/// Takes `owner` out of the owner references of its claims. Returns whether it can be deleted now; if not, its status will change.
pub(crate) async fn release(
    objects: &Objects,
    id: &ObjectId,
    version: &str,
    owner: &DynamicObject,
) -> Result<bool, CallError> {
    if owner.data["spec"]["volumeClaimTemplates"].is_array() && id.is("apps", "StatefulSet") {
        // Otherwise its controller would add the references again.
        if owner.data["spec"][CLAIM_POLICY]["whenDeleted"] == "Delete" {
            let patch =
                json!({"spec": {CLAIM_POLICY: {"whenDeleted": "Retain", "whenScaled": "Retain"}}});
            objects.merge(id, version, &patch).await?;
            return Ok(false);
        }
        let observed = owner.data["status"]["observedGeneration"].as_i64();
        if observed.is_some() && observed < owner.metadata.generation {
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
            let patch = json!({"metadata": {"ownerReferences": others}});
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

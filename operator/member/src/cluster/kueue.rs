//! The queues of Kueue through which this cluster admits the jobs of guests.

use hanse_core::isolation::GUEST_LIMITS;
use kube::{
    Api, Client,
    api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch},
};
use serde_json::json;

use super::{CallError, applying, bounded, optional};

fn resource(kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("kueue.x-k8s.io", "v1beta2", kind))
}

/// Fails unless this cluster has the `ClusterQueue`.
pub async fn check_cluster_queue(client: &Client, name: &str) -> Result<(), CallError> {
    let queues: Api<DynamicObject> = Api::all_with(client.clone(), &resource("ClusterQueue"));
    if optional(queues.get(name)).await?.is_some() {
        return Ok(());
    }
    let message = format!(
        "the host has no ClusterQueue '{name}': its owner must install Kueue 0.15 or later and create that queue, or remove `queue` from the grant"
    );
    Err(CallError::Refused { code: 409, message })
}

/// Makes the `LocalQueue` of a guest's namespace lead to this `ClusterQueue`.
pub async fn open_guest_queue(
    client: &Client,
    namespace: &str,
    cluster_queue: &str,
) -> Result<(), CallError> {
    check_cluster_queue(client, cluster_queue).await?;
    let resource = resource("LocalQueue");
    let queues: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);
    if let Some(found) = optional(queues.get(GUEST_LIMITS)).await? {
        if found.data["spec"]["clusterQueue"] == cluster_queue {
            return Ok(());
        }
        // The field is immutable.
        optional(queues.delete(GUEST_LIMITS, &DeleteParams::default())).await?;
    }
    let queue = DynamicObject::new(GUEST_LIMITS, &resource)
        .data(json!({"spec": {"clusterQueue": cluster_queue}}));
    bounded(queues.patch(GUEST_LIMITS, &applying(), &Patch::Apply(&queue)))
        .await
        .map(drop)
}

//! Triggers a new clone of a follower's database, without deleting its `Cluster`. In a source, the
//! `Cluster` belongs to another tool, and backups and generated Secrets belong to the `Cluster`.

use hanse_core::{
    data::{CLONED_ANNOTATION, DATABASE_LABEL, Role},
    fields,
};
use hanse_crds::names::WORKLOAD_LABEL;
use hanse_operator_member::cluster::{CallError, bounded, merging};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, DynamicObject, ListParams, Patch},
};
use serde_json::{Value, json};
use tracing::info;

use super::Copies;
use crate::realize::{
    build::verify::Verified,
    objects::{Actor, id::ObjectId},
};

const CLAIMS: (&str, &str) = ("", "PersistentVolumeClaim");

impl Copies<'_> {
    /// Carries out the ledger's order to replace the database. Returns whether the former data is
    /// still being deleted.
    pub(crate) async fn clone_anew(&self, verified: &Verified<'_>) -> Result<bool, CallError> {
        let placement = verified.placement();
        let follows = matches!(placement.role, Some(Role::Follower { .. }));
        let order = placement.orders.discard.filter(|_| follows);
        let Some((epoch, cluster)) = order.zip(verified.spec().database()) else {
            return Ok(false);
        };
        let id = ObjectId::of(cluster, &verified.consent().namespace);
        let (live, epoch) = (self.fetch(&id).await?, epoch.0.to_string());
        // The order covers no `Cluster` of the same name that somebody else has made.
        if live["metadata"]["labels"][WORKLOAD_LABEL] != verified.key().id() {
            return Ok(false);
        }
        if live["metadata"]["annotations"][CLONED_ANNOTATION] != epoch {
            if self.delete_instances(&id).await? {
                return Ok(true);
            }
            let mark = json!({"metadata": {"annotations": {CLONED_ANNOTATION: epoch}}});
            self.stores.objects.merge(&id, "v1", &mark).await?;
            info!(workload = %verified.key(), "deleted the instances of its database, which is cloned anew");
        }
        if is_initialized(&live) && self.parts(&id, CLAIMS).await?.1.is_empty() {
            self.forget_instances(&id).await?;
        }
        Ok(false)
    }

    /// Deletes the Jobs, PVCs and pods of the instances of `cluster`. Returns whether any of them
    /// still existed.
    async fn delete_instances(&self, cluster: &ObjectId) -> Result<bool, CallError> {
        let mut is_left = false;
        // The Job that has saved the database belongs to the `Cluster` too. Its ended pod would
        // keep a PVC from being deleted.
        for kind in [("batch", "Job"), CLAIMS] {
            let (api, parts) = self.parts(cluster, kind).await?;
            is_left |= !parts.is_empty();
            for part in parts
                .iter()
                .filter(|part| part.metadata.deletion_timestamp.is_none())
            {
                bounded(api.delete(&part.name_any(), &DeleteParams::background())).await?;
            }
        }
        let objects = self.stores.objects;
        let instances = ListParams::default().labels(&format!(
            "{DATABASE_LABEL}={},cnpg.io/podRole=instance",
            cluster.name
        ));
        for pod in objects.pods(&cluster.namespace, &instances).await? {
            objects
                .delete_pod(&pod, Actor::of(self.stores.cluster))
                .await?;
            is_left = true;
        }
        Ok(is_left)
    }

    /// The objects of one kind that `cluster` owns.
    async fn parts(
        &self,
        cluster: &ObjectId,
        kind: (&str, &str),
    ) -> Result<(Api<DynamicObject>, Vec<DynamicObject>), CallError> {
        let api = self
            .stores
            .objects
            .api(&ObjectId::named(&cluster.namespace, kind, ""), "v1")
            .await?;
        let mut parts = bounded(api.list(&ListParams::default())).await?.items;
        parts.retain(|part| {
            let mut owners = part.owner_references().iter();
            owners.any(|owner| {
                owner.api_version == "postgresql.cnpg.io/v1"
                    && owner.kind == cluster.kind
                    && owner.name == cluster.name
            })
        });
        Ok((api, parts))
    }

    /// Clears the status of `cluster`, because `CloudNativePG` bootstraps only a `Cluster` whose
    /// status lists no instance.
    async fn forget_instances(&self, cluster: &ObjectId) -> Result<(), CallError> {
        let api = self.stores.objects.api(cluster, "v1").await?;
        let empty = Patch::Merge(json!({"status": null}));
        bounded(api.patch_status(&cluster.name, &merging(), &empty))
            .await
            .map(drop)
    }
}

/// Whether `cluster` was bootstrapped. Before `CloudNativePG` 1.30, only the number of the last
/// instance shows that.
fn is_initialized(cluster: &Value) -> bool {
    let status = &cluster["status"];
    let mut conditions = fields::items(status, "/conditions");
    conditions.any(|condition| condition["type"] == "Initialized" && condition["status"] == "True")
        || status["latestGeneratedNode"].as_u64() > Some(0)
}

//! Gives the `Cluster` of a source its role. The host only asks, and the webhook changes the
//! object.

use hanse_core::{
    data::{DATABASE_LABEL, DatabaseSetup},
    fields,
    id::WorkloadKey,
    source::Admission,
};
use hanse_operator_member::cluster::CallError;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::Sources;
use crate::realize::{
    build::Built,
    objects::{id::ObjectId, inventory::SourceObjects},
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
};

/// The `Cluster` among the objects of `built`, with its additions.
pub(super) fn setup(built: &Built<'_>) -> Option<(ObjectId, DatabaseSetup)> {
    let verified = &built.verified;
    let id = ObjectId::of(verified.spec().database()?, &verified.consent().namespace);
    let rendered = built.objects.iter().find(|object| object.id == id)?;
    let orders = &verified.placement().orders;
    Some((
        id,
        DatabaseSetup::new(&verified.site()?, orders, &rendered.object),
    ))
}

impl Sources<'_> {
    async fn live_database(&self, id: &ObjectId) -> Result<Option<Value>, CallError> {
        let found = self.stores.objects.get(id, "v1").await?;
        Ok(found.map(|cluster| json!(cluster)))
    }

    /// Makes the webhook renew the additions. The first additions restart the instances, so they
    /// wait until the source `has_fences`.
    pub(super) async fn set_up_database(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        has_fences: bool,
    ) -> Result<(), CallError> {
        let Some((id, wanted)) = &observed.database else {
            return Ok(());
        };
        let Some(cluster) = self.live_database(id).await? else {
            return Ok(());
        };
        if DatabaseSetup::of(&cluster).map_or(!has_fences, |setup| setup == *wanted) {
            return Ok(());
        }
        // A round stores the inventory only for a new placement, and the orders may change within a
        // placement.
        if let Some(inventory) = self.stores.inventories.get(key) {
            self.stores.inventories.store(key, inventory).await?;
        }
        let request = DatabaseSetup::request(Some(wanted));
        self.stores.objects.merge(id, "v1", &request).await
    }

    /// Releases a former source's `Cluster` from the webhook, which would otherwise renew the last
    /// role of that `Cluster`.
    pub(super) async fn release_database(&self, observed: &SourceObjects) -> Result<(), CallError> {
        let Some((id, _)) = &observed.database else {
            return Ok(());
        };
        let live = self.live_database(id).await?;
        if live.is_some_and(|cluster| DatabaseSetup::of(&cluster).is_some()) {
            self.stores
                .objects
                .merge(id, "v1", &DatabaseSetup::release())
                .await?;
        }
        Ok(())
    }

    /// Returns a message about an instance of the database that has no fence yet.
    pub(super) async fn unfenced_instance(&self, observed: &SourceObjects) -> StepResult {
        let Some((id, _)) = &observed.database else {
            return Ok(Done);
        };
        let instances = ListParams::default().labels(&format!(
            "{DATABASE_LABEL}={},cnpg.io/podRole=instance",
            id.name
        ));
        let pods = self.stores.objects.pods(&id.namespace, &instances).await?;
        let Some(pod) = pods.iter().find(|pod| !Admission::has_fence(pod)) else {
            return Ok(Done);
        };
        Ok(WaitingFor(format!(
            "pod '{}' has no fence yet, and CloudNativePG restarts it; with `primaryUpdateStrategy: supervised`, promote another instance",
            fields::name(pod)
        )))
    }

    /// Removes Hanse's additions from a primary's `Cluster`. The database of a follower would take
    /// writes without them.
    pub(super) async fn make_database_plain(
        &self,
        observed: &SourceObjects,
    ) -> Result<(), CallError> {
        let Some((id, setup)) = observed.database.as_ref().filter(|_| observed.runs) else {
            return Ok(());
        };
        let live = self.live_database(id).await?;
        let Some(cluster) = live.filter(|cluster| DatabaseSetup::of(cluster).is_some()) else {
            return Ok(());
        };
        let objects = self.stores.objects;
        match objects.merge(id, "v1", &DatabaseSetup::request(None)).await {
            Err(error) if !error.is_transient() => {
                objects.merge(id, "v1", &setup.removal(&cluster)).await
            }
            asked => asked,
        }
    }
}

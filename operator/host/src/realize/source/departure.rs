//! Ends Hanse's part in a source: the application stays with its tool, and the other members learn
//! whether they still need their copies.

use std::{collections::BTreeMap, ops::ControlFlow};

use hanse_core::{
    command::Command,
    id::WorkloadKey,
    rollout::Steering,
    slice::OwnedWorkload,
    source::{FENCES_LABEL, HOLD_LABEL, has_discarded_values},
    state::{Keep, Removal},
    workload::GroupKind,
};
use hanse_crds::names;
use hanse_operator_member::cluster::CallError;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use serde_json::{Value, json};

use super::{Sources, namespace_id};
use crate::realize::{
    objects::{id::ObjectId, inventory::SourceObjects, marks::LABELS},
    step::{StepResult, StepState::Done},
};

impl Sources<'_> {
    /// Leaves the application to its tool, after the removal of the mover. Only a deletion opens
    /// the hold, because the ledger accepts a deletion only while the source has the newest data.
    pub(in crate::realize) async fn leave(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        removal: Removal,
    ) -> StepResult {
        if removal.deleted {
            self.release_copies(key, observed, removal).await?;
        }
        if let Some(mut holder) = self.holder(key, observed) {
            holder.has_fences = false;
            let pending = match (removal.deleted, removal.keep) {
                (false, _) => holder.close(true).await?,
                (true, Keep::Everything) => Done,
                (true, Keep::Nothing | Keep::Volumes) => holder.open(true).await?,
            };
            if !pending.is_done() {
                return Ok(pending);
            }
            holder.remove_if_open().await?;
            self.unlabel_namespace(&observed.namespace).await?;
        }
        let unlabel = json!({"metadata": {"labels": BTreeMap::from(LABELS.map(|label| (label, Value::Null)))}});
        for (id, version) in &observed.objects {
            let found = self.stores.objects.get(id, version).await?;
            if found
                .is_some_and(|found| found.labels().get(names::WORKLOAD_LABEL) == Some(&key.id()))
            {
                self.stores.objects.merge(id, version, &unlabel).await?;
            }
        }
        self.stores.live.sources.lock().remove(key);
        Ok(Done)
    }

    /// Removes the webhook's label from a namespace without a hold.
    pub(super) async fn unlabel_namespace(&self, namespace: &str) -> Result<(), CallError> {
        let objects = self.stores.objects;
        let maps = GroupKind {
            group: String::new(),
            kind: "ConfigMap".to_owned(),
        };
        let (kind, holds) = (
            objects.kind(&maps, "v1").await?,
            ListParams::default().labels(HOLD_LABEL),
        );
        let is_live = |hold: kube::api::ObjectMeta| match hold.deletion_timestamp {
            None => ControlFlow::Break(()),
            Some(_) => ControlFlow::Continue(()),
        };
        if objects
            .visit(&kind, namespace, holds, is_live)
            .await?
            .is_some()
        {
            return Ok(());
        }
        let unlabel = json!({"metadata": {"labels": {FENCES_LABEL: null}}});
        objects
            .merge(&namespace_id(namespace), "v1", &unlabel)
            .await
    }

    /// Lets the other members delete their copies, if this source has the proof that the original
    /// is intact.
    async fn release_copies(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        removal: Removal,
    ) -> Result<(), CallError> {
        let owned = self
            .stores
            .ledger
            .slice()
            .and_then(|slice| slice.workload(key).cloned());
        let Some(owned) = owned.filter(|owned| owned.keepers().next().is_some()) else {
            return Ok(());
        };
        if !self.is_whole(key, observed, &owned).await? {
            return Ok(());
        }
        let request = Steering::ReleaseCopies {
            removal: removal.epoch,
        };
        let workload = key.clone();
        if self
            .stores
            .ledger
            .confirm(Command::Steer { workload, request })
            .await
        {
            return Ok(());
        }
        Err(CallError::Unavailable(
            "the ledger has not answered".to_owned(),
        ))
    }

    /// Whether the source has its namespace, an object with pods, the Secrets of its last capture,
    /// and its data.
    async fn is_whole(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        owned: &OwnedWorkload,
    ) -> Result<bool, CallError> {
        let namespace = &observed.namespace;
        if self.living(&namespace_id(namespace), "v1").await?.is_none()
            || owned.restore().is_some()
            || !observed
                .claims
                .are_intact(&self.live_claims(namespace).await?)
        {
            return Ok(false);
        }
        if let Some(holder) = self.holder(key, observed)
            && holder.has_followed().await?
        {
            return Ok(false);
        }
        for secret in owned.spec.manifests.iter().filter(|it| it.kind == "Secret") {
            let is_replaced = |found: DynamicObject| {
                let live = json!({"kind": "Secret", "metadata": found.metadata, "data": found.data["data"]});
                let watermark = owned.watermark();
                has_discarded_values(&live) || watermark.is_some_and(|it| it.is_replaced_by(&live))
            };
            if self
                .living(&ObjectId::of(secret, namespace), "v1")
                .await?
                .is_none_or(is_replaced)
            {
                return Ok(false);
            }
        }
        for (id, version) in &observed.objects {
            let kind = id.group_kind();
            if (kind.has_pods() || kind.is_database()) && self.living(id, version).await?.is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn living(
        &self,
        id: &ObjectId,
        version: &str,
    ) -> Result<Option<DynamicObject>, CallError> {
        let found = self.stores.objects.get(id, version).await?;
        Ok(found.filter(|found| found.metadata.deletion_timestamp.is_none()))
    }
}

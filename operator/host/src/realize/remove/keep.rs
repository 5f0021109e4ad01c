//! Keeps the PVCs and Secrets of a deleted workload whose source may have lost the original
//! (docs/adr/0062).
//!
//! The expiry time is an annotation on these objects, and this member's clock decides. So no leader
//! can shorten it, and the cluster's administrator can change it.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    cause::Wait, data::is_added_by_driver, id::WorkloadKey, state::Keep, workload::Departure,
};
use hanse_crds::names::KEPT_UNTIL_ANNOTATION;
use hanse_operator_member::cluster::CallError;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::{
    Remover,
    waves::{RemovalOptions, remove},
};
use crate::realize::{
    objects::{
        claims::{self, CLAIM},
        id::ObjectId,
        inventory::{Inventory, Kept},
        marks::workload_of,
    },
    status::findings::WATCH_FAILED,
};

/// How long a copy is kept. A mistake before a weekend or a short holiday is noticed within a week.
const KEPT_FOR: SignedDuration = SignedDuration::from_hours(7 * 24);

/// How soon a host notices that its administrator has deleted a kept copy, or has changed its
/// expiry time.
const CHECK_EVERY: Duration = Duration::from_secs(30);

/// Whether `id` is a Secret to keep. The Secret of a mover holds no data of the application.
fn is_kept_secret(id: &ObjectId, key: &WorkloadKey) -> bool {
    id.is("", "Secret") && !is_added_by_driver(&id.name, key)
}

fn kept_objects(key: &WorkloadKey, inventory: &Inventory, kept: &Kept) -> Vec<ObjectId> {
    let claims = kept
        .claims
        .iter()
        .map(|name| ObjectId::named(&kept.namespace, ("", CLAIM), name));
    let secrets = inventory
        .objects
        .iter()
        .filter(|(id, entry)| entry.made && is_kept_secret(id, key));
    claims.chain(secrets.map(|(id, _)| id.clone())).collect()
}

impl Remover<'_> {
    /// Removes all objects but the PVCs and Secrets. Returns a status message and the pause until
    /// the next check; `None` once nothing is kept any more.
    pub(super) async fn keep_copy(
        &self,
        key: &WorkloadKey,
        inventory: &mut Inventory,
    ) -> Result<Option<(Wait, Duration)>, CallError> {
        if inventory.kept.is_none() {
            inventory.kept = self.find_copy(key, inventory).await?.map(Box::new);
            self.stores
                .inventories
                .store(key, inventory.clone())
                .await?;
        }
        let Some(mut kept) = inventory.kept.clone() else {
            return Ok(None);
        };
        let now = self.stores.cluster.clock.now().0;
        if !kept.is_settled {
            if let Some(pending) = self.remove_the_rest(key, inventory).await? {
                return Ok(Some((pending, WATCH_FAILED)));
            }
            let until = now.saturating_add(KEPT_FOR).unwrap_or(Timestamp::MAX);
            self.annotate(
                &kept_objects(key, inventory, &kept),
                json!(format!("{until:.0}")),
            )
            .await?;
            kept.is_settled = true;
            inventory.kept = Some(kept.clone());
            self.stores
                .inventories
                .store(key, inventory.clone())
                .await?;
        }
        let until = self.kept_until(key, inventory, &kept).await?;
        Ok(until.filter(|until| now < *until).map(|until| {
            let message = format!("kept until {until:.0} in namespace '{}'", kept.namespace);
            (message.into(), CHECK_EVERY)
        }))
    }

    /// Finds the PVCs that the workload has created here, or whose owner object it has created.
    /// `None` if the workload has no object here.
    async fn find_copy(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
    ) -> Result<Option<Kept>, CallError> {
        let mut namespaces = inventory.objects.keys().map(|id| &id.namespace);
        let Some(namespace) = namespaces.find(|namespace| !namespace.is_empty()).cloned() else {
            return Ok(None);
        };
        let (mut all, mut owned_claims) = (BTreeSet::new(), BTreeSet::new());
        for claim in claims::list(self.stores.objects, &namespace).await? {
            let name = claim.name.clone().unwrap_or_default();
            let is_owned = claim.owner_references.iter().flatten().any(|owner| {
                let mut made = inventory.objects.iter().filter(|(_, entry)| entry.made);
                made.any(|(id, _)| id.kind == owner.kind && id.name == owner.name)
            });
            owned_claims.extend(is_owned.then(|| name.clone()));
            all.extend((is_owned || workload_of(&claim).as_ref() == Some(key)).then_some(name));
        }
        Ok(Some(Kept {
            namespace,
            claims: all,
            owned_claims,
            is_settled: false,
        }))
    }

    /// Removes the objects that are not kept. Returns the first object that is still being deleted.
    async fn remove_the_rest(
        &self,
        key: &WorkloadKey,
        inventory: &mut Inventory,
    ) -> Result<Option<Wait>, CallError> {
        self.stores.live.watch(inventory.kinds());
        let mut rest: BTreeSet<_> = inventory.objects.keys().cloned().collect();
        rest.retain(|id| !id.is("", CLAIM) && !is_kept_secret(id, key));
        self.stores.live.forget_ended(&rest);
        let terms = RemovalOptions {
            departure: Departure::Deleted,
            keep: Keep::Volumes,
            heirs: self.stores.ledger.heirs(key, &rest),
            moves: false,
        };
        let removed = remove(self.stores.objects, key, &terms, inventory, &rest).await;
        self.stores.inventories.put(key, inventory.clone());
        Ok(removed?.pending.into_iter().next())
    }

    async fn annotate(&self, ids: &[ObjectId], until: Value) -> Result<(), CallError> {
        let patch = json!({"metadata": {"annotations": {KEPT_UNTIL_ANNOTATION: until}}});
        for id in ids {
            self.stores.objects.merge(id, "v1", &patch).await?;
        }
        Ok(())
    }

    /// The latest expiry time on the copy's PVCs, or on its Secrets if it never had a PVC. `None`
    /// if these objects are gone. An object whose expiry time cannot be parsed stays.
    async fn kept_until(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
        kept: &Kept,
    ) -> Result<Option<Timestamp>, CallError> {
        let mut latest = None;
        for id in kept_objects(key, inventory, kept) {
            if id.is("", CLAIM) || kept.claims.is_empty() {
                let found = self.stores.objects.get(&id, "v1").await?;
                let until = found
                    .filter(|found| found.metadata.deletion_timestamp.is_none())
                    .map(|found| {
                        let text = found.annotations().get(KEPT_UNTIL_ANNOTATION);
                        text.and_then(|text| text.parse().ok())
                            .unwrap_or(Timestamp::MAX)
                    });
                latest = latest.max(until);
            }
        }
        Ok(latest)
    }

    /// Deletes the kept Secrets once this member may no longer read them: its grant has ended, or
    /// this member or their owner has left.
    pub(super) async fn withdraw_secrets(
        &self,
        key: &WorkloadKey,
        inventory: &Inventory,
    ) -> Result<(), CallError> {
        let has_owner_left = self.stores.ledger.slice().is_some_and(|slice| {
            let mut members = slice.members.values();
            members.all(|row| row.owner != key.owner || row.lease.is_revoked())
        });
        let is_withdrawn = inventory.stay.notice.is_some()
            || self.stores.uplink.standing().borrow().revoked
            || has_owner_left;
        let Some(kept) = inventory.kept.as_deref().filter(|_| is_withdrawn) else {
            return Ok(());
        };
        for id in kept_objects(key, inventory, kept)
            .iter()
            .filter(|id| id.is("", "Secret"))
        {
            let found = self.stores.objects.get(id, "v1").await?;
            if let Some(found) =
                found.filter(|found| workload_of(&found.metadata).as_ref() == Some(key))
            {
                self.stores.objects.delete(id, "v1", &found).await?;
            }
        }
        Ok(())
    }

    /// Ends a kept copy after the removal of its workload's objects. With `keep`, or with a
    /// retention of their own, PVCs stay for good.
    pub(super) async fn end_copy(&self, kept: &Kept, keep: Keep) -> Result<(), CallError> {
        for name in &kept.claims {
            let id = ObjectId::named(&kept.namespace, ("", CLAIM), name);
            match self.stores.objects.get(&id, "v1").await? {
                Some(found)
                    if keep == Keep::Nothing
                        && kept.owned_claims.contains(name)
                        && found.owner_references().is_empty() =>
                {
                    self.stores.objects.delete(&id, "v1", &found).await?;
                }
                Some(_) => self.annotate(&[id], Value::Null).await?,
                None => {}
            }
        }
        Ok(())
    }

    /// Removes the expiry annotation from the objects of a kept copy whose workload is placed here
    /// again.
    pub(in crate::realize) async fn resume_copy(&self, key: &WorkloadKey) -> Result<(), CallError> {
        let ids = self.stores.inventories.read(key, |known| {
            Some(kept_objects(key, known, known.kept.as_deref()?))
        });
        self.annotate(&ids.flatten().unwrap_or_default(), Value::Null)
            .await
    }
}

//! Recreates the missing objects of a source from the last capture, once its owner asks for that.
//!
//! An object that exists is written only if it has replaced the captured object or is older than
//! the captured object. So a restore undoes no upgrade. A Secret with other values also counts as
//! replaced if no watermark has it, or if an earlier restore has overwritten these values.

use hanse_core::{
    command::Command,
    id::{Epoch, WorkloadKey},
    isolation,
    rollout::Steering,
    source::{SHARED_ANNOTATION, discard_values, has_discarded_values},
    watermark::Watermark,
    workload::Source,
};
use hanse_crds::names;
use hanse_operator_member::cluster::CallError;
use kube::{ResourceExt as _, api::DynamicObject};
use serde_json::json;

use super::{Sources, bind, deployed::Deployed, fences::is_replaced};
use crate::realize::{
    build::Built,
    objects::{Actor, claims::CLAIM, id::ObjectId, inventory::SourceObjects},
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
};

/// An owner's order to restore.
pub(super) struct Restore {
    asked: Epoch,
    source: Source,
    /// The age of the captured objects; `None` just after the first capture.
    watermark: Option<Watermark>,
    objects: Vec<Deployed>,
}

impl Restore {
    fn replaces(&self, kind: &str, found: &DynamicObject) -> bool {
        let live = json!({"kind": kind, "metadata": found.metadata});
        self.watermark
            .as_ref()
            .is_some_and(|it| it.is_replaced_by(&live))
    }
}

fn has_other_values(deployed: &Deployed, found: &DynamicObject) -> bool {
    deployed.id.is("", "Secret") && found.data["data"] != deployed.object["data"]
}

impl Sources<'_> {
    /// The restore that the ledger awaits from this member.
    pub(super) fn due_restore(&self, built: &Built<'_>) -> Option<Restore> {
        let slice = self.stores.ledger.slice()?;
        let owned = slice.workload(built.verified.key())?;
        Some(Restore {
            asked: owned.restore()?,
            source: built.verified.spec().source.as_deref()?.clone(),
            watermark: owned.watermark().cloned(),
            objects: self.as_deployed(built)?,
        })
    }

    /// Records each PVC that lacks the data, before a restored object can start a pod on that PVC.
    pub(super) async fn give_up_claims(
        &self,
        restore: &Restore,
        built: &Built<'_>,
        observed: &mut SourceObjects,
    ) -> Result<(), CallError> {
        for name in built.verified.written().copied_claims() {
            let id = ObjectId::named(&observed.namespace, ("", CLAIM), &name);
            let found = self.stores.objects.get(&id, "v1").await?;
            let is_lost = |found: DynamicObject| {
                found.metadata.deletion_timestamp.is_some()
                    || observed.runs && restore.replaces(CLAIM, &found)
            };
            if found.is_none_or(is_lost) {
                observed.claims.give_up(&name);
            }
        }
        Ok(())
    }

    /// Applies the missing and outdated objects, and confirms the restore to the ledger. Returns
    /// the cause of a wait.
    pub(super) async fn restore(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        restore: &Restore,
    ) -> StepResult {
        let stores = self.stores;
        bind(
            &stores.objects.bindings,
            stores.cluster,
            key.namespace.as_str(),
        )
        .await?;
        let mut state = Done;
        let mut written = Vec::new();
        let mut has_other_secrets = false;
        for deployed in &restore.objects {
            let id = &deployed.id;
            let found = stores.objects.get(id, &deployed.version).await?;
            match found {
                Some(found) if found.metadata.deletion_timestamp.is_some() => {
                    state = WaitingFor(format!("{id} is still being deleted"));
                }
                Some(found) if !may_overwrite(key, restore, deployed, &found) => {}
                Some(_) | None if !self.is_confined(key, deployed).await? => {}
                found => {
                    if let Some(secret) = found.filter(|it| has_other_values(deployed, it)) {
                        has_other_secrets = true;
                        let patch = discard_values(&json!(secret));
                        stores.objects.merge(id, &deployed.version, &patch).await?;
                    }
                    self.deploy(&restore.source, deployed).await?;
                    written.push(deployed);
                }
            }
        }
        for deployed in written {
            self.give_to_maker(deployed).await?;
        }
        // The pods have started with the passwords of a new install, which do not match the
        // restored data.
        if let Some(holder) = self.holder(key, observed).filter(|_| has_other_secrets) {
            for pod in holder.pods().await?.iter().filter(|pod| is_replaced(pod)) {
                stores
                    .objects
                    .delete_pod(pod, Actor::of(stores.cluster))
                    .await?;
            }
        }
        if state.is_done() {
            let request = Steering::ConfirmRestore {
                asked: restore.asked,
                watermark: self.watermark_of(&restore.source, &restore.objects).await?,
            };
            let workload = key.clone();
            stores
                .ledger
                .confirm(Command::Steer { workload, request })
                .await;
        }
        Ok(state)
    }

    /// Whether the object stays within the workload's namespace. Kubernetes itself makes the token
    /// of a `ServiceAccount`.
    async fn is_confined(&self, key: &WorkloadKey, deployed: &Deployed) -> Result<bool, CallError> {
        let (kind, object) = (deployed.id.group_kind(), &deployed.object);
        Ok(self
            .stores
            .objects
            .kind(&kind, &deployed.version)
            .await?
            .namespaced
            && isolation::check_namespaced(&kind, object, key.namespace.as_str(), false).is_ok()
            && object["type"] != "kubernetes.io/service-account-token")
    }
}

/// Whether a restore may overwrite `found`. A PVC gets its data from its mover. An object outside
/// the release belongs to its cluster, or to another workload.
fn may_overwrite(
    key: &WorkloadKey,
    restore: &Restore,
    deployed: &Deployed,
    found: &DynamicObject,
) -> bool {
    let of_workload = found.labels().get(names::WORKLOAD_LABEL);
    // Without its mark, only the values of a Secret show that a new install has replaced it.
    let watermark = restore.watermark.as_ref();
    let is_marked = watermark.is_some_and(|watermark| watermark.has(&deployed.object));
    let is_replaced_secret =
        has_other_values(deployed, found) && (!is_marked || has_discarded_values(&json!(found)));
    let is_outdated = is_replaced_secret || restore.replaces(&deployed.id.kind, found);
    is_outdated
        && deployed.id.kind != CLAIM
        && !deployed.is_shared
        && !found.annotations().contains_key(SHARED_ANNOTATION)
        && of_workload.is_none_or(|label| *label == key.id())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn login(created: &str, password: &str) -> Value {
        let metadata =
            json!({"name": "login", "creationTimestamp": created, "resourceVersion": "7"});
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"password": password}})
    }

    #[test]
    fn a_secret_with_other_values_is_overwritten_unless_the_watermark_proves_an_edit() {
        let (monday, tuesday) = ("2026-03-02T00:00:00Z", "2026-03-03T00:00:00Z");
        let deployed = Deployed {
            id: ObjectId::named("shop", ("", "Secret"), "login"),
            version: "v1".to_owned(),
            object: login(monday, "b2xk"),
            is_shared: false,
            maker: None,
        };
        let overwrites = |marked: Option<&[Value]>, live: Value| {
            let source: Source = serde_json::from_value(json!({"member": "lubeck"})).unwrap();
            let restore = Restore {
                asked: Epoch(1),
                watermark: marked.map(|objects| Watermark::new(&source, None, objects)),
                source,
                objects: Vec::new(),
            };
            let (key, found) = (
                "acme/shop/blog".parse().unwrap(),
                serde_json::from_value(live).unwrap(),
            );
            may_overwrite(&key, &restore, &deployed, &found)
        };
        let captured = [login(monday, "b2xk")];
        assert!(overwrites(Some(&captured), login(tuesday, "bmV3")));
        assert!(!overwrites(Some(&captured), login(monday, "bmV3")));
        assert!(overwrites(None, login(tuesday, "bmV3")));
        assert!(overwrites(Some(&[]), login(tuesday, "bmV3")));
        assert!(!overwrites(Some(&[]), login(tuesday, "b2xk")));
    }
}

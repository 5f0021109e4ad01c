//! Deletes single pods, so that their controllers recreate them: a pod for which its controller
//! waits forever, and a pod that the owner names.

use hanse_core::{
    fields,
    health::{
        Health, cannot_stop, has_outdated_pods, is_stuck_for_long, labels_of_pods,
        stuck_in_database, stuck_in_set,
    },
    id::WorkloadKey,
    slice::AssignedPlacement,
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, work_queue::Next};
use kube::api::ListParams;
use serde_json::Value;
use tracing::{info, warn};

use super::{
    build::verify::Verified,
    objects::{Actor, id::ObjectId, scope::Scope},
    status::findings::WATCH_FAILED,
    stores::Stores,
};

pub(super) struct Restarts<'a> {
    pub(super) stores: &'a Stores<'a>,
}

/// The objects of a placement whose controllers replace a pod only when it is ready.
pub(super) fn ordered_objects(verified: &Verified<'_>) -> Vec<ObjectId> {
    let (spec, namespace) = (verified.spec(), &verified.consent().namespace);
    let manifests = spec.manifests.iter();
    manifests
        .filter(|manifest| manifest.kind == "StatefulSet" || spec.is_driven(manifest))
        .map(|manifest| ObjectId::of(manifest, namespace))
        .collect()
}

impl Restarts<'_> {
    /// Deletes one stuck pod of each of the [`ordered_objects`]. Asks for another round while a pod
    /// may get stuck.
    pub(super) async fn replace_stuck(&self, key: &WorkloadKey, ordered: &[ObjectId]) -> Next {
        let mut due = Next::Done;
        for id in ordered.iter().filter(|id| self.stores.live.is_of(id, key)) {
            let Some(object) = self.stores.live.get(id) else {
                continue;
            };
            let is_set = id.kind == "StatefulSet";
            let may_be_stuck = if is_set {
                has_outdated_pods(&object) || cannot_stop(&object)
            } else {
                self.stores.workloads.rules(key).assess(&object) != Health::Ready
            };
            if !may_be_stuck {
                continue;
            }
            due = Next::After(WATCH_FAILED);
            if let Err(error) = self.replace_one(id, &object, is_set).await {
                warn!(workload = %key, object = %id, %error, "cannot delete a stuck pod");
            }
        }
        due
    }

    async fn replace_one(
        &self,
        id: &ObjectId,
        object: &Value,
        is_set: bool,
    ) -> Result<(), CallError> {
        let selector = if is_set {
            labels_of_pods(object).unwrap_or_default()
        } else {
            format!("cnpg.io/cluster={}", id.name)
        };
        let which = ListParams::default().labels(&selector);
        let pods = self.stores.objects.pods(&id.namespace, &which).await?;
        let now = self.stores.cluster.clock.now().0.as_second();
        let stuck = if is_set {
            stuck_in_set(object, &pods, now)
        } else {
            // Each change of the role or of the synchronous set changes the object too, just while
            // its pod restarts.
            stuck_in_database(object, &pods, names::FIELD_MANAGER)
                .filter(|pod| is_stuck_for_long(pod, now))
        };
        match stuck {
            Some(pod) => {
                self.delete(pod, "its controller waits for it in vain")
                    .await
            }
            None => Ok(()),
        }
    }

    /// Deletes the pod that the owner has named, once, if it belongs to the workload.
    pub(super) async fn restart_named(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Result<(), CallError> {
        let asked = placement
            .restarts
            .as_ref()
            .and_then(|restarts| restarts.pod.as_ref());
        let Some(asked) = asked.filter(|asked| asked.member == self.stores.cluster.member) else {
            return Ok(());
        };
        let known = self.stores.inventories.get(key);
        let Some(mut known) = known.filter(|known| known.restarted < Some(asked.epoch)) else {
            return Ok(());
        };
        let objects = self.stores.inventories.live_objects(key, self.stores.live);
        let scope = Scope::read(self.stores.client, &objects).await?;
        // The successor of the pod may have the same name, so the request is recorded before the
        // deletion.
        known.restarted = Some(asked.epoch);
        self.stores.inventories.store(key, known).await?;
        match scope
            .pods
            .iter()
            .find(|pod| fields::name(pod) == asked.name)
        {
            Some(pod) => self.delete(pod, "its owner asked for a restart").await,
            None => Ok(()),
        }
    }

    async fn delete(&self, pod: &Value, why: &str) -> Result<(), CallError> {
        let actor = Actor::of(self.stores.cluster);
        self.stores.objects.delete_pod(pod, actor).await?;
        let field = |name: &str| pod["metadata"][name].as_str();
        info!(
            namespace = field("namespace"),
            pod = field("name"),
            why,
            "deleted a pod"
        );
        Ok(())
    }
}

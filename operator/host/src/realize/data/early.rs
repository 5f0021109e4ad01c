//! The pods that a follower creates before it takes over (docs/adr/0065). They are scheduled and
//! mount their volumes, and their fences start them only once the inventory no longer holds them.

use std::time::Duration;

use hanse_core::{
    fields,
    health::labels_of_pods,
    id::WorkloadKey,
    workload::{ScaleTarget, Stage, running_fences},
};
use hanse_operator_member::cluster::{CallError, work_queue::Next};
use kube::api::ListParams;
use serde_json::{Value, json};

use super::Copies;
use crate::realize::{
    build::Built,
    ledger::LOOK_AGAIN,
    objects::{Actor, Write, id::ObjectId},
    state::front::selects,
    status::findings::Findings,
};

/// How long pods may take to reach their fences before the cause is searched.
const EXPLAIN_AFTER: Duration = Duration::from_secs(5);

/// The interval of the checks after that time.
const LOOK_SLOWLY: Duration = Duration::from_secs(2);

/// Gives the early objects of a taker their replicas, and returns these objects. In a primary, sets
/// the stage after which their pods start.
pub(in crate::realize) fn prepare(built: &mut Built<'_>, awaits_promotion: bool) -> Vec<ObjectId> {
    let verified = &built.verified;
    if !verified.holds_pods() {
        return Vec::new();
    }
    let (spec, namespace) = (verified.spec(), &verified.consent().namespace);
    let sets = spec.early_sets();
    if !verified.placement().prepared && !awaits_promotion {
        let last = sets.iter().map(|manifest| manifest.stage()).max();
        built.releases_after = Some(last.unwrap_or(Stage { wave: 0, step: 0 }));
    }
    if !verified.creates_pods_early() {
        return Vec::new();
    }
    let (counts, mut early) = (spec.counts(), Vec::new());
    for manifest in sets {
        let id = ObjectId::of(manifest, namespace);
        let Some(object) = built.objects.iter_mut().find(|object| object.id == id) else {
            continue;
        };
        if let Some(count) = &mut object.count {
            count.replicas = counts.of(&ScaleTarget::Object(manifest.id()));
            count.path.set(&mut object.object, json!(count.replicas));
        }
        // Its pods become ready only after the move.
        object.awaited = false;
        early.push(id);
    }
    early
}

/// The number of pods that the controller of `object` creates while none of them is ready.
fn expected_pods(object: &Value) -> usize {
    let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1);
    let is_ordered =
        object["kind"] == "StatefulSet" && object["spec"]["podManagementPolicy"] != "Parallel";
    let expected = if is_ordered {
        replicas.min(1)
    } else {
        replicas
    };
    usize::try_from(expected).unwrap_or(usize::MAX)
}

/// Whether the pods of `object` wait behind their fences. A container starts only after its pod has
/// a node and its mounts.
fn has_waiting_pods(key: &WorkloadKey, object: &Value, pods: &[Value]) -> bool {
    let waits = |pod: &&Value| {
        selects(object, pod) && !fields::is_deleting(pod) && !running_fences(pod, key).is_empty()
    };
    pods.iter().filter(waits).count() >= expected_pods(object)
}

impl Copies<'_> {
    /// Records whether the pods of the `early` objects wait behind their fences, and adds the cause
    /// to `findings` if they do not. Returns the time of the next check.
    pub(crate) async fn await_early_pods(
        &self,
        key: &WorkloadKey,
        early: Vec<ObjectId>,
        findings: &mut Findings,
    ) -> Next {
        let workloads = self.stores.workloads;
        let Some(waited) = workloads.learn_early(key, &early) else {
            return Next::Done;
        };
        let is_slow = waited >= EXPLAIN_AFTER;
        let obstacle = match self.first_unprepared(key, &early, is_slow).await {
            Ok(None) if !workloads.has_recent_copy(key) => {
                Some("a new copy is on its way".to_owned())
            }
            Ok(obstacle) => obstacle,
            Err(error) => Some(format!("its pods cannot be listed: {error}")),
        };
        findings.pods_wait = obstacle.is_none() && findings.is_empty();
        findings.lingering.extend(obstacle);
        Next::After(if findings.pods_wait || waited > 4 * EXPLAIN_AFTER {
            LOOK_SLOWLY
        } else {
            LOOK_AGAIN
        })
    }

    /// A message about the first object whose pods have not reached their fences.
    async fn first_unprepared(
        &self,
        key: &WorkloadKey,
        early: &[ObjectId],
        explains: bool,
    ) -> Result<Option<String>, CallError> {
        let namespace = early.first().map_or("", |id| &id.namespace);
        let pods = self
            .stores
            .objects
            .pods(namespace, &ListParams::default())
            .await?;
        for id in early {
            let Some(object) = self.stores.live.get(id) else {
                return Ok(Some(format!("{id} does not exist")));
            };
            if has_waiting_pods(key, &object, &pods) {
                continue;
            }
            let cause = if explains {
                self.trouble_of(key, &object, namespace).await
            } else {
                None
            };
            return Ok(Some(match cause {
                Some(cause) => format!("the pods of {id} do not reach their fences: {cause}"),
                None => format!("the pods of {id} have not reached their fences"),
            }));
        }
        Ok(None)
    }

    /// Why the pods of `object` do not start, or why they cannot be created.
    async fn trouble_of(
        &self,
        key: &WorkloadKey,
        object: &Value,
        namespace: &str,
    ) -> Option<String> {
        let pods = self.stores.pods.of(self.stores.client, namespace).await?;
        let labels = labels_of_pods(object)?;
        let admission = self
            .stores
            .inventories
            .read(key, |known| known.source.as_ref()?.admission.clone());
        let Some(admission) = admission.flatten() else {
            let of_pod = pods.trouble(&labels, object["metadata"]["uid"].as_str()?);
            let refusal = fields::items(object, "/status/conditions")
                .find(|it| it["type"] == "ReplicaFailure");
            return of_pod
                .map(|wait| wait.message)
                .or_else(|| Some(refusal?["message"].as_str()?.to_owned()));
        };
        // The controllers in a source may still show an earlier denial by the hold.
        if let Some(wait) = pods.trouble(&labels, "") {
            return Some(wait.message);
        }
        let pod = admission.test_pod(object)?;
        let (id, actor) = (
            ObjectId::of_object(namespace, &pod),
            Actor::of(self.stores.cluster),
        );
        let tried = self
            .stores
            .objects
            .write(&id, "v1", &pod, Write::TryCreate, actor);
        tried.await.err().map(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::workload::{FenceImage, FencedBy, Mode};

    use super::*;
    use crate::realize::{
        build::{build, verify::verify},
        fixture::Case,
        objects::inventory::Inventory,
    };

    /// The replicas of a fenced Deployment, and whether its pods may start in this round.
    fn prepared(is_follower: bool, holds_pods: bool, awaits_promotion: bool) -> (Value, bool) {
        let pod = json!({"containers": [{"name": "web", "image": "web"}]});
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 1, "template": {"spec": pod}}});
        let mut case = Case::of(web).with_spec(|spec| {
            spec.placement.mode = Mode::Single;
            spec.failover.fencing = FencedBy::Sidecar;
        });
        case.placement.prepared = is_follower;
        case.placement.orders.is_taker = is_follower;
        case.inventory = Some(Inventory {
            holds_pods,
            ..Inventory::default()
        });
        let fence = FenceImage {
            image: "hanse".to_owned(),
            ask: "hanse:7444".to_owned(),
        };
        let mut inputs = case.dereferenced();
        inputs.fence = Some(&fence);
        let mut built = build(verify(inputs).unwrap());
        prepare(&mut built, awaits_promotion);
        (
            built.objects[0].object["spec"]["replicas"].clone(),
            built.releases_after.is_some(),
        )
    }

    #[test]
    fn pods_exist_only_under_the_hold_and_start_only_after_the_promotion() {
        assert_eq!(prepared(true, false, false), (json!(0), false));
        assert_eq!(prepared(true, true, false), (json!(1), false));
        assert_eq!(prepared(false, true, true), (json!(1), false));
        assert_eq!(prepared(false, true, false), (json!(1), true));
    }

    #[test]
    fn an_ordered_stateful_set_is_prepared_with_its_first_pod() {
        let key: WorkloadKey = "acme/shop/blog".parse().unwrap();
        let set = |policy| json!({"kind": "StatefulSet", "spec": {"replicas": 3, "podManagementPolicy": policy, "selector": {"matchLabels": {"app": "redis"}}}});
        let pod = |state: Value| {
            let fence = json!({"name": "hanse-fence", "env": [{"name": "HANSE_FENCE_WORKLOAD", "value": key}]});
            json!({
                "metadata": {"labels": {"app": "redis"}}, "spec": {"initContainers": [fence]},
                "status": {"initContainerStatuses": [{"name": "hanse-fence", "state": state}]},
            })
        };
        let (mounting, waiting) = ([pod(json!({"waiting": {}}))], [pod(json!({"running": {}}))]);
        assert!(!has_waiting_pods(&key, &set("OrderedReady"), &mounting));
        assert!(has_waiting_pods(&key, &set("OrderedReady"), &waiting));
        assert!(!has_waiting_pods(&key, &set("Parallel"), &waiting));
    }
}

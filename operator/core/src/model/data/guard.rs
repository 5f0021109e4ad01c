//! The additions to each pod that mounts a copied claim: an affinity for the node of the volumes,
//! and an init container that waits until the mover has checked them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    driver::{DATA_LABEL, object_at, object_name, prepend},
    mover::{DATA_NODE_LABEL, NODE, PREFERRED, REQUIRED, beside, claim_names, security},
    sets::{INDEX_LABEL, VolumeSet},
};
use crate::{
    id::WorkloadKey,
    model::fields::{self, items},
    workload::{
        GroupKind, PAUSED_ANNOTATION, STORE_VOLUME, WorkloadSpec, has_pods_to_spare, is_paused,
    },
};

/// The name of the init container, and of its volume for the mover's store.
const GUARD: &str = STORE_VOLUME;

/// The pointer to the pod, or to the template, whose specification is at `pod`.
fn template(pod: &str) -> &str {
    pod.strip_suffix("/spec").unwrap_or_default()
}

/// The additions for the pods of one set of volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Guard {
    workload: WorkloadKey,
    image: String,
    security: Value,
    claims: BTreeSet<String>,
    /// The claim of the mover's store.
    pub(crate) store: String,
    /// The labels of the mover that the pod should be beside. `None` for the only set of an earlier
    /// edition, whose pods must all be beside one another.
    mover: Option<Value>,
    pub(crate) pauses: bool,
}

impl Guard {
    pub(super) fn of(
        set: &VolumeSet<'_>,
        spec: &WorkloadSpec,
        key: &WorkloadKey,
        image: &str,
    ) -> Self {
        Self {
            workload: key.clone(),
            image: image.to_owned(),
            security: security(set),
            claims: set.claims.iter().map(|claim| claim.name.clone()).collect(),
            store: set.store(key),
            mover: (!set.is_sole).then(|| set.endpoint(key).1),
            pauses: spec.pauses_for_copies(),
        }
    }

    /// The guards of all sets that have guards.
    pub(crate) fn all(spec: &WorkloadSpec, key: &WorkloadKey, image: &str) -> Vec<Self> {
        let sets = spec.volume_sets();
        let guarded = sets.iter().filter(|set| !set.spans_nodes);
        guarded.map(|set| Self::of(set, spec, key, image)).collect()
    }

    /// Whether `pod` mounts a claim of its set.
    pub(crate) fn is_for(&self, pod: &Value) -> bool {
        claim_names(pod).any(|claim| self.claims.contains(claim))
    }

    /// Adds it to a pod, unless that pod has it.
    pub(crate) fn add_to_pod(&self, pod: &mut Value) {
        if guard_of(&pod["spec"]).is_none() {
            self.add(pod, Vec::new(), GUARD);
        }
    }

    /// Adds it to the pods of `object`, whose specification is at `pointer`. With `is_per_ordinal`,
    /// each pod of that `StatefulSet` gets the store and the mover of its own ordinal.
    pub(super) fn add_to_template(
        mut self,
        object: &mut Value,
        pointer: &str,
        is_per_ordinal: bool,
    ) {
        let templates = items(object, "/spec/volumeClaimTemplates");
        let volumes: Vec<_> = templates
            .map(|claim| claim["metadata"]["name"].clone())
            .collect();
        let mut store = GUARD.to_owned();
        if is_per_ordinal {
            store = object_name(&self.workload);
            // The host makes each store before its pod. A template cannot change, so it does not
            // follow the store's size.
            let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
            prepend(
                &mut object["spec"],
                "volumeClaimTemplates",
                json!({"metadata": {"name": store}, "spec": spec}),
            );
            if let Some(labels) = self.mover.as_mut().and_then(Value::as_object_mut) {
                labels.remove(INDEX_LABEL);
            }
        }
        if let Some(template) = object.pointer_mut(template(pointer)) {
            self.add(template, volumes, &store);
        }
    }

    /// `volumes` are the volumes from claim templates, and `store` is the name of the store's
    /// volume.
    fn add(&self, template: &mut Value, mut volumes: Vec<Value>, store: &str) {
        let id = self.workload.id();
        object_at(template, &["metadata", "labels"])[DATA_NODE_LABEL] = json!(id);
        if self.pauses {
            object_at(template, &["metadata", "annotations"])[PAUSED_ANNOTATION] = json!("true");
        }
        let pod = object_at(template, &["spec"]);
        for volume in items(pod, "/volumes") {
            let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
            if claim.is_some_and(|claim| self.claims.contains(claim))
                && !volumes.contains(&volume["name"])
            {
                volumes.push(volume["name"].clone());
            }
        }
        let mut mounts = vec![json!({"name": store, "mountPath": "/store", "readOnly": true})];
        for name in volumes.iter().filter_map(Value::as_str) {
            mounts.push(
                json!({"name": name, "mountPath": format!("/volumes/{name}"), "readOnly": true}),
            );
        }
        let container = json!({
            "name": GUARD, "image": self.image, "args": ["await-volumes"], "volumeMounts": mounts, "securityContext": self.security,
            "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
        });
        prepend(pod, "initContainers", container);
        if store == GUARD {
            prepend(
                pod,
                "volumes",
                json!({"name": GUARD, "persistentVolumeClaim": {"claimName": self.store}}),
            );
        }
        let affinity = object_at(pod, &["affinity", "podAffinity"]);
        let Some(mover) = &self.mover else {
            return prepend(affinity, REQUIRED, beside(DATA_NODE_LABEL, &id));
        };
        // Only a wish, so that no mover keeps the pod from a node. The mover follows a pod that has
        // chosen another node.
        let mut term = json!({"topologyKey": NODE, "labelSelector": {"matchLabels": mover}});
        if store != GUARD {
            term["matchLabelKeys"] = json!([INDEX_LABEL]);
        }
        prepend(
            affinity,
            PREFERRED,
            json!({"weight": 100, "podAffinityTerm": term}),
        );
    }
}

/// Whether only one of two versions of a `StatefulSet` has the template for the stores of its
/// ordinals. Templates cannot be edited.
#[must_use]
pub fn has_other_store(wanted: &Value, live: &Value, workload: &WorkloadKey) -> bool {
    let has_store = |set: &Value| {
        let mut names = items(set, "/spec/volumeClaimTemplates")
            .filter_map(|it| it["metadata"]["name"].as_str());
        names.any(|name| name == object_name(workload))
    };
    has_store(wanted) != has_store(live)
}

/// `wanted` with the guard that the ready pods of `live` have, which may be none; `None` if nothing
/// is to be kept.
///
/// The guard names the operator's image, so without this every operator upgrade would restart the
/// application.
#[must_use]
pub fn with_running_guard(wanted: &Value, live: &Value) -> Option<Value> {
    let pointer = GroupKind::of(wanted).pod_pointer()?;
    let (current, running) = (guard_of(wanted.pointer(pointer)?)?, live.pointer(pointer)?);
    let running = guard_of(running);
    if !has_pods_to_spare(live) || running.is_some_and(|old| old["image"] == current["image"]) {
        return None;
    }
    // Only the pods of an earlier edition can have started without a guard, and they require the
    // mover's node.
    let terms = items(
        wanted.pointer(pointer)?,
        "/affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution",
    );
    let is_tied = terms
        .take(1)
        .any(|term| !term["labelSelector"]["matchLabels"][DATA_NODE_LABEL].is_null());
    if running.is_none() && (is_paused(wanted, pointer) || !is_tied) {
        return None;
    }
    let mut kept = wanted.clone();
    let template = kept.pointer_mut(template(pointer))?;
    if let Some(running) = running {
        let mut containers = template["spec"]["initContainers"]
            .as_array_mut()?
            .iter_mut();
        containers.find(|container| container["name"] == GUARD)?["image"] =
            running["image"].clone();
        return Some(kept);
    }
    let labels = template["metadata"]["labels"].as_object_mut()?;
    let id = labels.remove(DATA_NODE_LABEL)?;
    template["spec"]["affinity"]["podAffinity"][REQUIRED][0] = beside(DATA_LABEL, id.as_str()?);
    let pod = template["spec"].as_object_mut()?;
    for list in ["initContainers", "volumes"] {
        let items = pod.get_mut(list)?.as_array_mut()?;
        items.retain(|item| item["name"] != GUARD);
        if items.is_empty() {
            pod.remove(list);
        }
    }
    Some(kept)
}

fn guard_of(pod: &Value) -> Option<&Value> {
    let mut containers = pod["initContainers"].as_array()?.iter();
    containers.find(|container| container["name"] == GUARD)
}

/// Whether only the mover ties the application to a node that cannot take it. `pods` have the
/// workload's [`DATA_NODE_LABEL`].
#[must_use]
pub fn waits_for_a_node(pods: &[Value]) -> bool {
    let is_application = |pod: &&Value| {
        let has_ended = matches!(
            pod["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
        fields::label(pod, DATA_LABEL).is_none() && !has_ended
    };
    let is_unschedulable = |pod: &Value| {
        let mut conditions = items(pod, "/status/conditions");
        conditions.any(|condition| condition["reason"] == "Unschedulable")
    };
    let mut application = pods.iter().filter(is_application).peekable();
    application.peek().is_some() && application.all(is_unschedulable)
}

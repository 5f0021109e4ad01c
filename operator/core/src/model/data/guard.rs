//! The additions to each pod that mounts a copied claim: an affinity for the node of the volumes, and an init container that waits
//! until the mover has checked them.

use serde_json::{Value, json};

use super::driver::{DATA_LABEL, Site, object_at, object_name, prepend};
use crate::workload::{
    Consistency, GroupKind, PAUSED_ANNOTATION, STORE_VOLUME, has_pods_to_spare, is_paused,
};

/// The label of the mover and of the pods that mount claims, with the workload's id. The first of these pods chooses the node.
pub const DATA_NODE_LABEL: &str = "hanse.dev/data-node";

pub(super) const NODE: &str = "kubernetes.io/hostname";
pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// The name of the init container, and of its volume for the mover's store.
const GUARD: &str = STORE_VOLUME;

/// The term that keeps a pod beside the pods with `label`.
pub(super) fn beside(label: &str, id: &str) -> Value {
    json!({"topologyKey": NODE, "labelSelector": {"matchLabels": {label: id}}})
}

/// The pointer to the pod, or to the template, whose specification is at `pod`.
fn template(pod: &str) -> &str {
    pod.strip_suffix("/spec").unwrap_or_default()
}

/// Adds the guard to the pods of `object`, whose specification is at `pointer`.
pub(super) fn add(object: &mut Value, pointer: &str, site: &Site<'_>, security: &Value) {
    let templates = object["spec"]["volumeClaimTemplates"].as_array();
    let templates = templates.into_iter().flatten();
    let mut claims: Vec<_> = templates
        .map(|claim| claim["metadata"]["name"].clone())
        .collect();
    let Some(template) = object.pointer_mut(template(pointer)) else {
        return;
    };
    let id = site.key.id();
    object_at(template, &["metadata", "labels"])[DATA_NODE_LABEL] = json!(id);
    if site.spec.data.as_ref().map(|data| data.consistency) == Some(Consistency::Paused) {
        object_at(template, &["metadata", "annotations"])[PAUSED_ANNOTATION] = json!("true");
    }
    let pod = object_at(template, &["spec"]);
    for volume in pod["volumes"].as_array().into_iter().flatten() {
        if !volume["persistentVolumeClaim"].is_null() && !claims.contains(&volume["name"]) {
            claims.push(volume["name"].clone());
        }
    }
    let mut mounts = vec![json!({"name": GUARD, "mountPath": "/store", "readOnly": true})];
    for name in claims.iter().filter_map(Value::as_str) {
        mounts
            .push(json!({"name": name, "mountPath": format!("/volumes/{name}"), "readOnly": true}));
    }
    let container = json!({
        "name": GUARD, "image": site.image.image, "args": ["await-volumes"], "volumeMounts": mounts, "securityContext": security,
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
    });
    prepend(pod, "initContainers", container);
    let store =
        json!({"name": GUARD, "persistentVolumeClaim": {"claimName": object_name(site.key)}});
    prepend(pod, "volumes", store);
    let affinity = object_at(pod, &["affinity", "podAffinity"]);
    prepend(affinity, REQUIRED, beside(DATA_NODE_LABEL, &id));
}

/// `wanted` with the guard that the ready pods of `live` have, which may be none; `None` if nothing is to be kept.
///
/// The guard names the operator's image, so without this every operator upgrade would restart the application.
#[must_use]
pub fn with_running_guard(wanted: &Value, live: &Value) -> Option<Value> {
    let pointer = GroupKind::of(wanted).pod_pointer()?;
    let (current, running) = (guard_of(wanted.pointer(pointer)?)?, live.pointer(pointer)?);
    let running = guard_of(running);
    if !has_pods_to_spare(live) || running.is_some_and(|old| old["image"] == current["image"]) {
        return None;
    }
    if running.is_none() && is_paused(wanted, pointer) {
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

/// Whether only the mover ties the application to a node that cannot take it. `pods` have the workload's [`DATA_NODE_LABEL`].
#[must_use]
pub fn waits_for_a_node(pods: &[Value]) -> bool {
    let is_application = |pod: &&Value| {
        let has_ended = matches!(
            pod["status"]["phase"].as_str(),
            Some("Succeeded" | "Failed")
        );
        pod["metadata"]["labels"][DATA_LABEL].is_null() && !has_ended
    };
    let is_unschedulable = |pod: &Value| {
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        conditions.any(|condition| condition["reason"] == "Unschedulable")
    };
    let mut application = pods.iter().filter(is_application).peekable();
    application.peek().is_some() && application.all(is_unschedulable)
}

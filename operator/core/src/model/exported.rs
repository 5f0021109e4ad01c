//! The parts of a live object that belong to its cluster alone, and that a manifest leaves out.

use serde_json::{Map, Value};

use crate::{
    model::fields::items,
    workload::{SERVER_ANNOTATIONS, SERVER_SET, is_in_every_namespace},
};

/// The fields that an API server or a controller sets for one object in one cluster, by version and
/// kind.
const SET: [(&str, &str, &[&str]); 6] = [
    ("v1", "Service", &["/spec/healthCheckNodePort"]),
    ("v1", "PersistentVolumeClaim", &["/spec/volumeName"]),
    ("v1", "PersistentVolume", &["/spec/claimRef"]),
    ("v1", "ServiceAccount", &["/secrets"]),
    (
        "v1",
        "Pod",
        &["/spec/nodeName", "/spec/priority", "/spec/serviceAccount"],
    ),
    ("v1", "Namespace", &["/spec"]),
];

/// The labels and annotations that an API server or a controller sets. An entry that ends with a
/// slash stands for all keys with that prefix.
const MARKS: [&str; 6] = [
    "batch.kubernetes.io/controller-uid",
    "batch.kubernetes.io/job-name",
    "controller-uid",
    "job-name",
    "kubernetes.io/metadata.name",
    "topology.kubernetes.io/",
];

/// The keys by which deployment tools track their objects. A tool that finds its key on an object
/// of Hanse prunes that object, because the tool's files lack it.
const TOOLS: [&str; 5] = [
    "argocd.argoproj.io/instance",
    "argocd.argoproj.io/tracking-id",
    "helm.toolkit.fluxcd.io/",
    "kustomize.toolkit.fluxcd.io/",
    "meta.helm.sh/",
];

/// The first part of the name of the volume with which an API server gives a pod its service
/// account token.
const TOKEN: &str = "kube-api-access-";

/// Why an object is a controller's work, which each host gets from its own controllers; `None` if a
/// user made it.
#[must_use]
pub fn maker(object: &Value) -> Option<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let metadata = &object["metadata"];
    let (kind, name) = (text(&object["kind"]), text(&metadata["name"]));
    let mut owners = items(metadata, "/ownerReferences");
    if let Some(owner) = owners.find(|it| it["controller"] == true) {
        return Some(format!(
            "{} '{}' controls it",
            text(&owner["kind"]),
            text(&owner["name"])
        ));
    }
    if is_in_every_namespace(&kind, &name) {
        return Some("every namespace has its own".to_owned());
    }
    let has = |mark: &str| {
        !metadata["annotations"][mark].is_null() || !metadata["labels"][mark].is_null()
    };
    let is_generated = match kind.as_str() {
        "Event" | "Lease" | "PodMetrics" | "ControllerRevision" | "CiliumEndpoint" => true,
        "Endpoints" | "EndpointSlice" => {
            name == "kubernetes"
                || has("endpoints.kubernetes.io/managed-by")
                || has("endpoints.kubernetes.io/last-change-trigger-time")
        }
        "Service" => name == "kubernetes" && metadata["labels"]["component"] == "apiserver",
        "Secret" => {
            object["type"] == "helm.sh/release.v1"
                || has("kubernetes.io/service-account.uid")
                || has("cert-manager.io/certificate-name")
        }
        "PersistentVolume" => has("pv.kubernetes.io/provisioned-by"),
        _ => false,
    };
    (is_generated && (metadata["uid"].is_string() || kind == "PodMetrics"))
        .then(|| "a controller of its cluster made it".to_owned())
}

/// The names, without their ordinals, of the claims that a `StatefulSet` makes.
pub fn claim_stems(set: &Value) -> impl Iterator<Item = String> {
    let templates = items(set, "/spec/volumeClaimTemplates");
    templates.filter_map(|it| {
        Some(format!(
            "{}-{}",
            it["metadata"]["name"].as_str()?,
            set["metadata"]["name"].as_str()?
        ))
    })
}

/// Whether it is an exported claim with one of these stems.
#[must_use]
pub fn is_claim_of(object: &Value, stems: &[String]) -> bool {
    let name = object["metadata"]["name"]
        .as_str()
        .and_then(|it| it.rsplit_once('-'));
    object["kind"] == "PersistentVolumeClaim"
        && object["metadata"]["uid"].is_string()
        && name.is_some_and(|(stem, ordinal)| {
            ordinal.parse::<u32>().is_ok() && stems.iter().any(|it| it == stem)
        })
}

/// Takes out the fields that belong to one cluster. Returns the names of what was there.
pub fn leave_out(object: &mut Value) -> Vec<String> {
    let mut left = Vec::new();
    let is_exported = object.pointer("/metadata/uid").is_some();
    let has_given_volume = has_given_volume(object);
    for name in SERVER_SET {
        take(object, &format!("/metadata/{name}"), &mut left);
    }
    for name in SERVER_ANNOTATIONS {
        take_marks(object, "/metadata/annotations", name, &mut left);
    }
    for name in TOOLS {
        for place in ["/metadata/labels", "/metadata/annotations"] {
            take_marks(object, place, name, &mut left);
        }
    }
    take(object, "/status", &mut left);
    let kind = [&object["apiVersion"], &object["kind"]].map(|it| it.as_str().unwrap_or_default());
    let kind = kind.join("/");
    if kind == "v1/Service" && object["spec"]["clusterIP"] != "None" {
        take(object, "/spec/clusterIP", &mut left);
        take(object, "/spec/clusterIPs", &mut left);
    }
    if is_exported {
        leave_out_set(object, &kind, &mut left);
    } else if has_given_volume {
        take(object, "/spec/volumeName", &mut left);
    }
    left
}

/// Whether a cluster chose the volume of a claim. The signs outlast a tool that cleans an export of
/// its UID and status.
fn has_given_volume(claim: &Value) -> bool {
    // A provisioner names a volume after the UID of its claim.
    let volume = claim["spec"]["volumeName"].as_str().unwrap_or_default();
    let is_provisioned = volume
        .strip_prefix("pvc-")
        .is_some_and(|uid| uid.split('-').map(str::len).eq([8, 4, 4, 4, 12]));
    let annotations = &claim["metadata"]["annotations"];
    claim["kind"] == "PersistentVolumeClaim"
        && (is_provisioned || !annotations["pv.kubernetes.io/bound-by-controller"].is_null())
}

/// A note for each remaining field that fits only some clusters. Either an author wrote the field,
/// or it is left from a cleaned export.
#[must_use]
pub fn kept(object: &Value) -> Vec<String> {
    const PORT: &str = "that port free";
    let spec = &object["spec"];
    let mut node_ports = items(spec, "/ports").map(|port| &port["nodePort"]);
    let node_port = node_ports
        .find(|number| !is_empty(number))
        .unwrap_or(&Value::Null);
    let fields = [
        ("Service", "ports.nodePort", node_port, PORT),
        (
            "Service",
            "healthCheckNodePort",
            &spec["healthCheckNodePort"],
            PORT,
        ),
        (
            "PersistentVolumeClaim",
            "volumeName",
            &spec["volumeName"],
            "that volume",
        ),
        (
            "PersistentVolume",
            "claimRef.uid",
            &spec["claimRef"]["uid"],
            "a claim with that UID",
        ),
        ("Pod", "nodeName", &spec["nodeName"], "that node"),
    ];
    fields
        .into_iter()
        .filter(|(kind, _, value, _)| object["apiVersion"] == "v1" && object["kind"] == *kind && !is_empty(value))
        .map(|(_, field, value, need)| {
            format!("kept `spec.{field}: {value}`, so every host needs {need}; remove the field if it comes from an export")
        })
        .collect()
}

/// Takes out fields that an author can write too. In an exported object it was the cluster that set
/// them.
fn leave_out_set(object: &mut Value, kind: &str, left: &mut Vec<String>) {
    take(object, "/metadata/finalizers", left);
    for (version, name, fields) in SET {
        if kind == format!("{version}/{name}") {
            fields.iter().for_each(|field| take(object, field, left));
        }
    }
    if kind == "batch/v1/Job" && object["spec"]["manualSelector"] != true {
        take(object, "/spec/selector", left);
    }
    let places = [
        "/metadata/labels",
        "/metadata/annotations",
        "/spec/template/metadata/labels",
    ];
    for place in places {
        MARKS
            .iter()
            .for_each(|name| take_marks(object, place, name, left));
    }
    let ports = object
        .pointer_mut("/spec/ports")
        .and_then(Value::as_array_mut);
    let mut numbers = Vec::new();
    for port in ports.into_iter().flatten().filter(|_| kind == "v1/Service") {
        take(port, "/nodePort", &mut numbers);
    }
    if !numbers.is_empty() {
        left.push("`spec.ports.nodePort`".to_owned());
    }
    if kind == "v1/Pod" {
        leave_out_token(object);
    }
}

/// Takes out the volume with the token, which every pod gets anew.
fn leave_out_token(pod: &mut Value) {
    let is_token = |item: &Value| {
        item["name"]
            .as_str()
            .is_some_and(|it| it.starts_with(TOKEN))
    };
    let drop_tokens = |holder: &mut Value, name: &str| {
        if let Some(items) = holder.get_mut(name).and_then(Value::as_array_mut) {
            items.retain(|item| !is_token(item));
            if items.is_empty() {
                holder
                    .as_object_mut()
                    .into_iter()
                    .for_each(|it| drop(it.remove(name)));
            }
        }
    };
    drop_tokens(&mut pod["spec"], "volumes");
    for name in ["containers", "initContainers"] {
        let containers = pod["spec"].get_mut(name).and_then(Value::as_array_mut);
        let containers = containers.into_iter().flatten();
        containers.for_each(|container| drop_tokens(container, "volumeMounts"));
    }
}

/// Takes out the field at this pointer.
fn take(object: &mut Value, pointer: &str, left: &mut Vec<String>) {
    let (parent, name) = pointer.rsplit_once('/').unwrap_or_default();
    let fields = object.pointer_mut(parent).and_then(Value::as_object_mut);
    if let Some(found) = fields.and_then(|fields| fields.remove(name))
        && !is_empty(&found)
    {
        let name = pointer.trim_start_matches('/').replace('/', ".");
        left.push(format!("`{name}`"));
    }
}

/// Takes out the labels or annotations of this name, or that begin with it.
fn take_marks(object: &mut Value, place: &str, name: &str, left: &mut Vec<String>) {
    let marks = object.pointer_mut(place).and_then(Value::as_object_mut);
    let Some(marks) = marks else { return };
    let is_meant = |mark: &str| mark == name || (name.ends_with('/') && mark.starts_with(name));
    marks.retain(|mark, _| {
        let goes = is_meant(mark) && mark != "kustomize.toolkit.fluxcd.io/prune";
        let name = format!("`{mark}`");
        if goes && !left.contains(&name) {
            left.push(name);
        }
        !goes
    });
    if marks.is_empty()
        && let Some((parent, name)) = place.rsplit_once('/')
        && let Some(fields) = object.pointer_mut(parent).and_then(Value::as_object_mut)
    {
        remove_empty(fields, name);
    }
}

/// Removes the field `name` if it has no content.
pub fn remove_empty(fields: &mut Map<String, Value>, name: &str) {
    if fields.get(name).is_some_and(is_empty) {
        fields.remove(name);
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The part of a live object that an export keeps.
    fn exported(mut object: Value) -> Value {
        object["metadata"]["uid"] = json!("1-2");
        leave_out(&mut object);
        object
    }

    #[test]
    fn a_job_loses_the_selector_that_was_made_for_it_and_keeps_its_own() {
        let job = |own: bool| {
            let label = json!({"controller-uid": "1-2", "app": "x"});
            exported(json!({
                "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x", "labels": {"job-name": "x"}},
                "spec": {
                    "manualSelector": own, "selector": {"matchLabels": {"controller-uid": "1-2"}},
                    "template": {"metadata": {"labels": label}},
                },
            }))
        };
        assert_eq!(
            job(false),
            json!({
                "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x"},
                "spec": {"manualSelector": false, "template": {"metadata": {"labels": {"app": "x"}}}},
            })
        );
        assert!(job(true)["spec"]["selector"].is_object());
    }

    #[test]
    fn a_pod_loses_its_node_and_its_token() {
        let mount = |name: &str| json!({"name": name, "mountPath": "/x"});
        let pod = exported(json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x", "labels": {"topology.kubernetes.io/zone": "a"}},
            "spec": {
                "nodeName": "node-1", "priority": 0, "volumes": [{"name": "kube-api-access-x1"}, {"name": "data"}],
                "containers": [
                    {"name": "a", "volumeMounts": [mount("kube-api-access-x1"), mount("data")]},
                    {"name": "b", "volumeMounts": [mount("kube-api-access-x1")]},
                ],
            },
        }));
        assert_eq!(
            pod,
            json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"},
                "spec": {
                    "volumes": [{"name": "data"}],
                    "containers": [{"name": "a", "volumeMounts": [mount("data")]}, {"name": "b"}],
                },
            })
        );
    }

    #[test]
    fn a_claim_loses_its_volume_only_if_a_cluster_has_given_it() {
        let claim = || {
            json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": {"name": "x", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}, "spec": {"volumeName": "pv-1"},
            })
        };
        let given = exported(claim());
        assert_eq!(given["spec"], json!({}));
        assert_eq!(given["metadata"], json!({"name": "x"}));
        let mut written = claim();
        leave_out(&mut written);
        assert_eq!(written["spec"], claim()["spec"]);
    }

    #[test]
    fn the_marks_of_tools_that_delete_what_their_files_lack_are_left_out() {
        let mut written = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {
                "name": "x", "labels": {"app": "x", "kustomize.toolkit.fluxcd.io/name": "shop"},
                "annotations": {"argocd.argoproj.io/tracking-id": "shop:/ConfigMap:shop/x"},
            },
        });
        let left = leave_out(&mut written);
        assert_eq!(
            written["metadata"],
            json!({"name": "x", "labels": {"app": "x"}})
        );
        assert_eq!(
            left,
            [
                "`argocd.argoproj.io/tracking-id`",
                "`kustomize.toolkit.fluxcd.io/name`"
            ]
        );
    }

    #[test]
    fn a_cleaned_export_loses_a_volume_that_its_cluster_chose() {
        let bound = json!({"pv.kubernetes.io/bound-by-controller": "yes"});
        for (annotations, volume) in [
            (bound, "pv-1"),
            (json!({}), "pvc-4a83a18e-c70c-41e8-a27f-000d3af4a99e"),
        ] {
            let mut claim = json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": {"name": "x", "annotations": annotations}, "spec": {"volumeName": volume},
            });
            let left = leave_out(&mut claim);
            assert_eq!(claim["spec"], json!({}));
            assert_eq!(left.last().unwrap(), "`spec.volumeName`");
        }
    }

    #[test]
    fn a_port_or_a_volume_that_an_author_may_have_chosen_is_kept_with_a_note() {
        let notes = |kind: &str, spec: Value| {
            let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "x"}});
            object["spec"] = spec;
            leave_out(&mut object);
            kept(&object)
        };
        assert_eq!(
            notes(
                "Service",
                json!({"ports": [{"port": 80}, {"port": 81, "nodePort": 31088}]})
            ),
            [
                "kept `spec.ports.nodePort: 31088`, so every host needs that port free; remove the field if it comes from an export"
            ]
        );
        assert_eq!(
            notes("PersistentVolumeClaim", json!({"volumeName": "nfs"})),
            [
                "kept `spec.volumeName: \"nfs\"`, so every host needs that volume; remove the field if it comes from an export"
            ]
        );
        assert_eq!(notes("Service", json!({"ports": [{"port": 80}]})), [""; 0]);
    }
}

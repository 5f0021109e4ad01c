//! Turns a live object into a manifest, without the fields that its cluster has added.

use serde_json::Value;

use super::{RELEASED_ANNOTATION, discarded::DISCARDED_ANNOTATION};
use crate::{
    data::make_portable,
    exported::{leave_out, remove_empty},
    model::fields::items,
    workload::GroupKind,
};

/// The labels that a host adds to the objects of a source.
const OWN_LABELS: [&str; 4] = [
    "hanse.dev/owner",
    "hanse.dev/workload",
    "hanse.dev/workload-name",
    "hanse.dev/workload-namespace",
];

/// The fields of `spec` that an API server or a provider's webhook sets for its own cluster. They
/// then have no manager.
const DEFAULTED_FIELDS: [&str; 5] = [
    "ingressClassName",
    "ipFamilies",
    "ipFamilyPolicy",
    "loadBalancerClass",
    "storageClassName",
];

/// The prefixes of the annotations in which a provider's controllers keep the state of their load
/// balancers.
const STATUS_ANNOTATIONS: [&str; 8] = [
    "cloud.google.com/neg-status",
    "field.cattle.io/publicEndpoints",
    "ingress.kubernetes.io/backends",
    "ingress.kubernetes.io/forwarding-rule",
    "ingress.kubernetes.io/https-",
    "ingress.kubernetes.io/target-proxy",
    "ingress.kubernetes.io/url-map",
    "metallb.io/ip-allocated-from-pool",
];

pub(super) fn manifest_of(live: &Value) -> Value {
    let mut manifest = live.clone();
    if GroupKind::of(live).is_database() {
        make_portable(&mut manifest);
    }
    leave_out(&mut manifest);
    if let Some(spec) = manifest.get_mut("spec").and_then(Value::as_object_mut) {
        for field in DEFAULTED_FIELDS {
            let mut managers = items(live, "/metadata/managedFields");
            if managers.all(|entry| entry["fieldsV1"]["f:spec"][format!("f:{field}")].is_null()) {
                spec.remove(field);
            }
        }
    }
    if let Some(metadata) = manifest["metadata"].as_object_mut() {
        metadata.remove("namespace");
        metadata.remove("ownerReferences");
        if let Some(labels) = metadata.get_mut("labels").and_then(Value::as_object_mut) {
            labels.retain(|label, _| !OWN_LABELS.contains(&label.as_str()));
        }
        if let Some(annotations) = metadata
            .get_mut("annotations")
            .and_then(Value::as_object_mut)
        {
            annotations.remove(RELEASED_ANNOTATION);
            annotations.remove(DISCARDED_ANNOTATION);
            annotations.retain(|name, _| {
                STATUS_ANNOTATIONS
                    .iter()
                    .all(|prefix| !name.starts_with(prefix))
            });
        }
        remove_empty(metadata, "labels");
        remove_empty(metadata, "annotations");
    }
    manifest
}

//! Makes the copy of a workload look as if a user had applied it. Pure.
//!
//! `kubectl apply` removes only the fields in its last-applied annotation, and a server-side apply
//! only the fields of its own manager. The write that changes a field makes the operator its
//! manager, so a second write hands `spec` over.

use hanse_crds::{FederatedWorkload, names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::gitops;

/// The field manager of that second write, and of kubectl's annotation.
pub(super) const CLIENT_SIDE_MANAGER: &str = "kubectl-client-side-apply";

/// The default field manager of `kubectl apply --server-side`.
const SERVER_SIDE_MANAGER: &str = "kubectl";

/// Annotation on a copy: the `metadata.generation` whose `spec` was handed over.
const HANDED_OVER: &str = "hanse.dev/handed-over";

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// All annotations together hold 256 KiB.
const MAX_LAST_APPLIED_BYTES: usize = 250 * 1024;

const SPEC: &str = "f:spec";

pub(super) fn is_handed_over(copy: &FederatedWorkload) -> bool {
    copy.annotations().get(HANDED_OVER) == Some(&mark(copy))
}

/// A controller may adopt a copy without a change of its `spec`, and so of its generation.
fn mark(copy: &FederatedWorkload) -> String {
    let suffix = if gitops::is_enabled(copy) {
        ":gitops"
    } else {
        ""
    };
    format!("{}{suffix}", gitops::generation(copy))
}

/// The merge patch that hands over the `spec` of `copy`, which was read with its `managedFields`.
pub(super) fn hand_over(copy: &FederatedWorkload) -> Value {
    let mut metadata = json!({"resourceVersion": copy.resource_version(), "annotations": {HANDED_OVER: mark(copy)}});
    let mut entries = copy.managed_fields().to_vec();
    let mut own = entries
        .iter_mut()
        .filter(|entry| entry.manager.as_deref() == Some(names::FIELD_MANAGER));
    if let Some(spec) =
        own.find_map(|entry| entry.fields_v1.as_mut()?.0.as_object_mut()?.remove(SPEC))
    {
        give(&mut entries, spec);
        metadata["annotations"][LAST_APPLIED] = json!(last_applied(copy));
    }
    give_to_gitops(&mut entries);
    if entries != copy.managed_fields() {
        metadata["managedFields"] = json!(entries);
    }
    json!({"metadata": metadata})
}

/// Gives the fields of `spec` to the manager that has applied the workload here before, or else to
/// kubectl.
fn give(entries: &mut Vec<ManagedFieldsEntry>, spec: Value) {
    let appliers = entries
        .iter_mut()
        .filter(|entry| entry.operation.as_deref() == Some("Apply") && entry.subresource.is_none());
    match appliers
        .filter_map(|entry| entry.fields_v1.as_mut())
        .max_by_key(|fields| fields.0.get(SPEC).is_some())
    {
        Some(FieldsV1(fields)) => unite(&mut fields[SPEC], spec),
        None => entries.push(ManagedFieldsEntry {
            manager: Some(SERVER_SIDE_MANAGER.to_owned()),
            operation: Some("Apply".to_owned()),
            api_version: Some(names::API_VERSION.to_owned()),
            fields_type: Some("FieldsV1".to_owned()),
            fields_v1: Some(FieldsV1(json!({SPEC: spec}))),
            ..ManagedFieldsEntry::default()
        }),
    }
}

/// Moves kubectl's fields of `spec` to the manager that applies the `GitOps` annotation. Its
/// commits could not remove a field that kubectl shares.
fn give_to_gitops(entries: &mut [ManagedFieldsEntry]) {
    let annotation = format!("f:{}", names::GITOPS_ANNOTATION);
    let mut kubectl = None;
    let mut controller = None;
    for entry in entries
        .iter_mut()
        .filter(|entry| entry.operation.as_deref() == Some("Apply"))
    {
        let Some(FieldsV1(fields)) = &mut entry.fields_v1 else {
            continue;
        };
        if fields["f:metadata"]["f:annotations"]
            .get(&annotation)
            .is_some()
        {
            controller = Some(fields);
        } else if entry.manager.as_deref() == Some(SERVER_SIDE_MANAGER) {
            kubectl = fields.as_object_mut();
        }
    }
    if let Some(controller) = controller
        && let Some(spec) = kubectl.and_then(|fields| fields.remove(SPEC))
    {
        unite(&mut controller[SPEC], spec);
    }
}

fn unite(fields: &mut Value, more: Value) {
    match more {
        Value::Object(more) if fields.is_object() => more
            .into_iter()
            .for_each(|(name, below)| unite(&mut fields[name], below)),
        more => *fields = more,
    }
}

/// kubectl's annotation with the current `spec`; `None` if it does not fit.
fn last_applied(copy: &FederatedWorkload) -> Option<String> {
    let before: Option<Value> = copy
        .annotations()
        .get(LAST_APPLIED)
        .and_then(|text| serde_json::from_str(text).ok());
    let metadata = before.and_then(|applied| applied.get("metadata").cloned());
    let metadata = metadata.unwrap_or_else(
        || json!({"name": copy.name_any(), "namespace": copy.namespace(), "annotations": {}}),
    );
    let applied = json!({"apiVersion": names::API_VERSION, "kind": "FederatedWorkload", "metadata": metadata, "spec": copy.spec});
    Some(applied.to_string()).filter(|text| text.len() <= MAX_LAST_APPLIED_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_that_adopts_an_unchanged_copy_becomes_the_only_manager_of_its_spec() {
        let annotation = json!({"f:annotations": {"f:hanse.dev/gitops": {}}});
        let copy = json!({"spec": {"manifests": []}, "metadata": {
            "generation": 1,
            "annotations": {HANDED_OVER: "1", names::GITOPS_ANNOTATION: "true"},
            "managedFields": [
                {"manager": "kubectl", "operation": "Apply", "fieldsV1": {SPEC: {"f:suspend": {}}}},
                {"manager": "argocd", "operation": "Apply", "fieldsV1": {"f:metadata": annotation, SPEC: {"f:manifests": {}}}},
            ],
        }});
        let copy: FederatedWorkload = serde_json::from_value(copy).unwrap();
        assert!(!is_handed_over(&copy));
        let managers = &hand_over(&copy)["metadata"]["managedFields"];
        assert_eq!(managers[0]["fieldsV1"], json!({}));
        assert_eq!(
            managers[1]["fieldsV1"][SPEC],
            json!({"f:manifests": {}, "f:suspend": {}})
        );
    }
}

//! The objects that a pod, or a template of pods, cannot start without.

use std::collections::BTreeSet;

use crate::{
    json::Json,
    workload::{GroupKind, ManifestId},
};

/// The `ConfigMap`s, Secrets, claims, accounts and priority classes that `object` names, at any
/// depth: custom kinds use the same fields.
#[must_use]
pub fn references(object: &Json) -> BTreeSet<ManifestId> {
    let mut found = BTreeSet::new();
    let mut unvisited = vec![object];
    while let Some(value) = unvisited.pop() {
        unvisited.extend(value.parts());
        for (field, reference) in value.as_object().into_iter().flatten() {
            let Some(group_kind) = referenced_kind(field) else {
                continue;
            };
            let items = reference
                .as_array()
                .unwrap_or_else(|| std::slice::from_ref(reference));
            for name in items
                .iter()
                .filter_map(|it| it.get("name").unwrap_or(it).as_str())
            {
                found.insert(ManifestId {
                    group_kind: group_kind.clone(),
                    name: name.to_owned(),
                });
            }
        }
    }
    found
}

fn referenced_kind(field: &str) -> Option<GroupKind> {
    let (group, kind) = match field {
        "configMap" | "configMapRef" | "configMapKeyRef" => ("", "ConfigMap"),
        "secret" | "secretName" | "secretRef" | "secretKeyRef" | "imagePullSecrets" => {
            ("", "Secret")
        }
        "claimName" => ("", "PersistentVolumeClaim"),
        "serviceAccountName" | "serviceAccount" => ("", "ServiceAccount"),
        "priorityClassName" => ("scheduling.k8s.io", "PriorityClass"),
        _ => return None,
    };
    Some(GroupKind {
        group: group.to_owned(),
        kind: kind.to_owned(),
    })
}

//! The labels and annotations ("marks") that show for which workload an object in this cluster was
//! applied. Pure.
//!
//! The annotation carries the whole key and identifies the workload of the object. The label
//! carries a short id, because a label's value holds 63 characters and a name may have 253. Three
//! more labels are for people to select by.

use std::collections::BTreeMap;

use hanse_core::id::{Epoch, WorkloadKey};
use hanse_crds::names;
use kube::core::ObjectMeta;

/// The keys of all labels that Hanse adds.
pub(crate) const LABELS: [&str; 4] = [
    names::WORKLOAD_LABEL,
    names::OWNER_LABEL,
    names::WORKLOAD_NAMESPACE_LABEL,
    names::WORKLOAD_NAME_LABEL,
];

/// The keys of all annotations that Hanse adds.
pub(crate) const ANNOTATIONS: [&str; 5] = [
    names::MANIFEST_ANNOTATION,
    names::PULL_SECRETS_ANNOTATION,
    names::WORKLOAD_ANNOTATION,
    names::EPOCH_ANNOTATION,
    names::ADOPTED_ANNOTATION,
];

/// The labels and annotations that Hanse adds to an object applied for `key` at `epoch`.
pub(crate) struct Marks {
    pub(crate) labels: BTreeMap<&'static str, String>,
    pub(crate) annotations: [(&'static str, String); 2],
}

impl Marks {
    pub(crate) fn of(key: &WorkloadKey, epoch: Epoch) -> Self {
        Self {
            labels: labels(key),
            annotations: [
                (names::WORKLOAD_ANNOTATION, key.to_string()),
                (names::EPOCH_ANNOTATION, epoch.to_string()),
            ],
        }
    }
}

/// The labels of an object applied for `key`.
pub(crate) fn labels(key: &WorkloadKey) -> BTreeMap<&'static str, String> {
    BTreeMap::from([
        (names::WORKLOAD_LABEL, key.id()),
        (names::OWNER_LABEL, key.owner.to_string()),
        (names::WORKLOAD_NAMESPACE_LABEL, key.namespace.to_string()),
        (names::WORKLOAD_NAME_LABEL, name_as_label(key)),
    ])
}

/// A workload's name as the value of a label: at most 63 characters, the last one alphanumeric.
pub(crate) fn name_as_label(key: &WorkloadKey) -> String {
    let cut: String = key.name.as_str().chars().take(63).collect();
    cut.trim_end_matches(['.', '-']).to_owned()
}

/// The workload an object was applied for; `None` if Hanse did not apply it.
pub(crate) fn workload_of(metadata: &ObjectMeta) -> Option<WorkloadKey> {
    let key: WorkloadKey = metadata
        .annotations
        .as_ref()?
        .get(names::WORKLOAD_ANNOTATION)?
        .parse()
        .ok()?;
    // The annotation alone is no proof: a copy of the object under another name keeps its
    // annotations. An object without the label is no longer managed by Hanse.
    let label = metadata.labels.as_ref()?.get(names::WORKLOAD_LABEL)?;
    (*label == key.id()).then_some(key)
}

/// Returns the workload that observes this object in its source. Such an object has Hanse's labels
/// and no annotation.
pub(crate) fn observer_of(metadata: &ObjectMeta) -> Option<WorkloadKey> {
    let label = |name: &str| metadata.labels.as_ref()?.get(name);
    let key = WorkloadKey {
        owner: label(names::OWNER_LABEL)?.parse().ok()?,
        namespace: label(names::WORKLOAD_NAMESPACE_LABEL)?.parse().ok()?,
        name: label(names::WORKLOAD_NAME_LABEL)?.parse().ok()?,
    };
    let is_marked = *label(names::WORKLOAD_LABEL)? == key.id() && !names::is_stand_in(metadata);
    is_marked.then_some(key)
}

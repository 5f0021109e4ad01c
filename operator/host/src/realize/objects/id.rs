//! The identity of an object of this cluster.

use std::fmt;

use hanse_core::{
    fields,
    workload::{GroupKind, Manifest, ManifestId},
};
use serde::{Deserialize, Serialize};

/// The identity of an object in this cluster. The API version is not part of the identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ObjectId {
    /// Empty for the core group.
    pub(crate) group: String,
    pub(crate) kind: String,
    /// Empty for cluster-scoped objects.
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl ObjectId {
    /// The id of a manifest in `namespace`.
    pub(crate) fn of(manifest: &Manifest, namespace: &str) -> Self {
        let GroupKind { group, kind } = manifest.group_kind();
        Self {
            group,
            kind,
            namespace: namespace.to_owned(),
            name: manifest.name.clone(),
        }
    }

    /// The id of a JSON object in `namespace`.
    pub(crate) fn of_object(namespace: &str, object: &serde_json::Value) -> Self {
        let GroupKind { group, kind } = GroupKind::of(object);
        let name = fields::name(object);
        Self::named(namespace, (&group, &kind), name)
    }

    pub(crate) fn named(namespace: &str, (group, kind): (&str, &str), name: &str) -> Self {
        Self {
            group: group.to_owned(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The id of this object's manifest.
    pub(crate) fn manifest(&self) -> ManifestId {
        ManifestId {
            group_kind: self.group_kind(),
            name: self.name.clone(),
        }
    }

    pub(crate) fn group_kind(&self) -> GroupKind {
        GroupKind {
            group: self.group.clone(),
            kind: self.kind.clone(),
        }
    }

    /// Whether the object has this API group and kind.
    pub(crate) fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}'", self.kind, self.name)
    }
}

//! The cluster-scoped objects that an application needs in each member, and the names that a
//! cluster has for its classes.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde_json::{Value, json};

use crate::{
    json::Json,
    model::fields::{self, text},
    workload::{GroupKind, ManifestId, WorkloadSpec},
};

/// Annotation on a manifest: the cluster-scoped objects of its release, as `KIND.GROUP/NAME` with
/// commas.
pub const REQUIRES_ANNOTATION: &str = "hanse.dev/requires";

/// Annotation on a `StorageClass` or an `IngressClass`: the names of other clusters' classes that
/// it replaces, with commas.
pub const ALIASES_ANNOTATION: &str = "hanse.dev/aliases";

/// Each field that names a class, with the group and the kind of that class.
const CLASS_FIELDS: [(&str, &str, &str); 5] = [
    ("storageClass", "storage.k8s.io", "StorageClass"),
    ("storageClassName", "storage.k8s.io", "StorageClass"),
    ("ingressClassName", "networking.k8s.io", "IngressClass"),
    ("priorityClassName", "scheduling.k8s.io", "PriorityClass"),
    ("runtimeClassName", "node.k8s.io", "RuntimeClass"),
];

/// A cluster-scoped object that a member must have.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Prerequisite {
    /// The object.
    pub id: ManifestId,
}

impl Prerequisite {
    fn new(group: &str, kind: &str, name: &str) -> Self {
        let (group, kind) = (group.to_owned(), kind.to_owned());
        let id = ManifestId {
            group_kind: GroupKind { group, kind },
            name: name.to_owned(),
        };
        Self { id }
    }

    /// Whether a class of another name can replace it.
    #[must_use]
    pub fn may_have_alias(&self) -> bool {
        ["StorageClass", "IngressClass"].contains(&self.id.group_kind.kind.as_str())
    }

    /// The remedy in a cluster that lacks it.
    #[must_use]
    pub fn remedy(&self) -> String {
        let (kind, name) = (self.id.group_kind.kind.to_lowercase(), &self.id.name);
        if self.may_have_alias() {
            return format!("`kubectl annotate {kind} OWN_CLASS {ALIASES_ANNOTATION}={name}`");
        }
        format!("create {self}")
    }
}

impl fmt::Display for Prerequisite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}'", self.id.group_kind.kind, self.id.name)
    }
}

impl WorkloadSpec {
    /// The classes and the cluster roles that its manifests name, and the cluster-scoped objects of
    /// its release.
    #[must_use]
    pub fn prerequisites(&self) -> BTreeSet<Prerequisite> {
        let mut found = BTreeSet::new();
        for manifest in &self.manifests {
            let object = manifest.object();
            let required = object["metadata"]["annotations"][REQUIRES_ANNOTATION].as_str();
            let ids = required.into_iter().flat_map(|list| list.split(','));
            found.extend(ids.filter_map(|id| {
                Some(Prerequisite {
                    id: id.parse().ok()?,
                })
            }));
            if let Some(role) = object["roleRef"]["name"]
                .as_str()
                .filter(|_| object["roleRef"]["kind"] == "ClusterRole")
            {
                found.insert(Prerequisite::new(
                    "rbac.authorization.k8s.io",
                    "ClusterRole",
                    role,
                ));
            }
            let mut unvisited: Vec<&Json> = vec![&object["spec"]];
            while let Some(value) = unvisited.pop() {
                unvisited.extend(value.parts());
                for (field, group, kind) in CLASS_FIELDS {
                    let name = value[field].as_str().filter(|name| !name.is_empty());
                    found.extend(name.map(|name| Prerequisite::new(group, kind, name)));
                }
            }
        }
        found.retain(|needed| {
            self.manifests
                .iter()
                .all(|manifest| manifest.id() != needed.id)
        });
        found
    }
}

/// The name that this cluster has for each class, by the class's kind and by its name in a
/// manifest.
#[derive(Debug, Default)]
pub struct Classes(BTreeMap<(String, String), String>);

impl Classes {
    /// Adds a class of this cluster. A class's own name wins over the alias of another class.
    pub fn add(&mut self, kind: &str, class: &Value) {
        let name = text(class, "/metadata/name");
        let aliases = fields::annotation(class, ALIASES_ANNOTATION);
        for alias in aliases.into_iter().flat_map(|list| list.split(',')) {
            let entry = self.0.entry((kind.to_owned(), alias.trim().to_owned()));
            entry.or_insert_with(|| name.to_owned());
        }
        self.0
            .insert((kind.to_owned(), name.to_owned()), name.to_owned());
    }

    /// Whether this cluster has the class, under any name.
    #[must_use]
    pub fn has(&self, class: &Prerequisite) -> bool {
        self.0
            .contains_key(&(class.id.group_kind.kind.clone(), class.id.name.clone()))
    }

    /// Puts this cluster's names into the `spec` of an object.
    pub fn rename(&self, spec: &mut Value) {
        match spec {
            Value::Array(items) => items.iter_mut().for_each(|item| self.rename(item)),
            Value::Object(fields) => {
                for (field, value) in fields {
                    let kind = CLASS_FIELDS.iter().find(|(name, ..)| name == field);
                    let key = kind
                        .zip(value.as_str())
                        .map(|((.., kind), name)| ((*kind).to_owned(), name.to_owned()));
                    match key.and_then(|key| self.0.get(&key)) {
                        Some(own) => *value = json!(own),
                        None => self.rename(value),
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
}

//! The Secret values of a specification, and the placeholders that stand for them in the ledger.
//!
//! Each value becomes `hanse.dev/sealed:PATH`, and all values travel in one ciphertext. A user who
//! edits a copy can leave a placeholder, replace it or delete it. The operator encrypts and
//! decrypts the values.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Manifest, Override, WorkloadSpec, rollout::revisions::Kept};
use crate::{id::Digest, json::Json};

/// The annotation of a `ConfigMap` whose values are sealed too: `"true"`.
pub const SEAL_ANNOTATION: &str = "hanse.dev/seal";

/// The annotation of a manifest that stands for an item of `spec.references`: the member whose
/// object it was read from.
pub const REFERENCE_ANNOTATION: &str = "hanse.dev/reference";

const PLACEHOLDER: &str = "hanse.dev/sealed:";

/// The places of values in an object. kubectl keeps a copy of them in its annotation.
const VALUE_POINTERS: [&str; 4] = [
    "/data",
    "/stringData",
    "/binaryData",
    "/metadata/annotations/kubectl.kubernetes.io~1last-applied-configuration",
];

/// The encrypted [`Values`] of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed {
    /// The circle whose key opens them.
    pub circle: Digest,
    /// A file of age, in Base64.
    pub ciphertext: String,
}

impl Sealed {
    /// For a question, which needs no values.
    pub const WITHHELD: Self = Self {
        circle: Digest([0; 32]),
        ciphertext: String::new(),
    };
}

/// Secret values by path. `Debug` shows the paths only.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Values(pub BTreeMap<String, Value>);

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// A placeholder without a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is a placeholder, and this cluster has no sealed value for it: write the value")]
pub struct MissingValue(String);

impl Manifest {
    /// The manifest that stands for a reference until its object is read.
    #[must_use]
    pub fn reference_to(kind: &str, name: &str) -> Value {
        json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "annotations": {REFERENCE_ANNOTATION: ""}}})
    }

    /// The member that a reference was read from, empty before that; `None` for other manifests.
    #[must_use]
    pub fn reference_source(&self) -> Option<&str> {
        let can_refer =
            self.api_version == "v1" && ["Secret", "ConfigMap"].contains(&self.kind.as_str());
        can_refer.then(|| self.annotation(REFERENCE_ANNOTATION))?
    }

    pub(super) fn is_secret(&self) -> bool {
        self.api_version == "v1"
            && (self.kind == "Secret"
                || self.kind == "ConfigMap"
                    && (self.annotation(SEAL_ANNOTATION) == Some("true")
                        || self.reference_source().is_some()))
    }
}

impl WorkloadSpec {
    /// Whether it is sealed: it has an object with secret values, or followers, whose password is
    /// derived from the circle's key.
    #[must_use]
    pub fn has_secrets(&self) -> bool {
        let mut earlier = self
            .earlier()
            .iter()
            .flat_map(|revision| &revision.manifests);
        self.data.is_some()
            || self.manifests.iter().any(Manifest::is_secret)
            || earlier.any(|kept| matches!(kept, Kept::Own(manifest) if manifest.is_secret()))
    }

    /// Whether it has values that are not sealed.
    #[must_use]
    pub fn has_clear_values(&self) -> bool {
        let mut found = false;
        if self.sealed.is_none() && self.has_secrets() {
            self.clone().visit_values(&mut |_, _| found = true);
        }
        found
    }

    /// Replaces each value by its placeholder, and returns the values. A placeholder stands for its
    /// value in `stored`.
    pub fn take_values(&mut self, stored: &Values) -> Result<Values, MissingValue> {
        self.put_values(stored)?;
        let mut values = Values::default();
        self.visit_values(&mut |path, value| {
            values.0.insert(
                path.to_owned(),
                std::mem::replace(value, format!("{PLACEHOLDER}{path}").into()),
            );
        });
        Ok(values)
    }

    /// Replaces each placeholder by its value.
    pub fn put_values(&mut self, values: &Values) -> Result<(), MissingValue> {
        let mut outcome = Ok(());
        self.visit_values(&mut |path, value| {
            if let Some(name) = value.as_str().and_then(|it| it.strip_prefix(PLACEHOLDER)) {
                match values.0.get(name) {
                    Some(found) => value.clone_from(found),
                    None => outcome = Err(MissingValue(path.to_owned())),
                }
            }
        });
        outcome
    }

    /// Whether each of its values is a placeholder of `stored`, so that the ciphertext of `stored`
    /// has all its values.
    #[must_use]
    pub fn has_only_placeholders_of(&self, stored: &Self) -> bool {
        let mut known = Values::default();
        stored.clone().visit_values(&mut |_, value| {
            if let Some(name) = value.as_str().and_then(|it| it.strip_prefix(PLACEHOLDER)) {
                known.0.insert(name.to_owned(), Value::Null);
            }
        });
        let mut has_only = true;
        self.clone().visit_values(&mut |_, value| {
            let name = value.as_str().and_then(|it| it.strip_prefix(PLACEHOLDER));
            has_only &= name.is_some_and(|name| known.0.contains_key(name));
        });
        has_only
    }

    /// Replaces each value by `{}`, which every type of Secret accepts in a dry run.
    pub fn withhold_values(&mut self) {
        self.visit_values(&mut |path, value| {
            *value = if path.contains("/stringData/") {
                "{}"
            } else {
                "e30="
            }
            .into();
        });
        self.sealed = Some(Sealed::WITHHELD.into());
    }

    /// Takes out the ciphertext and the content of references: users write neither.
    pub(super) fn strip_sealing(&mut self) {
        self.sealed = None;
        for manifest in self
            .manifests
            .iter_mut()
            .filter(|it| it.reference_source().is_some())
        {
            if let Ok(bare) = Manifest::reference_to(&manifest.kind, &manifest.name).try_into() {
                *manifest = bare;
            }
        }
    }

    fn visit_values(&mut self, visit: &mut Visitor<'_>) {
        for manifest in &mut self.manifests {
            visit_manifest(manifest, "", visit);
        }
        let manifests: Vec<_> = self.manifests.iter().collect();
        visit_overrides(&mut self.overrides, &manifests, "", visit);
        for revision in self.revisions.iter_mut().flat_map(|all| &mut all.earlier) {
            let prefix = format!("revisions/{}/", revision.number);
            for kept in &mut revision.manifests {
                if let Kept::Own(manifest) = kept {
                    visit_manifest(manifest, &prefix, visit);
                }
            }
            let kept = revision.manifests.iter();
            let manifests: Vec<_> = kept
                .filter_map(|kept| kept.resolve(&self.manifests))
                .collect();
            visit_overrides(&mut revision.overrides, &manifests, &prefix, visit);
        }
    }
}

fn visit_manifest(manifest: &mut Manifest, prefix: &str, visit: &mut Visitor<'_>) {
    if !manifest.is_secret() {
        return;
    }
    let mut object = Value::from(manifest.object());
    visit_part(
        &mut object,
        "",
        &format!("{prefix}{}", manifest.id()),
        visit,
    );
    // Its kind and name are as before.
    if let Ok(changed) = object.try_into() {
        *manifest = changed;
    }
}

/// Visits the overrides that are for a secret object among `manifests`.
fn visit_overrides(
    overrides: &mut [Override],
    manifests: &[&Manifest],
    prefix: &str,
    visit: &mut Visitor<'_>,
) {
    for (number, change) in overrides.iter_mut().enumerate() {
        let mut manifests = manifests.iter();
        if manifests.any(|manifest| manifest.is_secret() && change.targets(manifest)) {
            visit_override(change, &format!("{prefix}overrides/{number}"), visit);
        }
    }
}

/// Gets the path of a value, and the value.
type Visitor<'a> = dyn FnMut(&str, &mut Value) + 'a;

fn visit_override(change: &mut Override, name: &str, visit: &mut Visitor<'_>) {
    if let Some(merge) = &mut change.merge {
        let mut object = Value::from(&*merge);
        visit_part(&mut object, "", name, visit);
        *merge = object.into();
    }
    let mut patch = Value::from(&Json::from(change.patch.clone()));
    for (number, operation) in patch.as_array_mut().into_iter().flatten().enumerate() {
        let pointer = operation["path"].as_str().unwrap_or_default().to_owned();
        if let Some(value) = operation.get_mut("value") {
            visit_part(value, &pointer, &format!("{name}/{number}"), visit);
        }
    }
    // Only the values of its operations have changed.
    if let Ok(changed) = Json::from(patch).try_into() {
        change.patch = changed;
    }
}

/// Visits the values in `part`, which is at `pointer` of its object. An empty value stays: another
/// controller may fill it.
fn visit_part(part: &mut Value, pointer: &str, name: &str, visit: &mut Visitor<'_>) {
    if let Value::Object(fields) = part {
        for (key, field) in fields {
            visit_part(
                field,
                &format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1")),
                name,
                visit,
            );
        }
    } else if !part.is_null()
        && part != ""
        && VALUE_POINTERS.iter().any(|it| pointer.starts_with(it))
    {
        visit(&format!("{name}{pointer}"), part);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn spec() -> WorkloadSpec {
        let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": "mark-1"});
        let manifests = vec![
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login", "annotations": annotations}, "data": {"a": "mark-2", "ca": ""}, "stringData": {"b": "mark-3"}}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "closed", "annotations": {SEAL_ANNOTATION: "true"}}, "data": {"a": "mark-4"}}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "open"}, "data": {"a": "public"}}),
        ];
        let mut spec = WorkloadSpec::new(
            manifests,
            PlacementRules::new(Mode::Divided),
            &"shop".parse().unwrap(),
        )
        .unwrap();
        let patch = json!([{"op": "replace", "path": "/data/a", "value": "mark-5"}]);
        let change = json!({"manifests": {"kind": "Secret"}, "merge": {"stringData": {"b": "mark-6"}}, "patch": patch});
        spec.overrides.push(serde_json::from_value(change).unwrap());
        spec
    }

    #[test]
    fn every_value_leaves_the_specification_and_comes_back() {
        let mut sealed = spec();
        let values = sealed.take_values(&Values::default()).unwrap();
        assert_eq!(values.0.len(), 6);
        assert!(!format!("{}{values:?}", sealed.canonical()).contains("mark-"));
        assert!(sealed.canonical().contains("public"));
        sealed.check(&"shop".parse().unwrap()).unwrap();
        sealed.put_values(&values).unwrap();
        assert_eq!(sealed, spec());
    }

    #[test]
    fn a_stored_ciphertext_serves_only_its_own_placeholders() {
        let mut stored = spec();
        stored.take_values(&Values::default()).unwrap();
        let mut without_overrides = stored.clone();
        without_overrides.overrides.clear();
        assert!(without_overrides.has_only_placeholders_of(&stored));
        assert!(!stored.has_only_placeholders_of(&without_overrides));
        assert!(!spec().has_only_placeholders_of(&stored));
    }

    #[test]
    fn a_placeholder_keeps_the_stored_value_and_needs_one() {
        let mut copy = spec();
        let stored = copy.take_values(&Values::default()).unwrap();
        assert_eq!(copy.clone().take_values(&stored), Ok(stored));
        assert!(
            copy.take_values(&Values::default())
                .unwrap_err()
                .to_string()
                .contains("write the value")
        );
    }
}

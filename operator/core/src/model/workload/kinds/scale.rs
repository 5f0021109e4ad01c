//! Finds the field in which each object of a workload has its replica count.
//!
//! For built-in kinds the field is known. A custom kind scales if its CRD declares the `scale`
//! subresource. [`ScalePaths::write_into`] copies the path into an annotation of each manifest, so
//! that readers of the workload need no CRD. An author may also write the annotation, or disable
//! scaling with `None`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{
    level::Level,
    workload::{GroupKind, Manifest, SCALE_ANNOTATION, ScalePath, SpecError, WorkloadSpec},
};

/// The annotation's value for an object that is not scaled.
const UNSCALED: &str = "None";

impl Manifest {
    /// Where it has the number of its replicas; `None` if it does not scale.
    #[must_use]
    pub fn scale_path(&self) -> Option<ScalePath> {
        if self.group_kind().is_scalable() {
            return Some(ScalePath::REPLICAS);
        }
        self.own_scale().ok().flatten()
    }

    /// Whether a field of it says how many replicas it has.
    #[must_use]
    pub fn is_scalable(&self) -> bool {
        self.scale_path().is_some()
    }

    /// The path in its annotation.
    pub(in crate::model::workload) fn own_scale(&self) -> Result<Option<ScalePath>, SpecError> {
        let Some(text) = self.annotation(SCALE_ANNOTATION) else {
            return Ok(None);
        };
        let wrong = |expected| SpecError::Annotation {
            object: self.to_string(),
            annotation: SCALE_ANNOTATION,
            expected,
            actual: text.to_owned(),
        };
        if !self.group_kind().is_custom() {
            return Err(SpecError::NotCustom {
                object: self.to_string(),
                kind: self.kind.clone(),
            });
        }
        if text == UNSCALED {
            return Ok(None);
        }
        let path = text.parse();
        path.map(Some)
            .map_err(|_| wrong("'None' or a field of `.spec` such as '.spec.replicas'"))
    }

    /// Whether its author, or its definition, says whether it scales.
    pub(in crate::model::workload) fn says_scale(&self) -> bool {
        self.annotation(SCALE_ANNOTATION).is_some()
    }
}

/// Where the kinds of definitions have their replicas, by kind and version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScalePaths(BTreeMap<GroupKind, BTreeMap<String, Option<ScalePath>>>);

impl ScalePaths {
    /// Records the scale paths of a `CustomResourceDefinition`. Returns whether they changed.
    pub fn define(&mut self, definition: &Value) -> bool {
        let text = |pointer: &str| definition.pointer(pointer)?.as_str();
        let Some(kind) = GroupKind::of(definition).defined_by(text) else {
            return false;
        };
        let versions = definition.pointer("/spec/versions");
        let versions = versions.and_then(Value::as_array).into_iter().flatten();
        let paths = versions.filter_map(|version| {
            let path = version.pointer("/subresources/scale/specReplicasPath");
            let path = path.and_then(Value::as_str).and_then(|it| it.parse().ok());
            Some((version["name"].as_str()?.to_owned(), path))
        });
        let paths: BTreeMap<_, _> = paths.collect();
        self.0.insert(kind, paths.clone()) != Some(paths)
    }

    /// Writes into each manifest of a custom kind that does not say it where it has its replicas:
    /// as the definition among the manifests says, or else as these say, or else as it was
    /// `before`.
    ///
    /// A definition that is gone takes nothing back: the objects would all get the count that was
    /// divided over them.
    pub fn write_into(&self, manifests: &mut [Value], before: Option<&WorkloadSpec>) {
        self.write_at(Level::NEWEST, manifests, before);
    }

    /// Writes the annotations that a federation at `level` knows.
    pub fn write_at(&self, level: Level, manifests: &mut [Value], before: Option<&WorkloadSpec>) {
        let mut own = Self::default();
        for manifest in manifests.iter() {
            own.define(manifest);
        }
        for object in manifests
            .iter_mut()
            .filter(|object| has_custom_kind(object))
        {
            let Ok(manifest) = Manifest::try_from(object.clone()) else {
                continue;
            };
            if manifest.says_scale()
                || (level < Level::EDITIONS && manifest.group_kind().was_built_in())
            {
                continue;
            }
            let kind = manifest.group_kind();
            let (_, version) = manifest.api_version.rsplit_once('/').unwrap_or_default();
            let known = |paths: &Self| paths.0.get(&kind)?.get(version).cloned();
            let earlier = || {
                let mut earlier = before?.manifests.iter();
                earlier.find(|it| it.id() == manifest.id())?.scale_path()
            };
            let path = known(&own).or_else(|| known(self));
            if let Some(path) = path.unwrap_or_else(earlier) {
                annotate(object, &path);
            }
        }
    }
}

/// Whether an object is of none of Kubernetes' own kinds: of the others nothing has to be found
/// out.
#[must_use]
pub fn has_custom_kind(object: &Value) -> bool {
    GroupKind::of(object).is_custom()
}

fn annotate(object: &mut Value, path: &ScalePath) {
    let annotations = &mut object["metadata"]["annotations"];
    if !annotations.is_object() {
        *annotations = json!({});
    }
    annotations[SCALE_ANNOTATION] = json!(path);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn definition(path: Option<&str>) -> Value {
        let scale = path.map(
            |path| json!({"specReplicasPath": path, "statusReplicasPath": ".status.replicas"}),
        );
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "databases.db.example"},
            "spec": {
                "group": "db.example", "names": {"kind": "Database"},
                "versions": [{"name": "v1", "subresources": {"scale": scale}}, {"name": "v1beta1"}],
            },
        })
    }

    fn database(version: &str) -> Value {
        json!({
            "apiVersion": format!("db.example/{version}"), "kind": "Database", "metadata": {"name": "main"},
            "spec": {"instances": 6},
        })
    }

    fn spec(manifests: Vec<Value>) -> Result<WorkloadSpec, SpecError> {
        let rules = PlacementRules::new(Mode::Divided);
        WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap())
    }

    /// The counts of a database after these definitions have been asked.
    fn counts(
        paths: &ScalePaths,
        mut manifests: Vec<Value>,
        before: Option<&WorkloadSpec>,
    ) -> String {
        paths.write_into(&mut manifests, before);
        spec(manifests).unwrap().counts().to_string()
    }

    #[test]
    fn a_custom_kind_scales_by_what_its_definition_declares() {
        let mut paths = ScalePaths::default();
        let count = |paths: &ScalePaths, manifest| counts(paths, vec![manifest], None);
        assert_eq!(count(&paths, database("v1")), "1");
        assert!(paths.define(&definition(Some(".spec.instances"))));
        assert!(!paths.define(&definition(Some(".spec.instances"))));
        assert_eq!(count(&paths, database("v1")), "6");
        // Another version of it declares none.
        assert_eq!(count(&paths, database("v1beta1")), "1");
        let mut unscaled = database("v1");
        unscaled["metadata"]["annotations"] = json!({SCALE_ANNOTATION: "None"});
        assert_eq!(count(&paths, unscaled), "1");
        let both = vec![definition(Some(".spec.instances")), database("v1")];
        assert_eq!(counts(&ScalePaths::default(), both, None), "6");
    }

    #[test]
    fn what_was_known_stays_when_the_definition_is_gone_and_goes_when_it_says_so() {
        let mut paths = ScalePaths::default();
        paths.define(&definition(Some(".spec.instances")));
        let mut manifests = vec![database("v1")];
        paths.write_into(&mut manifests, None);
        let before = spec(manifests).unwrap();
        let again = |paths: &ScalePaths| counts(paths, vec![database("v1")], Some(&before));
        assert_eq!(again(&ScalePaths::default()), "6");
        paths.define(&definition(None));
        assert_eq!(again(&paths), "1");
    }

    #[test]
    fn a_path_is_a_field_of_the_specification() {
        let refused = |text: &str| text.parse::<ScalePath>().is_err();
        let cases = [
            "",
            ".spec",
            "spec.replicas",
            ".status.replicas",
            ".spec.a/b",
            ".spec.a..b",
            ".spec.a[0]",
        ];
        assert!(cases.into_iter().all(refused));
        assert!(refused(&format!(".spec.{}", "a".repeat(128))));
        let path: ScalePath = ".spec.pool.size".parse().unwrap();
        assert_eq!(path.managed_field(), "/f:spec/f:pool/f:size");
        let mut object = json!({"kind": "Pool"});
        path.set(&mut object, json!(2));
        assert_eq!(
            object,
            json!({"kind": "Pool", "spec": {"pool": {"size": 2}}})
        );
        path.clear(&mut object);
        assert_eq!(
            (path.of(&object), &object["spec"]),
            (None, &json!({"pool": {}}))
        );
    }

    #[test]
    fn only_a_custom_kind_may_say_where_it_scales() {
        let with = |mut manifest: Value, text: &str| {
            manifest["metadata"]["annotations"] = json!({SCALE_ANNOTATION: text});
            spec(vec![manifest]).map_err(|error| error.to_string())
        };
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x"}});
        assert_eq!(
            with(job, ".spec.parallelism").unwrap_err(),
            "manifest Job 'x' must not have annotation 'hanse.dev/scale': it is for custom kinds, and a Job is none"
        );
        assert_eq!(
            with(database("v1"), "instances").unwrap_err(),
            "manifest Database 'main' must have 'None' or a field of `.spec` such as '.spec.replicas' in annotation \
             'hanse.dev/scale', not 'instances'"
        );
        let mut wrong = database("v1");
        wrong["spec"]["instances"] = json!("six");
        assert_eq!(
            with(wrong, ".spec.instances").unwrap_err(),
            "manifest Database 'main' must have a whole number from 0 in `spec.instances`, not \"six\""
        );
    }
}

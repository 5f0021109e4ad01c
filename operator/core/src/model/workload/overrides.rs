//! Changes to a workload's objects in some members.
//!
//! Overrides apply in their written order, each to the result of the earlier overrides. Within an
//! override the order is registry, `merge`, `patch`. They change the content of objects, never the
//! set of objects, the replicas or Hanse's annotations: the planner and the hosts read these from
//! the original manifests.

use json_patch::{Patch, PatchOperation};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    GroupKind, MAX_SPEC_BYTES, Manifest, SpecError, WorkloadSpec, check_manifest::check_object,
    is_default, items::check_items,
};
use crate::{capacity::is_host, json::Json, selector::Labelled, strict};

/// The most overrides of a workload; the CRD states the same bound.
pub const MAX_OVERRIDES: usize = 32;

/// The field that they are in.
const OVERRIDES: &str = "overrides";

fn wrong(number: usize, message: String) -> SpecError {
    SpecError::Item {
        field: OVERRIDES,
        number,
        message,
    }
}

/// The deepest nesting of an object. Parsed JSON has at most 128 levels.
const MAX_DEPTH: usize = 100;

/// How large the objects that one override changes may be together, as JSON: it adds the same to
/// each. In bytes.
const MAX_CHANGED: usize = 2 * MAX_SPEC_BYTES;

/// How much work the operations of one override may be: each may move everything in the object that
/// it is for. In bytes, each counted once for each operation.
const MAX_WORK: usize = 16 * 1024 * 1024;

/// The most operations of one patch; the CRD states the same bound.
pub const MAX_OPERATIONS: usize = 64;

/// Changes to the selected manifests in the selected members. Users write its JSON.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Override {
    /// The members it is for.
    #[serde(default, skip_serializing_if = "is_default")]
    pub members: Labelled,
    /// The manifests it is for.
    #[serde(default, skip_serializing_if = "is_default")]
    pub manifests: Which,
    /// The registry, or a path in one, that images come from instead of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_registry: Option<String>,
    /// A JSON merge patch (RFC 7386).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merge: Option<Json>,
    /// A JSON patch (RFC 6902) without the operation `copy`, with which a short one could make an
    /// object of any size.
    #[serde(default, skip_serializing_if = "is_default")]
    pub patch: Operations,
}

/// Some of the manifests.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Which {
    /// Of this kind; `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Of this name; `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// A JSON patch as it is kept: a list of operations that can be read.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Json", into = "Json")]
pub struct Operations(Json);

impl Operations {
    /// Whether it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn read(&self) -> Result<Patch, String> {
        strict::read(Value::from(&self.0)).map_err(|error| error.to_string())
    }
}

impl Default for Operations {
    fn default() -> Self {
        Self(Json::Array([].into()))
    }
}

impl TryFrom<Json> for Operations {
    type Error = String;
    fn try_from(written: Json) -> Result<Self, String> {
        // Parsing drops unknown parts of an operation, and an operation that had any is refused.
        let patch = Self(written).read()?;
        let read = serde_json::to_value(patch).map_err(|error| error.to_string())?;
        Ok(Self(read.into()))
    }
}

impl From<Operations> for Json {
    fn from(patch: Operations) -> Self {
        patch.0
    }
}

/// A label of the member, in the values of an override: `$(member:KEY)`.
const REFERENCE: &str = "$(member:";

impl WorkloadSpec {
    /// Whether an override is for a member with these labels.
    pub(crate) fn is_overridden<'l>(&self, label: impl Fn(&str) -> Option<&'l str>) -> bool {
        self.overrides.iter().any(|it| it.members.accepts(&label))
    }

    /// The manifests that the overrides change, as each override leaves them. As in
    /// [`check_overrides`], an override applies after the earlier overrides if it can, and
    /// otherwise to the original manifests.
    pub(super) fn changed_by_overrides(&self) -> Vec<Manifest> {
        let any = |_: &str| Some("x");
        let (mut before, mut all) = (self.manifests.clone(), Vec::new());
        for change in &self.overrides {
            let changed = change
                .changed(&before, any)
                .or_else(|_| change.changed(&self.manifests, any))
                .unwrap_or_default();
            all.extend(changed.iter().map(|(_, manifest)| manifest.clone()));
            replace(&mut before, changed);
        }
        all
    }

    /// The specification for a member with these labels; `None` if no override selects it.
    ///
    /// # Errors
    ///
    /// If an override uses a label that the member lacks, or cannot be applied after the earlier
    /// overrides.
    pub fn in_member<'l>(
        &self,
        label: impl Fn(&str) -> Option<&'l str>,
    ) -> Result<Option<Self>, SpecError> {
        if !self.is_overridden(&label) {
            return Ok(None);
        }
        Ok(Some(Self {
            manifests: overridden(&self.manifests, &self.overrides, label)?,
            ..self.clone()
        }))
    }
}

/// Checks that every override applies to the original manifests, or after the earlier overrides:
/// their combination depends on the member.
pub fn check_overrides(manifests: &[Manifest], overrides: &[Override]) -> Result<(), SpecError> {
    check_items(OVERRIDES, overrides, MAX_OVERRIDES, |_| None)?;
    let any = |_: &str| Some("x");
    let mut before = manifests.to_vec();
    for (number, change) in overrides.iter().enumerate() {
        let refused = |message| wrong(number, message);
        change.check(manifests).map_err(refused)?;
        match change.changed(&before, any) {
            Ok(changed) => replace(&mut before, changed),
            Err(_) => drop(change.changed(manifests, any).map_err(refused)?),
        }
    }
    Ok(())
}

fn replace(manifests: &mut [Manifest], changed: Vec<(usize, Manifest)>) {
    for (position, manifest) in changed {
        manifests[position] = manifest;
    }
}

/// The manifests as they are in a member with these labels.
///
/// # Errors
///
/// See [`WorkloadSpec::in_member`].
pub fn overridden<'l>(
    manifests: &[Manifest],
    overrides: &[Override],
    label: impl Fn(&str) -> Option<&'l str>,
) -> Result<Vec<Manifest>, SpecError> {
    let mut manifests = manifests.to_vec();
    for (number, change) in overrides.iter().enumerate() {
        if change.members.accepts(&label) {
            let changed = change.changed(&manifests, &label);
            let changed = changed.map_err(|message| wrong(number, message))?;
            replace(&mut manifests, changed);
        }
    }
    Ok(manifests)
}

impl Override {
    pub(super) fn targets(&self, manifest: &Manifest) -> bool {
        let Which { kind, name } = &self.manifests;
        kind.as_ref().is_none_or(|kind| *kind == manifest.kind)
            && name.as_ref().is_none_or(|name| *name == manifest.name)
    }

    fn check(&self, manifests: &[Manifest]) -> Result<(), String> {
        if let Some(objection) = self.members.objection() {
            return Err(objection);
        }
        if self.image_registry.is_none() && self.merge.is_none() && self.patch.is_empty() {
            return Err("must have `imageRegistry`, `merge` or `patch`".to_owned());
        }
        let patch = self.patch.read()?;
        if patch.len() > MAX_OPERATIONS {
            return Err(format!("must have at most {MAX_OPERATIONS} operations"));
        }
        let copies = |operation: &PatchOperation| matches!(operation, PatchOperation::Copy(_));
        if patch.iter().any(copies) {
            return Err("must not use the operation 'copy'".to_owned());
        }
        if self
            .merge
            .as_ref()
            .is_some_and(|merge| merge.as_object().is_none())
        {
            return Err("must have an object in `merge`".to_owned());
        }
        if self.merge.as_ref().is_some_and(has_null) {
            // An API server drops it, so one that arrives here would mean something else than the
            // same one in an object.
            let message = "must not have `null` in `merge`: remove a field with `patch`";
            return Err(message.to_owned());
        }
        if manifests.iter().any(|manifest| self.targets(manifest)) {
            return Ok(());
        }
        let part = |part: &Option<String>| part.clone().unwrap_or_else(|| "*".to_owned());
        Err(format!(
            "is for {} '{}', and no manifest is that",
            part(&self.manifests.kind),
            part(&self.manifests.name)
        ))
    }

    /// The manifests that it is for, changed, each with its position.
    fn changed<'l>(
        &self,
        manifests: &[Manifest],
        label: impl Fn(&str) -> Option<&'l str>,
    ) -> Result<Vec<(usize, Manifest)>, String> {
        let merge = self.merge.as_ref().map(Value::from);
        let merge = merge.map(|it| filled_in(&it, &label)).transpose()?;
        let mut patch = self.patch.read()?;
        for operation in &mut patch.0 {
            match operation {
                PatchOperation::Add(it) => it.value = filled_in(&it.value, &label)?,
                PatchOperation::Replace(it) => it.value = filled_in(&it.value, &label)?,
                PatchOperation::Test(it) => it.value = filled_in(&it.value, &label)?,
                PatchOperation::Remove(_) | PatchOperation::Move(_) | PatchOperation::Copy(_) => {}
            }
        }
        let (mut changed, mut bytes, mut work) = (Vec::new(), 0, 0);
        let targets = manifests.iter().enumerate();
        for (position, manifest) in targets.filter(|(_, manifest)| self.targets(manifest)) {
            let mut object = Value::from(manifest.object());
            if let Some(registry) = &self.image_registry {
                use_registry(&mut object, &manifest.group_kind(), registry);
            }
            if let Some(merge) = &merge {
                json_patch::merge(&mut object, merge);
            }
            work += object.to_string().len() * patch.len();
            if work > MAX_WORK {
                return Err("has too many operations for objects of this size".to_owned());
            }
            apply(&mut object, &patch, manifest)?;
            let after = kept(manifest, object)?;
            bytes += after.object().to_string().len();
            if bytes > MAX_CHANGED {
                return Err(format!("makes objects of more than {MAX_CHANGED} bytes"));
            }
            changed.push((position, after));
        }
        Ok(changed)
    }
}

/// Applies one operation after the other, so that none makes the object too deep.
fn apply(object: &mut Value, patch: &Patch, manifest: &Manifest) -> Result<(), String> {
    for (number, operation) in patch.iter().enumerate() {
        // The variant with rollback panics if the rollback fails. The object is a copy, so it needs
        // none.
        let applied = json_patch::patch_unsafe(object, std::slice::from_ref(operation));
        applied.map_err(|mut error| {
            error.operation = number;
            format!("cannot be applied to {manifest}: {error}")
        })?;
        if !is_within(object, MAX_DEPTH) {
            return Err(format!(
                "makes {manifest} more than {MAX_DEPTH} levels deep"
            ));
        }
    }
    Ok(())
}

/// Whether nothing in it is deeper than so many levels. Operations that move parts into one another
/// could otherwise make an object that no stack is large enough for.
fn is_within(value: &Value, levels: usize) -> bool {
    let Some(levels) = levels.checked_sub(1) else {
        return false;
    };
    match value {
        Value::Array(items) => items.iter().all(|item| is_within(item, levels)),
        Value::Object(fields) => fields.values().all(|field| is_within(field, levels)),
        _ => true,
    }
}

fn has_null(value: &Json) -> bool {
    value.is_null() || value.parts().any(has_null)
}

/// The changed manifest, if the change is allowed.
fn kept(before: &Manifest, object: Value) -> Result<Manifest, String> {
    let after = Manifest::try_from(object);
    let after = after.and_then(|after| check_object(&after).map(|()| after));
    let after = after.map_err(|error| format!("makes {before} unusable: {error}"))?;
    let is_same =
        |pointer: &str| before.object().pointer(pointer) == after.object().pointer(pointer);
    let marks = |manifest: &Manifest| {
        let annotations = manifest.object().pointer("/metadata/annotations");
        let annotations = annotations.and_then(Json::as_object).into_iter().flatten();
        let marks = annotations.filter(|(key, _)| key.starts_with("hanse.dev/"));
        marks.cloned().collect::<Vec<_>>()
    };
    let count = before.scale_path().map(|path| path.pointer());
    let fixed = FIXED
        .iter()
        .chain(match before.group_kind().to_string().as_str() {
            "autoscaling/HorizontalPodAutoscaler" => AUTOSCALER.iter(),
            "apiextensions.k8s.io/CustomResourceDefinition" => DEFINITION.iter(),
            _ => [].iter(),
        });
    let mut fixed = fixed.copied().chain(count.as_deref());
    if let Some(pointer) = fixed.find(|it| !is_same(it)) {
        let field = pointer[1..].replace('/', ".");
        return Err(format!("must not change `{field}` of {before}"));
    }
    if marks(before) != marks(&after) {
        return Err(format!(
            "must not change annotations 'hanse.dev/…' of {before}"
        ));
    }
    Ok(after)
}

/// Which object it is, and how many replicas run: the planner decides that for all members
/// together.
const FIXED: [&str; 4] = [
    "/apiVersion",
    "/kind",
    "/metadata/name",
    "/metadata/namespace",
];
const AUTOSCALER: [&str; 3] = [
    "/spec/minReplicas",
    "/spec/maxReplicas",
    "/spec/scaleTargetRef",
];
const DEFINITION: [&str; 2] = ["/spec/group", "/spec/names"];

/// `value` with the labels of the member that it refers to.
fn filled_in<'l>(value: &Value, label: &impl Fn(&str) -> Option<&'l str>) -> Result<Value, String> {
    Ok(match value {
        Value::String(text) => Value::String(filled_in_text(text, label)?),
        Value::Array(items) => {
            let items = items.iter().map(|item| filled_in(item, label));
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        Value::Object(fields) => {
            let fields = fields.iter();
            let fields = fields.map(|(key, value)| Ok((key.clone(), filled_in(value, label)?)));
            Value::Object(fields.collect::<Result<_, String>>()?)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    })
}

fn filled_in_text<'l>(
    text: &str,
    label: &impl Fn(&str) -> Option<&'l str>,
) -> Result<String, String> {
    let mut parts = text.split(REFERENCE);
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let Some((key, rest)) = part.split_once(')') else {
            return Err(format!("must close '{REFERENCE}' with ')' in '{text}'"));
        };
        let value = label(key).ok_or_else(|| {
            format!("takes label '{key}' of the member, and this member has none")
        })?;
        filled.push_str(value);
        filled.push_str(rest);
    }
    Ok(filled)
}

/// Replaces the registry of the images in an object's pods.
fn use_registry(object: &mut Value, kind: &GroupKind, registry: &str) {
    let mut pods = super::pod_pointers(object);
    if !kind.has_pods() {
        // An unknown kind may describe its pods like a Deployment.
        pods.push("/spec/template/spec".to_owned());
    }
    let lists = pods
        .iter()
        .flat_map(|pod| ["initContainers", "containers"].map(|list| format!("{pod}/{list}")));
    for list in lists {
        let containers = object.pointer_mut(&list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            if let Some(image) = container["image"].as_str() {
                container["image"] = Value::String(from_registry(image, registry));
            }
        }
    }
}

fn from_registry(image: &str, registry: &str) -> String {
    let path = match image.split_once('/') {
        Some((first, path)) if is_host(first) => path,
        Some(_) | None => image,
    };
    format!("{registry}/{path}")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn web() -> Value {
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"replicas": 3, "template": {"spec": {"containers": [{"name": "app", "image": "ghcr.io/acme/web:1"}]}}},
        })
    }

    fn config() -> Value {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"a": "1"}})
    }

    /// The specification with these overrides, or what is wrong with them.
    fn spec(overrides: Value) -> Result<WorkloadSpec, String> {
        let rules = PlacementRules::new(Mode::Divided);
        let spec = WorkloadSpec::new(vec![web(), config()], rules, &"shop".parse().unwrap());
        let spec = WorkloadSpec {
            overrides: serde_json::from_value(overrides).map_err(|it| it.to_string())?,
            ..spec.unwrap()
        };
        let checked = spec.check(&"shop".parse().unwrap());
        checked.map(|()| spec).map_err(|error| error.to_string())
    }

    fn bergen(key: &str) -> Option<&'static str> {
        match key {
            "hanse.dev/member" => Some("bergen"),
            "hanse.dev/region" => Some("no-1"),
            "disk" => Some("ssd"),
            _ => None,
        }
    }

    /// The objects in a member with the labels of [`bergen`].
    fn there(overrides: Value) -> Vec<Value> {
        let found = spec(overrides).unwrap().in_member(bergen).unwrap();
        let manifests = found.map_or_default(|it| it.manifests);
        manifests.iter().map(|it| it.object().into()).collect()
    }

    #[test]
    fn an_override_is_for_the_members_with_its_labels_and_for_the_manifests_it_names() {
        let labels = |labels: Value| {
            there(
                json!([{"members": {"matchLabels": labels}, "manifests": {"kind": "ConfigMap"}, "merge": {"data": {"b": "2"}}}]),
            )
        };
        let changed = labels(json!({"disk": "ssd"}));
        assert_eq!(changed[0], web());
        assert_eq!(changed[1]["data"], json!({"a": "1", "b": "2"}));
        assert_eq!(labels(json!({"disk": "hdd"})), Vec::<Value>::new());
        let outside = json!([{"key": "hanse.dev/region", "operator": "NotIn", "values": ["no-1"]}]);
        let others = there(json!([{"members": {"matchExpressions": outside}, "merge": {"x": 1}}]));
        assert_eq!(others, Vec::<Value>::new());
    }

    #[test]
    fn overrides_come_one_after_the_other_and_in_one_registry_merge_and_patch() {
        let image = "/spec/template/spec/containers/0/image";
        let changed = there(json!([
            {"manifests": {"kind": "Deployment"}, "imageRegistry": "mirror.example/hub", "merge": {"metadata": {"labels": {"step": "1"}}},
             "patch": [{"op": "test", "path": image, "value": "mirror.example/hub/acme/web:1"},
                       {"op": "replace", "path": "/metadata/labels/step", "value": "2"}]},
            {"manifests": {"name": "web", "kind": "Deployment"}, "patch": [{"op": "add", "path": "/metadata/labels/then", "value": "3"}]},
        ]));
        assert_eq!(
            changed[0]["metadata"]["labels"],
            json!({"step": "2", "then": "3"})
        );
        assert_eq!(
            changed[0].pointer(image).unwrap(),
            "mirror.example/hub/acme/web:1"
        );
    }

    #[test]
    fn values_take_labels_of_the_member() {
        let data = json!({"zone": "$(member:hanse.dev/region)-a", "disk": "$(member:disk)/$(member:disk)", "env": "$(HOME)"});
        let changed = there(json!([{"manifests": {"kind": "ConfigMap"}, "merge": {"data": data}}]));
        assert_eq!(
            changed[1]["data"],
            json!({"a": "1", "zone": "no-1-a", "disk": "ssd/ssd", "env": "$(HOME)"})
        );
        let missing =
            spec(json!([{"merge": {"metadata": {"labels": {"rack": "$(member:rack)"}}}}])).unwrap();
        assert_eq!(
            missing.in_member(bergen).unwrap_err().to_string(),
            "`overrides[0]` takes label 'rack' of the member, and this member has none"
        );
    }

    #[test]
    fn an_image_keeps_its_path_and_comes_from_the_registry() {
        let cases = [
            ("nginx", "m.example/nginx"),
            ("acme/web:1", "m.example/acme/web:1"),
            ("ghcr.io/acme/web@sha256:0", "m.example/acme/web@sha256:0"),
            ("localhost/web", "m.example/web"),
            ("registry:5000/web", "m.example/web"),
        ];
        for (image, expected) in cases {
            assert_eq!(from_registry(image, "m.example"), expected);
        }
    }

    #[test]
    fn what_cannot_be_applied_or_may_not_be_changed_is_refused_with_the_field() {
        let replace = |path: &str, value: Value| json!([{"manifests": {"kind": "Deployment"}, "patch": [{"op": "replace", "path": path, "value": value}]}]);
        let cases = [
            (
                json!([{}]),
                "`overrides[0]` must have `imageRegistry`, `merge` or `patch`",
            ),
            (
                json!([{"imageRegistry": "m.example"}, {"manifests": {"kind": "Service"}, "merge": {}}]),
                "`overrides[1]` is for Service '*', and no manifest is that",
            ),
            (
                replace("/spec/template/spec/contaners/0/image", json!("x")),
                "`overrides[0]` cannot be applied to Deployment 'web': operation '/0' failed at path \
                 '/spec/template/spec/contaners/0/image': path is invalid",
            ),
            (
                replace("/spec/replicas", json!(9)),
                "`overrides[0]` must not change `spec.replicas` of Deployment 'web'",
            ),
            (
                replace("/metadata/name", json!("other")),
                "`overrides[0]` must not change `metadata.name` of Deployment 'web'",
            ),
            (
                json!([{"merge": {"metadata": {"annotations": {"hanse.dev/wave": "3"}}}}]),
                "`overrides[0]` must not change annotations 'hanse.dev/…' of Deployment 'web'",
            ),
            (
                json!([{"manifests": {"kind": "ConfigMap"}, "patch": [{"op": "remove", "path": "/kind"}]}]),
                "`overrides[0]` makes ConfigMap 'web' unusable: a manifest must have `kind`, a non-empty string",
            ),
            (
                json!([{"merge": {"data": {"a": null}}}]),
                "`overrides[0]` must not have `null` in `merge`: remove a field with `patch`",
            ),
            (
                json!([{"merge": {"metadata": {"uid": "1"}}}]),
                "`overrides[0]` makes Deployment 'web' unusable: manifest Deployment 'web' must not set `metadata.uid`: the API server \
                 of each host sets it",
            ),
            (
                json!([{"merge": {"data": "$(member:x"}}]),
                "`overrides[0]` must close '$(member:' with ')' in '$(member:x'",
            ),
            (
                json!([{"patch": [{"op": "copy", "from": "", "path": "/x"}]}]),
                "`overrides[0]` must not use the operation 'copy'",
            ),
            (
                json!([{"members": {"matchExpressions": [{"key": "a", "operator": "In"}]}, "merge": {}}]),
                "`overrides[0]` must have values for 'In' and 'NotIn' and none otherwise: see key 'a'",
            ),
        ];
        for (overrides, expected) in cases {
            assert_eq!(spec(overrides).unwrap_err(), expected);
        }
    }

    #[test]
    fn a_patch_that_fails_halfway_is_refused() {
        let halfway = json!([{"manifests": {"kind": "ConfigMap"}, "patch": [
            {"op": "replace", "path": "/data/a", "value": "2"},
            {"op": "move", "from": "/data/a", "path": "/missing/x"},
        ]}]);
        let refused = spec(halfway).unwrap_err();
        assert!(refused.contains("'/missing/x'"), "{refused}");
    }

    #[test]
    fn parts_that_are_moved_into_one_another_do_not_make_an_object_too_deep() {
        let nested = |levels: usize| (0..levels).fold(json!(1), |inner, _| json!({ "x": inner }));
        let deep = |levels: usize| {
            let end = format!("/data/a{}/y", "/x".repeat(levels - 1));
            json!([{"manifests": {"kind": "ConfigMap"}, "patch": [
                {"op": "add", "path": "/data/a", "value": nested(levels)},
                {"op": "add", "path": "/data/b", "value": nested(levels)},
                {"op": "move", "from": "/data/b", "path": end},
            ]}])
        };
        assert!(spec(deep(40)).is_ok());
        assert_eq!(
            spec(deep(60)).unwrap_err(),
            "`overrides[0]` makes ConfigMap 'web' more than 100 levels deep"
        );
    }

    #[test]
    fn what_is_added_to_many_objects_has_a_bound() {
        let large = "x".repeat(700_000);
        let merge = json!([{"merge": {"metadata": {"labels": {"x": large}}}}]);
        let overrides: Vec<Override> = serde_json::from_value(merge).unwrap();
        let manifests: Vec<_> = (0..3)
            .map(|_| Manifest::try_from(config()).unwrap())
            .collect();
        assert!(check_overrides(&manifests[1..], &overrides).is_ok());
        let refused = check_overrides(&manifests, &overrides).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "`overrides[0]` makes objects of more than 1843200 bytes"
        );
        let add = json!({"op": "add", "path": "/data/x", "value": "1"});
        let patch = vec![add; 64];
        let changes = json!([{"manifests": {"kind": "ConfigMap"}, "merge": {"data": {"y": large}}, "patch": patch}]);
        let refused = spec(changes).unwrap_err();
        assert!(refused.contains("too many operations"), "{refused}");
    }

    fn any_patch() -> impl Strategy<Value = Value> {
        let path = || {
            prop::sample::select(vec![
                "",
                "/data",
                "/data/a",
                "/data/b/0",
                "/data/b/-",
                "/metadata/x",
                "/x/y",
                "/kind",
            ])
        };
        let value = || {
            prop::sample::select(vec![
                json!("1"),
                json!({"a": []}),
                json!([1, {"b": 2}]),
                json!(null),
            ])
        };
        let operation = prop_oneof![
            (path(), value()).prop_map(|(at, it)| json!({"op": "add", "path": at, "value": it})),
            (path(), value())
                .prop_map(|(at, it)| json!({"op": "replace", "path": at, "value": it})),
            (path(), value()).prop_map(|(at, it)| json!({"op": "test", "path": at, "value": it})),
            path().prop_map(|at| json!({"op": "remove", "path": at})),
            (path(), path()).prop_map(|(from, at)| json!({"op": "move", "from": from, "path": at})),
        ];
        prop::collection::vec(operation, 1..8).prop_map(Value::from)
    }

    proptest! {
        #[test]
        fn whatever_a_patch_does_is_applied_or_refused(patch in any_patch()) {
            // Neither panics.
            let _ = spec(json!([{"manifests": {"kind": "ConfigMap"}, "patch": patch}]));
        }
    }

    #[test]
    fn an_override_may_need_one_before_it_and_may_exclude_one_for_other_members() {
        let add = |path: &str| json!({"manifests": {"kind": "ConfigMap"}, "patch": [{"op": "add", "path": path, "value": {"x": "1"}}]});
        let remove = |label: &str| {
            let patch = json!([{"op": "remove", "path": "/data/a"}]);
            json!({"members": {"matchLabels": {"disk": label}}, "manifests": {"kind": "ConfigMap"}, "patch": patch})
        };
        let label = json!({"manifests": {"kind": "ConfigMap"}, "patch": [{"op": "add", "path": "/metadata/labels/y", "value": "2"}]});
        spec(json!([
            add("/metadata/labels"),
            label.clone(),
            remove("ssd"),
            remove("hdd")
        ]))
        .unwrap();
        let alone = spec(json!([label])).unwrap_err();
        assert!(alone.contains("'/metadata/labels/y'"), "{alone}");
    }
}

//! Reads the fields and the conditions of a Kubernetes object.

use std::borrow::Cow;

use serde_json::Value;

/// The string at a JSON pointer; empty if there is no string.
#[must_use]
pub fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    let found = object.pointer(pointer).and_then(Value::as_str);
    found.unwrap_or_default()
}

/// The whole number at a JSON pointer.
pub(crate) fn number(object: &Value, pointer: &str) -> Option<u64> {
    object.pointer(pointer).and_then(Value::as_u64)
}

/// The items of the list at a JSON pointer; no items if there is no list.
pub fn items<'a>(object: &'a Value, pointer: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    let found = object.pointer(pointer).and_then(Value::as_array);
    found.into_iter().flatten()
}

/// The name of an object; empty if it has no name.
#[must_use]
pub fn name(object: &Value) -> &str {
    text(object, "/metadata/name")
}

/// Whether the deletion of an object has begun.
#[must_use]
pub fn is_deleting(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// The value of an object's label.
#[must_use]
pub fn label<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["labels"][key].as_str()
}

/// The value of an object's annotation.
#[must_use]
pub fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][key].as_str()
}

/// Status, reason and message of the condition of this type.
pub(crate) fn condition<'a>(object: &'a Value, name: &str) -> Option<(&'a str, &'a str, &'a str)> {
    let mut conditions = items(object, "/status/conditions");
    let found = conditions.find(|condition| text(condition, "/type") == name)?;
    Some((
        text(found, "/status"),
        text(found, "/reason"),
        text(found, "/message"),
    ))
}

/// Whether the condition of this type is true.
pub(crate) fn holds(object: &Value, name: &str) -> bool {
    condition(object, name).is_some_and(|(status, ..)| status == "True")
}

/// Whether a pod or a node has the condition `Ready`.
#[must_use]
pub fn is_ready(object: &Value) -> bool {
    holds(object, "Ready")
}

/// The object without the conditions that are about an older generation of it.
pub(crate) fn with_current_conditions(object: &Value) -> Cow<'_, Value> {
    let generation = number(object, "/metadata/generation").unwrap_or(0);
    let is_outdated = |condition: &Value| {
        number(condition, "/observedGeneration").is_some_and(|it| (1..generation).contains(&it))
    };
    let mut object = Cow::Borrowed(object);
    if items(&object, "/status/conditions").any(is_outdated)
        && let Some(conditions) = object.to_mut()["status"]["conditions"].as_array_mut()
    {
        conditions.retain(|it| !is_outdated(it));
    }
    object
}

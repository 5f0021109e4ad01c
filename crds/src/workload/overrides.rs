//! Per-member changes to the objects of a workload.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MemberSelector;
use crate::schema::{self, IMAGE_REGISTRY};

/// A change to selected manifests in selected members. `imageRegistry` is applied first, then `merge`, then `patch`; at
/// least one is required.
///
/// An override cannot change an object's identity, namespace, replica count or `hanse.dev/` annotations. In the values of
/// `merge` and `patch`, `$(member:KEY)` expands to the value of a member label, including built-in labels such as
/// `hanse.dev/region`. A member without that label refuses the placement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("has(self.imageRegistry) || has(self.merge) || has(self.patch)")
    .message("an override must have `imageRegistry`, `merge` or `patch`"))]
#[serde(rename_all = "camelCase")]
pub struct Override {
    /// Label selector for the members that the override applies to. Defaults to all members.
    #[serde(default, skip_serializing_if = "MemberSelector::is_empty")]
    pub members: MemberSelector,
    /// Selects the manifests to change. Defaults to all manifests.
    #[serde(default, skip_serializing_if = "OverriddenManifests::is_empty")]
    pub manifests: OverriddenManifests,
    /// Replacement registry for the images of containers and init containers: `HOST` or `HOST:PORT`, with an optional path.
    /// `ghcr.io/acme/web:1` becomes `HOST/acme/web:1`, and `nginx` becomes `HOST/nginx`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = IMAGE_REGISTRY))]
    pub image_registry: Option<String>,
    /// JSON merge patch for the manifest: objects are merged; all other values, including lists, are replaced. Use `patch`
    /// to remove fields, because a `null` here is dropped when the object is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub merge: Option<serde_json::Value>,
    /// JSON patch operations, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub patch: Vec<PatchOperation>,
}

/// Selects manifests. All specified fields must match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverriddenManifests {
    /// Kind to match, for example `Deployment`. Defaults to any kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub kind: Option<String>,
    /// The `metadata.name` to match. Defaults to any name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub name: Option<String>,
}

impl OverriddenManifests {
    /// Whether the selector matches all manifests.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.kind.is_none() && self.name.is_none()
    }
}

/// A JSON patch operation (RFC 6902).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("(self.op == 'move') == has(self.from)")
    .message("`from` must be set for 'move', and only for 'move'")
    .field_path(".from"))]
#[serde(rename_all = "camelCase")]
pub struct PatchOperation {
    /// The operation to perform. A failed `test` fails the whole override.
    pub op: PatchOperator,
    /// JSON pointer to the target field, for example `/spec/template/spec/containers/0/image`. `~1` escapes `/` in a name.
    #[schemars(length(max = 1024))]
    pub path: String,
    /// JSON pointer to the source field of a `move`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub from: Option<String>,
    /// Value for `add`, `replace` and `test`. Cannot be `null`, which is dropped when the object is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::anything")]
    pub value: Option<serde_json::Value>,
}

/// The type of a JSON patch operation.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum PatchOperator {
    /// Sets a field, or inserts into a list.
    Add,
    /// Removes a field.
    Remove,
    /// Replaces an existing field.
    Replace,
    /// Moves a field.
    Move,
    /// Changes nothing, and fails if the field has another value.
    Test,
}

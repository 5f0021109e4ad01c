//! The custom objects of a release whose controllers create pods or Secrets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    model::fields::{items, text},
    workload::{Manifest, WorkloadSpec},
};

/// Annotation on a manifest: the [`PodMaker`]s of its release, as a JSON list.
pub(super) const POD_MAKERS_ANNOTATION: &str = "hanse.dev/pod-makers";

/// Annotation on the manifest of a custom object: the Secrets that it owns in the source, with
/// commas.
pub(super) const MADE_SECRETS_ANNOTATION: &str = "hanse.dev/made-secrets";

/// A pod template is at most this deep in the `spec` of a custom object.
const MAX_DEPTH: usize = 6;

/// A custom object with a pod template. It stays in the source, where the hold covers its pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PodMaker {
    /// `KIND/NAME`, as an owner reference has them.
    pub(super) owner: String,
    /// The labels of its template.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) labels: BTreeMap<String, String>,
}

impl PodMaker {
    /// `None` for an object without a pod template.
    pub(super) fn of(object: &Value) -> Option<Self> {
        let template = pod_template(&object["spec"], MAX_DEPTH)?;
        Some(Self {
            owner: format!(
                "{}/{}",
                text(object, "/kind"),
                text(object, "/metadata/name")
            ),
            labels: BTreeMap::deserialize(&template["metadata"]["labels"]).unwrap_or_default(),
        })
    }

    pub(super) fn all(spec: &WorkloadSpec) -> Vec<Self> {
        let lists = spec.manifests.iter().filter_map(|manifest| {
            serde_json::from_str::<Vec<Self>>(annotation(manifest, POD_MAKERS_ANNOTATION)?).ok()
        });
        lists.flatten().collect()
    }
}

fn pod_template(value: &Value, depth: usize) -> Option<&Value> {
    let template = &value["template"];
    if items(template, "/spec/containers").any(|container| container["image"].is_string()) {
        return Some(template);
    }
    let depth = depth.checked_sub(1)?;
    let fields = value
        .as_object()
        .into_iter()
        .flat_map(|fields| fields.values());
    let mut parts = fields.chain(value.as_array().into_iter().flatten());
    parts.find_map(|part| pod_template(part, depth))
}

fn annotation<'a>(manifest: &'a Manifest, name: &str) -> Option<&'a str> {
    manifest.object()["metadata"]["annotations"][name].as_str()
}

impl WorkloadSpec {
    /// The custom object whose controller makes the Secret of this name in the source.
    #[doc(hidden)]
    #[must_use]
    pub fn maker_of_secret(&self, name: &str) -> Option<&Manifest> {
        self.manifests.iter().find(|manifest| {
            let made = annotation(manifest, MADE_SECRETS_ANNOTATION);
            made.is_some_and(|made| made.split(',').any(|secret| secret == name))
        })
    }
}

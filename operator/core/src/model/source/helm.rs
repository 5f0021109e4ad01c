//! Helm's records of a release, and the guard that denies a Helm command whose hooks would run in
//! another cluster than the application.

use serde_json::{Value, json};

use crate::{
    id::{MemberName, WorkloadKey},
    workload::Source,
};

/// The label of the `ConfigMap` that the chart's admission policy reads.
const GUARD_LABEL: &str = "hanse.dev/helm-guard";

/// The value of the label `owner` on a record that Helm uses.
pub const OF_HELM: &str = "helm";

/// The value of that label on a copy in a follower, which Helm does not see.
pub const OF_HANSE: &str = "hanse";

/// Annotation on a record that was copied from another cluster: its version there.
pub const COPIED_ANNOTATION: &str = "hanse.dev/copied-record";

/// The name of the guard's `ConfigMap`.
#[must_use]
pub fn guard_name(key: &WorkloadKey) -> String {
    format!("hanse-helm-{}", key.id())
}

impl Source {
    /// The label selector of the release's records with this `owner`.
    #[must_use]
    pub fn records(&self, owner: &str) -> Option<String> {
        Some(format!(
            "owner={owner},name={}",
            self.helm_release.as_ref()?
        ))
    }

    /// The guard in `member`, a cluster of the owner. Helm writes its record before its first hook,
    /// so a denial changes nothing. A held source still takes a first install, because it could
    /// never get the application back without its objects.
    #[must_use]
    pub fn helm_guard(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
        is_held: bool,
    ) -> Option<Value> {
        let (name, namespace, source) = (&key.name, &key.namespace, &self.member);
        let take_over = format!("`kubectl hanse federate {name} -n {namespace} --take-over`");
        let (denial, from) = if source != member {
            (
                format!(
                    "{source} is the source of this release: run Helm there, or first run {take_over} here"
                ),
                1,
            )
        } else if is_held {
            let remedy = format!(
                "Run {take_over} and Helm in the primary's cluster, or first `kubectl hanse promote {namespace}/{name} {source}`"
            );
            (
                format!(
                    "the application runs in another cluster, so a hook would migrate its data under the old code. {remedy}"
                ),
                2,
            )
        } else {
            (String::new(), 1)
        };
        Some(json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": guard_name(key), "labels": {GUARD_LABEL: key.id()}},
            "data": {"release": self.helm_release.as_ref()?, "denial": denial, "fromRevision": from.to_string()},
        }))
    }

    /// `manifest` as the source's tool would have deployed it, so that this tool takes it for its
    /// own and a capture selects it.
    #[must_use]
    pub fn deployed(&self, mut manifest: Value, namespace: &str) -> Value {
        use super::{
            REQUIRES_ANNOTATION, SHARED_ANNOTATION,
            makers::{MADE_SECRETS_ANNOTATION, POD_MAKERS_ANNOTATION},
        };
        let metadata = &mut manifest["metadata"];
        let is_shared = !metadata["annotations"][SHARED_ANNOTATION].is_null();
        if let Some(annotations) = metadata
            .get_mut("annotations")
            .and_then(Value::as_object_mut)
        {
            let of_capture = [
                SHARED_ANNOTATION,
                REQUIRES_ANNOTATION,
                MADE_SECRETS_ANNOTATION,
                POD_MAKERS_ANNOTATION,
                crate::data::CLAIM_SIZES_ANNOTATION,
                crate::data::IDLE_ORDINALS_ANNOTATION,
                crate::workload::REFERENCE_ANNOTATION,
            ];
            annotations.retain(|name, _| !of_capture.contains(&name.as_str()));
        }
        metadata["namespace"] = json!(namespace);
        if is_shared {
            return manifest;
        }
        for (label, value) in &self.selector {
            metadata["labels"][label] = json!(value);
        }
        if let Some(release) = &self.helm_release {
            metadata["labels"]["app.kubernetes.io/managed-by"] = json!("Helm");
            metadata["annotations"]["meta.helm.sh/release-name"] = json!(release);
            metadata["annotations"]["meta.helm.sh/release-namespace"] = json!(namespace);
        }
        manifest
    }
}

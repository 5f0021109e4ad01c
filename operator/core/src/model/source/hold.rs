//! The hold that keeps the pods of a `Single` from starting in its source.
//!
//! The chart's `ValidatingAdmissionPolicy` reads a `ConfigMap` in the application's namespace, and denies each new pod that this
//! `ConfigMap` names. Scaling would conflict with Helm, and a sync would undo it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    data::DATA_LABEL,
    exported::claim_stems,
    id::WorkloadKey,
    workload::{WorkloadSpec, references},
};

/// The start of the policy's message.
pub const HELD: &str = "Hanse holds this pod";

/// The label of the `ConfigMap`, and of the pod with which a dry run tests the policy.
const HOLD_LABEL: &str = "hanse.dev/hold";

type Labels = BTreeMap<String, String>;

/// The pods of an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    selectors: BTreeSet<Labels>,
    claims: BTreeSet<String>,
}

impl Hold {
    /// The pods of the objects in `spec`, and all other pods that mount its claims.
    #[must_use]
    pub fn of(spec: &WorkloadSpec) -> Self {
        let (mut selectors, mut claims) = (BTreeSet::new(), BTreeSet::new());
        for manifest in &spec.manifests {
            if manifest.group_kind().pod_pointer().is_none() {
                continue;
            }
            let object = Value::from(manifest.object());
            let candidates = [
                &object["spec"]["selector"]["matchLabels"],
                &object["spec"]["template"]["metadata"]["labels"],
            ];
            let mut labels = candidates
                .into_iter()
                .filter_map(|labels| Labels::deserialize(labels).ok());
            selectors.extend(labels.find(|labels| !labels.is_empty()));
            let mounted = references(manifest.object())
                .into_iter()
                .filter(|id| id.group_kind.is_volume());
            claims.extend(mounted.map(|id| id.name));
            let ordinal = object["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
            claims.extend(claim_stems(&object).map(|stem| format!("{stem}-{ordinal}")));
        }
        Self { selectors, claims }
    }

    /// The name of the workload's `ConfigMap`.
    #[must_use]
    pub fn name(key: &WorkloadKey) -> String {
        format!("hanse-hold-{}", key.id())
    }

    /// The `ConfigMap` while the application must not run.
    #[must_use]
    pub fn closed(&self, key: &WorkloadKey) -> Value {
        let selectors = self.selectors.iter().map(|labels| {
            let pairs = labels
                .iter()
                .map(|(label, value)| format!("{label}={value}"));
            pairs.collect::<Vec<_>>().join(",")
        });
        let mut map = Self::open(key, true);
        map["data"]["selectors"] = json!(selectors.collect::<Vec<_>>().join(";"));
        map["data"]["claims"] = json!(self.claims.iter().cloned().collect::<Vec<_>>().join(","));
        map
    }

    /// The `ConfigMap` while the application may run. With `was_closed`, its controllers may still wait after a denied pod.
    #[must_use]
    pub fn open(key: &WorkloadKey, was_closed: bool) -> Value {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": Self::name(key), "labels": {HOLD_LABEL: key.id()}},
            "data": {"workload": key.name, "selectors": "", "claims": "", "wasClosed": was_closed.to_string()},
        })
    }

    /// A pod that a working policy always denies.
    #[must_use]
    pub fn test_pod(key: &WorkloadKey) -> Value {
        pod(key, &json!({HOLD_LABEL: key.id()}))
    }

    /// A pod that the policy denies while the hold is closed.
    #[must_use]
    pub fn application_pod(&self, key: &WorkloadKey) -> Value {
        pod(key, &json!(self.selectors.first()))
    }

    /// Whether a pod, or the template of pods, is held.
    #[must_use]
    pub fn covers(&self, pod: &Value) -> bool {
        let labels = &pod["metadata"]["labels"];
        let matches = |selector: &Labels| {
            selector
                .iter()
                .all(|(label, value)| labels[label] == *value)
        };
        labels[DATA_LABEL].is_null()
            && (self.selectors.iter().any(matches) || self.is_mounted_by(pod))
    }

    /// Whether a pod mounts a claim of the application.
    #[must_use]
    pub fn is_mounted_by(&self, pod: &Value) -> bool {
        let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
        let mut claims =
            volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
        claims.any(|claim| self.claims.contains(claim))
    }
}

/// It passes the strictest pod security level, which the API server checks before the policy.
fn pod(key: &WorkloadKey, labels: &Value) -> Value {
    let security = json!({
        "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    });
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": Hold::name(key), "labels": labels},
        "spec": {"containers": [{"name": "test", "image": "test", "securityContext": security}]},
    })
}

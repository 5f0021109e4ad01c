//! The Jobs with which a follower pulls the application's images before a failover needs them.
//!
//! An image may have no program that ends at once. So each container names a missing command: the
//! kubelet pulls the image, the start fails, and the Job deletes itself.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    driver::object_at,
    mover::{NODE, REQUIRED},
    sets::short_hash,
};
use crate::{
    id::WorkloadKey,
    json::Json,
    workload::{Runs, WorkloadSpec},
};

const MISSING_COMMAND: &str = "/hanse-only-pulls-this-image";

/// A Job whose image cannot be pulled shows the cause for this long.
const DEADLINE_SECONDS: u32 = 30 * 60;

/// The fields that decide where a pod may run, and how it gets its images.
const INHERITED: [&str; 7] = [
    "nodeSelector",
    "tolerations",
    "imagePullSecrets",
    "serviceAccountName",
    "runtimeClassName",
    "priorityClassName",
    "securityContext",
];

impl WorkloadSpec {
    /// A Job beside each mover whose pods will start there, and a Job on any fitting node for each
    /// other template of lasting pods.
    #[must_use]
    pub fn image_pulls(&self, key: &WorkloadKey) -> Vec<Value> {
        let mut sets = self.volume_sets();
        sets.retain(|set| self.copies_volumes() && !set.spans_nodes);
        let mut pods = Vec::new();
        for manifest in &self.manifests {
            if manifest.group_kind().runs() == Runs::ScheduledJobs
                || manifest.can_complete() && !self.is_job()
            {
                continue;
            }
            for pointer in manifest.pod_pointers() {
                let Some(pod) = manifest.object().pointer(&pointer).map(pulling_pod) else {
                    continue;
                };
                let before = pods.len();
                for set in sets
                    .iter()
                    .filter(|set| set.is_mounted_at(manifest, &pointer))
                {
                    let term = json!({"topologyKey": NODE, "labelSelector": {"matchLabels": set.endpoint(key).1}});
                    let mut beside = pod.clone();
                    object_at(&mut beside, &["affinity", "podAffinity"])[REQUIRED] = json!([term]);
                    pods.push(beside);
                }
                if pods.len() == before {
                    pods.push(pod);
                }
            }
        }
        let by_hash: BTreeMap<_, _> = pods
            .iter()
            .map(|pod| (short_hash(&pod.to_string()), pod))
            .collect();
        by_hash
            .iter()
            .map(|(hash, pod)| job(&format!("hanse-pull-{}-{hash}", key.id()), pod))
            .collect()
    }
}

fn pulling_pod(template: &Json) -> Value {
    let all = template["initContainers"]
        .parts()
        .chain(template["containers"].parts());
    let by_image: BTreeMap<_, _> = all
        .filter_map(|container| Some((container["image"].as_str()?, container)))
        .collect();
    let resources = json!({"requests": {"cpu": "1m", "memory": "16Mi"}, "limits": {"cpu": "100m", "memory": "16Mi"}});
    let mut containers = Vec::new();
    for (number, (image, container)) in by_image.into_iter().enumerate() {
        let mut pulling = json!({"name": format!("image-{number}"), "image": image, "command": [MISSING_COMMAND], "resources": resources});
        if let Some(context) = container.get("securityContext") {
            pulling["securityContext"] = context.into();
        }
        containers.push(pulling);
    }
    let mut pod = json!({"containers": containers, "restartPolicy": "Never", "automountServiceAccountToken": false, "enableServiceLinks": false});
    for field in INHERITED {
        if let Some(value) = template.get(field) {
            pod[field] = value.into();
        }
    }
    if let Some(nodes) = template["affinity"].get("nodeAffinity") {
        pod["affinity"]["nodeAffinity"] = nodes.into();
    }
    pod
}

/// A mesh's proxy would keep the pod running.
fn job(name: &str, pod: &Value) -> Value {
    let metadata = json!({"labels": {"sidecar.istio.io/inject": "false"}, "annotations": {"linkerd.io/inject": "disabled"}});
    json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name},
        "spec": {"backoffLimit": 0, "activeDeadlineSeconds": DEADLINE_SECONDS, "ttlSecondsAfterFinished": 0, "template": {"metadata": metadata, "spec": pod}},
    })
}

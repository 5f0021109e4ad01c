//! One `SELinux` level for a mover and the pods of its volumes.
//!
//! Some nodes give each pod categories of its own, and relabel a volume for each pod that mounts
//! it. Only the last pod would keep its access.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{driver::object_at, mover::DATA_NODE_LABEL};
use crate::{
    id::WorkloadKey,
    model::fields::{self, items},
    workload::GroupKind,
};

/// The categories of a level are `c0` to `c1023`.
const HALF_OF_THE_CATEGORIES: u16 = 512;

/// Whether a node with this `status.nodeInfo.osImage` gives each pod its own categories. EKS Auto
/// Mode also runs this system. `OpenShift` gives all pods of a namespace one level, and refuses any
/// other level.
#[must_use]
pub fn separates_pods(os_image: &str) -> bool {
    os_image.contains("Bottlerocket")
}

/// Gives the pods of `object` the workload's level, if they are movers or have a guard, and name no
/// level of their own.
pub fn share_selinux_level(object: &mut Value, workload: &WorkloadKey) {
    let pointer = GroupKind::of(object).pod_pointer();
    let pointer = pointer.and_then(|pod| pod.strip_suffix("/spec"));
    if let Some(template) = pointer.and_then(|pointer| object.pointer_mut(pointer)) {
        share_level_in(template, workload);
    }
}

/// The same for a pod, or for a template of pods.
pub(crate) fn share_level_in(pod: &mut Value, workload: &WorkloadKey) {
    let has_level =
        |holder: &Value| !holder["securityContext"]["seLinuxOptions"]["level"].is_null();
    if fields::label(pod, DATA_NODE_LABEL).is_none()
        || has_level(&pod["spec"])
        || items(pod, "/spec/containers").any(has_level)
    {
        return;
    }
    let hash = Sha256::digest(workload.id());
    let [low, high] =
        [0, 2].map(|at| u16::from_be_bytes([hash[at], hash[at + 1]]) % HALF_OF_THE_CATEGORIES);
    let level = format!("s0:c{low},c{}", high + HALF_OF_THE_CATEGORIES);
    object_at(pod, &["spec", "securityContext", "seLinuxOptions"])["level"] = json!(level);
}

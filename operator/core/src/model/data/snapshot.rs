//! The objects for one copy with `consistency: Snapshot`: a `VolumeSnapshot`, a claim from that snapshot, and a reader that mounts the
//! claim. The mover's pod owns all three.

use serde_json::{Value, json};

use super::driver::{CLAIM, SNAPSHOT_KIND, object_name, owned_by};
use crate::id::WorkloadKey;

/// The label of these objects and of the reader's pod, with the id of the mover's order.
pub const SNAPSHOT_LABEL: &str = "hanse.dev/snapshot";

/// An order of a primary's mover, with the objects that the API server has.
pub struct Snapshot<'a> {
    name: String,
    order: u32,
    mover_pod: &'a Value,
    /// The pod's specification in the mover's Deployment, which lacks the additions of admission webhooks.
    template: &'a Value,
}

impl<'a> Snapshot<'a> {
    /// The group and the kind of each object, in the order of their deletion.
    pub const KINDS: [(&'static str, &'static str); 3] =
        [("apps", "Deployment"), ("", CLAIM), SNAPSHOT_KIND];

    /// The port at which a reader serves the mover.
    pub const PORT: u16 = 7446;

    /// The snapshot for the order with this id.
    #[must_use]
    pub fn new(key: &WorkloadKey, order: u32, mover_pod: &'a Value, mover: &'a Value) -> Self {
        Self {
            name: format!("{}-{order}", object_name(key)),
            order,
            mover_pod,
            template: &mover["spec"]["template"]["spec"],
        }
    }

    fn volume(&self, name: &str) -> &Value {
        let mut volumes = self.template["volumes"].as_array().into_iter().flatten();
        let found = volumes.find(|volume| volume["name"] == name);
        found.unwrap_or(&Value::Null)
    }

    /// The name of the workload's claim.
    #[must_use]
    pub fn source(&self) -> &str {
        let name = &self.volume("claim-0")["persistentVolumeClaim"]["claimName"];
        name.as_str().unwrap_or_default()
    }

    fn object(&self, api_version: &str, kind: &str, spec: &Value) -> Value {
        let metadata = json!({
            "name": self.name, "labels": {SNAPSHOT_LABEL: self.order.to_string()}, "ownerReferences": owned_by("v1", "Pod", self.mover_pod),
        });
        json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})
    }

    /// The `VolumeSnapshot`, of the default class of the claim's CSI driver.
    #[must_use]
    pub fn volume_snapshot(&self) -> Value {
        let (group, kind) = SNAPSHOT_KIND;
        let spec = json!({"source": {"persistentVolumeClaimName": self.source()}});
        self.object(&format!("{group}/v1"), kind, &spec)
    }

    /// The claim from the ready `snapshot` of the claim `source`. A volume may be larger than its claim has requested.
    #[must_use]
    pub fn claim(&self, source: &Value, snapshot: &Value) -> Value {
        let restored = &snapshot["status"]["restoreSize"];
        let size = if restored.is_null() || restored == "0" {
            &source["status"]["capacity"]["storage"]
        } else {
            restored
        };
        let spec = json!({
            "accessModes": source["spec"]["accessModes"], "storageClassName": source["spec"]["storageClassName"],
            "resources": {"requests": {"storage": size}},
            "dataSource": {"apiGroup": SNAPSHOT_KIND.0, "kind": SNAPSHOT_KIND.1, "name": self.name},
        });
        self.object("v1", CLAIM, &spec)
    }

    /// The reader runs like the mover, on any of its nodes. For a claim that is read-only, the kubelet changes no file's group.
    #[must_use]
    pub fn reader(&self) -> Value {
        let mover = &self.template["containers"][0];
        let mounts = json!([
            {"name": "secret", "mountPath": "/secret", "readOnly": true},
            {"name": "snapshot", "mountPath": format!("/volumes/{}", self.source()), "readOnly": true},
        ]);
        let mut pod = self.template.clone();
        pod["containers"] = json!([{
            "name": "reader", "image": mover["image"], "securityContext": mover["securityContext"], "resources": mover["resources"],
            "args": ["read-snapshot", format!("--listen=0.0.0.0:{}", Self::PORT)], "volumeMounts": mounts,
        }]);
        let claim = json!({"name": "snapshot", "persistentVolumeClaim": {"claimName": self.name, "readOnly": true}});
        pod["volumes"] = json!([self.volume("secret"), claim]);
        if let Some(affinity) = pod["affinity"].as_object_mut() {
            affinity.remove("podAffinity");
        }
        let labels = json!({SNAPSHOT_LABEL: self.order.to_string()});
        let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
        self.object("apps/v1", "Deployment", &spec)
    }
}

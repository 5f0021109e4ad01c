//! The objects for one copy with `consistency: Snapshot`: a `VolumeSnapshot` of each claim of a
//! mover, a claim from each snapshot, and a reader that mounts these claims. The mover's pod owns
//! them all.

use serde_json::{Value, json};

use super::{
    driver::{CLAIM, SNAPSHOT_KIND, object_name, owned_by},
    mover::keep_out_of_meshes,
};
use crate::{id::WorkloadKey, model::fields::items};

/// The label of these objects and of the reader's pod, with the id of the mover's order.
pub const SNAPSHOT_LABEL: &str = "hanse.dev/snapshot";

/// An order of a primary's mover, with the objects that the API server has.
pub struct Snapshot<'a> {
    name: String,
    order: u32,
    /// The number of the mover's claim that it is of.
    claim: usize,
    mover_pod: &'a Value,
    /// The pod's specification in the mover's Deployment, which lacks the additions of admission
    /// webhooks.
    template: &'a Value,
}

impl<'a> Snapshot<'a> {
    /// The group and the kind of each object, in the order of their deletion.
    pub const KINDS: [(&'static str, &'static str); 3] =
        [("apps", "Deployment"), ("", CLAIM), SNAPSHOT_KIND];

    /// The port at which a reader serves the mover.
    pub const PORT: u16 = 7446;

    /// The snapshot of the mover's first claim for the order with this id.
    #[must_use]
    pub fn new(key: &WorkloadKey, order: u32, mover_pod: &'a Value, mover: &'a Value) -> Self {
        Self {
            name: format!("{}-{order}", object_name(key)),
            order,
            claim: 0,
            mover_pod,
            template: &mover["spec"]["template"]["spec"],
        }
    }

    /// The snapshots of all the mover's claims for the same order.
    pub fn of_each_claim(&self) -> impl Iterator<Item = Self> {
        let names = items(self.template, "/volumes").filter_map(|volume| volume["name"].as_str());
        let numbers = names.filter_map(|name| name.strip_prefix("claim-")?.parse().ok());
        numbers.map(|claim| Self {
            name: if claim == 0 {
                self.name.clone()
            } else {
                format!("{}-{claim}", self.name)
            },
            claim,
            ..*self
        })
    }

    fn volume(&self, name: &str) -> &Value {
        let mut volumes = items(self.template, "/volumes");
        let found = volumes.find(|volume| volume["name"] == name);
        found.unwrap_or(&Value::Null)
    }

    /// The name of the workload's claim.
    #[must_use]
    pub fn source(&self) -> &str {
        let name =
            &self.volume(&format!("claim-{}", self.claim))["persistentVolumeClaim"]["claimName"];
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

    /// The claim from the ready `snapshot` of the claim `source`. A volume may be larger than its
    /// claim has requested.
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

    /// The reader runs like the mover, on any of its nodes. For a claim that is read-only, the
    /// kubelet changes no file's group.
    #[must_use]
    pub fn reader(&self) -> Value {
        let mover = &self.template["containers"][0];
        let mut mounts = vec![json!({"name": "secret", "mountPath": "/secret", "readOnly": true})];
        let mut volumes = vec![self.volume("secret").clone()];
        for snapshot in self.of_each_claim() {
            let name = format!("snapshot-{}", snapshot.claim);
            mounts.push(json!({"name": name, "mountPath": format!("/volumes/{}", snapshot.source()), "readOnly": true}));
            volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": snapshot.name, "readOnly": true}}));
        }
        let mut pod = self.template.clone();
        pod["containers"] = json!([{
            "name": "reader", "image": mover["image"], "securityContext": mover["securityContext"], "resources": mover["resources"],
            "args": ["read-snapshot", format!("--listen=[::]:{}", Self::PORT)], "volumeMounts": mounts,
        }]);
        pod["volumes"] = json!(volumes);
        if let Some(affinity) = pod["affinity"].as_object_mut() {
            affinity.remove("podAffinity");
        }
        let labels = json!({SNAPSHOT_LABEL: self.order.to_string()});
        let mut metadata = json!({"labels": labels});
        keep_out_of_meshes(&mut metadata);
        let spec = json!({"selector": {"matchLabels": labels}, "template": {"metadata": metadata, "spec": pod}});
        self.object("apps/v1", "Deployment", &spec)
    }
}

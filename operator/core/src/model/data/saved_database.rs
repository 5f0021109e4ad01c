//! The objects that save a diverged database before it rejoins: a Job, and a claim that Hanse never
//! deletes.

use serde_json::{Value, json};

use super::{
    cloudnative_pg::POSTGRES_USER,
    driver::{CLAIM, object_name, owned_by},
    mover::NODE,
    volumes::{MEBIBYTE, STORE_FACTOR},
};
use crate::{
    capacity::thousandths,
    id::{Epoch, WorkloadKey},
    model::fields,
};

/// The label with which `CloudNativePG` marks the pod and the claims of one instance.
const INSTANCE_LABEL: &str = "cnpg.io/instanceName";

/// A `Cluster` as the API server has it, with the claims of its last primary instance.
pub struct SavedDatabase<'a> {
    name: String,
    cluster: &'a Value,
    claims: Vec<&'a Value>,
}

impl<'a> SavedDatabase<'a> {
    /// Chooses among the `claims` of the namespace. `None` if the `Cluster` has no primary instance
    /// with a claim.
    #[must_use]
    pub fn new(key: &WorkloadKey, cluster: &'a Value, claims: &'a [Value]) -> Option<Self> {
        let instance = cluster["status"]["currentPrimary"].as_str()?;
        let of_instance = |claim: &&Value| claim["metadata"]["labels"][INSTANCE_LABEL] == instance;
        let claims: Vec<_> = claims.iter().filter(of_instance).collect();
        (!claims.is_empty()).then(|| Self {
            name: object_name(key),
            cluster,
            claims,
        })
    }

    /// The claim for the saved files.
    #[must_use]
    pub fn store(&self) -> Value {
        let mut mebibytes = 0;
        for claim in &self.claims {
            let size = claim["spec"]["resources"]["requests"]["storage"].as_str();
            let bytes = size.and_then(thousandths).unwrap_or_default() / 1_000;
            mebibytes += bytes.div_ceil(MEBIBYTE) * STORE_FACTOR;
        }
        let class = self
            .claims
            .first()
            .map(|claim| &claim["spec"]["storageClassName"]);
        let spec = json!({
            "accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": {"requests": {"storage": format!("{mebibytes}Mi")}},
        });
        json!({"apiVersion": "v1", "kind": CLAIM, "metadata": {"name": self.name}, "spec": spec})
    }

    /// The Job for the order of `epoch`. It runs beside the instance's pod, to whose node the
    /// volumes are attached.
    #[must_use]
    pub fn job(&self, epoch: Epoch, image: &str) -> Value {
        let mut volumes =
            vec![json!({"name": "store", "persistentVolumeClaim": {"claimName": self.name}})];
        let mut mounts = vec![json!({"name": "store", "mountPath": "/store"})];
        for (number, claim) in self.claims.iter().enumerate() {
            let volume = format!("claim-{number}");
            let name = fields::name(claim);
            volumes.push(json!({"name": volume, "persistentVolumeClaim": {"claimName": name, "readOnly": true}}));
            mounts.push(
                json!({"name": volume, "mountPath": format!("/volumes/{name}"), "readOnly": true}),
            );
        }
        let container = json!({
            "name": "save", "image": image, "args": ["save-database", format!("--epoch={}", epoch.0)], "volumeMounts": mounts,
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
            "resources": {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"memory": "1Gi"}},
        });
        let spec = &self.cluster["spec"];
        let [user, group] = ["postgresUID", "postgresGID"]
            .map(|field| spec[field].as_u64().unwrap_or(POSTGRES_USER));
        let instance = json!({INSTANCE_LABEL: self.cluster["status"]["currentPrimary"]});
        let beside = json!({"weight": 100, "podAffinityTerm": {"topologyKey": NODE, "labelSelector": {"matchLabels": instance}}});
        let pod = json!({
            "containers": [container], "volumes": volumes, "restartPolicy": "OnFailure", "automountServiceAccountToken": false,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": user, "runAsGroup": group, "fsGroup": group, "seccompProfile": {"type": "RuntimeDefault"},
            },
            "nodeSelector": spec["affinity"]["nodeSelector"], "tolerations": spec["affinity"]["tolerations"],
            "affinity": {"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [beside]}},
        });
        let owner = owned_by("postgresql.cnpg.io/v1", "Cluster", self.cluster);
        json!({
            "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": format!("{}-{}", self.name, epoch.0), "ownerReferences": owner},
            // The kubelet retries every five minutes, and the pod keeps its log.
            "spec": {"backoffLimit": i32::MAX, "template": {"spec": pod}},
        })
    }
}

//! The database of a rehearsal: one instance of `CloudNativePG`, cloned from the follower's
//! instances in the same cluster.

use serde_json::{Value, json};

use super::objects::{RehearsalObjects, policy};
use crate::{
    data::{DATABASE_LABEL, POD_PATCH, SKIP_ARCHIVING, clone_of, pooled_database},
    model::fields::{items, text},
    workload::WorkloadSpec,
};

const POSTGRESQL_PORT: u16 = 5432;

/// The port at which the operator of `CloudNativePG` asks an instance for its status.
const STATUS_PORT: u16 = 8000;

impl RehearsalObjects<'_> {
    /// The `Cluster` that clones the live `follower`. It has no backups, no cloud identity and no
    /// load balancer.
    #[must_use]
    pub fn database(&self, follower: &Value) -> Value {
        let name = text(follower, "/metadata/name");
        let mut spec = clone_of(
            follower,
            &format!("{name}-rw.{}.svc", self.production),
            self.key,
        );
        let changes = json!({
            "instances": 1, "enablePDB": false, "smartShutdownTimeout": 0, "stopDelay": 5, "minSyncReplicas": null, "maxSyncReplicas": null,
            "imageName": follower["status"]["image"], "imageCatalogRef": null,
            "backup": null, "plugins": null, "monitoring": null, "managed": {"services": null},
            "serviceAccountTemplate": null, "inheritedMetadata": null, "priorityClassName": null, "topologySpreadConstraints": null,
            "postgresql": {"synchronous": null, "parameters": {"archive_mode": null}},
        });
        json_patch::merge(&mut spec, &changes);
        // An instance needs the API server, so only the operator's port proves its isolation.
        // CloudNativePG parses a patched pod over the old pod, so a container at an existing index
        // would inherit fields.
        let probe =
            json!([{"op": "add", "path": "/spec/initContainers/-", "value": self.probe(&[])}]);
        let annotations = json!({SKIP_ARCHIVING: "enabled", POD_PATCH: probe.to_string()});
        json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": name, "annotations": annotations}, "spec": spec})
    }

    /// The `NetworkPolicies` that let the instances of the `Cluster` `name` reach the API server,
    /// and its first Job the follower. `api_servers` are the `EndpointSlice`s of the Service
    /// `kubernetes`.
    #[must_use]
    pub fn database_policies(&self, name: &str, api_servers: &[Value]) -> [Value; 2] {
        let mut egress = Vec::new();
        for slice in api_servers {
            let prefix = if slice["addressType"] == "IPv6" {
                128
            } else {
                32
            };
            let addresses =
                items(slice, "/endpoints").filter_map(|endpoint| endpoint["addresses"][0].as_str());
            let peers: Vec<_> = addresses
                .map(|address| json!({"ipBlock": {"cidr": format!("{address}/{prefix}")}}))
                .collect();
            let ports: Vec<_> = items(slice, "/ports")
                .map(|port| json!({"port": port["port"]}))
                .collect();
            // A rule without peers or without ports would admit all.
            if !peers.is_empty() && !ports.is_empty() {
                egress.push(json!({"to": peers, "ports": ports}));
            }
        }
        let labels = json!({DATABASE_LABEL: name});
        let managed = json!({
            "podSelector": {"matchLabels": labels}, "policyTypes": ["Ingress", "Egress"], "egress": egress,
            "ingress": [{"from": [{"namespaceSelector": {}}], "ports": [{"port": STATUS_PORT}]}],
        });
        let cloning = json!({
            "podSelector": {"matchLabels": labels, "matchExpressions": [{"key": "cnpg.io/jobRole", "operator": "Exists"}]}, "policyTypes": ["Egress"],
            "egress": [{"to": [self.follower_pods(&labels)], "ports": [{"port": POSTGRESQL_PORT}]}],
        });
        [
            policy("hanse-database", &managed),
            policy("hanse-clone", &cloning),
        ]
    }

    /// A Service for each `Pooler` in `spec`, which leads to the database itself.
    pub(super) fn pooler_services(spec: &WorkloadSpec) -> impl Iterator<Item = Value> {
        spec.manifests.iter().filter_map(|manifest| {
            let pooler = Value::from(manifest.object());
            let selector = json!({DATABASE_LABEL: pooled_database(&pooler)?, "cnpg.io/podRole": "instance"});
            let spec = json!({"selector": selector, "ports": [{"port": POSTGRESQL_PORT}]});
            Some(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": manifest.name}, "spec": spec}))
        })
    }
}

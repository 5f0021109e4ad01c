//! The objects of a rehearsal. Its pods have production's passwords, so no object may give them a
//! route out of the namespace.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::names::{HOSTS, HOSTS_FILE, check_namespace_file, disguise};
use crate::{
    id::WorkloadKey,
    isolation::{POD_SECURITY_PREFIX, dns_rules},
    model::fields::{items, text},
    workload::{FenceImage, GroupKind, Mode, WorkloadSpec},
};

/// The label of a rehearsal's namespace, with the workload's id.
pub const REHEARSAL_LABEL: &str = "hanse.dev/rehearsal";

/// The Job that proves the isolation before any Secret is there.
pub const PROBE_JOB: &str = "hanse-isolation";

/// The user's Job.
pub const CHECK_JOB: &str = "hanse-check";

/// The label of the pods that restore the volumes, which alone may reach the follower's movers.
const RESTORE_LABEL: &str = "hanse.dev/restore";

const API_SERVER: &str = "kubernetes.default.svc:443";

/// The port at which a follower's mover lends its copy.
const LOAN_PORT: u16 = 7446;

/// The kinds that a rehearsal starts. Routes, Jobs, policies and custom objects could act outside
/// the namespace.
const KINDS: [(&str, &str); 8] = [
    ("", "ConfigMap"),
    ("", "PersistentVolumeClaim"),
    ("", "Secret"),
    ("", "Service"),
    ("", "ServiceAccount"),
    ("apps", "DaemonSet"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
];

/// The fields of a volume that share no storage with production.
const PRIVATE_VOLUMES: [&str; 9] = [
    "name",
    "configMap",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// The rehearsal of one workload in one member.
pub struct RehearsalObjects<'a> {
    pub(super) key: &'a WorkloadKey,
    operator: &'a FenceImage,
    /// The namespace of the follower's objects.
    pub production: String,
    /// The namespace of the rehearsal.
    pub namespace: String,
}

impl<'a> RehearsalObjects<'a> {
    /// The namespace in which the workload with this id is rehearsed.
    #[must_use]
    pub fn namespace_of(id: &str) -> String {
        format!("hanse-rehearsal-{id}")
    }

    /// Whether a rehearsal has made this namespace. A user may give the label to another namespace,
    /// so that a `NetworkPolicy` admits it.
    #[must_use]
    pub fn is_namespace(name: &str, labels: &BTreeMap<String, String>) -> bool {
        labels
            .get(REHEARSAL_LABEL)
            .is_some_and(|id| name == Self::namespace_of(id))
    }

    /// The rehearsal of `key` in a cluster that has its objects in the namespace `production`.
    #[must_use]
    pub fn new(key: &'a WorkloadKey, operator: &'a FenceImage, production: String) -> Self {
        let namespace = Self::namespace_of(&key.id());
        Self {
            key,
            operator,
            production,
            namespace,
        }
    }

    /// The Namespace, with the pod security of the Namespace `production`, and with its mark as the
    /// namespace of a guest.
    #[must_use]
    pub fn namespace_object(&self, production: &Value) -> Value {
        let mut labels = production["metadata"]["labels"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        labels.retain(|label, _| {
            label.starts_with(POD_SECURITY_PREFIX) || label == "hanse.dev/guest"
        });
        labels.insert(REHEARSAL_LABEL.to_owned(), json!(self.key.id()));
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.namespace, "labels": labels}})
    }

    /// The copy of a `ResourceQuota` or a `LimitRange` of the namespace `production`.
    #[doc(hidden)]
    #[must_use]
    pub fn limit_like(kind: &str, live: &Value) -> Value {
        json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": live["metadata"]["name"]}, "spec": live["spec"]})
    }

    /// The `NetworkPolicies`. The workload's own policies are left out, because the permissions of
    /// all policies add up.
    #[must_use]
    pub fn policies(&self) -> [Value; 2] {
        let [dns, unprivileged_dns] = dns_rules();
        let own = json!([{"podSelector": {}}]);
        let movers = self.follower_pods(&json!({crate::data::DATA_LABEL: self.key.id()}));
        let isolated = json!({
            "podSelector": {}, "policyTypes": ["Ingress", "Egress"], "ingress": [{"from": own}], "egress": [{"to": own}, dns, unprivileged_dns],
        });
        let restoring = json!({
            "podSelector": {"matchLabels": {RESTORE_LABEL: "true"}}, "policyTypes": ["Egress"],
            "egress": [{"to": [movers], "ports": [{"port": LOAN_PORT}]}],
        });
        [
            policy("hanse-isolation", &isolated),
            policy("hanse-restore", &restoring),
        ]
    }

    /// The peer of a `NetworkPolicy` for the follower's pods with `labels`.
    pub(super) fn follower_pods(&self, labels: &Value) -> Value {
        json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": self.production}}, "podSelector": {"matchLabels": labels}})
    }

    /// The container that ends once its pod reaches neither the operator nor any of the `other`
    /// addresses.
    pub(super) fn probe(&self, other: &[&str]) -> Value {
        let operator = self.operator.ask.split(',').next().unwrap_or_default();
        self.container(PROBE_JOB, &[&["await-isolation", operator], other].concat())
    }

    /// A small container of the operator's image. A quota may demand a limit for the CPU, and a
    /// tenth of a core is enough.
    pub(super) fn container(&self, name: &str, arguments: &[&str]) -> Value {
        let security = json!({
            "runAsNonRoot": true, "runAsUser": 65532, "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        });
        json!({
            "name": name, "image": self.operator.image, "args": arguments,
            "securityContext": security, "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"cpu": "100m", "memory": "64Mi"}},
        })
    }

    /// The Job [`PROBE_JOB`].
    #[must_use]
    pub fn probe_job(&self) -> Value {
        job(
            PROBE_JOB,
            &json!({"spec": {"containers": [self.probe(&[API_SERVER])], "automountServiceAccountToken": false}}),
        )
    }

    /// An empty claim like `claim`, which may be a manifest or a follower's claim.
    #[must_use]
    pub fn empty_claim(claim: &Value) -> Value {
        let spec = only(
            &claim["spec"],
            &["accessModes", "resources", "storageClassName", "volumeMode"],
        );
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": claim["metadata"]["name"]}, "spec": spec})
    }

    /// The names of the application's claims that the Deployment `mover` mounts.
    pub fn claims_of(mover: &Value) -> impl Iterator<Item = &str> {
        let volumes =
            items(mover, "/spec/template/spec/volumes").filter(|volume| volume["name"] != "store");
        volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
    }

    /// The Job that fills the claims of the Deployment `mover` with the copy of `as_of_ms`. It runs
    /// as that mover does.
    #[must_use]
    pub fn restore_job(mover: &Value, address: std::net::IpAddr, as_of_ms: u64) -> Value {
        let mut pod = mover["spec"]["template"]["spec"].clone();
        let source = std::net::SocketAddr::new(address, LOAN_PORT);
        let without_store = |list: &Value| -> Vec<Value> {
            list.as_array()
                .into_iter()
                .flatten()
                .filter(|it| it["name"] != "store")
                .cloned()
                .collect()
        };
        let mut container = only(
            &pod["containers"][0],
            &["image", "securityContext", "resources"],
        );
        container["name"] = json!("restore");
        container["args"] = json!([
            "borrow-copy",
            format!("--source={source}"),
            format!("--as-of={as_of_ms}")
        ]);
        container["volumeMounts"] = json!(without_store(&pod["containers"][0]["volumeMounts"]));
        (pod["containers"], pod["volumes"]) =
            (json!([container]), json!(without_store(&pod["volumes"])));
        pod["affinity"] = only(&pod["affinity"], &["nodeAffinity"]);
        yield_to_production(&mut pod);
        let name = text(mover, "/metadata/name").replacen("hanse-data", "restore", 1);
        job(
            &name,
            &json!({"metadata": {"labels": {RESTORE_LABEL: "true"}}, "spec": pod}),
        )
    }

    /// The application's objects in `spec`, which has this member's overrides and the values of its
    /// Secrets.
    pub fn objects(&self, spec: &WorkloadSpec) -> Result<Vec<Value>, String> {
        let mut objects: Vec<_> = Self::pooler_services(spec).collect();
        for manifest in &spec.manifests {
            let (kind, mut object) = (manifest.group_kind(), Value::from(manifest.object()));
            if !KINDS.iter().any(|(group, name)| kind.is(group, name))
                || object["type"] == "kubernetes.io/service-account-token"
            {
                continue;
            }
            // An annotation may publish a host name, copy a Secret, or give a cloud's identity.
            object["metadata"] = only(&object["metadata"], &["name", "labels"]);
            check_namespace_file(&object).map_err(|cause| format!("{manifest} {cause}"))?;
            match manifest.kind.as_str() {
                "PersistentVolumeClaim" => object = Self::empty_claim(&object),
                "Service" => {
                    make_internal(&mut object["spec"]);
                    // The cluster's own resolver follows an `externalName`.
                    rename(&mut object["spec"], &self.production, &self.namespace);
                }
                "Deployment" if spec.placement.mode != Mode::Single => {
                    object["spec"]["replicas"] = json!(1);
                }
                _ => {}
            }
            if kind.has_pods() {
                self.confine(
                    &mut object["spec"]["template"],
                    manifest.kind == "StatefulSet",
                )
                .map_err(|cause| format!("{manifest} {cause}"))?;
            }
            objects.push(object);
        }
        Ok(objects)
    }

    /// The Job [`CHECK_JOB`], from the user's Job. It runs once unless that Job has a
    /// `backoffLimit`.
    pub fn check_job(&self, written: &str) -> Result<Value, String> {
        let mut written: Value = serde_json::from_str(written)
            .map_err(|error| format!("the check is no Job: {error}"))?;
        // The owner need not know the name that a host gives the namespace.
        rename(&mut written, self.key.namespace.as_str(), &self.production);
        if !GroupKind::of(&written).is("batch", "Job")
            || !written["spec"]["template"]["spec"]["containers"].is_array()
        {
            return Err("the check must be a Job with containers".to_owned());
        }
        let template = &mut written["spec"]["template"];
        self.confine(template, false)
            .map_err(|cause| format!("the check {cause}"))?;
        let mut check = job(CHECK_JOB, template);
        check["spec"]["backoffLimit"] =
            json!(written["spec"]["backoffLimit"].as_u64().unwrap_or(0));
        Ok(check)
    }

    /// An enforcer may isolate a new pod only after a moment, so each pod waits for its own
    /// isolation.
    fn confine(&self, template: &mut Value, has_domain: bool) -> Result<(), String> {
        if !is_template(template) {
            return Err("has no pod".to_owned());
        }
        let writer = self.container(
            HOSTS,
            &["alias-hosts", &self.namespace, &self.production, HOSTS_FILE],
        );
        disguise(template, &self.production, has_domain, writer)?;
        let pod = &mut template["spec"];
        let containers = || items(pod, "/containers").chain(items(pod, "/initContainers"));
        let uses_node = ["hostNetwork", "hostPID", "hostIPC"]
            .iter()
            .any(|field| pod[field] == true)
            || containers().any(|container| container["securityContext"]["privileged"] == true);
        if uses_node {
            return Err(
                "is privileged or uses a namespace of its node, so no NetworkPolicy confines it"
                    .to_owned(),
            );
        }
        let shared = items(pod, "/volumes")
            .filter_map(Value::as_object)
            .flat_map(Map::keys)
            .find(|field| !PRIVATE_VOLUMES.contains(&field.as_str()));
        if let Some(kind) = shared {
            return Err(format!(
                "has a volume of type `{kind}`, which production may use too"
            ));
        }
        let first = [self.probe(&[API_SERVER])]
            .into_iter()
            .chain(items(pod, "/initContainers").cloned());
        pod["initContainers"] = first.collect();
        // Its data is thrown away, so the removal waits for no clean shutdown.
        pod["terminationGracePeriodSeconds"] = json!(1);
        yield_to_production(pod);
        Ok(())
    }
}

/// Whether the fields that a rehearsal edits have their types. A check Job has passed no
/// validation.
fn is_template(template: &Value) -> bool {
    let is_object_or_null = |value: &Value| value.is_object() || value.is_null();
    let metadata = &template["metadata"];
    let mut containers =
        items(template, "/spec/containers").chain(items(template, "/spec/initContainers"));
    template["spec"].is_object()
        && is_object_or_null(metadata)
        && is_object_or_null(&metadata["annotations"])
        && containers.all(Value::is_object)
}

pub(super) fn policy(name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec})
}

/// Points each name of the form `SERVICE.NAMESPACE.svc` to another namespace.
fn rename(value: &mut Value, from: &str, to: &str) {
    match value {
        Value::String(text) => *text = text.replace(&format!(".{from}.svc"), &format!(".{to}.svc")),
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, from, to)),
        Value::Object(fields) => fields
            .values_mut()
            .for_each(|field| rename(field, from, to)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn only(object: &Value, fields: &[&str]) -> Value {
    let kept = fields
        .iter()
        .filter_map(|field| Some(((*field).to_owned(), object.get(field)?.clone())));
    Value::Object(kept.collect())
}

/// A pod of a rehearsal preempts no pod and takes no port of a node. Its volumes are placed before
/// it is, so it asks for no spread.
fn yield_to_production(pod: &mut Value) {
    let affinity = only(&pod["affinity"], &["nodeAffinity", "podAffinity"]);
    let Some(fields) = pod.as_object_mut() else {
        return;
    };
    fields.retain(|field, _| {
        !["priority", "priorityClassName", "topologySpreadConstraints"].contains(&field.as_str())
    });
    fields.insert("affinity".to_owned(), affinity);
    for container in fields
        .get_mut("containers")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        for port in container
            .get_mut("ports")
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            port.as_object_mut().map(|port| port.remove("hostPort"));
        }
    }
}

fn make_internal(service: &mut Value) {
    let mut internal = only(
        service,
        &[
            "selector",
            "publishNotReadyAddresses",
            "sessionAffinity",
            "externalName",
        ],
    );
    let ports = items(service, "/ports")
        .map(|port| only(port, &["name", "port", "protocol", "targetPort"]));
    internal["ports"] = ports.collect();
    if service["type"] == "ExternalName" {
        internal["type"] = json!("ExternalName");
    } else if service["clusterIP"] == "None" {
        internal["clusterIP"] = json!("None");
    }
    *service = internal;
}

/// A failed container leaves its last lines in the pod's status.
fn job(name: &str, template: &Value) -> Value {
    let mut template = template.clone();
    template["spec"]["restartPolicy"] = json!("Never");
    let containers = template["spec"]["containers"]
        .as_array_mut()
        .into_iter()
        .flatten();
    for container in containers.filter(|container| container.is_object()) {
        container["terminationMessagePolicy"] = json!("FallbackToLogsOnError");
    }
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"backoffLimit": 0, "template": template}})
}

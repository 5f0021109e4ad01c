//! The mover of one set of volumes. Its pod gets the scheduling and security settings of the
//! application's pod.

use serde_json::{Value, json};

use super::{
    Role,
    driver::{DATA_LABEL, Site, object_at, object_name, prepend},
    sets::{INDEX_LABEL, SET_LABEL, VolumeSet},
};
use crate::{
    capacity::{PodDemand, device_tolerations},
    id::WorkloadKey,
    json::Json,
    model::fields::items,
    workload::{LAST_PASSIVE_WAVE, STOP_ANNOTATION, WAVE_ANNOTATION, WorkloadSpec, selects_labels},
};

pub(super) const MOVER_WAVE: u8 = LAST_PASSIVE_WAVE + 1;

/// The ports of a mover for its followers, and for the operator.
pub(super) const COPY_PORT: u16 = 7446;
pub(super) const STATUS_PORT: u16 = 7447;

/// The port at which the movers of one member agree on each copy.
const SIBLING_PORT: u16 = 7448;

/// The label of the mover and of the pods that mount claims, with the workload's id.
pub const DATA_NODE_LABEL: &str = "hanse.dev/data-node";

pub(super) const NODE: &str = "kubernetes.io/hostname";
pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
pub(super) const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// The term that keeps a pod beside the pods with `label`.
pub(super) fn beside(label: &str, id: &str) -> Value {
    json!({"topologyKey": NODE, "labelSelector": {"matchLabels": {label: id}}})
}

/// Whether `object` is the Deployment of a mover.
#[must_use]
pub fn is_mover(object: &Value) -> bool {
    object["kind"] == "Deployment"
        && !object["spec"]["selector"]["matchLabels"][DATA_LABEL].is_null()
}

/// Whether the mover in this template of pods takes its role from its Secret.
pub(super) fn reads_its_role(template: &Value) -> bool {
    let mut arguments = items(template, "/spec/containers/0/args");
    arguments.any(|argument| argument == "--role=idle")
}

pub(super) fn role(site: &Site<'_>) -> &'static str {
    if site.role.serves() {
        "primary"
    } else {
        "follower"
    }
}

/// The address of a set's mover in the own member. The set's other Service leads to the primary's
/// member.
pub(super) fn local_address(set: &VolumeSet<'_>, key: &WorkloadKey) -> String {
    format!("{}-local:{SIBLING_PORT}", set.name(key))
}

/// A mover is not ready before it has heard its siblings.
pub(super) fn local_service(set: &VolumeSet<'_>, key: &WorkloadKey) -> Value {
    let (name, selector) = set.endpoint(key);
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": format!("{name}-local")},
        "spec": {"selector": selector, "ports": [{"port": SIBLING_PORT}], "publishNotReadyAddresses": true},
    })
}

/// Its wave makes an application without a guard wait until the mover has finished restoring and no
/// longer follows.
pub(super) fn deployment(site: &Site<'_>, set: &VolumeSet<'_>, all: &[VolumeSet<'_>]) -> Value {
    let (name, labels) = set.endpoint(site.key);
    let annotations = json!({WAVE_ANNOTATION: MOVER_WAVE.to_string(), STOP_ANNOTATION: "None"});
    // A new circle means a new password, which a running pod would get a minute late.
    let pod_annotations = json!({"hanse.dev/circle": site.spec.sealed.as_ref().map_or_default(|it| it.circle.to_string())});
    let mut pod_labels = labels.clone();
    pod_labels[DATA_NODE_LABEL] = json!(site.key.id());
    let mut metadata = json!({"labels": pod_labels, "annotations": pod_annotations});
    keep_out_of_meshes(&mut metadata);
    let mut pod = pod(site, set);
    inherit(&mut pod, site.spec, set);
    if set.is_sole {
        pod["affinity"]["podAffinity"][REQUIRED] = json!([beside(DATA_NODE_LABEL, &site.key.id())]);
    } else if !set.spans_nodes {
        inherit_spread(&mut pod, site.key, set, all);
    }
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "annotations": annotations},
        "spec": {
            "replicas": u8::from(site.role != Role::Diverged), "strategy": {"type": "Recreate"}, "selector": {"matchLabels": labels},
            "template": {"metadata": metadata, "spec": pod},
        },
    })
}

/// A mesh's proxy would refuse the operator's polls, and the connections of gateways and movers.
pub(super) fn keep_out_of_meshes(pod_metadata: &mut Value) {
    pod_metadata["labels"]["sidecar.istio.io/inject"] = json!("false");
    pod_metadata["labels"]["istio.io/dataplane-mode"] = json!("none");
    pod_metadata["annotations"]["linkerd.io/inject"] = json!("disabled");
}

fn pod(site: &Site<'_>, set: &VolumeSet<'_>) -> Value {
    let mut volumes = vec![
        json!({"name": "store", "persistentVolumeClaim": {"claimName": set.store(site.key)}}),
        json!({"name": "secret", "secret": {"secretName": object_name(site.key)}}),
    ];
    let mut mounts = vec![
        json!({"name": "store", "mountPath": "/store"}),
        json!({"name": "secret", "mountPath": "/secret", "readOnly": true}),
    ];
    for (number, claim) in set.claims.iter().enumerate() {
        let volume = format!("claim-{number}");
        volumes.push(json!({"name": volume, "persistentVolumeClaim": {"claimName": claim.name}}));
        mounts.push(json!({"name": volume, "mountPath": format!("/volumes/{}", claim.name)}));
    }
    let spec = site.spec;
    // An idle mover takes its role from its Secret, and so keeps its pod and its disks. Only a
    // guard knows when the role has changed.
    let has_guards =
        !set.spans_nodes && (spec.has_fences() || !set.is_sole && spec.source.is_none());
    let role = if has_guards { "idle" } else { role(site) };
    let interval = spec.data.as_ref().map_or(0, |it| it.interval().as_secs());
    let source = format!("--source={}:{}", set.name(site.key), COPY_PORT);
    // The application waits while the mover works in a pause.
    let is_awaited = spec.pauses_for_copies() && (has_guards || site.role.serves());
    let cpu = if is_awaited { "100m" } else { "10m" };
    // Each copy has new threads. With glibc's default, the arena of each thread would keep the
    // memory of a whole directory.
    let mut variables = vec![json!({"name": "MALLOC_ARENA_MAX", "value": "1"})];
    if !set.is_sole {
        variables.push(json!({"name": "HANSE_MOVER_SET", "value": local_address(set, site.key)}));
        variables.extend(
            set.spans_nodes
                .then(|| json!({"name": "HANSE_MOVER_SHARED", "value": "true"})),
        );
    }
    let container = json!({
        "name": "mover", "image": site.image.image, "volumeMounts": mounts, "securityContext": security(set), "env": variables,
        "args": ["mover", format!("--role={role}"), source, format!("--interval={interval}s")],
        "readinessProbe": {"httpGet": {"path": "/readyz", "port": STATUS_PORT}, "periodSeconds": 1, "timeoutSeconds": 3},
        "resources": {"requests": {"cpu": cpu, "memory": "64Mi"}, "limits": {"memory": "1Gi"}},
    });
    json!({
        "containers": [container], "volumes": volumes, "automountServiceAccountToken": false, "enableServiceLinks": false,
        "terminationGracePeriodSeconds": 2,
    })
}

/// The security context of a mover's container, and of the guards of its volumes.
pub(super) fn security(set: &VolumeSet<'_>) -> Value {
    let user = set.user();
    let mut capabilities = json!({"drop": ["ALL"]});
    if user == 0 {
        capabilities["add"] = json!(["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"]);
    }
    let mut security = json!({
        "runAsUser": user, "runAsNonRoot": user != 0, "capabilities": capabilities,
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "seccompProfile": {"type": "RuntimeDefault"},
    });
    // The runtime labels a volume for each container that mounts it, and only containers with that
    // label can use it.
    let mut containers = set.pods.iter().flat_map(|it| it.pod["containers"].parts());
    let label = containers.find_map(|container| {
        let options = &container["securityContext"]["seLinuxOptions"];
        (!options["level"].is_null()).then_some(options)
    });
    if let Some(options) = label.filter(|_| !set.is_sole) {
        security["seLinuxOptions"] = options.into();
    }
    security
}

/// Lets the mover run only where the application may run, near the application's pod, and with that
/// pod's access to images and files.
fn inherit(mover: &mut Value, spec: &WorkloadSpec, set: &VolumeSet<'_>) {
    let Some(mounting) = set.pods.first() else {
        return;
    };
    let pod = mounting.pod;
    for field in [
        "nodeSelector",
        "tolerations",
        "securityContext",
        "priorityClassName",
    ] {
        if let Some(value) = pod.get(field) {
            mover[field] = value.into();
        }
    }
    // The mover requests no device, so no admission plugin lets it join its pod on a node with
    // GPUs.
    for toleration in device_tolerations(&PodDemand::of(&pod.into()).resources) {
        if !items(mover, "/tolerations").any(|known| *known == toleration) {
            prepend(mover, "tolerations", toleration);
        }
    }
    // By default the kubelet adds the group's rights to every file at each start of a pod.
    if !pod["securityContext"]["fsGroup"].is_null() {
        mover["securityContext"]["fsGroupChangePolicy"] = json!("OnRootMismatch");
    }
    if let Some(secrets) = pull_secrets(spec, pod) {
        mover["imagePullSecrets"] = secrets.into();
    }
    if let Some(nodes) = pod["affinity"].get("nodeAffinity") {
        mover["affinity"]["nodeAffinity"] = nodes.into();
    }
    if mounting.labels().as_object().is_some() {
        let mut term =
            json!({"topologyKey": NODE, "labelSelector": {"matchLabels": mounting.labels()}});
        if let Some((_, ordinal)) = set.ordinal() {
            term["labelSelector"]["matchLabels"][INDEX_LABEL] = json!(ordinal.to_string());
        }
        mover["affinity"]["podAffinity"] =
            json!({PREFERRED: [{"weight": 100, "podAffinityTerm": term}]});
    }
}

/// The pod's pull Secrets, or else those that its account would give it.
fn pull_secrets<'a>(spec: &'a WorkloadSpec, pod: &'a Json) -> Option<&'a Json> {
    let listed = |holder: &'a Json| {
        holder
            .get("imagePullSecrets")
            .filter(|it| it.parts().next().is_some())
    };
    listed(pod).or_else(|| {
        let mut accounts = spec
            .manifests
            .iter()
            .filter(|it| it.kind == "ServiceAccount");
        listed(
            accounts
                .find(|it| pod["serviceAccountName"] == it.name.as_str())?
                .object(),
        )
    })
}

/// A follower's mover is the first pod on its claims, and so decides their node or zone. It keeps
/// away from other movers as the application's pods keep away from one another. The rules are only
/// wishes, so that a mover can always join its pod.
fn inherit_spread(
    mover: &mut Value,
    key: &WorkloadKey,
    set: &VolumeSet<'_>,
    all: &[VolumeSet<'_>],
) {
    let Some(pod) = set.pods.first().map(|mounting| mounting.pod) else {
        return;
    };
    let apart = &pod["affinity"]["podAntiAffinity"];
    let wishes = apart[PREFERRED]
        .parts()
        .map(|wish| &wish["podAffinityTerm"]);
    for rule in apart[REQUIRED]
        .parts()
        .chain(wishes)
        .chain(pod["topologySpreadConstraints"].parts())
    {
        let is_selected = |other: &&VolumeSet<'_>| {
            let mut pods = other.pods.iter();
            !other.spans_nodes && pods.any(|it| selects_labels(&rule["labelSelector"], it.labels()))
        };
        let mut others: Vec<_> = all
            .iter()
            .filter(is_selected)
            .map(|it| it.common_labels(key)[SET_LABEL].take())
            .collect();
        others.dedup();
        if others.is_empty() {
            continue;
        }
        let selector = json!({
            "matchLabels": {DATA_LABEL: key.id()}, "matchExpressions": [{"key": SET_LABEL, "operator": "In", "values": others}],
        });
        let wish = json!({"weight": 50, "podAffinityTerm": {"topologyKey": rule["topologyKey"], "labelSelector": selector}});
        prepend(
            object_at(mover, &["affinity", "podAntiAffinity"]),
            PREFERRED,
            wish,
        );
    }
}

/// The claims that a pod, or a template of pods, mounts.
pub(crate) fn claim_names(pod: &Value) -> impl Iterator<Item = &str> {
    items(pod, "/spec/volumes")
        .filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
}

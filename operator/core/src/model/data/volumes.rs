//! The driver `Volumes`: a mover pod in each member mounts all claims, and followers' movers copy the files from the source's mover.

use serde_json::{Value, json};

use super::{
    Orders, Role,
    driver::{CLAIM, DATA_LABEL, Driver, Probe, Site, object_at, object_name, prepend},
    guard::{self, DATA_NODE_LABEL, NODE, REQUIRED, beside},
};
use crate::{
    capacity::thousandths,
    id::WorkloadKey,
    json::Json,
    workload::{
        Consistency, DataRules, LAST_PASSIVE_WAVE, Manifest, Retention, STOP_ANNOTATION,
        TEMPLATE_CLAIM_ANNOTATION, WAVE_ANNOTATION, WorkloadSpec, fence_users, references,
    },
};

pub(super) static DRIVER: Driver = Driver {
    custom_kind: None,
    added_kinds: &[("apps", "Deployment"), ("", CLAIM)],
    check,
    endpoint,
    port: 7446,
    user: "hanse",
    patch,
    add,
    probe: Probe {
        port: 7447,
        age: "hanse_copy_age_seconds",
        always_knows_age: true,
        position: None,
        writable: None,
        problem: Some("hanse_copy_problem"),
        copy_now: Some("/copy"),
        handover: Some("hanse_copy_handover"),
        timeline: None,
        connected: None,
        diverged: Some("hanse_copy_diverged"),
        busy: Some("hanse_copy_busy"),
        log: None,
    },
    consistency: "Live",
};

const MAX_CLAIMS: usize = 16;
const MOVER_WAVE: u8 = LAST_PASSIVE_WAVE + 1;

/// The store holds the last good copy beside the next, each compressed.
pub(super) const STORE_FACTOR: u64 = 2;
pub(super) const MEBIBYTE: u64 = 1 << 20;

/// A claim to copy.
struct Claim<'a> {
    name: String,
    /// Its manifest, or its template in a `StatefulSet`.
    object: &'a Json,
    is_template: bool,
}

fn claims(spec: &WorkloadSpec) -> Vec<Claim<'_>> {
    let mut claims = Vec::new();
    for manifest in &spec.manifests {
        if manifest.api_version == "v1" && manifest.kind == CLAIM {
            claims.push(Claim {
                name: manifest.name.clone(),
                object: manifest.object(),
                is_template: false,
            });
        }
        let set = &manifest.object()["spec"];
        let ordinal = set["ordinals"]["start"].as_u64().unwrap_or(0);
        for template in set["volumeClaimTemplates"].as_array().unwrap_or_default() {
            let name = template["metadata"]["name"].as_str().unwrap_or_default();
            claims.push(Claim {
                name: format!("{name}-{}-{ordinal}", manifest.name),
                object: template,
                is_template: true,
            });
        }
    }
    claims
}

impl Claim<'_> {
    fn bytes(&self) -> Option<u64> {
        let size = Value::from(&self.object["spec"]["resources"]["requests"]["storage"]);
        Some(thousandths(size.to_string().trim_matches('"'))? / 1_000)
    }

    fn objection(&self) -> Option<&'static str> {
        let spec = &self.object["spec"];
        if spec["volumeMode"] == "Block" {
            return Some("is a block device; use `volumeMode: Filesystem`");
        }
        if spec["accessModes"]
            .parts()
            .any(|it| *it == "ReadWriteOncePod")
        {
            return Some("admits one pod, and the mover is a second; use `ReadWriteOnce`");
        }
        self.bytes()
            .is_none()
            .then_some("has no `resources.requests.storage`")
    }
}

fn check(spec: &WorkloadSpec) -> Result<(), String> {
    let claims = claims(spec);
    if !(1..=MAX_CLAIMS).contains(&claims.len()) {
        return Err(format!(
            "with driver 'Volumes' needs 1 to {MAX_CLAIMS} claims or claim templates in `manifests`, not {}",
            claims.len()
        ));
    }
    for claim in &claims {
        if let Some(why) = claim.objection() {
            return Err(format!("cannot copy claim '{}': it {why}", claim.name));
        }
    }
    if let Some((early, _)) = application_pods(spec).find(|(it, _)| it.wave() <= MOVER_WAVE) {
        return Err(format!(
            "starts its mover in wave {MOVER_WAVE}: give {early} a later wave"
        ));
    }
    if consistency(spec) == Consistency::Snapshot && claims.len() > 1 {
        return Err(format!(
            "with `consistency: Snapshot` copies one claim, not {}, because their snapshots would be of different moments: use `{}`",
            claims.len(),
            if spec.source.is_some() {
                "Live"
            } else {
                "Paused"
            }
        ));
    }
    let is_paused = consistency(spec) == Consistency::Paused;
    let mut unfenced = application_pods(spec).filter(|(manifest, _)| {
        manifest.object()["metadata"]["annotations"][STOP_ANNOTATION] == "None"
    });
    if let Some((manifest, _)) = unfenced.next().filter(|_| is_paused) {
        return Err(format!(
            "cannot pause {manifest}, which has no fence: remove its annotation '{STOP_ANNOTATION}'"
        ));
    }
    let mut mounted = spec.manifests.iter().flat_map(|it| references(it.object()));
    match mounted.find(|id| id.group_kind.is_volume() && claims.iter().all(|it| it.name != id.name))
    {
        Some(id) => Err(format!(
            "cannot copy claim '{}': add it to `manifests`",
            id.name
        )),
        None => Ok(()),
    }
}

fn consistency(spec: &WorkloadSpec) -> Consistency {
    let rules = spec.data.as_ref();
    rules.map(|rules| rules.consistency).unwrap_or_default()
}

fn endpoint(_: &WorkloadSpec, key: &WorkloadKey) -> (String, Value) {
    (object_name(key), json!({DATA_LABEL: key.id()}))
}

/// The JSON pointers to the specifications of its pods that mount a claim.
fn pods_with_claims(spec: &WorkloadSpec, manifest: &Manifest) -> Vec<String> {
    let object = manifest.object();
    let mounts = |value: &Json| references(value).iter().any(|id| id.group_kind.is_volume());
    let mut pointers = manifest.pod_pointers();
    if manifest.group_kind().has_nested_pods() {
        let is_known = spec.knows_kind_of(manifest);
        pointers.retain(|pointer| is_known && object.pointer(pointer).is_some_and(mounts));
    } else if !mounts(object) && object["spec"]["volumeClaimTemplates"].is_null() {
        pointers.clear();
    }
    pointers
}

fn patch(manifest: &Manifest, object: &mut Value, site: &Site<'_>) {
    if spans_nodes(site.spec) {
        return;
    }
    for pointer in pods_with_claims(site.spec, manifest) {
        guard::add(object, &pointer, site, &security(site.spec));
    }
}

/// Whether the pods of a job mount its claims on any node. They then get no guard, which needs the mover's node.
fn spans_nodes(spec: &WorkloadSpec) -> bool {
    let is_shared = |claim: &Claim<'_>| {
        let mut modes = claim.object["spec"]["accessModes"].parts();
        modes.any(|mode| *mode == "ReadWriteMany")
    };
    spec.is_job() && consistency(spec) != Consistency::Paused && claims(spec).iter().all(is_shared)
}

/// Puts the orders and the settings into the mover's Secret, so that their change restarts no pod. A running pod gets the Secret a minute
/// late, so a `resync` restarts the mover, and a `rewind` is part of its pod.
pub(super) fn obey(object: &mut Value, site: &Site<'_>, orders: &Orders) {
    if object["metadata"]["name"] != object_name(site.key) {
        return;
    }
    let discard = orders.discard.map(|epoch| epoch.0.to_string());
    if object["kind"] == "Secret" {
        let consents = [
            ("adopt", orders.adopt.map(|epoch| epoch.0.to_string())),
            ("expect", orders.expects_data.then(|| "true".to_owned())),
            ("save", discard.clone().filter(|_| orders.saves)),
            ("replaced", orders.replaced_ms.map(|time| time.to_string())),
            ("discard", discard),
        ];
        let settings = site.spec.data.as_deref().into_iter().flat_map(settings);
        for (key, value) in consents.into_iter().chain(settings) {
            if let Some(value) = value {
                object_at(object, &["stringData"])[key] = json!(value);
            }
        }
    } else if object["kind"] == "Deployment" {
        let pod = &mut object["spec"]["template"];
        if let Some(epoch) = discard {
            object_at(pod, &["metadata", "annotations"])["hanse.dev/resync"] = json!(epoch);
        }
        if let Some(rewind) = &orders.rewind {
            let order = format!("{} {}", rewind.epoch.0, rewind.as_of);
            let variable = json!({"name": "HANSE_MOVER_REWIND", "value": order});
            prepend(&mut pod["spec"]["containers"][0], "env", variable);
        }
        // The restart that a change causes lets the garbage collector delete the last snapshot.
        if consistency(site.spec) == Consistency::Snapshot {
            let variable = json!({"name": "HANSE_MOVER_SNAPSHOTS", "value": "true"});
            prepend(&mut pod["spec"]["containers"][0], "env", variable);
        }
    }
}

fn settings(rules: &DataRules) -> [(&'static str, Option<String>); 2] {
    let pauses = rules.consistency == Consistency::Paused;
    let keeps = rules.keep != Retention::default();
    [
        ("pause", pauses.then(|| "true".to_owned())),
        ("keep", keeps.then(|| json!(rules.keep).to_string())),
    ]
}

fn add(site: &Site<'_>) -> Vec<Value> {
    let claims = claims(site.spec);
    let of_templates = claims.iter().filter(|it| it.is_template).map(|it| {
        let mut claim = json!({"apiVersion": "v1", "kind": CLAIM});
        claim["spec"] = Value::from(&it.object["spec"]);
        for field in ["labels", "annotations"] {
            claim["metadata"][field] = Value::from(&it.object["metadata"][field]);
        }
        claim["metadata"]["name"] = json!(it.name);
        object_at(&mut claim, &["metadata", "annotations"])[TEMPLATE_CLAIM_ANNOTATION] =
            json!("true");
        claim
    });
    of_templates
        .chain([store(site, &claims), mover(site, &claims)])
        .collect()
}

fn store(site: &Site<'_>, claims: &[Claim<'_>]) -> Value {
    let sizes = claims.iter().filter_map(Claim::bytes);
    let mebibytes: u64 = sizes.map(|it| it.div_ceil(MEBIBYTE) * STORE_FACTOR).sum();
    let mut spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": format!("{mebibytes}Mi")}}});
    if let Some(class) = claims
        .first()
        .and_then(|it| it.object["spec"]["storageClassName"].as_str())
    {
        spec["storageClassName"] = json!(class);
    }
    json!({"apiVersion": "v1", "kind": CLAIM, "metadata": {"name": object_name(site.key)}, "spec": spec})
}

/// Its wave makes the application wait until the mover has finished restoring and no longer follows.
fn mover(site: &Site<'_>, claims: &[Claim<'_>]) -> Value {
    let (name, labels) = endpoint(site.spec, site.key);
    let annotations = json!({WAVE_ANNOTATION: MOVER_WAVE.to_string(), STOP_ANNOTATION: "None"});
    // A new circle means a new password, which a running pod would get a minute late.
    let mut pod_annotations = json!({"hanse.dev/circle": site.spec.sealed.as_ref().map(|it| it.circle.to_string()).unwrap_or_default()});
    let mut pod_labels = labels.clone();
    pod_labels[DATA_NODE_LABEL] = json!(site.key.id());
    // A mesh's proxy would refuse the operator's polls and the gateway's connections.
    pod_labels["sidecar.istio.io/inject"] = json!("false");
    pod_labels["istio.io/dataplane-mode"] = json!("none");
    pod_annotations["linkerd.io/inject"] = json!("disabled");
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "annotations": annotations},
        "spec": {
            "replicas": u8::from(site.role != Role::Diverged), "strategy": {"type": "Recreate"}, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": pod_labels, "annotations": pod_annotations}, "spec": mover_pod(site, claims)},
        },
    })
}

fn mover_pod(site: &Site<'_>, claims: &[Claim<'_>]) -> Value {
    let name = object_name(site.key);
    let mut volumes = vec![
        json!({"name": "store", "persistentVolumeClaim": {"claimName": name}}),
        json!({"name": "secret", "secret": {"secretName": name}}),
    ];
    let mut mounts = vec![
        json!({"name": "store", "mountPath": "/store"}),
        json!({"name": "secret", "mountPath": "/secret", "readOnly": true}),
    ];
    for (number, claim) in claims.iter().enumerate() {
        let volume = format!("claim-{number}");
        volumes.push(json!({"name": volume, "persistentVolumeClaim": {"claimName": claim.name}}));
        mounts.push(json!({"name": volume, "mountPath": format!("/volumes/{}", claim.name)}));
    }
    let role = if site.role.serves() {
        "primary"
    } else {
        "follower"
    };
    let interval = site
        .spec
        .data
        .as_ref()
        .map_or(0, |it| it.interval().as_secs());
    // The application waits while the mover works in a pause.
    let is_awaited = consistency(site.spec) == Consistency::Paused && site.role.serves();
    let cpu = if is_awaited { "100m" } else { "10m" };
    let container = json!({
        "name": "mover", "image": site.image.image, "volumeMounts": mounts, "securityContext": security(site.spec),
        "args": ["mover", format!("--role={role}"), format!("--source={name}:{}", DRIVER.port), format!("--interval={interval}s")],
        // Each copy has new threads. With glibc's default, the arena of each thread would keep the memory of a whole directory.
        "env": [{"name": "MALLOC_ARENA_MAX", "value": "1"}],
        "readinessProbe": {"httpGet": {"path": "/readyz", "port": DRIVER.probe.port}, "periodSeconds": 1, "timeoutSeconds": 3},
        "resources": {"requests": {"cpu": cpu, "memory": "64Mi"}, "limits": {"memory": "1Gi"}},
    });
    let mut pod = json!({
        "containers": [container], "volumes": volumes, "automountServiceAccountToken": false, "enableServiceLinks": false,
        "terminationGracePeriodSeconds": 2,
    });
    inherit_scheduling(&mut pod, site.spec);
    pod["affinity"]["podAffinity"][REQUIRED] = json!([beside(DATA_NODE_LABEL, &site.key.id())]);
    pod
}

/// The workload's pods that mount claims.
fn application_pods(spec: &WorkloadSpec) -> impl Iterator<Item = (&Manifest, &Json)> {
    spec.manifests.iter().flat_map(|manifest| {
        let pointers = pods_with_claims(spec, manifest).into_iter();
        pointers.filter_map(move |pointer| Some((manifest, manifest.object().pointer(&pointer)?)))
    })
}

/// Lets the mover run only where the application may run, and beside pods that were started without `spec.data`.
fn inherit_scheduling(mover: &mut Value, spec: &WorkloadSpec) {
    let Some((manifest, pod)) = application_pods(spec).next() else {
        return;
    };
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
    if let Some(nodes) = pod["affinity"].get("nodeAffinity") {
        mover["affinity"]["nodeAffinity"] = nodes.into();
    }
    if let Some(labels) = manifest.object()["spec"]["template"]["metadata"].get("labels") {
        let term = json!({"topologyKey": NODE, "labelSelector": {"matchLabels": labels}});
        mover["affinity"]["podAffinity"] = json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": term}]});
    }
}

/// The mover runs as the application's user. If that is root, or not one known user, it needs root to read files and set their owners.
fn security(spec: &WorkloadSpec) -> Value {
    let mut users: Vec<_> = application_pods(spec)
        .filter_map(|(_, pod)| Some(fence_users(Value::from(pod).as_object()?)))
        .flatten()
        .collect();
    users.dedup();
    let user = match users[..] {
        [user] => user,
        _ => 0,
    };
    let mut capabilities = json!({"drop": ["ALL"]});
    if user == 0 {
        capabilities["add"] = json!(["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"]);
    }
    json!({
        "runAsUser": user, "runAsNonRoot": user != 0, "capabilities": capabilities,
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "seccompProfile": {"type": "RuntimeDefault"},
    })
}

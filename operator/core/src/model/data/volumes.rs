//! The driver `Volumes`: each set of claims has a mover pod in each member, and followers' movers
//! copy the files from the source's movers.

use serde_json::{Value, json};

use super::{
    Orders,
    driver::{CLAIM, DATA_LABEL, Driver, Probe, Site, object_at, object_name, prepend},
    guard::Guard,
    mover::{self, MOVER_WAVE},
    sets::{Claim, MAX_CLAIMS, MAX_SETS, VolumeSet},
};
use crate::{
    fields,
    id::WorkloadKey,
    workload::{
        Consistency, Manifest, Retention, STOP_ANNOTATION, TEMPLATE_CLAIM_ANNOTATION, WorkloadSpec,
        references,
    },
};

pub(super) static DRIVER: Driver = Driver {
    custom_kind: None,
    added_kinds: &[("apps", "Deployment"), ("", CLAIM)],
    check,
    endpoint,
    port: mover::COPY_PORT,
    user: "hanse",
    patch,
    add,
    probe: Probe {
        port: mover::STATUS_PORT,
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

/// The store holds the last good copy beside the next, each compressed.
pub(super) const STORE_FACTOR: u64 = 2;
pub(super) const MEBIBYTE: u64 = 1 << 20;

impl Claim<'_> {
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
    let sets = spec.volume_sets();
    let largest = sets.iter().map(|set| set.claims.len()).max().unwrap_or(0);
    if !(1..=MAX_CLAIMS).contains(&largest) {
        return Err(format!(
            "with driver 'Volumes' needs 1 to {MAX_CLAIMS} claims or claim templates in `manifests`, not {largest}"
        ));
    }
    if sets.len() > MAX_SETS {
        return Err(format!(
            "copies the claims of at most {MAX_SETS} pods, and an autoscaled StatefulSet counts with its maximum: divide the workload"
        ));
    }
    let claims: Vec<_> = sets.iter().flat_map(|set| &set.claims).collect();
    let mountings = spec.mountings();
    let owners = || mountings.iter().map(|mounting| mounting.manifest);
    for claim in &claims {
        if let Some(why) = claim.objection() {
            return Err(format!("cannot copy claim '{}': it {why}", claim.name));
        }
    }
    if let Some(early) = owners().find(|it| it.wave() <= MOVER_WAVE) {
        return Err(format!(
            "starts its mover in wave {MOVER_WAVE}: give {early} a later wave"
        ));
    }
    if spec.is_whole() && spec.pauses_for_copies() && !spec.has_fences() {
        return Err(
            "with `consistency: Snapshot` and several claims needs `failover.fencing: Sidecar`: the fences pause the processes, so that \
             the snapshots are of one moment"
                .to_owned(),
        );
    }
    if !spec.is_whole() && consistency(spec) == Consistency::Snapshot && claims.len() > 1 {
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
    let mut unfenced =
        owners().filter(|it| it.object()["metadata"]["annotations"][STOP_ANNOTATION] == "None");
    if let Some(manifest) = unfenced.next().filter(|_| spec.pauses_for_copies()) {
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
    rules.map_or_default(|rules| rules.consistency)
}

fn endpoint(_: &WorkloadSpec, key: &WorkloadKey) -> (String, Value) {
    (object_name(key), json!({DATA_LABEL: key.id()}))
}

fn patch(manifest: &Manifest, object: &mut Value, site: &Site<'_>) {
    let sets = site.spec.volume_sets();
    for pointer in manifest.pod_pointers() {
        let mut guarded = sets.iter().filter(|set| !set.spans_nodes);
        if let Some(set) = guarded.find(|set| set.is_mounted_at(manifest, &pointer)) {
            let guard = Guard::of(set, site.spec, site.key, &site.image.image);
            let is_per_ordinal = set
                .ordinal()
                .is_some_and(|(owner, _)| owner.id() == manifest.id());
            guard.add_to_template(object, &pointer, is_per_ordinal);
        }
    }
}

/// Puts the orders and the settings into the mover's Secret, so that their change restarts no pod.
/// A running pod may get the Secret a minute late, so a `rewind` is part of the pod. A `resync`
/// restarts the mover: a mover that keeps its pod does that itself, because the order ends with the
/// next promotion, which must not wait for a new pod.
pub(super) fn obey(object: &mut Value, site: &Site<'_>, orders: &Orders) {
    let discard = orders.discard.map(|epoch| epoch.0.to_string());
    if object["kind"] == "Secret" && fields::name(object) == object_name(site.key) {
        let consents = [
            ("adopt", orders.adopt.map(|epoch| epoch.0.to_string())),
            ("expect", orders.expects_data.then(|| "true".to_owned())),
            ("save", discard.clone().filter(|_| orders.saves)),
            ("replaced", orders.replaced_ms.map(|time| time.to_string())),
            ("discard", discard),
        ];
        for (key, value) in consents.into_iter().chain(settings(site)) {
            if let Some(value) = value {
                object_at(object, &["stringData"])[key] = json!(value);
            }
        }
    } else if mover::is_mover(object) {
        let pod = &mut object["spec"]["template"];
        if let Some(epoch) = discard.filter(|_| !mover::reads_its_role(pod)) {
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

fn settings(site: &Site<'_>) -> [(&'static str, Option<String>); 6] {
    let spec = site.spec;
    let keep = spec.data.as_ref().map(|rules| rules.keep);
    let keep = keep.filter(|keep| *keep != Retention::default());
    let sets = spec.volume_sets();
    let siblings: Vec<_> = sets
        .iter()
        .map(|set| mover::local_address(set, site.key))
        .collect();
    let sizes = sets.iter().map(|set| {
        set.claims
            .iter()
            .filter_map(Claim::bytes)
            .fold(0, u64::saturating_add)
    });
    let automatic = spec
        .data
        .as_ref()
        .filter(|rules| rules.has_automatic_interval());
    // Without a written `maxLoss`, no age limits the interval.
    let longest_age = automatic.map(|rules| {
        rules
            .longest_age()
            .map_or_else(|| u32::MAX.into(), |age| age.as_secs())
    });
    [
        ("auto", longest_age.map(|seconds| seconds.to_string())),
        ("bytes", sizes.max().map(|bytes| bytes.to_string())),
        ("pause", spec.pauses_for_copies().then(|| "true".to_owned())),
        ("keep", keep.map(|keep| json!(keep).to_string())),
        (
            "role",
            (spec.is_whole() || spec.has_fences()).then(|| mover::role(site).to_owned()),
        ),
        ("sets", spec.is_whole().then(|| siblings.join("\n"))),
    ]
}

fn add(site: &Site<'_>) -> Vec<Value> {
    let (sets, mut added) = (site.spec.volume_sets(), Vec::new());
    for set in &sets {
        let of_templates = set.claims.iter().filter(|claim| claim.origin.is_some());
        added.extend(of_templates.map(template_claim));
        added.push(store(set, site.key));
        added.push(mover::deployment(site, set, &sets));
        added.extend((!set.is_sole).then(|| mover::local_service(set, site.key)));
    }
    added
}

fn template_claim(of_template: &Claim<'_>) -> Value {
    let template = of_template.object;
    let mut claim = json!({"apiVersion": "v1", "kind": CLAIM, "spec": template["spec"]});
    object_at(&mut claim, &["spec", "resources", "requests"])["storage"] = of_template.size();
    for field in ["labels", "annotations"] {
        claim["metadata"][field] = Value::from(&template["metadata"][field]);
    }
    claim["metadata"]["name"] = json!(of_template.name);
    object_at(&mut claim, &["metadata", "annotations"])[TEMPLATE_CLAIM_ANNOTATION] = json!("true");
    claim
}

fn store(set: &VolumeSet<'_>, key: &WorkloadKey) -> Value {
    let sizes = set.claims.iter().filter_map(Claim::bytes);
    let mebibytes: u64 = sizes.map(|it| it.div_ceil(MEBIBYTE) * STORE_FACTOR).sum();
    let mut spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": format!("{mebibytes}Mi")}}});
    if let Some(class) = set
        .claims
        .first()
        .and_then(|it| it.object["spec"]["storageClassName"].as_str())
    {
        spec["storageClassName"] = json!(class);
    }
    json!({"apiVersion": "v1", "kind": CLAIM, "metadata": {"name": set.store(key)}, "spec": spec})
}

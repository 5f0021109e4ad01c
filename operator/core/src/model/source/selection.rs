//! Chooses among the live objects of a namespace, and makes manifests of the chosen objects.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::{
    exported::{claim_stems, is_claim_of, leave_out, maker, remove_empty},
    health::{self, Health},
    json::Json,
    model::fields::items,
    workload::{GroupKind, Manifest, ManifestId, Source, references},
};

/// The group, the version and the kind of the objects that a source may have.
pub const KINDS: [(&str, &str, &str); 13] = [
    ("", "v1", "ConfigMap"),
    ("", "v1", "PersistentVolumeClaim"),
    ("", "v1", "Secret"),
    ("", "v1", "Service"),
    ("", "v1", "ServiceAccount"),
    ("apps", "v1", "DaemonSet"),
    ("apps", "v1", "Deployment"),
    ("apps", "v1", "StatefulSet"),
    ("autoscaling", "v2", "HorizontalPodAutoscaler"),
    ("gateway.networking.k8s.io", "v1", "HTTPRoute"),
    ("networking.k8s.io", "v1", "Ingress"),
    ("networking.k8s.io", "v1", "NetworkPolicy"),
    ("policy", "v1", "PodDisruptionBudget"),
];

/// The labels that a host adds to the objects of a source.
const OWN_LABELS: [&str; 4] = [
    "hanse.dev/owner",
    "hanse.dev/workload",
    "hanse.dev/workload-name",
    "hanse.dev/workload-namespace",
];

/// The live objects of an application.
#[derive(Default)]
pub struct Selection {
    objects: Vec<Value>,
}

/// A selection as a workload has it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Capture {
    /// All objects but the Secrets.
    pub manifests: Vec<Value>,
    /// The Secrets. The workload's object only names them, because more people may read a workload than a Secret.
    pub secrets: Vec<Value>,
    /// The UID of each Secret, by its name.
    pub secret_uids: BTreeMap<String, String>,
}

impl Capture {
    /// The first Secret that was deleted and created again since the capture with the `earlier` UIDs. A chart that is installed again
    /// generates new passwords, which do not open the copied data.
    #[must_use]
    pub fn recreated_secret(&self, earlier: &BTreeMap<String, String>) -> Option<&str> {
        let mut secrets = self.secret_uids.iter();
        let (name, _) =
            secrets.find(|(name, uid)| earlier.get(*name).is_some_and(|known| known != *uid))?;
        Some(name)
    }

    /// Whether the Secret `name` has every value that it has among the `earlier` manifests.
    #[must_use]
    pub fn keeps_values(&self, name: &str, earlier: &[Manifest]) -> bool {
        let earlier = earlier
            .iter()
            .find(|manifest| manifest.kind == "Secret" && manifest.name == name);
        let current = self
            .secrets
            .iter()
            .find(|secret| secret["metadata"]["name"] == name);
        earlier.zip(current).is_some_and(|(earlier, current)| {
            let values = Value::from(&earlier.object()["data"]);
            values
                .as_object()
                .into_iter()
                .flatten()
                .all(|(key, value)| current["data"][key] == *value)
        })
    }
}

impl Source {
    /// The label selector for lists, which may select more than [`Self::selects`] does.
    #[must_use]
    pub fn label_selector(&self) -> String {
        let labels = self
            .selector
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        let of_helm = self
            .helm_release
            .iter()
            .map(|_| "app.kubernetes.io/managed-by=Helm".to_owned());
        labels.chain(of_helm).collect::<Vec<_>>().join(",")
    }

    /// Whether a listed object is a part of the application, and was made by no controller, no hook and no workload.
    #[must_use]
    pub fn selects(&self, object: &Value) -> bool {
        let metadata = &object["metadata"];
        let annotations = &metadata["annotations"];
        let is_released = |release: &String| annotations["meta.helm.sh/release-name"] == *release;
        let is_of_hanse = ["hanse.dev/stand-in", "hanse.dev/hold"]
            .iter()
            .any(|label| !metadata["labels"][label].is_null())
            || !annotations["hanse.dev/workload"].is_null()
            || !metadata["labels"]["hanse.dev/snapshot"].is_null();
        self.helm_release.as_ref().is_none_or(is_released)
            && !is_of_hanse
            && annotations["helm.sh/hook"].is_null()
            && metadata["deletionTimestamp"].is_null()
            && maker(object).is_none()
    }
}

fn id_of(object: &Value) -> ManifestId {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    ManifestId {
        group_kind: GroupKind::of(object),
        name: name.to_owned(),
    }
}

fn has_pods(object: &Value) -> bool {
    GroupKind::of(object).pod_pointer().is_some()
}

fn has_claims(object: &Value) -> bool {
    let mounted = references(&Json::from(object["spec"].clone()));
    claim_stems(object).next().is_some() || mounted.iter().any(|id| id.group_kind.is_volume())
}

impl Selection {
    /// Adds a selected object, or an object that [`Self::missing`] names.
    pub fn add(&mut self, object: Value) {
        self.objects.push(object);
    }

    /// The objects that the selected objects name, such as a Secret outside the release.
    #[must_use]
    pub fn missing(&self) -> BTreeSet<ManifestId> {
        let mut named = BTreeSet::new();
        for object in &self.objects {
            named.extend(references(&Json::from(object["spec"].clone())));
        }
        named.retain(|id| {
            KINDS.iter().any(|(_, _, kind)| id.group_kind.kind == *kind)
                && !crate::workload::is_in_every_namespace(&id.group_kind.kind, &id.name)
                && self.objects.iter().all(|object| id_of(object) != *id)
        });
        named
    }

    /// Whether any object has pods.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.objects.iter().any(has_pods)
    }

    /// The first object with pods that is not ready, in words.
    #[must_use]
    pub fn unready(&self) -> Option<String> {
        let mut running = self.objects.iter().filter(|object| has_pods(object));
        running.find_map(|object| match health::assess(object) {
            Health::Ready => None,
            Health::Progressing { message }
            | Health::Refused { message }
            | Health::Failed { message } => Some(format!("{} {message}", id_of(object))),
        })
    }

    /// The manifests for a workload. In other members, a `Single` runs one replica of each object.
    pub fn capture(&self, is_single: bool) -> Result<Capture, String> {
        let stems: Vec<_> = self.objects.iter().flat_map(claim_stems).collect();
        let mut objects: Vec<_> = self
            .objects
            .iter()
            .filter(|object| !is_claim_of(object, &stems))
            .collect();
        objects.retain(|object| !is_single || object["kind"] != "HorizontalPodAutoscaler");
        objects.sort_by_key(|object| id_of(object));
        let (mut manifests, mut secrets) = (Vec::new(), Vec::new());
        for live in objects {
            if has_claims(live)
                && (live["spec"]["replicas"].as_u64() > Some(1) || live["kind"] == "DaemonSet")
            {
                return Err(format!(
                    "{} has claims and several pods, and Hanse copies the data of one writer",
                    id_of(live)
                ));
            }
            let mut manifest = manifest_of(live);
            if self.is_autoscaled(live)
                && let Some(spec) = manifest["spec"].as_object_mut()
            {
                spec.remove("replicas");
            } else if is_single && live["spec"]["replicas"].as_u64() > Some(1) {
                manifest["spec"]["replicas"] = json!(1);
            }
            if live["kind"] == "Secret" {
                &mut secrets
            } else {
                &mut manifests
            }
            .push(manifest);
        }
        let live_secrets = self
            .objects
            .iter()
            .filter(|object| object["kind"] == "Secret");
        let secret_uids = live_secrets.filter_map(|secret| {
            Some((
                id_of(secret).name,
                secret["metadata"]["uid"].as_str()?.to_owned(),
            ))
        });
        Ok(Capture {
            manifests,
            secrets,
            secret_uids: secret_uids.collect(),
        })
    }

    fn is_autoscaled(&self, object: &Value) -> bool {
        let mut targets = self
            .objects
            .iter()
            .map(|scaler| &scaler["spec"]["scaleTargetRef"]);
        targets.any(|target| {
            target["kind"] == object["kind"] && target["name"] == object["metadata"]["name"]
        })
    }
}

fn manifest_of(live: &Value) -> Value {
    let mut manifest = live.clone();
    leave_out(&mut manifest);
    // The API server adds the default class of its cluster to a claim, and that field then has no manager.
    let mut managers = items(live, "/metadata/managedFields");
    let names_a_class =
        managers.any(|entry| !entry["fieldsV1"]["f:spec"]["f:storageClassName"].is_null());
    if let Some(spec) = manifest
        .get_mut("spec")
        .and_then(Value::as_object_mut)
        .filter(|_| !names_a_class)
    {
        spec.remove("storageClassName");
    }
    if let Some(metadata) = manifest["metadata"].as_object_mut() {
        metadata.remove("namespace");
        metadata.remove("ownerReferences");
        if let Some(labels) = metadata.get_mut("labels").and_then(Value::as_object_mut) {
            labels.retain(|label, _| !OWN_LABELS.contains(&label.as_str()));
        }
        remove_empty(metadata, "labels");
    }
    manifest
}

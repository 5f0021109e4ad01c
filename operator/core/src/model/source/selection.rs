//! Chooses among the live objects of a namespace, and makes manifests of the chosen objects.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    REQUIRES_ANNOTATION, has_discarded_values,
    makers::{MADE_SECRETS_ANNOTATION, POD_MAKERS_ANNOTATION, PodMaker},
    portable::manifest_of,
};
use crate::{
    capacity::thousandths,
    data::{
        CLAIM_SIZES_ANNOTATION, IDLE_ORDINALS_ANNOTATION, MAX_SETS, pooled_database, secrets_of,
    },
    exported::{claim_stems, is_claim_of, maker},
    health::{self, Health},
    isolation::APPLIER,
    json::Json,
    model::fields::{self, items, text},
    workload::{GroupKind, Manifest, ManifestId, STOP_ANNOTATION, Source, references},
};

/// Annotation on a manifest: the object is no part of the release, so another workload of the same
/// owner and namespace may bring it too.
pub const SHARED_ANNOTATION: &str = "hanse.dev/shared";

/// The group, the version and the kind of the objects that a source may have below level 5.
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

/// The group and the kind of the objects by which a custom object runs pods or stores data.
pub const OWNED_KINDS: [(&str, &str); 5] = [
    ("", "PersistentVolumeClaim"),
    ("", "Pod"),
    ("apps", "DaemonSet"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
];

/// The live objects of an application.
#[derive(Default)]
pub struct Selection {
    objects: Vec<Value>,
    /// The objects that are only named by the selected objects.
    outside: BTreeSet<ManifestId>,
    /// The cluster-scoped objects of the release.
    required: BTreeSet<ManifestId>,
    /// The `Cluster` that the data driver copies.
    database: Option<ManifestId>,
    /// The names of the namespace's claims, if the claims that `StatefulSet`s have kept are to be
    /// copied.
    claims: BTreeSet<String>,
    /// The objects with a pod template that are left behind.
    pod_makers: Vec<PodMaker>,
    /// The `imagePullSecrets` of the namespace's account `default`, which is not copied, because
    /// each namespace has its own.
    default_pull_secrets: Vec<Value>,
}

/// The suffix of the UID of a Secret that has the values that a restore has overwritten.
const DISCARDED_SUFFIX: &str = "+discarded";

/// A selection as a workload has it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Capture {
    /// All objects but the Secrets.
    pub manifests: Vec<Value>,
    /// The Secrets. The workload's object only names them, because more people may read a workload
    /// than a Secret.
    pub secrets: Vec<Value>,
    /// The UID of each Secret, by its name. The UID has a suffix while the Secret has the values
    /// that a restore has overwritten.
    pub secret_uids: BTreeMap<String, String>,
}

impl Capture {
    /// Whether its manifests equal `manifests`, except in the numbers of replicas. An autoscaler
    /// changes these at any time.
    #[must_use]
    pub fn has_version_of(&self, manifests: &[Value]) -> bool {
        let version = |manifest: &Value| {
            let mut manifest = manifest.clone();
            if let Some(spec) = manifest.get_mut("spec").and_then(Value::as_object_mut)
                && !spec.contains_key("volumeClaimTemplates")
            {
                spec.remove("replicas");
            }
            manifest
        };
        self.manifests
            .iter()
            .map(version)
            .eq(manifests.iter().map(version))
    }

    /// The first Secret that was deleted and created again since the capture with the `earlier`
    /// UIDs, or that has returned to the values that a restore has overwritten. A chart that is
    /// installed again generates new passwords, which do not open the copied data.
    #[must_use]
    pub fn recreated_secret(&self, earlier: &BTreeMap<String, String>) -> Option<&str> {
        let is_same = |known: &str, uid: &str| {
            known == uid || known.strip_suffix(DISCARDED_SUFFIX) == Some(uid)
        };
        let mut secrets = self.secret_uids.iter();
        let (name, _) = secrets
            .find(|(name, uid)| earlier.get(*name).is_some_and(|known| !is_same(known, uid)))?;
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
            .find(|secret| fields::name(secret) == name);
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

    /// Whether a listed object is a part of the application, and was made by no controller, no hook
    /// and no workload.
    #[must_use]
    pub fn selects(&self, object: &Value) -> bool {
        let metadata = &object["metadata"];
        let annotations = &metadata["annotations"];
        let is_released = |release: &String| annotations["meta.helm.sh/release-name"] == *release;
        let is_of_hanse = ["hanse.dev/stand-in", "hanse.dev/hold"]
            .iter()
            .any(|label| !metadata["labels"][label].is_null())
            || !annotations["hanse.dev/workload"].is_null()
            || !metadata["labels"]["hanse.dev/snapshot"].is_null()
            || metadata["name"] == APPLIER;
        // `CloudNativePG` copies its default queries into the namespace in each cluster.
        let is_of_operator =
            !annotations["cnpg.io/operatorVersion"].is_null() && object["kind"] == "ConfigMap";
        self.helm_release.as_ref().is_none_or(is_released)
            && !is_of_hanse
            && !is_of_operator
            && annotations["helm.sh/hook"].is_null()
            && metadata["deletionTimestamp"].is_null()
            && maker(object).is_none()
            && !self.excludes(object)
    }

    /// Whether `exclude` names the object.
    #[doc(hidden)]
    #[must_use]
    pub fn excludes(&self, object: &Value) -> bool {
        let mut excluded = self.exclude.iter().filter_map(|it| it.split_once('/'));
        excluded.any(|(kind, name)| {
            kind.eq_ignore_ascii_case(text(object, "/kind")) && fields::name(object) == name
        })
    }
}

fn id_of(object: &Value) -> ManifestId {
    let name = fields::name(object);
    ManifestId {
        group_kind: GroupKind::of(object),
        name: name.to_owned(),
    }
}

fn has_pods(object: &Value) -> bool {
    GroupKind::of(object).pod_pointer().is_some()
}

fn default_account() -> ManifestId {
    core_id("ServiceAccount", "default".to_owned())
}

/// The pointer to the object's pod, if the API server gives that pod the pull Secrets of the
/// account `default`.
fn default_pod(object: &Value) -> Option<&'static str> {
    let pointer = GroupKind::of(object).pod_pointer()?;
    let pod = object.pointer(pointer)?;
    let is_default = ["", "default"].contains(&text(pod, "/serviceAccountName"));
    (is_default && items(pod, "/imagePullSecrets").next().is_none()).then_some(pointer)
}

fn has_claims(object: &Value) -> bool {
    let mounted = references(&Json::from(object["spec"].clone()));
    claim_stems(object).next().is_some() || mounted.iter().any(|id| id.group_kind.is_volume())
}

impl Selection {
    /// Adds a selected object.
    pub fn add(&mut self, object: Value) {
        self.objects.push(object);
    }

    /// Adds an object that [`Self::missing`] names.
    pub fn add_named(&mut self, object: Value) {
        if id_of(&object) == default_account() {
            // OpenShift gives each account a Secret for the registry of its own cluster.
            let is_portable = |it: &&Value| !text(it, "/name").starts_with("default-dockercfg-");
            self.default_pull_secrets = items(&object, "/imagePullSecrets")
                .filter(is_portable)
                .cloned()
                .collect();
            return;
        }
        self.outside.insert(id_of(&object));
        self.objects.push(object);
    }

    /// Notes a cluster-scoped object of the release, which each other member has to have.
    pub fn require(&mut self, object: &Value) {
        self.required.insert(id_of(object));
    }

    /// Leaves a `Cluster` of `CloudNativePG` to the data driver: the `Cluster` among the `captured`
    /// manifests, or else the first by name.
    pub fn take_database(&mut self, captured: &[Value]) {
        let ids = self.objects.iter().map(id_of);
        let databases = ids.filter(|id| id.group_kind.is_database());
        self.database = databases.min_by_key(|id| {
            let is_new = captured.iter().all(|manifest| id_of(manifest) != *id);
            (is_new, id.clone())
        });
    }

    fn is_database(&self, object: &Value) -> bool {
        self.database.as_ref() == Some(&id_of(object))
    }

    /// Takes out the custom objects that make pods or claims, and returns them: the `owners` of
    /// such objects, by UID, and each unknown kind with a pod template. Hanse can neither stop
    /// their pods in a follower nor copy their claims. A `Pooler` of the database has no data, and
    /// runs in each member beside that member's instances.
    pub fn leave_owners_behind(&mut self, owners: &BTreeSet<String>) -> Vec<Value> {
        let is_left = |object: &mut Value| {
            let kind = GroupKind::of(object);
            let is_unknown = kind.stop().is_none()
                && object["metadata"]["annotations"][STOP_ANNOTATION].is_null();
            kind.is_custom()
                && (owners.contains(text(object, "/metadata/uid"))
                    || is_unknown && PodMaker::of(object).is_some())
                && self.database.as_ref().is_none_or(|database| {
                    *database != id_of(object) && pooled_database(object) != Some(&database.name)
                })
        };
        let left: Vec<_> = self.objects.extract_if(.., is_left).collect();
        // The pods of an object with claims of its own are a database, which the primary may call
        // from another cluster.
        let has_data = |object: &&Value| object["spec"].to_string().contains("olumeClaimTemplate");
        let stateless = left.iter().filter(|object| !has_data(object));
        self.pod_makers.extend(stateless.filter_map(PodMaker::of));
        left
    }

    /// Has the claims with these names copied, if a `StatefulSet` has kept them after scaling down.
    #[doc(hidden)]
    pub fn copy_idle_claims(&mut self, names: BTreeSet<String>) {
        self.claims = names;
    }

    /// The live objects.
    #[doc(hidden)]
    #[must_use]
    pub fn objects(&self) -> &[Value] {
        &self.objects
    }

    /// The ordinals beyond the replicas of a `StatefulSet` whose claims all exist and are meant to
    /// stay.
    fn idle_ordinals(&self, set: &Value) -> Vec<u64> {
        let stems: Vec<_> = claim_stems(set).collect();
        if stems.is_empty()
            || set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
        {
            return Vec::new();
        }
        let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        let replicas = set["spec"]["replicas"].as_u64().unwrap_or(1).max(1);
        let has_claims = |ordinal: &u64| {
            stems
                .iter()
                .all(|stem| self.claims.contains(&format!("{stem}-{ordinal}")))
        };
        let beyond = (replicas..MAX_SETS as u64).map(|number| first.saturating_add(number));
        beyond.filter(has_claims).collect()
    }

    /// The name of each claim of a `StatefulSet` that is copied, with its template.
    fn copied_claims<'a>(&self, set: &'a Value) -> Vec<(String, &'a Value)> {
        let mut claims: Vec<_> = claims_of_set(set).collect();
        for ordinal in self.idle_ordinals(set) {
            let templates = claim_stems(set).zip(items(set, "/spec/volumeClaimTemplates"));
            claims
                .extend(templates.map(|(stem, template)| (format!("{stem}-{ordinal}"), template)));
        }
        claims
    }

    /// The names of the Secrets that a custom object owns. The data driver has its own rules for
    /// the Secrets of the database.
    fn made_secrets(&self, maker: &Value) -> Vec<&str> {
        let is_made = |secret: &&Value| {
            secret["kind"] == "Secret"
                && !self.is_database(maker)
                && items(secret, "/metadata/ownerReferences")
                    .any(|owner| owner["uid"] == maker["metadata"]["uid"])
        };
        let made = self.objects.iter().filter(is_made);
        made.map(|secret| text(secret, "/metadata/name")).collect()
    }

    /// Whether any object is of a custom kind.
    #[must_use]
    pub fn has_custom_objects(&self) -> bool {
        self.objects
            .iter()
            .any(|object| GroupKind::of(object).is_custom())
    }

    /// The objects of the core group that its objects name, such as a Secret outside the release,
    /// or the claims of a `StatefulSet`.
    #[must_use]
    pub fn missing(&self) -> BTreeSet<ManifestId> {
        let mut named = BTreeSet::new();
        for object in &self.objects {
            let holder = json!([object["spec"], {"imagePullSecrets": object["imagePullSecrets"]}]);
            named.extend(references(&Json::from(holder)));
            named.extend(
                self.copied_claims(object)
                    .into_iter()
                    .map(|(name, _)| claim_id(name)),
            );
            if self.is_database(object) {
                named.extend(
                    secrets_of(object)
                        .into_iter()
                        .map(|name| core_id("Secret", name)),
                );
            }
        }
        named.retain(|id| {
            KINDS.iter().any(|(_, _, kind)| id.group_kind.kind == *kind)
                && !crate::workload::is_in_every_namespace(&id.group_kind.kind, &id.name)
                && !(id.group_kind.kind == "Secret" && crate::data::is_pull_secret(&id.name))
        });
        let secrets = self.default_pull_secrets.iter();
        named.extend(secrets.map(|it| core_id("Secret", text(it, "/name").to_owned())));
        named.retain(|id| self.objects.iter().all(|object| id_of(object) != *id));
        named
    }

    /// The objects to pass to [`Self::add_named`]: the missing objects, and the account `default`
    /// if a pod gets its pull Secrets.
    #[doc(hidden)]
    #[must_use]
    pub fn wanted(&self) -> BTreeSet<ManifestId> {
        let mut wanted = self.missing();
        let is_selected = self
            .objects
            .iter()
            .any(|object| id_of(object) == default_account());
        if !is_selected
            && self
                .objects
                .iter()
                .any(|object| default_pod(object).is_some())
        {
            wanted.insert(default_account());
        }
        wanted
    }

    /// Whether any object has pods.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.database.is_some() || self.objects.iter().any(has_pods)
    }

    /// The first object with pods that is not ready, in words.
    #[must_use]
    pub fn unready(&self) -> Option<String> {
        if let Some(cluster) = self.objects.iter().find(|object| self.is_database(object))
            && !items(cluster, "/status/conditions")
                .any(|it| it["type"] == "Ready" && it["status"] == "True")
        {
            return Some(format!(
                "{} is not ready: {}",
                id_of(cluster),
                text(cluster, "/status/phase")
            ));
        }
        let mut running = self.objects.iter().filter(|object| has_pods(object));
        running.find_map(|object| match health::assess(object) {
            Health::Ready => None,
            Health::Progressing { message }
            | Health::Refused { message }
            | Health::Failed { message } => Some(format!("{} {message}", id_of(object))),
        })
    }

    /// The manifests for a workload, with the counts and the sizes that the application has now.
    #[must_use]
    pub fn capture_whole(&self) -> Capture {
        let mut manifests = Vec::new();
        let mut required: Vec<_> = self.required.iter().map(ToString::to_string).collect();
        let mut pod_makers = self.pod_makers.clone();
        for live in self.captured_objects() {
            let mut manifest = manifest_of(live);
            let pod = default_pod(live).and_then(|pointer| manifest.pointer_mut(pointer));
            if let Some(pod) = pod.filter(|_| !self.default_pull_secrets.is_empty()) {
                pod["imagePullSecrets"] = json!(self.default_pull_secrets);
            }
            let mut annotate = |name: &str, value: String| {
                manifest["metadata"]["annotations"][name] = json!(value);
            };
            let id = id_of(live);
            // The operator has left out the custom objects that own pods or claims.
            if id.group_kind.stop().is_none()
                && !self.is_database(live)
                && fields::annotation(live, STOP_ANNOTATION).is_none()
            {
                annotate(STOP_ANNOTATION, "None".to_owned());
            }
            if self.outside.contains(&id)
                && ["ConfigMap", "ServiceAccount"].contains(&id.group_kind.kind.as_str())
            {
                annotate(SHARED_ANNOTATION, "true".to_owned());
            }
            let sizes = self.grown_claims(live);
            if !sizes.is_empty() {
                annotate(CLAIM_SIZES_ANNOTATION, json!(sizes).to_string());
            }
            let idle: Vec<_> = self
                .idle_ordinals(live)
                .iter()
                .map(u64::to_string)
                .collect();
            if !idle.is_empty() {
                annotate(IDLE_ORDINALS_ANNOTATION, idle.join(","));
            }
            let made = self.made_secrets(live);
            if !made.is_empty() {
                annotate(MADE_SECRETS_ANNOTATION, made.join(","));
            }
            if (has_pods(live) || self.is_database(live)) && !pod_makers.is_empty() {
                annotate(
                    POD_MAKERS_ANNOTATION,
                    json!(std::mem::take(&mut pod_makers)).to_string(),
                );
            }
            if (has_pods(live) || self.is_database(live)) && !required.is_empty() {
                annotate(REQUIRES_ANNOTATION, std::mem::take(&mut required).join(","));
            }
            manifests.push(manifest);
        }
        self.capture_of(manifests)
    }

    /// The claims of a `StatefulSet` that were expanded, each with its size. Its templates cannot
    /// change.
    fn grown_claims(&self, set: &Value) -> BTreeMap<String, String> {
        const SIZE: &str = "/spec/resources/requests/storage";
        let mut sizes = BTreeMap::new();
        for (name, template) in self.copied_claims(set) {
            let id = claim_id(name);
            let size = self
                .objects
                .iter()
                .find(|object| id_of(object) == id)
                .map(|claim| text(claim, SIZE));
            if let Some(size) =
                size.filter(|size| thousandths(size) > thousandths(text(template, SIZE)))
            {
                sizes.insert(id.name, size.to_owned());
            }
        }
        sizes
    }

    /// The objects in a fixed order, without the claims that a `StatefulSet` makes.
    fn captured_objects(&self) -> Vec<&Value> {
        let stems: Vec<_> = self.objects.iter().flat_map(claim_stems).collect();
        let mut objects: Vec<_> = self
            .objects
            .iter()
            .filter(|object| !is_claim_of(object, &stems))
            .collect();
        objects.sort_by_key(|object| id_of(object));
        objects
    }

    /// The manifests for a workload below level 5. In other members, such a `Single` runs one
    /// replica of each object.
    pub fn capture(&self, is_single: bool) -> Result<Capture, String> {
        let mut objects = self.captured_objects();
        objects.retain(|object| !is_single || object["kind"] != "HorizontalPodAutoscaler");
        let mut manifests = Vec::new();
        for live in objects {
            if has_claims(live)
                && (live["spec"]["replicas"].as_u64() > Some(1) || live["kind"] == "DaemonSet")
            {
                return Err(format!(
                    "{} has claims and several pods, and below level 5 Hanse copies the data of one writer: upgrade all members",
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
            manifests.push(manifest);
        }
        Ok(self.capture_of(manifests))
    }

    fn capture_of(&self, manifests: Vec<Value>) -> Capture {
        let (secrets, manifests) = manifests.into_iter().partition(|it| it["kind"] == "Secret");
        let live_secrets = self
            .objects
            .iter()
            .filter(|object| object["kind"] == "Secret");
        let secret_uids = live_secrets.filter_map(|secret| {
            let mut uid = secret["metadata"]["uid"].as_str()?.to_owned();
            if has_discarded_values(secret) {
                uid.push_str(DISCARDED_SUFFIX);
            }
            Some((id_of(secret).name, uid))
        });
        Capture {
            manifests,
            secrets,
            secret_uids: secret_uids.collect(),
        }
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

fn claim_id(name: String) -> ManifestId {
    core_id("PersistentVolumeClaim", name)
}

fn core_id(kind: &str, name: String) -> ManifestId {
    let (group, kind) = (String::new(), kind.to_owned());
    ManifestId {
        group_kind: GroupKind { group, kind },
        name,
    }
}

/// The name of each claim that the pods of a `StatefulSet` mount, with its template. No workload
/// has the claims of more than 64 pods.
pub(super) fn claims_of_set(set: &Value) -> impl Iterator<Item = (String, &Value)> {
    let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
    let ordinals = set["spec"]["replicas"].as_u64().unwrap_or(1).clamp(1, 64);
    let templates = claim_stems(set).zip(items(set, "/spec/volumeClaimTemplates"));
    templates.flat_map(move |(stem, template)| {
        (0..ordinals)
            .map(move |number| (format!("{stem}-{}", first.saturating_add(number)), template))
    })
}

//! The fence and the guard that a webhook adds to each new pod of a source. A change of the pod's
//! template would not outlast an upgrade.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Hold, selection::claims_of_set};
use crate::{
    data::{DATA_LABEL, Guard, leave_users_in_pod, name_pull_secret, share_level_in},
    id::{PublicKey, WorkloadKey},
    limits::NamespaceLimits,
    model::fields::{self, items, text},
    workload::{FenceImage, GroupKind, WorkloadSpec, add_fences, is_fence},
};

/// Annotation on a pod: the terms of its fence. It lacks the image, so that an upgrade of Hanse
/// restarts no pod.
const TERMS_ANNOTATION: &str = "hanse.dev/fence";

/// The label of a pod in a dry run that tests the webhook, with the workload's id.
const TEST_LABEL: &str = "hanse.dev/fence-test";

const TRIAL_PREFIX: &str = "hanse-fence-trial-";

/// The fields of a container that the admission plugins `LimitRanger` and `AlwaysPullImages` fill,
/// and then demand.
const FILLED_FIELDS: [&str; 2] = ["imagePullPolicy", "resources"];

/// The fields of a pod that decide whether it is admitted, on which nodes it may run, and which
/// addresses it reaches.
const TRIED_FIELDS: [&str; 13] = [
    "automountServiceAccountToken",
    "dnsConfig",
    "dnsPolicy",
    "hostAliases",
    "hostNetwork",
    "hostUsers",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "runtimeClassName",
    "securityContext",
    "serviceAccountName",
    "tolerations",
];

/// The additions to the pods of one source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Admission {
    workload: WorkloadKey,
    image: String,
    ask: String,
    member: PublicKey,
    /// The longest grace period of a fence, in seconds.
    grace: u32,
    guards: Vec<Guard>,
    /// Whether a pod with a guard gets the `SELinux` level of its mover.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    shares_level: bool,
    /// Whether the cluster's admission gives each pod its user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_assigned_users: bool,
    /// Whether the image needs the pull Secret of the workload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_pull_secret: bool,
}

impl Admission {
    /// `member` is the key that answers the fences.
    #[must_use]
    pub fn new(
        key: &WorkloadKey,
        spec: &WorkloadSpec,
        fence: &FenceImage,
        member: PublicKey,
    ) -> Self {
        Self {
            workload: key.clone(),
            image: fence.image.clone(),
            ask: fence.ask.clone(),
            member,
            grace: spec.grace_seconds(),
            guards: Guard::all(spec, key, &fence.image),
            shares_level: false,
            has_assigned_users: false,
            has_pull_secret: false,
        }
    }

    /// The same in a cluster whose nodes may separate pods by `SELinux` categories.
    #[must_use]
    pub fn on_nodes(mut self, separates_pods: bool) -> Self {
        self.shares_level = separates_pods;
        self
    }

    /// The same in a cluster whose admission may give each pod its user.
    #[must_use]
    pub fn with_assigned_users(mut self, has_assigned_users: bool) -> Self {
        self.has_assigned_users = has_assigned_users;
        self
    }

    /// The same in a cluster whose chart may share its pull Secrets.
    #[doc(hidden)]
    #[must_use]
    pub fn with_pull_secret(mut self, has_pull_secret: bool) -> Self {
        self.has_pull_secret = has_pull_secret;
        self
    }

    /// Whether the webhook changes a new pod. Until `is_required`, it changes only the pods of
    /// [`Self::test_pod`].
    #[must_use]
    pub fn applies_to(&self, pod: &Value, hold: &Hold, is_required: bool) -> bool {
        let tests_hold = pod["metadata"]["name"] == Hold::name(&self.workload);
        pod["metadata"]["labels"][TEST_LABEL] == self.workload.id()
            || is_required && !tests_hold && hold.covers(pod)
    }

    /// Gives a pod its additions. A second call renews the fences, because another webhook may have
    /// added a container of another user. The fences keep the fields that the API server has filled
    /// in between.
    pub fn add_to(&self, pod: &mut Value) {
        let terms = self.terms(pod);
        let guard = self.guard_for(pod);
        if let Some(guard) = guard {
            guard.add_to_pod(pod);
        }
        if self.shares_level {
            share_level_in(pod, &self.workload);
        }
        // Admission plugins run before webhooks, so the application has its user by now.
        if self.has_assigned_users {
            leave_users_in_pod(&mut pod["spec"], &self.image);
        }
        if self.has_pull_secret {
            name_pull_secret(&mut pod["spec"], &self.workload);
        }
        let own_grace = pod["spec"]["terminationGracePeriodSeconds"].as_u64();
        let grace = own_grace
            .and_then(|seconds| u32::try_from(seconds).ok())
            .map_or(self.grace, |own| own.min(self.grace));
        let fence = FenceImage {
            image: self.image.clone(),
            ask: self.ask.clone(),
        };
        let Some(spec) = pod["spec"].as_object_mut() else {
            return;
        };
        let mut earlier = Vec::new();
        if let Some(containers) = spec.get_mut("initContainers").and_then(Value::as_array_mut) {
            earlier.extend(containers.extract_if(.., |container| is_fence(container)));
        }
        let is_paused = guard.is_some_and(|guard| guard.pauses);
        add_fences(spec, &fence, &self.member, &self.workload, grace, is_paused);
        let containers = pod["spec"]["initContainers"]
            .as_array_mut()
            .into_iter()
            .flatten();
        for (fence, old) in containers
            .filter(|it| is_fence(it))
            .zip(earlier.iter().cycle())
        {
            for field in FILLED_FIELDS
                .into_iter()
                .filter(|field| !old[field].is_null())
            {
                fence[field] = old[field].clone();
            }
        }
        pod["metadata"]["annotations"][TERMS_ANNOTATION] = json!(terms);
    }

    /// Fits the additions of a pod to its namespace.
    #[doc(hidden)]
    pub fn fit(pod: &mut Value, limits: &NamespaceLimits) {
        if text(pod, "/metadata/name").starts_with(TRIAL_PREFIX) {
            limits.fit_whole(pod);
        } else {
            limits.fit_additions(pod);
        }
    }

    /// Whether a pod has the additions that it would get now.
    #[must_use]
    pub fn is_in(&self, pod: &Value) -> bool {
        Self::has_fence(pod) && pod["metadata"]["annotations"][TERMS_ANNOTATION] == self.terms(pod)
    }

    /// Whether a pod has any fence.
    #[must_use]
    pub fn has_fence(pod: &Value) -> bool {
        items(pod, "/spec/initContainers").any(is_fence)
    }

    fn guard_for(&self, pod: &Value) -> Option<&Guard> {
        self.guards.iter().find(|guard| guard.is_for(pod))
    }

    fn terms(&self, pod: &Value) -> String {
        let guard = self.guard_for(pod);
        json!({
            "workload": self.workload, "hardStop": self.grace == 0,
            "store": guard.map(|guard| &guard.store), "paused": guard.is_some_and(|guard| guard.pauses),
        })
        .to_string()
    }

    /// The label selector of the workload's trial pods.
    #[doc(hidden)]
    #[must_use]
    pub fn trial_selector(key: &WorkloadKey) -> String {
        format!("{TEST_LABEL}={}", key.id())
    }

    /// Whether a pod only tries a fence, and runs nothing of the application.
    #[doc(hidden)]
    #[must_use]
    pub fn is_trial(pod: &Value) -> bool {
        fields::label(pod, TEST_LABEL).is_some()
    }

    /// A pod with the labels and the settings of `object`'s pods, and without their programs and
    /// volumes. Its only container starts once its fence has a pass. It never becomes ready, so no
    /// Service sends it a request.
    #[doc(hidden)]
    #[must_use]
    pub fn trial_pod(&self, object: &Value) -> Option<Value> {
        let pointer = GroupKind::of(object).pod_pointer()?;
        let template = object.pointer(pointer.strip_suffix("/spec")?)?;
        let resources =
            json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}});
        let mut container = json!({"name": "trial", "image": self.image, "args": ["--version"], "resources": resources});
        if let Some(security) = template.pointer("/spec/containers/0/securityContext") {
            container["securityContext"] = security.clone();
        }
        let mut spec = json!({
            "containers": [container], "restartPolicy": "Never", "terminationGracePeriodSeconds": 0,
            "readinessGates": [{"conditionType": TEST_LABEL}],
        });
        for field in TRIED_FIELDS
            .into_iter()
            .filter(|field| !template["spec"][field].is_null())
        {
            spec[field] = template["spec"][field].clone();
        }
        let mut metadata = json!({"labels": {}});
        for field in ["labels", "annotations"] {
            if template["metadata"][field].is_object() {
                metadata[field] = template["metadata"][field].clone();
            }
        }
        metadata["labels"][TEST_LABEL] = json!(self.workload.id());
        let hash = Sha256::digest(json!([metadata, spec]).to_string());
        metadata["name"] = json!(format!("{TRIAL_PREFIX}{}", hex::encode(&hash[..5])));
        Some(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
    }

    /// A pod as `object` would make it, for a dry run that the hold lets pass; `None` for an object
    /// without pods.
    #[must_use]
    pub fn test_pod(&self, object: &Value) -> Option<Value> {
        let mut spec = object
            .pointer(GroupKind::of(object).pod_pointer()?)?
            .clone();
        let mut volumes: Vec<_> = items(&spec, "/volumes").cloned().collect();
        for (claim, template) in claims_of_set(object) {
            let name = text(template, "/metadata/name");
            if volumes.iter().all(|volume| volume["name"] != name) {
                volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}));
            }
        }
        spec.as_object_mut()?
            .insert("volumes".to_owned(), json!(volumes));
        let id = self.workload.id();
        let metadata = json!({"name": format!("hanse-fence-test-{id}"), "labels": {TEST_LABEL: id, DATA_LABEL: id}});
        Some(json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
    }
}

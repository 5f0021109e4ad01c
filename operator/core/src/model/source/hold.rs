//! The hold that keeps the pods of a `Single` from starting in its source.
//!
//! The chart's `ValidatingAdmissionPolicy` reads a `ConfigMap` in the application's namespace, and
//! denies each new pod that this `ConfigMap` names. Scaling would conflict with Helm, and a sync
//! would undo it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{makers::PodMaker, selection::claims_of_set};
use crate::{
    data::{DATA_LABEL, DATABASE_LABEL, claim_names},
    id::WorkloadKey,
    model::fields::{items, text},
    workload::{WorkloadSpec, references},
};

/// The start of the policy's message.
pub const HELD: &str = "Hanse holds this pod";

/// The label of the `ConfigMap`, and of the pod with which a dry run tests the policy.
pub const HOLD_LABEL: &str = "hanse.dev/hold";

/// The label that the operator keeps on a namespace whose pods get fences. The webhook selects it,
/// because `GitOps` may prune the administrator's label.
pub const FENCES_LABEL: &str = "hanse.dev/fences";

/// The annotations of the hooks of Helm and of Argo CD. The chart's policy has the same list.
const HOOK_ANNOTATIONS: [&str; 2] = ["helm.sh/hook", "argocd.argoproj.io/hook"];

/// The labels by which a hook names its release. The chart's policy has the same list.
const RELEASE_LABELS: [&str; 2] = ["app.kubernetes.io/instance", "release"];

/// The label of a Job's pods.
const JOB_LABEL: &str = "batch.kubernetes.io/job-name";

type Labels = BTreeMap<String, String>;

/// The pods of an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    selectors: BTreeSet<Labels>,
    claims: BTreeSet<String>,
    /// The pods of their Jobs need not have labels of their own.
    #[serde(
        default,
        rename = "cronJobs",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    cron_jobs: BTreeSet<String>,
    /// The `Cluster` whose pods are not held, because they follow the primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    database: Option<String>,
    /// The custom objects that make Jobs or pods, each as `KIND/NAME`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    makers: BTreeSet<String>,
    /// The release whose hooks are held, together with the hooks that name no release. If it is
    /// empty, all hooks are held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    release: Option<String>,
}

impl Hold {
    /// The pods of the objects in `spec`, and all other pods that mount its claims.
    #[must_use]
    pub fn of(spec: &WorkloadSpec) -> Self {
        let (mut selectors, mut claims) = (BTreeSet::new(), BTreeSet::new());
        let mut cron_jobs = BTreeSet::new();
        for manifest in &spec.manifests {
            if manifest.group_kind().is("batch", "CronJob") {
                cron_jobs.insert(manifest.name.clone());
            }
            if manifest.group_kind().pod_pointer().is_none() {
                continue;
            }
            let object = Value::from(manifest.object());
            let candidates = [
                &object["spec"]["selector"]["matchLabels"],
                &object["spec"]["template"]["metadata"]["labels"],
            ];
            let mut labels = candidates
                .into_iter()
                .filter_map(|labels| Labels::deserialize(labels).ok());
            selectors.extend(labels.find(|labels| !labels.is_empty()));
            let mounted = references(manifest.object())
                .into_iter()
                .filter(|id| id.group_kind.is_volume());
            claims.extend(mounted.map(|id| id.name));
            claims.extend(claims_of_set(&object).map(|(name, _)| name));
        }
        let database = spec.database().map(|cluster| cluster.name.clone());
        if selectors.is_empty() && database.is_some() {
            // A dry run can only tell a closed hold from an open hold by a selector.
            selectors.insert([(format!("{HOLD_LABEL}-test"), "true".to_owned())].into());
        }
        Self {
            selectors,
            claims,
            cron_jobs,
            database,
            makers: BTreeSet::new(),
            release: None,
        }
    }

    /// The same with the pods that no manifest describes: the pods of hooks, and of the custom
    /// objects that stay in the source.
    #[doc(hidden)]
    #[must_use]
    pub fn of_release(spec: &WorkloadSpec) -> Self {
        let mut hold = Self::of(spec);
        for PodMaker { owner, labels } in PodMaker::all(spec) {
            hold.makers.insert(owner);
            hold.selectors
                .extend((!labels.is_empty()).then_some(labels));
        }
        hold.release = spec.source.as_ref().map(|source| {
            let by_label = RELEASE_LABELS
                .iter()
                .find_map(|label| source.selector.get(*label));
            source
                .helm_release
                .as_ref()
                .or(by_label)
                .cloned()
                .unwrap_or_default()
        });
        hold
    }

    /// Whether a Job or a pod is a hook of the release, or belongs to a custom object of the
    /// release. Only a closed hold stops it.
    #[doc(hidden)]
    #[must_use]
    pub fn covers_task(&self, object: &Value) -> bool {
        let metadata = &object["metadata"];
        let is_hook = HOOK_ANNOTATIONS
            .iter()
            .any(|name| !metadata["annotations"][name].is_null());
        let is_own = |release: &String| {
            let mut named = RELEASE_LABELS
                .iter()
                .filter_map(|label| metadata["labels"][label].as_str());
            release.is_empty() || named.next().is_none_or(|name| name == release)
        };
        let is_maker = |owner: &Value| {
            self.makers.contains(&format!(
                "{}/{}",
                text(owner, "/kind"),
                text(owner, "/name")
            ))
        };
        is_hook && self.release.as_ref().is_some_and(is_own)
            || items(object, "/metadata/ownerReferences").any(is_maker)
    }

    /// The name of the workload's `ConfigMap`.
    #[must_use]
    pub fn name(key: &WorkloadKey) -> String {
        format!("hanse-hold-{}", key.id())
    }

    /// The `ConfigMap` while the application must not run.
    #[must_use]
    pub fn closed(&self, key: &WorkloadKey) -> Value {
        let mut map = self.naming_pods(key);
        if let Some(release) = &self.release {
            map["data"]["release"] = json!(release);
            map["data"]["makers"] =
                json!(self.makers.iter().cloned().collect::<Vec<_>>().join(","));
        }
        map
    }

    /// The `ConfigMap` while the application must not run, and its pods may wait behind their fences.
    #[doc(hidden)]
    #[must_use]
    pub fn open_to_waiting(&self, key: &WorkloadKey) -> Value {
        let mut map = self.closed(key);
        map["data"]["admits"] = json!("Waiting");
        map
    }

    fn naming_pods(&self, key: &WorkloadKey) -> Value {
        let selectors = self.selectors.iter().map(|labels| {
            let pairs = labels
                .iter()
                .map(|(label, value)| format!("{label}={value}"));
            pairs.collect::<Vec<_>>().join(",")
        });
        let mut map = Self::open(key, true);
        map["data"]["selectors"] = json!(selectors.collect::<Vec<_>>().join(";"));
        map["data"]["claims"] = json!(self.claims.iter().cloned().collect::<Vec<_>>().join(","));
        map["data"]["cronJobs"] =
            json!(self.cron_jobs.iter().cloned().collect::<Vec<_>>().join(","));
        if let Some(name) = &self.database {
            map["data"]["database"] = json!(name);
        }
        map
    }

    /// The `ConfigMap` while only pods with a fence may start.
    #[must_use]
    pub fn open_to_fenced(&self, key: &WorkloadKey, was_closed: bool) -> Value {
        let mut map = self.naming_pods(key);
        map["data"]["wasClosed"] = json!(was_closed.to_string());
        map["data"]["admits"] = json!("Fenced");
        map
    }

    /// Whether a `CronJob` of the application has made the Job of this name, which ends with the
    /// scheduled minute.
    #[must_use]
    pub fn covers_job(&self, name: &str) -> bool {
        name.rsplit_once('-').is_some_and(|(cron_job, minute)| {
            self.cron_jobs.contains(cron_job) && minute.parse::<u64>().is_ok()
        })
    }

    /// The `ConfigMap` while the application may run. With `was_closed`, its controllers may still
    /// wait after a denied pod.
    #[must_use]
    pub fn open(key: &WorkloadKey, was_closed: bool) -> Value {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": Self::name(key), "labels": {HOLD_LABEL: key.id()}},
            "data": {"workload": key.name, "selectors": "", "claims": "", "wasClosed": was_closed.to_string()},
        })
    }

    /// A pod that a working policy always denies.
    #[must_use]
    pub fn test_pod(key: &WorkloadKey) -> Value {
        pod(key, &json!({HOLD_LABEL: key.id()}))
    }

    /// A pod that the policy denies while the hold is closed.
    #[must_use]
    pub fn application_pod(&self, key: &WorkloadKey) -> Value {
        pod(key, &json!(self.selectors.first()))
    }

    /// Whether a pod, or the template of pods, is held.
    #[must_use]
    pub fn covers(&self, pod: &Value) -> bool {
        let labels = &pod["metadata"]["labels"];
        let matches = |selector: &Labels| {
            selector
                .iter()
                .all(|(label, value)| labels[label] == *value)
        };
        labels[DATA_LABEL].is_null()
            && self
                .database
                .as_ref()
                .is_none_or(|name| labels[DATABASE_LABEL] != *name)
            && (self.selectors.iter().any(matches)
                || self.is_mounted_by(pod)
                || labels[JOB_LABEL]
                    .as_str()
                    .is_some_and(|job| self.covers_job(job)))
    }

    /// Whether a pod mounts a claim of the application.
    #[must_use]
    pub fn is_mounted_by(&self, pod: &Value) -> bool {
        claim_names(pod).any(|claim| self.claims.contains(claim))
    }
}

/// It passes the strictest pod security level, which the API server checks before the policy.
fn pod(key: &WorkloadKey, labels: &Value) -> Value {
    let security = json!({
        "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    });
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": Hold::name(key), "labels": labels},
        "spec": {"containers": [{"name": "test", "image": "test", "securityContext": security}]},
    })
}

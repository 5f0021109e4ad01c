//! The table of known kinds. To teach Hanse a kind, add a row to [`KINDS`] and a line to the test
//! below.

pub(super) mod autoscale;
pub(super) mod disruption;
pub(super) mod groups;
pub(super) mod health;
pub(super) mod hooks;
pub(super) mod jobs;
pub(super) mod parts;
pub(super) mod references;
pub(super) mod retention;
pub(super) mod rules;
pub(super) mod scale;
pub(super) mod task;
pub(super) mod templates;
pub(super) mod wave;

use serde::{Deserialize, Serialize};

use super::GroupKind;

/// The pods that an object runs. This decides how Hanse scales, divides, stops and surges the
/// object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Runs {
    /// No pod that Hanse knows of. An object of a custom kind may still run some.
    Nothing,
    /// No pod, but it holds data, so a second instance is no replacement.
    Storage,
    /// `spec.replicas` interchangeable pods.
    Replicas,
    /// `spec.replicas` pods with identities, which stay in one member.
    NamedReplicas,
    /// A pod on each node.
    Daemons,
    /// Pods that run to completion.
    Job,
    /// Pods of several templates that run to completion together.
    CustomJob,
    /// `spec.replicas` groups of a leader and its workers.
    Groups,
    /// Jobs on a schedule.
    ScheduledJobs,
    /// It is a pod.
    Pod,
}

/// The rule in `health` that says whether an object is ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// The conditions `Ready`, `Reconciling` and `Stalled`, if it has them.
    Conditions,
    /// Ready once it exists.
    Exists,
    /// The condition `Available`.
    Available,
    Deployment,
    StatefulSet,
    ReplicaSet,
    DaemonSet,
    Job,
    JobSet,
    RayJob,
    TrainJob,
    Pod,
    Claim,
    Autoscaler,
    Definition,
}

/// How an object's pods are stopped while its data stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stop {
    /// Its count is set to zero.
    Scale,
    /// `spec.suspend` is set.
    Suspend,
    /// It is deleted, and created again when it may run.
    Delete,
    /// It runs nothing.
    Nothing,
}

/// The facts about some kinds of one API group.
struct Row {
    group: &'static str,
    kinds: &'static [&'static str],
    /// Lower waves are applied first. The gaps are for `hanse.dev/wave`.
    wave: u8,
    runs: Runs,
    readiness: Readiness,
    is_adoptable: bool,
    is_pruned_at_once: bool,
}

const fn row(wave: u8, group: &'static str, kinds: &'static [&'static str]) -> Row {
    Row {
        group,
        kinds,
        wave,
        runs: Runs::Nothing,
        readiness: Readiness::Conditions,
        is_adoptable: false,
        is_pruned_at_once: false,
    }
}

impl Row {
    const fn runs(self, runs: Runs) -> Self {
        Self { runs, ..self }
    }

    const fn ready(self, readiness: Readiness) -> Self {
        Self { readiness, ..self }
    }

    /// `spec.adopt` takes over an existing object without that object's consent.
    const fn adoptable(mut self) -> Self {
        self.is_adoptable = true;
        self
    }

    /// An object that left the manifests is deleted before its successors are ready: it would act
    /// twice beside them, or block them.
    const fn pruned_at_once(mut self) -> Self {
        self.is_pruned_at_once = true;
        self
    }
}

/// The facts about a kind without a row.
const OTHER: Row = row(50, "", &[]);

#[rustfmt::skip]
const KINDS: &[Row] = &[
    row(0, "", &["Namespace"]),
    row(10, "apiextensions.k8s.io", &["CustomResourceDefinition"]).ready(Readiness::Definition),
    row(20, "", &["ServiceAccount"]),
    row(20, "", &["ResourceQuota", "LimitRange"]).pruned_at_once(),
    row(20, "rbac.authorization.k8s.io", &["Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"]),
    row(20, "networking.k8s.io", &["NetworkPolicy", "IngressClass"]),
    row(20, "scheduling.k8s.io", &["PriorityClass"]),
    row(20, "storage.k8s.io", &["StorageClass"]),
    row(30, "", &["Secret", "PersistentVolume"]),
    row(30, "", &["ConfigMap"]).adoptable(),
    row(30, "", &["PersistentVolumeClaim"]).runs(Runs::Storage).ready(Readiness::Claim),
    row(40, "", &["Service"]).ready(Readiness::Exists).adoptable(),
    row(40, "", &["Endpoints"]),
    row(40, "discovery.k8s.io", &["EndpointSlice"]),
    row(50, "apps", &["Deployment"]).runs(Runs::Replicas).ready(Readiness::Deployment).adoptable(),
    row(50, "apps", &["StatefulSet"]).runs(Runs::NamedReplicas).ready(Readiness::StatefulSet).adoptable(),
    row(50, "apps", &["ReplicaSet"]).runs(Runs::Replicas).ready(Readiness::ReplicaSet),
    row(50, "apps", &["DaemonSet"]).runs(Runs::Daemons).ready(Readiness::DaemonSet),
    row(50, "", &["ReplicationController"]).runs(Runs::Replicas).ready(Readiness::ReplicaSet),
    row(50, "", &["Pod"]).runs(Runs::Pod).ready(Readiness::Pod),
    row(50, "batch", &["Job"]).runs(Runs::Job).ready(Readiness::Job).adoptable().pruned_at_once(),
    row(50, "jobset.x-k8s.io", &["JobSet"]).runs(Runs::CustomJob).ready(Readiness::JobSet).pruned_at_once(),
    row(50, "ray.io", &["RayJob"]).runs(Runs::CustomJob).ready(Readiness::RayJob).pruned_at_once(),
    row(50, "trainer.kubeflow.org", &["TrainJob"]).runs(Runs::CustomJob).ready(Readiness::TrainJob).pruned_at_once(),
    row(50, "leaderworkerset.x-k8s.io", &["LeaderWorkerSet"]).runs(Runs::Groups).ready(Readiness::Available),
    row(50, "batch", &["CronJob"]).runs(Runs::ScheduledJobs).ready(Readiness::Exists).pruned_at_once(),
    row(60, "autoscaling", &["HorizontalPodAutoscaler"]).ready(Readiness::Autoscaler).pruned_at_once(),
    row(60, "autoscaling.k8s.io", &["VerticalPodAutoscaler"]),
    row(60, "keda.sh", &["ScaledObject", "ScaledJob"]).pruned_at_once(),
    row(60, "policy", &["PodDisruptionBudget"]).ready(Readiness::Exists).pruned_at_once(),
    row(60, "networking.k8s.io", &["Ingress"]),
    row(60, "gateway.networking.k8s.io", &["HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"]),
    row(60, "apiregistration.k8s.io", &["APIService"]).ready(Readiness::Available),
    row(70, "admissionregistration.k8s.io", &["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"]).pruned_at_once(),
    row(70, "admissionregistration.k8s.io", &["ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"]),
    row(70, "admissionregistration.k8s.io", &["MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding"]),
];

impl GroupKind {
    fn row(&self) -> &'static Row {
        KINDS
            .iter()
            .find(|row| row.group == self.group && row.kinds.contains(&self.kind.as_str()))
            .unwrap_or(&OTHER)
    }

    /// The wave in which its objects are applied, unless an annotation names another.
    #[must_use]
    pub fn wave(&self) -> u8 {
        self.row().wave
    }

    pub(crate) fn runs(&self) -> Runs {
        self.row().runs
    }

    pub(crate) fn readiness(&self) -> Readiness {
        self.row().readiness
    }

    pub(crate) fn is_adoptable(&self) -> bool {
        self.row().is_adoptable
    }

    /// Whether an object that left the manifests is deleted before its successors are ready. A
    /// custom kind of the same name counts too.
    #[must_use]
    pub fn is_pruned_at_once(&self) -> bool {
        KINDS
            .iter()
            .any(|row| row.is_pruned_at_once && row.kinds.contains(&self.kind.as_str()))
    }

    /// How its objects are stopped; `None` for an unknown kind.
    pub(crate) fn stop(&self) -> Option<Stop> {
        match self.runs() {
            Runs::Replicas | Runs::NamedReplicas => Some(Stop::Scale),
            Runs::Job | Runs::ScheduledJobs => Some(Stop::Suspend),
            Runs::Daemons | Runs::Pod | Runs::CustomJob | Runs::Groups => Some(Stop::Delete),
            Runs::Nothing | Runs::Storage => (!self.is_custom()).then_some(Stop::Nothing),
        }
    }

    /// The JSON pointer to the pod specification in its objects, if Hanse knows it and there is
    /// only one.
    #[must_use]
    pub fn pod_pointer(&self) -> Option<&'static str> {
        match self.runs() {
            Runs::Pod => Some("/spec"),
            Runs::Replicas | Runs::NamedReplicas | Runs::Daemons | Runs::Job => {
                Some("/spec/template/spec")
            }
            Runs::ScheduledJobs => Some("/spec/jobTemplate/spec/template/spec"),
            Runs::Nothing | Runs::Storage | Runs::CustomJob | Runs::Groups => None,
        }
    }

    /// Whether Hanse knows the pods of its objects.
    #[must_use]
    pub fn has_pods(&self) -> bool {
        !matches!(self.runs(), Runs::Nothing | Runs::Storage)
    }

    /// Whether it is a custom kind whose pods Hanse knows.
    pub(crate) fn has_nested_pods(&self) -> bool {
        matches!(self.runs(), Runs::CustomJob | Runs::Groups)
    }

    /// Whether it is a Job or a custom kind of job.
    #[must_use]
    pub fn is_any_job(&self) -> bool {
        matches!(self.runs(), Runs::Job | Runs::CustomJob)
    }

    /// Whether `spec.replicas` is the number of its pods.
    pub(super) fn is_scalable(&self) -> bool {
        matches!(self.runs(), Runs::Replicas | Runs::NamedReplicas)
    }

    /// Whether it runs pods that cannot be divided among members.
    pub(super) fn is_task(&self) -> bool {
        self.ends() || self.runs() == Runs::ScheduledJobs
    }

    /// Whether its objects run to completion.
    pub(crate) fn ends(&self) -> bool {
        self.is_any_job() || self.runs() == Runs::Pod
    }

    /// Whether a second instance in another member is harmless, as during a surge.
    pub(super) fn may_run_twice(&self) -> bool {
        !self.is_custom() && matches!(self.runs(), Runs::Nothing | Runs::Replicas)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_wave_its_stop_and_its_surge_rule() {
        let cases = [
            ("", "ConfigMap", 30, Some(Stop::Nothing), true),
            ("", "PersistentVolumeClaim", 30, Some(Stop::Nothing), false),
            ("", "Pod", 50, Some(Stop::Delete), false),
            ("apps", "Deployment", 50, Some(Stop::Scale), true),
            ("apps", "StatefulSet", 50, Some(Stop::Scale), false),
            ("batch", "CronJob", 50, Some(Stop::Suspend), false),
            ("jobset.x-k8s.io", "JobSet", 50, Some(Stop::Delete), false),
            ("keda.sh", "ScaledObject", 60, None, false),
            ("example.com", "Deployment", 50, None, false),
        ];
        for (group, kind, wave, stop, twice) in cases {
            let (group, kind) = (group.to_owned(), kind.to_owned());
            let it = GroupKind { group, kind };
            assert_eq!(
                (it.wave(), it.stop(), it.may_run_twice()),
                (wave, stop, twice),
                "{it}"
            );
        }
    }

    #[test]
    fn no_kind_has_two_rows() {
        let mut seen = std::collections::BTreeSet::new();
        for row in KINDS {
            assert!(
                row.kinds.iter().all(|kind| seen.insert((row.group, kind))),
                "{:?}",
                row.kinds
            );
        }
    }
}

//! The pod templates of an object, and the number of pods of each template.

use serde_json::Value;

use crate::{
    json::Json,
    workload::{GroupKind, Manifest, Runs},
};

/// The pods of one template.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::model::workload) struct Template {
    /// The JSON pointer to their specification. A `TrainJob` has nothing there: its template is in
    /// the host's runtime.
    pub(in crate::model::workload) pointer: String,
    /// Their number in a job, or in one replica of a `LeaderWorkerSet`.
    pub(in crate::model::workload) pods: u32,
}

/// The templates of an object, and the JSON pointers to its counts that are no whole numbers
/// from 0.
#[derive(Default)]
pub(in crate::model::workload) struct Templates {
    pub(in crate::model::workload) found: Vec<Template>,
    pub(in crate::model::workload) invalid: Vec<String>,
}

impl Templates {
    /// Reads a Job, or an object of a custom kind whose pods are known.
    pub(in crate::model::workload) fn of(kind: &GroupKind, object: &Json) -> Self {
        let mut templates = Self::default();
        match (kind.runs(), kind.kind.as_str()) {
            (Runs::Job, _) => templates.read_job(object, "/spec", 1),
            (Runs::CustomJob, "JobSet") => templates.read_job_set(object),
            (Runs::CustomJob, "RayJob") => templates.read_ray_job(object),
            (Runs::CustomJob, _) => {
                let nodes = templates.count(object, "/spec/trainer/numNodes", 1);
                templates.add("/spec/trainer/template", nodes);
            }
            (Runs::Groups, _) => templates.read_group(object),
            _ => {}
        }
        templates
    }

    fn read_job(&mut self, object: &Json, spec: &str, jobs: u32) {
        let parallelism = self.count(object, &format!("{spec}/parallelism"), 1);
        let completions = self.count(object, &format!("{spec}/completions"), parallelism);
        let pods = parallelism.min(completions).saturating_mul(jobs);
        self.add(&format!("{spec}/template"), pods);
    }

    fn read_job_set(&mut self, object: &Json) {
        for job in items(object, "/spec/replicatedJobs") {
            let jobs = self.count(object, &format!("{job}/replicas"), 1);
            self.read_job(object, &format!("{job}/template/spec"), jobs);
        }
    }

    fn read_ray_job(&mut self, object: &Json) {
        self.add("/spec/rayClusterSpec/headGroupSpec/template", 1);
        for group in items(object, "/spec/rayClusterSpec/workerGroupSpecs") {
            let mut count =
                |field, default| self.count(object, &format!("{group}/{field}"), default);
            let replicas = count("replicas", 0).max(count("minReplicas", 0));
            let replicas = replicas.min(count("maxReplicas", u32::MAX));
            let pods = replicas.saturating_mul(count("numOfHosts", 1));
            self.add(&format!("{group}/template"), pods);
        }
        self.add("/spec/submitterPodTemplate", 1);
    }

    fn read_group(&mut self, object: &Json) {
        const GROUP: &str = "/spec/leaderWorkerTemplate";
        self.count(object, "/spec/replicas", 1);
        let size = self.count(object, &format!("{GROUP}/size"), 1);
        let leader = format!("{GROUP}/leaderTemplate");
        let leaders = u32::from(object.pointer(&format!("{leader}/spec")).is_some());
        self.add(&leader, leaders);
        let workers = size.saturating_sub(leaders);
        self.add(&format!("{GROUP}/workerTemplate"), workers);
    }

    fn add(&mut self, template: &str, pods: u32) {
        let pointer = format!("{template}/spec");
        self.found.push(Template { pointer, pods });
    }

    fn count(&mut self, object: &Json, pointer: &str, default: u32) -> u32 {
        let Some(value) = object.pointer(pointer).filter(|value| !value.is_null()) else {
            return default;
        };
        let Some(count) = value.as_u64() else {
            self.invalid.push(pointer.to_owned());
            return default;
        };
        u32::try_from(count).unwrap_or(u32::MAX)
    }
}

/// The JSON pointers to the items of a list.
fn items(object: &Json, list: &'static str) -> impl Iterator<Item = String> + use<> {
    let length = object.pointer(list).and_then(Json::as_array);
    (0..length.map_or(0, <[Json]>::len)).map(move |index| format!("{list}/{index}"))
}

/// The JSON pointers to the pod specifications in an object, as far as Hanse knows its kind.
#[must_use]
pub fn pod_pointers(object: &Value) -> Vec<String> {
    let kind = GroupKind::of(object);
    if kind.has_nested_pods() {
        return pointers(&kind, &object.clone().into());
    }
    kind.pod_pointer().map(str::to_owned).into_iter().collect()
}

fn pointers(kind: &GroupKind, object: &Json) -> Vec<String> {
    let mut pointers = match kind.pod_pointer() {
        Some(pointer) => vec![pointer.to_owned()],
        None => {
            let templates = Templates::of(kind, object).found.into_iter();
            templates.map(|template| template.pointer).collect()
        }
    };
    pointers.retain(|pointer| object.pointer(pointer).is_some());
    pointers
}

impl Manifest {
    /// The JSON pointers to its pod specifications, as far as Hanse knows its kind.
    pub(crate) fn pod_pointers(&self) -> Vec<String> {
        pointers(&self.group_kind(), self.object())
    }

    /// These pod specifications.
    pub(crate) fn pod_specs(&self) -> impl Iterator<Item = &Json> {
        let pointers = self.pod_pointers().into_iter();
        pointers.filter_map(|pointer| self.object().pointer(&pointer))
    }
}

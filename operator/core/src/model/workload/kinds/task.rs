//! Tasks: objects that run and cannot be divided. In a divided workload, one member runs each task.

use crate::workload::{Manifest, ManifestId, Mode, WorkloadSpec};

impl WorkloadSpec {
    /// The jobs and pods beside objects whose replicas are divided, and the parts of jobs. Where
    /// nothing is divided, a workload is placed whole.
    #[must_use]
    pub fn tasks(&self) -> Vec<ManifestId> {
        let is_divided = |it: &Manifest| it.is_scalable() || it.part_of().is_some();
        if self.placement.mode != Mode::Divided || !self.manifests.iter().any(is_divided) {
            return Vec::new();
        }
        let tasks = self.manifests.iter().filter(|manifest| {
            manifest.group_kind().is_task() && self.knows_kind_of(manifest)
                || self.has_one_host(manifest)
        });
        tasks.map(Manifest::id).collect()
    }

    /// Whether one host has this custom object, like a `CronJob`.
    fn has_one_host(&self, manifest: &Manifest) -> bool {
        self.has_edition()
            && !manifest.is_scalable()
            && (self.is_made_once(manifest) || manifest.group_kind().is("keda.sh", "ScaledJob"))
    }
}

impl Manifest {
    /// Whether it must not begin a second time, whatever became of the first: a Job that is not
    /// suspended and allows no retry.
    pub(crate) fn is_tried_once(&self) -> bool {
        let of = |field: &str| self.object().pointer(&format!("/spec/{field}"));
        let is_job = self.group_kind().is_job();
        let is_suspended = of("suspend").is_some_and(|it| *it == true);
        is_job && !is_suspended && of("backoffLimit").is_some_and(|it| *it == 0)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::PlacementRules;

    fn tasks(mode: Mode, kinds: &[(&str, &str)]) -> String {
        let manifests = kinds.iter().map(
            |(version, kind)| json!({"apiVersion": version, "kind": kind, "metadata": {"name": "x"}}),
        );
        let rules = PlacementRules::new(mode);
        let spec = WorkloadSpec::new(manifests.collect(), rules, &"shop".parse().unwrap());
        let tasks = spec.unwrap().tasks();
        let tasks: Vec<_> = tasks.iter().map(ToString::to_string).collect();
        tasks.join(", ")
    }

    #[test]
    fn jobs_and_pods_beside_divided_replicas_are_tasks() {
        const WEB: (&str, &str) = ("apps/v1", "Deployment");
        const JOB: (&str, &str) = ("batch/v1", "Job");
        let all = [
            WEB,
            JOB,
            ("batch/v1", "CronJob"),
            ("v1", "Pod"),
            ("v1", "Service"),
            ("apps/v1", "DaemonSet"),
        ];
        assert_eq!(
            tasks(Mode::Divided, &all),
            "Job.batch/x, CronJob.batch/x, Pod/x"
        );
        assert_eq!(tasks(Mode::Duplicated, &all), "");
        assert_eq!(tasks(Mode::Divided, &[JOB]), "");
    }
}

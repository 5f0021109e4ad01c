//! Jobs: workloads that run to completion in one member, and the rules of their edition.

use serde_json::Value;

use super::templates::Templates;
use crate::{
    fields,
    json::Json,
    level::Level,
    workload::{Manifest, PARTS_ANNOTATION, Runs, STOP_ANNOTATION, SpecError, Stop, WorkloadSpec},
};

/// The label that puts a job into a `LocalQueue` of Kueue.
pub const QUEUE_LABEL: &str = "kueue.x-k8s.io/queue-name";

/// The most pods and pod templates of one custom object.
const MAX_PODS: u64 = 100_000;
const MAX_TEMPLATES: usize = 32;

/// Whether Kueue starts and stops this job.
#[must_use]
pub fn is_under_kueue(job: &Value) -> bool {
    fields::label(job, QUEUE_LABEL).is_some()
}

impl WorkloadSpec {
    /// Whether it is a job: it has the edition of jobs, and runs nothing but jobs without parts.
    #[must_use]
    pub fn is_job(&self) -> bool {
        self.edition >= Level::JOBS && self.runs_only_jobs()
    }

    /// Whether it is a job that leaves no data behind when it moves.
    pub(crate) fn is_movable_job(&self) -> bool {
        self.is_job() && (self.data.is_some() || !self.has_claims())
    }

    fn runs_only_jobs(&self) -> bool {
        let is_job = |manifest: &Manifest| {
            manifest.group_kind().is_any_job() && manifest.part_of().is_none()
        };
        let is_passive = |manifest: &Manifest| {
            !manifest.group_kind().has_pods() && manifest.stop() == Ok(Some(Stop::Nothing))
        };
        self.manifests.iter().any(is_job)
            && self.manifests.iter().all(|manifest| {
                !manifest.is_scalable() && (is_job(manifest) || is_passive(manifest))
            })
    }

    pub(in crate::model::workload) fn is_affected_by_job_rules(&self) -> bool {
        let has_nested_pods = |manifest: &Manifest| manifest.group_kind().has_nested_pods();
        self.manifests.iter().any(has_nested_pods) || self.runs_only_jobs()
    }

    /// Whether the ledger's rules know the kind of a manifest. Without the edition of jobs, every
    /// custom kind is unknown to them.
    pub(crate) fn knows_kind_of(&self, manifest: &Manifest) -> bool {
        self.edition >= Level::JOBS || !manifest.group_kind().has_nested_pods()
    }

    /// A remark if pods claim devices by dynamic resource allocation.
    #[must_use]
    pub fn uncounted_devices(&self) -> Option<String> {
        let claims_devices = |pod: &Json| pod["resourceClaims"].parts().next().is_some();
        let mut manifests = self.manifests.iter();
        let manifest = manifests.find(|manifest| manifest.pod_specs().any(claims_devices))?;
        Some(format!(
            "the devices in the `resourceClaims` of {manifest} do not count in its placement"
        ))
    }

    /// Checks the counts of jobs, and whether their volumes survive a stop and can be copied.
    pub(in crate::model::workload) fn check_jobs(&self) -> Result<(), SpecError> {
        let may_stop = self.suspend || self.stops_with_lease();
        for manifest in &self.manifests {
            let stop_problem = manifest.stop_problem().filter(|_| may_stop);
            if let Some(problem) = manifest.count_problem().or(stop_problem) {
                let object = manifest.to_string();
                return Err(SpecError::Job { object, problem });
            }
            if let Some(problem) = manifest.copy_problem().filter(|_| self.data.is_some()) {
                return Err(SpecError::Data(format!(
                    "cannot copy for {manifest}: {problem}"
                )));
            }
        }
        Ok(())
    }
}

impl Manifest {
    /// Whether it is a Job or a Pod. The rules of rollouts know no other task.
    pub(in crate::model::workload) fn is_built_in_task(&self) -> bool {
        self.can_complete() && !self.group_kind().has_nested_pods()
    }

    fn count_problem(&self) -> Option<String> {
        let kind = self.group_kind();
        let Templates { found, invalid } = Templates::of(&kind, self.object());
        if let Some(pointer) = invalid.first() {
            let field = pointer[1..].replace('/', ".");
            return Some(format!("must have a whole number from 0 in `{field}`"));
        }
        if kind.has_nested_pods() && self.annotation(PARTS_ANNOTATION).is_some() {
            return Some(format!(
                "runs whole in one member: remove its annotation `{PARTS_ANNOTATION}`"
            ));
        }
        if found.len() > MAX_TEMPLATES {
            return Some(format!(
                "has {} pod templates in `spec`, and at most {MAX_TEMPLATES} are allowed: split it",
                found.len()
            ));
        }
        let pods: u64 = found.iter().map(|template| u64::from(template.pods)).sum();
        (pods > MAX_PODS && kind.has_nested_pods())
            .then(|| format!("has more than {MAX_PODS} pods: lower the counts in its `spec`"))
    }

    /// A stop deletes a `JobSet`, whose controller then deletes the claims that it has made.
    fn stop_problem(&self) -> Option<String> {
        let mut policies = self.object()["spec"]["volumeClaimPolicies"].parts();
        let loses_claims = self.group_kind().runs() == Runs::CustomJob
            && self.annotation(STOP_ANNOTATION).is_none()
            && policies.any(|policy| policy["retentionPolicy"]["whenDeleted"] != "Retain");
        loses_claims.then(|| {
            "would lose its claims when it is stopped: set `retentionPolicy.whenDeleted: Retain` in `spec.volumeClaimPolicies`, or put the claims into `manifests`".to_owned()
        })
    }

    fn copy_problem(&self) -> Option<&'static str> {
        if self.group_kind().runs() != Runs::CustomJob {
            return None;
        }
        if self.kind == "TrainJob" {
            return Some("its pod template is in the host's runtime; use a JobSet or a bucket");
        }
        let policies = &self.object()["spec"]["volumeClaimPolicies"];
        policies.parts().next().map(|_| {
            "`spec.volumeClaimPolicies` makes claims that the mover does not know; put the claims into `manifests`"
        })
    }
}

#[cfg(test)]
mod tests;

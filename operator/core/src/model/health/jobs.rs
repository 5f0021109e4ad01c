//! Decides whether a job is ready, and whether it has ended. A running job is healthy; it need not
//! be complete.

use serde_json::Value;

use super::{
    Health,
    fields::{condition, holds, items, number, text},
};
use crate::{
    cause::{Cause, older::QUEUED},
    workload::{GroupKind, Readiness, is_under_kueue},
};

const NOT_STARTED: &str = "has not started";
const STARTS_PODS: &str = "is starting its pods";

/// Whether a job of any kind has succeeded.
pub(super) fn has_succeeded(job: &Value) -> bool {
    match GroupKind::of(job).readiness() {
        Readiness::JobSet => holds(job, "Completed"),
        Readiness::RayJob => {
            deployment_status(job) == "Complete" && text(job, "/status/jobStatus") == "SUCCEEDED"
        }
        _ => holds(job, "Complete"),
    }
}

/// The failure of a job that is not retried, as a phrase that follows its name.
pub(super) fn failure(job: &Value) -> Option<String> {
    let (reason, message) = match GroupKind::of(job).readiness() {
        Readiness::RayJob => match deployment_status(job) {
            "Complete" if has_succeeded(job) => return None,
            "Complete" => (text(job, "/status/jobStatus"), text(job, "/status/message")),
            "Failed" | "ValidationFailed" => {
                (text(job, "/status/reason"), text(job, "/status/message"))
            }
            _ => return None,
        },
        _ => match condition(job, "Failed")? {
            ("True", reason, message) => (reason, message),
            _ => return None,
        },
    };
    Some(format!("failed ({reason}): {message}"))
}

pub(super) fn assess(job: &Value) -> Health {
    if let Some(message) = failure(job) {
        return Health::failed(message);
    }
    if has_succeeded(job) {
        return Health::Ready;
    }
    if is_queued(job) {
        return Health::progressing(QUEUED);
    }
    let is_suspended = holds(job, "Suspended") || deployment_status(job) == "Suspended";
    if is_suspended && !is_under_kueue(job) {
        return Health::Ready;
    }
    match GroupKind::of(job).readiness() {
        Readiness::JobSet => child_jobs(job, "/status/replicatedJobsStatus"),
        Readiness::TrainJob => child_jobs(job, "/status/jobsStatus"),
        Readiness::RayJob => {
            Health::ready_if(deployment_status(job) == "Running", || STARTS_PODS.into())
        }
        _ => pods(job),
    }
}

fn is_queued(job: &Value) -> bool {
    is_under_kueue(job) && job["spec"]["suspend"] == true
}

/// The cause of the wait of a job that is progressing.
pub(super) fn cause(job: &Value) -> Cause {
    if is_queued(job) {
        Cause::Queued
    } else if GroupKind::of(job).is_job() && job.pointer("/status/startTime").is_none() {
        Cause::Other
    } else {
        Cause::StartingPods
    }
}

/// All first pods of a Job must be ready. Once a pod has succeeded, further pods come and go.
fn pods(job: &Value) -> Health {
    if job.pointer("/status/startTime").is_none() {
        return Health::progressing(NOT_STARTED);
    }
    let count = |field: &str| job["status"][field].as_u64();
    let wanted = number(job, "/spec/parallelism").unwrap_or(1).min(1);
    let wanted = wanted.max(count("active").unwrap_or(0));
    match count("ready").filter(|_| count("succeeded").unwrap_or(0) == 0) {
        Some(ready) if ready < wanted => {
            Health::progressing(format!("{STARTS_PODS}: {ready} of {wanted} are ready"))
        }
        Some(_) | None => Health::Ready,
    }
}

/// All Jobs that a `JobSet` has started must be ready. `rows` points to their counts.
fn child_jobs(job: &Value, rows: &str) -> Health {
    let sum = |field: &str| -> u64 {
        let counts = items(job, rows).filter_map(|row| row[field].as_u64());
        counts.fold(0, u64::saturating_add)
    };
    let (active, ready) = (sum("active"), sum("ready"));
    let has_started = ready > 0 || sum("succeeded") > 0;
    Health::ready_if(has_started && ready >= active, || {
        format!("{STARTS_PODS}: {ready} of {} Jobs are ready", active.max(1))
    })
}

fn deployment_status(ray_job: &Value) -> &str {
    text(ray_job, "/status/jobDeploymentStatus")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        health::{End, assess, end},
        workload::QUEUE_LABEL,
    };

    const JOB: &str = "batch/v1/Job";
    const JOB_SET: &str = "jobset.x-k8s.io/v1alpha2/JobSet";
    const RAY_JOB: &str = "ray.io/v1/RayJob";
    const TRAIN_JOB: &str = "trainer.kubeflow.org/v1alpha1/TrainJob";

    fn job(kind: &str, status: &Value) -> Value {
        let (version, kind) = kind.rsplit_once('/').unwrap();
        json!({"apiVersion": version, "kind": kind, "metadata": {}, "spec": {}, "status": status})
    }

    fn with_condition(name: &str) -> Value {
        json!({"conditions": [{"type": name, "status": "True", "reason": "Why", "message": "so"}]})
    }

    #[test]
    fn a_job_is_ready_once_all_its_first_pods_are() {
        let counts = |active, ready, succeeded| json!({"startTime": "t", "active": active, "ready": ready, "succeeded": succeeded});
        let cases = [
            (JOB, counts(4, 2, 0), Some("2 of 4 are ready")),
            (JOB, counts(0, 0, 0), Some("0 of 1 are ready")),
            (JOB, counts(4, 4, 0), None),
            (JOB, counts(4, 3, 1), None),
            (JOB_SET, json!({}), Some("0 of 1 Jobs are ready")),
            (
                JOB_SET,
                json!({"replicatedJobsStatus": [counts(1, 1, 0), counts(2, 1, 0)]}),
                Some("2 of 3 Jobs are ready"),
            ),
            (
                JOB_SET,
                json!({"replicatedJobsStatus": [counts(0, 0, 1), counts(2, 2, 0)]}),
                None,
            ),
            (
                TRAIN_JOB,
                json!({"jobsStatus": [counts(1, 0, 0)]}),
                Some("0 of 1 Jobs are ready"),
            ),
            (TRAIN_JOB, json!({"jobsStatus": [counts(1, 1, 0)]}), None),
            (RAY_JOB, json!({"jobDeploymentStatus": "Running"}), None),
        ];
        for (kind, status, words) in cases {
            let expected = words.map_or(Health::Ready, |words| {
                Health::progressing(format!("is starting its pods: {words}"))
            });
            assert_eq!(assess(&job(kind, &status)), expected, "{kind} {status}");
        }
    }

    #[test]
    fn a_suspended_job_is_queued_only_under_kueue() {
        for kind in [JOB, JOB_SET, TRAIN_JOB] {
            let mut job = job(kind, &with_condition("Suspended"));
            job["spec"]["suspend"] = json!(true);
            assert_eq!(assess(&job), Health::Ready);
            job["metadata"]["labels"][QUEUE_LABEL] = json!("gpus");
            assert_eq!(assess(&job), Health::progressing(QUEUED));
            let rules = crate::health::Rules::default();
            assert_eq!(crate::health::cause_of_wait(&job, &rules), Cause::Queued);
        }
    }

    #[test]
    fn each_kind_ends_by_its_own_status() {
        let failed = |message: &str| {
            Some(End::Failed {
                message: message.to_owned(),
            })
        };
        let ray = |deployment, status| json!({"jobDeploymentStatus": deployment, "jobStatus": status, "reason": "Why", "message": "so"});
        let cases = [
            (JOB_SET, with_condition("Completed"), Some(End::Completed)),
            (
                JOB_SET,
                with_condition("Failed"),
                failed("failed (Why): so"),
            ),
            (JOB_SET, with_condition("Suspended"), None),
            (TRAIN_JOB, with_condition("Complete"), Some(End::Completed)),
            (RAY_JOB, ray("Complete", "SUCCEEDED"), Some(End::Completed)),
            (
                RAY_JOB,
                ray("Complete", "STOPPED"),
                failed("failed (STOPPED): so"),
            ),
            (RAY_JOB, ray("Failed", "FAILED"), failed("failed (Why): so")),
            (RAY_JOB, ray("Retrying", "FAILED"), None),
            ("example.com/v1/JobSet", with_condition("Completed"), None),
        ];
        for (kind, status, expected) in cases {
            assert_eq!(end(&job(kind, &status)), expected, "{kind} {status}");
        }
    }
}

//! The health of a host's objects, by the rules of kstatus: an object is ready when its controller
//! has seen its newest generation and reports it as ready; an object without a controller is ready
//! once it exists.
//!
//! The rules follow the kstatus library of sigs.k8s.io/cli-utils. They add the status fields that
//! kstatus ignores: minimum ready time, partitions, `OnDelete`, and the message of a container that
//! does not start.
//!
//! In `health/`: `kinds` and `jobs` (the built-in rules), `startup` (slow pods), `rules` (the
//! author's rules), `pods` (the messages of pods), `stuck` (pods on an old template).

use serde_json::Value;

use super::fields::{self, number, text};
use crate::{
    cause::Cause,
    id::{Epoch, Generation},
    report::{PlacementPhase, PlacementReport},
    workload::{GroupKind, ManifestId, Readiness, ScalePath, ScaleTarget, Share},
};

mod jobs;
mod kinds;
mod pods;
mod rules;
mod startup;
mod stuck;
#[cfg(test)]
mod tests;

pub use kinds::is_starting_job;
pub use pods::{has_failing_container, labels_of_pods, pods_say, runs_any};
pub use rules::Rules;
pub use startup::{Startup, waive_progress_deadline};
pub use stuck::{
    cannot_stop, has_outdated_pods, is_stuck_for_long, stuck_in_database, stuck_in_set,
};

/// The longest message of a report, in characters; the CRD states the same bound.
pub const MAX_MESSAGE_CHARACTERS: usize = 1_024;

/// How a report ends whose host waits for a task in another host.
pub const RUNS_ELSEWHERE: &str = "to succeed in the member that runs it";

/// How one object is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// As it should be.
    Ready,
    /// Not ready yet, and nothing indicates that it will not be.
    Progressing {
        /// The step that is still missing.
        message: String,
    },
    /// Its pods may not be created: a quota is used up, or admission refuses them.
    Refused {
        /// The API server's message.
        message: String,
    },
    /// It will not become ready without a change.
    Failed {
        /// The cause.
        message: String,
    },
}

impl Health {
    fn progressing(message: impl Into<String>) -> Self {
        Self::Progressing {
            message: message.into(),
        }
    }

    fn failed(message: impl Into<String>) -> Self {
        Self::Failed {
            message: message.into(),
        }
    }

    /// The phase of a placement with this object, and the message about it.
    fn phase(self) -> (PlacementPhase, String) {
        match self {
            Self::Ready => (PlacementPhase::Ready, String::new()),
            Self::Progressing { message } => (PlacementPhase::Applied, message),
            Self::Failed { message } => (PlacementPhase::Failed, message),
            Self::Refused { message } => (PlacementPhase::Refused, message),
        }
    }

    fn ready_if(ready: bool, message: impl FnOnce() -> String) -> Self {
        if ready {
            Self::Ready
        } else {
            Self::Progressing { message: message() }
        }
    }
}

/// How `object` is doing, by the rule of its kind.
#[must_use]
pub fn assess(object: &Value) -> Health {
    unsettled(object).unwrap_or_else(|| kinds::assess(object))
}

/// The cause for which the rule of its kind finds `object` progressing, unless the author's rules
/// decide.
#[must_use]
pub fn cause_of_wait(object: &Value, rules: &Rules) -> Cause {
    let by_kind = kinds::assess(object);
    if !matches!(by_kind, Health::Progressing { .. }) || rules.assess(object) != by_kind {
        Cause::Other
    } else if GroupKind::of(object).is_any_job() {
        jobs::cause(object)
    } else {
        cause_in_pod(object)
    }
}

/// The cause that [`pods_say`] names for a pod.
#[must_use]
pub fn cause_in_pod(pod: &Value) -> Cause {
    match fields::condition(pod, "PodScheduled") {
        Some(("False", "Unschedulable", _)) => Cause::NoNode,
        _ => Cause::Other,
    }
}

/// Why the status of `object` says nothing: it is being deleted, or its controller has not seen its
/// newest generation.
fn unsettled(object: &Value) -> Option<Health> {
    if object.pointer("/metadata/deletionTimestamp").is_some() {
        return Some(Health::progressing("is being deleted"));
    }
    let generation = number(object, "/metadata/generation")?;
    let observed = number(object, "/status/observedGeneration")?;
    (observed < generation).then(|| Health::progressing(kinds::OUTDATED))
}

/// Whether later waves may begin: as [`Rules::assess`], and a Job must have succeeded and a load
/// balancer must have an address.
#[must_use]
pub fn assess_awaited(object: &Value, rules: &Rules) -> Health {
    match rules.assess(object) {
        Health::Ready
            if GroupKind::of(object).is_any_job() && end(object) != Some(End::Completed) =>
        {
            Health::progressing("has not succeeded yet")
        }
        Health::Ready => kinds::remark(object).map_or(Health::Ready, Health::progressing),
        health => health,
    }
}

/// How an object has ended that Kubernetes does not start again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// It has succeeded.
    Completed,
    /// It has failed as often as its own rules allow.
    Failed {
        /// The failure, as a phrase that follows the object's name.
        message: String,
    },
}

/// How `object` has ended: a job, or a Pod whose containers are not started again. `None` for all
/// others, and for a Pod that was taken from its node.
#[must_use]
pub fn end(object: &Value) -> Option<End> {
    let failed = || match kinds::assess(object) {
        Health::Failed { message } => Some(End::Failed { message }),
        Health::Ready | Health::Progressing { .. } | Health::Refused { .. } => None,
    };
    let is_job = GroupKind::of(object).is_any_job();
    match (text(object, "/apiVersion"), text(object, "/kind")) {
        _ if is_job && jobs::has_succeeded(object) => Some(End::Completed),
        _ if is_job => failed(),
        ("v1", "Pod") => match text(object, "/status/phase") {
            "Succeeded" => Some(End::Completed),
            "Failed" if matches!(text(object, "/status/reason"), "" | "DeadlineExceeded") => {
                failed()
            }
            _ => None,
        },
        _ => None,
    }
}

/// The message of a report, cut at [`MAX_MESSAGE_CHARACTERS`].
#[must_use]
pub fn bounded(message: &str) -> String {
    message.chars().take(MAX_MESSAGE_CHARACTERS).collect()
}

/// One object of a placement as its host sees it.
#[derive(Debug, Clone)]
pub struct Observed<'a> {
    /// Which manifest it is of.
    pub id: ManifestId,
    /// The object; `None` where it is missing.
    pub object: Option<&'a Value>,
    /// The failure, if the object is missing because it failed and is not retried.
    pub failed: Option<&'a str>,
    /// Where it has its replicas, if it scales.
    pub scale: ScalePath,
    /// The controller that decides its replicas instead of the federation.
    pub scaled_by: Option<&'a str>,
}

fn is_unbound(claim: &Value) -> bool {
    claim["status"]["phase"] == "Pending" && !fields::is_deleting(claim)
}

/// The report of a placement of this share with these objects.
///
/// Ready replicas are summed over the objects that the share counts, each capped at its count.
/// Without such objects, the whole share is ready once all objects are. If another controller
/// scales an object, that controller's count applies. The message comes from the object that is
/// furthest from ready.
#[must_use]
pub fn report(
    epoch: Epoch,
    generation: Generation,
    share: &Share,
    objects: &[Observed<'_>],
    rules: &Rules,
) -> PlacementReport {
    let mut worst = (PlacementPhase::Ready, String::new());
    let mut cause = None;
    let mut live = objects.iter().filter_map(|it| it.object);
    let waits = live.any(kinds::is_waiting_job);
    for Observed {
        id, object, failed, ..
    } in objects
    {
        let health = match (object, failed) {
            (Some(object), _) => rules.assess(object),
            (None, Some(message)) => Health::failed(*message),
            (None, None) => Health::progressing("is not there yet"),
        };
        // A pod that needs it is not ready before, and without one it may never be bound. Of a Job
        // only this tells why it does nothing.
        if !waits && id.group_kind.readiness() == Readiness::Claim && object.is_some_and(is_unbound)
        {
            if worst.1.is_empty() {
                worst.1 = format!("{} '{}' {}", id.group_kind.kind, id.name, kinds::UNBOUND);
            }
            continue;
        }
        if let Some(remark) = object
            .and_then(kinds::remark)
            .filter(|_| worst.1.is_empty())
        {
            worst.1 = format!("{} '{}' {remark}", id.group_kind.kind, id.name);
        }
        let (phase, message) = health.phase();
        if badness(phase) > badness(worst.0) {
            let ManifestId { group_kind, name } = id;
            worst = (phase, format!("{} '{name}' {message}", group_kind.kind));
            cause = object.map(|object| cause_of_wait(object, rules));
        }
    }
    let (mut ready, mut desired, mut scaled_by) = (0_u32, 0_u32, None);
    for (target, count) in share.iter() {
        let found = match target {
            ScaleTarget::Object(id) => objects.iter().find(|it| it.id == *id),
            ScaleTarget::Workload | ScaleTarget::Limit(_) | ScaleTarget::Task(_) => None,
        };
        let live = found.and_then(|it| it.object);
        let decided = found.and_then(|it| Some((it.scaled_by?, it.scale.of(live?)?)));
        let wanted = decided.map_or(count, |(_, count)| whole(count.as_u64()));
        scaled_by = scaled_by.or_else(|| decided.map(|(controller, _)| controller.to_owned()));
        let (wanted, runs) = match target {
            ScaleTarget::Limit(_) | ScaleTarget::Task(_) => (0, 0),
            ScaleTarget::Workload if worst.0 == PlacementPhase::Ready => (wanted, wanted),
            ScaleTarget::Workload => (wanted, 0),
            ScaleTarget::Object(id) => (
                wanted,
                match live {
                    Some(object) => ready_of(object, wanted, rules),
                    None if id.group_kind.is_job() => {
                        wanted.saturating_sub(lacking(id, objects, rules))
                    }
                    None => 0,
                },
            ),
        };
        ready = ready.saturating_add(runs);
        desired = desired.saturating_add(wanted);
    }
    PlacementReport {
        ready,
        runs: objects.iter().filter_map(|it| it.object).any(kinds::runs),
        rolls_out: objects
            .iter()
            .filter_map(|it| it.object)
            .any(kinds::rolls_out),
        desired: scaled_by.is_some().then_some(desired),
        scaled_by,
        message: bounded(&worst.1),
        causes: cause.into_iter().filter(|it| *it != Cause::Other).collect(),
        ..PlacementReport::new(epoch, generation, worst.0)
    }
}

/// The number of existing parts of a Job that are not ready. Finished parts no longer exist.
fn lacking(whole: &ManifestId, objects: &[Observed<'_>], rules: &Rules) -> u32 {
    let parts = objects.iter().filter(|it| it.id.is_part_of(whole));
    let is_well = |object: &Value| matches!(rules.assess(object), Health::Ready);
    let lacking = parts.filter(|it| !it.object.is_some_and(is_well)).count();
    u32::try_from(lacking).unwrap_or(u32::MAX)
}

/// How far a phase is from ready: the worst object speaks for the placement.
fn badness(phase: PlacementPhase) -> u8 {
    match phase {
        PlacementPhase::Ready => 0,
        PlacementPhase::Applied | PlacementPhase::Removing => 1,
        PlacementPhase::Failed | PlacementPhase::Stopped => 2,
        PlacementPhase::Refused => 3,
    }
}

/// How many of its replicas are ready, at most `wanted`. A custom kind without a count of them has
/// all of them ready when it is ready itself.
fn ready_of(object: &Value, wanted: u32, rules: &Rules) -> u32 {
    let counted = number(object, "/status/readyReplicas");
    let is_custom = GroupKind::of(object).is_custom();
    let all_or_none = || match rules.assess(object) {
        Health::Ready if is_custom => wanted,
        _ => 0,
    };
    counted.map_or_else(all_or_none, |count| whole(Some(count)).min(wanted))
}

fn whole(count: Option<u64>) -> u32 {
    u32::try_from(count.unwrap_or(0)).unwrap_or(u32::MAX)
}

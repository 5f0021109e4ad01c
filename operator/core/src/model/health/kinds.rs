//! The readiness rule of each kind.

use serde_json::Value;

use super::{
    Health,
    fields::{condition, holds, items, number, text, with_current_conditions},
    jobs,
};
use crate::workload::{GroupKind, Readiness, Runs};

pub(super) const OUTDATED: &str = "its controller has not seen the newest change";
pub(super) const UNBOUND: &str = "is not bound to a volume";
const UNSEEN: &str = "its controller has not seen it yet";

/// By the rule of its kind. Its controller has seen its newest generation.
pub(super) fn assess(object: &Value) -> Health {
    let of = GroupKind::of(object);
    match of.readiness() {
        _ if of.group == "keda.sh" && is_paused(object) => Health::Ready,
        Readiness::Conditions => generic(object),
        Readiness::Exists => Health::Ready,
        Readiness::Available => available(object),
        Readiness::Deployment => deployment(object),
        Readiness::StatefulSet => stateful_set(object),
        Readiness::ReplicaSet => replica_set(object),
        Readiness::DaemonSet => daemon_set(object),
        Readiness::Job | Readiness::JobSet | Readiness::RayJob | Readiness::TrainJob => {
            jobs::assess(object)
        }
        Readiness::Pod => pod(object),
        Readiness::Claim => claim(object),
        Readiness::Autoscaler => autoscaler(object),
        Readiness::Definition => definition(object),
    }
}

/// Whether an object runs something, in whatever state that is. A custom object may.
pub(super) fn runs(object: &Value) -> bool {
    let of = GroupKind::of(object);
    let counts = |field: &str| number(object, field).unwrap_or(0) > 0;
    match of.runs() {
        Runs::Daemons => counts("/status/currentNumberScheduled"),
        Runs::Job => {
            let over = holds(object, "Complete") || holds(object, "Failed");
            object.pointer("/status/startTime").is_some() && !over
        }
        Runs::Pod => !matches!(text(object, "/status/phase"), "Succeeded" | "Failed"),
        Runs::Replicas | Runs::NamedReplicas => counts("/status/replicas"),
        Runs::CustomJob => !jobs::has_succeeded(object) && jobs::failure(object).is_none(),
        Runs::ScheduledJobs | Runs::Groups => true,
        Runs::Nothing | Runs::Storage => of.is_custom(),
    }
}

/// Whether some of its replicas are still to be replaced by newer ones. A pod that is made anew is
/// no newer one.
pub(super) fn rolls_out(object: &Value) -> bool {
    let of = GroupKind::of(object);
    let counts = Counts::of(object);
    let is_behind = number(object, "/status/observedGeneration")
        .zip(number(object, "/metadata/generation"))
        .is_some_and(|(observed, generation)| observed < generation);
    match of.readiness() {
        Readiness::Deployment => {
            is_behind || counts.get("replicas") > counts.get("updatedReplicas")
        }
        Readiness::StatefulSet => is_behind || stateful_rollout(object).is_err(),
        _ => false,
    }
}

/// The counts of a status, and the count asked for.
struct Counts<'a> {
    object: &'a Value,
    wanted: u64,
}

impl<'a> Counts<'a> {
    fn of(object: &'a Value) -> Self {
        let wanted = number(object, "/spec/replicas").unwrap_or(1);
        Self { object, wanted }
    }

    fn get(&self, field: &str) -> u64 {
        number(self.object, &format!("/status/{field}")).unwrap_or(0)
    }

    /// Progressing, unless `field` counts at least `wanted` replicas. `words` is their state in the
    /// message.
    fn at_least(&self, field: &str, wanted: u64, words: &str) -> Result<(), Health> {
        let found = self.get(field);
        if found >= wanted {
            return Ok(());
        }
        Err(Health::progressing(format!(
            "{found} of {wanted} replicas are {words}"
        )))
    }

    /// Progressing while there are more replicas than asked for.
    fn none_surplus(&self) -> Result<(), Health> {
        let replicas = self.get("replicas");
        if replicas <= self.wanted {
            return Ok(());
        }
        let surplus = replicas - self.wanted;
        Err(Health::progressing(format!(
            "{surplus} replicas too many are still ending"
        )))
    }
}

/// Whether a controller has written a status at all.
fn is_seen(object: &Value) -> bool {
    number(object, "/status/observedGeneration").is_some()
}

fn deployment(object: &Value) -> Health {
    if let Some(refused) = refused_pods(object) {
        return refused;
    }
    if let Some((_, "ProgressDeadlineExceeded", message)) = condition(object, "Progressing") {
        return Health::failed(format!("exceeded its progress deadline: {message}"));
    }
    let counts = Counts::of(object);
    replicas(object, || {
        counts.at_least("updatedReplicas", counts.wanted, "updated")
    })
}

fn replica_set(object: &Value) -> Health {
    replicas(object, || Ok(()))
}

fn refused_pods(object: &Value) -> Option<Health> {
    let (_, _, message) = condition(object, "ReplicaFailure").filter(|it| it.0 == "True")?;
    let message = format!("cannot create its pods: {message}");
    Some(Health::Refused { message })
}

/// The checks for all kinds with replicas. `rolled_out` checks the rollout, if the kind has a
/// rollout.
fn replicas(object: &Value, rolled_out: impl FnOnce() -> Result<(), Health>) -> Health {
    if let Some(refused) = refused_pods(object) {
        return refused;
    }
    if !is_seen(object) {
        return Health::progressing(UNSEEN);
    }
    let counts = Counts::of(object);
    let steps = || {
        rolled_out()?;
        counts.at_least("readyReplicas", counts.wanted, "ready")?;
        // A status omits a count of zero. Without a minimum ready time, every ready replica is
        // available.
        let must_age = number(object, "/spec/minReadySeconds").is_some_and(|seconds| seconds > 0);
        if must_age || object.pointer("/status/availableReplicas").is_some() {
            counts.at_least("availableReplicas", counts.wanted, "available")?;
        }
        counts.none_surplus()
    };
    steps().err().unwrap_or(Health::Ready)
}

fn stateful_set(object: &Value) -> Health {
    replicas(object, || stateful_rollout(object))
}

/// A rollout is over when its strategy has nothing left to replace: with a partition only ordinals
/// from it on, with `OnDelete` nothing.
fn stateful_rollout(object: &Value) -> Result<(), Health> {
    let counts = Counts::of(object);
    let partition = number(object, "/spec/updateStrategy/rollingUpdate/partition").unwrap_or(0);
    let by_hand = text(object, "/spec/updateStrategy/type") == "OnDelete";
    // Afterwards the counter of updated replicas is no longer kept.
    let is_over = text(object, "/status/currentRevision") == text(object, "/status/updateRevision");
    if by_hand || is_over {
        return Ok(());
    }
    let updated = counts.wanted.saturating_sub(partition);
    counts.at_least("updatedReplicas", updated, "updated")
}

fn daemon_set(object: &Value) -> Health {
    if !is_seen(object) {
        return Health::progressing(UNSEEN);
    }
    let of = |field: &str| number(object, &format!("/status/{field}")).unwrap_or(0);
    let wanted = of("desiredNumberScheduled");
    let by_hand = text(object, "/spec/updateStrategy/type") == "OnDelete";
    let updated = of("updatedNumberScheduled");
    if !by_hand && updated < wanted {
        return Health::progressing(format!(
            "{updated} of {wanted} nodes run its newest version"
        ));
    }
    let available = of("numberAvailable").min(of("numberReady"));
    Health::ready_if(available >= wanted, || {
        format!("{available} of {wanted} nodes run it")
    })
}

/// Whether it is a Job that should run, and has no ready pod.
#[must_use]
pub fn is_starting_job(object: &Value) -> bool {
    object["kind"] == "Job"
        && runs(object)
        && !holds(object, "Suspended")
        && number(object, "/status/ready").unwrap_or(0) == 0
}

/// Whether it is a Job that has pods, of which none is ready yet.
pub(super) fn is_waiting_job(object: &Value) -> bool {
    let of = |field| object["status"][field].as_u64().unwrap_or(0);
    object["kind"] == "Job" && of("active") > 0 && of("ready") == 0
}

fn pod(object: &Value) -> Health {
    match text(object, "/status/phase") {
        "Succeeded" => return Health::Ready,
        "Failed" => return Health::failed(failed_words(object)),
        _ => {}
    }
    if let Some(words) = container_words(object) {
        return Health::failed(words);
    }
    if let Some(words) = unscheduled_words(object) {
        return Health::progressing(words);
    }
    Health::ready_if(holds(object, "Ready"), || "is not ready".into())
}

/// Why a pod has failed: the message of its node, or else of its first failed container.
fn failed_words(pod: &Value) -> String {
    let of_pod = |field: &str| text(pod, &format!("/status/{field}"));
    let (reason, message) = (of_pod("reason"), of_pod("message"));
    if !reason.is_empty() {
        return format!("failed ({reason}): {message}");
    }
    let containers =
        items(pod, "/status/initContainerStatuses").chain(items(pod, "/status/containerStatuses"));
    let mut codes = containers.filter_map(|container| {
        let code = number(container, "/state/terminated/exitCode").filter(|code| *code != 0)?;
        let name = text(container, "/name");
        Some(format!("failed: container '{name}' ended with code {code}"))
    });
    codes.next().unwrap_or_else(|| "failed".to_owned())
}

/// Why a pod finds no node.
pub(super) fn unscheduled_words(pod: &Value) -> Option<String> {
    match condition(pod, "PodScheduled") {
        Some(("False", "Unschedulable", message)) => Some(format!("has no node: {message}")),
        Some(("False", "SchedulingGated", _)) => Some("waits at a scheduling gate".to_owned()),
        _ => None,
    }
}

/// The message of a container that does not start.
pub(super) fn container_words(pod: &Value) -> Option<String> {
    const STUCK: [&str; 6] = [
        "ImagePullBackOff",
        "ErrImagePull",
        "InvalidImageName",
        "CrashLoopBackOff",
        "CreateContainerConfigError",
        "CreateContainerError",
    ];
    let containers =
        items(pod, "/status/initContainerStatuses").chain(items(pod, "/status/containerStatuses"));
    let mut waiting = containers.filter_map(|container| {
        let reason = text(container, "/state/waiting/reason");
        let last = text(container, "/lastState/terminated/message");
        let message = match text(container, "/state/waiting/message") {
            _ if !last.is_empty() => last,
            message => message,
        };
        let name = text(container, "/name");
        STUCK
            .contains(&reason)
            .then(|| format!("has container '{name}' in {reason}: {message}"))
    });
    waiting.next()
}

fn claim(object: &Value) -> Health {
    match text(object, "/status/phase") {
        "Bound" => Health::Ready,
        "Lost" => Health::failed("has lost its volume"),
        _ => Health::progressing(UNBOUND),
    }
}

/// A lack that does not keep an application from serving: on bare metal a load balancer never gets
/// an address.
pub(super) fn remark(object: &Value) -> Option<&'static str> {
    let lacks_address = object["kind"] == "Service"
        && text(object, "/spec/type") == "LoadBalancer"
        && items(object, "/status/loadBalancer/ingress")
            .next()
            .is_none();
    lacks_address.then_some("has no address from its load balancer yet")
}

fn is_paused(scaler: &Value) -> bool {
    let annotations = &scaler["metadata"]["annotations"];
    annotations["autoscaling.keda.sh/paused-replicas"].is_string()
        || annotations["autoscaling.keda.sh/paused"] == "true"
}

/// An autoscaler without metrics still keeps its limits, so only one that cannot scale at all is
/// not ready.
fn autoscaler(object: &Value) -> Health {
    match condition(object, "AbleToScale") {
        Some(("False", reason, message)) => {
            Health::progressing(format!("cannot scale ({reason}): {message}"))
        }
        _ => Health::Ready,
    }
}

fn definition(object: &Value) -> Health {
    if let Some(("False", _, message)) = condition(object, "NamesAccepted") {
        return Health::failed(format!("has names that are taken: {message}"));
    }
    Health::ready_if(holds(object, "Established"), || {
        "is not established yet".into()
    })
}

fn available(object: &Value) -> Health {
    let message = condition(object, "Available").map_or("", |(_, _, message)| message);
    Health::ready_if(holds(object, "Available"), || {
        format!("is not available: {message}")
    })
}

/// Kinds that are not in the table: their own conditions, where they have the usual ones.
fn generic(object: &Value) -> Health {
    let current = with_current_conditions(object);
    if condition(object, "Ready").is_some() && condition(&current, "Ready").is_none() {
        return Health::progressing(OUTDATED);
    }
    // An outdated failure is no success.
    let is_troubled = |object: &Value| holds(object, "Stalled") || holds(object, "Reconciling");
    if is_troubled(object) && !is_troubled(&current) && condition(&current, "Ready").is_none() {
        return Health::progressing(OUTDATED);
    }
    let object = &*current;
    if let Some(("True", reason, message)) = condition(object, "Stalled") {
        return Health::failed(format!("is stalled ({reason}): {message}"));
    }
    if let Some(("True", reason, message)) = condition(object, "Reconciling") {
        return Health::progressing(format!("is reconciling ({reason}): {message}"));
    }
    match condition(object, "Ready") {
        Some((status, reason, message)) if status != "True" => {
            Health::progressing(format!("is not ready ({reason}): {message}"))
        }
        _ => Health::Ready,
    }
}

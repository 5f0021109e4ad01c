//! Proves that a fence gets its pass, before the hold requires fences and before any pod of the
//! application restarts.
//!
//! Each object with pods gets a trial pod with the labels, the annotations and the network settings
//! of its pods. So a `NetworkPolicy`, a mesh or a resolver that would keep the application in
//! `Init` stops only that trial pod.

use std::time::Duration;

use hanse_core::{fields, id::WorkloadKey, source::Admission};
use hanse_operator_member::cluster::{CallError, applying};
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::Sources;
use crate::realize::{
    objects::{Actor, PodAction, Write, hold::HoldClient, id::ObjectId},
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
};

/// The timeout of a trial pod. A fence gets its pass within seconds, and the movers have pulled its
/// image to some nodes. A new node takes longer.
const PASSES_WITHIN: Duration = Duration::from_mins(1);

/// The pause after a failed trial. A trial pod that stayed would confuse the application's
/// disruption budget.
const TRY_AGAIN: Duration = Duration::from_mins(2);

/// The pause after a node has rejected a trial pod.
const ASK_NODE_AGAIN: Duration = Duration::from_secs(15);

const UNREACHED: &str = "the fence of a trial pod did not start or reached no operator, so its pods run on without fences: let them reach \
    port 7444 of Hanse's operators past each NetworkPolicy and mesh, or run `kubectl hanse federate` without --restart";

/// Whether the container after the fence has started.
fn has_passed(pod: &Value) -> bool {
    let mut containers = fields::items(pod, "/status/containerStatuses");
    Admission::has_fence(pod)
        && containers.any(|it| {
            it["name"] == "trial"
                && (it["state"]["running"].is_object()
                    || it["state"]["terminated"]["startedAt"].is_string())
        })
}

/// Why a kubelet has rejected the pod, for example because its node is full. Only then does the pod
/// itself have a reason.
fn rejection(pod: &Value) -> Option<String> {
    let status = &pod["status"];
    let reason = status["reason"]
        .as_str()
        .filter(|_| status["phase"] == "Failed")?;
    let message = status["message"].as_str().unwrap_or_default();
    Some(format!(
        "a node has rejected a trial pod, so its pods run on without fences: make room for a fence beside them; {reason}: {message}"
    ))
}

fn age_in_seconds(pod: &Value, now: i64) -> i64 {
    let created = pod["metadata"]["creationTimestamp"]
        .as_str()
        .unwrap_or_default();
    created
        .parse::<Timestamp>()
        .map_or(0, |time| now - time.as_second())
}

/// The node of a running pod of the same template. The scheduler would keep the trial pod away from
/// all pods with an anti-affinity.
fn node_for<'a>(trial: &Value, running: &'a [Value]) -> Option<&'a str> {
    let labels = trial["metadata"]["labels"].as_object()?;
    let is_alike = |pod: &&Value| {
        let mut own = labels
            .iter()
            .filter(|(label, _)| !label.starts_with("hanse.dev/"));
        own.all(|(label, value)| pod["metadata"]["labels"][label] == *value)
    };
    running
        .iter()
        .filter(is_alike)
        .find_map(|pod| pod["spec"]["nodeName"].as_str())
}

impl Sources<'_> {
    /// Runs the `wanted` trial pods. Returns why the fences are not proven yet.
    pub(super) async fn try_fences(&self, holder: &HoldClient<'_>, wanted: &[Value]) -> StepResult {
        let (key, now) = (holder.key, self.stores.cluster.clock.now().0.as_second());
        let next_trial = self.stores.inventories.read(key, |known| known.next_trial);
        if next_trial.flatten().is_some_and(|time| now < time) {
            return Ok(WaitingFor(UNREACHED.to_owned()));
        }
        let (trials, mut is_waiting) = (self.trial_pods(key, holder.namespace).await?, false);
        for pod in wanted {
            let trial = trials
                .iter()
                .find(|trial| fields::name(trial) == fields::name(pod));
            if let Some((trial, cause)) = trial.zip(trial.and_then(rejection)) {
                if age_in_seconds(trial, now) > ASK_NODE_AGAIN.as_secs().cast_signed() {
                    self.end_trial(key, holder.namespace).await?;
                }
                return Ok(WaitingFor(cause));
            }
            match trial {
                Some(trial) if has_passed(trial) => continue,
                Some(trial)
                    if age_in_seconds(trial, now) > PASSES_WITHIN.as_secs().cast_signed() =>
                {
                    self.postpone_trial(key, now).await?;
                    self.end_trial(key, holder.namespace).await?;
                    return Ok(WaitingFor(UNREACHED.to_owned()));
                }
                Some(_) => {}
                None => match start(holder, pod).await {
                    Err(error) if !error.is_transient() => {
                        return Ok(WaitingFor(format!(
                            "the cluster refuses a trial pod with a fence: {error}"
                        )));
                    }
                    started => started?,
                },
            }
            is_waiting = true;
        }
        if !is_waiting {
            return Ok(Done);
        }
        Ok(WaitingFor(match next_trial.flatten() {
            Some(_) => UNREACHED.to_owned(),
            None => {
                "its pods get their fences once the fence of a trial pod has its pass".to_owned()
            }
        }))
    }

    async fn postpone_trial(&self, key: &WorkloadKey, now: i64) -> Result<(), CallError> {
        let mut inventory = self.stores.inventories.get(key).unwrap_or_default();
        inventory.next_trial = Some(now + TRY_AGAIN.as_secs().cast_signed());
        self.stores.inventories.store(key, inventory).await
    }

    async fn trial_pods(
        &self,
        key: &WorkloadKey,
        namespace: &str,
    ) -> Result<Vec<Value>, CallError> {
        let which = ListParams::default().labels(&Admission::trial_selector(key));
        self.stores.objects.pods(namespace, &which).await
    }

    /// Deletes the workload's trial pods.
    pub(super) async fn end_trial(
        &self,
        key: &WorkloadKey,
        namespace: &str,
    ) -> Result<(), CallError> {
        let actor = Actor::of(self.stores.cluster);
        for pod in self.trial_pods(key, namespace).await? {
            self.stores
                .objects
                .change_pod(&pod, PodAction::Delete, actor)
                .await?;
        }
        Ok(())
    }
}

async fn start(holder: &HoldClient<'_>, pod: &Value) -> Result<(), CallError> {
    let (running, mut pod) = (holder.pods().await?, pod.clone());
    if let Some(node) = node_for(&pod, &running) {
        pod["spec"]["nodeName"] = json!(node);
    }
    pod["metadata"]["ownerReferences"] = json!([holder.as_owner().await?]);
    let (id, how) = (ObjectId::of_object(holder.namespace, &pod), applying());
    let written = holder.objects.write(
        &id,
        "v1",
        &pod,
        Write::Apply(&how),
        Actor::of(holder.cluster),
    );
    written.await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_node_is_not_reported_as_a_network_fault() {
        let full = json!({"status": {"phase": "Failed", "reason": "OutOfcpu", "message": "Node didn't have enough resource: cpu"}});
        assert!(
            rejection(&full)
                .unwrap()
                .ends_with("OutOfcpu: Node didn't have enough resource: cpu")
        );
        assert_eq!(rejection(&json!({"status": {"phase": "Failed"}})), None);
        assert_eq!(rejection(&json!({"status": {"phase": "Pending"}})), None);
    }
}

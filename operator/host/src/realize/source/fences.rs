//! Gives the pods of a source their fences, and removes the fences again. Both changes replace the
//! pods, one after the other.
//!
//! The hold requires fences only after a dry run has shown that the webhook adds them and that the
//! cluster admits the result, and after a [`trial`](super::trial). If a pod still does not start
//! with its first fence, the host removes the fences again, unless the ledger relies on them.

use std::time::Duration;

use hanse_core::{
    command::Command,
    fields,
    id::{Epoch, Generation, WorkloadKey},
    source::Admission,
    workload::unstoppable_container,
};
use hanse_operator_member::cluster::CallError;
use serde_json::Value;

use super::Sources;
use crate::realize::{
    build::verify::Verified,
    objects::{
        Actor, PodAction,
        hold::HoldClient,
        inventory::{FenceTrial, SourceObjects},
    },
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
};

/// How soon a source is checked again while a pod lacks its fence.
pub(super) const CHECK_EVERY: Duration = Duration::from_secs(2);

/// The number of restarts at which a pod fails its trial. The kubelet has restarted a crashing
/// container this often after about half a minute.
const CRASHES_TO_FAIL: u64 = 3;

const NO_WEBHOOK: &str = "its pods get no fence: the API server has to reach the operators' port `webhook.port`, so run \
    `kubectl hanse check`, and check the chart value `rbac.sources`";

/// The fences that a source's pods are to have.
pub(super) struct Fencing {
    admission: Admission,
    /// A pod of each object for a dry run, with the object's kind and name.
    test_pods: Vec<(String, Value)>,
    trial_pods: Vec<Value>,
    epoch: Epoch,
    generation: Generation,
    /// Whether the fences are to have a hard stop, which the source confirms to the ledger.
    stops_hard: bool,
    /// Whether the ledger relies on that hard stop.
    is_confirmed: bool,
}

impl Fencing {
    pub(super) fn of(verified: &Verified<'_>, admission: &Admission) -> Self {
        let placement = verified.placement();
        let test_pods = verified.written().manifests.iter().filter_map(|manifest| {
            Some((
                manifest.to_string(),
                admission.test_pod(&manifest.object().into())?,
            ))
        });
        let has_grace = placement
            .orders
            .tenure
            .as_ref()
            .is_some_and(|orders| orders.grace.is_some());
        let manifests = verified.written().manifests.iter();
        let trial_pods =
            manifests.filter_map(|manifest| admission.trial_pod(&manifest.object().into()));
        let stops_hard = verified.spec().stops_hard();
        Self {
            admission: admission.clone(),
            test_pods: test_pods.collect(),
            trial_pods: trial_pods.collect(),
            epoch: placement.epoch,
            generation: placement.generation,
            stops_hard,
            is_confirmed: stops_hard && !has_grace,
        }
    }
}

async fn test_webhook(holder: &HoldClient<'_>, fencing: &Fencing) -> StepResult {
    for (object, pod) in &fencing.test_pods {
        match holder.try_pod(pod).await {
            Ok(pod) if fencing.admission.is_in(&pod) => {}
            Ok(_) => return Ok(WaitingFor(NO_WEBHOOK.to_owned())),
            Err(error) if error.is_transient() => return Err(error),
            Err(error) => {
                return Ok(WaitingFor(format!(
                    "the cluster refuses a pod of {object} with a fence: {error}"
                )));
            }
        }
    }
    Ok(Done)
}

impl Sources<'_> {
    /// Makes the hold require fences, or no longer require them. Only a source that runs gets
    /// passes, so only `with_trial` starts trial pods. Returns why the hold cannot require fences
    /// yet.
    pub(super) async fn require_fences(
        &self,
        holder: &HoldClient<'_>,
        fencing: Option<&Fencing>,
        are_movers_ready: bool,
        with_trial: bool,
    ) -> StepResult {
        if let Some(fencing) = fencing
            && !holder.requires_fences().await?
        {
            // A mover that runs proves that the nodes can pull the fence's image.
            if !are_movers_ready {
                return Ok(WaitingFor(
                    "its pods get their fences once the movers are ready".to_owned(),
                ));
            }
            if let WaitingFor(obstacle) = test_webhook(holder, fencing).await? {
                return Ok(WaitingFor(obstacle));
            }
            // Fences that the ledger relies on are required again at once, also if somebody has
            // deleted the hold.
            if with_trial
                && !fencing.is_confirmed
                && let WaitingFor(obstacle) = self.try_fences(holder, &fencing.trial_pods).await?
            {
                return Ok(WaitingFor(obstacle));
            }
            self.end_trial(holder.key, holder.namespace).await?;
        }
        holder.require_fences(fencing.is_some()).await?;
        Ok(Done)
    }

    /// Replaces the next pod that lacks its fence. Returns a message about the remaining work.
    pub(super) async fn replace_unfenced(
        &self,
        holder: &HoldClient<'_>,
        observed: &SourceObjects,
        fencing: &Fencing,
        are_movers_ready: bool,
    ) -> StepResult {
        // The application's pods would not become ready while their database restarts.
        if let WaitingFor(step) = self.unfenced_instance(observed).await? {
            return Ok(WaitingFor(step));
        }
        let pods = holder.pods().await?;
        let unfenced: Vec<_> = pods
            .iter()
            .filter(|pod| !fencing.admission.is_in(pod))
            .collect();
        if let WaitingFor(step) = self.watch_trial(holder.key, fencing, &pods).await? {
            return Ok(WaitingFor(step));
        }
        let Some(first) = unfenced.first() else {
            if fencing.stops_hard && !fencing.is_confirmed {
                let (workload, generation) = (holder.key.clone(), fencing.generation);
                let confirmation = Command::ConfirmFences {
                    workload,
                    generation,
                };
                self.stores.ledger.confirm(confirmation).await;
            }
            return Ok(Done);
        };
        let obstacle = if are_movers_ready {
            test_webhook(holder, fencing).await?
        } else {
            WaitingFor("a mover is not ready".to_owned())
        };
        let step = match obstacle {
            WaitingFor(obstacle) => obstacle,
            Done => evict_next(holder, &pods, &unfenced).await?,
        };
        let (count, name) = (unfenced.len(), fields::name(first));
        Ok(WaitingFor(format!(
            "{count} of its pods have no fence yet, such as '{name}'; {step}"
        )))
    }

    /// Records whether the pods work with their first fences. Returns a message about a fenced pod
    /// that is not ready yet.
    async fn watch_trial(
        &self,
        key: &WorkloadKey,
        fencing: &Fencing,
        pods: &[Value],
    ) -> StepResult {
        let inventories = self.stores.inventories;
        let on_trial = inventories
            .get(key)
            .filter(|known| known.fence_trial != Some(FenceTrial::Passed));
        let Some(mut inventory) = on_trial else {
            return Ok(Done);
        };
        let mut fenced = pods
            .iter()
            .filter(|pod| Admission::has_fence(pod) && is_replaced(pod));
        let starting = fenced.find(|pod| !fields::is_ready(pod));
        let result = match starting {
            Some(pod) if fails_to_start(pod) => Some(FenceTrial::Failed {
                epoch: fencing.epoch,
                generation: fencing.generation,
                pod: fields::name(pod).to_owned(),
            }),
            Some(_) => None,
            None => pods
                .iter()
                .all(Admission::has_fence)
                .then_some(FenceTrial::Passed),
        };
        if result.is_some() {
            inventory.fence_trial = result;
            inventories.store(key, inventory).await?;
        }
        Ok(match starting {
            Some(pod) => WaitingFor(format!(
                "its pods get their fences, and the restart waits for pod '{}'",
                fields::name(pod)
            )),
            None => Done,
        })
    }

    /// Replaces the fenced pods after a failed trial. Returns a message with the cause; `None` if
    /// no trial has failed.
    pub(super) async fn give_up_fences(
        &self,
        holder: &HoldClient<'_>,
        fencing: &Fencing,
    ) -> Result<Option<String>, CallError> {
        let trial = self
            .stores
            .inventories
            .get(holder.key)
            .and_then(|known| known.fence_trial);
        let Some(FenceTrial::Failed {
            epoch,
            generation,
            pod,
        }) = trial
        else {
            return Ok(None);
        };
        if (epoch, generation) != (fencing.epoch, fencing.generation) || fencing.is_confirmed {
            return Ok(None);
        }
        holder.require_fences(false).await?;
        let pods = holder.pods().await?;
        let fenced: Vec<_> = pods
            .iter()
            .filter(|pod| Admission::has_fence(pod))
            .collect();
        // A pod that crashes serves nobody, and its disruption budget may forbid an eviction.
        if let Some(crashing) = fenced.iter().find(|pod| fails_to_start(pod)) {
            holder
                .objects
                .delete_pod(crashing, Actor::of(holder.cluster))
                .await?;
        } else if !fenced.is_empty() {
            evict_next(holder, &pods, &fenced).await?;
        }
        Ok(Some(format!(
            "pod '{pod}' kept crashing with its fence or got no pass, so the pods run without fences. A fence has to reach port 7444 of \
             the operators, and a program that must be process 1, such as s6-overlay, cannot have a fence: change that, or run \
             `kubectl hanse federate` without --restart"
        )))
    }

    /// Replaces the next fenced pod, before the deletion of its workload ends the passes. Returns
    /// the cause of a wait.
    pub(in crate::realize) async fn replace_fenced(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
    ) -> StepResult {
        let Some(holder) = self.holder(key, observed) else {
            return Ok(Done);
        };
        holder.require_fences(false).await?;
        self.end_trial(key, holder.namespace).await?;
        self.make_database_plain(observed).await?;
        let pods = holder.pods().await?;
        let fenced: Vec<_> = pods
            .iter()
            .filter(|pod| Admission::has_fence(pod))
            .collect();
        if fenced.is_empty() {
            return Ok(Done);
        }
        // Such a pod has run nothing of the application, and would keep the restart of the others
        // waiting.
        for pod in fenced.iter().filter(|pod| has_not_begun(pod)) {
            holder
                .objects
                .delete_pod(pod, Actor::of(holder.cluster))
                .await?;
        }
        let step = evict_next(&holder, &pods, &fenced).await?;
        let all = deletion_of(holder.namespace, &fenced);
        Ok(WaitingFor(format!(
            "its pods with a fence are being replaced one by one, or all at once by {all}; {step}"
        )))
    }

    /// Whether the fences alone keep the application from running, so that its pods may stay until
    /// the lease returns.
    pub(in crate::realize) async fn has_only_fenced_pods(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
    ) -> Result<bool, CallError> {
        let Some(holder) = self.holder(key, observed) else {
            return Ok(false);
        };
        let is_fenced =
            |pod: &Value| Admission::has_fence(pod) && unstoppable_container(pod).is_none();
        Ok(holder.requires_fences().await? && holder.pods().await?.iter().all(is_fenced))
    }
}

/// Evicts one of the `outdated` pods, unless another of the application's `pods` is starting or
/// terminating. Returns a status message.
async fn evict_next(
    holder: &HoldClient<'_>,
    pods: &[Value],
    outdated: &[&Value],
) -> Result<String, CallError> {
    let is_changing = |pod: &&Value| {
        fields::is_deleting(pod)
            || !fields::is_ready(pod) && is_replaced(pod) && !outdated.contains(pod)
    };
    if let Some(pod) = pods.iter().find(is_changing) {
        return Ok(format!("the restart waits for pod '{}'", fields::name(pod)));
    }
    // An unready pod goes first, because it may use up the disruption budget of the others. A
    // `StatefulSet` also begins with its last pod.
    let mut candidates: Vec<_> = outdated
        .iter()
        .filter(|pod| is_replaced(pod))
        .rev()
        .collect();
    candidates.sort_by_key(|pod| fields::is_ready(pod));
    let by_hand = deletion_of(holder.namespace, outdated);
    let mut state = format!(
        "Hanse restarts no pod of a Job and no pod without a controller: let it end, or run {by_hand}"
    );
    for pod in candidates {
        let name = fields::name(pod);
        match holder
            .objects
            .change_pod(pod, PodAction::Evict, Actor::of(holder.cluster))
            .await
        {
            Ok(()) => return Ok(format!("pod '{name}' restarts")),
            Err(CallError::Throttled) => {
                state = format!(
                    "a PodDisruptionBudget forbids the eviction of '{name}': if that lasts, run {by_hand}"
                );
            }
            Err(error) => state = format!("pod '{name}' cannot be evicted: {error}"),
        }
    }
    Ok(state)
}

/// The `kubectl` command that deletes the first of these pods, as many as fit into a message.
fn deletion_of(namespace: &str, pods: &[&Value]) -> String {
    const NAMED_PODS: usize = 6;
    let names: Vec<_> = pods
        .iter()
        .take(NAMED_PODS)
        .map(|pod| fields::name(pod))
        .collect();
    format!("`kubectl -n {namespace} delete pod {}`", names.join(" "))
}

/// Whether no container of the application has started in the pod, because it waits for a node, its
/// fence or its guard.
fn has_not_begun(pod: &Value) -> bool {
    let statuses = pod["status"]["initContainerStatuses"].as_array();
    let has_started = |container: &Value| {
        !name_of_container(container).starts_with("hanse-")
            && (container["state"]["waiting"].is_null() || container["restartCount"] != 0)
    };
    pod["status"]["phase"] == "Pending" && !statuses.into_iter().flatten().any(has_started)
}

fn name_of_container(container: &Value) -> &str {
    container["name"].as_str().unwrap_or_default()
}

/// Whether a container keeps crashing, or the fence has had no pass in the minute of its startup
/// probe, or its image cannot be pulled.
fn fails_to_start(pod: &Value) -> bool {
    let statuses = |field: &str| pod["status"][field].as_array().into_iter().flatten();
    let keeps_crashing =
        |container: &Value| container["restartCount"].as_u64() >= Some(CRASHES_TO_FAIL);
    let is_stuck_fence = |container: &Value| {
        name_of_container(container).starts_with("hanse-fence")
            && container["started"] != true
            && (container["restartCount"].as_u64() > Some(0)
                || container["state"]["waiting"]["reason"] == "ImagePullBackOff")
    };
    !fields::is_ready(pod)
        && (statuses("containerStatuses").any(keeps_crashing)
            || statuses("initContainerStatuses").any(is_stuck_fence))
}

/// Whether the pod has a controller that replaces it without losing work: any controller but a Job.
pub(super) fn is_replaced(pod: &Value) -> bool {
    let mut owners = fields::items(pod, "/metadata/ownerReferences");
    owners.any(|owner| owner["controller"] == true && owner["kind"] != "Job")
}

//! This owner's requests about one `FederatedWorkload`: the annotations `hanse.dev/data-request` and `hanse.dev/rollout`.
//!
//! An annotation is no part of the specification, so it works in every cluster of the owner and under `GitOps`. It is removed when the
//! ledger has the decision, and replaced by the reason if the decision is rejected.

use std::time::Duration;

use hanse_core::{
    command::Command, data::DataDecision, health::bounded, id::WorkloadKey, slice::OwnedWorkload,
    state::Outcome,
};
use hanse_crds::{FederatedWorkload, names};
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{Cluster, local::WatchedWorkloads, merging, optional, watched::ObjectKey},
    uplink::Uplink,
};

/// The time between two looks at all workloads, whose statuses change all the time.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A request that no leader answers in this time is not kept for later.
const DECIDED_WITHIN: Duration = Duration::from_secs(20);

/// Tries to write an answer. Each status update in between is a conflict.
const ANSWER_TRIES: usize = 5;

/// The value of one annotation.
struct Request<'a> {
    at: &'a ObjectKey,
    annotation: &'static str,
    text: &'a str,
}

/// Observes until it is dropped.
pub(in crate::observe) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    objects: &WatchedWorkloads,
) {
    let mut changes = objects.version();
    loop {
        changes.mark_unchanged();
        for (at, object) in objects.all() {
            let Ok(object) = object else { continue };
            for annotation in [names::DATA_REQUEST_ANNOTATION, names::ROLLOUT_ANNOTATION] {
                let text = object.annotations().get(annotation);
                let Some(text) = text.filter(|text| !text.starts_with(names::VOTE_REJECTED)) else {
                    continue;
                };
                let request = Request {
                    at: &at,
                    annotation,
                    text,
                };
                let outcome = decide(cluster, uplink, &request).await;
                if let Some(answered) = answer(cluster, &request, outcome).await {
                    objects.put(answered);
                }
                changes.mark_changed();
            }
        }
        sleep(LOOK_EVERY).await;
        if changes.changed().await.is_err() {
            return;
        }
    }
}

async fn decide(cluster: &Cluster, uplink: &Uplink, request: &Request<'_>) -> Result<(), String> {
    let (namespace, name) = request.at;
    let workload: WorkloadKey = format!("{}/{namespace}/{name}", cluster.owner)
        .parse()
        .map_err(|error| format!("{error}"))?;
    let unreadable = |error| format!("it is no request of `kubectl hanse`: {error}");
    let command = if request.annotation == names::ROLLOUT_ANNOTATION {
        let request = serde_json::from_str(request.text).map_err(unreadable)?;
        Command::Steer { workload, request }
    } else {
        let decision = serde_json::from_str(request.text).map_err(unreadable)?;
        data_command(uplink, workload, decision)?
    };
    match timeout(DECIDED_WITHIN, uplink.propose(command)).await {
        Ok(Ok(Outcome::Accepted { .. })) => Ok(()),
        Ok(Ok(Outcome::Rejected { rejection })) => Err(rejection.to_string()),
        Ok(Err(_)) | Err(_) => Err(
            "no leader has answered: see the workload's status once the federation has a quorum"
                .to_owned(),
        ),
    }
}

fn data_command(
    uplink: &Uplink,
    workload: WorkloadKey,
    decision: DataDecision,
) -> Result<Command, String> {
    let slice = uplink.slice().borrow().clone();
    let owned = slice.as_ref().and_then(|slice| slice.workload(&workload));
    if matches!(
        decision,
        DataDecision::Resync { .. } | DataDecision::Rejoin { .. }
    ) && !owned.is_some_and(OwnedWorkload::has_sound_primary)
    {
        return Err(
            "its primary is not ready, so that member may have the last good copy".to_owned(),
        );
    }
    Ok(Command::DecideData { workload, decision })
}

/// Removes the annotation or writes the rejection into it, unless its user has changed it meanwhile.
async fn answer(
    cluster: &Cluster,
    request: &Request<'_>,
    outcome: Result<(), String>,
) -> Option<FederatedWorkload> {
    let (namespace, name) = request.at;
    let api: Api<FederatedWorkload> = Api::namespaced(cluster.client.clone(), namespace);
    let value = outcome
        .err()
        .map(|why| format!("{}{}", names::VOTE_REJECTED, bounded(&why)));
    for _ in 0..ANSWER_TRIES {
        let object = optional(api.get(name)).await.ok()??;
        let asked = object.annotations().get(request.annotation);
        if asked.is_none_or(|asked| asked != request.text) {
            return Some(object);
        }
        let annotations = json!({request.annotation: value});
        let metadata =
            json!({"resourceVersion": object.resource_version(), "annotations": annotations});
        let patch = Patch::Merge(json!({"metadata": metadata}));
        if let Ok(answered) = optional(api.patch(name, &merging(), &patch)).await {
            return answered;
        }
    }
    None
}

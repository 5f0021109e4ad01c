//! Sends a request about a rollout, and waits until the status shows its effect. A `rollout status`
//! that follows thus sees no earlier phase.

use std::time::Duration;

use clap::Args;
use hanse_core::{id::Epoch, rollout::Steering};
use hanse_crds::{FederatedWorkloadStatus, RolloutPhase, RolloutStatus, names::ROLLOUT_ANNOTATION};
use kube::Client;
use serde_json::json;

use super::reported;
use crate::{
    failure::Failure, output::Streams, parsers::duration, prose::clean, request::Workload,
};

/// The arguments of each request.
#[derive(Debug, Args)]
pub(super) struct WorkloadArgument {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// How long to wait for the operator's answer.
    #[arg(long, value_name = "DURATION", default_value = "45s", value_parser = duration)]
    timeout: Duration,
}

pub(super) fn attempt(rollout: &RolloutStatus) -> Epoch {
    Epoch(rollout.attempt.cast_unsigned())
}

/// `request_for` binds the request to the rollout that is read here.
pub(super) async fn steer(
    client: Client,
    namespace: Option<&str>,
    target: &WorkloadArgument,
    request_for: impl FnOnce(&RolloutStatus) -> Steering,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &target.workload).await?;
    let before = reported(&workload)?;
    let request = request_for(before);
    workload.send(ROLLOUT_ANNOTATION, &json!(request)).await?;
    let result = |status: &FederatedWorkloadStatus| {
        let after = status.rollout.as_ref()?;
        shows_effect(&request, before, after).then(|| Ok(describe(&request, after)))
    };
    let words = workload
        .await_result(ROLLOUT_ANNOTATION, target.timeout, result)
        .await?;
    streams.answer_line(&format!("{workload}: {words}"))
}

/// Whether `after` was written after the ledger accepted `request`.
fn shows_effect(request: &Steering, before: &RolloutStatus, after: &RolloutStatus) -> bool {
    if after.attempt != before.attempt {
        return true;
    }
    match request {
        Steering::Pause { .. } => !matches!(
            after.phase,
            RolloutPhase::RollingOut | RolloutPhase::AwaitingApproval
        ),
        // The promotion of a stage that waits for a host changes no status.
        Steering::Promote { .. } => {
            after.phase == RolloutPhase::RollingOut || has_moved(before, after)
        }
        Steering::PromoteFully { .. } => after.phase == RolloutPhase::Settled,
        _ => false,
    }
}

fn has_moved(before: &RolloutStatus, after: &RolloutStatus) -> bool {
    (after.phase, after.stage, &after.message) != (before.phase, before.stage, &before.message)
}

fn describe(request: &Steering, rollout: &RolloutStatus) -> String {
    let (newest, stable) = (rollout.revision, rollout.stable_revision);
    match (request, rollout.phase) {
        (Steering::Undo { .. }, RolloutPhase::RolledBack) => format!(
            "all hosts return to revision {stable}.\n\
             The spec still has revision {newest}, so Git sees no drift. Revert the file to make the workload Ready."
        ),
        (_, RolloutPhase::Settled) => format!("revision {stable} is stable"),
        _ => clean(&rollout.message),
    }
}

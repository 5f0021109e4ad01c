//! `kubectl hanse promote` without a member: the owner declares that a lost host is off.

use std::time::Duration;

use hanse_core::{id::Epoch, rollout::Steering};
use hanse_crds::{FederatedWorkloadStatus, PlacementState, names::ROLLOUT_ANNOTATION};
use serde_json::json;

use crate::{confirm::confirm, failure::Failure, output::Streams, prose::clean, request::Workload};

/// The warning before each decision that replaces a lost host.
pub(super) fn warning(status: &FederatedWorkloadStatus) -> Option<String> {
    let failover = status
        .failover
        .as_ref()
        .filter(|failover| failover.lost_epoch.is_some())?;
    Some(format!(
        "{} is lost, and may still run the workload. Make sure that it is off, or two copies take writes.",
        clean(&failover.host)
    ))
}

pub(super) async fn declare_off(
    workload: &Workload,
    yes: bool,
    within: Duration,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let lost = workload
        .status
        .failover
        .as_ref()
        .and_then(|failover| failover.lost_epoch);
    let Some((lost, warning)) = lost.zip(warning(&workload.status)) else {
        return Err(workload.refusal("it waits for no lost host: for a planned move, name the member, as in `kubectl hanse promote WORKLOAD MEMBER`"));
    };
    streams.explain(&format!("{warning}\n"))?;
    confirm("Is it off? [y/N] ", yes, streams)?;
    let request = Steering::DeclareOff {
        lost: Epoch(lost.cast_unsigned()),
    };
    workload.send(ROLLOUT_ANNOTATION, &json!(request)).await?;
    let ready = |status: &FederatedWorkloadStatus| {
        let row = status
            .placements
            .iter()
            .find(|row| row.state == PlacementState::Ready)?;
        Some(Ok(clean(&row.member)))
    };
    let member = workload
        .await_result(ROLLOUT_ANNOTATION, within, ready)
        .await?;
    streams.answer_line(&format!("{workload} is ready in {member}"))
}

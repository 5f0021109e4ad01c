//! `kubectl hanse rollout`: follows and steers the staged rollout of a workload with
//! `spec.rollout`.

mod history;
mod status;
mod steer;
#[cfg(test)]
mod tests;

use clap::{Args, Subcommand};
use hanse_core::rollout::Steering;
use hanse_crds::RolloutStatus;
use kube::Client;

use self::steer::{WorkloadArgument, attempt, steer};
use crate::{failure::Failure, output::Streams, request::Workload};

/// Follow and steer the rollout of a workload with `spec.rollout`.
#[derive(Debug, Args)]
pub(crate) struct Rollout {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Status(status::Status),
    History(history::History),
    /// Open no further stage until `promote`.
    Pause {
        #[command(flatten)]
        target: WorkloadArgument,
    },
    /// End a pause, approve the waiting stage, or end the soak of the open stage.
    Promote {
        #[command(flatten)]
        target: WorkloadArgument,
        /// Skip all stages and gates, and update all hosts at once.
        #[arg(long)]
        full: bool,
    },
    /// Begin the rollout of the revision in the spec again at the first stage.
    Retry {
        #[command(flatten)]
        target: WorkloadArgument,
    },
    /// Return all hosts to an earlier revision at once. The spec stays as it is.
    Undo {
        #[command(flatten)]
        target: WorkloadArgument,
        /// A revision from `rollout history`. The default is the stable revision during a rollout,
        /// and else its predecessor.
        #[arg(long, value_name = "NUMBER")]
        to_revision: Option<u32>,
    },
}

pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    rollout: &Rollout,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    match &rollout.action {
        Action::Status(asked) => status::run(client, namespace, asked, streams).await,
        Action::History(asked) => history::run(client, namespace, asked, streams).await,
        Action::Pause { target } => {
            let request = |seen: &RolloutStatus| Steering::Pause {
                attempt: attempt(seen),
            };
            steer(client, namespace, target, request, streams).await
        }
        Action::Promote { target, full } => {
            let request = |seen: &RolloutStatus| {
                let (attempt, stage) = (attempt(seen), seen.stage.cast_unsigned());
                if *full {
                    Steering::PromoteFully { attempt }
                } else {
                    Steering::Promote { attempt, stage }
                }
            };
            steer(client, namespace, target, request, streams).await
        }
        Action::Retry { target } => {
            let request = |seen: &RolloutStatus| Steering::Retry {
                attempt: attempt(seen),
            };
            steer(client, namespace, target, request, streams).await
        }
        Action::Undo {
            target,
            to_revision,
        } => {
            let request = |seen: &RolloutStatus| Steering::Undo {
                attempt: attempt(seen),
                revision: *to_revision,
            };
            steer(client, namespace, target, request, streams).await
        }
    }
}

/// The last `status.rollout`, or the reason why the workload has none.
fn reported(workload: &Workload) -> Result<&RolloutStatus, Failure> {
    if workload.spec.rollout.is_none() {
        return Err(Failure::Rejected {
            reason: format!("workload {workload} has no `spec.rollout`"),
            hint: "Add `rollout: {}` to its spec, or generate it with `kubectl hanse wrap --rollout`. Its later edits then roll out in stages."
                .to_owned(),
        });
    }
    let rollout = workload.status.rollout.as_ref();
    rollout.ok_or_else(|| unprocessed(workload))
}

fn unprocessed(workload: &Workload) -> Failure {
    Failure::Rollout {
        why: format!(
            "the operator has not processed the last change of {workload}: see `kubectl hanse status`"
        ),
    }
}

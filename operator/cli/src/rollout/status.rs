//! `kubectl hanse rollout status`: waits until a rollout has ended or needs its owner, and shows
//! each host's part.

use std::time::Duration;

use clap::Args;
use hanse_crds::{RolloutHostState, RolloutPhase, RolloutStatus, condition::STALLED};
use kube::Client;
use tokio::time::{sleep, timeout};

use super::{reported, unprocessed};
use crate::{
    failure::Failure,
    output::{Format, Progress, Streams},
    parsers::duration,
    prose::clean,
    request::Workload,
    table::{Cell, Highlight, Paint, Table},
};

/// A rollout may take days, and polls outlast the restarts of an API server.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// The reasons of `Stalled` with which the ledger lacks the last edit. `status.rollout` is then
/// about the edit before it.
const REJECTED_EDIT: [&str; 5] = [
    "InvalidSpec",
    "Rejected",
    "Unreadable",
    "NotSealed",
    "NotInLedger",
];

const EXIT_CODES: &str = "Exit codes: 0 if the rollout is Settled or AwaitingApproval, or RollingOut with --watch=false; 1 if it is \
                          Paused or RolledBack, or the last edit was rejected; 124 after --timeout.";

/// Wait until the rollout has ended or needs you, and show the revision of each host.
#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES)]
pub(super) struct Status {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Wait while a stage is open. With --watch=false the status is printed at once.
    #[arg(short, long, default_value_t = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    watch: bool,
    /// How long to wait. The default is no limit.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

pub(super) async fn run(
    client: Client,
    namespace: Option<&str>,
    asked: &Status,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut workload = Workload::read(client, namespace, &asked.workload).await?;
    let mut waited = Ok(());
    if asked.watch {
        let limit = asked.timeout.unwrap_or(Duration::MAX);
        let ended = timeout(limit, Box::pin(wait(&mut workload, streams))).await;
        match ended {
            Ok(result) => result?,
            Err(_) => waited = Err(timed_out(&workload, limit)),
        }
    }
    let printed = match current(&workload) {
        Ok(rollout) => streams.answer(rollout, asked.output, render),
        Err(_) => Ok(()),
    };
    // A closed pipe must not hide a failed rollout.
    waited?;
    verdict(&workload)?;
    printed
}

/// Reads `workload` again and again until nothing is pending.
async fn wait(workload: &mut Workload, streams: &mut Streams<'_>) -> Result<(), Failure> {
    let (key, mut progress) = (workload.to_string(), Progress::default());
    let mut read_error = None;
    while let Some(awaited) = read_error.take().or_else(|| pending(workload)) {
        progress.show(&awaited, streams);
        sleep(POLL_EVERY).await;
        match Workload::read(workload.client.clone(), None, &key).await {
            Ok(newer) => *workload = newer,
            Err(failure) if failure.may_pass() => read_error = Some(clean(&failure.chain())),
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

/// `status.rollout`, unless it is about an earlier generation.
fn current(workload: &Workload) -> Result<&RolloutStatus, Failure> {
    let rollout = reported(workload)?;
    if workload.is_observed {
        Ok(rollout)
    } else {
        Err(unprocessed(workload))
    }
}

/// The reason for which the last edit was rejected.
fn rejection(workload: &Workload) -> Option<String> {
    let mut conditions = workload.status.conditions.iter();
    let stalled = conditions.find(|condition| condition.type_ == STALLED)?;
    (workload.is_observed && REJECTED_EDIT.contains(&stalled.reason.as_str()))
        .then(|| clean(&stalled.message))
}

/// The state that a wait has to outlast, in words.
fn pending(workload: &Workload) -> Option<String> {
    if workload.spec.rollout.is_none() || rejection(workload).is_some() {
        return None;
    }
    match current(workload) {
        Ok(rollout) => (rollout.phase == RolloutPhase::RollingOut).then(|| clean(&rollout.message)),
        Err(failure) => Some(failure.to_string()),
    }
}

fn verdict(workload: &Workload) -> Result<(), Failure> {
    if let Some(message) = rejection(workload) {
        return Err(Failure::Rollout {
            why: format!("the last edit of {workload} was rejected: {message}"),
        });
    }
    let rollout = current(workload)?;
    match rollout.phase {
        RolloutPhase::Paused | RolloutPhase::RolledBack => Err(Failure::Rollout {
            why: clean(&rollout.message),
        }),
        _ => Ok(()),
    }
}

fn timed_out(workload: &Workload, limit: Duration) -> Failure {
    Failure::TimedOut {
        what: format!("the rollout of {workload} did not end"),
        after: limit,
        hint: format!("Still waiting: {}", pending(workload).unwrap_or_default()),
    }
}

fn render(rollout: &RolloutStatus, paint: Paint) -> String {
    let phase = rollout.phase;
    let headline = if phase == RolloutPhase::Settled {
        format!("{phase:?}: revision {} is stable", rollout.stable_revision)
    } else {
        let (stage, message) = (rollout.stage, clean(&rollout.message));
        format!("{phase:?}, stage {stage}: {message}")
    };
    let mut table = Table::new(&["MEMBER", "REVISION", "STATE", "GATE"]);
    for host in &rollout.hosts {
        let highlight = match host.state {
            RolloutHostState::Passed => Highlight::Good,
            RolloutHostState::Inconclusive => Highlight::Warning,
            RolloutHostState::Failed | RolloutHostState::Lost => Highlight::Bad,
            _ => Highlight::Neutral,
        };
        let cells = vec![
            Cell::new(clean(&host.member)),
            Cell::new(host.revision),
            Cell::new(format!("{:?}", host.state)).highlight(highlight),
            Cell::or_dash((!host.gate.is_empty()).then(|| clean(&host.gate))),
        ];
        table.row(cells, String::new());
    }
    format!("{headline}\n\n{}", table.render(paint))
}

//! `kubectl hanse drill`: moves a workload off one host and back, and reports how its clients
//! fared.

mod probe;
mod rehearse;
mod report;

use std::{net::IpAddr, path::PathBuf, time::Duration};

use clap::Args;
use hanse_core::{
    id::MemberName,
    level::Level,
    rollout::{MAX_DRILL_SECONDS, Steering, Verdict},
};
use hanse_crds::{
    ConditionStatus, FederatedWorkloadStatus, PlacementState,
    condition::{DRILL_FAILED, LEFT_BEHIND, NAMESPACE_RENAMED, PROTECTED, READY, SURVIVABLE},
    names::ROLLOUT_ANNOTATION,
};
use kube::Client;
use serde_json::json;
use tokio::time::{Instant, sleep};

use self::{
    probe::Probes,
    report::{DrillStep, Report},
};
use crate::{
    failure::Failure,
    federation,
    output::{Format, Streams},
    parsers::{dns_label, duration},
    prose::clean,
    request::Workload,
};

/// Prove a failover: rehearse it beside production, or move a workload off one host and back.
///
/// With --rehearse, a follower starts its newest copy in an isolated namespace, runs the --check,
/// and removes the namespace. Production runs on.
///
/// Otherwise the workload leaves the host as in a drain, without losing a write, and its host names
/// are probed from this machine. If a name does not answer beforehand, nothing moves. The report
/// has the time of each step, the failed probes, and the writes that a real loss would have cost.
/// The exit code is 1 if the drill fails. If this command is killed, the workload moves back by
/// itself after --timeout and --hold.
#[derive(Debug, Args)]
pub(crate) struct Drill {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Start the newest copy in this follower of your own, and move nothing. Defaults to the
    /// follower with the newest copy.
    #[arg(long, value_name = "MEMBER", num_args = 0..=1, require_equals = true, conflicts_with_all = ["from", "hold", "resolver"])]
    #[allow(clippy::option_option, reason = "the flag has an optional value")]
    rehearse: Option<Option<String>>,
    /// A file with a Job that checks the application in the rehearsal's namespace.
    #[arg(long, value_name = "FILE", requires = "rehearse")]
    check: Option<PathBuf>,
    /// The host to leave. Defaults to the host with the most replicas.
    #[arg(long, value_name = "MEMBER", value_parser = dns_label)]
    from: Option<String>,
    /// How long the workload runs without that host.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    hold: Duration,
    /// The longest time for a rehearsal, or for each of the two moves.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    timeout: Duration,
    /// Resolver for the host names. Defaults to the first in /etc/resolv.conf.
    #[arg(long, value_name = "IP")]
    resolver: Option<IpAddr>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    drill: &Drill,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &drill.workload).await?;
    if let Some(member) = &drill.rehearse {
        return Box::pin(rehearse::run(&workload, drill, member.as_deref(), streams)).await;
    }
    let member = choose_host(&workload.status, drill.from.as_deref())
        .map_err(|why| workload.refusal(&why))?;
    let seconds = u32::try_from(drill.timeout.saturating_add(drill.hold).as_secs()).ok();
    let seconds = seconds.filter(|seconds| *seconds <= MAX_DRILL_SECONDS);
    let seconds = seconds
        .ok_or_else(|| workload.refusal("--timeout and --hold must add up to at most one hour"))?;
    let probes = Probes::begin(&workload.spec, drill.resolver)
        .await
        .map_err(|why| workload.refusal(&why))?;
    for lack in workload
        .status
        .conditions
        .iter()
        .filter(|row| DRILLED_RISKS.contains(&&*row.reason))
    {
        streams.explain(&format!("warning: {}\n", clean(&lack.message)))?;
    }
    let run = Run {
        workload: &workload,
        member: &member,
        drill,
        probes: &probes,
    };
    run.request(seconds).await?;
    let steps = tokio::select! {
        steps = run.steps(streams) => steps,
        never = probes.repeat() => match never {},
        _ = tokio::signal::ctrl_c() => {
            run.request(0).await?;
            return Err(Failure::Interrupted);
        }
    };
    if let Err(failure) = run.record(&steps).await {
        streams.explain(&format!(
            "The result is not in the workload's status: {failure}\n"
        ))?;
    }
    let report = Report::new(&workload, member, steps, probes.results());
    streams.answer(&report, drill.output, Report::render)?;
    report.verdict()
}

/// The reasons of `Protected` under which a drill shows how the application fares.
const DRILLED_RISKS: [&str; 3] = [DRILL_FAILED, LEFT_BEHIND, NAMESPACE_RENAMED];

fn holds(status: &FederatedWorkloadStatus, condition: &str) -> Result<(), String> {
    let mut conditions = status.conditions.iter();
    match conditions.find(|row| row.type_ == condition) {
        Some(row) if row.status == ConditionStatus::True => Ok(()),
        Some(row) => Err(format!("it is not {condition}: {}", clean(&row.message))),
        None => Err(format!("it is not {condition} yet")),
    }
}

/// The host to leave, if the workload is fit for a drill.
fn choose_host(status: &FederatedWorkloadStatus, asked: Option<&str>) -> Result<String, String> {
    holds(status, READY)?;
    holds(status, SURVIVABLE)?;
    // A drill must not start an old version.
    let protected = status.conditions.iter().find(|row| row.type_ == PROTECTED);
    if protected.is_some_and(|row| !DRILLED_RISKS.contains(&&*row.reason)) {
        holds(status, PROTECTED)?;
    }
    let hosts = status
        .placements
        .iter()
        .filter(|row| asked.is_none_or(|asked| row.member == asked));
    let host = hosts
        .max_by_key(|row| row.replicas)
        .map(|row| row.member.clone());
    host.ok_or_else(|| format!("it does not run in {}", asked.unwrap_or("any member")))
}

/// Whether the workload is ready and no move is under way, with `member` among its hosts or without
/// it.
fn is_settled(status: &FederatedWorkloadStatus, member: &str, is_host: bool) -> bool {
    let rows = &status.placements;
    holds(status, READY).is_ok()
        && !rows.is_empty()
        && rows
            .iter()
            .all(|row| row.state == PlacementState::Ready && row.surge == 0)
        && rows.iter().any(|row| row.member == member) == is_host
}

struct Run<'a> {
    workload: &'a Workload,
    member: &'a str,
    drill: &'a Drill,
    probes: &'a Probes,
}

impl Run<'_> {
    /// Has the ledger keep the workload off the member for `seconds` from now.
    async fn request(&self, seconds: u32) -> Result<(), Failure> {
        let member = self.member_name()?;
        self.send(Steering::Drill { member, seconds }).await
    }

    /// Puts the result into the ledger, from which each cluster of the owner shows it.
    async fn record(&self, steps: &[DrillStep]) -> Result<(), Failure> {
        if federation::is_below(&self.workload.client, Level::DRILL_RESULTS).await {
            return Ok(());
        }
        let failure = steps
            .iter()
            .find_map(|step| Some(format!("{}: {}", step.name, step.problem.as_ref()?)));
        let (member, verdict) = (
            self.member_name()?,
            failure.map_or(Verdict::Passed, Verdict::Failed),
        );
        self.send(Steering::JudgeDrill { member, verdict }).await
    }

    fn member_name(&self) -> Result<MemberName, Failure> {
        self.member.parse().map_err(|_| Failure::NoMember {
            member: self.member.to_owned(),
        })
    }

    async fn send(&self, request: Steering) -> Result<(), Failure> {
        steer(self.workload, request, self.drill.timeout).await
    }

    async fn steps(&self, streams: &mut Streams<'_>) -> Vec<DrillStep> {
        let (workload, member) = (self.workload, clean(self.member));
        _ = streams.explain(&format!("{workload} leaves {member}\n"));
        let mut steps = vec![timed("leave", self.settle(false)).await];
        if steps.iter().all(DrillStep::has_passed) {
            let hold = async {
                sleep(self.drill.hold).await;
                self.settle(false).await?;
                self.probes.all_answer()
            };
            steps.push(timed("hold", hold).await);
        }
        _ = streams.explain(&format!("{workload} returns to {member}\n"));
        let back = async {
            self.request(0)
                .await
                .map_err(|failure| failure.to_string())?;
            self.settle(true).await?;
            self.probes.await_answers(self.drill.timeout).await
        };
        steps.push(timed("return", back).await);
        steps
    }

    async fn settle(&self, is_host: bool) -> Result<(), String> {
        let result = |status: &FederatedWorkloadStatus| {
            self.probes.note(status);
            is_settled(status, self.member, is_host).then_some(Ok(()))
        };
        match self
            .workload
            .await_result(ROLLOUT_ANNOTATION, self.drill.timeout, result)
            .await
        {
            Ok(()) => Ok(()),
            Err(Failure::TimedOut { hint, .. }) => {
                Err(format!("the move did not end within --timeout. {hint}"))
            }
            Err(failure) => Err(failure.to_string()),
        }
    }
}

/// Waits until the ledger has the request.
async fn steer(workload: &Workload, request: Steering, within: Duration) -> Result<(), Failure> {
    workload.send(ROLLOUT_ANNOTATION, &json!(request)).await?;
    workload
        .await_result(ROLLOUT_ANNOTATION, within, |_| Some(Ok(())))
        .await
}

async fn timed(name: &'static str, step: impl Future<Output = Result<(), String>>) -> DrillStep {
    let began = Instant::now();
    let problem = Box::pin(step).await.err();
    DrillStep {
        name,
        seconds: probe::seconds(began.elapsed()),
        problem,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(protected: &str) -> FederatedWorkloadStatus {
        let condition = |(name, status)| json!({"type": name, "status": status, "reason": "A", "message": "no copy", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let host = |(member, replicas)| json!({"member": member, "owner": "acme", "replicas": replicas, "ready": replicas, "epoch": 1, "state": "Ready"});
        let status = json!({
            "conditions": ([(READY, "True"), (SURVIVABLE, "True"), (PROTECTED, protected)].map(condition)),
            "placements": ([("a", 3), ("b", 1)].map(host)),
            "data": {"primary": "a", "epoch": 1, "consistency": "Live"},
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn a_drill_needs_a_protected_workload_and_one_of_its_hosts() {
        assert_eq!(choose_host(&status("True"), None).unwrap(), "a");
        assert_eq!(choose_host(&status("True"), Some("b")).unwrap(), "b");
        assert_eq!(
            choose_host(&status("True"), Some("c")).unwrap_err(),
            "it does not run in c"
        );
        assert_eq!(
            choose_host(&status("False"), None).unwrap_err(),
            "it is not Protected: no copy"
        );
    }
}

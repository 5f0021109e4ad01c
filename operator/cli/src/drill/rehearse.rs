//! `kubectl hanse drill --rehearse`: has a follower start its newest copy beside production, and
//! records the result.

use std::{path::Path, time::Duration};

use hanse_core::{
    inspection::{Denial, Query, Response},
    json::Json,
    rehearsal::{Plan, Progress},
    rollout::{MAX_DRILL_SECONDS, Steering, Verdict},
};
use hanse_crds::{CopyState, FederatedWorkloadStatus};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::Drill;
use crate::{
    failure::Failure,
    file,
    inspect::Inspector,
    output::{self, Streams},
    prose::clean,
    request::Workload,
    table::Paint,
};

const ASK_EVERY: Duration = Duration::from_secs(2);

/// How long the follower may be out of reach. After this time it ends the rehearsal itself.
const SILENT_FOR: Duration = Duration::from_secs(45);

/// The check has to fit into a `Session`, with two levels of quoting.
const MAX_CHECK_BYTES: usize = 16 << 10;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    workload: String,
    member: String,
    passed: bool,
    seconds: u32,
    /// The time until the application was ready.
    ready_seconds: Option<u32>,
    copy_time: Option<Timestamp>,
    problem: Option<String>,
}

impl Report {
    fn render(&self, _: Paint) -> String {
        let result = if self.passed { "passed" } else { "failed" };
        let mut lines = vec![format!(
            "The rehearsal of {} in {} has {result} after {} s.",
            self.workload, self.member, self.seconds
        )];
        lines.extend(
            self.copy_time
                .map(|time| format!("The copy was of {time}.")),
        );
        lines.extend(
            self.ready_seconds
                .map(|seconds| format!("The application was ready after {seconds} s.")),
        );
        lines.join("\n") + "\n"
    }
}

/// The members that could take over, the best copy first. A workload without data may also be
/// rehearsed in a host.
fn candidates(status: &FederatedWorkloadStatus) -> Vec<String> {
    let Some(data) = &status.data else {
        let hosts = status.placements.iter().map(|row| row.member.clone());
        return status
            .standbys
            .iter()
            .map(|row| row.member.clone())
            .chain(hosts)
            .collect();
    };
    let mut copies: Vec<_> = data
        .copies
        .iter()
        .filter(|copy| matches!(copy.state, CopyState::Current | CopyState::Behind))
        .collect();
    copies.sort_by_key(|copy| copy.lag_seconds);
    copies.into_iter().map(|copy| copy.member.clone()).collect()
}

fn read_check(path: &Path) -> Result<Json, Failure> {
    let job: serde_json::Value = serde_yaml::from_slice(&file::bytes(path)?)
        .map_err(|error| file::unreadable(path, &error))?;
    if job["kind"] != "Job" || job.to_string().len() > MAX_CHECK_BYTES {
        return Err(file::unreadable(
            path,
            &"the check must be one Job of at most 16 KiB",
        ));
    }
    Ok(job.into())
}

pub(super) async fn run(
    workload: &Workload,
    drill: &Drill,
    member: Option<&str>,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let seconds = u32::try_from(drill.timeout.as_secs())
        .ok()
        .filter(|seconds| *seconds <= MAX_DRILL_SECONDS);
    let seconds = seconds.ok_or_else(|| workload.refusal("--timeout must be at most one hour"))?;
    let check = drill.check.as_deref().map(read_check).transpose()?;
    let members = member.map_or_else(
        || candidates(&workload.status),
        |member| vec![member.to_owned()],
    );
    let (inspector, id) = (workload.inspector(), rand::random::<u32>().into());
    let began = Instant::now();
    let plan = Some(Plan::new(check.as_ref(), seconds));
    let member = begin(&inspector, members, &Query::Rehearse { id, plan })
        .await?
        .map_err(|why| workload.refusal(&why))?;
    let (progress, verdict) = follow(&inspector, &member, id, streams).await?;
    if verdict != Verdict::Passed {
        for line in progress.output.lines() {
            streams.explain(&format!("  {}\n", clean(line)))?;
        }
    }
    let problem = match &verdict {
        Verdict::Passed => None,
        Verdict::Failed(cause) => Some(clean(cause)),
        _ => return Err(refusal(&member, &verdict)),
    };
    let report = Report {
        workload: workload.to_string(),
        passed: problem.is_none(),
        seconds: began.elapsed().as_secs().try_into().unwrap_or(u32::MAX),
        ready_seconds: progress.ready_seconds,
        copy_time: progress
            .copy_time
            .and_then(|time| Timestamp::from_second(time).ok()),
        problem,
        member,
    };
    streams.answer(&report, drill.output, Report::render)?;
    let member = report.member.parse().map_err(|_| Failure::NoMember {
        member: report.member.clone(),
    })?;
    super::steer(
        workload,
        Steering::JudgeRehearsal {
            member,
            seconds: report.seconds,
            verdict,
        },
        drill.timeout,
    )
    .await?;
    report.problem.map_or(Ok(()), |cause| {
        Err(Failure::Rejected {
            reason: format!("the rehearsal has failed: {cause}"),
            hint: "The workload is AT RISK until a rehearsal passes.".to_owned(),
        })
    })
}

fn refusal(member: &str, verdict: &Verdict) -> Failure {
    let cause = if let Verdict::Inconclusive(cause) = verdict {
        cause.as_str()
    } else {
        ""
    };
    Failure::Rejected {
        reason: format!("{member} has not rehearsed: {cause}"),
        hint: "This says nothing about the copy, so the status is unchanged.".to_owned(),
    }
}

/// The first member that begins the rehearsal, or the refusals of all members.
async fn begin(
    inspector: &Inspector,
    members: Vec<String>,
    query: &Query,
) -> Result<Result<String, String>, Failure> {
    let mut denials = Vec::new();
    for member in members {
        match inspector.ask_patiently(&member, query).await? {
            Ok(_) => return Ok(Ok(member)),
            Err(denial) => denials.push(format!("{member}: {denial}")),
        }
    }
    Ok(Err(if denials.is_empty() {
        "no follower has a copy yet".to_owned()
    } else {
        denials.join("; ")
    }))
}

async fn follow(
    inspector: &Inspector,
    member: &str,
    id: u64,
    streams: &mut Streams<'_>,
) -> Result<(Progress, Verdict), Failure> {
    let (mut shown, mut heard) = (output::Progress::default(), Instant::now());
    loop {
        sleep(ASK_EVERY).await;
        let cause = match inspector
            .ask(member, &Query::Rehearse { id, plan: None })
            .await
        {
            Ok(Ok(Response::Rehearsing(mut progress))) => {
                if let Some(verdict) = progress.verdict.take() {
                    return Ok((progress, verdict));
                }
                shown.show(&clean(&progress.step), streams);
                heard = Instant::now();
                continue;
            }
            Ok(Err(Denial::Refused(cause))) => {
                return Err(refusal(member, &Verdict::Inconclusive(cause)));
            }
            Ok(Err(denial)) => denial.to_string(),
            Ok(Ok(_)) => "its answer is about something else".to_owned(),
            Err(failure) if failure.may_pass() => failure.to_string(),
            Err(failure) => return Err(failure),
        };
        if heard.elapsed() > SILENT_FOR {
            return Err(refusal(member, &Verdict::Inconclusive(cause)));
        }
    }
}

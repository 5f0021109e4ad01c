//! `kubectl hanse logs`: the logs of a workload's pods in all its hosts. Each host is polled by
//! itself, from cursors that stay here.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use clap::{Args, ValueEnum};
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, FuturesUnordered},
};
use hanse_core::inspection::{
    Denial, LogPage, LogQuery, LogStream, MAX_CONTAINERS, Query, Response,
};
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use serde_json::json;
use tokio::time::{interval, sleep};

use crate::{
    failure::Failure,
    federation,
    inspect::{HOSTS_AT_ONCE, Inspector, Outcome, Selection, advance},
    output::Streams,
    parsers::duration,
    prose::{clean, clean_line},
};

const POLL_EVERY: Duration = Duration::from_secs(1);

/// How often `--follow` looks for new hosts.
const HOSTS_EVERY: Duration = Duration::from_secs(2);

/// Print the logs of a workload's pods in all its hosts, also in clusters of other owners.
///
/// Each line begins with [MEMBER/POD/CONTAINER]. The lines of one container are in order. A host
/// that does not answer is named on standard error, and delays no other host.
#[derive(Debug, Args)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are the flags of `kubectl logs`"
)]
pub(crate) struct Logs {
    #[command(flatten)]
    selection: Selection,
    /// Keep printing new lines, also from new pods and new hosts.
    #[arg(short, long, conflicts_with = "previous")]
    follow: bool,
    /// Only this pod.
    #[arg(long)]
    pod: Option<String>,
    /// Only this container. The default is each pod's default container.
    #[arg(short, long)]
    container: Option<String>,
    /// All containers, init containers included.
    #[arg(long, conflicts_with = "container")]
    all_containers: bool,
    /// The logs from before the last restart.
    #[arg(short, long)]
    previous: bool,
    /// Only lines newer than this, such as 5m.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    since: Option<Duration>,
    /// Only lines from this time on, in RFC 3339.
    #[arg(long, value_name = "TIME", conflicts_with = "since")]
    since_time: Option<Timestamp>,
    /// Only the last lines of each container; -1 for all.
    #[arg(long, value_name = "LINES", default_value_t = -1, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(-1..))]
    tail: i32,
    /// Print each line's time.
    #[arg(long)]
    timestamps: bool,
    /// Print each line's source.
    #[arg(long, default_value_t = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", action = clap::ArgAction::Set)]
    prefix: bool,
    /// Output format. `json` prints one object for each line.
    #[arg(short, long, value_enum, default_value_t)]
    output: LogFormat,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum LogFormat {
    #[default]
    Text,
    Json,
}

pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    logs: &Logs,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut since = logs.since_time.map(Timestamp::as_second);
    if let Some(age) = logs.since {
        let now = federation::now(&client).await.as_second();
        since = Some(now.saturating_sub_unsigned(age.as_secs()).max(0));
    }
    let query = LogQuery {
        pod: logs.pod.clone(),
        container: logs.container.clone(),
        all_containers: logs.all_containers,
        previous: logs.previous,
        since,
        tail: u32::try_from(logs.tail).ok(),
        follow: logs.follow,
        ..LogQuery::default()
    };
    let printer = Printer {
        inspector: Inspector::new(client, namespace, &logs.selection),
        logs,
        streams: RefCell::new(streams),
    };
    let hosts = printer.inspector.hosts().await?;
    if logs.follow {
        return printer.follow(hosts, query).await;
    }
    let read = stream::iter(hosts).map(|host| printer.read(host, query.clone()));
    let read: Vec<_> = read.buffer_unordered(HOSTS_AT_ONCE).try_collect().await?;
    let hosts = read.iter().filter(|it| it.is_none()).count();
    let containers = read
        .iter()
        .flatten()
        .map(|it| it.incomplete)
        .fold(0, usize::saturating_add);
    if hosts > 0 {
        Err(Failure::Unanswered { hosts })
    } else if read.iter().flatten().all(|it| it.query.cursors.is_empty()) {
        Err(Failure::NoLogs)
    } else if containers > 0 {
        Err(Failure::IncompleteLogs { containers })
    } else {
        Ok(())
    }
}

/// The position in the logs of one host.
#[derive(Default)]
struct HostLog {
    host: String,
    query: LogQuery,
    /// The problems of the last poll, which are not printed again.
    problems: BTreeSet<String>,
    /// Whether the last page had a container.
    has_pods: bool,
    /// The containers that the last page could not read to their end.
    incomplete: usize,
}

struct Printer<'a, 'b> {
    inspector: Inspector,
    logs: &'a Logs,
    streams: RefCell<&'a mut Streams<'b>>,
}

impl Printer<'_, '_> {
    /// Prints a host's logs up to their end. Returns `None` if the host did not answer.
    async fn read(&self, host: String, query: LogQuery) -> Result<Option<HostLog>, Failure> {
        let mut log = HostLog {
            host,
            query,
            ..HostLog::default()
        };
        loop {
            let outcome = self
                .inspector
                .ask_patiently(&log.host, &Query::Logs(log.query.clone()))
                .await?;
            match self.print(&mut log, outcome)? {
                Ok(true) => {}
                Ok(false) => return Ok(Some(log)),
                Err(_) => return Ok(None),
            }
        }
    }

    /// Polls each host until the user interrupts, or all hosts have refused. A former host is
    /// polled while it still has pods.
    async fn follow(
        &self,
        mut hosts: BTreeSet<String>,
        mut query: LogQuery,
    ) -> Result<(), Failure> {
        let (mut polls, mut followed, mut refused) =
            (FuturesUnordered::new(), BTreeSet::new(), BTreeSet::new());
        let mut look = interval(HOSTS_EVERY);
        look.reset();
        loop {
            for host in &hosts - &followed {
                followed.insert(host.clone());
                polls.push(self.poll(
                    HostLog {
                        host,
                        query: query.clone(),
                        ..HostLog::default()
                    },
                    Duration::ZERO,
                ));
            }
            // All lines of a later host are new.
            query.tail = None;
            tokio::select! {
                _ = look.tick() => match self.inspector.hosts().await {
                    Ok(current) => hosts = current,
                    Err(failure) if failure.may_pass() => {}
                    Err(failure) => return Err(failure),
                },
                Some(polled) = polls.next() => {
                    let (log, next): (HostLog, _) = polled?;
                    match next {
                        Err(Denial::Refused(_)) => drop(refused.insert(log.host)),
                        Ok(true) => polls.push(self.poll(log, Duration::ZERO)),
                        _ if hosts.contains(&log.host) || log.has_pods => polls.push(self.poll(log, POLL_EVERY)),
                        _ => drop(followed.remove(&log.host)),
                    }
                }
            }
            if !hosts.is_empty() && hosts.is_subset(&refused) {
                return Err(Failure::Unanswered { hosts: hosts.len() });
            }
        }
    }

    async fn poll(
        &self,
        mut log: HostLog,
        delay: Duration,
    ) -> Result<(HostLog, Result<bool, Denial>), Failure> {
        sleep(delay).await;
        let outcome = match self
            .inspector
            .ask(&log.host, &Query::Logs(log.query.clone()))
            .await
        {
            Err(failure) if failure.may_pass() => Err(Denial::Unavailable(failure.chain())),
            other => other?,
        };
        let next = self.print(&mut log, outcome)?;
        Ok((log, next))
    }

    /// Prints a page and its new problems, and advances the cursors. The inner result says whether
    /// more lines are waiting.
    fn print(&self, log: &mut HostLog, outcome: Outcome) -> Result<Result<bool, Denial>, Failure> {
        let page = outcome.and_then(|response| match response {
            Response::Logs(page) => Ok(page),
            _ => Err(Denial::Refused("it answered another query".into())),
        });
        let streams = &mut **self.streams.borrow_mut();
        let problems = problems(&log.host, &page);
        for problem in problems.difference(&log.problems) {
            streams.explain(&format!("{}\n", clean(problem)))?;
        }
        log.problems = problems;
        let page = match page {
            Ok(page) => page,
            Err(denial) => return Ok(Err(denial)),
        };
        log.query.cursors = advance(std::mem::take(&mut log.query.cursors), &page);
        log.has_pods = !page.streams.is_empty();
        // A container that has never restarted has no previous log.
        let is_incomplete =
            |it: &&LogStream| it.problem.is_some() && (it.cursor.is_some() || !self.logs.previous);
        log.incomplete = page
            .streams
            .iter()
            .filter(is_incomplete)
            .count()
            .saturating_add(page.skipped);
        for stream in page.streams.into_iter().take(MAX_CONTAINERS) {
            if !stream.lines.is_empty() {
                let lines: Vec<_> = stream
                    .lines
                    .iter()
                    .map(|line| self.logs.format(&log.host, &stream, line))
                    .collect();
                streams.answer_line(&lines.join("\n"))?;
            }
        }
        if !page.has_more {
            // All lines of a later pod are new.
            log.query.tail = None;
        }
        Ok(Ok(page.has_more))
    }
}

fn problems(host: &str, page: &Result<LogPage, Denial>) -> BTreeSet<String> {
    let page = match page {
        Ok(page) => page,
        Err(denial) => return [format!("{host}: {denial}")].into(),
    };
    let mut problems: BTreeSet<_> = page
        .streams
        .iter()
        .filter_map(|it| Some(format!("{host}/{}: {}", it.name, it.problem.as_ref()?)))
        .collect();
    if page.skipped > 0 {
        problems.insert(format!("{host}: {} containers beyond the first {MAX_CONTAINERS} are not shown: select some with --pod", page.skipped));
    }
    problems
}

impl Logs {
    fn format(&self, host: &str, stream: &LogStream, line: &str) -> String {
        let (time, message) = line.split_once(' ').unwrap_or((line, ""));
        if self.output == LogFormat::Json {
            let (pod, container) = stream.name.split_once('/').unwrap_or_default();
            return json!({"member": host, "pod": pod, "container": container, "time": time, "message": message}).to_string();
        }
        let text = clean_line(if self.timestamps { line } else { message });
        if self.prefix {
            format!("[{}/{}] {text}", clean(host), clean(&stream.name))
        } else {
            text
        }
    }
}

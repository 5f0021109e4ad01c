//! From a command to its outcome.

use std::{path::Path, time::Duration};

use anyhow::Result;
use futures::future::try_join_all;
use serde::Serialize;
use tokio::time::Instant;

use super::{Arguments, etcd, federation, percentile, print, rounded};

/// How many propose at a time: one after the other, and enough for a voter to write several at
/// once.
const CLIENTS: [usize; 2] = [1, 16];

const VOTERS: [usize; 3] = [1, 3, 5];

/// One result.
#[derive(Debug, Serialize)]
struct Line {
    bench: &'static str,
    case: &'static str,
    system: &'static str,
    voters: usize,
    clients: usize,
    commits: usize,
    per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
}

pub(super) async fn run(arguments: &Arguments) -> Result<()> {
    let Arguments {
        testbed,
        directory,
        commits,
        json,
        ..
    } = arguments;
    for voters in VOTERS {
        for clients in CLIENTS {
            let took = hanse(voters, clients, *commits, directory).await?;
            print(&line("hanse", voters, clients, took)?, *json)?;
            if let Some(testbed) = testbed {
                let took = etcd::measure(testbed, voters, clients, *commits, directory).await?;
                print(&line("etcd", voters, clients, took)?, *json)?;
            }
        }
    }
    Ok(())
}

/// The latency of each commit, and the duration of the whole run.
pub(super) struct Took {
    pub(super) each: Vec<Duration>,
    pub(super) all: Duration,
}

fn line(system: &'static str, voters: usize, clients: usize, took: Took) -> Result<Line> {
    let Took { mut each, all } = took;
    each.sort_unstable();
    let commits = each.len();
    Ok(Line {
        bench: "ledger",
        case: "commit",
        system,
        voters,
        clients,
        commits,
        per_s: rounded(f64::from(u32::try_from(commits)?) / all.as_secs_f64()),
        p50_ms: percentile(&each, 50)?,
        p99_ms: percentile(&each, 99)?,
    })
}

async fn hanse(voters: usize, clients: usize, commits: usize, directory: &Path) -> Result<Took> {
    let (voting, others) = federation::federation(voters, clients, directory).await?;
    let took = all(clients, commits, |client, number| {
        others[client].publish(number)
    })
    .await?;
    for member in others.into_iter().chain(voting) {
        member.operator.stop().await;
    }
    Ok(took)
}

/// Has each client do its part of `commits`, one after the other. A tenth as many come before and
/// are not measured.
pub(super) async fn all<F: Future<Output = Result<()>>>(
    clients: usize,
    commits: usize,
    commit: impl Fn(usize, usize) -> F,
) -> Result<Took> {
    let (commit, part) = (&commit, (commits / clients).max(1));
    let rounds = |from: usize, to: usize| {
        try_join_all((0..clients).map(|client| async move {
            let mut took = Vec::with_capacity(to - from);
            for number in from..to {
                let begun = Instant::now();
                commit(client, number).await?;
                took.push(begun.elapsed());
            }
            anyhow::Ok(took)
        }))
    };
    rounds(0, part / 10).await?;
    let begun = Instant::now();
    let each = rounds(part / 10, part / 10 + part).await?.concat();
    Ok(Took {
        each,
        all: begun.elapsed(),
    })
}

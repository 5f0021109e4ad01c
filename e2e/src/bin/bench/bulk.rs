//! Measures the time until all workloads of a lost cluster run in other clusters.
//!
//! Each workload is one `ConfigMap` in one of three clusters, which therefore run a third each. One
//! whose operator does not lead is killed with all its processes. The times count from just before,
//! and end when a watch on the others returns the first and the last of its objects.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use hanse_crds::Placement;
use hanse_e2e::{Fleet, Links, MemberPlan};
use serde::Serialize;
use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, timeout},
};

use super::{
    path::{Home, NAMESPACE, watch_objects},
    rounded, scale,
};

const MEMBERS: [&str; 3] = ["one", "two", "three"];
/// How many are applied at a time.
const AT_ONCE: usize = 16;
/// Longer than any object has taken, before and after the loss.
const PATIENCE: Duration = Duration::from_mins(2);

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// How many workloads.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(3..=100_000))]
    workloads: u32,
    /// Use Deployments of two replicas, half of whose pods find no node, and count the requests to
    /// one API server.
    #[arg(long)]
    crowded: bool,
    /// Print the result as one line of JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Serialize)]
struct Outcome {
    bench: &'static str,
    workloads: u32,
    /// How many of them the lost cluster ran.
    moved: usize,
    first_s: f64,
    half_s: f64,
    last_s: f64,
}

/// The objects that the watch on a cluster returned, with the time.
type Arrivals = UnboundedReceiver<(String, Instant)>;

pub(super) async fn run(
    Arguments {
        workloads,
        crowded,
        json,
    }: Arguments,
) -> Result<()> {
    if crowded {
        let outcome = super::crowded::run(workloads).await?;
        let text = if json {
            outcome.to_string()
        } else {
            format!("{outcome:#}")
        };
        return Ok(writeln!(io::stdout(), "{text}")?);
    }
    let plans = MEMBERS.map(|name| MemberPlan::new(name).owner("north"));
    let mut fleet = Fleet::start("bench-bulk", plans, Links::Direct).await?;
    fleet.federate().await?;
    for member in MEMBERS {
        fleet.create_namespaces(member, &[NAMESPACE]).await?;
    }
    let leader = fleet.leader().await?;
    let (mut others, mut arrivals) = (Vec::new(), Vec::new());
    for member in MEMBERS {
        others.extend((member != leader).then_some(member));
        arrivals.push((member, watch_objects(fleet.client(member)?)));
    }
    let (home, lost) = (others[0], others[1]);
    let home = Home::new(fleet.client(home)?, Placement::default());
    stream::iter(0..workloads)
        .map(|number| Ok(format!("bulk-{number}")))
        .try_for_each_concurrent(AT_ONCE, async |name| home.apply(&name).await)
        .await?;
    scale::await_ready(&home).await?;

    let mut there = BTreeSet::new();
    for (member, arrivals) in &mut arrivals {
        let objects = std::iter::from_fn(|| arrivals.try_recv().ok());
        there.extend(objects.filter(|_| *member != lost).map(|(name, _)| name));
    }
    arrivals.retain(|(member, _)| *member != lost);
    let moved = usize::try_from(workloads)? - there.len();
    let began = Instant::now();
    fleet.kill(lost).await?;
    let times = replaced(arrivals, &there, moved).await?;
    fleet.end().await?;
    let since = |number: usize| rounded(times[number].duration_since(began).as_secs_f64());
    let outcome = Outcome {
        bench: "bulk",
        workloads,
        moved,
        first_s: since(0),
        half_s: since(moved / 2),
        last_s: since(moved - 1),
    };
    if json {
        writeln!(io::stdout(), "{}", serde_json::to_string(&outcome)?)?;
    } else {
        writeln!(io::stdout(), "{outcome:#?}")?;
    }
    Ok(())
}

/// When so many objects arrived that were not `there` before, at least one.
async fn replaced(
    arrivals: Vec<(&str, Arrivals)>,
    there: &BTreeSet<String>,
    moved: usize,
) -> Result<Vec<Instant>> {
    let streams = arrivals
        .into_iter()
        .map(|(_, mut arrivals)| stream::poll_fn(move |context| arrivals.poll_recv(context)));
    let mut arrivals = stream::select_all(streams);
    let mut new = BTreeSet::new();
    let mut times = Vec::new();
    while new.len() < moved {
        let arrival = timeout(PATIENCE, arrivals.next()).await;
        let arrival = arrival.with_context(|| format!("only {} of {moved} arrived", new.len()))?;
        let (name, at) = arrival.context("the watches have ended")?;
        if !there.contains(&name) && new.insert(name) {
            times.push(at);
        }
    }
    ensure!(moved > 0, "the lost cluster ran nothing");
    Ok(times)
}

//! Checks that no workload moves while nothing fails.
//!
//! Three clusters run one workload. Between them every message is late by up to 200 ms and one in
//! fifty is lost, and as many threads as the machine has processors do nothing but count. No member
//! may be suspected, no leader replaced, and no replica moved.
//!
//! With `--faults`, it is the [long run of the shop](hanse_e2e::real::data::soak) on real pods
//! instead.

use std::{
    io::{self, Write},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use anyhow::{Result, ensure};
use clap::Args;
use hanse_e2e::{Direction, Fleet, Flow, Links, MemberPlan, Workload, hold_condition, real, yaml};
use serde::Serialize;

const MEMBERS: [&str; 3] = ["one", "two", "three"];

const WEB: Workload = Workload {
    owner: "north",
    namespace: "bench",
    name: "web",
};

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The duration in minutes.
    #[arg(
        long,
        default_value_t = 10,
        default_value_if("faults", "true", "30"),
        value_parser = clap::value_parser!(u64).range(1..=10_000)
    )]
    minutes: u64,
    /// Take examples/shop and examples/blog through power losses, partitions, slow members, drains,
    /// bad edits, upgrades and the events of `harm`. Needs root, and the packages of
    /// `.ci/run applications`.
    #[arg(long, conflicts_with = "jitter")]
    faults: bool,
    /// The seed that chooses the faults.
    #[arg(long, default_value_t = 1, requires = "faults")]
    seed: u64,
    /// By how much a message may be late, in milliseconds.
    #[arg(long, default_value_t = 200)]
    jitter: u64,
}

#[derive(Debug, Serialize)]
struct Outcome {
    bench: &'static str,
    minutes: u64,
    jitter_ms: u64,
    /// How often a new leader was elected.
    elections: f64,
    /// Placements that were enlarged because a member was silent.
    surges: f64,
    /// Placements that were decided on because a member was lost.
    moves: f64,
    /// Whether every pod is still there.
    same_pods: bool,
}

pub(super) async fn run(arguments: Arguments) -> Result<()> {
    let Arguments {
        minutes, jitter, ..
    } = arguments;
    if arguments.faults {
        let report = Box::pin(real::data::soak::run(arguments.seed, minutes)).await?;
        return Ok(write!(io::stdout(), "{}", serde_yaml::to_string(&report)?)?);
    }
    let plans = MEMBERS.map(|name| MemberPlan::new(name).owner(WEB.owner));
    let mut fleet = Fleet::start("bench-soak", plans, Links::Proxied).await?;
    fleet.federate().await?;
    for member in MEMBERS {
        fleet.create_namespaces(member, &[WEB.namespace]).await?;
    }
    let deployment = yaml::deployment(WEB.name, 6);
    let web = yaml::workload(WEB.name, WEB.namespace, "{}", &[&deployment]);
    fleet.apply_yaml(MEMBERS[0], &web).await?;
    fleet
        .await_ready(MEMBERS[0], WEB.name, WEB.namespace)
        .await?;
    let (before, pods) = (Seen::now(&fleet).await?, pods(&fleet).await?);

    for from in MEMBERS {
        for to in MEMBERS.into_iter().filter(|to| *to != from) {
            let flow = Flow::Jitter(Duration::from_millis(jitter));
            for direction in [Direction::Forward, Direction::Backward] {
                fleet.link(from, to)?.set(direction, flow);
            }
        }
    }
    let busy = Busy::new();
    let period = Duration::from_secs(minutes * 60);
    hold_condition("every operator runs", period, async || {
        for member in MEMBERS {
            let operator = fleet.operator_of(member)?;
            ensure!(operator.process().is_some(), "that of {member} has ended");
        }
        Ok(())
    })
    .await?;
    drop(busy);

    let after = Seen::now(&fleet).await?;
    let outcome = Outcome {
        bench: "soak",
        minutes,
        jitter_ms: jitter,
        elections: after.term - before.term,
        surges: after.surges - before.surges,
        moves: after.moves - before.moves,
        same_pods: self::pods(&fleet).await? == pods,
    };
    fleet.end().await?;
    writeln!(io::stdout(), "{}", serde_json::to_string(&outcome)?)?;
    Ok(())
}

async fn pods(fleet: &Fleet) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for member in MEMBERS {
        all.extend(fleet.pods(member, &WEB).await?);
    }
    Ok(all)
}

/// The operators' metrics: the highest ledger term, and the total numbers of surges and of
/// failovers from lost members.
struct Seen {
    term: f64,
    surges: f64,
    moves: f64,
}

impl Seen {
    async fn now(fleet: &Fleet) -> Result<Self> {
        let mut seen = Self {
            term: 0.0,
            surges: 0.0,
            moves: 0.0,
        };
        for member in MEMBERS {
            let metrics = fleet.operator_of(member)?.metrics().await?;
            let sum = |name: &str| -> f64 {
                let lines = metrics.lines().filter(|line| line.starts_with(name));
                let values = lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
                values.sum()
            };
            seen.term = seen.term.max(sum("hanse_ledger_term "));
            seen.surges += sum("hanse_surges_total ");
            seen.moves +=
                sum("hanse_failover_duration_seconds_count{cause=\"lost\",phase=\"placed\"}");
        }
        Ok(seen)
    }
}

/// Keeps every processor busy until it is dropped.
struct Busy(Arc<AtomicBool>);

impl Busy {
    fn new() -> Self {
        let goes_on = Arc::new(AtomicBool::new(true));
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            let goes_on = goes_on.clone();
            thread::spawn(move || while goes_on.load(Ordering::Relaxed) {});
        }
        Self(goes_on)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

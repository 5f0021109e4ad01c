//! Measures the costs of a federation on this machine with real API servers.
//!
//! | bench | what it measures |
//! |---|---|
//! | [`propagate`] | one workload after the other, from its home to its host |
//! | [`scale`] | many workloads: the first, all of them, operators at rest, one more |
//! | [`failover`] | from the loss of a cluster to its replicas in the others |
//! | [`bulk`] | from the loss of a cluster to everything that it ran |
//! | [`soak`] | whatever happens though nothing fails, over bad links and with busy processors; with `--faults`, the shop through a series of faults |
//! | [`traffic`] | the outage that a client sees on real pods, and DNS [`queries`] a second |
//! | [`data`] | the outage and the loss of a database and a volume on real pods, and copies beside rsync and restic |
//! | [`harm`] | the downtime that everyday events cost protected applications, beside a plain application |
//! | [`protect`] | the time until one Helm release is protected, and until many are |
//! | [`admin`] | whether the mistakes of a random administrator cost data or service |
//! | [`rollout`] | the requests and writes that bad edits cost on real pods |
//! | [`planner`] | plans alone, in memory |
//! | [`ledger`] | decisions alone, with real disks, beside etcd |
//!
//! [`path`] has the code that `propagate` and `scale` share, and [`usage`] measures a process.

mod admin;
mod bulk;
mod crowded;
mod data;
mod failover;
mod gateway;
mod harm;
mod ledger;
mod path;
mod planner;
mod propagate;
mod protect;
mod queries;
mod rollout;
mod scale;
mod soak;
mod traffic;
mod usage;

use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Parser, Subcommand};
use hanse_e2e::missing_program;

/// Measures Hanse with real control planes on this machine.
#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    bench: Bench,
}

#[derive(Debug, Subcommand)]
enum Bench {
    /// From a workload in one cluster to its object in another.
    Propagate(propagate::Arguments),
    /// Many workloads.
    Scale(scale::Arguments),
    /// From the loss of a cluster to its replicas in the others.
    Failover(failover::Arguments),
    /// From the loss of a cluster to everything that it ran.
    Bulk(bulk::Arguments),
    /// A long run without faults, or of the shop with faults.
    Soak(soak::Arguments),
    /// The outage that a client sees. Needs root, containerd, unbound, dnsperf, knot and haproxy.
    Traffic(traffic::Arguments),
    /// The outage and the loss of data. Needs root, containerd, postgresql-15, sqlite3,
    /// redis-server, git, rsync and restic 0.17 or newer.
    Data(data::Arguments),
    /// The cost of bad edits. Needs root, containerd, postgresql-15 and unbound.
    Rollout(rollout::Arguments),
    /// The downtime of protected applications beside a plain application. Needs root, containerd
    /// and postgresql-15.
    Harm(harm::Arguments),
    /// Many Helm releases that are federated at once. Needs root, containerd and busybox.
    Protect(protect::Arguments),
    /// A random administrator on small Helm releases. Needs root, containerd and busybox.
    Admin(admin::Arguments),
    /// The time that the planner takes for a plan.
    Planner(planner::Arguments),
    /// The cost of the ledger: commits beside etcd's, the leases of many members, and a restart.
    Ledger(ledger::Arguments),
}

#[tokio::main]
async fn main() -> Result<()> {
    match Arguments::parse().bench {
        Bench::Propagate(arguments) => propagate::run(arguments).await,
        Bench::Scale(arguments) => scale::run(arguments).await,
        Bench::Failover(arguments) => failover::run(arguments).await,
        Bench::Bulk(arguments) => bulk::run(arguments).await,
        Bench::Soak(arguments) => soak::run(arguments).await,
        Bench::Traffic(arguments) => traffic::run(arguments).await,
        Bench::Data(arguments) => data::run(arguments).await,
        Bench::Rollout(arguments) => rollout::run(arguments).await,
        Bench::Harm(arguments) => harm::run(arguments).await,
        Bench::Protect(arguments) => protect::run(arguments).await,
        Bench::Admin(arguments) => admin::run(arguments).await,
        Bench::Planner(arguments) => planner::run(&arguments),
        Bench::Ledger(arguments) => ledger::run(arguments).await,
    }
}

/// Fails unless each program is installed. A benchmark calls this first, because it starts some
/// programs only after many minutes.
fn require(programs: &[&str]) -> Result<()> {
    if let Some(program) = missing_program(programs) {
        bail!("this benchmark needs {program}: install it, and put it on the PATH");
    }
    Ok(())
}

/// The smallest sample that at least `percent` of all samples do not exceed. They are sorted, and
/// at least one.
fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted[rank - 1]
}

fn rounded(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

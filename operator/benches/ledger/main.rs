//! Measures the ledger, with whole operators on this machine: real sockets, real TLS, real fsync,
//! and no API servers.
//!
//! | case | what it measures |
//! |---|---|
//! | [`commit`] | from a command to its outcome, on 1, 3 and 5 voters, with one client and with many; in turn with [`etcd`] on the same disk |
//! | [`members`] | what a leader uses while many members do nothing but hold their leases |
//! | [`restart`] | until an operator serves a ledger of many workloads again, and until two new voters have it |
//!
//! `cargo run --release --bin bench -- ledger` builds etcd and runs this.

mod certificates;
mod commit;
mod etcd;
mod federation;
mod light;
#[path = "../../tests/loopback.rs"]
mod loopback;
mod members;
mod relay;
mod restart;

use std::{
    io::{self, Write as _},
    path::PathBuf,
    time::Duration,
};

use anyhow::{Result, ensure};
use clap::Parser;
use serde::Serialize;

/// Measures the ledger.
#[derive(Debug, Parser)]
struct Arguments {
    /// The program that has etcd; without it etcd is not measured
    #[arg(long)]
    testbed: Option<PathBuf>,
    /// On the disk that is measured; a directory in memory has no fsync
    #[arg(long, default_value = ".")]
    directory: PathBuf,
    /// How many commands for each number of voters and clients; 0 leaves this case out, as it does
    /// the others
    #[arg(long, default_value_t = 2_000)]
    commits: usize,
    /// How many members hold their leases
    #[arg(long, default_value_t = 300)]
    members: usize,
    /// How many workloads the ledger has that is started again
    #[arg(long, default_value_t = 10_000)]
    workloads: usize,
    /// Print each result as a line of JSON
    #[arg(long)]
    json: bool,
    /// Lead a federation that others join, in a process of its own
    #[arg(long, hide = true)]
    lead: Option<PathBuf>,
    /// Cargo says so
    #[arg(long, hide = true)]
    bench: bool,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    if let Some(directory) = &arguments.lead {
        return members::lead(directory).await;
    }
    if arguments.commits > 0 {
        commit::run(&arguments).await?;
    }
    if arguments.members > 0 {
        members::run(&arguments).await?;
    }
    if arguments.workloads > 0 {
        restart::run(&arguments).await?;
    }
    Ok(())
}

/// Prints one result.
fn print(result: &impl Serialize, json: bool) -> Result<()> {
    let mut stdout = io::stdout().lock();
    let value = serde_json::to_value(result)?;
    if json {
        writeln!(stdout, "{value}")?;
        return Ok(());
    }
    let fields = value.as_object().into_iter().flatten();
    let words: Vec<_> = fields
        .map(|(name, value)| format!("{name} {value}"))
        .collect();
    writeln!(stdout, "{}", words.join("  "))?;
    Ok(())
}

/// The smallest sample that at least `percent` of all do not exceed, in milliseconds.
fn percentile(sorted: &[Duration], percent: usize) -> Result<f64> {
    ensure!(!sorted.is_empty(), "nothing was measured");
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    Ok(rounded(sorted[rank - 1].as_secs_f64() * 1_000.0))
}

fn rounded(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

//! Measures the ledger beside etcd on the same disk: builds etcd and has the operator's own
//! bench do it.

use std::process::Stdio;

use anyhow::{Result, ensure};
use clap::Args;
use hanse_e2e::{
    Testbed,
    workspace::{WorkDir, root},
};
use tokio::process::Command;

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// How many commands for each number of voters and clients; 0 leaves this case out, as it does
    /// the others.
    #[arg(long, default_value_t = 2_000)]
    commits: u32,
    /// How many members hold their leases.
    #[arg(long, default_value_t = 300)]
    members: u32,
    /// How many workloads the ledger has that is started again.
    #[arg(long, default_value_t = 10_000)]
    workloads: u32,
    /// Print each result as a line of JSON.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(arguments: Arguments) -> Result<()> {
    let Arguments {
        commits,
        members,
        workloads,
        json,
    } = arguments;
    let testbed = Testbed::ready().await?;
    let directory = WorkDir::create("bench-ledger")?;
    let mut command = Command::new("cargo");
    command
        .args(["bench", "--quiet", "--bench", "ledger", "--", "--testbed"])
        .arg(testbed.binary())
        .arg("--directory")
        .arg(directory.path())
        .arg(format!("--commits={commits}"))
        .arg(format!("--members={members}"))
        .arg(format!("--workloads={workloads}"))
        .args(json.then_some("--json"))
        .current_dir(root())
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let status = command.status().await?;
    ensure!(status.success(), "the bench of the ledger failed: {status}");
    Ok(())
}

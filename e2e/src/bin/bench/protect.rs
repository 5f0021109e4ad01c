//! The time until one Helm release is captured and has a ready standby, alone and among many releases that are federated at once.
//!
//! Each release has a namespace of its own and no volume, and is ready before the time starts.

use std::io::{self, Write as _};

use anyhow::{Result, ensure};
use clap::Args;
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition, workspace};
use tokio::time::Instant;

const SOURCE: &str = "bergen";
const STANDBY: &str = "lubeck";

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The number of releases that are federated at once.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=200))]
    releases: u32,
}

pub(super) async fn run(Arguments { releases }: Arguments) -> Result<()> {
    let plans = [SOURCE, STANDBY].map(|name| MemberPlan::new(name).owner("amber"));
    let mut fleet = Fleet::federated("bench", plans).await?;
    let mut workloads = Vec::new();
    for number in 0..=releases {
        workloads.push(install(&mut fleet, &format!("team-{number}")).await?);
    }
    let one = seconds_to_protect(&fleet, &workloads[..1]).await?;
    let all = seconds_to_protect(&fleet, &workloads[1..]).await?;
    fleet.end().await?;
    let ratio = all / one;
    writeln!(
        io::stdout(),
        "protect: one release {one:.1} s, {releases} at once {all:.1} s, ratio {ratio:.1}"
    )?;
    Ok(())
}

/// Installs a release in a new namespace, and returns its workload.
async fn install(fleet: &mut Fleet, namespace: &str) -> Result<String> {
    for member in [SOURCE, STANDBY] {
        fleet.create_namespaces(member, &[namespace]).await?;
    }
    let label = ["label", "namespace", namespace, "hanse.dev/source=allowed"];
    fleet.kubectl(SOURCE, &label).await?;
    let secret = ["create", "secret", "generic", "mail", "-n", namespace];
    fleet.kubectl(SOURCE, &secret).await?;
    let chart = workspace::root().join("e2e/tests/federate/wiki");
    let chart = chart.to_string_lossy();
    let values = "--set=volume=false,replicas=1";
    let helm = ["install", "wiki", &chart, "-n", namespace, values];
    fleet.cluster(SOURCE)?.helm(&helm).await?;
    let available = "{.status.availableReplicas}";
    fleet
        .await_value(SOURCE, "deployment/wiki", namespace, available, "1")
        .await?;
    let federate = ["federate", "wiki", "-n", namespace, "--helm-release=wiki"];
    fleet.hanse(SOURCE, &federate).await
}

async fn seconds_to_protect(fleet: &Fleet, workloads: &[String]) -> Result<f64> {
    let began = Instant::now();
    fleet.apply_yaml(SOURCE, &workloads.join("\n---\n")).await?;
    let states = "jsonpath={range .items[*]}{.status.standbys[0].state},{end}";
    await_condition("each release has a standby", SOON, async || {
        let get = ["get", "fwl", "-A", "-o", states];
        let found = fleet.kubectl(SOURCE, &get).await?;
        let mut states = found.split_terminator(',');
        ensure!(states.all(|state| state == "Ready"), "{found}");
        Ok(())
    })
    .await?;
    Ok(began.elapsed().as_secs_f64())
}

//! The requests that fail for a client that asks by name: three clusters with real pods, each a
//! host and a name server, and unbound.

use std::{
    io::{self, Write as _},
    time::Duration,
};

use anyhow::{Result, bail, ensure};
use clap::Args;
use hanse_e2e::{
    await_condition,
    real::{self, Machine, POD_IMAGE, RealFleet, install},
};
use serde_json::{Map, Value, json};
use tokio::{process::Child, time::sleep};

use crate::{
    gateway,
    queries::{self, SHOP},
    require,
};

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

/// The only cluster of the workload's owner, `amber`.
const HOME: &str = "lubeck";

const TTL: Duration = Duration::from_secs(5);

/// How long the client goes on after an event: three TTLs.
const AFTERMATH: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
    /// Measure only the name server, which needs dnsperf and knot, and no root.
    #[arg(long)]
    queries_only: bool,
    /// Measure only the gateways, which needs haproxy and no root.
    #[arg(long, conflicts_with = "queries_only")]
    gateway_only: bool,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    if !arguments.gateway_only {
        require(&["dnsperf", "knotd"])?;
    }
    if !arguments.queries_only {
        require(&["haproxy"])?;
    }
    let mut figures = Map::new();
    if !(arguments.queries_only || arguments.gateway_only) {
        figures = Box::pin(outages()).await?;
    }
    if !arguments.gateway_only {
        figures.insert("answers_per_cpu_second".into(), queries::compare().await?);
    }
    if !arguments.queries_only {
        figures.insert("gateway".into(), gateway::compare().await?);
    }
    if arguments.json {
        return Ok(writeln!(io::stdout(), "{}", json!(figures))?);
    }
    Ok(write!(
        io::stdout(),
        "{}",
        serde_yaml::to_string(&figures)?
    )?)
}

async fn outages() -> Result<Map<String, Value>> {
    if let Some(obstacle) = real::obstacle() {
        bail!("not run: {obstacle}");
    }
    let mut fleet = RealFleet::start("bench-traffic", &MEMBERS).await?;
    install::as_the_manual_says(&fleet).await?;
    upgrade(&fleet, "dns.zones={apps.example.com=amber}").await?;
    let _resolver = fleet.delegate_zone().await?;
    let example = include_str!("../../../../examples/traffic.yaml");
    let image = format!("{POD_IMAGE}\n                args: [serve]");
    fleet
        .machine(HOME)?
        .apply(&example.replace("docker.io/nginxinc/nginx-unprivileged:1.29", &image))
        .await?;

    let mut figures = Map::new();
    let load = begin(&fleet).await?;
    upgrade(&fleet, "podAnnotations.upgraded=again").await?;
    figures.insert("helm_upgrade".into(), finish(load).await?);

    let load = begin(&fleet).await?;
    fleet
        .machine("riga")?
        .shell("kubectl hanse drain riga --wait && kubectl hanse uncordon riga")
        .await?;
    figures.insert("drain".into(), finish(load).await?);

    let follower = fleet.machine(if leader(&fleet).await? == HOME {
        "bergen"
    } else {
        HOME
    })?;
    let load = begin(&fleet).await?;
    follower.set_connected(&fleet.switch, false).await?;
    figures.insert("follower_cut_off".into(), finish(load).await?);
    follower.set_connected(&fleet.switch, true).await?;

    spread(&fleet).await?;
    let leader = leader(&fleet).await?;
    let load = begin(&fleet).await?;
    fleet.power_off(&leader).await?;
    figures.insert("leader_power_loss".into(), finish(load).await?);
    fleet.power_on(&leader).await?;
    fleet.end().await?;
    Ok(figures)
}

async fn leader(fleet: &RealFleet) -> Result<String> {
    fleet
        .machine("riga")?
        .shell("kubectl get federation hanse --output=jsonpath={.status.leader}")
        .await
}

/// Sets a value in each release in turn, which restarts both operators.
async fn upgrade(fleet: &RealFleet, value: &str) -> Result<()> {
    for machine in &fleet.machines {
        machine
            .shell(&format!(
                "helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values --set '{value}'",
                fleet.packages.chart().display()
            ))
            .await?;
        machine.shell("kubectl -n hanse-system rollout status statefulset/hanse deployment/hanse-standby && kubectl hanse status --wait").await?;
    }
    Ok(())
}

/// Waits until each member serves one replica behind its load balancer.
async fn spread(fleet: &RealFleet) -> Result<()> {
    let (home, mut client) = (fleet.machine(HOME)?, fleet.switch.client().await?);
    home.shell("kubectl hanse rebalance storefront -n shop")
        .await?;
    let is_spread = async || {
        for machine in &fleet.machines {
            machine
                .assign_load_balancer(namespace_in(machine), "storefront")
                .await?;
            client
                .get(&format!("http://{}/", machine.address()))
                .await?;
        }
        let status = home.shell("kubectl get fwl storefront -n shop -o jsonpath='{.status.placements[*].ready} {.status.traffic[0].addresses[2]}'").await?;
        ensure!(status.starts_with("1 1 1 192."), "{status}");
        Ok(())
    };
    Ok(await_condition("all members serve", Duration::from_mins(3), is_spread).await?)
}

fn namespace_in(machine: &Machine) -> &'static str {
    if machine.name() == HOME {
        "shop"
    } else {
        "amber--shop"
    }
}

/// Starts the client just before the event. The resolver has then just cached the name for a whole
/// TTL, which is the worst case.
#[expect(clippy::disallowed_methods, reason = "the cached answer has to expire")]
async fn begin(fleet: &RealFleet) -> Result<Child> {
    spread(fleet).await?;
    sleep(TTL + Duration::from_secs(1)).await;
    fleet.start_load(SHOP).await
}

#[expect(
    clippy::disallowed_methods,
    reason = "the wait is the length of the measurement"
)]
async fn finish(mut load: Child) -> Result<Value> {
    sleep(AFTERMATH).await;
    load.stdin.take();
    let summary = serde_json::from_slice(&load.wait_with_output().await?.stdout)?;
    writeln!(io::stderr(), "{summary}")?;
    Ok(summary)
}

//! Runs the manual's install commands, so that these cannot go out of date.

use anyhow::{Context, Result, ensure};

use super::{Machine, RealFleet};
use crate::condition::{SOON, await_condition};

const GUIDE: &str = include_str!("../../../docs/installation/helm.md");

pub(super) const OWNERS: [&str; 3] = ["amber", "fjord", "daugava"];

/// The first machine founds the federation, the others join, and all consent to guests.
pub async fn as_the_manual_says(fleet: &RealFleet) -> Result<()> {
    install(fleet, "").await
}

/// The same with one gateway pod in each member, by the steps of `docs/guides/services.md`.
pub async fn with_gateways(fleet: &RealFleet) -> Result<()> {
    with_gateways_and(fleet, "").await
}

/// The same with more flags for Helm.
pub(super) async fn with_gateways_and(fleet: &RealFleet, helm_flags: &str) -> Result<()> {
    install(
        fleet,
        &format!("--set gateway.enabled=true,gateway.replicas=1 {helm_flags}"),
    )
    .await?;
    open_gateways(fleet).await?;
    await_gateways(fleet, "").await
}

/// Gives each gateway its address, and lets guests use it.
pub(super) async fn open_gateways(fleet: &RealFleet) -> Result<()> {
    let grant = r#"kubectl patch hostingpolicy guests --type=json -p '[{"op": "add", "path": "/spec/grants/0/gateway", "value": true}]'"#;
    for machine in &fleet.machines {
        machine
            .assign_load_balancer("hanse-system", "hanse-gateway")
            .await?;
        machine.shell(grant).await?;
    }
    Ok(())
}

/// Waits until `kubectl hanse check` with these flags passes in each member, and shows the address
/// of its gateway.
pub(super) async fn await_gateways(fleet: &RealFleet, check_flags: &str) -> Result<()> {
    let check = format!("kubectl hanse check {check_flags}");
    for machine in &fleet.machines {
        await_condition("the gateway is published", SOON, async || {
            let checks = machine.shell(&check).await?;
            ensure!(
                checks.contains(&machine.socket(7445).to_string()),
                "{checks}"
            );
            Ok(())
        })
        .await?;
    }
    Ok(())
}

async fn install(fleet: &RealFleet, helm_flags: &str) -> Result<()> {
    federate(fleet, helm_flags).await?;
    for machine in &fleet.machines {
        machine
            .apply(include_str!("../../../examples/hosting-policy.yaml"))
            .await?;
        machine
            .shell("kubectl wait hostingpolicy guests --for=condition=Published")
            .await?;
        await_condition("all checks pass", SOON, async || {
            machine.shell("kubectl hanse check").await
        })
        .await?;
    }
    Ok(())
}

/// Installs the chart in each cluster, and waits until all three members vote.
pub(super) async fn federate(fleet: &RealFleet, helm_flags: &str) -> Result<()> {
    in_each_cluster(fleet, OWNERS, helm_flags).await?;
    await_three_voters(fleet).await
}

/// The first machine founds the federation, and the others join.
pub(super) async fn in_each_cluster(
    fleet: &RealFleet,
    owners: [&str; 3],
    helm_flags: &str,
) -> Result<()> {
    let founder = &fleet.machines[0];
    for (machine, owner) in fleet.machines.iter().zip(owners) {
        let variables = format!(
            "NAME={} OWNER={owner} ADDRESS={}",
            machine.name(),
            machine.socket(7443)
        );
        let marker = if machine.name() == founder.name() {
            "federation.found=true"
        } else {
            founder
                .shell(&commands("kubectl hanse invite", &variables)?)
                .await?;
            "federation.invitation="
        };
        let install = commands(marker, &variables)?
            .replace("helm install", &format!("helm install {helm_flags}"));
        tokio::try_join!(machine.shell(&install), provide_load_balancer(machine))?;
    }
    Ok(())
}

pub(super) async fn await_three_voters(fleet: &RealFleet) -> Result<()> {
    for machine in &fleet.machines {
        // `kubectl wait` fails at once for an index that a list does not have yet.
        let third_voter = "kubectl get federation hanse --output=jsonpath='{.status.voters[2]}'";
        await_condition("three members vote", SOON, async || {
            ensure!(!machine.shell(third_voter).await?.is_empty(), "no voter");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// The first block of shell commands in `page` that contains `marker`.
pub(super) fn block<'a>(page: &'a str, marker: &str) -> Result<&'a str> {
    page.split("```sh\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next())
        .find(|block| block.contains(marker))
        .with_context(|| format!("the page has no command with {marker}"))
}

/// The guide's code block that contains `marker`, with other values for its variables.
fn commands(marker: &str, variables: &str) -> Result<String> {
    let lines = block(GUIDE, marker)?.lines().map(|line| {
        if line.starts_with("NAME=") || line.starts_with("OWNER=") {
            variables
        } else {
            line
        }
    });
    Ok(lines.collect::<Vec<_>>().join("\n"))
}

pub(super) async fn provide_load_balancer(machine: &Machine) -> Result<()> {
    let assign = async || {
        machine
            .assign_load_balancer("hanse-system", "hanse-peer")
            .await
    };
    Ok(await_condition("the peer Service exists", SOON, assign).await?)
}

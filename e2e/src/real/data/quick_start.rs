//! Follows `docs/getting-started/kind.md` with its script. These machines take the place of kind's
//! clusters, so the lines that call kind, Docker and Cargo do not run.

use std::io::{self, Write as _};

use anyhow::{Result, ensure};
use hanse_core::state::Outage;

use super::{HOME, page::ensure_printed, setup};
use crate::{
    condition::{SOON, await_condition},
    package::{DEFAULT_REPOSITORY, VERSION},
    real::{OPERATOR_REPOSITORY, RealFleet},
    workspace,
};

const PAGE: &str = include_str!("../../../../docs/getting-started/kind.md");

/// The machine in whose network the user's commands run, because it never loses power.
const LAPTOP: &str = "riga";

/// A checkout whose `clusters.sh` does nothing, and Helm as a program.
const PREPARE: &str = r#"mkdir examples; cp -r "$ROOT/examples/kind" examples; ln -s "$ROOT/charts" .
    echo '#!/bin/sh' >examples/kind/clusters.sh
    printf '#!/bin/sh\nexec "$TESTBED" helm "$@"\n' >bin/helm; chmod +x bin/helm"#;

/// Writes the context of the cluster `NAME` as kind does.
const ADD_CONTEXT: &str = "kubectl config set-cluster kind-$NAME --server=https://$API --certificate-authority=$NAME/pki/ca.crt
    kubectl config set-credentials kind-$NAME --client-certificate=$NAME/pki/admin.crt --client-key=$NAME/pki/admin.key
    kubectl config set-context kind-$NAME --cluster=kind-$NAME --user=kind-$NAME";

/// Fails if a command fails, or if the commands do not print the output that the page shows.
pub async fn run() -> Result<()> {
    let mut fleet = Box::pin(setup::boot("quick-start", &[])).await?;
    replace_kind(&fleet).await?;
    let mut printed = String::new();
    for block in workspace::code_blocks(PAGE, "sh") {
        match block.as_str() {
            "cargo install --locked --path operator/cli" => {}
            "docker kill lubeck-control-plane" => fleet.power_off(HOME).await?,
            "docker start lubeck-control-plane" => {
                await_recovery_time(&fleet).await?;
                fleet.power_on(HOME).await?;
            }
            "kind delete clusters lubeck bergen riga" => await_return(&fleet).await?,
            commands => printed += &on_the_laptop(&fleet, commands).await?,
        }
    }
    for shown in workspace::code_blocks(PAGE, "text") {
        ensure_printed(&shown, &printed)?;
    }
    fleet.end().await
}

async fn on_the_laptop(fleet: &RealFleet, commands: &str) -> Result<String> {
    let script = format!("exec 2>&1; export KUBECONFIG=$PWD/kind.kubeconfig\n{commands}");
    let printed = fleet.machine(LAPTOP)?.shell(&script).await?;
    writeln!(io::stderr(), "$ {commands}\n{printed}")?;
    Ok(printed)
}

/// Gives the user a context for each cluster, and each node the images that it would load or pull.
async fn replace_kind(fleet: &RealFleet) -> Result<()> {
    let root = workspace::root();
    on_the_laptop(fleet, &format!("ROOT='{}'; {PREPARE}", root.display())).await?;
    let redis = ["/usr/bin/redis-server", "/usr/bin/redis-cli"];
    fleet
        .import_programs("docker.io/library/redis:8", &redis)
        .await?;
    let packaged = format!("{OPERATOR_REPOSITORY}:{VERSION}");
    let built = format!("docker.io/library/{DEFAULT_REPOSITORY}:{VERSION}");
    for machine in &fleet.machines {
        let variables = format!("NAME={} API={}", machine.name(), machine.socket(6443));
        on_the_laptop(fleet, &format!("{variables}; {ADD_CONTEXT}")).await?;
        let tag = ["ctr", "-n=k8s.io", "images", "tag", &packaged, &built];
        machine.on_node(&tag).await?;
    }
    Ok(())
}

/// `outages` reports the time until the application was ready on its copy.
async fn await_recovery_time(fleet: &RealFleet) -> Result<()> {
    let laptop = fleet.machine(LAPTOP)?;
    await_condition("the outage has its recovery time", SOON, async || {
        let printed = laptop.shell("kubectl hanse outages -o json").await?;
        let outages: Vec<Outage> = serde_json::from_str(&printed)?;
        let cost = outages.last().and_then(|outage| outage.cost);
        ensure!(
            cost.is_some_and(|it| it.replicas == 1 && it.ready_ms > it.lost_ms),
            "{printed}"
        );
        Ok(())
    })
    .await?;
    Ok(())
}

/// The application returns to its source with the write that it took in bergen.
async fn await_return(fleet: &RealFleet) -> Result<()> {
    let home = fleet.machine(HOME)?;
    let get = "kubectl exec -n shop deploy/notes -c redis -- redis-cli get greeting";
    let greeting = await_condition("Redis runs in lubeck", SOON, async || home.shell(get).await);
    let greeting = greeting.await?;
    ensure!(greeting.trim() == "hello from bergen", "{greeting}");
    Ok(())
}

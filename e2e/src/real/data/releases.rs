//! A federation of a released commit, with that commit's image, chart and examples, is upgraded as
//! the manual says while clients use it.
//!
//! No request may fail, no write may be lost, and no container of an application may restart. The
//! stores then go through a drain and a power loss, so that the copies that the release has made
//! are promoted.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write as _},
};

use anyhow::{Result, ensure};
use hanse_core::level::Level;

use super::{Clients, Drill, FILES, HOME, MEMBERS, ORDERS, Outcomes, Store, setup, writes::now_ms};
use crate::{
    condition::{SOON, await_condition},
    real::{Machine, OPERATOR_REPOSITORY, RealFleet, install},
    release::Release,
};

const GUIDE: &str = include_str!("../../../../docs/installation/upgrade.md");

/// The operators of this release cannot talk to newer operators.
const FIRST_RELEASE: &str = "e9f10fb";

/// The members of the followers come before the member of the primaries.
const ORDER: [&str; 3] = ["riga", "bergen", HOME];

/// The values that a release needs for its examples of `spec.data`.
const DATA_VALUES: &str = r#"--set gateway.enabled=true,gateway.replicas=1 \
    --set-json 'rbac.extraKinds=[{"apiGroups": ["postgresql.cnpg.io"], "resources": ["clusters"]}]'"#;

/// The port of `releases-web.yaml` on each node.
const WEB_PORT: u16 = 30080;

/// kube-proxy chooses an endpoint at random, so one answer does not show that all endpoints work.
const ANSWERS_IN_A_ROW: usize = 20;

/// Runs all events. A release without `spec.data` has no outcomes.
pub async fn run(commit: &str) -> Result<Outcomes> {
    let release = Release::of_commit(commit).await?;
    let has_data = release.sources.join(example_of(FILES)).is_file();
    let stores: &[Store] = if has_data { &[FILES, ORDERS] } else { &[] };
    let fleet = setup::boot(&format!("release-{commit}"), stores).await?;
    let values = if has_data { DATA_VALUES } else { "" };
    federate(&fleet, &release, install::OWNERS, values).await?;
    let mut drill = Drill::new(fleet, stores, Clients::InPods);
    if has_data {
        Box::pin(drill.run_the_examples_of(&release)).await?;
    }
    drill.run_the_web_tier().await?;

    let (before, since_ms) = (drill.containers().await?, now_ms()?);
    Box::pin(drill.upgrade_under_load(commit == FIRST_RELEASE)).await?;
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    let after = drill.containers().await?;
    ensure!(
        after.is_superset(&before),
        "these containers have ended: {:?}",
        before.difference(&after)
    );
    drill.judge("upgrade", &MEMBERS, None).await?;
    for writes in &drill.writes {
        let (name, gap_s) = (writes.store.name, writes.longest_gap_s(since_ms));
        writeln!(io::stderr(), "{name}: the longest gap was {gap_s} s")?;
    }
    if has_data {
        Box::pin(drill.drain(&MEMBERS)).await?;
        Box::pin(drill.power_loss()).await?;
    }
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

fn example_of(store: Store) -> &'static str {
    if store.name == ORDERS.name {
        "examples/data-postgresql.yaml"
    } else {
        "examples/data-volumes.yaml"
    }
}

/// Installs the release in each cluster, with values that each release has, and applies its example
/// of a `HostingPolicy`.
pub(super) async fn federate(
    fleet: &RealFleet,
    release: &Release,
    owners: [&str; 3],
    values: &str,
) -> Result<()> {
    let (operator, tag) = (release.binaries.operator(), release.image_tag()?);
    let image = fleet.packages.write_released_image(operator, &tag).await?;
    let (chart, cli) = (release.chart(), release.binaries.cli().display());
    let policy = fs::read_to_string(release.sources.join("examples/hosting-policy.yaml"))?;
    for (machine, owner) in fleet.machines.iter().zip(owners) {
        machine.import_image(&image).await?;
        let (name, address) = (machine.name(), machine.socket(7443));
        let mut entry = "--set federation.found=true";
        if name != HOME {
            let invite = format!("'{cli}' invite --owner {owner} >invitation.txt");
            let founder = fleet.machine(HOME)?;
            await_condition(&invite, SOON, async || founder.shell(&invite).await).await?;
            entry = "--set-file federation.invitation=invitation.txt";
        }
        let install = format!(
            "helm install hanse '{chart}' --namespace hanse-system --create-namespace --set image.repository={OPERATOR_REPOSITORY} \
             --set member.name={name},member.owner={owner},peer.address={address},peer.service.type=LoadBalancer {entry} {values}"
        );
        machine.shell(&install).await?;
        install::provide_load_balancer(machine).await?;
        await_rollouts(machine).await?;
        machine.apply(&policy).await?;
    }
    install::await_three_voters(fleet).await
}

/// Waits until the chart's pods have their newest template, and are ready.
async fn await_rollouts(machine: &Machine) -> Result<()> {
    let wait = "for it in $(kubectl -n hanse-system get statefulsets,deployments -o name); do
        kubectl -n hanse-system rollout status $it --timeout=3m; done";
    machine.shell(wait).await.map(drop)
}

impl Drill {
    async fn run_the_examples_of(&mut self, release: &Release) -> Result<()> {
        install::open_gateways(&self.fleet).await?;
        setup::grant_the_stores(&self.fleet).await?;
        setup::await_database_operators(&self.fleet).await?;
        for store in [FILES, ORDERS] {
            let example = fs::read_to_string(release.sources.join(example_of(store)))?;
            let home = self.fleet.machine(HOME)?;
            home.apply(&setup::with_local_images(&example)).await?;
        }
        self.await_copies(HOME, &["bergen", "riga"], "Current")
            .await?;
        self.start_clients().await
    }

    /// Ends when each node port leads to a local pod. The gateway of 0.2.0 resets the callers
    /// that kube-proxy still sends to it when that pod has become ready.
    async fn run_the_web_tier(&self) -> Result<()> {
        let home = self.fleet.machine(HOME)?;
        home.apply(include_str!("releases-web.yaml")).await?;
        let mut client = self.fleet.switch.client().await?;
        for machine in &self.fleet.machines {
            let url = format!("http://{}/", machine.socket(WEB_PORT));
            let is_local = async || {
                let list = "kubectl get endpointslices --all-namespaces -l kubernetes.io/service-name=web -o name";
                let slices = machine.shell(list).await?;
                ensure!(!slices.contains("hanse-gateway"), "{slices}");
                for _ in 0..ANSWERS_IN_A_ROW {
                    client.get(&url).await?;
                }
                Ok(())
            };
            await_condition("a local pod of the web tier answers", SOON, is_local).await?;
        }
        Ok(())
    }

    /// The running containers of all applications and clients. Movers run the operator's image, so
    /// an upgrade replaces them.
    async fn containers(&self) -> Result<BTreeSet<String>> {
        let list = r#"kubectl get pods --all-namespaces --field-selector=status.phase=Running,metadata.namespace!=hanse-system \
            -o jsonpath='{range .items[*]}{.metadata.name} {.status.containerStatuses[*].containerID}{"\n"}{end}'"#;
        let mut all = BTreeSet::new();
        for member in MEMBERS {
            let listed = self.shell(member, list).await?;
            let own = listed.lines().filter(|line| !line.starts_with("hanse-"));
            all.extend(own.map(|line| format!("{member}/{line}")));
        }
        Ok(all)
    }

    async fn upgrade_under_load(&self, is_at_once: bool) -> Result<()> {
        let upgrade = async {
            self.upgrade_the_members(is_at_once).await?;
            self.raise_the_level().await
        };
        let requests = self.fleet.under_load(WEB_PORT, Box::pin(upgrade)).await?;
        Ok(writeln!(io::stderr(), "{requests} requests, none failed")?)
    }

    async fn upgrade_the_members(&self, is_at_once: bool) -> Result<()> {
        let chart = format!("'{}'", self.fleet.packages.chart().display());
        let commands = install::block(GUIDE, "helm upgrade")?.replace("CHART", &chart);
        if is_at_once {
            let stop = "kubectl -n hanse-system scale statefulset hanse --replicas=0
                kubectl -n hanse-system wait pod hanse-0 --for=delete";
            for member in ORDER {
                self.shell(member, stop).await?;
            }
            let upgrades = ORDER.map(|member| self.shell(member, &commands));
            return futures::future::try_join_all(upgrades).await.map(drop);
        }
        for member in ORDER {
            self.show(member, &commands).await?;
        }
        Ok(())
    }

    /// Shortens the hour for which the voters keep the level of the release.
    async fn raise_the_level(&self) -> Result<()> {
        let shorten =
            "kubectl -n hanse-system set env statefulset/hanse HANSE_RAISE_LEVEL_AFTER=1s";
        for member in ORDER {
            let machine = self.fleet.machine(member)?;
            await_rollouts(machine).await?;
            machine.shell(shorten).await?;
            await_rollouts(machine).await?;
        }
        let level = "kubectl get federation hanse -o jsonpath={.status.level}";
        self.await_output(HOME, level, &Level::NEWEST.to_string())
            .await?;
        self.show(HOME, "kubectl hanse status --wait").await?;
        Ok(())
    }
}

//! The [`shop`], with `commit: Quorum` and `rejoin: Automatic`, and the blog under a seeded series
//! of faults. No step is a person's repair.
//!
//! The run fails if the database loses an acknowledged row, if a volume loses a write from before
//! the reported bound, if two servers take writes in turn, if the shop does not heal, or if it
//! stops during the loss of one member although `status` had said SAFE.

mod blog;
mod faults;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write as _},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use rand::{SeedableRng as _, rngs::StdRng};
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;

use self::faults::Fault;
pub use super::writes::Availability;
use super::{Drill, FILES, HOME, MEMBERS, ORDERS, Store, shop, writes::now_ms};
use crate::condition::await_condition;

/// A database that rejoins is cloned anew, and two members may do so one after the other.
const HEALS_WITHIN: Duration = Duration::from_mins(6);

/// Each rejoin of the database uses up a volume, each new follower of the blog takes four, and a
/// fault lasts about a minute.
const VOLUMES_PER_MINUTE: usize = 3;

/// The time between two writes to each store. Faster clients and the copies of their files would
/// leave no processor time for a failover.
const CLIENTS: [(Store, &str); 3] = [
    (FILES, "250ms"),
    (ORDERS, "100ms"),
    (blog::BESIDE_THE_SHOP, "500ms"),
];

/// The shop's database and volume have two followers each, and the blog has one follower.
const COPIES: usize = 5;

/// Prints the anonymous resident memory in KiB and the subcommand of each of Hanse's processes on a
/// node. A mover that has changed its role runs as `/proc/self/exe`.
const MEMORY: &str = "for process in $(pgrep --exact hanse-operator; pgrep --full '^/proc/self/exe mover'); do \
    echo $(awk '/^RssAnon/ { print $2 }' /proc/$process/status) $(tr '\\0' ' ' </proc/$process/cmdline | cut -d' ' -f2); done";

/// The results of one run.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The faults in their order, each with the answer of `status` before it.
    pub faults: Vec<String>,
    /// The longest gap of each store's writes in seconds, by each fault or pair of faults.
    pub gaps_s: BTreeMap<String, BTreeMap<&'static str, f64>>,
    /// The summary of a client that asks for the front page five times a second.
    pub front_page: Value,
    /// The experience of each store's client.
    pub stores: BTreeMap<&'static str, Availability>,
    /// The anonymous resident memory of each process in MiB, by member and subcommand.
    pub memory_at_start: Memory,
    /// The same after the last fault has healed.
    pub memory_at_end: Memory,
}

/// The memory of the processes in MiB, by member and subcommand.
pub type Memory = BTreeMap<String, Vec<u64>>;

/// Begins faults for `minutes`, and then waits until the last fault has healed.
pub async fn run(seed: u64, minutes: u64) -> Result<Report> {
    let (mut drill, _resolver) = Box::pin(shop::open_with("soak", without_repairs)).await?;
    for machine in &drill.fleet.machines {
        let count = usize::try_from(minutes)? * VOLUMES_PER_MINUTE;
        machine.add_named_volumes("spare", count).await?;
    }
    Box::pin(drill.add_the_blog()).await?;
    let mut clients = Vec::new();
    for (store, pause) in CLIENTS {
        clients.push(shop::start_client_every(&drill.fleet, store, pause).await?);
    }
    drill.heal().await?;
    let memory_at_start = drill.memory().await?;
    let mut load = drill.fleet.start_load_at(shop::HOST_NAME, "200ms").await?;
    let (began, mut random) = (Instant::now(), StdRng::seed_from_u64(seed));
    let (mut faults, mut known_bounds) = (Vec::new(), BTreeSet::new());
    let mut gaps_s = BTreeMap::new();
    while began.elapsed() < Duration::from_mins(minutes) {
        let (drawn, since_ms) = (Fault::draw(&mut random), now_ms()?);
        let episode = format!("{:04} s: {drawn:?}", began.elapsed().as_secs());
        for fault in drawn {
            let safety = drill.safety().await;
            let line = format!("{} s, {safety}: {fault:?}", began.elapsed().as_secs());
            writeln!(io::stderr(), "{line}")?;
            let injected = Box::pin(drill.inject(fault, safety == "Safe")).await;
            if injected.is_err() {
                drill.save_objects().await;
            }
            injected.with_context(|| format!("seed {seed}, {line}"))?;
            faults.push(line);
        }
        let healed = Box::pin(drill.heal_and_judge(&mut known_bounds)).await;
        if healed.is_err() {
            drill.save_objects().await;
        }
        healed.with_context(|| format!("seed {seed}, after {faults:#?}"))?;
        let stores = drill.writes.iter();
        let gaps = stores
            .map(|writes| (writes.store.name, writes.longest_gap_s(since_ms)))
            .collect();
        writeln!(io::stderr(), "{episode}: {gaps:?}")?;
        gaps_s.insert(episode, gaps);
    }
    load.stdin.take();
    let stores = drill.writes.iter();
    let report = Report {
        faults,
        gaps_s,
        front_page: serde_json::from_slice(&load.wait_with_output().await?.stdout)?,
        stores: stores
            .map(|writes| (writes.store.name, writes.availability()))
            .collect(),
        memory_at_start,
        memory_at_end: drill.memory().await?,
    };
    drop(clients);
    drill.fleet.end().await?;
    Ok(report)
}

/// The example with the settings that need no person after a failover, and with rollouts that end
/// within a minute.
fn without_repairs(example: &str) -> String {
    example
        .replace(
            "driver: CloudNativePG,",
            "driver: CloudNativePG, commit: Quorum,",
        )
        .replace("driver: Volumes,", "driver: Volumes, rejoin: Automatic,")
        .replace(
            "rollout:\n",
            "rollout:\n    soak: 20s\n    progressDeadline: 45s\n",
        )
}

impl Drill {
    /// The answer of `kubectl hanse status` in the owner's cluster.
    async fn status_report(&self) -> Result<Value> {
        let report = self.shell(HOME, "kubectl hanse status -o json || true");
        Ok(serde_json::from_str(&report.await?)?)
    }

    /// A cluster that has just booted may give no answer.
    async fn safety(&self) -> String {
        let report = self.status_report().await.unwrap_or_default();
        let safety = report["safety"].as_str().unwrap_or("no answer");
        if safety == "Failing" {
            _ = writeln!(io::stderr(), "{}", report["findings"]);
        }
        safety.to_owned()
    }

    /// Ends the maintenance, reverts bad edits as Git would, and waits until the shop is whole and
    /// its clients write.
    async fn heal(&mut self) -> Result<()> {
        await_condition("the shop heals", HEALS_WITHIN, async || {
            shop::assign_load_balancers(&self.fleet, &MEMBERS).await;
            self.end_maintenance().await?;
            let report = self.status_report().await?;
            ensure!(report["safety"] == "Safe", "{}", report["findings"]);
            let get = "kubectl get fwl -n shop -o jsonpath='{.items[*].status.data.copies[*].state} {.items[*].status.rollout.phase}'";
            let states = self.shell(HOME, get).await?;
            let is_calm = states.split_whitespace().all(|state| ["Current", "Settled"].contains(&state));
            ensure!(is_calm && states.matches("Current").count() >= COPIES, "{states}");
            let get = "kubectl get clusters.postgresql.cnpg.io orders -n shop -o jsonpath={..standbyNamesPre}";
            let set = self.shell(HOME, get).await?;
            let followers = MEMBERS.iter().filter(|member| set.contains(*member));
            ensure!(followers.count() == 2, "the synchronous set is {set}");
            Ok(())
        })
        .await?;
        self.await_clients(&[shop::CUSTOMER]).await
    }

    /// A volume may lack the writes after a bound that Hanse has reported since the last call.
    async fn heal_and_judge(
        &mut self,
        known_bounds: &mut BTreeSet<(&'static str, u64)>,
    ) -> Result<()> {
        self.heal().await?;
        let outages = self.shell(HOME, "kubectl hanse outages -o json").await?;
        let outages: Vec<Value> = serde_json::from_str(&outages)?;
        let losses: Vec<_> = outages
            .iter()
            .filter_map(|outage| outage["data"].as_array())
            .flatten()
            .collect();
        let mut bounds = Vec::new();
        for name in self.writes.iter().map(|writes| writes.store.name) {
            let own = losses.iter().filter(|loss| {
                name != ORDERS.name && loss["workload"] == format!("amber/shop/{name}")
            });
            let reported = own.filter_map(|loss| loss["afterMs"].as_u64());
            bounds.push(
                reported
                    .filter(|bound| known_bounds.insert((name, *bound)))
                    .min(),
            );
        }
        self.judge_by("soak", &bounds).await
    }

    /// Writes the objects of each member beside its logs, because the API servers end with the run.
    async fn save_objects(&self) {
        for member in MEMBERS {
            let save = format!(
                "kubectl get fwl,all,endpointslices,pvc,events --all-namespaces --show-managed-fields -o yaml >{member}/logs/objects.yaml"
            );
            if let Err(error) = self.shell(member, &save).await {
                _ = writeln!(io::stderr(), "{error:#}");
            }
        }
    }

    async fn memory(&self) -> Result<Memory> {
        let mut memory = Memory::new();
        for machine in &self.fleet.machines {
            for line in machine.on_node(&["bash", "-c", MEMORY]).await?.lines() {
                if let Some((kibibytes, subcommand)) = line.split_once(' ') {
                    let processes = memory.entry(format!("{}/{subcommand}", machine.name()));
                    processes.or_default().push(kibibytes.parse::<u64>()? >> 10);
                }
            }
        }
        Ok(memory)
    }
}

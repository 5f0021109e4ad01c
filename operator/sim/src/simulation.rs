//! One simulation from its seed: a federation grows, its clients ask, faults happen, all is
//! repaired, and it comes to rest.

mod absence;
mod clocks;
mod gray;
mod happen;
mod patience;
mod siege;
mod staging;
mod succession;

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use bytes::Buf as _;
use hanse_core::mutation::{self, Mutation};
use hanse_operator::replicate::runtime::seed_engines_of_this_thread;
use mad_turmoil::time::SimClocksGuard;
use rand::{SeedableRng as _, rngs::StdRng};
use serde::{Deserialize, Serialize};
use sha2::Digest as _;
use tempfile::TempDir;
use turmoil::Sim;

use crate::{
    cluster::Cluster,
    data,
    databases::{self, Databases},
    faults::{self, Machines},
    fences::{Fences, Flaw},
    keys,
    member::{SimulatedMember, members, wall_clock},
    oracle::{Oracle, all_are_told_the_truth, one_acts, one_copy_each},
    process::Process,
    rest, rollout,
    scene::{RolloutLies, Scene, Siege},
    seeded::Seeded,
    volumes::Volumes,
    world::set_elapsed,
};

/// How long a federation may take to have all its members and voters.
const GROWS_WITHIN: Duration = Duration::from_mins(1);

/// A ledger at rest gets no entry for at least so long: twenty heartbeats of each member.
const SILENT: Duration = Duration::from_secs(20);

/// For how many seconds faults happen: one of these. Short simulations find as much in the same
/// time, and are easier to read.
const TROUBLED: [u64; 4] = [15, 15, 30, 60];

/// How long everything may take to come to rest once all is repaired.
const RESTS_WITHIN: Duration = Duration::from_secs(90);

/// How finely time is cut: what happens in one step on two hosts happens at the same time.
const STEP: Duration = Duration::from_millis(4);
/// The step of a simulation with data, whose races last seconds. It leaves time for more seeds.
const DATA_STEP: Duration = Duration::from_millis(20);

/// The result of a simulation that has passed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// How long it was in simulated time.
    pub simulated: Duration,
    /// How many commands its clients asked for.
    pub asked: usize,
    /// How many of them were accepted.
    pub accepted: usize,
    /// The faults that happened.
    pub faults: usize,
    /// How often a workload with data wrote under a new epoch.
    pub promotions: usize,
    /// How many placements a leader sent with a false revision.
    pub lies: usize,
    /// A digest of everything that every replica was seen to do.
    pub trace: u64,
}

/// The failure of a simulation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}, after {at:?}: {what}")]
pub struct Failure {
    /// The seed, which repeats it.
    pub seed: u64,
    /// The simulated time.
    pub at: Duration,
    /// The observation that broke an invariant.
    pub what: String,
}

/// Makes the standard library's clock a simulated one, from the first simulation on: HTTP/2
/// measures time with it.
static CLOCK: LazyLock<SimClocksGuard> = LazyLock::new(SimClocksGuard::init);

/// Runs the simulation of `seed`, with `mutation` switched on. Panics where an operator does.
///
/// A process runs only one simulation, because the seed replaces the randomness of the whole
/// process.
pub fn run(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    simulate(seed, mutation, Scene::default())
}

/// [`run`] with workloads that have `spec.data`.
pub fn run_with_data(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| seen.volumes = Some(Volumes::default()));
    simulate(seed, mutation, scene)
}

/// [`run_with_data`] with databases that have `data.commit: Quorum`.
pub fn run_with_quorum(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| {
        seen.volumes = Some(Volumes::default());
        seen.databases = Some(Databases::new(seed));
        seen.fences = Some(Fences::new(seed, None));
    });
    simulate(seed, mutation, scene)
}

/// [`run_with_data`] with one workload whose primary outlasts its lease.
pub fn run_with_patience(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| {
        (seen.volumes, seen.is_patient, seen.calm) = (Some(Volumes::default()), true, true);
    });
    simulate(seed, mutation, scene)
}

/// [`run_with_patience`] with a fenced primary whose operators are away.
pub fn run_with_fences(
    seed: u64,
    mutation: Option<Mutation>,
    flaw: Option<Flaw>,
) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| {
        (seen.volumes, seen.is_patient, seen.calm) = (Some(Volumes::default()), true, true);
        (seen.is_fenced, seen.fences) = (true, Some(Fences::new(seed, flaw)));
    });
    simulate(seed, mutation, scene)
}

/// [`run`] with a hostile owner.
pub fn run_hostile(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| (seen.calm, seen.siege) = (true, Some(Siege::default())));
    simulate(seed, mutation, scene)
}

/// One staged rollout under a lying leader, among the members of [`run_hostile`].
pub fn run_rollout(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| {
        (seen.calm, seen.siege) = (true, Some(Siege::default()));
        seen.rollout = Some(RolloutLies::default());
    });
    simulate(seed, mutation, scene)
}

/// [`run`] with one member that is slow or dead among healthy members.
pub fn run_gray(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| seen.is_gray = true);
    simulate(seed, mutation, scene)
}

/// [`run_gray`] with a leader whose only ailment is its clock.
pub fn run_wrong_clock(seed: u64, mutation: Option<Mutation>) -> Result<Report, Failure> {
    let scene = Scene::default();
    scene.with(|seen| (seen.is_gray, seen.orders) = (true, Some(BTreeMap::new())));
    simulate(seed, mutation, scene)
}

fn simulate(seed: u64, mutation: Option<Mutation>, scene: Scene) -> Result<Report, Failure> {
    LazyLock::force(&CLOCK);
    mutation::switch_on(mutation);
    let files = tempfile::tempdir().map_err(|error| Failure {
        seed,
        at: Duration::ZERO,
        what: format!("no directory for the members' files: {error}"),
    })?;
    // age and the hash maps of libraries ask the system for randomness.
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    let mut simulation = Simulation::new(seed, &files, scene);
    match simulation.run() {
        Ok(()) => Ok(simulation.report()),
        Err(what) => Err(Failure {
            seed,
            at: simulation.sim.elapsed(),
            what,
        }),
    }
}

struct Simulation<'a> {
    sim: Sim<'a>,
    scene: Scene,
    oracle: Oracle,
    /// By machine.
    operators: BTreeMap<String, SimulatedMember>,
    /// The running processes, by machine.
    processes: BTreeMap<String, Process>,
    /// In which order they run in each step.
    order: Seeded,
    members: Vec<Machines>,
    faults: Seeded,
    /// The source of the owners' decisions.
    owners: Seeded,
    /// The machines that are off, each with when it is switched on by itself.
    off: BTreeMap<String, Option<Duration>>,
    /// When the operator of each was last killed or stopped.
    hit: BTreeMap<String, Duration>,
    happened: usize,
}

impl Simulation<'_> {
    fn new(seed: u64, files: &TempDir, scene: Scene) -> Self {
        let random = Seeded::new(seed, "federation");
        seed_engines_of_this_thread(random.between(0, u64::MAX));
        // The Kubernetes client draws the jitter of its backoff from it.
        fastrand::seed(random.between(0, u64::MAX));
        let (fastest, slowest) = (random.between(1, 20), random.between(20, 60));
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .enable_random_order()
            .tick_duration(if scene.with(|seen| seen.volumes.is_some()) {
                DATA_STEP
            } else {
                STEP
            })
            .simulation_duration(Duration::MAX)
            .min_message_latency(Duration::from_millis(fastest))
            .max_message_latency(Duration::from_millis(slowest))
            .tcp_capacity(4_096)
            .build();
        set_elapsed(Duration::ZERO);
        let (mut operators, mut machines) = (BTreeMap::new(), Vec::new());
        for member in members(seed, &random, &scene, files.path()) {
            let cluster = Cluster::new(member.api.clone(), member.delays.clone());
            if scene.with(|seen| seen.volumes.is_some()) {
                member.api.with(data::install_gateway);
            }
            if scene.with(|seen| seen.databases.is_some()) {
                member.api.with(databases::install);
            }
            if scene.with(|seen| seen.rollout.is_some()) {
                member.api.with(rollout::serve_owners_of_pods);
            }
            scene.with(|seen| seen.clusters.insert(member.name.clone(), cluster));
            let both = [Some(member.clone()), member.standby(seed, files.path())];
            let both: Vec<_> = both.into_iter().flatten().collect();
            machines.push(both.iter().map(|it| it.machine.clone()).collect());
            for operator in both {
                let card = operator.card.clone();
                sim.host(operator.machine.as_str(), move || card.software());
                operators.insert(operator.machine.clone(), operator);
            }
        }
        let processes = operators.iter();
        let processes = processes.map(|(machine, it)| (machine.clone(), it.start()));
        Self {
            sim,
            scene,
            oracle: Oracle::default(),
            processes: processes.collect(),
            order: Seeded::new(seed, "the order"),
            operators,
            members: machines,
            faults: Seeded::new(seed, "faults"),
            owners: Seeded::new(seed, "owners"),
            off: BTreeMap::new(),
            hit: BTreeMap::new(),
            happened: 0,
        }
    }

    fn run(&mut self) -> Result<(), String> {
        if self.scene.with(|seen| seen.rollout.is_some()) {
            return self.roll_out();
        }
        if self.scene.with(|seen| seen.siege.is_some()) {
            return self.withstand();
        }
        if self.scene.with(|seen| seen.is_patient) {
            return self.outlast_leases();
        }
        if self.scene.with(|seen| seen.volumes.is_some()) {
            return self.keep_data();
        }
        if self.scene.with(|seen| seen.orders.is_some()) {
            return self.endure_a_wrong_clock();
        }
        if self.scene.with(|seen| seen.is_gray) {
            return self.endure_gray_failure();
        }
        // Some federations have to grow while things fail.
        let grown = self.faults.chance(70);
        if grown {
            self.until(GROWS_WITHIN, "grown", rest::not_grown)?;
        }
        let from = self.sim.elapsed();
        let end = from + Duration::from_secs(*self.faults.pick(&TROUBLED));
        let mut planned = faults::plan(&self.faults, &self.members, from, end);
        if grown && self.faults.chance(30) {
            let lost = faults::loss(&self.faults, &self.members, from, end);
            planned.extend(lost);
        } else if grown && self.owners.chance(25) {
            // Not both: with fewer voters the lost replica may be that of the majority.
            planned.push(faults::farewell(&self.owners, &self.members, from, end));
        }
        self.endure(planned)?;
        if self.owners.chance(25) {
            self.lose_most_voters()?;
        }
        // Twenty simulated seconds for one property: some simulations are enough.
        if self.owners.chance(25) {
            self.falls_silent()?;
        }
        keys::check(&self.scene, &self.operators)?;
        rest::answers_hold(&self.scene)
    }

    /// No member leaves for good: only its owner could accept the loss of its data.
    fn keep_data(&mut self) -> Result<(), String> {
        self.until(GROWS_WITHIN, "grown", rest::not_grown)?;
        if self.scene.with(|seen| seen.databases.is_some()) {
            self.until(GROWS_WITHIN, "synchronous", rest::not_synchronous)?;
        }
        let from = self.sim.elapsed();
        self.endure(faults::plan(
            &self.faults,
            &self.members,
            from,
            from + Duration::from_secs(40),
        ))?;
        rest::answers_hold(&self.scene)
    }

    /// Lets the faults happen, and waits until the federation is at rest.
    fn endure(&mut self, mut planned: Vec<(Duration, faults::Fault)>) -> Result<(), String> {
        planned.sort();
        for (at, fault) in planned {
            while self.sim.elapsed() < at {
                self.step()?;
            }
            self.happen(&fault);
        }
        self.scene.with(|seen| seen.calm = true);
        self.until(RESTS_WITHIN, "at rest", rest::not_at_rest)
    }

    /// While nobody asks for anything and nothing fails, nothing is written, however often members
    /// are heard.
    fn falls_silent(&mut self) -> Result<(), String> {
        let deadline = self.sim.elapsed() + RESTS_WITHIN;
        let (mut height, mut since) = (self.height(), self.sim.elapsed());
        while self.sim.elapsed() < since + SILENT {
            self.step()?;
            let now = self.height();
            if now != height {
                (height, since) = (now, self.sim.elapsed());
            }
            if since >= deadline {
                return Err(format!("the ledger still grows at rest, at entry {height}"));
            }
        }
        Ok(())
    }

    fn height(&self) -> u64 {
        let states = self.scene.states();
        states.values().map(|state| state.index).max().unwrap_or(0)
    }

    /// Steps until nothing is missing.
    fn until(
        &mut self,
        within: Duration,
        what: &str,
        missing: fn(&Scene, &[Machines]) -> Option<String>,
    ) -> Result<(), String> {
        let deadline = self.sim.elapsed() + within;
        while let Some(why) = missing(&self.scene, &self.members) {
            if self.sim.elapsed() >= deadline {
                return Err(format!("not {what} within {within:?}: {why}"));
            }
            self.step()?;
        }
        Ok(())
    }

    /// One step of all machines, and a look at what came of it.
    fn step(&mut self) -> Result<(), String> {
        self.sim.step().map_err(|error| error.to_string())?;
        let now = self.sim.elapsed();
        set_elapsed(now);
        let mut processes: Vec<_> = self.processes.values_mut().collect();
        if self.order.chance(50) {
            processes.reverse();
        }
        processes.into_iter().for_each(Process::run);
        let states = self.scene.states();
        self.scene
            .with(|seen| seen.volumes.as_mut().map(|it| it.read_bounds(&states)));
        self.oracle.look(states)?;
        let (oracle, operators) = (&mut self.oracle, &self.operators);
        self.scene.with(|seen| {
            oracle.look_at_terms(seen, now)?;
            let clusters = seen.clusters.values_mut();
            clusters.for_each(|cluster| cluster.step(now));
            if let Some(fences) = &mut seen.fences {
                let machines = seen
                    .running
                    .keys()
                    .map(|it| (it.clone(), operators[it].name.clone()));
                fences.step(&mut seen.clusters, &machines.collect::<Vec<_>>());
            }
            one_copy_each(seen)?;
            one_acts(seen)?;
            if let Some(volumes) = &mut seen.volumes {
                volumes.step(&seen.clusters, wall_clock().now_ms())?;
                for (member, cluster) in &mut seen.clusters {
                    cluster.fail_probes(volumes.unready_in(member));
                }
            }
            if let Some(databases) = &mut seen.databases {
                databases.step(&seen.clusters, wall_clock().now_ms())?;
            }
            if seen.siege.is_some() {
                return Ok(());
            }
            all_are_told_the_truth(seen)
        })?;
        self.start_again()
    }

    /// Restarts each process that has ended by itself, as a kubelet does. No process may end
    /// because it was not admitted, since all members are invited.
    fn start_again(&mut self) -> Result<(), String> {
        let now = self.sim.elapsed();
        let unwanted = self.scene.with(|seen| seen.unwanted.clone());
        for (name, why) in self.scene.with(|seen| std::mem::take(&mut seen.ended)) {
            tracing::info!(at = ?now, name, why, "ended by itself");
            let member = &self.operators[&name].name;
            if why.contains("rejected this member") && unwanted.as_ref() != Some(member) {
                return Err(format!("{name} is invited and was not admitted: {why}"));
            }
            if !self.off.contains_key(&name) {
                self.end_process(&name);
            }
        }
        let due = self.off.iter();
        let due = due.filter(|(_, at)| at.is_some_and(|at| at <= now));
        for name in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.switch_on(&name);
        }
        Ok(())
    }

    fn report(&self) -> Report {
        let (asked, accepted) = self.scene.with(|seen| seen.history.counts());
        let trace = self.oracle.trace.clone().finalize();
        Report {
            simulated: self.sim.elapsed(),
            asked,
            accepted,
            faults: self.happened,
            promotions: self.scene.with(|seen| {
                seen.volumes.as_ref().map_or(0, Volumes::moves)
                    + seen.databases.as_ref().map_or(0, Databases::promotions)
            }),
            lies: self.lies_told(),
            trace: trace.as_slice().get_u64(),
        }
    }
}

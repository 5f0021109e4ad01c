//! Runs simulations by the thousand: `cargo run --release -p hanse-sim -- --seeds 0..10000 --jobs
//! 2`.
//!
//! One line for each that fails, with its seed. `--seed N --trace` runs one and shows what its
//! operators and the simulation said, by simulated time. Fails if any simulation does.
//!
//! Each seed runs in a process of its own, so it inherits no state from another seed, and its
//! memory is freed when it ends.

#![allow(clippy::print_stdout, reason = "a report on the terminal")]

use std::{
    env, fmt, io,
    ops::Range,
    panic,
    process::{self, Command, ExitCode, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
};

use clap::Parser;
use hanse_core::mutation::Mutation;
use hanse_sim::{
    scene::elapsed,
    simulation::{self, Report},
};
use tracing_subscriber::{
    EnvFilter,
    fmt::{format::Writer, time::FormatTime},
};

/// Simulates federations: real operators on simulated machines, disks and networks. A seed decides
/// everything.
#[derive(Parser)]
#[command(name = "hanse-sim")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
struct Arguments {
    /// The seeds to run, for example 0..10000; the last is not run.
    #[arg(long, value_parser = seeds, default_value = "0..100", conflicts_with = "seed")]
    seeds: Range<u64>,
    /// The one seed to run.
    #[arg(long)]
    seed: Option<u64>,
    /// How many run at once.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: u16,
    /// One owner lies as a member, a voter and the leader, until the others expel it.
    #[arg(long)]
    hostile: bool,
    /// Workloads have volumes that their standbys copy.
    #[arg(long, conflicts_with = "hostile")]
    data: bool,
    /// One member is slow or dead, and no other member may lose its lease.
    #[arg(long, conflicts_with_all = ["hostile", "data"])]
    gray: bool,
    /// The leader lies about the revisions of a staged rollout.
    #[arg(long, conflicts_with_all = ["hostile", "data", "gray"])]
    rollout: bool,
    /// Workloads are databases whose commits wait for a follower.
    #[arg(long, conflicts_with_all = ["hostile", "data", "gray", "rollout"])]
    quorum: bool,
    /// The leader's clock is a year ahead, and no attestation may expire.
    #[arg(long, conflicts_with_all = ["hostile", "data", "gray", "rollout", "quorum"])]
    clock: bool,
    /// A primary outlasts its lease by patience, pins and promises.
    #[arg(long, conflicts_with_all = ["hostile", "data", "gray", "rollout", "quorum", "clock"])]
    patience: bool,
    /// A fenced primary runs on while its operators are away.
    #[arg(long, conflicts_with_all = ["hostile", "data", "gray", "rollout", "quorum", "clock", "patience"])]
    fences: bool,
    /// Leaves out a rule of the fences or the gateways, to see that it is needed.
    #[arg(long, requires = "fences")]
    flaw: Option<hanse_sim::fences::Flaw>,
    /// Ends with the first that fails.
    #[arg(long)]
    first: bool,
    /// Switches on a fault in the code, to see that it is found: a name of
    /// `hanse_core::mutation::Mutation`.
    #[arg(long, value_parser = mutation)]
    mutation: Option<Mutation>,
    /// Shows what is said, by simulated time; `RUST_LOG` chooses otherwise.
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Runs this seed in this process, and prints its report as JSON, or its failure.
    #[arg(long, hide = true)]
    child: Option<u64>,
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let wrong = || format!("'{text}' is not FIRST..END, such as 0..100");
    let (first, end) = text.split_once("..").ok_or_else(wrong)?;
    let number = |text: &str| text.parse().map_err(|_| wrong());
    Ok(number(first)?..number(end)?)
}

fn mutation(text: &str) -> Result<Mutation, String> {
    let all = [
        &Mutation::ALL[..],
        &Mutation::OF_TRUST,
        &Mutation::OF_HOSTING,
        &Mutation::OF_SLOWNESS,
        &Mutation::OF_ROLLOUTS,
        &Mutation::OF_QUORUMS,
        &Mutation::OF_TENURES,
    ]
    .concat();
    let known: Vec<_> = all.iter().map(|known| format!("{known:?}")).collect();
    let at = known.iter().position(|known| known == text);
    at.map(|at| all[at])
        .ok_or_else(|| format!("'{text}' is none of {}", known.join(", ")))
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(seed) = arguments.child {
        return run_here(&arguments, seed);
    }
    let seeds = arguments
        .seed
        .map_or(arguments.seeds, |seed| seed..seed.saturating_add(1));
    let counted = Mutex::new(Counted::default());
    let next = AtomicU64::new(seeds.start);
    thread::scope(|scope| {
        for _ in 0..arguments.jobs {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    let is_over = || counted.lock().is_ok_and(|it| it.failed > 0);
                    if seed >= seeds.end || arguments.first && is_over() {
                        return;
                    }
                    let result = run_in_child(seed);
                    if let Ok(mut counted) = counted.lock() {
                        counted.count(result);
                    }
                }
            });
        }
    });
    let Ok(counted) = counted.into_inner() else {
        return ExitCode::FAILURE;
    };
    println!("{counted}");
    if counted.failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn run_in_child(seed: u64) -> Result<Report, String> {
    let unstarted = |error| format!("seed {seed}: its process did not start: {error}");
    let output = Command::new(env::current_exe().map_err(unstarted)?)
        .args(env::args_os().skip(1))
        .arg(format!("--child={seed}"))
        .stderr(Stdio::inherit())
        .output()
        .map_err(unstarted)?;
    match String::from_utf8_lossy(&output.stdout).trim_end() {
        "" => Err(format!("seed {seed}: it ended with {}", output.status)),
        said => serde_json::from_str(said).map_err(|_| said.to_owned()),
    }
}

fn run_here(arguments: &Arguments, seed: u64) -> ExitCode {
    if arguments.trace {
        show_what_is_said();
    }
    // A panic in one of many runtimes would end the process without naming the seed.
    panic::set_hook(Box::new(move |panic| {
        println!("seed {seed}: {panic}");
        process::exit(1);
    }));
    let run = if arguments.hostile {
        simulation::run_hostile
    } else if arguments.data {
        simulation::run_with_data
    } else if arguments.gray {
        simulation::run_gray
    } else if arguments.clock {
        simulation::run_wrong_clock
    } else if arguments.rollout {
        simulation::run_rollout
    } else if arguments.patience {
        simulation::run_with_patience
    } else if arguments.quorum {
        simulation::run_with_quorum
    } else {
        simulation::run
    };
    let run = || {
        if arguments.fences {
            simulation::run_with_fences(seed, arguments.mutation, arguments.flaw)
        } else {
            run(seed, arguments.mutation)
        }
    };
    // Each thread seeds its hash maps once, and the logger has already done that in this thread.
    match thread::scope(|scope| scope.spawn(run).join()) {
        Ok(Ok(report)) => println!("{}", serde_json::json!(report)),
        Ok(Err(failure)) => println!("{failure}"),
        Err(_) => return ExitCode::FAILURE,
    }
    ExitCode::SUCCESS
}

/// The results of all simulations.
#[derive(Default)]
struct Counted {
    passed: u64,
    failed: u64,
    hours: f64,
    asked: usize,
    faults: usize,
    promotions: usize,
    lies: usize,
    /// The sum of their traces, which does not depend on the order in which they ended.
    trace: u64,
}

impl Counted {
    fn count(&mut self, result: Result<Report, String>) {
        match result {
            Err(failure) => {
                self.failed += 1;
                println!("{failure}");
            }
            Ok(report) => {
                self.passed += 1;
                self.hours += report.simulated.as_secs_f64() / 3_600.0;
                self.asked += report.asked;
                self.faults += report.faults;
                self.promotions += report.promotions;
                self.lies += report.lies;
                self.trace = self.trace.wrapping_add(report.trace);
            }
        }
        let done = self.passed + self.failed;
        if done.is_multiple_of(1_000) {
            println!("{done} done, {} failed", self.failed);
        }
    }
}

impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            passed,
            failed,
            hours,
            asked,
            faults,
            promotions,
            lies,
            trace,
        } = self;
        if *promotions > 0 {
            write!(f, "{promotions} promotions; ")?;
        }
        if *lies > 0 {
            write!(f, "{lies} lies; ")?;
        }
        write!(
            f,
            "{passed} passed, {failed} failed; {hours:.1} simulated hours, {faults} faults, {asked} commands of clients; trace {trace:016x}"
        )
    }
}

fn show_what_is_said() {
    let chosen = EnvFilter::try_from_default_env();
    let usual = || EnvFilter::new("warn,hanse_operator=info,hanse_sim=info,openraft=error");
    tracing_subscriber::fmt()
        .with_env_filter(chosen.unwrap_or_else(|_| usual()))
        .with_timer(SimulatedTime)
        .with_ansi(false)
        .with_writer(io::stderr)
        .init();
}

/// Shows the simulated time.
struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        write!(writer, "{:>9.3}", elapsed().as_secs_f64())
    }
}

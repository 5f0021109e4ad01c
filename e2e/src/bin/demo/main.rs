//! A federation of three clusters on this machine. It runs a workload, the leader's cluster is
//! killed, and it recovers.
//!
//! `story` runs the steps and measures them, `stage` reads the state of the clusters, `event` is
//! what `story` reports, and `screen` shows state and events. `story` and `screen` do not import
//! each other:
//!
//! ```text
//!         main
//!        /    \
//!    story    screen
//!     |  \    /  |
//!     |   \  /   |
//!   stage   event
//! ```

mod client;
mod event;
mod screen;
mod stage;
mod story;

use std::{io::IsTerminal, process::ExitCode, sync::Arc};

use anyhow::Result;
use clap::Parser;
use hanse_e2e::{Fleet, Links, workspace};
use tokio::signal;

use self::{
    event::{Event, Events},
    screen::{Look, Screen},
    stage::Stage,
};

/// Name of the fleet, and of its directory.
const FLEET: &str = "demo";

/// Three clusters of three owners form a federation and run a workload. The leader's cluster is
/// killed, and the other clusters run its replicas. Then it is started again and rejoins.
#[derive(Debug, Parser)]
#[command(name = "cargo demo", bin_name = "cargo demo")]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct Arguments {
    /// Print one JSON object per line; the last one is the summary.
    #[arg(long)]
    json: bool,
    /// Print a line for each change of a lease, a placement and a Deployment, in place of the table
    /// that a terminal gets.
    #[arg(long, conflicts_with = "json")]
    verbose: bool,
    /// Leave everything running at the end, print the kubeconfigs, and link kubectl and the plugin
    /// into target/demo.
    #[arg(long, conflicts_with = "stop")]
    keep: bool,
    /// Open the dashboard before the leader is killed, and keep everything running until Ctrl-C.
    #[arg(long, conflicts_with = "stop")]
    dashboard: bool,
    /// End what an earlier run with --keep has left running, and do nothing else.
    #[arg(long)]
    stop: bool,
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments).await {
        Ok(code) => code,
        Err(error) => {
            screen::complain(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: &Arguments) -> Result<ExitCode> {
    let ended = workspace::end_kept(FLEET)?;
    let look = Look::chosen(
        arguments.json,
        arguments.verbose,
        std::io::stdout().is_terminal(),
    );
    let stage = Arc::new(Stage::default());
    let (events, inbox) = Events::channel();
    let screen = Screen::open(look, Arc::clone(&stage), inbox);
    if ended > 0 {
        events.say(&format!(
            "ended {ended} processes that an earlier demo had left running"
        ));
    }
    if arguments.stop {
        drop(events);
        screen.close().await?;
        return Ok(ExitCode::SUCCESS);
    }

    events.say(
        "starting three clusters: etcd, API server, controllers, scheduler and three nodes each",
    );
    let mut plans = story::plans();
    let client = client::Client::new(&mut plans).await?;
    let mut fleet = tokio::select! {
        fleet = Fleet::start(FLEET, plans, Links::Direct) => fleet?,
        _ = signal::ctrl_c() => return Ok(interrupted()),
    };
    events.send(Event::Started);
    let measured = tokio::select! {
        summary = story::run(&mut fleet, &client, &stage, &events, arguments.dashboard) => summary,
        _ = signal::ctrl_c() => {
            fleet.end().await?;
            drop(events);
            screen.close().await?;
            return Ok(interrupted());
        }
    };
    let (summary, dashboard) = measured?;
    if dashboard.is_some() {
        events.say("the dashboard stays open: press Ctrl-C to end");
        signal::ctrl_c().await?;
    }
    if arguments.keep {
        fleet.link_programs(&workspace::target_dir().join(FLEET))?;
        events.send(Event::Kept(kubeconfigs(&fleet)?));
        fleet.leave_running()?;
    } else {
        fleet.end().await?;
    }
    events.send(Event::Summary(summary));
    drop(events);
    screen.close().await?;
    Ok(ExitCode::SUCCESS)
}

/// The name of each member and its kubeconfig.
fn kubeconfigs(fleet: &Fleet) -> Result<Vec<(String, String)>> {
    fleet
        .members()
        .map(|member| {
            let path = fleet.kubeconfig(member)?;
            Ok((member.to_owned(), path.display().to_string()))
        })
        .collect()
}

/// The exit code by convention after SIGINT: 128 + 2.
fn interrupted() -> ExitCode {
    ExitCode::from(130)
}

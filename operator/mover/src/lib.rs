//! Copies volumes from a primary cluster to its followers.
//!
//! A follower dials the primary, and both prove that they know the secret, which also keys the
//! connection. The primary then backs its volumes up into the follower's restic repository. The
//! follower validates the complete copy and restores it into its own volumes.
//!
//! Each volume carries a marker with its position in the history of the data. A primary serves only
//! volumes whose markers show that they were not replaced. A follower overwrites a volume only with
//! a copy that descends from the volume's position.
//!
//! If the volumes are on several nodes, each cluster has several movers, called siblings, which
//! copy the volumes together.
//!
//! `restic --repo STORE/repository restore latest` reads a follower's store with the password
//! `hanse`.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the mover blocks on files in threads of its own and never runs in the simulator"
)]

mod backup;
mod base;
mod files;
mod follower;
pub mod listen;
mod primary;
mod schedule;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod wire;

use std::{
    env,
    net::{Ipv6Addr, TcpListener},
    sync::{Arc, mpsc},
    thread,
};

use anyhow::{Context, Result};
use parking_lot::Mutex;

pub use crate::{
    base::{
        arguments::{Arguments, Paths, Role},
        problem::Cause,
    },
    follower::{Follower, loan::borrow_copy, rewind::save_database},
    primary::{
        Primary,
        pause::{Pausable, obey_pauses},
        snapshot::{SnapshotAnswer, SnapshotOrder, reader::read_snapshot},
    },
    store::state::Received,
};
use crate::{
    base::{problem, role},
    follower::{loan::Lender, rewind::Rewind, siblings::Siblings},
    primary::source,
    status::{Age, Status},
};

/// Runs the mover. It blocks, and returns only if it cannot start.
///
/// It handles no signals. The caller may exit the process at any moment: the next start finishes an
/// interrupted restore.
pub fn run(mut arguments: Arguments) -> Result<()> {
    let mut _follows = None;
    if arguments.role == Role::Idle {
        let paths = arguments.paths.clone();
        let assignment = role::Assignment::read(&paths);
        arguments.role = assignment.role.unwrap_or(Role::Idle);
        if arguments.role == Role::Follower {
            _follows = Some(role::lock_as_follower(&paths.store)?);
        }
        thread::Builder::new().spawn(move || role::await_change(&paths, assignment))?;
    }
    let address = arguments.status_listen;
    let listener = TcpListener::bind(listen::available(address))
        .with_context(|| format!("cannot listen on {address}"))?;
    let siblings = siblings(&arguments.paths)?;
    run_with(arguments, listener, siblings.as_ref())
}

/// Starts the listener for this mover's siblings. Returns `None` for a workload of an earlier
/// edition of the specification, which has only one mover.
fn siblings(paths: &Paths) -> Result<Option<Arc<Siblings>>> {
    let Ok(own) = env::var("HANSE_MOVER_SET") else {
        return Ok(None);
    };
    let port = own
        .rsplit_once(':')
        .and_then(|(_, port)| port.parse::<u16>().ok());
    let port = port.context("HANSE_MOVER_SET must be HOST:PORT")?;
    let listener = TcpListener::bind(listen::available((Ipv6Addr::UNSPECIFIED, port).into()))
        .with_context(|| format!("cannot listen on port {port}"))?;
    let is_shared = env::var_os("HANSE_MOVER_SHARED").is_some();
    Siblings::start(own, is_shared, paths.clone(), listener).map(Some)
}

/// Blocks until a primary serves exactly the volumes that are mounted here. This function runs
/// before the application's containers, so that the application never starts on a replaced volume.
pub fn await_volumes(paths: &Paths) {
    let mut logged = String::new();
    while let Err(error) = source::check_served(paths) {
        let problem = problem::message(&error);
        if problem != logged {
            tracing::warn!(problem, "the application waits");
            logged = problem;
        }
        thread::sleep(role::LOOK_EVERY);
    }
}

fn run_with(
    arguments: Arguments,
    status_listener: TcpListener,
    siblings: Option<&Arc<Siblings>>,
) -> Result<()> {
    let status = Arc::new(Mutex::new(Status::default()));
    match arguments.role {
        Role::Follower => {
            let source = arguments.source.context("a follower needs --source")?;
            let (secret_file, probed) = (arguments.paths.secret_file.clone(), status.clone());
            let follower = Follower::open(arguments.paths.clone(), &source)?;
            let (trigger, requests) = mpsc::sync_channel(1);
            *status.lock() = Status {
                ready: true,
                age: follower.as_of().map(Age::since),
                trigger: Some(trigger),
                lender: Some(Lender::new(
                    follower.pin.clone(),
                    arguments.paths,
                    arguments.listen,
                )),
                ..Status::default()
            };
            status::start(status_listener, status.clone())?;
            thread::Builder::new()
                .spawn(move || schedule::probe(&source, &secret_file, &probed))?;
            schedule::follow(
                follower,
                siblings.map(Arc::as_ref),
                arguments.interval,
                &requests,
                &status,
            )
        }
        Role::Primary => {
            status.lock().snapshots = env::var_os("HANSE_MOVER_SNAPSHOTS").map(|_| Arc::default());
            status::start(status_listener, status.clone())?;
            let rewind = env::var("HANSE_MOVER_REWIND").ok();
            let rewind = rewind.as_deref().and_then(Rewind::parse);
            schedule::serve(
                &arguments.paths,
                arguments.listen,
                rewind,
                siblings,
                &status,
            )
        }
        Role::Idle => {
            status.lock().ready = true;
            status::start(status_listener, status)?;
        }
    }
    loop {
        thread::park();
    }
}

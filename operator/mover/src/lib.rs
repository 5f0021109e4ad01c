//! Copies volumes from a primary cluster to its followers.
//!
//! A follower dials the primary, and both prove that they know the secret, which also keys the connection. The primary then backs its
//! volumes up into the follower's restic repository. The follower validates the complete copy and restores it into its own volumes.
//!
//! Each volume carries a marker with its position in the history of the data. A primary serves only the volumes that it left, and a
//! follower overwrites only volumes whose position the copy continues.
//!
//! `restic --repo STORE/repository restore latest` reads a follower's store with the password `hanse`.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the mover blocks on files in threads of its own and never runs in the simulator"
)]

mod apply;
mod arguments;
mod attributes;
mod backend;
mod cipher;
mod content;
mod disk;
mod fingerprints;
mod follower;
mod gaps;
mod handshake;
mod identity;
mod link;
pub mod listen;
mod local;
mod mode;
mod moment;
mod net;
mod older;
mod orders;
mod overwrite;
mod pause;
mod primary;
mod problem;
mod protocol;
mod reader;
mod remote;
mod restore;
mod reuse;
mod rewind;
mod scan;
mod schedule;
mod snapshot;
mod source;
mod state;
mod status;
mod store;
mod survey;
#[cfg(test)]
mod tests;
mod transfer;
mod tree;
mod upkeep;
mod validation;
mod volume;
mod xattrs;

use std::{
    env,
    net::TcpListener,
    sync::{Arc, mpsc},
    thread,
};

use anyhow::{Context, Result};
use parking_lot::Mutex;

pub use crate::{
    arguments::{Arguments, Paths, Role},
    follower::Follower,
    pause::{Pausable, obey_pauses},
    primary::Primary,
    problem::Cause,
    rewind::save_database,
    snapshot::{SnapshotAnswer, SnapshotOrder, reader::read_snapshot},
    state::Received,
};
use crate::{
    rewind::Rewind,
    status::{Age, Status},
};

/// Runs the mover. It blocks, and returns only if it cannot start.
///
/// It handles no signals. The caller may exit the process at any moment: the next start finishes an interrupted restore.
pub fn run(arguments: Arguments) -> Result<()> {
    let address = arguments.status_listen;
    let listener = TcpListener::bind(listen::available(address))
        .with_context(|| format!("cannot listen on {address}"))?;
    run_with(arguments, listener)
}

/// Blocks until a primary serves the very volumes that are mounted here. It runs before the application's containers, so that the
/// application never starts on a replaced volume.
pub fn await_volumes(paths: &Paths) {
    let mut logged = String::new();
    while let Err(error) = source::check_served(paths) {
        let problem = problem::message(&error);
        if problem != logged {
            tracing::warn!(problem, "the application waits");
            logged = problem;
        }
        thread::sleep(schedule::CHECK_EVERY);
    }
}

fn run_with(arguments: Arguments, status_listener: TcpListener) -> Result<()> {
    let status = Arc::new(Mutex::new(Status::default()));
    match arguments.role {
        Role::Follower => {
            let source = arguments.source.context("a follower needs --source")?;
            let (secret_file, probed) = (arguments.paths.secret_file.clone(), status.clone());
            let follower = Follower::open(arguments.paths, &source)?;
            let (trigger, requests) = mpsc::sync_channel(1);
            *status.lock() = Status {
                ready: true,
                age: follower.as_of().map(Age::since),
                trigger: Some(trigger),
                ..Status::default()
            };
            status::start(status_listener, status.clone())?;
            thread::Builder::new()
                .spawn(move || schedule::probe(&source, &secret_file, &probed))?;
            schedule::follow(follower, arguments.interval, &requests, &status)
        }
        Role::Primary => {
            status.lock().snapshots = env::var_os("HANSE_MOVER_SNAPSHOTS").map(|_| Arc::default());
            status::start(status_listener, status.clone())?;
            let rewind = env::var("HANSE_MOVER_REWIND").ok();
            let rewind = rewind.as_deref().and_then(Rewind::parse);
            schedule::serve(&arguments.paths, arguments.listen, rewind, &status)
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

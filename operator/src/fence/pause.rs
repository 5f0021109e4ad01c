//! Stops the processes of the pod while the mover reads their files (`data.consistency: Paused`).

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a fence never runs in the simulator, and a pause must not wait for the runtime"
)]

use std::{
    collections::BTreeSet,
    env, fs, io,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use hanse_mover::Pausable;
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process},
};

use super::others;

/// The time between two looks at a process that was told to stop. A thread stops once its system call has ended.
const LOOK_EVERY: Duration = Duration::from_micros(500);

/// Obeys the mover in a thread, if the host has mounted the mover's store for that.
pub(super) fn start() -> io::Result<()> {
    let Some(store) = env::var_os("HANSE_FENCE_STORE").map(PathBuf::from) else {
        return Ok(());
    };
    let obey = move || hanse_mover::obey_pauses(&store, &Processes);
    thread::Builder::new().spawn(obey).map(drop)
}

/// The processes of the pod that this fence may signal. The processes of another user have a fence of their own.
struct Processes;

impl Pausable for Processes {
    /// Parents stop first, because a parent in `vfork` cannot stop while its child is stopped. A process may have forked meanwhile, so the
    /// list is read until it has no new process.
    fn stop(&self, deadline: Instant) -> bool {
        let mut seen = BTreeSet::new();
        loop {
            let Ok(mut processes) = others() else {
                return false;
            };
            processes.retain(|process| seen.insert(process.as_raw_nonzero()));
            if processes.is_empty() {
                return true;
            }
            processes.sort_by_key(|process| process.as_raw_nonzero());
            if !processes.iter().all(|process| stop(*process, deadline)) {
                return false;
            }
        }
    }

    fn resume(&self) {
        for process in others().unwrap_or_default() {
            _ = kill_process(process, Signal::CONT);
        }
    }
}

fn stop(process: Pid, deadline: Instant) -> bool {
    loop {
        match kill_process(process, Signal::STOP) {
            Err(Errno::SRCH | Errno::PERM) => return true,
            Ok(()) if is_stopped(process) => return true,
            _ if Instant::now() >= deadline => return false,
            _ => thread::sleep(LOOK_EVERY),
        }
    }
}

/// Whether each thread of a process has stopped or ended.
fn is_stopped(process: Pid) -> bool {
    let threads = fs::read_dir(format!("/proc/{}/task", process.as_raw_nonzero()));
    threads.into_iter().flatten().flatten().all(|thread| {
        let stat = fs::read(thread.path().join("stat")).unwrap_or_default();
        let stat = String::from_utf8_lossy(&stat);
        // The state follows the name of the program, which is in parentheses and may have any character.
        let state = stat.rsplit_once(") ").map(|(_, fields)| fields);
        state.is_none_or(|state| state.starts_with(['T', 't', 'Z', 'X']))
    })
}

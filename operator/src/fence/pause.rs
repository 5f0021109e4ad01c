//! Stops the processes of the pod while the mover reads their files (`data.consistency: Paused`),
//! and while the pod has no pass.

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
use parking_lot::Mutex;
use rustix::{
    io::Errno,
    process::{Pid, Signal, kill_process, test_kill_process},
};
use tracing::info;

use super::others;

/// The time between two looks at a process that was told to stop. A thread stops once its system
/// call has ended.
const LOOK_EVERY: Duration = Duration::from_micros(500);

/// The causes for which the processes are stopped. They go on only when both have ended.
struct Causes {
    is_paused: bool,
    is_frozen: bool,
}

/// An earlier fence of this pod may have frozen it, so nothing goes on before the first pass.
static CAUSES: Mutex<Causes> = Mutex::new(Causes {
    is_paused: false,
    is_frozen: true,
});

/// Stops all processes. The caller repeats that, for the processes that have started since. Returns
/// the processes that stand still, from the second call on.
pub(super) fn freeze() -> Vec<Pid> {
    let mut causes = CAUSES.lock();
    let mut stopped = others().unwrap_or_default();
    stopped.retain(|process| causes.is_frozen && is_stopped(*process) && exists(*process));
    signal_all(Signal::STOP);
    if !std::mem::replace(&mut causes.is_frozen, true) {
        info!("pod is fenced: its processes are frozen until the next pass");
    }
    stopped
}

pub(super) fn exists(process: Pid) -> bool {
    test_kill_process(process) != Err(Errno::SRCH)
}

pub(super) fn thaw() {
    let mut causes = CAUSES.lock();
    if std::mem::take(&mut causes.is_frozen) && !causes.is_paused {
        signal_all(Signal::CONT);
        info!("the pod has a pass");
    }
}

fn signal_all(signal: Signal) {
    for process in others().unwrap_or_default() {
        _ = kill_process(process, signal);
    }
}

/// Obeys the mover in a thread, if the host has mounted the mover's store for that.
pub(super) fn start() -> io::Result<()> {
    let Some(store) = env::var_os("HANSE_FENCE_STORE").map(PathBuf::from) else {
        return Ok(());
    };
    let obey = move || hanse_mover::obey_pauses(&store, &Processes);
    thread::Builder::new().spawn(obey).map(drop)
}

/// The processes of the pod that this fence may signal. The processes of another user have a fence
/// of their own.
struct Processes;

impl Pausable for Processes {
    /// Parents stop first, because a parent in `vfork` cannot stop while its child is stopped. A
    /// process may have forked meanwhile, so the list is read until it has no new process.
    fn stop(&self, deadline: Instant) -> bool {
        CAUSES.lock().is_paused = true;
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
        let mut causes = CAUSES.lock();
        causes.is_paused = false;
        if !causes.is_frozen {
            signal_all(Signal::CONT);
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
        // The state follows the name of the program, which is in parentheses and may have any
        // character.
        let state = stat.rsplit_once(") ").map(|(_, fields)| fields);
        state.is_none_or(|state| state.starts_with(['T', 't', 'Z', 'X']))
    })
}

//! The role of a mover that keeps its pod. A new pod could get another node, and would have to attach its disks again.

use std::{
    env,
    fs::{self, File},
    io,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{self, Command},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, ensure};

use crate::{Paths, Role, disk, orders};

/// A failover waits for this look.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The file in the store that a follower keeps locked.
const FOLLOWS: &str = "follows";

/// The orders that hold for the whole life of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) role: Option<Role>,
    /// The epoch of a `resync`. A copy that began under this order must not be restored after the order's end.
    discard: Option<u64>,
}

impl Assignment {
    pub(crate) fn read(paths: &Paths) -> Self {
        Self {
            role: orders::role(paths),
            discard: orders::unused_discard(paths, None),
        }
    }

    /// Whether the Secret has other orders now. A Secret without a role cannot be read, and changes nothing.
    pub(crate) fn is_outdated(self, paths: &Paths) -> bool {
        let ordered = Self::read(paths);
        ordered.role.is_some() && ordered != self
    }
}

/// Starts this program anew once the Secret has another assignment. The next start finishes an interrupted restore.
pub(crate) fn await_change(paths: &Paths, assignment: Assignment) -> ! {
    while !assignment.is_outdated(paths) {
        thread::sleep(LOOK_EVERY);
    }
    tracing::info!("the role or the order to resync has changed");
    let error = Command::new("/proc/self/exe")
        .args(env::args_os().skip(1))
        .exec();
    tracing::error!(%error, "cannot start anew, so the kubelet has to");
    process::exit(1)
}

/// Keeps the application's pods waiting as long as the returned file is open, because a follower may overwrite the volumes.
pub(crate) fn lock_as_follower(store: &Path) -> Result<File> {
    let lock = || {
        disk::create_directory(store)?;
        let file = File::create(store.join(FOLLOWS))?;
        file.lock()?;
        io::Result::Ok(file)
    };
    lock().context("a mover needs a store whose file system has locks")
}

/// Fails while a mover with this store is a follower.
pub(crate) fn check_no_follower(store: &Path) -> Result<()> {
    let locked = File::open(store.join(FOLLOWS)).map(|file| file.try_lock_shared());
    ensure!(
        !matches!(locked, Ok(Err(fs::TryLockError::WouldBlock))),
        "the mover still follows"
    );
    Ok(())
}

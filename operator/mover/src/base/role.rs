//! Changes a mover's role without replacing its pod. A new pod could be scheduled to another node,
//! and would have to attach its disks again.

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

use crate::{
    Paths, Role,
    base::{disk, orders},
};

/// The interval at which the mover polls its Secret for a new role, and a guard polls the store. This
/// delay adds to a failover.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The file in the store that a follower keeps locked.
const FOLLOWS: &str = "follows";

/// The orders in the Secret that are fixed for the lifetime of a process. A change restarts the
/// process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) role: Option<Role>,
    /// The epoch of a `resync`. A copy that began under this order must not be restored after the
    /// order's end.
    discard: Option<u64>,
}

impl Assignment {
    pub(crate) fn read(paths: &Paths) -> Self {
        Self {
            role: orders::role(paths),
            discard: orders::unused_discard(paths, None),
        }
    }

    /// Whether the orders in the Secret have changed. A Secret without a role counts as unreadable,
    /// and so as unchanged.
    pub(crate) fn is_outdated(self, paths: &Paths) -> bool {
        let ordered = Self::read(paths);
        ordered.role.is_some() && ordered != self
    }
}

/// Re-executes this program once the assignment in the Secret changes. The new process finishes an
/// interrupted restore.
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

/// Keeps the application's pods waiting as long as the returned file is open, because a follower
/// may overwrite the volumes.
pub(crate) fn lock_as_follower(store: &Path) -> Result<File> {
    let lock = || {
        disk::create_directory(store)?;
        let file = File::create(store.join(FOLLOWS))?;
        file.lock()?;
        io::Result::Ok(file)
    };
    lock().context("a mover needs a store whose file system has locks")
}

/// Fails while a mover that uses this store runs as a follower.
pub(crate) fn check_no_follower(store: &Path) -> Result<()> {
    let locked = File::open(store.join(FOLLOWS)).map(|file| file.try_lock_shared());
    ensure!(
        !matches!(locked, Ok(Err(fs::TryLockError::WouldBlock))),
        "the mover still follows"
    );
    Ok(())
}

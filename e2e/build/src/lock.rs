//! Locks between processes: tests run in several processes and share builds, ports and the
//! machine's two cores.

use std::{
    fs::{self, File},
    io,
    path::Path,
    time::Duration,
};

use tokio::time::{Instant, interval};

/// Longer than the longest work under a lock: the first build of the control plane on a slow
/// machine.
const PATIENCE: Duration = Duration::from_hours(1);

/// The time between two attempts to take a lock.
const RETRY: Duration = Duration::from_millis(50);

/// A lock on a file. The kernel releases it when this is dropped or when the process ends, for
/// whatever reason.
#[derive(Debug)]
pub struct FileLock {
    _file: File,
}

impl FileLock {
    /// Waits for the lock on `path`.
    pub async fn acquire(path: &Path) -> io::Result<Self> {
        Self::acquire_any(std::slice::from_ref(&path)).await
    }

    /// Waits for the lock on whichever of `paths` is free first: a semaphore with as many permits
    /// as paths.
    pub async fn acquire_any(paths: &[&Path]) -> io::Result<Self> {
        let mut files = paths
            .iter()
            .map(|path| open(path))
            .collect::<io::Result<Vec<_>>>()?;
        let deadline = Instant::now() + PATIENCE;
        let mut attempts = interval(RETRY);
        while attempts.tick().await < deadline {
            if let Some(free) = files.iter().position(|file| file.try_lock().is_ok()) {
                let file = files.swap_remove(free);
                return Ok(Self { _file: file });
            }
        }
        let message = format!("other processes have held {paths:?} for {PATIENCE:?}");
        Err(io::Error::new(io::ErrorKind::TimedOut, message))
    }
}

fn open(path: &Path) -> io::Result<File> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    File::options()
        .create(true)
        .truncate(false)
        .read(true)
        .write(true)
        .open(path)
}

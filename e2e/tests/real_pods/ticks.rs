//! When each copy of a workload really ran, from the times that its containers print. The status of
//! a pod lags by seconds.

use std::{
    collections::BTreeMap,
    fs::File,
    io::Read,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Context, Result};
use hanse_e2e::{SOON, await_condition, real::RealFleet, workspace};
use tokio_util::task::AbortOnDropHandle;

/// The kubelet keeps a log for at least a second.
const SCAN_EVERY: Duration = Duration::from_millis(200);

/// The log of one start of a container. It stays open, because the kubelet deletes it.
struct Log {
    member: String,
    path: PathBuf,
    file: File,
    text: String,
}

/// By inode: after a boot the kubelet may use a path again.
type Logs = BTreeMap<u64, Log>;

/// The first and the last time in a log, since 1970.
struct Run {
    member: String,
    first: Duration,
    last: Duration,
}

pub(super) struct Ticks {
    logs: Arc<Mutex<Logs>>,
    _scanning: AbortOnDropHandle<()>,
}

impl Ticks {
    pub(super) fn follow(fleet: &RealFleet) -> Self {
        let directories: Vec<_> = fleet
            .machines
            .iter()
            .map(|it| (it.name().to_owned(), it.pod_logs()))
            .collect();
        let logs = Arc::default();
        let found = Arc::clone(&logs);
        let scanning = tokio::spawn(async move {
            let mut scans = tokio::time::interval(SCAN_EVERY);
            loop {
                scans.tick().await;
                for (member, directory) in &directories {
                    // It fails if a file is deleted during the scan. The next scan finds the
                    // others.
                    let _ = open_new_logs(&mut lock(&found), member, directory);
                }
            }
        });
        Self {
            logs,
            _scanning: AbortOnDropHandle::new(scanning),
        }
    }

    /// Waits until the workload runs in one of these members, and returns that member.
    pub(super) async fn await_running(&self, workload: &str, members: &[&str]) -> Result<String> {
        let since = UNIX_EPOCH.elapsed()?;
        let run = await_condition(
            format!("{workload} runs in one of {members:?}"),
            SOON,
            async || {
                let mut runs = self.runs(workload).into_iter();
                runs.find(|run| run.last > since && members.contains(&run.member.as_str()))
                    .context("it prints nothing there")
            },
        );
        Ok(run.await?.member)
    }

    /// The longest time for which the workload ran in two members; `None` if it never did, not even
    /// for one tick.
    pub(super) fn overlap(&self, workload: &str) -> Option<Duration> {
        let runs = self.runs(workload);
        let mut longest = None;
        for one in &runs {
            for other in runs.iter().filter(|other| other.member != one.member) {
                longest = longest.max(
                    one.last
                        .min(other.last)
                        .checked_sub(one.first.max(other.first)),
                );
            }
        }
        longest
    }

    fn runs(&self, workload: &str) -> Vec<Run> {
        let pod = format!("_{workload}-");
        lock(&self.logs)
            .values_mut()
            .filter(|log| log.path.to_string_lossy().contains(&pod))
            .filter_map(Log::run)
            .collect()
    }
}

impl Log {
    fn run(&mut self) -> Option<Run> {
        self.file.read_to_string(&mut self.text).ok()?;
        let mut times = self
            .text
            .split_inclusive('\n')
            .filter_map(|line| {
                line.strip_suffix('\n')?
                    .split_once(" stdout F ")?
                    .1
                    .parse()
                    .ok()
            })
            .map(Duration::from_millis);
        let first = times.next()?;
        Some(Run {
            member: self.member.clone(),
            first,
            last: times.next_back().unwrap_or(first),
        })
    }
}

fn open_new_logs(logs: &mut Logs, member: &str, directory: &Path) -> Result<()> {
    for path in workspace::files_below(directory)? {
        let file = File::open(&path)?;
        logs.entry(file.metadata()?.ino()).or_insert_with(|| Log {
            member: member.to_owned(),
            path,
            file,
            text: String::new(),
        });
    }
    Ok(())
}

fn lock(logs: &Mutex<Logs>) -> MutexGuard<'_, Logs> {
    logs.lock().unwrap_or_else(PoisonError::into_inner)
}

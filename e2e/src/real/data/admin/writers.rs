//! Watches the logs of all pods, to find a `Single` that runs in two clusters. The application logs
//! a line each second.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

use anyhow::{Result, bail};
use tokio::time::interval;
use tokio_util::task::AbortOnDropHandle;

use super::release::Release;
use crate::real::RealFleet;

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The times of the first and the last line of one container that this watch has seen.
struct Life {
    member: String,
    first: SystemTime,
    last: SystemTime,
}

/// The lives by the name of their release, and by their log file.
type Lives = BTreeMap<String, BTreeMap<PathBuf, Life>>;

pub(super) struct Writers {
    lives: Arc<Mutex<Lives>>,
    _task: AbortOnDropHandle<()>,
}

impl Writers {
    pub(super) fn watch(fleet: &RealFleet) -> Self {
        let machines = fleet.machines.iter();
        let logs: Vec<_> = machines
            .map(|machine| (machine.name().to_owned(), machine.pod_logs()))
            .collect();
        let lives = Arc::<Mutex<Lives>>::default();
        let shared = lives.clone();
        let task = tokio::spawn(async move {
            let mut looks = interval(LOOK_EVERY);
            loop {
                looks.tick().await;
                for (member, directory) in &logs {
                    let mut lives = shared.lock().unwrap_or_else(PoisonError::into_inner);
                    look(&mut lives, member, directory);
                }
            }
        });
        Self {
            lives,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// Fails if the release has run in two clusters at once since the last call.
    pub(super) fn take_overlap(&self, release: &Release) -> Result<()> {
        let mut all = self.lives.lock().unwrap_or_else(PoisonError::into_inner);
        let lives = all.remove(&release.name).unwrap_or_default();
        if !release.shape.has_data() || release.may_overlap {
            return Ok(());
        }
        for (log, one) in &lives {
            let overlaps = |other: &&Life| {
                other.member != one.member && other.first < one.last && one.first < other.last
            };
            if let Some(other) = lives.values().find(overlaps) {
                bail!(
                    "Service: {} ran beside a pod in {}",
                    log.display(),
                    other.member
                );
            }
        }
        Ok(())
    }
}

/// The directory has a folder `NAMESPACE_POD_UID` for each pod, which may vanish at any time.
fn look(lives: &mut Lives, member: &str, directory: &Path) {
    for pod in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = pod.file_name().to_string_lossy().into_owned();
        let namespace = name.split('_').next().unwrap_or_default();
        let release = namespace.trim_start_matches("amber--");
        let logs = fs::read_dir(pod.path().join("app"));
        for log in logs.into_iter().flatten().flatten() {
            let metadata = log.metadata().ok().filter(|metadata| metadata.len() > 0);
            let Some(time) = metadata.and_then(|metadata| metadata.modified().ok()) else {
                continue;
            };
            let of_release = lives.entry(release.to_owned()).or_default();
            let life = of_release.entry(log.path()).or_insert_with(|| Life {
                member: member.to_owned(),
                first: time,
                last: time,
            });
            life.last = time;
        }
    }
}

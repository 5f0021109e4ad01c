//! The steps that the trainers print, read from the log files of the kubelets.

use std::{
    collections::BTreeMap, fs::File, io::Read as _, os::unix::fs::MetadataExt as _, path::Path,
    time::Duration,
};

use anyhow::{Context as _, Result};

use crate::{real::RealFleet, workspace};

/// One start of a trainer that has made a step. The times count from 1970.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Run {
    /// Its host.
    pub member: String,
    /// The number of its first step.
    pub first_step: u64,
    /// The number of its last step.
    pub last_step: u64,
    /// The time of its first step.
    pub began: Duration,
    /// The time of its last step.
    pub ended: Duration,
}

/// The log of one start of a trainer. It stays open, because the kubelet deletes it.
struct Log {
    member: String,
    file: File,
    text: String,
}

/// The logs of one workload by their inode.
pub(super) struct Steps {
    workload: &'static str,
    logs: BTreeMap<u64, Log>,
}

impl Steps {
    pub(super) fn of(workload: &'static str) -> Self {
        Self {
            workload,
            logs: BTreeMap::new(),
        }
    }

    /// All runs so far, the oldest first.
    pub(super) fn runs(&mut self, fleet: &RealFleet) -> Result<Vec<Run>> {
        for machine in &fleet.machines {
            self.open_new_logs(machine.name(), &machine.pod_logs())?;
        }
        let mut runs = Vec::new();
        for log in self.logs.values_mut() {
            log.file.read_to_string(&mut log.text)?;
            runs.extend(log.run());
        }
        runs.sort_by_key(|run| run.began);
        Ok(runs)
    }

    /// The hash of the final weights.
    pub(super) fn result(&mut self, fleet: &RealFleet) -> Result<String> {
        self.runs(fleet)?;
        let mut lines = self.logs.values().flat_map(Log::lines);
        let result = lines.find_map(|line| line.strip_prefix("result "));
        Ok(result.context("no run has finished")?.to_owned())
    }

    fn open_new_logs(&mut self, member: &str, directory: &Path) -> Result<()> {
        let pod = format!("_{}-", self.workload);
        for path in workspace::files_below(directory)? {
            let name = path.to_string_lossy();
            if name.contains(&pod) && name.contains("/train/") {
                let file = File::open(&path)?;
                self.logs.entry(file.metadata()?.ino()).or_insert(Log {
                    member: member.to_owned(),
                    file,
                    text: String::new(),
                });
            }
        }
        Ok(())
    }
}

impl Log {
    fn lines(&self) -> impl DoubleEndedIterator<Item = &str> {
        let whole = self.text.split_inclusive('\n');
        whole.filter_map(|line| Some(line.strip_suffix('\n')?.split_once(" stdout F ")?.1))
    }

    fn run(&self) -> Option<Run> {
        let mut steps = self.lines().filter_map(|line| {
            let (time, step) = line.split_once(" step ")?;
            let time = Duration::from_millis(time.parse().ok()?);
            Some((time, step.parse().ok()?))
        });
        let (began, first_step) = steps.next()?;
        let (ended, last_step) = steps.next_back().unwrap_or((began, first_step));
        Some(Run {
            member: self.member.clone(),
            first_step,
            last_step,
            began,
            ended,
        })
    }
}

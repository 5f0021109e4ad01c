//! The writes that a store has acknowledged, from the logs of its clients.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Result, ensure};
use serde::Serialize;

use super::Store;
use crate::{real::RealFleet, workspace};

/// The cost of one event for the clients of one store.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// The acknowledged writes since the last event.
    pub writes: usize,
    /// The time from the first server's last write to the last server's first write, in seconds. It
    /// includes the working time of each server between these two, and a restart counts as another
    /// server.
    pub outage_s: f64,
    /// The acknowledged writes that are missing.
    pub lost_writes: usize,
    /// The time from the first to the last missing write, in seconds.
    pub lost_s: f64,
    /// The time from the reported bound to the last write of the old primary, in seconds.
    pub reported_s: f64,
}

/// The experience of the clients of one store in a whole run.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Availability {
    /// The acknowledged writes.
    pub writes: usize,
    /// The acknowledged writes that are missing.
    pub lost_writes: usize,
    /// The share of the time outside of gaps, in percent. A gap is more than a second without an
    /// acknowledged write.
    pub available_percent: f64,
    /// The longest gap, in seconds.
    pub longest_gap_s: f64,
}

#[derive(Clone, Copy)]
struct Write {
    /// The start of the process that took it.
    server: u64,
    /// When the server took it, before its commit.
    at_ms: u64,
    acknowledged_ms: u64,
}

pub(super) struct Writes {
    pub(super) store: Store,
    by_id: BTreeMap<String, Write>,
    /// The last write that an earlier event has judged.
    pub(super) judged_ms: u64,
    known_losses: BTreeSet<String>,
    /// The requests that have failed although their client waits, each with its error.
    pub(super) unanswered: BTreeSet<String>,
}

pub(super) fn now_ms() -> Result<u64> {
    Ok(UNIX_EPOCH.elapsed()?.as_millis().try_into()?)
}

fn seconds(milliseconds: u64) -> f64 {
    Duration::from_millis(milliseconds).as_secs_f64()
}

fn parse(line: &str) -> Option<(String, Write)> {
    let mut fields = line
        .strip_suffix('\n')?
        .split_once("acknowledged ")?
        .1
        .split(' ');
    let id = fields.next()?.to_owned();
    let mut number = || fields.next()?.parse().ok();
    let write = Write {
        server: number()?,
        at_ms: number()?,
        acknowledged_ms: number()?,
    };
    Some((id, write))
}

impl Writes {
    pub(super) fn new(store: Store) -> Self {
        Self {
            store,
            by_id: BTreeMap::new(),
            judged_ms: 0,
            known_losses: BTreeSet::new(),
            unanswered: BTreeSet::new(),
        }
    }

    /// Also reads the logs of a machine without power.
    pub(super) fn read_logs(&mut self, fleet: &RealFleet) -> Result<()> {
        for machine in &fleet.machines {
            let client = format!("_{}-{}_", machine.name(), self.store.name);
            for pod in fs::read_dir(machine.pod_logs())? {
                let pod = pod?.path();
                if pod.to_string_lossy().contains(&client) {
                    for log in workspace::files_below(&pod)? {
                        self.read_log(&log)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Reads the output of one client.
    pub(super) fn read_log(&mut self, log: &Path) -> Result<()> {
        let text = fs::read_to_string(log)?;
        self.by_id
            .extend(text.split_inclusive('\n').filter_map(parse));
        let whole = text
            .split_inclusive('\n')
            .filter_map(|line| line.strip_suffix('\n'));
        let failed = whole.filter_map(|line| Some(line.split_once("unanswered ")?.1.to_owned()));
        self.unanswered.extend(failed);
        Ok(())
    }

    pub(super) fn availability(&self) -> Availability {
        let mut times: Vec<_> = self
            .by_id
            .values()
            .map(|write| write.acknowledged_ms)
            .collect();
        times.sort_unstable();
        let pauses = || times.windows(2).map(|pair| pair[1] - pair[0]);
        let served = pauses().filter(|pause| *pause <= 1_000).sum();
        Availability {
            writes: times.len(),
            lost_writes: self.known_losses.len(),
            available_percent: (1_000.0 * seconds(served) / seconds(pauses().sum())).round() / 10.0,
            longest_gap_s: seconds(pauses().max().unwrap_or_default()),
        }
    }

    /// The sum of the gaps of the client in `member` that ended after `since_ms`, in seconds;
    /// `None` without such a client.
    pub(super) fn downtime_s(&self, member: &str, since_ms: u64) -> Option<f64> {
        let own = self.by_id.iter().filter(|(id, _)| id.starts_with(member));
        let mut times: Vec<_> = own.map(|(_, write)| write.acknowledged_ms).collect();
        times.sort_unstable();
        let pauses = times
            .windows(2)
            .filter(|pair| pair[1] > since_ms)
            .map(|pair| pair[1] - pair[0]);
        (times.last() > Some(&since_ms))
            .then(|| seconds(pauses.filter(|pause| *pause > 1_000).sum()))
    }

    /// The longest time without an acknowledged write that ended after `since_ms`, in seconds.
    pub(super) fn longest_gap_s(&self, since_ms: u64) -> f64 {
        self.longest_gap_of("", since_ms)
    }

    /// The same for the client whose name begins with `client`.
    pub(super) fn longest_gap_of(&self, client: &str, since_ms: u64) -> f64 {
        let own = self.by_id.iter().filter(|(id, _)| id.starts_with(client));
        let mut times: Vec<_> = own.map(|(_, write)| write.acknowledged_ms).collect();
        times.sort_unstable();
        let recent = times.windows(2).filter(|pair| pair[1] > since_ms);
        seconds(
            recent
                .map(|pair| pair[1] - pair[0])
                .max()
                .unwrap_or_default(),
        )
    }

    /// Whether the last write went to another server than the last write before `since_ms`.
    pub(super) fn has_server_change(&self, since_ms: u64) -> bool {
        let server_at = |time_ms| {
            let earlier = self.by_id.values().filter(|write| write.at_ms <= time_ms);
            earlier
                .max_by_key(|write| write.at_ms)
                .map(|write| write.server)
        };
        server_at(since_ms) != server_at(u64::MAX)
    }

    /// The id of an acknowledged write that an event has lost.
    pub(super) fn a_lost_write(&self) -> Option<&String> {
        self.known_losses.last()
    }

    pub(super) fn ensure_clients_wrote(&self, members: &[&str], since_ms: u64) -> Result<()> {
        for member in members {
            let mut writes = self.by_id.iter();
            let wrote = writes.any(|(id, it)| id.starts_with(member) && it.at_ms > since_ms);
            ensure!(
                wrote,
                "the client of {} in {member} is refused",
                self.store.name
            );
        }
        Ok(())
    }

    /// `stored` has the ids in the primary. `after_ms` is the time after which Hanse says that
    /// writes may be lost.
    pub(super) fn judge(&mut self, stored: &str, after_ms: Option<u64>) -> Result<Outcome> {
        let mut all: Vec<_> = self.by_id.values().copied().collect();
        all.sort_by_key(|it| it.at_ms);
        let mut servers: Vec<_> = all.iter().map(|it| it.server).collect();
        servers.dedup();
        let distinct: BTreeSet<_> = servers.iter().collect();
        ensure!(
            distinct.len() == servers.len(),
            "two servers took writes in turn: {servers:?}"
        );

        let stored: BTreeSet<_> = stored.split_whitespace().collect();
        let mut lost = Vec::new();
        for (id, write) in &self.by_id {
            if !stored.contains(id.as_str()) && self.known_losses.insert(id.clone()) {
                let is_reported = after_ms.is_some_and(|bound| write.acknowledged_ms >= bound);
                ensure!(
                    is_reported,
                    "write {id} at {} is lost, and the reported bound is {after_ms:?}",
                    write.at_ms
                );
                lost.push(write.at_ms);
            }
        }
        lost.sort_unstable();

        all.retain(|it| it.at_ms >= self.judged_ms);
        self.judged_ms = all.last().map_or(0, |it| it.at_ms);
        let changes = all.windows(2).filter(|it| it[0].server != it[1].server);
        let (last_old, first_new) = changes
            .map(|it| (it[0].at_ms, it[1].at_ms))
            .reduce(|first, later| (first.0, later.1))
            .unwrap_or_default();
        Ok(Outcome {
            writes: all.len(),
            outage_s: seconds(first_new - last_old),
            lost_writes: lost.len(),
            lost_s: seconds(
                lost.last()
                    .zip(lost.first())
                    .map_or(0, |(last, first)| last - first),
            ),
            reported_s: seconds(after_ms.map_or(0, |bound| last_old.saturating_sub(bound))),
        })
    }
}

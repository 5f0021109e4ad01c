//! The latest objects of the cluster, and the changes that a page has not fetched yet. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use hanse_crds::{FederatedWorkload, Federation, Member};
use k8s_openapi::jiff::Timestamp;
use kube::{ResourceExt as _, runtime::watcher::Event};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::summary::{self, Summary};
use crate::{failure::Failure, members, prose::clean, status};

/// Beyond this many deleted workloads, they are forgotten, and a page that lags fetches all
/// workloads again.
const MAX_TOMBSTONES: usize = 10_000;

/// Without an answer of the API server for this long, the page is out of date.
const CONTACT_WITHIN: Duration = Duration::from_secs(6);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Federation,
    Members,
    Workloads,
}

/// The last answer of the API server about the `Federation`.
struct Contact {
    federation: Federation,
    /// The API server's time then.
    server_time: Timestamp,
    at: Instant,
}

pub(super) struct Board {
    namespace: Option<String>,
    contact: Option<Contact>,
    members: BTreeMap<String, Member>,
    /// The members of a list that is not complete yet.
    listed_members: BTreeMap<String, Member>,
    workloads: Changes,
    /// The workloads that a list which is not complete yet has not shown.
    unlisted_workloads: BTreeSet<String>,
    /// The sources that have been read completely at least once.
    loaded: BTreeSet<Source>,
    /// The sources that are not followed now, each with its error and since when.
    failures: BTreeMap<Source, (Value, Instant)>,
}

/// The board stays usable after a panic in a request.
pub(super) fn lock(board: &Mutex<Board>) -> MutexGuard<'_, Board> {
    board.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A failure as the page shows it.
pub(super) fn describe(failure: &Failure) -> Value {
    json!({"error": clean(&failure.chain()), "hint": failure.hint()})
}

impl Board {
    pub(super) fn new(namespace: Option<&str>) -> Self {
        Self {
            namespace: namespace.map(str::to_owned),
            contact: None,
            members: BTreeMap::new(),
            listed_members: BTreeMap::new(),
            workloads: Changes::default(),
            unlisted_workloads: BTreeSet::new(),
            loaded: BTreeSet::new(),
            failures: BTreeMap::new(),
        }
    }

    pub(super) fn fail(&mut self, source: Source, failure: &Failure) {
        let since = self.failures.get(&source).map(|(_, since)| *since);
        let since = since.unwrap_or_else(Instant::now);
        self.failures.insert(source, (describe(failure), since));
    }

    fn complete(&mut self, source: Source) {
        self.loaded.insert(source);
        self.failures.remove(&source);
    }

    pub(super) fn set_federation(&mut self, federation: Federation, server_time: Timestamp) {
        self.contact = Some(Contact {
            federation,
            server_time,
            at: Instant::now(),
        });
        self.complete(Source::Federation);
    }

    pub(super) fn apply_member(&mut self, event: Event<Member>) {
        match event {
            Event::Apply(member) => drop(self.members.insert(member.name_any(), member)),
            Event::Delete(member) => drop(self.members.remove(&member.name_any())),
            Event::Init => self.listed_members.clear(),
            Event::InitApply(member) => drop(self.listed_members.insert(member.name_any(), member)),
            Event::InitDone => {
                self.members = std::mem::take(&mut self.listed_members);
                self.complete(Source::Members);
            }
        }
    }

    pub(super) fn apply_workload(&mut self, event: Event<FederatedWorkload>) {
        match event {
            Event::Apply(workload) | Event::InitApply(workload) => {
                let key = summary::key(&workload);
                self.unlisted_workloads.remove(&key);
                self.workloads.set(key, Some(Summary::of(&workload)));
            }
            Event::Delete(workload) => self.workloads.set(summary::key(&workload), None),
            Event::Init => self.unlisted_workloads = self.workloads.rows.keys().cloned().collect(),
            Event::InitDone => {
                for key in std::mem::take(&mut self.unlisted_workloads) {
                    self.workloads.set(key, None);
                }
                self.complete(Source::Workloads);
            }
        }
    }

    /// The cause of an outdated board, and the board's age in seconds.
    fn staleness(&self) -> Option<Value> {
        let silence = self.contact.as_ref().map(|it| it.at.elapsed());
        let (mut problem, age) = match self.failures.values().min_by_key(|(_, since)| *since) {
            Some((problem, since)) => (problem.clone(), silence.max(Some(since.elapsed()))?),
            None => (
                json!({"error": "the API server does not answer"}),
                silence.filter(|it| *it > CONTACT_WITHIN)?,
            ),
        };
        problem["seconds"] = age.as_secs().into();
        Some(problem)
    }

    /// The federation, its members, and the workloads that changed after version `since`. No
    /// verdict is given on a part of the objects: until all are loaded, the answer has only
    /// `stale`.
    pub(super) fn update(&self, since: u64) -> Value {
        let stale = self.staleness();
        let Some(contact) = self.contact.as_ref().filter(|_| self.loaded.len() == 3) else {
            return json!({"stale": stale});
        };
        let members: Vec<_> = self.members.values().cloned().collect();
        let federation = &contact.federation;
        let is_complete = since <= self.workloads.forgotten || since > self.workloads.version;
        json!({"stale": stale, "snapshot": {
            "namespace": self.namespace,
            "report": status::without_workloads(federation.clone(), members.clone(), contact.server_time),
            "members": members::rows(federation, members),
            "version": self.workloads.version,
            "isComplete": is_complete,
            "workloads": self.workloads.after(if is_complete { 0 } else { since }),
        }})
    }
}

/// Rows by key, with an index by the version of their last change, so that a poll costs only the
/// changed rows.
#[derive(Default)]
struct Changes {
    /// A deleted workload leaves `None`.
    rows: BTreeMap<String, (u64, Option<Summary>)>,
    keys_by_version: BTreeMap<u64, String>,
    version: u64,
    tombstones: usize,
    /// Deletions up to this version may have left no tombstone.
    forgotten: u64,
}

impl Changes {
    fn set(&mut self, key: String, row: Option<Summary>) {
        if let Some((version, before)) = self.rows.get(&key) {
            if *before == row {
                return;
            }
            self.tombstones -= usize::from(before.is_none());
            self.keys_by_version.remove(version);
        }
        self.version += 1;
        self.tombstones += usize::from(row.is_none());
        self.keys_by_version.insert(self.version, key.clone());
        self.rows.insert(key, (self.version, row));
        if self.tombstones > MAX_TOMBSTONES {
            self.forget_tombstones();
        }
    }

    fn forget_tombstones(&mut self) {
        self.rows.retain(|_, (_, row)| row.is_some());
        self.keys_by_version
            .retain(|_, key| self.rows.contains_key(key));
        self.tombstones = 0;
        self.forgotten = self.version;
        self.version += 1;
    }

    fn after(&self, version: u64) -> BTreeMap<&str, Option<&Summary>> {
        let keys = self.keys_by_version.range(version + 1..);
        keys.map(|(_, key)| (key.as_str(), self.rows[key].1.as_ref()))
            .collect()
    }
}

//! The newest entries, in memory: those that the log's tables do not have yet.
//!
//! ```text
//!  append ─► Recent ─► readers: followers get an entry while this voter still writes it
//!              │ └───► one task writes all that wait as one record of the `tail` ─► the engine counts this voter's own vote for them
//!              └─────► the tables, once the tail is full
//! ```
//!
//! So a decision takes as long as the slower of this disk and the others', not both, and what arrives while the disk is busy shares the
//! next flush. There are as many as the tail has room for, and those that wait.

use std::{
    collections::BTreeMap,
    ops::{Bound, RangeBounds},
    sync::Arc,
};

use openraft::storage::IOFlushed;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::engine::TypeConfig;

/// The bytes of entries by index.
pub(super) type Rows = BTreeMap<u64, Arc<[u8]>>;

/// What the tables do not have.
#[derive(Default)]
pub(super) struct Recent {
    entries: Mutex<Entries>,
    idle: Notify,
}

#[derive(Default)]
struct Entries {
    all: Rows,
    /// Those that may not be on disk.
    waiting: Rows,
    /// Whom to tell when they are, in the order of the appends.
    callbacks: Vec<IOFlushed<TypeConfig>>,
    /// Whether a task writes.
    is_writing: bool,
}

impl std::fmt::Debug for Recent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recent").finish_non_exhaustive()
    }
}

impl Recent {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock()
    }

    /// Takes over what the tail has from an earlier process.
    pub(super) fn restore(&self, rows: Rows) {
        self.lock().all = rows;
    }

    /// Takes over new entries. Returns whether the caller has to see to it that a task writes them.
    pub(super) fn add(&self, rows: Rows, callback: IOFlushed<TypeConfig>) -> bool {
        let mut entries = self.lock();
        entries.all.extend(rows.clone());
        entries.waiting.extend(rows);
        entries.callbacks.push(callback);
        !std::mem::replace(&mut entries.is_writing, true)
    }

    /// All that is to be written next; `None` if there is nothing, and the task ends.
    pub(super) fn next(&self) -> Option<(Rows, Vec<IOFlushed<TypeConfig>>)> {
        let mut entries = self.lock();
        if entries.callbacks.is_empty() {
            entries.is_writing = false;
            self.idle.notify_waiters();
            return None;
        }
        let callbacks = std::mem::take(&mut entries.callbacks);
        Some((std::mem::take(&mut entries.waiting), callbacks))
    }

    /// The tables have these.
    pub(super) fn forget(&self, stored: &Rows) {
        let mut entries = self.lock();
        entries.all.retain(|index, _| !stored.contains_key(index));
    }

    /// Those in `range`.
    pub(super) fn within(&self, range: &impl RangeBounds<u64>) -> Rows {
        let entries = self.lock();
        let rows = entries
            .all
            .range((range.start_bound().cloned(), Bound::Unbounded));
        let rows = rows.take_while(|(index, _)| range.contains(index));
        rows.map(|(index, bytes)| (*index, bytes.clone())).collect()
    }

    /// Until no task writes: what is written then overtakes nothing.
    pub(super) async fn idle(&self) {
        loop {
            let idle = self.idle.notified();
            if !self.lock().is_writing {
                return;
            }
            idle.await;
        }
    }
}

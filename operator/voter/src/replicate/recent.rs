//! An in-memory buffer of the newest entries, which are not in the log's tables yet.
//!
//! ```text
//!  append ─► Recent ─► readers: followers get an entry while this voter still writes it
//!              │ └───► one task writes all that wait as one record of the `tail` ─► the engine counts this voter's own vote for them
//!              └─────► the tables, once the tail is full
//! ```
//!
//! The leader's disk and the followers' disks write in parallel, so a commit takes as long as the
//! slower write, not the sum. Entries that arrive while the disk is busy share the next flush. The
//! buffer holds at most the entries that fit into the tail, plus the entries that wait for a write.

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

/// The entries that are not in the tables yet.
#[derive(Default)]
pub(super) struct Recent {
    entries: Mutex<Entries>,
    idle: Notify,
}

#[derive(Default)]
struct Entries {
    all: Rows,
    /// The entries that wait for the next write.
    waiting: Rows,
    /// The callbacks to call when the waiting entries are on disk, in the order of the appends.
    callbacks: Vec<IOFlushed<TypeConfig>>,
    /// Whether a writer task is running.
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

    /// Loads the entries that an earlier process left in the tail.
    pub(super) fn restore(&self, rows: Rows) {
        self.lock().all = rows;
    }

    /// Adds new entries. Returns whether the caller must start a writer task.
    pub(super) fn add(&self, rows: Rows, callback: IOFlushed<TypeConfig>) -> bool {
        let mut entries = self.lock();
        entries.all.extend(rows.clone());
        entries.waiting.extend(rows);
        entries.callbacks.push(callback);
        !std::mem::replace(&mut entries.is_writing, true)
    }

    /// Takes the entries and callbacks for the next write. Returns `None` if none are waiting; the
    /// writer task must then end.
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

    /// Removes the entries in `stored`, which are in the tables now.
    pub(super) fn forget(&self, stored: &Rows) {
        let mut entries = self.lock();
        entries.all.retain(|index, _| !stored.contains_key(index));
    }

    /// Returns the buffered entries in `range`.
    pub(super) fn within(&self, range: &impl RangeBounds<u64>) -> Rows {
        let entries = self.lock();
        let rows = entries
            .all
            .range((range.start_bound().cloned(), Bound::Unbounded));
        let rows = rows.take_while(|(index, _)| range.contains(index));
        rows.map(|(index, bytes)| (*index, bytes.clone())).collect()
    }

    /// Waits until no writer task runs, so that the caller's next write overtakes no entry.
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

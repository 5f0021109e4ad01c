//! The log on disk: the entries by index, and the metadata ("marks") that must be stored with them,
//! such as the vote.
//!
//! ```text
//!  append ──► recent ──► log.tail: one write for all that wait ──┐ once it is full
//!  vote, truncate, purge ──────────────────────────────────────► log.redb: one transaction, which takes over the tail
//! ```
//!
//! Writes reach stable storage in the order of the engine's calls: an entry never overtakes a vote.
//! Appended entries are readable before they are durable, and a callback tells the engine when they
//! are durable ([`recent`](super::recent)). All other writes are durable when the call returns,
//! except for the committed position. That position only shortens a restart, so it is written with
//! the next entries.
//!
//! [`open`] checks the log's owner and its integrity.

mod open;

use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use hanse_core::mutation::{Mutation, is_on};
use hanse_operator_member::environment::blocking;
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use parking_lot::{Mutex, MutexGuard};
use redb::{ReadableTable as _, Table, TableDefinition};

use super::{
    encoding,
    engine::{Entry, LogId, TypeConfig, Vote},
    recent::{Recent, Rows},
    storage::{Store, closed, failed},
    tail::Tail,
};

pub use open::OpenLogError;

const ENTRIES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("entries");
const MARKS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("marks");

const VOTE: &str = "vote";
const COMMITTED: &str = "committed";
const PURGED: &str = "purged";
const ERASED: &str = "erased";
/// The mark that holds the key of the tail's current round.
const TAIL: &str = "tail";

/// The maximum bytes of entries in one read, as for one message to a follower, unless a single
/// entry is larger. This limit keeps a message below [`super::network::MAX_MESSAGE_BYTES`].
pub(super) const READ_BYTES: usize = 4 * 1024 * 1024;

/// The bytes of entries after which a purge also compacts the file. The file holds little data
/// right after a purge, and without compaction it would never shrink.
const COMPACT_AFTER: usize = 32 * 1024 * 1024;

/// The log. Clones share it.
#[derive(Debug, Clone)]
pub struct LogStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    store: Store,
    /// `None` once the log is closed, or could not be written.
    tail: Mutex<Option<Tail>>,
    committed: Mutex<Committed>,
    recent: Recent,
    /// The bytes of entries that were written to the tables since the file was compacted.
    taken: AtomicUsize,
}

/// The committed position, and whether it is on disk.
#[derive(Debug, Default)]
struct Committed {
    position: Option<LogId>,
    stored: bool,
}

impl LogStore {
    /// Writes the entries and the committed position that are only in memory. A voter that shuts
    /// down afterwards restarts at that position.
    pub async fn flush(&self) -> Result<(), io::Error> {
        self.shared.recent.idle().await;
        if self.committed().stored {
            return Ok(());
        }
        self.write(|_, _| Ok(()))
    }

    /// The index up to which [`wipe`](Self::wipe) has erased all entries.
    pub(super) fn erased_up_to(&self) -> Option<u64> {
        self.mark(ERASED, |bytes| {
            Ok(bytes.try_into().map_or(0, u64::from_be_bytes))
        })
        .ok()?
    }

    /// Overwrites the remains of the entries up to `index`, which were purged.
    pub(super) fn wipe(&self, index: u64) -> Result<(), io::Error> {
        self.shared.store.wipe()?;
        blocking(|| self.shared.tail.lock().as_ref().ok_or_else(closed)?.wipe())?;
        self.shared.store.commit(|transaction| {
            let mut marks = transaction.open_table(MARKS).map_err(failed)?;
            marks
                .insert(ERASED, &index.to_be_bytes()[..])
                .map(drop)
                .map_err(failed)
        })
    }

    /// Closes the files. Every later call fails.
    pub fn close(&self) {
        drop(self.shared.tail.lock().take());
        self.shared.store.close();
    }

    fn committed(&self) -> MutexGuard<'_, Committed> {
        self.shared.committed.lock()
    }

    /// Runs `work` in one transaction over both tables. The transaction also moves the tail's
    /// entries into the tables, and stores the committed position.
    fn write(
        &self,
        work: impl FnOnce(
            &mut Table<'_, u64, &'static [u8]>,
            &mut Table<'_, &'static str, &'static [u8]>,
        ) -> Result<(), io::Error>,
    ) -> Result<(), io::Error> {
        // Taking the tail blocks appends until the new round begins. After a failure the tail stays
        // closed, because it is unknown which key is stored.
        let mut slot = self.shared.tail.lock();
        let mut tail = slot.take().ok_or_else(closed)?;
        let (recent, key) = (self.shared.recent.within(&..), Tail::new_key());
        let position = self.committed().position;
        self.shared.store.commit(|transaction| {
            let mut entries = transaction.open_table(ENTRIES).map_err(failed)?;
            let mut marks = transaction.open_table(MARKS).map_err(failed)?;
            for (index, bytes) in &recent {
                self.shared.taken.fetch_add(bytes.len(), Relaxed);
                entries.insert(index, &bytes[..]).map_err(failed)?;
            }
            work(&mut entries, &mut marks)?;
            marks.insert(TAIL, &key[..]).map_err(failed)?;
            if let Some(position) = position {
                let bytes = encoding::encode_log_id(&position);
                marks.insert(COMMITTED, &bytes[..]).map_err(failed)?;
            }
            Ok(())
        })?;
        tail.begin(key);
        *slot = Some(tail);
        self.shared.recent.forget(&recent);
        self.note_stored(position);
        Ok(())
    }

    /// Records that `position` was written as the committed position. The current position may have
    /// advanced since.
    fn note_stored(&self, position: Option<LogId>) {
        let mut committed = self.committed();
        committed.stored = committed.position == position;
    }

    fn mark<T>(
        &self,
        name: &str,
        decode: impl FnOnce(&[u8]) -> Result<T, encoding::DecodeError>,
    ) -> Result<Option<T>, io::Error> {
        self.shared.store.read(|transaction| {
            let marks = transaction.open_table(MARKS).map_err(failed)?;
            let bytes = marks.get(name).map_err(failed)?;
            Ok(bytes.map(|bytes| decode(bytes.value())).transpose()?)
        })
    }

    /// Returns this voter's stored vote.
    pub(super) fn vote(&self) -> Result<Option<Vote>, io::Error> {
        self.mark(VOTE, encoding::decode_vote)
    }

    /// Stores `vote`, and makes an empty log begin after `last`, as if all entries up to `last` had
    /// been purged.
    pub(super) fn begin_after(&self, last: &LogId, vote: &Vote) -> Result<(), io::Error> {
        let marks_of = [
            (PURGED, encoding::encode_log_id(last)),
            (VOTE, encoding::encode_vote(vote)),
        ];
        self.write(|_, marks| {
            for (name, bytes) in &marks_of {
                marks.insert(*name, &bytes[..]).map_err(failed)?;
            }
            Ok(())
        })
    }

    /// Returns the id of the last entry, even if that entry was purged.
    pub(super) fn last(&self) -> Result<Option<LogId>, io::Error> {
        let recent = self.shared.recent.within(&..);
        if let Some(value) = recent.values().next_back() {
            return Ok(Some(encoding::decode_entry(value)?.log_id));
        }
        let purged = || self.mark(PURGED, encoding::decode_log_id);
        self.last_in_tables()?
            .map_or_else(purged, |last| Ok(Some(last)))
    }

    fn last_in_tables(&self) -> Result<Option<LogId>, io::Error> {
        self.shared.store.read(|transaction| {
            let table = transaction.open_table(ENTRIES).map_err(failed)?;
            let last = table.last().map_err(failed)?;
            let last = last.map(|(_, value)| encoding::decode_entry(value.value()));
            Ok(last.transpose()?.map(|entry| entry.log_id))
        })
    }

    /// Returns the entries in `range`, up to a total of `most_bytes`. The first entry is returned
    /// whatever its size.
    pub(super) fn entries(
        &self,
        range: impl RangeBounds<u64>,
        most_bytes: usize,
    ) -> Result<Vec<Entry>, io::Error> {
        // Read the recent entries before the tables: an entry that moves to the tables meanwhile is
        // then seen twice, and is never missed.
        let recent = self.shared.recent.within(&range);
        let first = recent.keys().next().copied().unwrap_or(u64::MAX);
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut take = |value: &[u8]| {
            bytes += value.len();
            let fits = bytes <= most_bytes || entries.is_empty();
            if fits {
                entries.push(encoding::decode_entry(value)?);
            }
            Ok::<_, io::Error>(fits)
        };
        // Entries are contiguous, so the tables are not needed if the range starts at the first
        // recent entry.
        let is_in_memory = range.start_bound() == Bound::Included(&first);
        let fits = is_in_memory
            || self.shared.store.read(|transaction| {
                let table = transaction.open_table(ENTRIES).map_err(failed)?;
                let range = (range.start_bound().cloned(), range.end_bound().cloned());
                for row in table.range(range).map_err(failed)? {
                    let (index, value) = row.map_err(failed)?;
                    if index.value() >= first {
                        break;
                    }
                    if !take(value.value())? {
                        return Ok(false);
                    }
                }
                Ok(true)
            })?;
        for value in recent.values() {
            if !fits || !take(value)? {
                break;
            }
        }
        Ok(entries)
    }

    /// Writes the appended entries until none are pending. Each write takes all pending entries.
    async fn write_appended(self) {
        while let Some((rows, callbacks)) = self.shared.recent.next() {
            // After a panic the engine has to hear of a failure, or it would wait for ever.
            let written = catch_unwind(AssertUnwindSafe(|| self.write_rows(&rows)))
                .unwrap_or_else(|_| Err(io::Error::other("writing the log panicked")));
            for callback in callbacks {
                callback.io_completed(match &written {
                    Ok(()) => Ok(()),
                    Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
                });
            }
            // Let other tasks run between two writes, even on a single-threaded runtime.
            tokio::task::yield_now().await;
        }
    }

    /// Writes `rows` to the tail. If the tail is full, moves all recent entries to the tables
    /// instead.
    fn write_rows(&self, rows: &Rows) -> Result<(), io::Error> {
        let position = self.committed().position;
        let entries = rows.values().map(|bytes| &bytes[..]);
        let batch = encoding::encode_batch(position.as_ref(), entries);
        let has_room = blocking(|| {
            // After a failure the tail stays closed, because a later write would follow a gap.
            let mut slot = self.shared.tail.lock();
            let mut tail = slot.take().ok_or_else(closed)?;
            let has_room = tail.append(&batch)?;
            *slot = Some(tail);
            Ok::<_, io::Error>(has_room)
        })?;
        if has_room {
            self.note_stored(position);
            return Ok(());
        }
        self.write(|_, _| Ok(()))
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        self.entries(range, usize::MAX)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        self.entries(start..end, READ_BYTES)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.vote()
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        self.shared.recent.idle().await;
        Ok(LogState {
            last_purged_log_id: self.mark(PURGED, encoding::decode_log_id)?,
            last_log_id: self.last()?,
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        if is_on(Mutation::StoreVote) {
            return Ok(());
        }
        self.shared.recent.idle().await;
        let bytes = encoding::encode_vote(vote);
        self.write(|_, marks| {
            marks.insert(VOTE, &bytes[..]).map_err(failed)?;
            Ok(())
        })
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        *self.committed() = Committed {
            position: committed,
            stored: false,
        };
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.committed().position)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let rows = entries.into_iter().map(|entry| {
            let bytes = encoding::encode_entry(&entry);
            (entry.log_id.index(), bytes.into())
        });
        if self.shared.recent.add(rows.collect(), callback) {
            tokio::spawn(self.clone().write_appended());
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        self.shared.recent.idle().await;
        let first = last_log_id.map_or(0, |id| id.index() + 1);
        self.write(|table, _| {
            table.retain_in(first.., |_, _| false).map_err(failed)?;
            Ok(())
        })
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.shared.recent.idle().await;
        let bytes = encoding::encode_log_id(&log_id);
        self.write(|table, marks| {
            table
                .retain_in(..=log_id.index(), |_, _| false)
                .map_err(failed)?;
            marks.insert(PURGED, &bytes[..]).map_err(failed)?;
            Ok(())
        })?;
        if self.shared.taken.load(Relaxed) >= COMPACT_AFTER {
            self.shared.store.compact()?;
            self.shared.taken.store(0, Relaxed);
        }
        Ok(())
    }
}

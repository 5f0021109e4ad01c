//! The log on disk: entries by index, and the few marks that must be stored with them.
//!
//! ```text
//!  append ──► recent ──► log.tail: one write for all that wait ──┐ once it is full
//!  vote, truncate, purge ──────────────────────────────────────► log.redb: one transaction, which takes over the tail
//! ```
//!
//! Writes reach stable storage in the order of the engine's calls: an entry never overtakes a vote. Entries can be read before they
//! are there, and the engine is told when they are ([`recent`](super::recent)); everything else is there when the call returns. The
//! committed position is the exception: it only shortens a restart, so it is written with the next entries instead of by itself.
//!
//! [`open`]: whose log it is, and whether it is whole.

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
/// The key of the tail's round.
const TAIL: &str = "tail";

/// The bytes of entries read at once, as for one message to a follower, the last entry not counted. With it, a message stays below
/// [`super::network::MAX_MESSAGE_BYTES`].
pub(super) const READ_BYTES: usize = 4 * 1024 * 1024;

/// The bytes of entries after which a purge compacts the file too. There is little in it then, and what is deleted would keep its room for
/// ever.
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
    /// The bytes of entries that the tables took over since the file was compacted.
    taken: AtomicUsize,
}

/// The committed position, and whether it is on disk.
#[derive(Debug, Default)]
struct Committed {
    position: Option<LogId>,
    stored: bool,
}

impl LogStore {
    /// Writes what is only in memory: entries, and the committed position, at which a voter that is shut down then restarts.
    pub async fn flush(&self) -> Result<(), io::Error> {
        self.shared.recent.idle().await;
        if self.committed().stored {
            return Ok(());
        }
        self.write(|_, _| Ok(()))
    }

    /// The index up to which [`wipe`](Self::wipe) has left nothing.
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

    /// One transaction over both tables, which also take over the tail and the committed position.
    fn write(
        &self,
        work: impl FnOnce(
            &mut Table<'_, u64, &'static [u8]>,
            &mut Table<'_, &'static str, &'static [u8]>,
        ) -> Result<(), io::Error>,
    ) -> Result<(), io::Error> {
        // Nothing is added to the tail until a new round begins; and nothing ever after a failure, because nobody knows then which key is stored.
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

    /// The committed position is on disk as it was when that was written.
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

    /// What this voter last voted for.
    pub(super) fn vote(&self) -> Result<Option<Vote>, io::Error> {
        self.mark(VOTE, encoding::decode_vote)
    }

    /// Makes an empty log begin after `last`, as if all up to there had been purged, with this vote.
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

    /// Its last entry, also if that was purged.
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

    /// The entries in `range`, until their bytes exceed `most_bytes`; the first one whatever its size.
    pub(super) fn entries(
        &self,
        range: impl RangeBounds<u64>,
        most_bytes: usize,
    ) -> Result<Vec<Entry>, io::Error> {
        // Looked at before the tables: what is written there meanwhile is in both, and never in neither.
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
        // They follow one another, so that the tables have nothing that comes after the first of these.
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

    /// Writes what was appended, all that waits at a time, until nothing waits.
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
            // Others get their turn between two writes, on a runtime of one thread as well.
            tokio::task::yield_now().await;
        }
    }

    /// Writes entries to the tail, or all that are recent to the tables.
    fn write_rows(&self, rows: &Rows) -> Result<(), io::Error> {
        let position = self.committed().position;
        let entries = rows.values().map(|bytes| &bytes[..]);
        let batch = encoding::encode_batch(position.as_ref(), entries);
        let has_room = blocking(|| {
            // Nothing is written after a failure: it would follow a gap.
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

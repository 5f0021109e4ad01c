//! One database and its transactions. Of the ledger, only this module and [`tail`](super::tail) use
//! a disk.
//!
//! A [`Directory`] opens databases by file name: from a directory of files on a machine, or from a
//! simulated disk that loses unsynced writes. Every commit is flushed to stable storage before it
//! returns, with a single flush: a checksum detects a commit that a crash left incomplete. To forge
//! that checksum, an attacker must choose the bytes, the order in which the disk writes them and
//! the moment of the crash, and so already controls the machine.

use std::io;

use hanse_core::mutation::{Mutation, is_on};
use hanse_operator_member::environment::blocking;
use parking_lot::RwLock;
use redb::{
    Builder, Database, DatabaseError, Durability, ReadTransaction, ReadableDatabase as _,
    TableDefinition, WriteTransaction,
};

// The paths of earlier releases.
#[doc(hidden)]
pub use hanse_operator_member::environment::{Directory, Disk};

/// Pages kept in memory per file: the end of the log, which followers still need. The state is in
/// memory anyway.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// One open database, until it is closed: a file can be open once, in one process.
#[derive(Debug)]
pub(super) struct Store(RwLock<Option<Database>>);

impl Store {
    /// Whether the database `name` exists in `directory`. A database whose creation was interrupted
    /// does not count. redb would reject its file forever, so the file is truncated if `is_new`.
    pub(super) fn exists(
        directory: &dyn Directory,
        name: &str,
        is_new: bool,
    ) -> Result<bool, io::Error> {
        if !directory.names()?.iter().any(|it| it == name) {
            return Ok(false);
        }
        let file = directory.file(name)?;
        // redb writes the first bytes last when it creates a database.
        let mut first = [0; 4];
        if file.len()? >= 4 {
            file.read(0, &mut first)?;
        }
        let exists = first != [0; 4];
        if !exists && is_new {
            file.set_len(0)?;
            file.sync_data()?;
        }
        file.close()?;
        Ok(exists)
    }

    /// Opens the database `name` in `directory`.
    pub(super) fn open(directory: &dyn Directory, name: &str) -> Result<Self, DatabaseError> {
        let mut builder = Builder::new();
        builder.set_cache_size(CACHE_BYTES);
        directory
            .open(name, &builder)
            .map(|database| Self(RwLock::new(Some(database))))
    }

    /// Runs `work` in one transaction, which is on stable storage when this returns.
    pub(super) fn commit<T>(
        &self,
        work: impl FnOnce(&WriteTransaction) -> Result<T, io::Error>,
    ) -> Result<T, io::Error> {
        blocking(|| {
            let guard = self.0.read();
            let database = guard.as_ref().ok_or_else(closed)?;
            let mut transaction = database.begin_write().map_err(failed)?;
            let durability = if is_on(Mutation::Sync) {
                Durability::None
            } else {
                Durability::Immediate
            };
            transaction.set_durability(durability).map_err(failed)?;
            let result = work(&transaction)?;
            transaction.commit().map_err(failed)?;
            Ok(result)
        })
    }

    /// Runs `work` on the last committed data.
    pub(super) fn read<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, io::Error>,
    ) -> Result<T, io::Error> {
        let guard = self.0.read();
        let database = guard.as_ref().ok_or_else(closed)?;
        work(&database.begin_read().map_err(failed)?)
    }

    /// Returns the space of deleted data to the file system, as far as that space can be moved to
    /// the end of the file. All other calls block while the remaining data is copied.
    pub(super) fn compact(&self) -> Result<(), io::Error> {
        blocking(|| {
            let mut guard = self.0.write();
            let database = guard.as_mut().ok_or_else(closed)?;
            database.compact().map(drop).map_err(failed)
        })
    }

    /// Overwrites the free pages, which still hold deleted values. A compaction alone leaves some
    /// of them in the file.
    pub(super) fn wipe(&self) -> Result<(), io::Error> {
        const FILLER: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("filler");
        // More than half a page, so each row takes a page.
        const ROW: [u8; 3_000] = [0; 3_000];
        self.compact()?;
        self.commit(|transaction| {
            let free = transaction.stats().map_err(failed)?.fragmented_bytes();
            let mut filler = transaction.open_table(FILLER).map_err(failed)?;
            (0..=free / ROW.len() as u64)
                .try_for_each(|row| filler.insert(row, &ROW[..]).map(drop).map_err(failed))
        })?;
        self.commit(|transaction| transaction.delete_table(FILLER).map_err(failed))?;
        self.compact()
    }

    /// Closes the file when the transactions under way are done. Every later call fails.
    pub(super) fn close(&self) {
        let mut guard = self.0.write();
        drop(guard.take());
    }
}

pub(super) fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the ledger was shut down")
}

/// A failure of the database as an error of the engine.
pub(super) fn failed(error: impl Into<redb::Error>) -> io::Error {
    match error.into() {
        redb::Error::Io(error) => error,
        error => io::Error::other(error),
    }
}

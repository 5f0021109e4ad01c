//! The newest snapshot on disk (`state.redb`). It is a separate file, so that writing a snapshot
//! never delays the log.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use hanse_operator_member::environment::Directory;
use redb::{ReadableTable as _, TableDefinition};

use super::{
    encoding,
    engine::{Snapshot, SnapshotMeta},
    storage::{Store, failed},
};

/// The name of the snapshot's database file.
const FILE: &str = "state.redb";

const SNAPSHOT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("snapshot");

const META: &str = "meta";
const STATE: &str = "state";

/// The file is compacted only if an earlier snapshot had more than this many bytes. Less space is
/// not worth reclaiming.
const COMPACT_ABOVE: usize = 32 * 1024 * 1024;

/// Why the snapshots cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenStateError {
    #[error("failed to open the snapshots")]
    Open(#[source] redb::DatabaseError),
    #[error("failed to read the newest snapshot")]
    Read(#[source] io::Error),
    #[error("this replica had snapshots, and they are gone")]
    Lost,
}

/// The newest snapshot. Clones share it.
#[derive(Debug, Clone)]
pub struct StateStore {
    store: Arc<Store>,
    /// The bytes of the largest snapshot since the file was compacted.
    largest: Arc<AtomicUsize>,
}

impl StateStore {
    /// Opens the snapshot file. A missing file is created only if `is_new`, because the log of any
    /// other replica may begin after the lost snapshot.
    pub fn open(directory: &dyn Directory, is_new: bool) -> Result<Self, OpenStateError> {
        let exists = Store::exists(directory, FILE, is_new).map_err(OpenStateError::Read)?;
        if !is_new && !exists {
            return Err(OpenStateError::Lost);
        }
        let store = Store::open(directory, FILE).map_err(OpenStateError::Open)?;
        store
            .commit(|transaction| {
                transaction.open_table(SNAPSHOT).map_err(failed)?;
                Ok(())
            })
            .map_err(OpenStateError::Read)?;
        Ok(Self {
            store: Arc::new(store),
            // The size of an earlier process's snapshots is unknown, so the first save compacts the
            // file.
            largest: Arc::new(usize::MAX.into()),
        })
    }

    /// Overwrites the remains of older snapshots.
    pub(super) fn wipe(&self) -> Result<(), io::Error> {
        self.store.wipe()
    }

    /// Closes the file. Every later call fails.
    pub fn close(&self) {
        self.store.close();
    }

    /// Stores this snapshot unless the stored one is newer: a snapshot taken here may finish after
    /// one has arrived from the leader, and the log is purged up to the newest.
    pub(super) fn save(&self, meta: &SnapshotMeta, state: &[u8]) -> Result<(), io::Error> {
        let encoded = encoding::encode_snapshot_meta(meta);
        self.store.commit(|transaction| {
            let mut table = transaction.open_table(SNAPSHOT).map_err(failed)?;
            let newest = match table.get(META).map_err(failed)? {
                Some(bytes) => encoding::decode_snapshot_meta(bytes.value())?.last_log_id,
                None => None,
            };
            if newest > meta.last_log_id {
                return Ok(());
            }
            table.insert(META, &encoded[..]).map_err(failed)?;
            table.insert(STATE, state).map_err(failed)?;
            Ok(())
        })?;
        let largest = self.largest.fetch_max(state.len(), Relaxed);
        if largest > COMPACT_ABOVE.max(state.len().saturating_mul(4)) {
            self.store.compact()?;
            self.largest.store(state.len(), Relaxed);
        }
        Ok(())
    }

    /// The stored snapshot, if there is one.
    pub(super) fn newest(&self) -> Result<Option<Snapshot>, io::Error> {
        self.store.read(|transaction| {
            let table = transaction.open_table(SNAPSHOT).map_err(failed)?;
            let (Some(meta), Some(state)) = (
                table.get(META).map_err(failed)?,
                table.get(STATE).map_err(failed)?,
            ) else {
                return Ok(None);
            };
            Ok(Some(Snapshot {
                meta: encoding::decode_snapshot_meta(meta.value())?,
                snapshot: Bytes::copy_from_slice(state.value()),
            }))
        })
    }
}

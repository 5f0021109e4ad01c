//! Opens a log: checks its owner and its integrity, and moves the entries in its tail into its
//! tables.

use std::{io, sync::Arc};

use hanse_core::id::{FederationId, NodeId};
use hanse_operator_member::environment::Directory;
use parking_lot::Mutex;
use redb::{ReadableTable as _, ReadableTableMetadata as _};

use super::{COMMITTED, COMPACT_AFTER, Committed, ENTRIES, LogStore, MARKS, Shared, TAIL};
use crate::replicate::{
    encoding,
    recent::{Recent, Rows},
    storage::{Store, failed},
    tail::{Key, OpenTailError, Tail},
};

/// The name of the log's database file.
const FILE: &str = "log.redb";

const BELONGS_TO: &str = "belongs to";

/// Why a log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenLogError {
    #[error("failed to open the log")]
    Open(#[source] redb::DatabaseError),
    #[error("failed to read the log")]
    Read(#[source] io::Error),
    #[error("this replica had a log, and it is gone")]
    Lost,
    #[error("the log of this replica is damaged: entries that it has confirmed cannot be read")]
    Damaged,
    #[error(
        "the log belongs to node {node} of federation {federation}; give each voter a data directory of its own, and an empty one a new node"
    )]
    BelongsToAnother {
        federation: FederationId,
        node: NodeId,
    },
}

impl LogStore {
    /// Opens the log of `node` in `federation`. A log never changes its node, because a voter that
    /// opened another node's log would vote in that node's name. A missing log is created only if
    /// `is_new`. For any other node, a missing log means that its vote is lost.
    pub fn open(
        directory: &dyn Directory,
        federation: FederationId,
        node: NodeId,
        is_new: bool,
    ) -> Result<Self, OpenLogError> {
        let exists = Store::exists(directory, FILE, is_new).map_err(OpenLogError::Read)?;
        if !is_new && !exists {
            return Err(OpenLogError::Lost);
        }
        let log = Self {
            shared: Arc::new(Shared {
                store: Store::open(directory, FILE).map_err(OpenLogError::Open)?,
                tail: Mutex::default(),
                committed: Mutex::default(),
                recent: Recent::default(),
                // The free space that an earlier process left in the file is unknown, so the first
                // purge compacts the file.
                taken: COMPACT_AFTER.into(),
            }),
        };
        match log
            .claim(federation, node, is_new)
            .map_err(OpenLogError::Read)?
        {
            None => return Err(OpenLogError::Lost),
            Some(owner) if owner == (federation, node) => {}
            Some((federation, node)) => {
                return Err(OpenLogError::BelongsToAnother { federation, node });
            }
        }
        *log.committed() = Committed {
            position: log
                .mark(COMMITTED, encoding::decode_log_id)
                .map_err(OpenLogError::Read)?,
            stored: true,
        };
        log.open_tail(directory)?;
        if log.has_gap().map_err(OpenLogError::Read)? {
            return Err(OpenLogError::Damaged);
        }
        Ok(log)
    }

    /// Whether an entry is missing between others: the engine looks only at the first and the last.
    fn has_gap(&self) -> io::Result<bool> {
        self.shared.store.read(|transaction| {
            let entries = transaction.open_table(ENTRIES).map_err(failed)?;
            let first = entries.first().map_err(failed)?;
            let last = entries.last().map_err(failed)?;
            let length = first.zip(last).map_or(0, |((first, _), (last, _))| {
                last.value() - first.value() + 1
            });
            Ok(entries.len().map_err(failed)? != length)
        })
    }

    /// Opens the tail, and moves the entries that an earlier process left there into the tables.
    fn open_tail(&self, directory: &dyn Directory) -> Result<(), OpenLogError> {
        let key = self.mark(TAIL, |key| Ok(Key::try_from(key).unwrap_or_default()));
        let key = key.map_err(OpenLogError::Read)?;
        let (tail, batches) = Tail::open(directory, key).map_err(|error| match error {
            OpenTailError::Lost => OpenLogError::Lost,
            OpenTailError::Damaged => OpenLogError::Damaged,
            OpenTailError::Read(error) => OpenLogError::Read(error),
        })?;
        self.restore(&batches)
            .map_err(|error| OpenLogError::Read(error.into()))?;
        *self.shared.tail.lock() = Some(tail);
        self.write(|_, _| Ok(())).map_err(OpenLogError::Read)
    }

    fn restore(&self, batches: &[Vec<u8>]) -> Result<(), encoding::DecodeError> {
        let mut rows = Rows::new();
        for batch in batches {
            let (committed, entries) = encoding::decode_batch(batch)?;
            for entry in entries {
                let index = encoding::decode_entry(&entry)?.log_id.index();
                rows.insert(index, entry.into());
            }
            self.committed().position = committed;
        }
        self.shared.recent.restore(rows);
        Ok(())
    }

    /// Returns the federation and the node that own the log. A log without an owner is assigned to
    /// `node` if `is_new`.
    fn claim(
        &self,
        federation: FederationId,
        node: NodeId,
        is_new: bool,
    ) -> io::Result<Option<(FederationId, NodeId)>> {
        self.shared.store.commit(|transaction| {
            transaction.open_table(ENTRIES).map_err(failed)?;
            let mut marks = transaction.open_table(MARKS).map_err(failed)?;
            if let Some(owner) = marks.get(BELONGS_TO).map_err(failed)? {
                return decode_owner(owner.value()).map(Some);
            }
            if !is_new {
                return Ok(None);
            }
            let owner = [&[1], &federation.0[..], &node.0.to_be_bytes()[..]].concat();
            marks.insert(BELONGS_TO, &owner[..]).map_err(failed)?;
            Ok(Some((federation, node)))
        })
    }
}

fn decode_owner(bytes: &[u8]) -> io::Result<(FederationId, NodeId)> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the log's owner is unreadable");
    let [1, rest @ ..] = bytes else {
        return Err(damaged());
    };
    let (federation, node) = rest.split_first_chunk::<16>().ok_or_else(damaged)?;
    let node = <[u8; 8]>::try_from(node).map_err(|_| damaged())?;
    Ok((FederationId(*federation), NodeId(u64::from_be_bytes(node))))
}

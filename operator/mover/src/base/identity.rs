//! The identity of the data in a volume, which tells whether one copy continues (descends from)
//! another copy. The comparison needs no clock and no ledger.

use std::{collections::BTreeSet, ffi::OsStr, os::unix::ffi::OsStrExt, time::SystemTime};

use ring::digest;
use rustic_core::Id;
use serde::{Deserialize, Serialize};

/// The maximum number of branches in a position. It keeps a marker below 2 KiB, half of the space
/// for extended attributes in ext4.
const MAX_BRANCHES: usize = 48;

/// A point in the history of a dataset.
///
/// A primary numbers its copies. Each process of a primary starts a new branch, so volumes that
/// were restored from a backup never repeat a position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub dataset: Id,
    /// The id of each branch with the number of its last copy, the oldest branch first.
    pub branches: Vec<(u32, u64)>,
}

impl Position {
    /// The position before the first copy, and of every copy that a mover without markers made.
    pub(crate) fn start(dataset: Id) -> Self {
        Self {
            dataset,
            branches: Vec::new(),
        }
    }

    pub(crate) fn number(&self) -> u64 {
        self.branches.last().map_or(0, |(_, number)| *number)
    }

    /// Whether `earlier` is this position or an ancestor of it.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        let is_on_the_way = |(branch, number): &(u32, u64)| {
            let mut branches = self.branches.iter();
            branches.any(|(own, last)| own == branch && last >= number)
        };
        self.dataset == earlier.dataset && earlier.branches.last().is_none_or(is_on_the_way)
    }

    /// Returns the position of the copy `number` on `branch`. `branch` is either the last branch or
    /// a new branch that starts at this position.
    pub(crate) fn at(&self, branch: u32, number: u64) -> Self {
        let mut branches = self.branches.clone();
        branches.pop_if(|(last, _)| *last == branch);
        branches.push((branch, number));
        branches.drain(..branches.len().saturating_sub(MAX_BRANCHES));
        Self {
            dataset: self.dataset,
            branches,
        }
    }
}

/// How the files of a volume relate to its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    /// An application may have written to the volume since the copy at the position.
    Ahead,
    /// A restore to the position has begun and not ended.
    Partial,
    /// The files are the copy at the position, unless a file was modified after this time.
    Equal(SystemTime),
}

/// The marker in each volume. The store keeps the marker that was written last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub position: Position,
    pub content: Content,
    /// The hashed names of the volumes that have this marker. A volume of another name is a new
    /// claim, not a replaced claim.
    pub volumes: BTreeSet<u32>,
}

impl Identity {
    pub(crate) fn includes(&self, volume: &OsStr) -> bool {
        self.volumes.contains(&name_hash(volume))
    }

    pub(crate) fn with(&self, content: Content) -> Self {
        Self {
            content,
            ..self.clone()
        }
    }
}

/// Hashes a claim's name for the marker. A name may have 253 characters, and 16 such names would
/// not fit into a marker.
pub(crate) fn name_hash(name: &OsStr) -> u32 {
    let hash = digest::digest(&digest::SHA256, name.as_bytes());
    u32::from_be_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default())
}

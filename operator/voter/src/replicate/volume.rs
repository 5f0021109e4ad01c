//! The replicas that a volume holds: a directory for each seat, because a seat belongs to one
//! volume for ever.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use hanse_core::id::NodeId;
use hanse_operator_member::environment::{Directory, Disk};

use super::backup::RESTORED;

/// The replicas in one data directory.
#[derive(Clone)]
pub struct Replicas {
    disk: Arc<dyn Disk>,
    path: PathBuf,
}

impl Replicas {
    /// Returns the replicas in `data_dir`.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        let path = data_dir.join("ledger");
        Self { disk, path }
    }

    /// Returns the directory of the replica of seat `node`.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Arc<dyn Directory> {
        self.disk.directory(self.path.join(node.to_string()))
    }

    /// The newest seat with a replica here, in the ledger whose first index is `first`.
    pub fn newest(&self, first: u64) -> io::Result<Option<NodeId>> {
        let seats = self.seats()?.into_iter();
        Ok(seats.filter(|seat| seat.0 >= first).max())
    }

    /// All seats with a replica here.
    fn seats(&self) -> io::Result<BTreeSet<NodeId>> {
        let names = self.disk.directory(self.path.clone()).names()?;
        let seats = names
            .iter()
            .filter_map(|name| name.parse().ok().map(NodeId));
        Ok(seats.filter(|seat| *seat != RESTORED).collect())
    }

    /// Deletes the replicas of all seats before `node` but the last one.
    pub fn forget_before(&self, node: NodeId) -> io::Result<()> {
        let mut former = self.seats()?;
        former.retain(|seat| *seat < node);
        former.pop_last();
        let mut former = former.into_iter();
        former.try_for_each(|seat| self.of(seat).remove())
    }

    /// Records why the replica of `node` must not be opened again. Its files stay unchanged for
    /// inspection.
    pub async fn give_up(&self, node: NodeId, why: &str) -> io::Result<()> {
        let note = why.as_bytes().to_vec();
        self.disk.replace_durably(self.note(node), note).await
    }

    /// Returns the reason why the replica of `node` was given up, if it was.
    #[must_use]
    pub fn given_up(&self, node: NodeId) -> Option<String> {
        let note = self.disk.read(&self.note(node)).ok()?;
        Some(String::from_utf8_lossy(&note).into_owned())
    }

    fn note(&self, node: NodeId) -> PathBuf {
        self.path.join(node.to_string()).join("given-up.txt")
    }

    /// Whether this volume has a restored backup from which the ledger has not been recovered yet.
    #[must_use]
    pub fn has_restored(&self) -> bool {
        let names = self.of(RESTORED).names();
        names.is_ok_and(|names| !names.is_empty())
    }

    /// Deletes a restored backup. It is useless once a replica votes, and would be outdated at the
    /// next loss.
    pub fn forget_restored(&self) -> io::Result<()> {
        self.of(RESTORED).remove()
    }
}

//! Checks a whole copy before the first write.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
    time::SystemTime,
};

use anyhow::Result;
use rustic_core::{FileType, Id, TreeId};

use crate::store::{
    Indexed,
    backend::Files,
    local::Local,
    tree::{self, invalid},
};

/// The maximum number of entries in a copy: about the number of inodes in a terabyte of ext4.
/// Without a limit, shared subtrees could multiply the entries without bound.
const MAX_ENTRIES: u64 = 64 << 20;
/// The maximum number of trees that a follower caches as valid. They take about 15 MB.
const MAX_KNOWN_TREES: usize = 100_000;

/// The summary of a validated copy.
pub(crate) struct CopySummary {
    /// Each volume with the number of entries in its root.
    pub volumes: BTreeMap<OsString, usize>,
    /// The latest mtime.
    pub newest: SystemTime,
    /// The number of entries that are not directories.
    pub files: u64,
}

/// The summary of a validated tree.
#[derive(Clone, Copy)]
struct Summary {
    /// The number of direct children of the tree.
    children: usize,
    /// The number of entries at all depths.
    entries: u64,
    files: u64,
    newest: SystemTime,
}

/// The trees that earlier copies have shown to be valid, each with its depth.
#[derive(Default)]
pub(crate) struct KnownTrees {
    summaries: BTreeMap<(TreeId, usize), Summary>,
    /// The packs and index files that the cached summaries depend on, each with its ctime.
    store_files: BTreeSet<(Id, i64, i64)>,
}

impl KnownTrees {
    /// Forgets all trees if a file of the store was removed or changed, as by a prune or by damage.
    pub(crate) fn check_store(&mut self, files: &Local) -> Result<()> {
        let mut store_files = BTreeSet::new();
        for kind in [FileType::Index, FileType::Pack] {
            for (id, _) in files.list(kind)? {
                let found = fs::metadata(files.path(kind, &id))?;
                store_files.insert((id, found.ctime(), found.ctime_nsec()));
            }
        }
        if !self.store_files.is_subset(&store_files) {
            self.summaries.clear();
        }
        self.store_files = store_files;
        Ok(())
    }

    /// Checks the trees of a copy that are not yet known. With `read_data`, it checks all trees and
    /// also decrypts every chunk.
    pub(crate) fn validate(
        &mut self,
        repository: &Indexed,
        snapshot: Id,
        volumes: &Path,
        read_data: bool,
    ) -> Result<CopySummary> {
        if read_data {
            self.summaries.clear();
        }
        let mut pass = Pass {
            repository,
            summaries: &mut self.summaries,
            read_data,
            entries: 0,
        };
        let mut outline = CopySummary {
            volumes: BTreeMap::new(),
            newest: SystemTime::UNIX_EPOCH,
            files: 0,
        };
        for node in tree::entries(repository, tree::root(repository, snapshot)?, 0)?.nodes() {
            let name = node.name().into_owned();
            tree::check_mount_point(volumes, &name, node)?;
            let summary = pass.summarize(tree::subtree(node)?, 1)?;
            let mtime = node.meta.mtime.map_or(SystemTime::UNIX_EPOCH, Into::into);
            outline.volumes.insert(name, summary.children);
            outline.newest = outline.newest.max(summary.newest).max(mtime);
            outline.files += summary.files;
        }
        Ok(outline)
    }
}

/// Checks all trees of a copy. With `read_data`, it also decrypts every chunk.
pub(crate) fn validate(
    repository: &Indexed,
    snapshot: Id,
    volumes: &Path,
    read_data: bool,
) -> Result<CopySummary> {
    KnownTrees::default().validate(repository, snapshot, volumes, read_data)
}

/// The validation of one copy.
struct Pass<'a> {
    repository: &'a Indexed,
    summaries: &'a mut BTreeMap<(TreeId, usize), Summary>,
    read_data: bool,
    /// The number of entries that the pass has counted so far.
    entries: u64,
}

impl Pass<'_> {
    fn summarize(&mut self, tree: TreeId, depth: usize) -> Result<Summary> {
        if let Some(known) = self.summaries.get(&(tree, depth)).copied() {
            self.count(known.entries)?;
            return Ok(known);
        }
        let (mut summary, subtrees) = self.check_entries(tree, depth)?;
        self.count(summary.entries)?;
        for subtree in subtrees {
            let below = self.summarize(subtree, depth + 1)?;
            summary.entries += below.entries;
            summary.files += below.files;
            summary.newest = summary.newest.max(below.newest);
        }
        if self.summaries.len() < MAX_KNOWN_TREES {
            self.summaries.insert((tree, depth), summary);
        }
        Ok(summary)
    }

    /// Checks the entries of one tree, and returns its subtrees.
    fn check_entries(&self, tree: TreeId, depth: usize) -> Result<(Summary, Vec<TreeId>)> {
        let entries = tree::entries(self.repository, tree, depth)?;
        let (mut newest, mut subtrees) = (SystemTime::UNIX_EPOCH, Vec::new());
        for node in entries.nodes() {
            if let Some(mtime) = node.meta.mtime {
                newest = newest.max(mtime.into());
            }
            if node.is_dir() {
                subtrees.push(tree::subtree(node)?);
            }
            for chunk in tree::chunks(node) {
                tree::chunk_length(self.repository, chunk)?;
                if self.read_data {
                    tree::read_chunk(self.repository, chunk)?;
                }
            }
        }
        let children = entries.nodes().len();
        let summary = Summary {
            children,
            entries: children as u64,
            files: (children - subtrees.len()) as u64,
            newest,
        };
        Ok((summary, subtrees))
    }

    fn count(&mut self, entries: u64) -> Result<()> {
        self.entries += entries;
        if self.entries > MAX_ENTRIES {
            return Err(invalid(format!("it has more than {MAX_ENTRIES} entries")));
        }
        Ok(())
    }
}

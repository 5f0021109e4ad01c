//! Reads and validates the untrusted tree of a copy.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    fs,
    os::unix::ffi::OsStrExt,
    path::Path,
    time::SystemTime,
};

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use rustic_core::{
    DataId, Id, TreeId,
    repofile::{BlobType, Node, NodeType, SnapshotFile},
};

use crate::{
    problem::{Cause, damaged},
    store::{CHUNK_BYTES, Indexed},
};

/// The nesting of directories. Each level takes a stack frame on a follower and a descriptor on a primary.
pub(crate) const MAX_DEPTH: usize = 256;
/// The entries of a copy, about the inodes of a terabyte of ext4. Shared subtrees could otherwise multiply without end.
const MAX_ENTRIES: usize = 64 << 20;

pub(crate) type Entries = BTreeMap<OsString, Node>;

/// The directory with the marker, in a volume without extended attributes.
pub(crate) const MARKER_DIRECTORY: &str = ".hanse-data";

/// Whether a name belongs to the file system or to the mover. The mount points have depth 0.
pub(crate) fn is_ignored(name: &OsStr, depth: usize) -> bool {
    depth <= 1 && (name == "lost+found" || name == MARKER_DIRECTORY)
}

pub(crate) fn root(repository: &Indexed, snapshot: Id) -> Result<TreeId> {
    Ok(repository
        .get_file::<SnapshotFile>(&snapshot.into())
        .map_err(damaged)?
        .tree)
}

/// The entries of a directory that are to be restored. Each name is one plain path component.
pub(crate) fn entries(repository: &Indexed, tree: TreeId, depth: usize) -> Result<Entries> {
    if depth > MAX_DEPTH {
        return Err(invalid("directories are nested too deeply".to_owned()));
    }
    let mut entries = Entries::new();
    for node in repository.get_tree(&tree).map_err(damaged)?.nodes {
        let name = node.name().into_owned();
        let bytes = name.as_bytes();
        if matches!(bytes, b"" | b"." | b"..") || bytes.contains(&b'/') || bytes.contains(&0) {
            return Err(invalid(format!("\"{}\" is no file name", node.name)));
        }
        if let Some(twin) = entries.insert(name, node) {
            return Err(invalid(format!("the name \"{}\" occurs twice", twin.name)));
        }
    }
    entries.retain(|name, node| {
        let is_device = matches!(
            node.node_type,
            NodeType::Dev { .. } | NodeType::Chardev { .. } | NodeType::Socket
        );
        !is_device && !is_ignored(name, depth)
    });
    Ok(entries)
}

pub(crate) fn subtree(node: &Node) -> Result<TreeId> {
    node.subtree
        .ok_or_else(|| invalid(format!("the directory \"{}\" has no tree", node.name)))
}

pub(crate) fn chunks(node: &Node) -> &[DataId] {
    node.content.as_deref().unwrap_or_default()
}

pub(crate) fn chunk_length(repository: &Indexed, chunk: &DataId) -> Result<usize> {
    let length = usize::try_from(
        repository
            .get_index_entry(chunk)
            .map_err(damaged)?
            .data_length(),
    )?;
    if length > CHUNK_BYTES {
        return Err(invalid(format!("a chunk has {length} bytes")));
    }
    Ok(length)
}

pub(crate) fn read_chunk(repository: &Indexed, chunk: &DataId) -> Result<Bytes> {
    repository
        .cat_blob(BlobType::Data, &chunk.to_hex())
        .map_err(damaged)
}

/// The facts about a valid copy.
pub(crate) struct Outline {
    /// Each volume with the number of entries in its root.
    pub volumes: BTreeMap<OsString, usize>,
    /// The latest mtime.
    pub newest: SystemTime,
    /// The number of entries that are no directories.
    pub files: u64,
}

/// Checks a whole copy before the first write. With `read_data`, it also decrypts every chunk.
pub(crate) fn validate(
    repository: &Indexed,
    snapshot: Id,
    volumes: &Path,
    read_data: bool,
) -> Result<Outline> {
    let mut queue = vec![(root(repository, snapshot)?, 0, None)];
    let mut count = 0;
    let mut outline = Outline {
        volumes: BTreeMap::new(),
        newest: SystemTime::UNIX_EPOCH,
        files: 0,
    };
    while let Some((tree, depth, volume)) = queue.pop() {
        let entries = entries(repository, tree, depth)?;
        outline
            .volumes
            .extend(volume.map(|name| (name, entries.len())));
        for (name, node) in entries {
            if let Some(mtime) = node.meta.mtime {
                outline.newest = outline.newest.max(mtime.into());
            }
            count += 1;
            if count > MAX_ENTRIES {
                return Err(invalid(format!("it has more than {MAX_ENTRIES} entries")));
            }
            if depth == 0 {
                check_mount_point(volumes, &name, &node)?;
            }
            if node.is_dir() {
                queue.push((subtree(&node)?, depth + 1, (depth == 0).then_some(name)));
            } else {
                outline.files += 1;
            }
            for chunk in chunks(&node) {
                chunk_length(repository, chunk)?;
                if read_data {
                    read_chunk(repository, chunk)?;
                }
            }
        }
    }
    Ok(outline)
}

pub(crate) fn check_mount_point(volumes: &Path, name: &OsStr, node: &Node) -> Result<()> {
    let exists = fs::symlink_metadata(volumes.join(name)).is_ok_and(|found| found.is_dir());
    (exists && node.is_dir())
        .then_some(())
        .with_context(|| format!("\"{}\" is no volume of this follower", node.name))
        .context(Cause::Invalid)
}

fn invalid(detail: String) -> anyhow::Error {
    anyhow!(detail).context(Cause::Invalid)
}

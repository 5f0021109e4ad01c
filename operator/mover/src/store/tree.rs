//! Reads the untrusted tree of a copy.

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt, path::Path};

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use rustic_core::{
    DataId, Id, TreeId,
    repofile::{BlobType, Node, NodeType, SnapshotFile},
};

use crate::{
    base::problem::{Cause, damaged},
    store::{CHUNK_BYTES, Indexed},
};

/// The maximum nesting depth of directories. Each level takes a stack frame on a follower and a
/// file descriptor on a primary.
pub(crate) const MAX_DEPTH: usize = 256;

/// The nodes of a directory, by name. A map would take twice the memory.
#[derive(Default)]
pub(crate) struct Entries {
    nodes: Vec<Node>,
    /// Whether restic has escaped a byte in any name. Otherwise a search need not unescape each
    /// name that it passes.
    has_escapes: bool,
}

impl Entries {
    pub(crate) fn get(&self, name: &OsStr) -> Option<&Node> {
        let position = if self.has_escapes {
            self.nodes.binary_search_by(|node| (*node.name()).cmp(name))
        } else {
            self.nodes
                .binary_search_by(|node| node.name.as_bytes().cmp(name.as_bytes()))
        };
        self.nodes.get(position.ok()?)
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }
}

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
    let mut nodes = repository.get_tree(&tree).map_err(damaged)?.nodes;
    for node in &mut nodes {
        let name = node.name();
        let bytes = name.as_bytes();
        if matches!(bytes, b"" | b"." | b"..") || bytes.contains(&b'/') || bytes.contains(&0) {
            return Err(invalid(format!("\"{}\" is no file name", node.name)));
        }
        node.content.iter_mut().for_each(Vec::shrink_to_fit);
    }
    nodes.sort_unstable_by(|one, other| one.name().cmp(&other.name()));
    if let Some([_, twin]) = nodes
        .windows(2)
        .find(|pair| pair[0].name() == pair[1].name())
    {
        return Err(invalid(format!("the name \"{}\" occurs twice", twin.name)));
    }
    nodes.retain(|node| {
        let is_device = matches!(
            node.node_type,
            NodeType::Dev { .. } | NodeType::Chardev { .. } | NodeType::Socket
        );
        !is_device && !is_ignored(&node.name(), depth)
    });
    nodes.shrink_to_fit();
    let has_escapes = nodes.iter().any(|node| node.name.contains('\\'));
    Ok(Entries { nodes, has_escapes })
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

pub(crate) fn check_mount_point(volumes: &Path, name: &OsStr, node: &Node) -> Result<()> {
    let exists = fs::symlink_metadata(volumes.join(name)).is_ok_and(|found| found.is_dir());
    (exists && node.is_dir())
        .then_some(())
        .with_context(|| format!("\"{}\" is no volume of this follower", node.name))
        .context(Cause::Invalid)
}

pub(crate) fn invalid(detail: String) -> anyhow::Error {
    anyhow!(detail).context(Cause::Invalid)
}

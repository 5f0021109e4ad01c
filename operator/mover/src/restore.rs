//! Makes the volumes equal to a copy. The walk goes from the top down and enters only real directories, so no path leads through
//! a symlink. Nothing else may write to the volumes meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirBuilder, Metadata},
    io,
    os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, symlink},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use rustic_core::{
    DataId, Id,
    repofile::{Node, NodeType},
};

use crate::{
    attributes, content, disk,
    problem::{self, Cause},
    store::Indexed,
    tree::{self, Entries},
};

/// The permissions of the owner that changing a directory and changing a file need.
const DIRECTORY_ACCESS: u32 = 0o700;
const FILE_ACCESS: u32 = 0o600;

/// A device and an inode number.
type Inode = (u64, u64);

/// Restores and syncs a snapshot. `base` is a snapshot that the volumes equal now; without it, every file is read and compared.
pub(crate) fn restore(
    repository: &Indexed,
    snapshot: Id,
    base: Option<Id>,
    volumes: &Path,
) -> Result<()> {
    let pass = |base, only_shrink| {
        problem::contain(|| each_volume(repository, snapshot, base, volumes, only_shrink))
            .map_err(|error| problem::classify(error, Cause::VolumeFull, Cause::VolumeFailed))
    };
    match pass(base, false) {
        // The room may be taken by files that the walk would have removed later.
        Err(error) if problem::cause(&error) == Some(Cause::VolumeFull) => {
            pass(None, true).and_then(|()| pass(None, false))
        }
        outcome => outcome,
    }
}

fn each_volume(
    repository: &Indexed,
    snapshot: Id,
    base: Option<Id>,
    volumes: &Path,
    only_shrink: bool,
) -> Result<()> {
    let top = |snapshot| tree::entries(repository, tree::root(repository, snapshot)?, 0);
    let base = base.and_then(|base| top(base).ok()).unwrap_or_default();
    for (name, node) in top(snapshot)? {
        tree::check_mount_point(volumes, &name, &node)?;
        let path = volumes.join(&name);
        let mut walk = Walk {
            repository,
            only_shrink,
            links: BTreeMap::new(),
            kept: BTreeSet::new(),
        };
        walk.directory(&path, &node, base.get(&name), 1)?;
        // A mount point may belong to the storage driver.
        _ = attributes::apply(&path, &node);
        disk::sync_file_system(&path)?;
    }
    Ok(())
}

/// The walk through one volume.
struct Walk<'a> {
    repository: &'a Indexed,
    /// The walk frees room and writes nothing.
    only_shrink: bool,
    /// The first path and the content of each inode of the primary that has several names.
    links: BTreeMap<Inode, (PathBuf, Vec<DataId>)>,
    /// The local inodes with several names that already serve a file of the copy.
    kept: BTreeSet<Inode>,
}

impl Walk<'_> {
    fn directory(
        &mut self,
        path: &Path,
        node: &Node,
        base: Option<&Node>,
        depth: usize,
    ) -> Result<()> {
        let wanted = tree::entries(self.repository, tree::subtree(node)?, depth)?;
        let is_unchanged = base.is_some_and(|base| base.subtree == node.subtree);
        let changed_base = base
            .filter(|_| !is_unchanged)
            .and_then(|base| tree::entries(self.repository, base.subtree?, depth).ok())
            .unwrap_or_default();
        let base = if is_unchanged { &wanted } else { &changed_base };
        remove_extras(path, &wanted, depth).with_context(|| path.display().to_string())?;
        for (name, node) in &wanted {
            let (path, base) = (path.join(name), base.get(name));
            let place = || path.display().to_string();
            let exists = self.entry(&path, node, base).with_context(place)?;
            if exists && node.is_dir() {
                self.directory(&path, node, base, depth + 1)?;
            }
            if !self.only_shrink {
                attributes::apply(&path, node).with_context(place)?;
            }
        }
        Ok(())
    }

    /// Restores an entry without its attributes and children. Returns whether the entry exists afterwards.
    fn entry(&mut self, path: &Path, node: &Node, base: Option<&Node>) -> Result<bool> {
        let mut found = match fs::symlink_metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?),
        };
        if let Some(misfit) = found.take_if(|found| !fits(path, found, node)) {
            remove(path, &misfit)?;
        }
        if self.only_shrink {
            if let Some(file) = found
                .as_ref()
                .filter(|found| found.is_file() && found.nlink() == 1)
            {
                let size = content::size(self.repository, node)?;
                if file.len() > size {
                    attributes::unlock(path, file, FILE_ACCESS);
                    content::open(path)?.set_len(size)?;
                }
            }
            return Ok(found.is_some());
        }
        match node.node_type {
            NodeType::File => self.file(path, node, base, found)?,
            _ if found.is_some() => {}
            NodeType::Dir => DirBuilder::new().mode(DIRECTORY_ACCESS).create(path)?,
            NodeType::Symlink { .. } => symlink(node.node_type.to_link(), path)?,
            _ => create_fifo(path)?,
        }
        Ok(true)
    }

    fn file(
        &mut self,
        path: &Path,
        node: &Node,
        base: Option<&Node>,
        mut found: Option<Metadata>,
    ) -> Result<()> {
        let chunks = tree::chunks(node);
        if node.meta.links > 1 {
            let source = (node.meta.device_id, node.meta.inode);
            let (first, content) = self
                .links
                .entry(source)
                .or_insert_with(|| (path.to_owned(), chunks.to_vec()));
            if first != path && content == chunks {
                return Ok(hard_link(first, path, found.as_ref())?);
            }
        }
        // Two names that shared an inode are separate files now.
        if found
            .take_if(|found| self.kept.contains(&inode(found)))
            .is_some()
        {
            fs::remove_file(path)?;
        }
        let mut known = None;
        if let Some(found) = &found {
            if found.nlink() > 1 {
                self.kept.insert(inode(found));
            }
            known = base
                .filter(|base| content::is_untouched(self.repository, found, base))
                .map(tree::chunks);
            if known == Some(chunks) {
                return Ok(());
            }
            attributes::unlock(path, found, FILE_ACCESS);
        }
        let file = match (content::open(path), found) {
            // A file of another owner can still be replaced.
            (Err(error), Some(found)) if error.kind() == io::ErrorKind::PermissionDenied => {
                fs::remove_file(path)?;
                self.kept.remove(&inode(&found));
                known = None;
                content::open(path)?
            }
            (file, _) => file?,
        };
        content::write(self.repository, &file, node, known)
    }
}

fn inode(found: &Metadata) -> Inode {
    (found.dev(), found.ino())
}

/// Whether an existing entry can become `node` in place.
fn fits(path: &Path, found: &Metadata, node: &Node) -> bool {
    match node.node_type {
        NodeType::File => found.is_file(),
        NodeType::Dir => found.is_dir(),
        NodeType::Symlink { .. } => fs::read_link(path)
            .is_ok_and(|target| target.as_os_str() == node.node_type.to_link().as_os_str()),
        _ => found.file_type().is_fifo(),
    }
}

fn hard_link(first: &Path, path: &Path, found: Option<&Metadata>) -> io::Result<()> {
    if let Some(found) = found {
        if inode(found) == inode(&fs::symlink_metadata(first)?) {
            return Ok(());
        }
        fs::remove_file(path)?;
    }
    fs::hard_link(first, path)
}

#[cfg(target_os = "linux")]
fn create_fifo(path: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, FileType, Mode, mknodat};
    Ok(mknodat(
        CWD,
        path,
        FileType::Fifo,
        Mode::RUSR | Mode::WUSR,
        0,
    )?)
}

#[cfg(not(target_os = "linux"))]
fn create_fifo(_path: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

fn remove_extras(directory: &Path, wanted: &Entries, depth: usize) -> io::Result<()> {
    attributes::unlock(
        directory,
        &fs::symlink_metadata(directory)?,
        DIRECTORY_ACCESS,
    );
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        if !wanted.contains_key(&name) && !tree::is_ignored(&name, depth) {
            remove(&entry.path(), &entry.metadata()?)?;
        }
    }
    Ok(())
}

/// Removes an entry with everything in it. The length of a path bounds the recursion.
fn remove(path: &Path, found: &Metadata) -> io::Result<()> {
    if !found.is_dir() {
        return fs::remove_file(path);
    }
    fs::remove_dir_all(path).or_else(|_| {
        remove_extras(path, &Entries::new(), usize::MAX)?;
        fs::remove_dir(path)
    })
}

//! Makes the volumes equal to a copy. The walk goes from the top down and enters only real
//! directories, so no path leads through a symlink. Nothing else may write to the volumes
//! meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::{self, DirBuilder, File, Metadata},
    io,
    os::{
        fd::AsRawFd,
        unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, symlink},
    },
    path::{Path, PathBuf},
    rc::Rc,
};

use anyhow::{Context, Result};
use rustic_core::{
    DataId, Id,
    repofile::{Node, NodeType},
};
use rustix::io::Errno;

use crate::{
    base::{
        disk,
        gaps::Gaps,
        problem::{self, Cause},
    },
    files::{
        attributes, content,
        fingerprints::{Baseline, Fingerprints},
        survey::Inode,
    },
    store::{Indexed, tree},
};

/// The owner's permission bits that are needed to change a directory, and to change a file.
const DIRECTORY_ACCESS: u32 = 0o700;
const FILE_ACCESS: u32 = 0o600;

/// The maximum length of a directory's path. It leaves room for a name within the 4,096 bytes that
/// a path may have.
const MAX_PATH_BYTES: usize = 3 << 10;

/// A snapshot that the volumes equal now.
#[derive(Clone, Copy)]
pub(crate) struct Base<'a> {
    pub snapshot: Id,
    /// The fingerprints from before the restore of that snapshot. Without them, every directory is
    /// compared.
    pub baseline: Option<&'a Baseline>,
    pub fingerprints: &'a Fingerprints,
}

/// Restores and syncs a snapshot. Without a `base`, every file is read and compared. The entries in
/// `gaps` stay as they are. Returns these gaps, plus the entries that this file system rejects.
pub(crate) fn restore(
    repository: &Indexed,
    snapshot: Id,
    base: Option<Base<'_>>,
    volumes: &Path,
    gaps: &Gaps,
) -> Result<Gaps> {
    let pass = |base, only_shrink| {
        let mut walk = Walk {
            repository,
            base,
            only_shrink,
            gaps: gaps.clone(),
            links: BTreeMap::new(),
            kept: BTreeSet::new(),
        };
        problem::contain(|| walk.each_volume(snapshot, volumes))
            .map(|()| walk.gaps)
            .map_err(|error| problem::classify(error, Cause::VolumeFull, Cause::VolumeFailed))
    };
    match pass(base, false) {
        // Files that the walk would have removed later may occupy the space, so free the space
        // first and retry.
        Err(error) if problem::cause(&error) == Some(Cause::VolumeFull) => {
            pass(None, true).and_then(|_| pass(None, false))
        }
        outcome => outcome,
    }
}

/// An entry of a volume.
#[derive(Clone)]
struct Place {
    /// The entry's path relative to the directory of the volumes, which may be too long for the
    /// kernel.
    name: PathBuf,
    /// A path to the entry that is valid while `anchor` is open.
    path: PathBuf,
    anchor: Option<Rc<File>>,
}

impl Place {
    fn join(&self, name: &OsStr) -> Self {
        Self {
            name: self.name.join(name),
            path: self.path.join(name),
            anchor: self.anchor.clone(),
        }
    }

    /// Returns this directory with a path that is short enough to append the names of its entries.
    fn shortened(&self) -> io::Result<Self> {
        if self.path.as_os_str().len() <= MAX_PATH_BYTES {
            return Ok(self.clone());
        }
        let anchor = File::open(&self.path)?;
        Ok(Self {
            name: self.name.clone(),
            path: format!("/proc/self/fd/{}/.", anchor.as_raw_fd()).into(),
            anchor: Some(Rc::new(anchor)),
        })
    }
}

/// One pass through the volumes.
struct Walk<'a> {
    repository: &'a Indexed,
    base: Option<Base<'a>>,
    /// Whether the walk only frees space, by removing and truncating files.
    only_shrink: bool,
    gaps: Gaps,
    /// For each inode of the primary with several hard links: the first restored entry, and its
    /// chunks.
    links: BTreeMap<Inode, (Place, Vec<DataId>)>,
    /// The local inodes with several hard links that already hold a file of the copy.
    kept: BTreeSet<Inode>,
}

impl Walk<'_> {
    fn each_volume(&mut self, snapshot: Id, volumes: &Path) -> Result<()> {
        let repository = self.repository;
        let top = |snapshot| tree::entries(repository, tree::root(repository, snapshot)?, 0);
        let base = self.base.and_then(|base| top(base.snapshot).ok());
        let base = base.unwrap_or_default();
        for node in top(snapshot)?.nodes() {
            let name = node.name().into_owned();
            tree::check_mount_point(volumes, &name, node)?;
            let place = Place {
                path: volumes.join(&name),
                name: name.clone().into(),
                anchor: None,
            };
            self.links.clear();
            self.kept.clear();
            self.directory(&place, node, base.get(&name), 1)?;
            // A mount point may belong to the storage driver.
            _ = attributes::apply_extended(&place.path, node);
            _ = attributes::apply(&place.path, node);
            disk::sync_file_system(&place.path)?;
        }
        Ok(())
    }

    fn directory(
        &mut self,
        place: &Place,
        node: &Node,
        base: Option<&Node>,
        depth: usize,
    ) -> Result<()> {
        let is_unchanged = base.is_some_and(|base| base.subtree == node.subtree);
        if is_unchanged && self.is_untouched(&place.path) {
            return Ok(());
        }
        let wanted = tree::entries(self.repository, tree::subtree(node)?, depth)?;
        let changed_base = base
            .filter(|_| !is_unchanged)
            .and_then(|base| tree::entries(self.repository, base.subtree?, depth).ok())
            .unwrap_or_default();
        let base = if is_unchanged { &wanted } else { &changed_base };
        let stays = |name: &OsStr| {
            wanted.get(name).is_some()
                || tree::is_ignored(name, depth)
                || self.gaps.keeps(&place.name.join(name))
        };
        remove_extras(&place.path, &stays).with_context(|| place.name.display().to_string())?;
        let directory = place.shortened()?;
        for node in wanted.nodes() {
            let name = node.name();
            let (place, base) = (directory.join(&name), base.get(&name));
            let shown = || place.name.display().to_string();
            let exists = match self.entry(&place, node, base) {
                Err(error) if is_foreign_name(&error) => {
                    self.gaps.add(&place.name, error);
                    continue;
                }
                exists => exists.with_context(shown)?,
            };
            if exists && node.is_dir() {
                self.directory(&place, node, base, depth + 1)?;
            }
            if !self.only_shrink {
                self.attributes(&place, node, base).with_context(shown)?;
            }
        }
        Ok(())
    }

    /// Whether nothing below a directory has changed since the restore of the base began.
    fn is_untouched(&self, directory: &Path) -> bool {
        let Some(Base {
            baseline: Some(baseline),
            fingerprints,
            ..
        }) = self.base
        else {
            return false;
        };
        fs::symlink_metadata(directory)
            .is_ok_and(|found| fingerprints.unchanged(inode(&found), baseline).is_some())
    }

    fn attributes(&mut self, place: &Place, node: &Node, base: Option<&Node>) -> io::Result<()> {
        let is_current = base == Some(node) && node.meta.extended_attributes.is_empty();
        if !is_current && let Err(error) = attributes::apply_extended(&place.path, node) {
            let cause = format!("its extended attributes cannot be set: {error}");
            self.gaps.add(&place.name, cause);
        }
        attributes::apply(&place.path, node)
    }

    /// Restores an entry without its attributes and children. Returns whether the entry exists
    /// afterwards.
    fn entry(&mut self, place: &Place, node: &Node, base: Option<&Node>) -> Result<bool> {
        let path = &place.path;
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
            NodeType::File => self.file(place, node, base, found)?,
            _ if found.is_some() => {}
            NodeType::Dir => DirBuilder::new().mode(DIRECTORY_ACCESS).create(path)?,
            NodeType::Symlink { .. } => symlink(node.node_type.to_link(), path)?,
            _ => create_fifo(path)?,
        }
        Ok(true)
    }

    fn file(
        &mut self,
        place: &Place,
        node: &Node,
        base: Option<&Node>,
        mut found: Option<Metadata>,
    ) -> Result<()> {
        let (path, chunks) = (&place.path, tree::chunks(node));
        if node.meta.links > 1 {
            let source = (node.meta.device_id, node.meta.inode);
            let (first, content) = self
                .links
                .entry(source)
                .or_insert_with(|| (place.clone(), chunks.to_vec()));
            if first.name != place.name && content == chunks {
                return Ok(hard_link(&first.path, path, found.as_ref())?);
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

/// Whether this file system refuses the name of an entry, as too long or as wrongly encoded.
fn is_foreign_name(error: &anyhow::Error) -> bool {
    let errno = error.downcast_ref().and_then(Errno::from_io_error);
    matches!(errno, Some(Errno::NAMETOOLONG | Errno::ILSEQ))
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

fn remove_extras(directory: &Path, stays: &dyn Fn(&OsStr) -> bool) -> io::Result<()> {
    attributes::unlock(
        directory,
        &fs::symlink_metadata(directory)?,
        DIRECTORY_ACCESS,
    );
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !stays(&entry.file_name()) {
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
        remove_extras(path, &|_| false)?;
        fs::remove_dir(path)
    })
}

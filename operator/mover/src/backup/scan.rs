//! The primary's volumes as a source for rustic. The application changes them meanwhile, so each
//! entry is opened relative to its directory and never through a symlink, and its metadata is read
//! from the file descriptor.

use std::{
    collections::BTreeSet,
    ffi::{OsStr, OsString},
    fs::{self, File},
    io::{self, Read},
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
    vec,
};

use anyhow::{Result, bail, ensure};
use jiff::Timestamp;
use parking_lot::Mutex;
use rustic_core::{
    ReadSource, ReadSourceEntry, ReadSourceOpen, RusticResult, TreeId,
    repofile::{Metadata, Node, NodeType},
};
use rustix::{
    fs::{AtFlags, Dir, FileType, Stat},
    io::Errno,
};

use crate::{
    backup::reuse::{Parent, Plan, Reuse},
    base::{gaps::Gaps, mode, xattrs},
    files::{
        reader::{self, Reader, Torn},
        survey::{self, Inode},
    },
    store::{
        backend::to_rustic,
        tree::{MAX_DEPTH, is_ignored},
    },
    wire::link::Link,
};

/// The number of searches for missed files in a tree that is changing. A file that moves can escape
/// a search as it escaped the scan.
const BUSY_SEARCHES: usize = 3;

/// One pass over the volumes. rustic skips unreadable files, so the scan notes them itself.
#[derive(Clone)]
pub(crate) struct Scan {
    volumes: Arc<Path>,
    /// The connection to the follower; `None` if the copy goes into this mover's own store.
    link: Option<Arc<Link>>,
    start: SystemTime,
    /// `None` if the pass visits every entry.
    reuse: Option<Arc<Reuse>>,
    found: Arc<Mutex<Found>>,
}

#[derive(Default)]
struct Found {
    gaps: Gaps,
    files: BTreeSet<Inode>,
    newest: Option<Timestamp>,
    /// Whether an entry was gone between the listing of its directory and its visit.
    has_lost_entry: bool,
    /// Why a whole volume cannot be read.
    failure: Option<String>,
}

/// The result of a pass.
pub(crate) struct Scanned {
    pub gaps: Gaps,
    /// The latest mtime of all entries.
    pub newest: SystemTime,
    /// Whether nothing was modified during the pass, so that each later write leaves a later mtime.
    pub was_quiet: bool,
    /// Whether an entry vanished during the pass. The entry that replaces it may have appeared too
    /// late for the pass, as when checkpoints rotate.
    pub has_lost_entry: bool,
}

impl Scan {
    pub(crate) fn new(volumes: &Path, link: Option<Arc<Link>>) -> Self {
        Self {
            volumes: volumes.into(),
            link,
            start: SystemTime::now(),
            reuse: None,
            found: Arc::default(),
        }
    }

    /// Makes the pass skip unchanged directories. The fingerprints of `reuse` were taken after this
    /// scan was created.
    pub(crate) fn reusing(self, reuse: Option<Reuse>) -> Self {
        Self {
            reuse: reuse.map(Arc::new),
            ..self
        }
    }

    /// Begins with the gaps of an earlier listing.
    pub(crate) fn with_gaps(self, gaps: Gaps) -> Self {
        self.found.lock().gaps = gaps;
        self
    }

    fn has_lost_follower(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.is_broken())
    }

    /// Takes the results of the scan. Fails if a volume was unreadable or the follower has
    /// disconnected.
    fn take_findings(&self) -> Result<Found> {
        ensure!(!self.has_lost_follower(), "the follower is gone");
        let found = std::mem::take(&mut *self.found.lock());
        if let Some(failure) = found.failure {
            bail!(failure);
        }
        Ok(found)
    }

    /// Ends a pass and returns its gaps, without searching for files that moved during the pass.
    pub(crate) fn gaps(&self) -> Result<Gaps> {
        Ok(self.take_findings()?.gaps)
    }

    /// Ends the pass, and searches for files that the pass missed because they moved.
    pub(crate) fn finish(&self) -> Result<Scanned> {
        let mut found = self.take_findings()?;
        let (newest, start) = (found.newest.unwrap_or_default(), self.start.try_into()?);
        let was_quiet = newest < start && reader::is_settled(newest, start);
        for _ in 0..if was_quiet { 1 } else { BUSY_SEARCHES } {
            if let Some(path) = survey::missed_file(&self.volumes, &found.files, self.start)? {
                found.gaps.add_moving(&path);
                break;
            }
        }
        Ok(Scanned {
            gaps: found.gaps,
            newest: newest.into(),
            was_quiet,
            has_lost_entry: found.has_lost_entry,
        })
    }

    pub(crate) fn note(&self, path: &Path, error: &io::Error) {
        let mut found = self.found.lock();
        let is_torn = matches!(error.get_ref(), Some(cause) if cause.is::<Torn>());
        match Errno::from_io_error(error) {
            _ if path.components().count() <= 1 => {
                let path = self.volumes.join(path);
                found.failure = Some(format!("cannot read {}: {error}", path.display()));
            }
            Some(Errno::NOENT) => found.has_lost_entry = true,
            // The entry has changed its type.
            Some(Errno::LOOP | Errno::NXIO) => found.gaps.add_changing(path),
            _ if is_torn => found.gaps.add_changing(path),
            _ => found.gaps.add(path, error),
        }
    }
}

impl ReadSource for Scan {
    type Open = Unread;
    type Iter = Walk;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Walk {
        let parent = self.reuse.as_deref().map_or_default(Reuse::root);
        let root =
            File::open(&self.volumes).and_then(|root| Level::list(root, PathBuf::new(), parent));
        let levels = root
            .inspect_err(|error| self.note(Path::new(""), error))
            .into_iter()
            .collect();
        Walk {
            scan: self.clone(),
            levels,
        }
    }
}

/// An open directory and its names that are still to be visited.
struct Level {
    directory: Arc<File>,
    path: PathBuf,
    names: vec::IntoIter<OsString>,
    parent: Parent,
}

impl Level {
    fn list(directory: File, path: PathBuf, parent: Parent) -> io::Result<Self> {
        let mut names = Vec::new();
        for entry in Dir::read_from(&directory)? {
            names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
        }
        names.retain(|name| name != "." && name != "..");
        names.sort_unstable();
        names.dedup();
        Ok(Self {
            directory: Arc::new(directory),
            path,
            names: names.into_iter(),
            parent,
        })
    }
}

/// The entries of the volumes, depth first and by name.
pub(crate) struct Walk {
    scan: Scan,
    levels: Vec<Level>,
}

impl Iterator for Walk {
    type Item = RusticResult<ReadSourceEntry<Unread>>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.scan.has_lost_follower() {
            let level = self.levels.last_mut()?;
            let Some(name) = level.names.next() else {
                self.levels.pop();
                continue;
            };
            let (directory, path) = (level.directory.clone(), level.path.join(&name));
            match self.visit(&directory, &name, &path) {
                Ok(Some(entry)) => return Some(Ok(entry)),
                Ok(None) => {}
                Err(error) => self.scan.note(&path, &error),
            }
        }
        None
    }
}

impl Walk {
    fn visit(
        &mut self,
        directory: &File,
        name: &OsStr,
        path: &Path,
    ) -> io::Result<Option<ReadSourceEntry<Unread>>> {
        let depth = self.levels.len() - 1;
        if is_ignored(name, depth) {
            return Ok(None);
        }
        let stat = rustix::fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let (node, open) = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => self.open(directory, name, path)?,
            _ if depth == 0 => return Ok(None),
            FileType::RegularFile => self.open(directory, name, path)?,
            FileType::Symlink => {
                let target = match rustix::fs::readlinkat(directory, name, Vec::new()) {
                    Err(Errno::INVAL) => return Err(io::Error::other(Torn)),
                    target => target?,
                };
                let target = Path::new(OsStr::from_bytes(target.as_bytes()));
                (node(name, NodeType::from_link(target), &stat), None)
            }
            FileType::Fifo => (node(name, NodeType::Fifo, &stat), None),
            _ => return Ok(None),
        };
        let mut found = self.scan.found.lock();
        found.newest = found.newest.max(node.meta.mtime);
        // rustic_core 0.13 enters a directory that comes with its own path. With the path of its
        // parent, the node keeps its tree.
        let path = node.subtree.and_then(|_| path.parent()).unwrap_or(path);
        Ok(Some(ReadSourceEntry {
            path: path.to_owned(),
            node,
            open,
        }))
    }

    /// Opens a file or a directory. The name may refer to another entry by now, so all metadata
    /// comes from the file descriptor.
    fn open(
        &mut self,
        directory: &File,
        name: &OsStr,
        path: &Path,
    ) -> io::Result<(Node, Option<Unread>)> {
        let file = survey::open(directory, name)?;
        let (found, stat) = (file.metadata()?, rustix::fs::fstat(&file)?);
        if found.is_dir() {
            if self.levels.len() > MAX_DEPTH {
                return Err(io::Error::other("the directory is nested too deeply"));
            }
            let mut node = node(name, NodeType::Dir, &stat);
            xattrs::record(&file, &mut node)?;
            node.subtree = self.enter(file, name, path, (found.dev(), found.ino()))?;
            return Ok((node, None));
        }
        if !found.is_file() {
            return Err(io::Error::other(Torn));
        }
        let inode = (found.dev(), found.ino());
        self.scan.found.lock().files.insert(inode);
        let mut node = file_node(name, &found, &stat);
        xattrs::record(&file, &mut node)?;
        let unread = Unread {
            scan: self.scan.clone(),
            path: path.to_owned(),
            file,
            size: found.len(),
        };
        Ok((node, Some(unread)))
    }

    /// Lists a directory, or returns its tree if nothing in it has changed since the parent
    /// snapshot.
    fn enter(
        &mut self,
        directory: File,
        name: &OsStr,
        path: &Path,
        inode: Inode,
    ) -> io::Result<Option<TreeId>> {
        let plan = match (&self.scan.reuse, self.levels.last_mut()) {
            (Some(reuse), Some(level)) => reuse.plan(&mut level.parent, name, inode),
            (None, _) | (_, None) => Plan::Walk(Parent::default()),
        };
        match plan {
            Plan::Reuse(tree, unchanged) => {
                let mut found = self.scan.found.lock();
                found.files.extend(unchanged.files);
                found.newest = found.newest.max(Some(unchanged.newest));
                Ok(Some(tree))
            }
            Plan::Walk(parent) => {
                let level = Level::list(directory, path.to_owned(), parent)?;
                self.levels.push(level);
                Ok(None)
            }
        }
    }
}

#[allow(
    clippy::cast_lossless,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::unnecessary_cast,
    reason = "the types of the fields of `stat` differ between platforms"
)]
fn node(name: &OsStr, kind: NodeType, stat: &Stat) -> Node {
    let meta = Metadata {
        mode: Some(mode::to_restic(stat.st_mode as u32, &kind)),
        mtime: Timestamp::new(stat.st_mtime, stat.st_mtime_nsec as i32).ok(),
        uid: Some(stat.st_uid),
        gid: Some(stat.st_gid),
        inode: stat.st_ino,
        device_id: stat.st_dev as u64,
        ..Metadata::default()
    };
    Node::new_node(name, kind, meta)
}

fn file_node(name: &OsStr, found: &fs::Metadata, stat: &Stat) -> Node {
    let mut node = node(name, NodeType::File, stat);
    let (ctime, now) = (reader::ctime(found), Timestamp::now());
    // A second write within the same clock tick would not change the ctime. Recording a different
    // ctime makes the next copy read the file.
    node.meta.ctime = Some(if reader::is_settled(ctime, now) {
        ctime
    } else {
        now
    });
    node.meta.size = found.len();
    node.meta.links = found.nlink();
    node
}

/// A file that rustic reads only if it differs from the parent snapshot.
pub(crate) struct Unread {
    scan: Scan,
    path: PathBuf,
    pub file: File,
    size: u64,
}

impl ReadSourceOpen for Unread {
    type Reader = Reading;

    fn open(self) -> RusticResult<Reading> {
        let reader = Reader::new(self.file, self.size)
            .inspect_err(|error| self.scan.note(&self.path, error));
        Ok(Reading {
            reader: to_rustic(reader.map_err(Into::into))?,
            scan: self.scan,
            path: self.path,
        })
    }
}

/// A file reader that records its errors as gaps of the scan.
pub(crate) struct Reading {
    scan: Scan,
    path: PathBuf,
    reader: Reader,
}

impl Read for Reading {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.scan.has_lost_follower() {
            return Err(io::Error::other("the follower is gone"));
        }
        self.reader.read(buffer).inspect_err(|error| {
            if error.kind() != io::ErrorKind::Interrupted {
                self.scan.note(&self.path, error);
            }
        })
    }
}

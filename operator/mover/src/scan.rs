//! The primary's volumes as a source for rustic. The application changes them meanwhile, so each entry is opened relative to its
//! directory and never through a symlink.

use std::{
    ffi::{OsStr, OsString},
    fs::File,
    io::{self, Read},
    os::{fd::OwnedFd, unix::ffi::OsStrExt},
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    vec,
};

use anyhow::{Result, anyhow};
use jiff::{SignedDuration, Timestamp};
use rustic_core::{
    ReadSource, ReadSourceEntry, ReadSourceOpen, RusticResult,
    repofile::{Metadata, Node, NodeType},
};
use rustix::{
    fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat},
    io::Errno,
};

use crate::{
    backend::to_rustic,
    link::Link,
    mode,
    tree::{MAX_DEPTH, is_ignored},
};

/// Two ticks of the kernel's clock at 100 Hz. A second write within a tick leaves the ctime as it is.
const FINE_TICK: SignedDuration = SignedDuration::from_millis(20);
/// The same for file systems that keep whole seconds.
const COARSE_TICK: SignedDuration = SignedDuration::from_secs(2);
/// `NONBLOCK` is for a file that has become a FIFO since its `stat`.
const READ: OFlags = OFlags::RDONLY
    .union(OFlags::CLOEXEC)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::NONBLOCK);

/// One scan of the volumes. rustic skips unreadable files, so the scan keeps its first failure itself.
#[derive(Clone)]
pub(crate) struct Scan {
    volumes: Arc<Path>,
    link: Arc<Link>,
    failure: Arc<OnceLock<String>>,
}

impl Scan {
    pub(crate) fn new(volumes: &Path, link: Arc<Link>) -> Self {
        Self {
            volumes: volumes.into(),
            link,
            failure: Arc::default(),
        }
    }

    /// Fails if the scan has left out a file that exists, or has lost its follower.
    pub(crate) fn check(&self) -> Result<()> {
        if self.link.is_broken() {
            return Err(anyhow!("the follower is gone"));
        }
        self.failure
            .get()
            .map_or(Ok(()), |failure| Err(anyhow!(failure.clone())))
    }

    /// Records an error, unless it says that the entry has vanished or changed its type.
    fn note(&self, path: &Path, error: &io::Error) {
        if !matches!(
            Errno::from_io_error(error),
            Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
        ) {
            self.fail(path, error);
        }
    }

    fn fail(&self, path: &Path, error: &io::Error) {
        _ = self.failure.set(format!(
            "cannot read {}: {error}",
            self.volumes.join(path).display()
        ));
    }
}

impl ReadSource for Scan {
    type Open = Unopened;
    type Iter = Walk;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Walk {
        let root =
            File::open(&self.volumes).and_then(|root| Level::list(root.into(), PathBuf::new()));
        let levels = root
            .inspect_err(|error| self.fail(Path::new(""), error))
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
    directory: Arc<OwnedFd>,
    path: PathBuf,
    names: vec::IntoIter<OsString>,
}

impl Level {
    fn list(directory: OwnedFd, path: PathBuf) -> io::Result<Self> {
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
        })
    }
}

/// The entries of the volumes, depth first and by name.
pub(crate) struct Walk {
    scan: Scan,
    levels: Vec<Level>,
}

impl Iterator for Walk {
    type Item = RusticResult<ReadSourceEntry<Unopened>>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.scan.check().is_ok() {
            let level = self.levels.last_mut()?;
            let Some(name) = level.names.next() else {
                self.levels.pop();
                continue;
            };
            let (directory, path) = (level.directory.clone(), level.path.join(&name));
            match self.visit(directory, &name, &path) {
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
        directory: Arc<OwnedFd>,
        name: &OsStr,
        path: &Path,
    ) -> io::Result<Option<ReadSourceEntry<Unopened>>> {
        let depth = self.levels.len() - 1;
        if is_ignored(name, depth) {
            return Ok(None);
        }
        let stat = rustix::fs::statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let kind = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory if depth >= MAX_DEPTH => {
                return Err(io::Error::other("the directory is nested too deeply"));
            }
            FileType::Directory => {
                let opened =
                    rustix::fs::openat(&directory, name, READ | OFlags::DIRECTORY, Mode::empty())?;
                self.levels.push(Level::list(opened, path.to_owned())?);
                NodeType::Dir
            }
            _ if depth == 0 => return Ok(None),
            FileType::RegularFile => NodeType::File,
            FileType::Symlink => match rustix::fs::readlinkat(&directory, name, Vec::new()) {
                Err(Errno::INVAL) => return Ok(None),
                target => NodeType::from_link(Path::new(OsStr::from_bytes(target?.as_bytes()))),
            },
            FileType::Fifo => NodeType::Fifo,
            _ => return Ok(None),
        };
        let meta = metadata(&stat, &kind);
        let open = Unopened {
            scan: self.scan.clone(),
            directory,
            path: path.to_owned(),
            size: meta.size,
        };
        Ok(Some(ReadSourceEntry {
            path: path.to_owned(),
            node: Node::new_node(name, kind, meta),
            open: Some(open),
        }))
    }
}

#[allow(
    clippy::cast_lossless,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::unnecessary_cast,
    reason = "the types of the fields of `stat` differ between platforms"
)]
fn metadata(stat: &Stat, kind: &NodeType) -> Metadata {
    let is_file = *kind == NodeType::File;
    let ctime = Timestamp::new(stat.st_ctime, stat.st_ctime_nsec as i32)
        .ok()
        .filter(|_| is_file);
    Metadata {
        mode: Some(mode::to_restic(stat.st_mode as u32, kind)),
        mtime: Timestamp::new(stat.st_mtime, stat.st_mtime_nsec as i32).ok(),
        ctime: ctime.map(|ctime| settled(ctime, Timestamp::now())),
        uid: Some(stat.st_uid),
        gid: Some(stat.st_gid),
        inode: stat.st_ino,
        device_id: stat.st_dev as u64,
        size: if is_file { stat.st_size as u64 } else { 0 },
        links: if is_file { stat.st_nlink as u64 } else { 0 },
        ..Metadata::default()
    }
}

/// The ctime to record. A file that may change again within its tick gets another time, so that the next copy reads it.
fn settled(ctime: Timestamp, now: Timestamp) -> Timestamp {
    let tick = if ctime.subsec_nanosecond() == 0 {
        COARSE_TICK
    } else {
        FINE_TICK
    };
    if now.duration_since(ctime).abs() < tick {
        now
    } else {
        ctime
    }
}

/// A file that rustic opens only if it differs from the parent snapshot.
pub(crate) struct Unopened {
    scan: Scan,
    directory: Arc<OwnedFd>,
    path: PathBuf,
    size: u64,
}

impl ReadSourceOpen for Unopened {
    type Reader = Opened;

    fn open(self) -> RusticResult<Opened> {
        let open = || -> io::Result<File> {
            let name = self.path.file_name().unwrap_or_default();
            let file = File::from(rustix::fs::openat(
                &self.directory,
                name,
                READ,
                Mode::empty(),
            )?);
            if file.metadata()?.is_file() {
                Ok(file)
            } else {
                Err(Errno::NOENT.into())
            }
        };
        let file = to_rustic(
            open()
                .inspect_err(|error| self.scan.note(&self.path, error))
                .map_err(Into::into),
        )?;
        Ok(Opened {
            file: file.take(self.size),
            scan: self.scan,
            path: self.path,
        })
    }
}

/// A file up to its size at the scan, so that a growing file has an end.
pub(crate) struct Opened {
    scan: Scan,
    path: PathBuf,
    file: io::Take<File>,
}

impl Read for Opened {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.scan.check().map_err(io::Error::other)?;
        self.file.read(buffer).inspect_err(|error| {
            if error.kind() != io::ErrorKind::Interrupted {
                self.scan.fail(&self.path, error);
            }
        })
    }
}

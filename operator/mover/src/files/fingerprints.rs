//! Finds the directories in which nothing has changed between two copies, with one `stat` for each
//! entry.
//!
//! The fingerprint of a directory is a hash of its path, and of the name, inode and times of each
//! entry below it. Each change sets a ctime, which no program can set back. So if a directory has
//! the same fingerprint before two copies, the first copy still describes it.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::File,
    ops::Range,
    os::unix::ffi::OsStrExt,
    path::Path,
};

use jiff::Timestamp;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use rustic_core::Id;
use rustix::fs::{AtFlags, Dir, FileType, Stat};

use crate::{
    files::{
        reader::is_settled,
        survey::{self, Inode},
    },
    store::tree::{MAX_DEPTH, is_ignored},
};

/// The maximum number of directories with a fingerprint. They take about 30 MB, and each further
/// directory counts as changed.
const MAX_DIRECTORIES: usize = 100_000;

type Fingerprint = [u8; SHA256_OUTPUT_LEN];

/// The fingerprints of the volumes at one time. A directory has no fingerprint if an entry below it
/// is unreadable, has just changed, or is a file with several hard links.
#[derive(Default)]
pub(crate) struct Fingerprints {
    directories: BTreeMap<Inode, Directory>,
    /// The regular files, depth first.
    files: Vec<Inode>,
    /// The number of entries in the largest directory.
    pub most_entries: usize,
    /// The start of the walk.
    start: Timestamp,
}

#[derive(Clone)]
struct Directory {
    fingerprint: Fingerprint,
    /// The latest mtime of the directory and of the entries below it.
    newest: Timestamp,
    files: Range<usize>,
}

/// The fingerprints from before a copy that lacks no file, and the snapshot of that copy.
pub(crate) struct Baseline {
    pub snapshot: Id,
    fingerprints: BTreeSet<Fingerprint>,
}

/// The entries below a directory that equals its baseline.
pub(crate) struct Unchanged<'a> {
    pub newest: Timestamp,
    pub files: &'a [Inode],
}

impl Fingerprints {
    pub(crate) fn take(volumes: &Path) -> Self {
        let mut fingerprints = Self {
            start: Timestamp::now(),
            ..Self::default()
        };
        if let Ok(root) = File::open(volumes) {
            fingerprints.visit(&root, Path::new(""), 0);
        }
        fingerprints
    }

    pub(crate) fn baseline(&self, snapshot: Id) -> Baseline {
        let directories = self.directories.values();
        Baseline {
            snapshot,
            fingerprints: directories.map(|found| found.fingerprint).collect(),
        }
    }

    /// `None` if anything below this directory may have changed since `baseline`.
    pub(crate) fn unchanged(&self, directory: Inode, baseline: &Baseline) -> Option<Unchanged<'_>> {
        let found = self.directories.get(&directory)?;
        baseline
            .fingerprints
            .contains(&found.fingerprint)
            .then(|| Unchanged {
                newest: found.newest,
                files: &self.files[found.files.clone()],
            })
    }

    /// Records the fingerprints of a directory and of the directories below it.
    fn visit(&mut self, directory: &File, path: &Path, depth: usize) -> Option<Directory> {
        let own = Facts::of(&rustix::fs::fstat(directory).ok()?);
        let mut hash = Context::new(&SHA256);
        hash.update(path.as_os_str().as_bytes());
        // Each copy writes the marker of a volume, which changes the ctime of its root.
        let mut is_steady = own.add_to(&mut hash, depth > 1, self.start);
        let (mut newest, first_file, mut count) = (own.mtime, self.files.len(), 0);
        for entry in Dir::read_from(directory).ok()? {
            let entry = entry.ok()?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." || is_ignored(name, depth) {
                continue;
            }
            count += 1;
            hash.update(entry.file_name().to_bytes_with_nul());
            match self.add_entry(&mut hash, directory, path, name, depth) {
                Some(mtime) => newest = newest.max(mtime),
                None => is_steady = false,
            }
        }
        self.most_entries = self.most_entries.max(count);
        if !is_steady || self.directories.len() == MAX_DIRECTORIES {
            return None;
        }
        let found = Directory {
            fingerprint: hash.finish().as_ref().try_into().ok()?,
            newest,
            files: first_file..self.files.len(),
        };
        self.directories.insert(own.inode, found.clone());
        Some(found)
    }

    /// Adds an entry to its directory's hash. Returns the latest mtime in or below the entry, or
    /// `None` if the entry prevents a fingerprint of the directory.
    fn add_entry(
        &mut self,
        hash: &mut Context,
        directory: &File,
        path: &Path,
        name: &OsStr,
        depth: usize,
    ) -> Option<Timestamp> {
        let stat = rustix::fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        let kind = FileType::from_raw_mode(stat.st_mode);
        if kind == FileType::Directory {
            let child = survey::open(directory, name).ok();
            let child = child.filter(|_| depth < MAX_DEPTH)?;
            let child = self.visit(&child, &path.join(name), depth + 1)?;
            hash.update(&child.fingerprint);
            return Some(child.newest);
        }
        let facts = Facts::of(&stat);
        if kind == FileType::RegularFile {
            self.files.push(facts.inode);
        }
        // A restore has to visit every hard link of a file, so it must not skip their directories.
        (facts.add_to(hash, true, self.start) && stat.st_nlink == 1).then_some(facts.mtime)
    }
}

/// The fields of `stat` that tell two versions of an entry apart.
struct Facts {
    inode: Inode,
    size: u64,
    mtime: Timestamp,
    ctime: Timestamp,
}

impl Facts {
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::unnecessary_cast,
        reason = "the types of the fields of `stat` differ between platforms"
    )]
    fn of(stat: &Stat) -> Self {
        Self {
            inode: (stat.st_dev as u64, stat.st_ino),
            size: stat.st_size as u64,
            mtime: Timestamp::new(stat.st_mtime, stat.st_mtime_nsec as i32).unwrap_or_default(),
            ctime: Timestamp::new(stat.st_ctime, stat.st_ctime_nsec as i32).unwrap_or_default(),
        }
    }

    /// Returns whether the next change of the entry is certain to change the hash.
    fn add_to(&self, hash: &mut Context, uses_ctime: bool, now: Timestamp) -> bool {
        let changed = if uses_ctime { self.ctime } else { self.mtime };
        for number in [0, self.inode.0, self.inode.1, self.size] {
            hash.update(&number.to_le_bytes());
        }
        for time in [self.mtime, changed] {
            hash.update(&time.as_nanosecond().to_le_bytes());
        }
        changed < now && is_settled(changed, now)
    }
}

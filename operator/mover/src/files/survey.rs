//! Searches of a directory tree that read only metadata, and no file content.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs::File,
    io,
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
    time::SystemTime,
};

use jiff::Timestamp;
use rustix::fs::{AtFlags, Dir, DirEntry, FileType, Mode, OFlags};

use crate::store::tree::{MAX_DEPTH, is_ignored};

/// A device and an inode number.
pub(crate) type Inode = (u64, u64);

/// `NONBLOCK` is for a file that has become a FIFO since it was listed.
const READ: OFlags = OFlags::RDONLY
    .union(OFlags::CLOEXEC)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::NONBLOCK);

/// Opens an entry of `directory`, never through a symlink.
pub(crate) fn open(directory: &File, name: &OsStr) -> io::Result<File> {
    Ok(rustix::fs::openat(directory, name, READ, Mode::empty())?.into())
}

/// Whether the volume or an entry in it was modified after `time`.
pub(crate) fn has_newer_entry(volume: &Path, time: SystemTime) -> io::Result<bool> {
    let limit = Timestamp::try_from(time).map_err(io::Error::other)?;
    let mut is_newer = |directory: &File, _, entry: &DirEntry| {
        rustix::fs::statat(directory, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW).is_ok_and(
            |stat| {
                let nanoseconds = i32::try_from(stat.st_mtime_nsec).unwrap_or_default();
                Timestamp::new(stat.st_mtime, nanoseconds).is_ok_and(|mtime| mtime > limit)
            },
        )
    };
    let root = File::open(volume)?;
    Ok(root.metadata()?.modified()? > time || find(&root, 1, &mut is_newer).is_some())
}

/// Returns a file that existed at `start` and whose inode is not in `seen`. Such a file moved into
/// a directory that the scan had already visited.
pub(crate) fn missed_file(
    volumes: &Path,
    seen: &BTreeSet<Inode>,
    start: SystemTime,
) -> io::Result<Option<PathBuf>> {
    let mut is_missed = |directory: &File, device, entry: &DirEntry| {
        let may_be_file = matches!(entry.file_type(), FileType::RegularFile | FileType::Unknown);
        if !may_be_file || seen.contains(&(device, entry.ino())) {
            return false;
        }
        match open(directory, name_of(entry)).and_then(|file| file.metadata()) {
            Ok(found) => {
                let born = found.created().or_else(|_| found.modified());
                found.is_file()
                    && !seen.contains(&(found.dev(), found.ino()))
                    && born.is_ok_and(|born| born < start)
            }
            Err(_) => false,
        }
    };
    Ok(find(&File::open(volumes)?, 0, &mut is_missed))
}

fn name_of(entry: &DirEntry) -> &OsStr {
    OsStr::from_bytes(entry.file_name().to_bytes())
}

/// Returns the path of the first entry that satisfies `matches`. `matches` also gets the entry's
/// directory and device. Unreadable directories are skipped.
fn find(
    directory: &File,
    depth: usize,
    matches: &mut impl FnMut(&File, u64, &DirEntry) -> bool,
) -> Option<PathBuf> {
    let device = directory.metadata().ok()?.dev();
    for entry in Dir::read_from(directory).ok()?.map_while(Result::ok) {
        let name = name_of(&entry);
        if name == "." || name == ".." || is_ignored(name, depth) {
            continue;
        }
        if depth > 0 && matches(directory, device, &entry) {
            return Some(name.into());
        }
        if depth < MAX_DEPTH
            && matches!(entry.file_type(), FileType::Directory | FileType::Unknown)
            && let Ok(child) = open(directory, name)
            && let Some(path) = find(&child, depth + 1, matches)
        {
            return Some(Path::new(name).join(path));
        }
    }
    None
}

//! The *shadow* of a large file that keeps changing: its duplicate in the primary's store, which
//! stays from pause to pause.
//!
//! The mover updates each shadow just before a pause. The pause then reads the file once, and
//! writes only the blocks that have changed since. Where the volume's file system has reflinks, the
//! pause only clones the file, and the shadow is updated from that clone.

use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use tempfile::{NamedTempFile, TempPath};
use twox_hash::XxHash3_64;

use crate::{
    backup::moment::{AT_REST_AFTER, STORE_IS_FULL},
    base::disk,
    files::{reader, survey::Inode},
};

/// The directory of the shadows in the store.
const DIRECTORY: &str = "shadows";

/// The minimum size of a file with a shadow. A smaller file is copied whole into the spool file.
pub(crate) const LARGE_BYTES: u64 = 1 << 20;

/// The minimum size of a file that is cloned. Reading a smaller file is faster than flushing its
/// dirty pages for a clone.
const CLONED_BYTES: u64 = 16 << 20;

/// The size of a hashed block, which is the page size of `InnoDB`. The hashes take 0.5 MB of memory
/// for each GB.
const BLOCK_BYTES: usize = 16 << 10;

/// The size of one read, small enough to stay in the CPU cache while it is hashed.
const READ_BYTES: usize = 16 * BLOCK_BYTES;

/// A file that is unchanged for this many pauses counts as at rest, and loses its shadow.
const IDLE_PAUSES: u8 = 3;

/// The free space that a volume needs for clones: a tenth of its size, but at most this many bytes.
/// While a clone exists, each write of the application takes new space in the volume.
const ROOM_FOR_CLONES: u64 = 2 << 30;

static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

pub(crate) fn inode(found: &Metadata) -> Inode {
    (found.dev(), found.ino())
}

/// Removes the shadows that an earlier process has left.
pub(crate) fn clear(store: &Path) {
    _ = fs::remove_dir_all(store.join(DIRECTORY));
}

pub(crate) struct Shadow {
    /// The shadow's temporary file. A copy that is being sent shares this `Arc`.
    pub path: Arc<TempPath>,
    /// The hash of each block. The hash need not be cryptographic, since the application owns the
    /// bytes.
    hashes: Vec<u64>,
    /// The ctime of the original file at the last update; `None` if a later write may have left
    /// that ctime unchanged.
    pub ctime: Option<Timestamp>,
    idle_pauses: u8,
}

/// The shadows of a primary, by the inodes of their files.
pub(crate) struct Shadows {
    directory: PathBuf,
    by_inode: BTreeMap<Inode, Shadow>,
}

impl Shadows {
    pub(crate) fn new(store: &Path) -> Self {
        clear(store);
        Self {
            directory: store.join(DIRECTORY),
            by_inode: BTreeMap::new(),
        }
    }

    pub(crate) fn inodes(&self) -> impl Iterator<Item = Inode> {
        self.by_inode.keys().copied()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&Inode, &mut Shadow)> {
        self.by_inode.iter_mut()
    }

    /// The shadow of a file, if the file has not changed since the last update.
    pub(crate) fn current(&self, found: &Metadata) -> Option<&Shadow> {
        self.by_inode
            .get(&inode(found))
            .filter(|shadow| shadow.ctime == Some(reader::ctime(found)))
    }

    /// Returns the shadow of `file` for an update. If a transfer to a slow follower is still
    /// reading the old shadow, the file gets a new shadow.
    pub(crate) fn for_update(&mut self, file: Inode) -> Result<&mut Shadow> {
        let free = self
            .by_inode
            .remove(&file)
            .filter(|shadow| Arc::strong_count(&shadow.path) == 1);
        let mut shadow = free
            .map_or_else(|| self.create(), Ok)
            .context(STORE_IS_FULL)?;
        (shadow.ctime, shadow.idle_pauses) = (None, 0);
        Ok(self.by_inode.entry(file).or_insert(shadow))
    }

    /// The shadow that [`Self::for_update`] has returned.
    pub(crate) fn of(&mut self, file: Inode) -> Option<&mut Shadow> {
        self.by_inode.get_mut(&file)
    }

    fn create(&self) -> io::Result<Shadow> {
        disk::create_directory(&self.directory)?;
        Ok(Shadow {
            path: NamedTempFile::new_in(&self.directory)?
                .into_temp_path()
                .into(),
            hashes: Vec::new(),
            ctime: None,
            idle_pauses: 0,
        })
    }

    /// Ends a pause. Drops the shadows of the files that are at rest or gone.
    pub(crate) fn age(&mut self) {
        self.by_inode.retain(|_, shadow| {
            shadow.idle_pauses += 1;
            shadow.idle_pauses <= IDLE_PAUSES
        });
    }
}

impl Shadow {
    pub(crate) fn is_new(&self) -> bool {
        self.hashes.is_empty()
    }

    /// Makes the shadow equal to the first `size` bytes of `file`. Returns the time spent on
    /// reading and hashing. `check` gets that time so far before each read.
    pub(crate) fn update(
        &mut self,
        file: &File,
        size: u64,
        check: impl Fn(Duration) -> Result<()>,
    ) -> Result<Duration> {
        let target = File::options()
            .write(true)
            .open(&*self.path)
            .context(STORE_IS_FULL)?;
        let (began, mut writing) = (Instant::now(), Duration::ZERO);
        let (mut buffer, mut offset, mut number) = (vec![0; READ_BYTES], 0, 0);
        while offset < size {
            check(began.elapsed().saturating_sub(writing))?;
            let length =
                usize::try_from(size - offset).map_or(READ_BYTES, |left| left.min(READ_BYTES));
            match file.read_exact_at(&mut buffer[..length], offset) {
                // The application has shortened the file, which a pause notices by the ctime.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                read => read?,
            }
            for block in buffer[..length].chunks(BLOCK_BYTES) {
                let hash = XxHash3_64::oneshot(block);
                if self.hashes.get(number) != Some(&hash) {
                    let write_began = Instant::now();
                    self.write(&target, number, block).context(STORE_IS_FULL)?;
                    self.hashes[number] = hash;
                    writing += write_began.elapsed();
                }
                (offset, number) = (offset + block.len() as u64, number + 1);
            }
        }
        self.hashes.truncate(number);
        target.set_len(offset).context(STORE_IS_FULL)?;
        Ok(began.elapsed().saturating_sub(writing))
    }

    /// Writes one block. Its hash is cleared first, so that a partly written block matches no hash.
    /// A new block of zeros stays a hole.
    fn write(&mut self, target: &File, number: usize, block: &[u8]) -> io::Result<()> {
        let is_new = number == self.hashes.len();
        self.hashes.resize(self.hashes.len().max(number + 1), 0);
        self.hashes[number] = 0;
        if is_new && block == &ZEROS[..block.len()] {
            return Ok(());
        }
        target.write_all_at(block, number as u64 * BLOCK_BYTES as u64)
    }
}

/// The ctime of a file that has been at rest long enough for all its writes to have ended.
pub(crate) fn ctime_at_rest(found: &Metadata) -> Option<Timestamp> {
    Some(reader::ctime(found)).filter(|ctime| *ctime < Timestamp::now() - AT_REST_AFTER)
}

/// Creates an unnamed reflink clone of `file`, which is at `path`. Returns `None` if the file is
/// small, or if its file system has no reflinks or little free space.
#[cfg(target_os = "linux")]
pub(crate) fn clone(file: &File, path: &Path, size: u64) -> Option<File> {
    use rustix::fs::{Mode, OFlags};
    if size < CLONED_BYTES || !has_room(file, 1) {
        return None;
    }
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    let clone = rustix::fs::open(path.parent()?, flags, Mode::RUSR | Mode::WUSR).ok()?;
    rustix::fs::ioctl_ficlone(&clone, file).ok()?;
    Some(clone.into())
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn clone(_file: &File, _path: &Path, _size: u64) -> Option<File> {
    None
}

/// Fails once half of the room for clones is used, so that no clone fills the application's volume.
pub(crate) fn check_room(clone: &File) -> Result<()> {
    ensure!(
        has_room(clone, 2),
        "a volume has become nearly full while its files were cloned; enlarge its claim"
    );
    Ok(())
}

fn has_room(file: &File, divisor: u64) -> bool {
    rustix::fs::fstatvfs(file).is_ok_and(|found| {
        let (size, free) = (
            found.f_blocks * found.f_frsize,
            found.f_bavail * found.f_frsize,
        );
        free >= (size / 10).min(ROOM_FOR_CLONES) / divisor
    })
}

//! Captures the volumes as a [`Moment`]: the work before, during and after a pause.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read},
    panic::resume_unwind,
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use parking_lot::Mutex;
use rustic_core::{ReadSource, ReadSourceEntry};

use crate::{
    Paths,
    backup::{
        at_rest::AtRest,
        moment::{Captured, Moment, STORE_IS_FULL, Stored},
        scan::{Scan, Unread},
        shadow::{self, LARGE_BYTES, Shadows},
    },
    files::{reader, survey::Inode},
    primary::pause::Pause,
};

/// The maximum number of entries that a pause may list. They take about 250 MB.
const MAX_ENTRIES: usize = 500_000;

/// The maximum number of reflink clones, because each clone takes a file descriptor. A pause reads
/// any further large files instead.
const MAX_CLONES: usize = 512;

/// The maximum numbers of large files that are open at once, and of threads that read them. More
/// threads would only wait for the memory or the disk.
const MAX_UNREAD: usize = 64;
const MAX_READERS: usize = 4;

/// The bytes that are spooled between two checks of the pause's limit.
const SPOOL_STEP: u64 = 32 << 20;

/// Captures each file that the first pass has not sent to all followers.
pub(crate) struct Capture<'a> {
    paths: &'a Paths,
    shadows: &'a mut Shadows,
    /// A temporary file with the concatenated contents of the small files, and its length.
    spool: Arc<File>,
    spooled: u64,
    /// The content of each large file, which may have several hard links.
    large: BTreeMap<Inode, Stored>,
    clones: Vec<Cloned>,
    /// The large files whose shadows this pause has yet to update, each with its size.
    unread: BTreeMap<Inode, (File, u64)>,
}

struct Cloned {
    of: Inode,
    file: File,
    size: u64,
    ctime_at_rest: Option<Timestamp>,
}

fn is_unsent(entry: &ReadSourceEntry<Unread>, passes: &[AtRest]) -> bool {
    passes.iter().any(|pass| !pass.has_sent(entry))
}

impl<'a> Capture<'a> {
    pub(crate) fn new(paths: &'a Paths, shadows: &'a mut Shadows) -> Result<Self> {
        let spool =
            tempfile::tempfile_in(&paths.store).context("cannot write to the primary's store")?;
        Ok(Self {
            paths,
            shadows,
            spool: spool.into(),
            spooled: 0,
            large: BTreeMap::new(),
            clones: Vec::new(),
            unread: BTreeMap::new(),
        })
    }

    /// Does a dry run of a pause's reads while the application runs, and updates the shadows. Fails
    /// if the reads would take `limit` or longer in the pause.
    pub(crate) fn rehearse(&mut self, passes: &[AtRest], limit: Duration) -> Result<()> {
        /// The first reads may find nothing in the page cache, and so may take this many times as
        /// long.
        const COLD_FACTOR: u32 = 10;
        if !passes.iter().any(AtRest::has_seen_much) {
            return Ok(());
        }
        let began = Instant::now();
        // Repeat the dry run after a slow run or a new shadow: a shadow's first update takes so
        // long that much of the file has changed again.
        if self.rehearse_once(passes, limit * COLD_FACTOR)? || began.elapsed() >= limit {
            self.rehearse_once(passes, limit)?;
        }
        Ok(())
    }

    /// Does one dry run. Returns whether it created a shadow.
    fn rehearse_once(&mut self, passes: &[AtRest], limit: Duration) -> Result<bool> {
        let check = |taken: Duration| {
            ensure!(
                taken < limit,
                "listing the files and reading the changed files takes more than {} s; use `data.consistency: Snapshot`, a StorageClass with XFS or \
                 Btrfs, or the database's own replication",
                limit.as_secs()
            );
            Ok(())
        };
        // `spared` is the time that does not count: a real pause syncs no file, and writes less to
        // the shadows.
        let (began, mut spared) = (Instant::now(), Duration::ZERO);
        let (mut clones, mut has_new_shadow) = (0, false);
        for entry in Scan::new(&self.paths.volumes, None).entries().flatten() {
            let (taken, now) = (began.elapsed().saturating_sub(spared), Instant::now());
            check(taken)?;
            let Some(mut file) = entry
                .open
                .as_ref()
                .map(|unread| &unread.file)
                .filter(|_| is_unsent(&entry, passes))
            else {
                continue;
            };
            if entry.node.meta.size < LARGE_BYTES {
                _ = io::copy(&mut file.by_ref().take(LARGE_BYTES), &mut io::sink());
                continue;
            }
            // A write through `mmap` to a dirty page changes no timestamp. After the sync, the next
            // write changes the timestamps.
            _ = file.sync_data();
            let (found, synced) = (file.metadata()?, now.elapsed());
            if self.shadows.current(&found).is_some() {
                spared += synced;
            } else if clones < MAX_CLONES
                && shadow::clone(file, &self.paths.volumes.join(&entry.path), found.len()).is_some()
            {
                (clones, spared) = (clones + 1, spared + synced);
            } else {
                let (ctime, shadow) = (
                    shadow::ctime_at_rest(&found),
                    self.shadows.for_update(shadow::inode(&found))?,
                );
                has_new_shadow |= shadow.is_new();
                let reading = shadow.update(file, found.len(), |reading| check(taken + reading))?;
                shadow.ctime = ctime;
                spared += now.elapsed().saturating_sub(reading);
            }
        }
        Ok(has_new_shadow)
    }

    /// Lists the volumes in a pause, and keeps the content of each unsent file. The moment is
    /// complete after [`Self::finish`].
    pub(crate) fn take(&mut self, passes: &[AtRest], pause: &Pause) -> Result<Moment> {
        let scan = Scan::new(&self.paths.volumes, None);
        let (mut entries, mut times) = (Vec::new(), Vec::new());
        for mut entry in scan.entries().flatten() {
            pause.check()?;
            ensure!(
                entries.len() < MAX_ENTRIES,
                "a paused copy has at most {MAX_ENTRIES} files; use `data.consistency: Live`"
            );
            let (mut stored, mut ctime) = (None, entry.node.meta.ctime);
            if let Some(unread) = entry.open.as_ref().filter(|_| is_unsent(&entry, passes)) {
                let found = unread.file.metadata()?;
                ctime = Some(reader::ctime(&found));
                stored = Some(if found.len() < LARGE_BYTES {
                    self.spool(&unread.file, pause)?
                } else {
                    self.keep_large(&unread.file, &found, &entry.path, pause)?
                });
                // The file was not synced, so a write through `mmap` may change no timestamp.
                // Recording a different ctime makes the next copy read the file.
                entry.node.meta.ctime = Some(Timestamp::now());
            }
            times.push(ctime);
            entries.push(Captured {
                path: entry.path,
                node: entry.node,
                stored,
            });
        }
        self.read_large_files(pause)?;
        for (entry, ctime) in entries.iter().zip(times) {
            check_unchanged(&self.paths.volumes, entry, ctime)?;
        }
        Ok(Moment {
            entries,
            gaps: scan.gaps()?,
        })
    }

    fn spool(&mut self, file: &File, pause: &Pause) -> Result<Stored> {
        let start = self.spooled;
        loop {
            pause.check()?;
            let step =
                io::copy(&mut file.take(SPOOL_STEP), &mut &*self.spool).context(STORE_IS_FULL)?;
            self.spooled += step;
            if step < SPOOL_STEP {
                return Ok(Stored::Spooled(self.spool.clone(), start..self.spooled));
            }
        }
    }

    fn keep_large(
        &mut self,
        file: &File,
        found: &fs::Metadata,
        path: &Path,
        pause: &Pause,
    ) -> Result<Stored> {
        let (inode, size) = (shadow::inode(found), found.len());
        if let Some(stored) = self.large.get(&inode) {
            return Ok(stored.clone());
        }
        if let Some(shadow) = self.shadows.current(found) {
            return Ok(Stored::Shadow(shadow.path.clone(), size));
        }
        let shadow = self.shadows.for_update(inode)?;
        let may_clone = self.clones.len() < MAX_CLONES;
        match may_clone
            .then(|| shadow::clone(file, &self.paths.volumes.join(path), size))
            .flatten()
        {
            // A clone syncs its file.
            Some(file) => self.clones.push(Cloned {
                of: inode,
                file,
                size,
                ctime_at_rest: shadow::ctime_at_rest(found),
            }),
            None => _ = self.unread.insert(inode, (file.try_clone()?, size)),
        }
        let stored = Stored::Shadow(shadow.path.clone(), size);
        self.large.insert(inode, stored.clone());
        if self.unread.len() == MAX_UNREAD {
            self.read_large_files(pause)?;
        }
        Ok(stored)
    }

    /// Updates the shadows of the unread files. The application is stopped, so its CPUs are free.
    fn read_large_files(&mut self, pause: &Pause) -> Result<()> {
        let unread = std::mem::take(&mut self.unread);
        let shadows = self.shadows.iter_mut();
        let queue =
            Mutex::new(shadows.filter_map(|(inode, shadow)| Some((shadow, unread.get(inode)?))));
        let next = || queue.lock().next();
        let read_all = || -> Result<()> {
            while let Some((shadow, (file, size))) = next() {
                shadow.update(file, *size, |_| pause.check())?;
            }
            Ok(())
        };
        let readers = thread::available_parallelism().map_or(1, usize::from);
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for _ in 0..readers.min(MAX_READERS).min(unread.len()) {
                threads.push(thread::Builder::new().spawn_scoped(scope, read_all)?);
            }
            threads
                .into_iter()
                .try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
        })
    }

    /// Updates the shadows from the clones, after the pause.
    pub(crate) fn finish(self) -> Result<()> {
        for clone in self.clones {
            let shadow = self.shadows.of(clone.of).context("a clone has a shadow")?;
            shadow.update(&clone.file, clone.size, |_| shadow::check_room(&clone.file))?;
            shadow.ctime = clone.ctime_at_rest;
        }
        self.shadows.age();
        Ok(())
    }
}

/// Fails if an entry changed during the pause. This check catches a writer that has no fence and so
/// holds no lock. `ctime` is set only for a regular file.
fn check_unchanged(volumes: &Path, entry: &Captured, ctime: Option<Timestamp>) -> Result<()> {
    let is_unchanged = match fs::symlink_metadata(volumes.join(&entry.path)) {
        Ok(found) if ctime.is_some() => ctime == Some(reader::ctime(&found)),
        Ok(found) => entry.node.meta.mtime == Timestamp::try_from(found.modified()?).ok(),
        // The path of a deep entry may be too long for a system call.
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    };
    ensure!(
        is_unchanged,
        "{} changed during the pause; if that lasts, restart or stop the pod that writes to the claim without the workload's fence",
        entry.path.display()
    );
    Ok(())
}

//! A copy of one moment (`data.consistency: Paused`).
//!
//! A first pass sends the files at rest while the application runs. In the pause, the mover lists all entries and puts the other files into
//! a spool in its store. The second pass sends that list and the spool. So the pause waits for no hash and for no network.

use std::{
    collections::HashSet,
    fs::{self, File},
    hash::{BuildHasher, RandomState},
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
    vec,
};

use anyhow::{Context, Result, anyhow, ensure};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use rustic_core::{ReadSource, ReadSourceEntry, ReadSourceOpen, RusticResult};

use crate::{
    backend::to_rustic,
    pause::Pause,
    reader,
    scan::{Scan, Unread},
};

/// A file that changed this recently is likely to change again before the pause, so the first pass leaves it out.
const AT_REST_AFTER: SignedDuration = SignedDuration::from_secs(2);

/// The entries that the list of a pause may have. They take about 250 MB.
const MAX_ENTRIES: usize = 500_000;

/// The bytes that are spooled between two checks of the pause's limit.
const SPOOL_STEP: u64 = 32 << 20;

type Entry<O> = RusticResult<ReadSourceEntry<O>>;

/// The first pass. It remembers a hash of the path, the inode and the ctime of each file that it offers.
#[derive(Clone)]
pub(crate) struct AtRest {
    scan: Scan,
    before: Timestamp,
    hasher: RandomState,
    sent: Arc<Mutex<HashSet<u64>>>,
}

impl AtRest {
    pub(crate) fn new(scan: Scan) -> Self {
        Self {
            scan,
            before: Timestamp::now() - AT_REST_AFTER,
            hasher: RandomState::new(),
            sent: Arc::default(),
        }
    }

    fn version<O>(&self, entry: &ReadSourceEntry<O>) -> u64 {
        let meta = &entry.node.meta;
        self.hasher.hash_one((&entry.path, meta.inode, meta.ctime))
    }

    fn offers(&self, entry: &ReadSourceEntry<Unread>) -> bool {
        if entry.open.is_none() {
            return true;
        }
        let is_at_rest = entry.node.meta.ctime < Some(self.before);
        if is_at_rest {
            self.sent.lock().insert(self.version(entry));
        }
        is_at_rest
    }
}

impl ReadSource for AtRest {
    type Open = Unread;
    type Iter = Box<dyn Iterator<Item = Entry<Unread>> + Send>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Self::Iter {
        let pass = self.clone();
        let entries = self.scan.entries();
        Box::new(entries.filter(move |entry| entry.as_ref().is_ok_and(|entry| pass.offers(entry))))
    }
}

/// The second pass: the volumes as they were in the pause.
pub(crate) struct Moment {
    entries: Mutex<Vec<Entry<Content>>>,
}

/// The content of a file in the pause.
pub(crate) struct Content {
    scan: Scan,
    path: PathBuf,
    /// `None` for a file that the first pass has sent.
    spooled: Option<Spooled>,
}

/// A range of the spool.
pub(crate) struct Spooled {
    spool: Arc<File>,
    offset: u64,
    end: u64,
}

impl Moment {
    /// Lists the volumes of `scan`, and appends the files that `first` has not sent to the empty `spool`.
    pub(crate) fn capture(
        scan: &Scan,
        first: &AtRest,
        spool: &Arc<File>,
        pause: &Pause,
    ) -> Result<Self> {
        let (mut entries, mut times) = (Vec::new(), Vec::new());
        let (sent, mut end) = (first.sent.lock(), 0);
        for mut entry in scan.entries().flatten() {
            pause.check()?;
            ensure!(
                entries.len() < MAX_ENTRIES,
                "a paused copy has at most {MAX_ENTRIES} files; use `data.consistency: Live`"
            );
            let (mut spooled, mut ctime) = (None, entry.node.meta.ctime);
            if let Some(unread) = entry
                .open
                .as_ref()
                .filter(|_| !sent.contains(&first.version(&entry)))
            {
                ctime = Some(reader::ctime(&unread.file.metadata()?));
                let offset = end;
                end += append(&unread.file, spool, pause)?;
                let spool = spool.clone();
                spooled = Some(Spooled { spool, offset, end });
                // The file was not synced, so a write through `mmap` may change no time. With another time, the next copy reads the file.
                entry.node.meta.ctime = Some(Timestamp::now());
            }
            times.push(ctime);
            let open = entry.open.map(|_| Content {
                scan: scan.clone(),
                path: entry.path.clone(),
                spooled,
            });
            entries.push(Ok(ReadSourceEntry {
                path: entry.path,
                node: entry.node,
                open,
            }));
        }
        for (entry, ctime) in entries.iter().flatten().zip(times) {
            check_unchanged(scan.volumes(), entry, ctime)?;
        }
        Ok(Self {
            entries: Mutex::new(entries),
        })
    }
}

/// Returns the length of the file.
fn append(file: &File, mut spool: &File, pause: &Pause) -> Result<u64> {
    let mut length = 0;
    loop {
        pause.check()?;
        let step = io::copy(&mut file.take(SPOOL_STEP), &mut spool)
            .context("cannot put the changed files into the primary's store; enlarge its claim")?;
        length += step;
        if step < SPOOL_STEP {
            return Ok(length);
        }
    }
}

/// The second proof of a pause, for a writer that holds no lock. Only a file has a `ctime` here.
fn check_unchanged(
    volumes: &Path,
    entry: &ReadSourceEntry<Content>,
    ctime: Option<Timestamp>,
) -> Result<()> {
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

impl ReadSource for Moment {
    type Open = Content;
    type Iter = vec::IntoIter<Entry<Content>>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Self::Iter {
        std::mem::take(&mut *self.entries.lock()).into_iter()
    }
}

impl ReadSourceOpen for Content {
    type Reader = Spooled;

    /// rustic opens a file of the first pass only if that pass could not read it.
    fn open(self) -> RusticResult<Spooled> {
        if self.spooled.is_none() {
            self.scan
                .note(&self.path, &io::Error::other("it cannot be read"));
        }
        to_rustic(
            self.spooled
                .ok_or_else(|| anyhow!("the first pass could not read the file")),
        )
    }
}

impl Read for Spooled {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let room = usize::try_from(self.end - self.offset)
            .map_or(buffer.len(), |left| left.min(buffer.len()));
        self.spool.read_exact_at(&mut buffer[..room], self.offset)?;
        self.offset += room as u64;
        Ok(room)
    }
}

//! A point-in-time copy, for which the application is paused (`data.consistency: Paused`).
//!
//! A first pass sends the files [at rest](crate::backup::at_rest). In the pause, the mover lists
//! all entries and [captures](crate::primary::capture) the other files in its store. The second
//! pass sends that list and these files. So the pause waits for no network.

use std::{
    fs::File,
    io::{self, Read},
    ops::Range,
    os::unix::fs::FileExt,
    path::PathBuf,
    sync::Arc,
};

use anyhow::anyhow;
use jiff::SignedDuration;
use rustic_core::{ReadSource, ReadSourceEntry, ReadSourceOpen, RusticResult, repofile::Node};
use tempfile::TempPath;

use crate::{backup::scan::Scan, base::gaps::Gaps, store::backend::to_rustic};

/// A file that changed this recently is likely to change again before the pause, so the first pass
/// leaves it out.
pub(crate) const AT_REST_AFTER: SignedDuration = SignedDuration::from_secs(2);

pub(crate) const STORE_IS_FULL: &str =
    "cannot put the changed files into the primary's store; enlarge its claim";

/// The volumes as they were in a pause. Several followers may get the same moment.
pub(crate) struct Moment {
    pub entries: Vec<Captured>,
    /// The entries that could not be listed.
    pub gaps: Gaps,
}

pub(crate) struct Captured {
    pub path: PathBuf,
    pub node: Node,
    /// The location of the captured content. `None` for a file that the first pass has sent, and
    /// for an entry without content.
    pub stored: Option<Stored>,
}

/// The place of a file's content in the store.
#[derive(Clone)]
pub(crate) enum Stored {
    Spooled(Arc<File>, Range<u64>),
    /// The path of the file's shadow, and the size of the file.
    Shadow(Arc<TempPath>, u64),
}

/// The second pass for one follower. It records its gaps in `scan`.
pub(crate) struct SecondPass {
    pub moment: Arc<Moment>,
    pub scan: Scan,
}

/// The content that a file had during the pause.
pub(crate) struct Content {
    scan: Scan,
    path: PathBuf,
    stored: Option<Stored>,
}

/// A reader for the remaining bytes of a [`Content`].
pub(crate) struct Rest {
    content: Content,
    file: Arc<File>,
    range: Range<u64>,
}

impl ReadSource for SecondPass {
    type Open = Content;
    type Iter = Box<dyn Iterator<Item = RusticResult<ReadSourceEntry<Content>>> + Send>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Self::Iter {
        let (moment, scan) = (self.moment.clone(), self.scan.clone());
        Box::new((0..moment.entries.len()).map(move |number| {
            let Captured { path, node, stored } = &moment.entries[number];
            let open = node.is_file().then(|| Content {
                scan: scan.clone(),
                path: path.clone(),
                stored: stored.clone(),
            });
            Ok(ReadSourceEntry {
                path: path.clone(),
                node: node.clone(),
                open,
            })
        }))
    }
}

impl ReadSourceOpen for Content {
    type Reader = Rest;

    /// rustic opens a file of the first pass only if that pass could not read it.
    fn open(self) -> RusticResult<Rest> {
        let opened = match &self.stored {
            Some(Stored::Spooled(spool, range)) => Ok((spool.clone(), range.clone())),
            Some(Stored::Shadow(path, size)) => {
                File::open(&**path).map(|file| (file.into(), 0..*size))
            }
            None => Err(io::Error::other("it cannot be read")),
        };
        let (file, range) = to_rustic(opened.map_err(|error| anyhow!(self.note(&error))))?;
        Ok(Rest {
            content: self,
            file,
            range,
        })
    }
}

impl Content {
    /// Records a read error as a gap, because rustic skips a file that it cannot read. Drops the
    /// errno, so that a failure of the store never counts as a deleted file.
    fn note(&self, error: &io::Error) -> io::Error {
        let error = io::Error::other(error.to_string());
        self.scan.note(&self.path, &error);
        error
    }
}

impl Read for Rest {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let room = usize::try_from(self.range.end - self.range.start)
            .map_or(buffer.len(), |left| left.min(buffer.len()));
        let read = self
            .file
            .read_exact_at(&mut buffer[..room], self.range.start);
        read.map_err(|error| self.content.note(&error))?;
        self.range.start += room as u64;
        Ok(room)
    }
}

//! The first pass of a paused copy. While the application runs, it sends the files *at rest*: the
//! files that have not changed recently.

use std::{
    collections::{BTreeSet, HashSet},
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

use jiff::Timestamp;
use parking_lot::Mutex;
use rustic_core::{ReadSource, ReadSourceEntry, RusticResult};

use crate::{
    backup::{
        moment::AT_REST_AFTER,
        scan::{Scan, Unread},
        shadow::LARGE_BYTES,
    },
    files::survey::Inode,
};

/// A pause lists this many files within a second.
const MANY_FILES: usize = 20_000;

/// A rustic source that yields only the files at rest. It records a hash of the path, the inode and
/// the ctime of each file that it yields.
#[derive(Clone)]
pub(crate) struct AtRest {
    scan: Scan,
    before: Timestamp,
    /// The files with a shadow, which are likely to change again.
    busy: Arc<BTreeSet<Inode>>,
    hasher: RandomState,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
struct Seen {
    sent: HashSet<u64>,
    files: usize,
    has_large_file: bool,
}

impl AtRest {
    pub(crate) fn new(scan: Scan, busy: BTreeSet<Inode>) -> Self {
        Self {
            scan,
            before: Timestamp::now() - AT_REST_AFTER,
            busy: busy.into(),
            hasher: RandomState::new(),
            seen: Arc::default(),
        }
    }

    /// Whether this pass has sent this version of the file to the follower.
    pub(crate) fn has_sent(&self, entry: &ReadSourceEntry<Unread>) -> bool {
        self.seen.lock().sent.contains(&self.version(entry))
    }

    /// Whether the pass has seen a large file or many files, so that the volumes could take long to
    /// capture.
    pub(crate) fn has_seen_much(&self) -> bool {
        let seen = self.seen.lock();
        seen.has_large_file || seen.files > MANY_FILES
    }

    fn version(&self, entry: &ReadSourceEntry<Unread>) -> u64 {
        let meta = &entry.node.meta;
        self.hasher.hash_one((&entry.path, meta.inode, meta.ctime))
    }

    fn offers(&self, entry: &ReadSourceEntry<Unread>) -> bool {
        if entry.open.is_none() {
            return true;
        }
        let (meta, mut seen) = (&entry.node.meta, self.seen.lock());
        seen.files += 1;
        seen.has_large_file |= meta.size >= LARGE_BYTES;
        let is_at_rest =
            meta.ctime < Some(self.before) && !self.busy.contains(&(meta.device_id, meta.inode));
        if is_at_rest {
            seen.sent.insert(self.version(entry));
        }
        is_at_rest
    }
}

impl ReadSource for AtRest {
    type Open = Unread;
    type Iter = Box<dyn Iterator<Item = RusticResult<ReadSourceEntry<Unread>>> + Send>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Self::Iter {
        let pass = self.clone();
        let entries = self.scan.entries();
        Box::new(entries.filter(move |entry| entry.as_ref().is_ok_and(|entry| pass.offers(entry))))
    }
}

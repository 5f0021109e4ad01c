//! Reads a file that the application may be writing, and fails unless the bytes were the file's
//! content at one moment.

use std::{
    fs::{File, Metadata},
    io::{self, Read},
    os::unix::fs::{FileExt, MetadataExt},
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};
use twox_hash::XxHash3_128;

use crate::store::CHUNK_BYTES;

/// Two ticks of the kernel's clock at 100 Hz. A second write within a tick leaves the ctime as it
/// is.
const FINE_TICK: SignedDuration = SignedDuration::from_millis(20);
/// The tick for file systems whose timestamps have whole seconds.
const COARSE_TICK: SignedDuration = SignedDuration::from_secs(2);
/// A file that changed this recently is likely to change again, so its bytes are hashed for
/// comparison with a second read.
const RECENT: Duration = Duration::from_secs(30);
/// The maximum growth of a file during a read, so that the read ends even if the file grows faster
/// than it is read.
const MAX_GROWTH_BYTES: u64 = 256 << 20;

pub(crate) fn ctime(found: &Metadata) -> Timestamp {
    let nanoseconds = i32::try_from(found.ctime_nsec()).unwrap_or_default();
    Timestamp::new(found.ctime(), nanoseconds).unwrap_or_default()
}

/// Whether the next write to a file is certain to change its timestamp `time`.
pub(crate) fn is_settled(time: Timestamp, now: Timestamp) -> bool {
    let tick = if time.subsec_nanosecond() == 0 {
        COARSE_TICK
    } else {
        FINE_TICK
    };
    now.duration_since(time).abs() >= tick
}

/// The error of a read that saw parts of two versions.
#[derive(Debug)]
pub(crate) struct Torn;

impl std::fmt::Display for Torn {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("the file changed while it was read")
    }
}

impl std::error::Error for Torn {}

pub(crate) struct Reader {
    file: File,
    /// The size that the snapshot records. restic restores a longer content, but pads a shorter
    /// content.
    size: u64,
    /// The ctime before the read; `None` if a write may leave it unchanged.
    ctime: Option<Timestamp>,
    /// The hash of the bytes read so far. It need not be cryptographic, since the application owns
    /// the bytes.
    hash: Option<Box<XxHash3_128>>,
    offset: u64,
    has_ended: bool,
}

impl Reader {
    pub(crate) fn new(file: File, size: u64) -> io::Result<Self> {
        // A write through `mmap` to a dirty page changes no timestamp. After the sync, the next
        // write changes the timestamps. A file system that cannot sync has no dirty pages.
        _ = file.sync_data();
        let (ctime, now) = (ctime(&file.metadata()?), Timestamp::now());
        await_writes(&file);
        let is_recent = now.duration_since(ctime).unsigned_abs() < RECENT;
        Ok(Self {
            file,
            size,
            ctime: is_settled(ctime, now).then_some(ctime),
            hash: is_recent.then(Box::default),
            offset: 0,
            has_ended: false,
        })
    }

    /// Whether the bytes so far were the whole file when the read reached its end. That holds if
    /// the file has not changed, or if a second read finds the same bytes, as it does after an
    /// append.
    fn is_whole(&mut self) -> io::Result<bool> {
        if self.offset < self.size {
            return Ok(false);
        }
        if self.ctime == Some(ctime(&self.file.metadata()?)) {
            return Ok(true);
        }
        let Some(first) = self.hash.take() else {
            return Ok(false);
        };
        await_writes(&self.file);
        let (mut second, mut offset) = (XxHash3_128::new(), 0);
        let room =
            |bytes: u64| usize::try_from(bytes).map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES));
        let mut buffer = vec![0; room(self.offset)];
        while offset < self.offset {
            let length = self
                .file
                .read_at(&mut buffer[..room(self.offset - offset)], offset)?;
            if length == 0 {
                return Ok(false);
            }
            second.write(&buffer[..length]);
            offset += length as u64;
        }
        Ok(first.finish_128() == second.finish_128())
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.has_ended || buffer.is_empty() {
            return Ok(0);
        }
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        if let Some(hash) = &mut self.hash {
            hash.write(&buffer[..length]);
        }
        self.has_ended = length == 0;
        if self.offset > self.size + MAX_GROWTH_BYTES || self.has_ended && !self.is_whole()? {
            return Err(io::Error::other(Torn));
        }
        Ok(length)
    }
}

/// Waits for a `write` call that is in progress. Such a call changed the ctime before its first
/// byte, and holds the lock that this seek takes.
fn await_writes(file: &File) {
    _ = rustix::fs::seek(file, rustix::fs::SeekFrom::Data(0));
}

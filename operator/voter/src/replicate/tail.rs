//! A write-ahead file (`log.tail`) for the newest log entries, which are not in the log's tables
//! yet.
//!
//! ```text
//!  block 0    1                                3          4
//!  │ record   │ record of two blocks           │ record   │ what is left of earlier rounds …
//! ```
//!
//! A redb transaction writes about nine scattered pages, which takes a disk several times as long
//! as one write. In this file, entries that arrive together form one record, which is appended and
//! flushed. When the file is full, or a transaction is needed anyway, all entries move into the
//! tables, and a new *round* begins at the first block.
//!
//! - Each round has a random key, which is stored in the tables and is part of each record's
//!   checksum. So neither a record of an earlier round nor a forged record inside a command is
//!   valid.
//! - A record begins at a block boundary, and no block is written twice in a round. So a write that
//!   a power cut tears damages no flushed record.
//! - One record is written at a time. So if a valid record follows an unreadable record, the
//!   unreadable record had been flushed, and the file is damaged.

use std::{fmt, io, ops::Range};

use hanse_core::mutation::{Mutation, is_on};
use hanse_operator_member::environment::{Directory, generator};
use rand::Rng as _;
use redb::StorageBackend;
use sha2::{Digest as _, Sha256};

/// The name of the tail's file.
const FILE: &str = "log.tail";

/// The block size: at least the unit that a disk writes atomically.
const BLOCK: usize = 4 * 1024;

/// The fixed length of the file. It holds about a thousand records at most, which move into the
/// tables in a few milliseconds.
const LENGTH: usize = 1024 * BLOCK;

/// The size of a record's header: a checksum, and the length of the body.
const HEADER: usize = CHECKSUM + size_of::<u32>();
const CHECKSUM: usize = 16;

/// The key of a round.
pub(super) type Key = [u8; 16];

/// The file, and where the next record begins.
pub(super) struct Tail {
    file: Box<dyn StorageBackend>,
    key: Key,
    next: usize,
}

impl fmt::Debug for Tail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let next = self.next;
        f.debug_struct("Tail")
            .field("next", &next)
            .finish_non_exhaustive()
    }
}

/// Why the tail cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum OpenTailError {
    #[error("it is gone")]
    Lost,
    #[error("entries that were flushed cannot be read")]
    Damaged,
    #[error(transparent)]
    Read(#[from] io::Error),
}

impl Tail {
    /// Opens the file, and reads the records of the round with `key`. Without a key there was no
    /// round yet, and the file is initialized. Call [`begin`](Self::begin) before the next append,
    /// because the last record may not have been flushed.
    pub(super) fn open(
        directory: &dyn Directory,
        key: Option<Key>,
    ) -> Result<(Self, Vec<Vec<u8>>), OpenTailError> {
        let file = directory.file(FILE)?;
        let is_whole = file.len()? >= LENGTH as u64;
        let tail = Self {
            file,
            key: key.unwrap_or_default(),
            next: 0,
        };
        match key {
            Some(_) if !is_whole => Err(OpenTailError::Lost),
            Some(_) => {
                let records = tail.read()?;
                Ok((tail, records))
            }
            None => {
                tail.file.set_len(LENGTH as u64)?;
                // Write zeros instead of only extending the file, so that later writes change only
                // these blocks and no file metadata.
                tail.file.write(0, &vec![0; LENGTH])?;
                tail.file.sync_data()?;
                Ok((tail, Vec::new()))
            }
        }
    }

    fn read(&self) -> Result<Vec<Vec<u8>>, OpenTailError> {
        let mut file = vec![0; LENGTH];
        self.file.read(0, &mut file)?;
        let (mut records, mut at) = (Vec::new(), 0);
        while let Some(body) = record(&self.key, &file, at) {
            at = body.end.next_multiple_of(BLOCK);
            records.push(file[body].to_vec());
        }
        let mut later = (at..LENGTH).step_by(BLOCK);
        if later.any(|at| record(&self.key, &file, at).is_some()) {
            return Err(OpenTailError::Damaged);
        }
        Ok(records)
    }

    /// A key for the next round.
    pub(super) fn new_key() -> Key {
        let mut key = Key::default();
        generator().fill_bytes(&mut key);
        key
    }

    /// Begins a round. The tables must already hold all entries of the previous round, and `key`.
    pub(super) fn begin(&mut self, key: Key) {
        (self.key, self.next) = (key, 0);
    }

    /// Overwrites the records of earlier rounds.
    pub(super) fn wipe(&self) -> io::Result<()> {
        self.file
            .write(self.next as u64, &vec![0; LENGTH - self.next])?;
        self.file.sync_data()
    }

    /// Writes a record, which is on stable storage when this returns. Returns whether there was
    /// room for it.
    pub(super) fn append(&mut self, body: &[u8]) -> io::Result<bool> {
        if HEADER + body.len() > LENGTH - self.next {
            return Ok(false);
        }
        let length = u32::try_from(body.len()).map_err(io::Error::other)?;
        let checked = [&length.to_be_bytes(), body].concat();
        let mut bytes = [&checksum(&self.key, &checked)[..], &checked].concat();
        // The rest of the block may hold purged entries.
        bytes.resize(bytes.len().next_multiple_of(BLOCK), 0);
        self.file.write(self.next as u64, &bytes)?;
        if !is_on(Mutation::Sync) {
            self.file.sync_data()?;
        }
        self.next += bytes.len().next_multiple_of(BLOCK);
        Ok(true)
    }
}

/// Returns the range of the body of the record at offset `at`, or `None` if no record of this round
/// begins there.
fn record(key: &Key, file: &[u8], at: usize) -> Option<Range<usize>> {
    let (checksum_of, rest) = file.get(at..)?.split_first_chunk::<CHECKSUM>()?;
    let length = usize::try_from(u32::from_be_bytes(*rest.first_chunk()?)).ok()?;
    let checked = rest.get(..length.checked_add(size_of::<u32>())?)?;
    let is_own = length > 0 && checksum(key, checked) == *checksum_of;
    is_own.then(|| at + HEADER..at + HEADER + length)
}

fn checksum(key: &Key, bytes: &[u8]) -> [u8; CHECKSUM] {
    let hash = Sha256::new()
        .chain_update(key)
        .chain_update(bytes)
        .finalize();
    let mut checksum = [0; CHECKSUM];
    checksum.copy_from_slice(&hash[..CHECKSUM]);
    checksum
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use hanse_operator_member::environment::FileDirectory;

    const KEY: Key = [7; 16];

    /// Returns the records of the round with `key` from the file in `directory`.
    fn found(directory: &Path, key: Key) -> Result<Vec<Vec<u8>>, String> {
        let directory = FileDirectory(directory.to_owned());
        let opened = Tail::open(&directory, Some(key));
        opened
            .map(|(_, records)| records)
            .map_err(|error| error.to_string())
    }

    /// A file with these records.
    fn with(records: &[&[u8]]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let disk = FileDirectory(directory.path().to_owned());
        let (mut tail, none) = Tail::open(&disk, None).unwrap();
        assert_eq!(none, Vec::<Vec<u8>>::new());
        tail.begin(KEY);
        for record in records {
            assert!(tail.append(record).unwrap());
        }
        directory
    }

    fn change(directory: &Path, at: usize, bytes: &[u8]) {
        let path = directory.join(FILE);
        let mut file = fs::read(&path).unwrap();
        file[at..at + bytes.len()].copy_from_slice(bytes);
        fs::write(path, file).unwrap();
    }

    #[test]
    fn the_records_of_a_round_are_found_and_those_of_others_are_not() {
        let long = vec![1; 2 * BLOCK];
        let directory = with(&[b"a", &long, b"c"]);
        let all = Ok(vec![b"a".to_vec(), long, b"c".to_vec()]);
        assert_eq!(found(directory.path(), KEY), all);
        assert_eq!(found(directory.path(), [8; 16]), Ok(Vec::new()));
    }

    #[test]
    fn a_record_that_was_not_flushed_whole_is_none_and_one_that_was_is_missed() {
        let directory = with(&[b"a", b"b", b"c"]);
        let (a, b) = (b"a".to_vec(), b"b".to_vec());
        change(directory.path(), 2 * BLOCK + HEADER, b"x");
        assert_eq!(found(directory.path(), KEY), Ok(vec![a, b]));
        let directory = with(&[b"a", b"b", b"c"]);
        change(directory.path(), BLOCK, &[0; BLOCK]);
        let damaged = Err("entries that were flushed cannot be read".to_owned());
        assert_eq!(found(directory.path(), KEY), damaged);
    }

    #[test]
    fn a_record_inside_another_is_none() {
        let inner = with(&[b"inner"]);
        let inner = fs::read(inner.path().join(FILE)).unwrap();
        let body = [&[0; BLOCK - HEADER], &inner[..BLOCK]].concat();
        let directory = tempfile::tempdir().unwrap();
        let disk = FileDirectory(directory.path().to_owned());
        let (mut tail, _) = Tail::open(&disk, None).unwrap();
        tail.begin([8; 16]);
        assert!(tail.append(&body).unwrap());
        change(directory.path(), 0, b"torn");
        assert_eq!(found(directory.path(), [8; 16]), Ok(Vec::new()));
    }

    #[test]
    fn a_full_file_takes_no_more_until_a_new_round_begins() {
        let directory = tempfile::tempdir().unwrap();
        let disk = FileDirectory(directory.path().to_owned());
        let (mut tail, _) = Tail::open(&disk, None).unwrap();
        assert!(!tail.append(&vec![1; LENGTH]).unwrap());
        assert!(tail.append(&vec![1; LENGTH - HEADER]).unwrap());
        assert!(!tail.append(b"a").unwrap());
        tail.begin(KEY);
        assert!(tail.append(b"a").unwrap());
        assert_eq!(found(directory.path(), KEY), Ok(vec![b"a".to_vec()]));
    }

    #[test]
    fn a_file_that_is_gone_or_too_short_is_missed() {
        let directory = with(&[b"a"]);
        let path = directory.path().join(FILE);
        fs::write(&path, b"").unwrap();
        assert_eq!(found(directory.path(), KEY), Err("it is gone".to_owned()));
        fs::remove_file(path).unwrap();
        assert_eq!(found(directory.path(), KEY), Err("it is gone".to_owned()));
    }
}

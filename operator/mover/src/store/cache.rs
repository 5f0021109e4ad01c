//! A cache of the index files and trees that a primary has read from its followers. Every pass
//! needs them, and traffic between clouds costs money.
//!
//! A file's name is the hash of its encrypted content, so an entry never changes, and one cache
//! serves all repositories.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rustic_core::Id;

use crate::wire::protocol::Range;

/// The size of the cache: enough for the index and the trees of about 30 GB of data in the smallest
/// chunks.
const MAX_BYTES: usize = 48 << 20;

/// The memory overhead of one cache entry.
const ENTRY_BYTES: usize = 128;

type Key = (Id, Option<(u32, u32)>);

/// A cache with two generations: the recently used entries and the earlier entries. Each generation
/// holds at most half of `MAX_BYTES`.
struct Cache {
    recent: BTreeMap<Key, Vec<u8>>,
    recent_bytes: usize,
    earlier: BTreeMap<Key, Vec<u8>>,
}

static CACHE: Mutex<Cache> = Mutex::new(Cache {
    recent: BTreeMap::new(),
    recent_bytes: 0,
    earlier: BTreeMap::new(),
});

fn key(id: &Id, range: Option<Range>) -> Key {
    (*id, range.map(|range| (range.offset, range.length)))
}

pub(crate) fn get(id: &Id, range: Option<Range>) -> Option<Vec<u8>> {
    let mut cache = CACHE.lock();
    if let Some(content) = cache.recent.get(&key(id, range)) {
        return Some(content.clone());
    }
    let content = cache.earlier.remove(&key(id, range))?;
    drop(cache);
    put(id, range, &content);
    Some(content)
}

pub(crate) fn put(id: &Id, range: Option<Range>, content: &[u8]) {
    let (mut cache, bytes) = (CACHE.lock(), content.len() + ENTRY_BYTES);
    if bytes > MAX_BYTES / 2 {
        return;
    }
    if cache.recent_bytes + bytes > MAX_BYTES / 2 {
        (cache.earlier, cache.recent_bytes) = (std::mem::take(&mut cache.recent), 0);
    }
    cache.recent_bytes += bytes;
    cache.recent.insert(key(id, range), content.to_vec());
}

//! The hashes by which a member and its leader compare groups of rows.

use sha2::{Digest as _, Sha256};

/// The group of the row with this name among `count`: by FNV-1a (RFC 9923), which takes
/// nanoseconds. Members and leaders of all builds must compute the same: a leader names groups
/// whose rows a member keeps.
pub(super) fn group(name: &str, count: usize) -> usize {
    let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    usize::try_from(hash).unwrap_or(0) % count
}

/// The first eight bytes of a digest.
pub(super) fn beginning(hash: Sha256) -> u64 {
    let hash: [u8; 32] = hash.finalize().into();
    { hash.first_chunk() }.map_or(0, |first| u64::from_be_bytes(*first))
}

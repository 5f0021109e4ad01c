//! The identity of this member: its private key, and the stored facts about its federation and its
//! lease.
//!
//! These files are stored in the data directory. The operators of one member share the first two
//! files ([`IdentityCopy`]):
//!
//! * `member.key` holds the Ed25519 key. It is generated once, when the directory is empty, and
//!   never leaves it. The key identifies the member, so a key that cannot be read is an error; no
//!   other key is generated.
//! * `membership.json` ([`Membership`], [`KeptMembership`]) holds the federation the member belongs
//!   to and the voters it may dial.
//! * `lease.json` ([`KeptLease`]) holds the end of this member's lease, for a process that starts
//!   before that time.
//!
//! The calls here block: they read or write a few hundred bytes, at start and when the voters
//! change.

mod copy;
mod error;
mod file;
mod kept_lease;
mod kept_membership;
mod membership;
mod own_member;

use std::path::Path;

use hanse_core::id::PrivateKey;

pub use copy::IdentityCopy;
pub use error::IdentityError;
pub use kept_lease::KeptLease;
pub use kept_membership::KeptMembership;
pub use membership::Membership;
pub use own_member::OwnMember;

/// The file in the data directory that holds the private key.
pub const KEY_FILE: &str = "member.key";

/// The start of a key file: the version of its format.
const KEY_PREFIX: &str = "hanse-key-v1 ";

/// The private key in `directory`. When the directory holds none, one is made from the 32 bytes of
/// `seed` and is on disk before this returns.
pub fn open_key(
    directory: &Path,
    seed: impl FnOnce() -> [u8; 32],
) -> Result<PrivateKey, IdentityError> {
    let path = directory.join(KEY_FILE);
    if let Some(key) = read_key(&path)? {
        return Ok(key);
    }
    let key = PrivateKey::from_seed(&seed());
    let line = format!("{KEY_PREFIX}{}\n", hex::encode(key.seed()));
    file::write(&path, line.as_bytes())?;
    Ok(key)
}

/// The file in the data directory, and the item of the shared Secret, with the keys after the
/// first: one per line, the oldest first.
pub const ROTATED_FILE: &str = "rotated.keys";

/// The keys of a [`ROTATED_FILE`]; `None` if a line is no key.
#[doc(hidden)]
pub fn parse_rotated(text: &str) -> Option<Vec<PrivateKey>> {
    text.lines().map(parse_key).collect()
}

/// The text of a [`ROTATED_FILE`].
#[doc(hidden)]
pub fn rotated_text(keys: &[PrivateKey]) -> String {
    keys.iter()
        .map(|key| [KEY_PREFIX, &hex::encode(key.seed()), "\n"].concat())
        .collect()
}

/// The keys after the first in `directory`.
#[doc(hidden)]
pub fn read_rotated(directory: &Path) -> Result<Vec<PrivateKey>, IdentityError> {
    let path = directory.join(ROTATED_FILE);
    parse_rotated(&file::read_private(&path)?.unwrap_or_default())
        .ok_or(IdentityError::MalformedKey { path })
}

/// Stores the keys after the first. They are on disk when this returns.
#[doc(hidden)]
pub fn write_rotated(directory: &Path, keys: &[PrivateKey]) -> Result<(), IdentityError> {
    file::write(&directory.join(ROTATED_FILE), rotated_text(keys).as_bytes())
}

/// The key in `path`, or `None` if there is no such file.
fn read_key(path: &Path) -> Result<Option<PrivateKey>, IdentityError> {
    let Some(text) = file::read_private(path)? else {
        return Ok(None);
    };
    let malformed = || IdentityError::MalformedKey {
        path: path.to_owned(),
    };
    parse_key(&text).map(Some).ok_or_else(malformed)
}

fn parse_key(text: &str) -> Option<PrivateKey> {
    let mut seed = [0; 32];
    let digits = text.trim_end().strip_prefix(KEY_PREFIX)?;
    hex::decode_to_slice(digits, &mut seed).ok()?;
    Some(PrivateKey::from_seed(&seed))
}

#[cfg(test)]
mod tests;

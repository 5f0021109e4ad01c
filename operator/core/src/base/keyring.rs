//! The keys of one member, and the proofs that lead from each key to the next.
//!
//! A member keeps its former keys. They open older ciphertext, and a ledger that was restored from
//! a backup may know only them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::id::{PrivateKey, PublicKey, Signature};

/// The most rotations that travel with a signature or a TLS handshake. A peer that has missed more
/// does not recognize the member.
pub const MAX_LINKS: usize = 8;

/// A former key's signature of its successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The former key.
    pub key: PublicKey,
    /// Its signature of the next key.
    pub signature: Signature,
}

/// The bytes that both keys of a rotation sign.
#[must_use]
pub fn rotation_message(from: &PublicKey, to: &PublicKey) -> Vec<u8> {
    [&b"hanse/rotation/v1\0"[..], &from.0, &to.0].concat()
}

/// `newest` and the former keys that `links` prove, the newest first.
#[must_use]
pub fn lineage(newest: PublicKey, links: &[Link]) -> Vec<PublicKey> {
    let mut keys = vec![newest];
    let mut next = newest;
    for link in links.iter().take(MAX_LINKS) {
        if !link
            .key
            .verifies(&rotation_message(&link.key, &next), &link.signature)
        {
            break;
        }
        keys.push(link.key);
        next = link.key;
    }
    keys
}

/// All keys of a member. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Keyring {
    /// The newest first; never empty.
    keys: Arc<[PrivateKey]>,
    links: Arc<[Link]>,
}

impl Keyring {
    /// The ring of a member that never rotated its key.
    #[must_use]
    pub fn new(first: PrivateKey) -> Self {
        Self {
            keys: [first].into(),
            links: [].into(),
        }
    }

    /// This ring after a rotation to `next`.
    #[must_use]
    pub fn with(&self, next: PrivateKey) -> Self {
        let key = self.newest().public();
        let signature = self.newest().sign(&rotation_message(&key, &next.public()));
        let links = [Link { key, signature }]
            .into_iter()
            .chain(self.links.iter().copied());
        Self {
            keys: [next]
                .into_iter()
                .chain(self.keys.iter().cloned())
                .collect(),
            links: links.take(MAX_LINKS).collect(),
        }
    }

    /// The newest key. The ledger may not know it yet.
    #[must_use]
    pub fn newest(&self) -> &PrivateKey {
        &self.keys[0]
    }

    /// All keys, the newest first.
    #[must_use]
    pub fn keys(&self) -> &[PrivateKey] {
        &self.keys
    }

    /// The proofs of the last rotations, the newest first.
    #[must_use]
    pub fn links(&self) -> &[Link] {
        &self.links
    }

    /// Whether `key` is or was this member's.
    #[must_use]
    pub fn has(&self, key: &PublicKey) -> bool {
        self.keys.iter().any(|it| it.public() == *key)
    }

    /// The newest key that `is_known` accepts, or else the newest key.
    pub fn known(&self, is_known: impl Fn(&PublicKey) -> bool) -> &PrivateKey {
        self.keys
            .iter()
            .find(|it| is_known(&it.public()))
            .unwrap_or_else(|| self.newest())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_former_key_can_name_its_successor() {
        let [first, second, third, thief] =
            [1, 2, 3, 4].map(|seed| PrivateKey::from_seed(&[seed; 32]));
        let ring = Keyring::new(first.clone())
            .with(second.clone())
            .with(third.clone());
        assert_eq!(
            lineage(third.public(), ring.links()),
            [third.public(), second.public(), first.public()]
        );
        assert_eq!(lineage(thief.public(), ring.links()), [thief.public()]);
    }
}

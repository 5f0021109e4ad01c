//! Limits the number and the lifetime of each key's connections.
//!
//! TLS accepts every key, because a newcomer must be able to send its join request. So that
//! strangers cannot use up the sockets that members need, members and strangers have separate
//! limits, a stranger's connection is closed after [`STRANGER_LIMIT`], and the connections of a key
//! are closed when it is no longer a member's.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::id::PublicKey;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

/// Connections of members at once: each of some thousands of members attaches to one voter with one
/// connection.
pub const MAX_MEMBERS: usize = 8192;

/// Connections of keys that belong to no member. Only newcomers need them, for one call each. Each
/// may have 1 MiB in memory that no call has read.
pub const MAX_STRANGERS: usize = 64;

/// Connections of one key. Normally there is one; an operator that changes its address leaves
/// others open until keepalive closes them, and two replicas may overlap.
pub const MAX_PER_KEY: usize = 16;

/// How long a stranger may stay connected. Joining is one committed entry, a second at most; the
/// rest is for a slow election.
pub const STRANGER_LIMIT: Duration = Duration::from_mins(1);

/// The keys of the federation's members, as of the entries applied to this operator's ledger. The
/// code that applies the ledger keeps it up to date; clones share one set.
#[derive(Debug, Clone)]
pub struct MemberKeys(Arc<Mutex<Keys>>);

#[derive(Debug)]
struct Keys {
    members: BTreeSet<PublicKey>,
    /// The connected keys. Each key has its own channel, which says whether the key is a member's.
    /// So a change wakes only the connections of that key.
    connected: BTreeMap<PublicKey, watch::Sender<ConnectionClass>>,
}

impl MemberKeys {
    /// Starts with `keys`: those of the ledger on disk, or, for a newcomer, of the voters in its
    /// invitation.
    #[must_use]
    pub fn new(keys: BTreeSet<PublicKey>) -> Self {
        Self(Arc::new(Mutex::new(Keys {
            members: keys,
            connected: BTreeMap::new(),
        })))
    }

    /// Replaces the set by `keys`. Open connections of a key that is no longer in the set are
    /// closed.
    pub fn replace(&self, keys: &BTreeSet<PublicKey>) {
        let known = self.0.lock().members.clone();
        for key in known.symmetric_difference(keys) {
            self.set(*key, keys.contains(key));
        }
    }

    /// Takes over whether `key` is a member's. Its open connections are closed if it is not.
    pub fn set(&self, key: PublicKey, is_member: bool) {
        let mut known = self.0.lock();
        let is_new = if is_member {
            known.members.insert(key)
        } else {
            known.members.remove(&key)
        };
        if let Some(connected) = known.connected.get(&key).filter(|_| is_new) {
            connected.send_replace(ConnectionClass::of(&key, &known.members));
        }
    }

    pub(super) fn has(&self, key: &PublicKey) -> bool {
        self.0.lock().members.contains(key)
    }

    /// Whether `key` is a member's, for as long as a connection of it is open.
    pub(super) fn follow(&self, key: PublicKey) -> Followed {
        let mut known = self.0.lock();
        let standing = ConnectionClass::of(&key, &known.members);
        let connected = known.connected.entry(key);
        let connected = connected.or_insert_with(|| watch::Sender::new(standing));
        Followed {
            standing: connected.subscribe(),
            keys: self.clone(),
            key,
        }
    }
}

/// Whether a connected key is a member's.
pub(super) struct Followed {
    pub(super) standing: watch::Receiver<ConnectionClass>,
    keys: MemberKeys,
    key: PublicKey,
}

impl Drop for Followed {
    fn drop(&mut self) {
        let connected = &mut self.keys.0.lock().connected;
        // This receiver is one of them.
        if { connected.get(&self.key) }.is_some_and(|it| it.receiver_count() <= 1) {
            connected.remove(&self.key);
        }
    }
}

/// Why a connection was refused or closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoPlace {
    #[error("its key already holds {MAX_PER_KEY} connections")]
    TooManyOfKey,
    #[error("{MAX_MEMBERS} connections of members are open")]
    TooManyMembers,
    #[error("{MAX_STRANGERS} connections of strangers are open")]
    TooManyStrangers,
}

/// Whether a connection counts as a member's or as a stranger's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionClass {
    Member,
    Stranger,
}

impl ConnectionClass {
    pub(super) fn of(key: &PublicKey, members: &BTreeSet<PublicKey>) -> Self {
        if members.contains(key) {
            Self::Member
        } else {
            Self::Stranger
        }
    }
}

/// Counts the open connections.
#[derive(Debug, Clone, Default)]
pub(super) struct Connections(Arc<Mutex<Count>>);

#[derive(Debug, Default)]
struct Count {
    members: usize,
    strangers: usize,
    per_key: BTreeMap<PublicKey, usize>,
}

impl Connections {
    /// Counts one more connection of `key` until the returned place is dropped.
    pub(super) fn take(&self, key: PublicKey, standing: ConnectionClass) -> Result<Place, NoPlace> {
        let mut count = self.lock();
        if count.per_key.get(&key).is_some_and(|&n| n >= MAX_PER_KEY) {
            return Err(NoPlace::TooManyOfKey);
        }
        count.enter(standing)?;
        *count.per_key.entry(key).or_default() += 1;
        drop(count);
        Ok(Place {
            connections: self.clone(),
            key,
            standing,
        })
    }

    fn lock(&self) -> MutexGuard<'_, Count> {
        self.0.lock()
    }
}

impl Count {
    fn enter(&mut self, standing: ConnectionClass) -> Result<(), NoPlace> {
        let (count, limit, full) = match standing {
            ConnectionClass::Member => (&mut self.members, MAX_MEMBERS, NoPlace::TooManyMembers),
            ConnectionClass::Stranger => (
                &mut self.strangers,
                MAX_STRANGERS,
                NoPlace::TooManyStrangers,
            ),
        };
        if *count >= limit {
            return Err(full);
        }
        *count += 1;
        Ok(())
    }

    fn leave(&mut self, standing: ConnectionClass) {
        match standing {
            ConnectionClass::Member => self.members -= 1,
            ConnectionClass::Stranger => self.strangers -= 1,
        }
    }
}

/// One open connection, counted.
#[derive(Debug)]
pub(super) struct Place {
    connections: Connections,
    key: PublicKey,
    standing: ConnectionClass,
}

impl Place {
    pub(super) fn standing(&self) -> ConnectionClass {
        self.standing
    }

    /// The stranger has become a member.
    pub(super) fn promote(&mut self) -> Result<(), NoPlace> {
        let mut count = self.connections.lock();
        count.enter(ConnectionClass::Member)?;
        count.leave(self.standing);
        self.standing = ConnectionClass::Member;
        Ok(())
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut count = self.connections.lock();
        count.leave(self.standing);
        if let Some(n) = count.per_key.get_mut(&self.key) {
            *n -= 1;
            if *n == 0 {
                count.per_key.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: usize) -> PublicKey {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&n.to_be_bytes());
        PublicKey(bytes)
    }

    #[test]
    fn a_connection_is_told_of_its_own_key_and_of_no_other() {
        let members = MemberKeys::new([key(1)].into());
        let [mut one, mut two] = [1, 2].map(|it| members.follow(key(it)));
        members.replace(&[key(1), key(2), key(3)].into());
        assert!(!one.standing.has_changed().unwrap());
        assert!(two.standing.has_changed().unwrap());
        assert_eq!(*two.standing.borrow_and_update(), ConnectionClass::Member);
        members.set(key(1), true);
        assert!(!one.standing.has_changed().unwrap());
        members.set(key(1), false);
        assert_eq!(*one.standing.borrow_and_update(), ConnectionClass::Stranger);
        members.set(key(1), true);
        assert_eq!(*one.standing.borrow_and_update(), ConnectionClass::Member);
        members.replace(&[key(3)].into());
        assert_eq!(*one.standing.borrow_and_update(), ConnectionClass::Stranger);
        let again = members.follow(key(1));
        drop((one, two));
        assert_eq!(members.0.lock().connected.len(), 1);
        drop(again);
        assert!(members.0.lock().connected.is_empty());
    }

    #[test]
    fn strangers_cannot_use_up_the_connections_of_members() {
        let connections = Connections::default();
        let strangers: Vec<Place> = (0..MAX_STRANGERS)
            .map(|n| connections.take(key(n), ConnectionClass::Stranger).unwrap())
            .collect();
        let another = key(MAX_STRANGERS);
        assert_eq!(
            connections
                .take(another, ConnectionClass::Stranger)
                .unwrap_err(),
            NoPlace::TooManyStrangers
        );
        assert!(connections.take(another, ConnectionClass::Member).is_ok());
        drop(strangers);
        assert!(connections.take(another, ConnectionClass::Stranger).is_ok());
    }

    #[test]
    fn one_key_holds_a_bounded_number_of_connections() {
        let connections = Connections::default();
        let mut places: Vec<Place> = (0..MAX_PER_KEY)
            .map(|_| connections.take(key(1), ConnectionClass::Member).unwrap())
            .collect();
        assert_eq!(
            connections
                .take(key(1), ConnectionClass::Member)
                .unwrap_err(),
            NoPlace::TooManyOfKey
        );
        assert!(connections.take(key(2), ConnectionClass::Member).is_ok());
        places.pop();
        assert!(connections.take(key(1), ConnectionClass::Member).is_ok());
    }

    #[test]
    fn a_stranger_that_becomes_a_member_no_longer_counts_as_a_stranger() {
        let connections = Connections::default();
        let mut places: Vec<Place> = (0..MAX_STRANGERS)
            .map(|n| connections.take(key(n), ConnectionClass::Stranger).unwrap())
            .collect();
        places[0].promote().unwrap();
        assert_eq!(places[0].standing(), ConnectionClass::Member);
        assert!(
            connections
                .take(key(MAX_STRANGERS), ConnectionClass::Stranger)
                .is_ok()
        );
    }
}

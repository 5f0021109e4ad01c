//! The keys and the trusted voters that a voter takes from the member in which it runs.

use hanse_core::{certificate::Roster, id::PrivateKey, keyring::Keyring};

/// The member that a voter belongs to.
pub trait OwnMember: Send + Sync + 'static {
    /// Its keys.
    fn ring(&self) -> Keyring;

    /// The voters that it believes. An empty replica judges its first snapshot by them.
    fn roster(&self) -> Option<Roster>;
}

/// A member with one key, which believes the first voters that it meets.
impl OwnMember for PrivateKey {
    fn ring(&self) -> Keyring {
        Keyring::new(self.clone())
    }

    fn roster(&self) -> Option<Roster> {
        None
    }
}

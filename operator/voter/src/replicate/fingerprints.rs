//! Hashes a replica's state after an entry, so that voters can compare their replicas.

use std::{sync::Arc, time::Duration};

use hanse_core::{fingerprint::Fingerprint, id::Digest};
use hanse_operator_member::environment::blocking;
use parking_lot::Mutex;

use super::machine::SharedState;

/// How long an answer may take: a voter that has not applied the entry yet waits for it.
pub(super) const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// The version of this build. Only replicas of the same version are compared.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The fingerprints of one replica.
#[derive(Clone, Default)]
pub(super) struct Fingerprints(Arc<Mutex<Fingerprint>>);

impl Fingerprints {
    /// Returns the fingerprint of the state after the entry at `index`, or `None` if that state is
    /// no longer in memory.
    pub(super) fn at(&self, state: &SharedState, index: u64) -> Option<Digest> {
        let state = state.after(index)?;
        Some(blocking(|| self.0.lock().of(&state)))
    }
}

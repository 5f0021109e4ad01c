//! What a replica holds after an entry, as one number, for other voters to compare with theirs.

use std::{sync::Arc, time::Duration};

use hanse_core::{fingerprint::Fingerprint, id::Digest};
use hanse_operator_member::environment::blocking;
use parking_lot::Mutex;

use super::machine::SharedState;

/// How long an answer may take: a voter that has not applied the entry yet waits for it.
pub(super) const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

/// The version whose replicas are compared.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The fingerprints of one replica.
#[derive(Clone, Default)]
pub(super) struct Fingerprints(Arc<Mutex<Fingerprint>>);

impl Fingerprints {
    /// The fingerprint after the entry at `index`; `None` if that is not one of the last.
    pub(super) fn at(&self, state: &SharedState, index: u64) -> Option<Digest> {
        let state = state.after(index)?;
        Some(blocking(|| self.0.lock().of(&state)))
    }
}

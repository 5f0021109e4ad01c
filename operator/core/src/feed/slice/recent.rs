//! The changes to the lists of members that all slices of one round share.

use std::sync::{Arc, OnceLock};

use imbl::OrdSet;

use super::members::Lists;
use crate::id::MemberName;

/// The changes to the lists of members since the last round. A clone is cheap.
#[derive(Debug, Clone, Default)]
pub(super) struct Recent {
    /// The number of the slices that all members read in that round.
    pub(super) since: u64,
    /// The members whose rows have changed, also if they have changed back.
    pub(super) members: OrdSet<MemberName>,
    /// The members of which something else is heard, likewise.
    pub(super) heard: OrdSet<MemberName>,
    /// The change, made when the first update needs it.
    pub(super) written: Arc<OnceLock<Lists>>,
}

impl Recent {
    pub(super) fn add(&mut self, name: &MemberName) {
        self.members.insert(name.clone());
        self.written = Arc::default();
    }

    pub(super) fn hear(&mut self, name: &MemberName) {
        self.heard.insert(name.clone());
        self.written = Arc::default();
    }
}

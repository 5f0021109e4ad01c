//! The verified contents of this member's zones.

use std::collections::BTreeMap;

use hanse_core::{traffic::Directory, zone::Zones};
use tokio::time::Instant;

/// The zones at one moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct Catalog {
    pub(super) zones: Zones,
    pub(super) directory: Directory,
    /// The NS records of each zone whose names the leader sends.
    pub(super) name_servers: BTreeMap<String, Vec<String>>,
    /// Whether every name that the leader sent is verified. Otherwise a missing name may exist.
    pub(super) is_complete: bool,
    /// The height of the ledger, modulo 2³².
    pub(super) serial: u32,
    /// The end of this member's lease.
    pub(super) lease_ends: Option<Instant>,
}

impl Catalog {
    /// The zones before the first slice.
    pub(crate) fn unloaded(zones: Zones) -> Self {
        Self {
            zones,
            ..Self::default()
        }
    }
}

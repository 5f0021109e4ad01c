//! A member's row for tests, so that a new field needs a value in only one place.

use std::sync::Arc;

use super::rows::{Lease, Member, MemberTrust};
use crate::{
    command::Attributes,
    id::{Epoch, Generation, PublicKey},
    level::Level,
    zone::Zones,
};

impl Member {
    /// A member that holds its lease since the first entry, has no seat, and has reported and
    /// granted nothing.
    pub(crate) fn fixture(owner: &str, key: PublicKey) -> Self {
        Self {
            owner: owner.parse().unwrap(),
            key,
            sponsor: None,
            voucher: None,
            attributes: Attributes::default(),
            version: String::new(),
            level: Level::FIRST,
            memory: 0,
            grants: Arc::default(),
            kinds: None,
            versions: None,
            forbidden_kinds: None,
            trust: MemberTrust::default(),
            zones: Zones::default(),
            gateway: None,
            hard_stopped: None,
            seat: None,
            lease: Lease::Held { epoch: Epoch(1) },
            generation: Generation(1),
        }
    }
}

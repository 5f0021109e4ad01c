//! How many replicas does each member get?
//!
//! `ranking` picks and orders the members. `division` divides each object among them, within the
//! rules of `weight`, `preference` and `spread` and the room in `remaining`. `parts` assigns the
//! parts of Jobs. `missing` handles replicas that fit on no member.

use std::collections::BTreeMap;

use crate::{
    id::MemberName,
    workload::{ScaleTarget, Share},
};

pub(super) mod division;
pub(super) mod missing;
mod parts;
pub(super) mod preference;
pub(super) mod ranking;
pub(super) mod remaining;
pub(super) mod spread;
pub(super) mod weight;

/// The share of each member.
pub(crate) type Shares = BTreeMap<MemberName, Share>;

/// The replicas of `target` in a member's share; 0 without a share.
pub(crate) fn replicas(shares: &Shares, name: &MemberName, target: &ScaleTarget) -> u32 {
    shares.get(name).map_or(0, |share| share.of(target))
}

/// Whether a member's share has any replica.
pub(crate) fn has_replicas(shares: &Shares, name: &MemberName) -> bool {
    shares.get(name).is_some_and(|share| share.total() > 0)
}

//! The recovery of a ledger after the permanent loss of most of its voters.
//!
//! No log entry can decide the recovery, because no majority is left to commit an entry. Each owner
//! decides it for their own cluster (docs/adr/0026): one replica continues as the whole ledger, and
//! the remaining members follow that replica.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Lease, Member, Placement, Seat, State};
use crate::{
    chain::{self, Link},
    id::{Epoch, Generation, NodeId, PublicKey},
    level::Level,
};

/// The gap between the last index of a recovered replica and its successor's first. The lost voters
/// may have decided more, and hosts refuse an epoch below an epoch that they have seen. At a
/// thousand entries a second, a ledger needs eleven days for this gap.
pub const AHEAD: u64 = 1_000_000_000;

/// The record that a ledger was recovered without a majority of its voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    /// Its first index. All seats and epochs from before are lower, and all that it gives are not.
    pub index: u64,
    /// The member whose replica went on.
    pub by: PublicKey,
    /// The first index that this replica lacked. Decisions from there on may be lost.
    pub lacks: u64,
}

impl State {
    /// The state with which the ledger goes on in `term`, with the member `heir` at `address` as
    /// its only voter. `None` if that is no member, or was revoked. `since` is the first index of
    /// the ledger that is gone, or 0: this state may be a backup of an earlier one.
    ///
    /// No other member keeps a seat: the other replicas belong to the old ledger. Leases find the
    /// lost members as usual. All placements get a new epoch, because their hosts may have seen
    /// later epochs from the lost voters.
    #[must_use]
    pub fn succeeded(
        &self,
        heir: &PublicKey,
        address: &str,
        term: u64,
        since: u64,
    ) -> Option<Self> {
        let (heir_name, member) = self.member_of(heir)?;
        if matches!(member.lease, Lease::Revoked { .. }) {
            return None;
        }
        let index = self.index.max(since) + AHEAD;
        let node = NodeId(index);
        let members = self.members.iter().map(|(name, row)| {
            let address = address.to_owned();
            let seat = (name == heir_name).then_some(Seat { node, address });
            let generation = Generation(index);
            let row = Member {
                seat,
                generation,
                ..row.clone()
            };
            (name.clone(), row)
        });
        let rows = self.placements.iter();
        let rows =
            rows.flat_map(|(key, rows)| rows.iter().map(move |(host, row)| (key, host, row)));
        let placements = rows.map(|(key, host, row)| {
            let row = Placement {
                epoch: Epoch(index),
                ..Placement::clone(row)
            };
            (key.clone(), host.clone(), Arc::new(row))
        });
        let prepared = self.prepared.iter();
        let prepared = prepared.flat_map(|(key, hosts)| hosts.keys().map(move |host| (key, host)));
        let prepared = prepared.map(|(key, host)| (key.clone(), host.clone(), Epoch(index)));
        Some(Self {
            index,
            head: chain::extend(&self.head, index, term, Link::Membership(&[vec![node]])),
            level: self.level.max(Level::SUCCESSIONS),
            succession: Some(Succession {
                index,
                by: *heir,
                lacks: self.index + 1,
            }),
            voters: [node].into(),
            members: members.collect(),
            placements: placements.collect(),
            prepared: prepared.collect(),
            ..self.clone()
        })
    }
}

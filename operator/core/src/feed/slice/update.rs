//! How a slice is kept up to date: the difference of two slices, and the slice after it.

use std::{io, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{
    AssignedPlacement, FederationView, Heard, MemberView, OwnedWorkload, Parts, Slice,
    TableDifference, packed::unpack,
};
use crate::{
    gateway::{Export, Peers, Tenant},
    id::{MemberName, WorkloadKey},
    schedule::Findings,
    state::Removal,
    traffic::Routed,
};

/// A leader's message that keeps a member's slice up to date.
#[allow(
    clippy::large_enum_variant,
    reason = "made, sent and dropped one at a time"
)]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum SliceUpdate {
    /// The whole slice: always the first update of a stream.
    Whole {
        /// The slice.
        slice: Box<Slice>,
        /// Its rows that the member has from an earlier stream, at least in part.
        #[serde(default, skip_serializing_if = "Parts::is_empty")]
        parts: Parts,
    },
    /// The changes since the last update of the same stream.
    Difference(Difference),
}

/// The difference between one slice and a later slice.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    /// The ledger and its voters, whole.
    pub federation: FederationView,
    /// Changes of the member list.
    pub members: TableDifference<MemberName, Arc<MemberView>>,
    /// Changes of the leader's soft state about members.
    #[serde(default)]
    pub heard: TableDifference<MemberName, Heard>,
    /// Changes of this member's placements.
    pub placements: TableDifference<WorkloadKey, Arc<AssignedPlacement>>,
    /// Changes of its removals.
    pub removals: TableDifference<WorkloadKey, Removal>,
    /// Changes of its owner's workloads.
    pub workloads: TableDifference<WorkloadKey, Arc<OwnedWorkload>>,
    /// Changes of the planner's findings.
    #[serde(default)]
    pub findings: TableDifference<u64, Arc<Findings>>,
    /// Changes of the names in its zones.
    #[serde(default, skip_serializing_if = "TableDifference::is_empty")]
    pub names: TableDifference<WorkloadKey, Arc<Routed>>,
    /// Changes of the workloads whose records may still lead here.
    #[serde(default, skip_serializing_if = "TableDifference::is_empty")]
    pub old_records: TableDifference<WorkloadKey, ()>,
    /// Changes of its tenants' gateways.
    #[serde(default, skip_serializing_if = "TableDifference::is_empty")]
    pub peers: TableDifference<Tenant, Arc<Peers>>,
    /// Changes of their Services.
    #[serde(default, skip_serializing_if = "TableDifference::is_empty")]
    pub exports: TableDifference<WorkloadKey, Arc<Export>>,
    /// Placements and workloads of which something else changes than the specification.
    #[serde(default, skip_serializing_if = "Parts::is_empty")]
    pub parts: Parts,
}

impl Difference {
    /// The difference from `from` to `to`, without the lists of members.
    pub(super) fn of_own(from: &Slice, to: &Slice) -> Self {
        Self {
            federation: to.federation.clone(),
            members: TableDifference::default(),
            heard: TableDifference::default(),
            placements: TableDifference::between(&from.placements, &to.placements),
            removals: TableDifference::between(&from.removals, &to.removals),
            workloads: TableDifference::between(&from.workloads, &to.workloads),
            findings: TableDifference::between(&from.findings, &to.findings),
            names: TableDifference::between(&from.names, &to.names),
            old_records: TableDifference::between(&from.old_records, &to.old_records),
            peers: TableDifference::between(&from.peers, &to.peers),
            exports: TableDifference::between(&from.exports, &to.exports),
            parts: Parts::default(),
        }
    }

    /// Leaves out the specifications that a member with `from` has already.
    pub(super) fn in_parts(mut self, from: &Slice) -> Self {
        let (placements, workloads) = (&mut self.placements.set, &mut self.workloads.set);
        self.parts = Parts::left_of(placements, workloads, from);
        self
    }

    pub(super) fn changes_a_table(&self) -> bool {
        !(self.members.is_empty()
            && self.placements.is_empty()
            && self.removals.is_empty()
            && self.workloads.is_empty()
            && self.findings.is_empty()
            && self.names.is_empty()
            && self.old_records.is_empty()
            && self.peers.is_empty()
            && self.exports.is_empty())
    }
}

impl SliceUpdate {
    /// Parses the joined pieces that [`Slices`](super::Slices) wrote. The text may have at most
    /// `most` bytes.
    ///
    /// # Errors
    ///
    /// If it is longer, or no such update.
    pub fn read(sent: &[u8], most: usize) -> io::Result<Self> {
        Ok(serde_json::from_slice(&unpack(sent, most)?)?)
    }
}

impl Slice {
    /// The slice after `update`, for a member that has `has`. `None` where that lacks something
    /// that the update does not have either.
    #[must_use]
    pub fn update(has: Option<&Self>, update: SliceUpdate) -> Option<Self> {
        let (mut slice, parts) = match update {
            SliceUpdate::Whole { slice, parts } => (*slice, parts),
            SliceUpdate::Difference(difference) => {
                let mut slice = has?.clone();
                slice.federation = difference.federation;
                difference.members.apply(&mut slice.members);
                difference.heard.apply(&mut slice.heard);
                difference.placements.apply(&mut slice.placements);
                difference.removals.apply(&mut slice.removals);
                difference.workloads.apply(&mut slice.workloads);
                difference.findings.apply(&mut slice.findings);
                difference.names.apply(&mut slice.names);
                difference.old_records.apply(&mut slice.old_records);
                difference.peers.apply(&mut slice.peers);
                difference.exports.apply(&mut slice.exports);
                (slice, difference.parts)
            }
        };
        parts.put(&mut slice, has)?;
        Some(slice)
    }
}

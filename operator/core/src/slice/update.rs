//! How a slice is kept up to date: the difference of two slices, and the slice after it.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use imbl::{OrdMap, ordmap::DiffItem};
use serde::{Deserialize, Serialize};

use super::{
    AssignedPlacement, FederationView, Heard, MemberView, OwnedWorkload, Parts, Slice,
    packed::unpack,
};
use crate::{
    gateway::{Export, Peers, Tenant},
    id::{MemberName, WorkloadKey},
    schedule::Findings,
    state::Removal,
    traffic::Routed,
};

/// The differences of one table: rows set, and rows gone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(
    rename_all = "camelCase",
    bound(deserialize = "K: Ord + Deserialize<'de>, V: Deserialize<'de>")
)]
pub struct TableDifference<K: Ord, V> {
    /// New and changed rows.
    #[serde(default = "BTreeMap::new", skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<K, V>,
    /// Rows that are no longer in view.
    #[serde(default = "BTreeSet::new", skip_serializing_if = "BTreeSet::is_empty")]
    pub gone: BTreeSet<K>,
}

impl<K: Ord, V> Default for TableDifference<K, V> {
    fn default() -> Self {
        Self {
            set: BTreeMap::new(),
            gone: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> TableDifference<K, V> {
    /// What turns `from` into `to`.
    #[must_use]
    pub fn between(from: &OrdMap<K, V>, to: &OrdMap<K, V>) -> Self {
        let mut difference = Self::default();
        for item in from.diff(to) {
            match item {
                DiffItem::Add(key, value)
                | DiffItem::Update {
                    new: (key, value), ..
                } => drop(difference.set.insert(key.clone(), value.clone())),
                DiffItem::Remove(key, _) => drop(difference.gone.insert(key.clone())),
            }
        }
        difference
    }

    /// Turns `table` from the old into the new.
    pub fn apply(self, table: &mut OrdMap<K, V>) {
        for key in &self.gone {
            table.remove(key);
        }
        for (key, value) in self.set {
            table.insert(key, value);
        }
    }

    /// Whether there is no difference.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.gone.is_empty()
    }
}

/// What a leader sends a member to keep its slice up to date.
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
    /// What changed since the last update of the same stream.
    Difference(Difference),
}

/// What turns one slice into a later one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    /// The ledger and its voters, whole.
    pub federation: FederationView,
    /// Changes of the member list.
    pub members: TableDifference<MemberName, Arc<MemberView>>,
    /// Changes of what the leader hears of members.
    #[serde(default)]
    pub heard: TableDifference<MemberName, Heard>,
    /// Changes of what this member runs.
    pub placements: TableDifference<WorkloadKey, Arc<AssignedPlacement>>,
    /// Changes of what it has to remove.
    pub removals: TableDifference<WorkloadKey, Removal>,
    /// Changes of its owner's workloads.
    pub workloads: TableDifference<WorkloadKey, Arc<OwnedWorkload>>,
    /// Changes of what the planner found.
    #[serde(default)]
    pub findings: TableDifference<u64, Arc<Findings>>,
    /// Changes of the names in its zones.
    #[serde(default, skip_serializing_if = "TableDifference::is_empty")]
    pub names: TableDifference<WorkloadKey, Arc<Routed>>,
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
    /// What turns `from` into `to`, without the lists of members.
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
            peers: TableDifference::between(&from.peers, &to.peers),
            exports: TableDifference::between(&from.exports, &to.exports),
            parts: Parts::default(),
        }
    }

    /// The same for a member that has `from`, which keeps the specifications that stay.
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
            && self.peers.is_empty()
            && self.exports.is_empty())
    }
}

impl SliceUpdate {
    /// Reads what [`Slices`](super::Slices) wrote, all pieces together. Its text may have at most `most` bytes.
    ///
    /// # Errors
    ///
    /// If it is longer, or no such update.
    pub fn read(sent: &[u8], most: usize) -> io::Result<Self> {
        Ok(serde_json::from_slice(&unpack(sent, most)?)?)
    }
}

impl Slice {
    /// The slice after `update`, for a member that has `has`. `None` where that lacks something that the update does not have either.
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
                difference.peers.apply(&mut slice.peers);
                difference.exports.apply(&mut slice.exports);
                (slice, difference.parts)
            }
        };
        parts.put(&mut slice, has)?;
        Some(slice)
    }
}

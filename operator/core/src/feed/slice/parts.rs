//! Specifications and member rows that a member has already, and that are not sent again.
//!
//! A specification may be a megabyte, while a typical change is a replica count or a report. A
//! workload's generation identifies its specification: it is the index of the log entry that stored
//! the specification.

use std::{collections::BTreeMap, sync::Arc};

use imbl::OrdMap;
use litemap::LiteMap;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{
    AssignedPlacement, HostStanding, OwnedWorkload, Slice,
    hashing::{beginning, group},
    members::{self, KnownMembers},
};
use crate::{
    command::Failure,
    data::{Lineage, Orders, Role},
    id::{Digest, Epoch, Generation, MemberName, WorkloadKey},
    rollout::{Assignment, Drill, Progress, Records, Restarts},
    schedule::{Diagnosis, Shortage},
    tenure::Tenure,
    traffic::NameReports,
    workload::{ManifestId, Share},
};

/// The rows behind one digest in [`Known`], and the most digests. One change resends the rows of a
/// digest, and a member's attach message stays below 25 KB.
const ROWS_OF_A_DIGEST: usize = 8;
const MAX_DIGESTS: usize = 1_024;

/// The rows that a member has from earlier streams. Rows with specifications are grouped by name,
/// and each group has one digest of its names and generations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Known {
    /// The digests of its placements.
    #[serde(default, with = "digests")]
    placements: Vec<u64>,
    /// Of its owner's workloads.
    #[serde(default, with = "digests")]
    workloads: Vec<u64>,
    /// Of the list of members.
    #[serde(default, with = "digests")]
    pub(super) members: Vec<u64>,
}

/// Digests in Base64, half as long as in decimal: a leader keeps a buffer of this size for each
/// member.
mod digests {
    use base64::{Engine as _, prelude::BASE64_STANDARD};
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub(super) fn serialize<S: Serializer>(digests: &[u64], to: S) -> Result<S::Ok, S::Error> {
        let bytes: Vec<u8> = digests.iter().flat_map(|it| it.to_be_bytes()).collect();
        to.serialize_str(&BASE64_STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u64>, D::Error> {
        let text = String::deserialize(from)?;
        let bytes = BASE64_STANDARD.decode(text).map_err(D::Error::custom)?;
        let (digests, rest) = bytes.as_chunks();
        if rest.is_empty() {
            Ok(digests.iter().map(|it| u64::from_be_bytes(*it)).collect())
        } else {
            Err(D::Error::custom("a digest has 8 bytes"))
        }
    }
}

impl Known {
    /// The digests of a member's slice.
    #[must_use]
    pub fn of(slice: &Slice) -> Self {
        let count = |rows: usize| rows.div_ceil(ROWS_OF_A_DIGEST).min(MAX_DIGESTS);
        Self {
            placements: digests(&slice.placements, count(slice.placements.len())),
            workloads: digests(&slice.workloads, count(slice.workloads.len())),
            members: members::known(&slice.members),
        }
    }

    /// Leaves out of `slice` the specifications that the member has, and returns the rest of these
    /// rows.
    pub(super) fn leave_out(&self, slice: &mut Slice) -> Parts {
        Parts {
            placements: leave_out_known(&mut slice.placements, &self.placements),
            workloads: leave_out_known(&mut slice.workloads, &self.workloads),
            members: None,
        }
    }
}

fn leave_out_known<R: Row>(
    rows: &mut OrdMap<WorkloadKey, Arc<R>>,
    theirs: &[u64],
) -> BTreeMap<WorkloadKey, R::Part> {
    if theirs.is_empty() || theirs.len() > MAX_DIGESTS {
        return BTreeMap::new();
    }
    let ours = digests(rows, theirs.len());
    let parts = parts_of(&*rows, |key, _| {
        let group = group(&key.to_string(), ours.len());
        ours[group] == theirs[group]
    });
    for key in parts.keys() {
        rows.remove(key);
    }
    parts
}

/// Removes from `rows` each row whose specification is in `from`, and returns these rows without
/// their specifications.
fn leave_out<R: Row>(
    rows: &mut BTreeMap<WorkloadKey, Arc<R>>,
    from: &OrdMap<WorkloadKey, Arc<R>>,
) -> BTreeMap<WorkloadKey, R::Part> {
    let parts = parts_of(&*rows, |key, generation| {
        let before = from.get(key);
        before.is_some_and(|row| row.generation() == generation)
    });
    rows.retain(|key, _| !parts.contains_key(key));
    parts
}

/// The digest of each of `count` groups of rows.
fn digests<R: Row>(rows: &OrdMap<WorkloadKey, Arc<R>>, count: usize) -> Vec<u64> {
    let mut groups = vec![Sha256::new(); count];
    for (key, row) in rows {
        let name = key.to_string();
        let group = &mut groups[group(&name, count)];
        group.update(name);
        // No name has it, so that no two lists of rows are the same bytes.
        group.update(b"\n");
        group.update(row.generation().0.to_be_bytes());
    }
    groups.into_iter().map(beginning).collect()
}

/// Rows without the specifications that the member has.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Parts {
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    placements: BTreeMap<WorkloadKey, PlacementPart>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    workloads: BTreeMap<WorkloadKey, WorkloadPart>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) members: Option<KnownMembers>,
}

impl Parts {
    /// Leaves out of these changes the specifications in `from`, and returns the rest of these
    /// rows.
    pub(super) fn left_of(
        placements: &mut BTreeMap<WorkloadKey, Arc<AssignedPlacement>>,
        workloads: &mut BTreeMap<WorkloadKey, Arc<OwnedWorkload>>,
        from: &Slice,
    ) -> Self {
        Self {
            placements: leave_out(placements, &from.placements),
            workloads: leave_out(workloads, &from.workloads),
            members: None,
        }
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.placements.is_empty() && self.workloads.is_empty() && self.members.is_none()
    }

    /// Puts the rows into `slice`, with their specifications from `has`. `None` if a specification
    /// is missing there.
    pub(super) fn put(self, slice: &mut Slice, has: Option<&Slice>) -> Option<()> {
        if self.is_empty() {
            return Some(());
        }
        let has = has?;
        if let Some(members) = self.members {
            members.put(&mut slice.members, &has.members);
        }
        together(self.placements, &mut slice.placements, &has.placements)?;
        together(self.workloads, &mut slice.workloads, &has.workloads)
    }
}

/// A row with a specification.
trait Row: Clone {
    /// The rest of it.
    type Part;
    fn generation(&self) -> Generation;
    fn part(&self) -> Self::Part;
    /// This specification with another rest.
    fn with(&self, part: Self::Part) -> Self;
}

/// The rows whose specification the member has at this generation, without that specification.
fn parts_of<'a, R: Row + 'a>(
    rows: impl IntoIterator<Item = (&'a WorkloadKey, &'a Arc<R>)>,
    has: impl Fn(&WorkloadKey, Generation) -> bool,
) -> BTreeMap<WorkloadKey, R::Part> {
    let rows = rows.into_iter();
    let known = rows.filter(|(key, row)| has(key, row.generation()));
    known.map(|(key, row)| (key.clone(), row.part())).collect()
}

fn together<R: Row>(
    parts: BTreeMap<WorkloadKey, R::Part>,
    table: &mut OrdMap<WorkloadKey, Arc<R>>,
    has: &OrdMap<WorkloadKey, Arc<R>>,
) -> Option<()> {
    for (key, part) in parts {
        let row = has.get(&key)?.with(part);
        table.insert(key, Arc::new(row));
    }
    Some(())
}

/// An [`AssignedPlacement`] without its signed specification.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PlacementPart {
    share: Share,
    epoch: Epoch,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    prepared: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<Role>,
    #[serde(default, skip_serializing_if = "crate::workload::is_default")]
    orders: Orders,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    completed: BTreeMap<ManifestId, Digest>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    failed: BTreeMap<ManifestId, Failure>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rollout: Option<Box<Assignment>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restarts: Option<Box<Restarts>>,
}

impl Row for AssignedPlacement {
    type Part = PlacementPart;

    fn generation(&self) -> Generation {
        self.generation
    }

    fn part(&self) -> PlacementPart {
        PlacementPart {
            share: self.share.clone(),
            epoch: self.epoch,
            prepared: self.prepared,
            role: self.role,
            orders: self.orders.clone(),
            completed: self.completed.clone(),
            failed: self.failed.clone(),
            rollout: self.rollout.clone(),
            restarts: self.restarts.clone(),
        }
    }

    fn with(&self, part: PlacementPart) -> Self {
        Self {
            share: part.share,
            epoch: part.epoch,
            prepared: part.prepared,
            role: part.role,
            orders: part.orders,
            generation: self.generation,
            proof: self.proof.clone(),
            home: self.home.clone(),
            completed: part.completed,
            failed: part.failed,
            rollout: part.rollout,
            restarts: part.restarts,
        }
    }
}

/// An [`OwnedWorkload`] without its specification.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WorkloadPart {
    removed: bool,
    hosts: LiteMap<MemberName, HostStanding>,
    diagnosis: Diagnosis,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shortage: Option<Arc<Shortage>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lineage: Option<Lineage>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rollout: Option<Box<Progress>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    drill: Option<Box<Drill>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    records: Option<Box<Records>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tenure: Option<Box<Tenure>>,
    #[serde(default, skip_serializing_if = "NameReports::is_empty")]
    name_reports: NameReports,
}

impl Row for OwnedWorkload {
    type Part = WorkloadPart;

    fn generation(&self) -> Generation {
        self.generation
    }

    fn part(&self) -> WorkloadPart {
        WorkloadPart {
            removed: self.removed,
            hosts: self.hosts.clone(),
            diagnosis: self.diagnosis.clone(),
            shortage: self.shortage.clone(),
            lineage: self.lineage.clone(),
            name_reports: self.name_reports.clone(),
            drill: self.drill.clone(),
            records: self.records.clone(),
            tenure: self.tenure.clone(),
            rollout: self.rollout.clone(),
        }
    }

    fn with(&self, part: WorkloadPart) -> Self {
        Self {
            proof: self.proof.clone(),
            spec: self.spec.clone(),
            generation: self.generation,
            home: self.home.clone(),
            born: self.born,
            removed: part.removed,
            hosts: part.hosts,
            diagnosis: part.diagnosis,
            shortage: part.shortage,
            lineage: part.lineage,
            name_reports: part.name_reports,
            drill: part.drill,
            records: part.records,
            tenure: part.tenure,
            rollout: part.rollout,
        }
    }
}

//! A workload as its owner's members receive it.

use std::sync::Arc;

use litemap::LiteMap;
use serde::{Deserialize, Serialize};

use super::{HostStanding, Slice};
use crate::{
    command::{Command, SignedCommand},
    data::Lineage,
    id::{Generation, MemberName, WorkloadKey},
    level::Level,
    rollout::{Drill, Progress, Records},
    schedule::{Diagnosis, Shortage},
    shared,
    tenure::Tenure,
    traffic::NameReports,
    workload::WorkloadSpec,
};

/// One workload as its owner's members receive it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", try_from = "Sent")]
pub struct OwnedWorkload {
    /// The author's signed command.
    pub proof: Arc<SignedCommand>,
    /// The specification in `proof`.
    #[serde(skip_serializing)]
    pub spec: Arc<WorkloadSpec>,
    /// When it last changed.
    pub generation: Generation,
    /// The member whose API server received the last change.
    pub home: MemberName,
    /// When it was first put.
    pub born: Generation,
    /// Whether it is being removed.
    pub removed: bool,
    /// Where it runs, and how it does.
    pub hosts: LiteMap<MemberName, HostStanding>,
    /// The planner's diagnosis.
    pub diagnosis: Diagnosis,
    /// Its lack of room after a loss that leaves eligible members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shortage: Option<Arc<Shortage>>,
    /// Where its data is, with `spec.data`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Lineage>,
    /// Its rollout, with `spec.rollout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Box<Progress>>,
    /// Its last drill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill: Option<Box<Drill>>,
    /// The records of its recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<Box<Records>>,
    /// The terms of its host, if it is a `Single` that can outlast a lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenure: Option<Box<Tenure>>,
    /// The name servers' reports about its host names.
    #[serde(skip_serializing_if = "NameReports::is_empty")]
    pub name_reports: NameReports,
}

impl OwnedWorkload {
    /// Whether its author signed it as an edit of `generation` or of a later generation.
    #[must_use]
    pub fn succeeds(&self, generation: Generation) -> bool {
        matches!(self.proof.read(), Ok(Command::PutWorkload { base, .. }) if generation <= base && base < self.generation)
    }

    /// Whether its home signed it, by the list of members in `slice`. That list is the leader's
    /// word; [`KnownOwners`](crate::voucher::KnownOwners) checks that the home belongs to the
    /// owner.
    #[must_use]
    pub fn is_signed(&self, key: &WorkloadKey, slice: &Slice) -> bool {
        let home = slice.members.get(&self.home);
        // The home may have rotated its key since.
        let may_rotate = slice.federation.level >= Level::TRUST;
        home.is_some_and(|home| {
            home.owner == key.owner && (may_rotate || home.key == self.proof.issuer)
        }) && self.proof.verify(&slice.federation.id).is_ok_and(
            |command| matches!(command, Command::PutWorkload { key: signed, .. } if signed == *key),
        )
    }
}

/// The row without the fields that the proof contains.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Sent {
    #[serde(deserialize_with = "shared::read_command")]
    proof: Arc<SignedCommand>,
    generation: Generation,
    home: MemberName,
    #[serde(default)]
    born: Generation,
    removed: bool,
    hosts: LiteMap<MemberName, HostStanding>,
    diagnosis: Diagnosis,
    #[serde(default)]
    shortage: Option<Arc<Shortage>>,
    #[serde(default)]
    lineage: Option<Lineage>,
    #[serde(default)]
    rollout: Option<Box<Progress>>,
    #[serde(default)]
    drill: Option<Box<Drill>>,
    #[serde(default)]
    records: Option<Box<Records>>,
    #[serde(default)]
    tenure: Option<Box<Tenure>>,
    #[serde(default)]
    name_reports: NameReports,
}

impl TryFrom<Sent> for OwnedWorkload {
    type Error = String;
    fn try_from(sent: Sent) -> Result<Self, String> {
        // Fields of a newer build are skipped: an older member keeps its stream, and adopts nothing
        // that it cannot read whole.
        let command = serde_json::from_slice(sent.proof.body.as_bytes());
        Ok(Self {
            spec: shared::spec_in(command)?,
            proof: sent.proof,
            generation: sent.generation,
            home: sent.home,
            born: sent.born,
            removed: sent.removed,
            hosts: sent.hosts,
            diagnosis: sent.diagnosis,
            shortage: sent.shortage,
            lineage: sent.lineage,
            rollout: sent.rollout,
            drill: sent.drill,
            records: sent.records,
            tenure: sent.tenure,
            name_reports: sent.name_reports,
        })
    }
}

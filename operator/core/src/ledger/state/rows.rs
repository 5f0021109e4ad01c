//! The rows of the ledger's tables.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use super::{Keep, Surge, outcome::Outcome};
use crate::{
    attestation::Attested,
    command::{Attributes, Failure, Lane, SignedCommand},
    data::Lineage,
    description::Gateway,
    grant::Grant,
    id::{Digest, Epoch, Generation, MemberName, NodeId, OwnerName, PublicKey},
    keyring::Link,
    level::Level,
    reason::Reason,
    rollout::{Drill, Progress, Records, Restarts},
    shared,
    tenure::Tenure,
    voucher::Voucher,
    workload::{GroupKind, ManifestId, Share, Versions, WorkloadSpec, is_default},
    zone::Zones,
};

/// An issuer's numbering.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Issuer {
    /// The lane of the member.
    pub member: Counter,
    /// The lane of the leader.
    pub leader: Counter,
}

impl Issuer {
    /// The counter of `lane`.
    #[must_use]
    pub fn lane(&self, lane: Lane) -> &Counter {
        match lane {
            Lane::Member => &self.member,
            Lane::Leader => &self.leader,
        }
    }

    pub(super) fn counter(&mut self, lane: Lane) -> &mut Counter {
        match lane {
            Lane::Member => &mut self.member,
            Lane::Leader => &mut self.leader,
        }
    }
}

/// How far one lane has counted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Counter {
    /// The last number applied.
    pub sequence: u64,
    /// The digest of the command with that number. Another command with the same number is no
    /// retry, and must not get its answer.
    pub asked: Option<Digest>,
    /// Its outcome, so that a retry gets the answer that it missed.
    pub outcome: Option<Outcome>,
}

/// One cluster of the federation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Its owner.
    pub owner: OwnerName,
    /// Its identity.
    pub key: PublicKey,
    /// The member that invited it; `None` for the founder.
    pub sponsor: Option<MemberName>,
    /// That its owner did; `None` for the first member of an owner, and below [`Level::VOUCHERS`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voucher: Option<Arc<Voucher>>,
    /// The attributes that its owner sets.
    pub attributes: Attributes,
    /// The version of its operator; empty until it has reported one.
    #[serde(default)]
    pub version: String,
    /// The newest level that its operator knows, as far as it has reported.
    #[serde(default, skip_serializing_if = "Level::is_first")]
    pub level: Level,
    /// How many bytes of memory its operator may use; 0 until it has said it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub memory: u64,
    /// Its grants to other owners.
    pub grants: Arc<Vec<Grant>>,
    /// The kinds that its API server serves; `None` until it has reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kinds: Option<Arc<BTreeSet<GroupKind>>>,
    /// The versions of these; `None` until it has reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions: Option<Arc<Versions>>,
    /// The served kinds for which its operator lacks RBAC rights; `None` if it has reported none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forbidden_kinds: Option<Arc<BTreeSet<GroupKind>>>,
    /// Its endorsement and further keys.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trust: MemberTrust,
    /// The DNS zones that it answers for.
    #[serde(default, skip_serializing_if = "is_default")]
    pub zones: Zones,
    /// Its gateway, while that is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Gateway>,
    /// The lost or revoked lease under which its workloads with `failover.hardStop` are known to
    /// have stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hard_stopped: Option<Epoch>,
    /// Its seat in the Raft group, where it offered to vote.
    pub seat: Option<Seat>,
    /// Its right to run its placements.
    pub lease: Lease,
    /// When anything above last changed; plans are decided on it.
    pub generation: Generation,
}

impl Member {
    /// Whether it only votes: it has no cluster, hosts nothing, and does not speak for its owner.
    #[must_use]
    pub fn is_witness(&self) -> bool {
        self.trust.is_witness
    }

    /// The value of a label of the member called `name`: an attested label, or a label of
    /// [`Attributes::label`].
    #[must_use]
    pub fn label<'a>(&'a self, name: &'a MemberName, key: &str) -> Option<&'a str> {
        self.label_with(&self.trust.attested.valid, name, key)
    }

    /// The same without the attested labels that expire within a day. Placements follow these
    /// labels, so that workloads leave in time.
    pub(crate) fn lasting_label<'a>(&'a self, name: &'a MemberName, key: &str) -> Option<&'a str> {
        self.label_with(&self.trust.attested.lasting, name, key)
    }

    pub(super) fn label_with<'a>(
        &'a self,
        attested: &'a Effect,
        name: &'a MemberName,
        key: &str,
    ) -> Option<&'a str> {
        let attested = attested.labels.get(key).map(String::as_str);
        attested.or_else(|| self.attributes.label((name, &self.owner), key))
    }
}

/// The attestations of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Attestations {
    /// The newest of each issuer, also of former issuers: an older file must never count again.
    pub(crate) by_issuer: BTreeMap<PublicKey, Attested>,
    /// Their effect at the last tick.
    pub(crate) valid: Effect,
    /// The part of that effect that lasts for another day.
    pub(crate) lasting: Effect,
}

/// The effect of the rules and the attestations on a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Effect {
    /// Its attested labels, by their whole keys.
    pub(crate) labels: BTreeMap<String, String>,
    /// Whether it may not host for other owners.
    pub(crate) is_barred: bool,
}

/// A member's offer to vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Seat {
    /// The log index of the offer.
    pub node: NodeId,
    /// Where other voters reach it: `HOST:PORT`.
    pub address: String,
}

/// A member's right to run its placements. The epoch is the index of the entry that gave or took
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Lease {
    /// Renewed by heartbeats, which never enter the log.
    Held {
        /// The index of the entry that granted or ended it.
        epoch: Epoch,
    },
    /// Expired by agreement. `fenced` once enough time has passed that even a member cut off has
    /// stopped its `Single`s.
    Lost {
        /// The index of the entry that granted or ended it.
        epoch: Epoch,
        /// Whether it is certain that its `Single` workloads have stopped.
        fenced: bool,
    },
    /// Put out for good. `fenced` as above.
    Revoked {
        /// The index of the entry that granted or ended it.
        epoch: Epoch,
        /// Whether it is certain that its `Single` workloads have stopped.
        fenced: bool,
    },
}

impl Lease {
    /// The fencing token of this lease.
    #[must_use]
    pub fn epoch(self) -> Epoch {
        match self {
            Self::Held { epoch } | Self::Lost { epoch, .. } | Self::Revoked { epoch, .. } => epoch,
        }
    }

    /// Whether the member may be given work.
    #[must_use]
    pub fn is_held(self) -> bool {
        matches!(self, Self::Held { .. })
    }

    /// Whether the member was revoked for good.
    #[must_use]
    pub fn is_revoked(self) -> bool {
        matches!(self, Self::Revoked { .. })
    }

    /// Whether it is certain, without the member's confirmation, that its `Single` workloads have
    /// stopped.
    #[must_use]
    pub fn is_fenced(self) -> bool {
        matches!(
            self,
            Self::Lost { fenced: true, .. } | Self::Revoked { fenced: true, .. }
        )
    }
}

/// An invitation not yet used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Invitation {
    /// The member that invited the newcomer.
    pub sponsor: MemberName,
    /// The owner the newcomer must be of.
    pub owner: OwnerName,
    /// Milliseconds since 1970.
    pub expires_ms: u64,
    /// The command that issued it, if that is to become part of a [`Voucher`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Arc<SignedCommand>>,
    /// Whether it admits only a witness.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_for_witness: bool,
}

/// A workload as its owner last put it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(
    rename_all = "camelCase",
    try_from = "StoredWorkload",
    into = "StoredWorkload"
)]
pub struct Workload {
    /// The command that last changed it, with its author's signature. A host verifies it before it
    /// applies anything.
    pub proof: Arc<SignedCommand>,
    /// The specification in `proof`, at its stable revision. The planner plans on it, so a revision
    /// under test moves nothing.
    pub spec: Arc<WorkloadSpec>,
    /// The member whose API server received the last change.
    pub home: MemberName,
    /// When it last changed.
    pub generation: Generation,
    /// When it was first put. A workload that is deleted and put again under its name is another
    /// one.
    pub born: Generation,
    /// Set when its owner wants it gone; the row goes when the last host has confirmed.
    pub removed: bool,
    /// Its completed objects, by manifest. They do not run again.
    pub completed: BTreeMap<ManifestId, Completion>,
    /// Its objects that have failed for good, by manifest. They are not run again either.
    pub failed: BTreeMap<ManifestId, FailedTask>,
    /// The members that lost their share because they refused it, each with its message. Cleared by
    /// the next edit.
    pub avoided: BTreeMap<MemberName, String>,
    /// The longest grace period that any specification under this name had, in seconds: a member
    /// that was lost may run an older one than the last. It is 0 for a hard stop only if no other
    /// version may still run.
    pub longest_grace: u32,
    /// Where its data is, with `spec.data`.
    pub lineage: Option<Lineage>,
    /// Its rollout, with `spec.rollout`.
    pub rollout: Option<Box<Rollout>>,
    /// The restarts that its owner asked for.
    pub restarts: Option<Box<Restarts>>,
    /// Its last drill.
    pub drill: Option<Box<Drill>>,
    /// The records of its recovery.
    pub records: Option<Box<Records>>,
    /// The terms of its host, if it is a `Single` that can outlast a lease.
    pub tenure: Option<Box<Tenure>>,
}

/// The rollout of a workload.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Rollout {
    /// The specification in the workload's `proof`.
    pub newest: Arc<WorkloadSpec>,
    /// Its stages and verdicts.
    pub progress: Progress,
}

impl Workload {
    /// The specification in `proof`.
    #[must_use]
    pub fn newest(&self) -> &Arc<WorkloadSpec> {
        self.rollout
            .as_ref()
            .map_or(&self.spec, |rollout| &rollout.newest)
    }

    /// Whether `member` runs a revision that is not stable yet.
    pub(crate) fn is_testing(&self, member: &MemberName) -> bool {
        self.rollout
            .as_ref()
            .is_some_and(|rollout| rollout.progress.hosts.contains_key(member))
    }
}

/// The specification at a revision, held once. `None` if the revision is not kept.
pub(super) fn at_revision(newest: &Arc<WorkloadSpec>, revision: u32) -> Option<Arc<WorkloadSpec>> {
    if revision == newest.revision() {
        return Some(newest.clone());
    }
    newest.at_revision(revision).map(shared::spec)
}

/// The record that an object has completed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Completion {
    /// The digest of the manifest it was applied from. Another manifest is another task.
    pub manifest: Digest,
    /// The members that reported it; none if it is a hook that was skipped.
    pub members: BTreeSet<MemberName>,
}

/// That an object has failed for good.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedTask {
    /// The failure that the first of these members reported.
    pub failure: Failure,
    /// The members in which it has failed.
    pub members: BTreeSet<MemberName>,
}

/// A workload as a snapshot keeps it: the specification is in the proof.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredWorkload {
    #[serde(deserialize_with = "shared::read_command")]
    proof: Arc<SignedCommand>,
    home: MemberName,
    generation: Generation,
    #[serde(default)]
    born: Generation,
    removed: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    completed: BTreeMap<ManifestId, Completion>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    failed: BTreeMap<ManifestId, FailedTask>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    avoided: BTreeMap<MemberName, String>,
    #[serde(default)]
    longest_grace: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lineage: Option<Lineage>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rollout: Option<Progress>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restarts: Option<Box<Restarts>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    drill: Option<Box<Drill>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    records: Option<Box<Records>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tenure: Option<Box<Tenure>>,
}

impl From<Workload> for StoredWorkload {
    fn from(
        Workload {
            proof,
            spec: _,
            home,
            generation,
            born,
            removed,
            completed,
            failed,
            avoided,
            longest_grace,
            lineage,
            rollout,
            restarts,
            drill,
            records,
            tenure,
        }: Workload,
    ) -> Self {
        Self {
            proof,
            home,
            generation,
            born,
            removed,
            completed,
            failed,
            avoided,
            longest_grace,
            lineage,
            rollout: rollout.map(|rollout| rollout.progress),
            restarts,
            drill,
            records,
            tenure,
        }
    }
}

impl TryFrom<StoredWorkload> for Workload {
    type Error = String;
    fn try_from(stored: StoredWorkload) -> Result<Self, String> {
        let newest = shared::spec_in(stored.proof.read())?;
        let stable = stored.rollout.as_ref().map(|progress| progress.stable);
        let spec = at_revision(&newest, stable.unwrap_or_else(|| newest.revision()));
        Ok(Self {
            spec: spec.ok_or("the proof of a workload lacks its stable revision")?,
            rollout: stored
                .rollout
                .map(|progress| Box::new(Rollout { newest, progress })),
            restarts: stored.restarts,
            drill: stored.drill,
            records: stored.records,
            tenure: stored.tenure,
            proof: stored.proof,
            home: stored.home,
            generation: stored.generation,
            born: stored.born,
            removed: stored.removed,
            completed: stored.completed,
            failed: stored.failed,
            avoided: stored.avoided,
            longest_grace: stored.longest_grace,
            lineage: stored.lineage,
        })
    }
}

/// A placement that was taken away, until its host confirms that its objects are gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools, reason = "the stored format")]
pub struct Removal {
    /// The index of the entry that took it away.
    pub epoch: Epoch,
    /// The workload that was placed there; one that was put later under its name is another.
    #[serde(default)]
    pub born: Generation,
    /// The objects that the host keeps.
    #[serde(default)]
    pub keep: Keep,
    /// Whether it stops by itself when the host's lease ends: it was placed as a `Single`.
    #[serde(default)]
    pub stops: bool,
    /// Whether nothing of it runs there: its objects were only ready, or only the host itself says
    /// that it has any.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idle: bool,
    /// Whether it goes on as a `Single`, so that nothing of it may run there. From [`Level::MOVES`]
    /// on. With `deleted`, see [`Self::keeps_copy`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub moves: bool,
    /// Whether the workload was deleted. From [`Level::DELETIONS`] on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deleted: bool,
    /// Whether the host deletes the claims that earlier removals have kept. From
    /// [`Level::FORMER_COPIES`] on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub erases: bool,
}

/// One decided row: this member runs so much of the workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Placement {
    /// The replicas by object, surge included.
    pub share: Share,
    /// The temporary part of the share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surge: Option<Surge>,
    /// The fencing token: a host refuses a lower one than the last it applied.
    pub epoch: Epoch,
    /// The reason for this placement.
    pub reason: Reason,
}

impl Placement {
    /// The share without its surge.
    #[must_use]
    pub fn base(&self) -> Share {
        match &self.surge {
            Some(surge) => self.share.without(&surge.share),
            None => self.share.clone(),
        }
    }
}

/// An invitation for the sponsor's own owner that lasts longer than other invitations may.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Rescue {
    pub(crate) invitation: PublicKey,
    pub(crate) expires_ms: u64,
}

/// The columns of a member from [`Level::TRUST`] on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an independent column in a released format"
)]
pub struct MemberTrust {
    /// Whether its owner still lacks the endorsement of most voting owners.
    #[serde(skip_serializing_if = "is_default")]
    pub unendorsed: bool,
    /// Whether it entered as a witness.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_witness: bool,
    /// The open invitation of its rescue file.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rescue: Option<Rescue>,
    /// Whether a rescue file has admitted it or its sponsor, so that no earlier cluster of its
    /// owner has vouched for it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_rescuer: bool,
    /// The rotations that led to its key, the newest first.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) links: Vec<Link>,
    /// Its public key of age.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) recipient: Option<Arc<str>>,
    /// The circles whose keys it has.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) circles: OrdSet<Digest>,
    /// Its attestations, and their effect.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) attested: Arc<Attestations>,
    /// Whether it exists only in a simulation, which supposes that it would get the keys.
    #[serde(skip)]
    pub(crate) supposed: bool,
}

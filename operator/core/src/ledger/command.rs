//! The commands to the ledger, and in [`signed`] the envelope they travel in.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    attestation::Rules,
    certificate::{Attestation, Handover},
    data::{DataDecision, LogPosition},
    description::Gateway,
    governance::Motion,
    grant::Grant,
    id::{
        Digest, Epoch, FederationId, Generation, MemberName, Namespace, NodeId, OwnerName,
        PublicKey, Signature, WorkloadKey,
    },
    level::Level,
    reason::Reason,
    rollout::{Steering, Verdict},
    tenure::Lapse,
    timings::Timings,
    usage::{Amounts, Month, Totals},
    workload::{GroupKind, ManifestId, Share, Versions, WorkloadSpec, is_default},
    zone::Zones,
};

mod payload;
mod signed;

pub use self::{
    payload::{Basis, CircleRef, KeyShare, NextKey, OutageCost, Surge},
    signed::{SignedCommand, VerifyError},
};
pub use crate::description::{Attributes, Scheduling};

/// The largest command, in bytes of its body. A voter refuses larger ones before they reach the
/// log.
pub const MAX_COMMAND_BYTES: usize = 1024 * 1024;

/// The numbering a command belongs to. A member that leads issues commands in two roles at once,
/// over two ways to the log; each role has its own numbers, so that neither has to wait for the
/// other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Lane {
    /// The issuer's proposals as a member.
    Member,
    /// The issuer's decisions as the leader.
    Leader,
}

/// The name, owner and key under which a newcomer asks to enter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Newcomer {
    /// The member's name, free in the federation.
    pub name: MemberName,
    /// Its owner; an invitation names the one it is for.
    pub owner: OwnerName,
    /// Its key; also the issuer of the command that admits it.
    pub key: PublicKey,
}

/// A Job or a Pod that has failed and is not retried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// The digest of the manifest that it was applied from. Another manifest is another task.
    pub manifest: Digest,
    /// The failure, as a phrase that follows the object's name: `failed (DeadlineExceeded)`.
    pub message: String,
}

/// One row of a plan: a member's share of a workload from this entry on.
///
/// The row carries the generations it was decided on. It is applied only while they are current;
/// otherwise it is skipped and the planner decides again, so that a plan never overwrites a change
/// it has not seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlacementChange {
    /// Which workload.
    pub workload: WorkloadKey,
    /// The generation of the workload the row was decided on.
    pub workload_generation: Generation,
    /// Which member.
    pub member: MemberName,
    /// The generation of the member the row was decided on.
    pub member_generation: Generation,
    /// The share; `None` removes the placement.
    pub share: Option<Share>,
    /// The temporary part of the share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surge: Option<Surge>,
    /// Where there is no share: whether its objects are to be there all the same, and run nothing.
    /// With a share, a follower creates those pods and keeps them waiting behind their fences.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prepared: bool,
    /// The reason for the change.
    pub reason: Reason,
}

/// A command to the ledger. The variants are in the order of a federation's life.
///
/// The encoding is JSON with the variant's name as the key. Variants and fields may be added, each
/// with the [`Level`] that allows it, and are never renamed. A reader refuses unknown variants and
/// fields.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Command {
    /// The first command of a federation: its founder admits itself and chooses the timings.
    Found {
        /// Its identity: 16 random bytes.
        federation: FederationId,
        /// The issuer.
        founder: Newcomer,
        /// The timings it starts with.
        #[serde(default)]
        timings: Timings,
        /// The level it starts with: the newest that the founder knows.
        #[serde(default, skip_serializing_if = "Level::is_first")]
        level: Level,
    },
    /// A member invites one newcomer of `owner`. The holder of the private half of `invitation` may
    /// use it, once.
    Invite {
        /// The public half of its key.
        invitation: PublicKey,
        /// The owner the newcomer must be of.
        owner: OwnerName,
        /// When it expires, in milliseconds since 1970.
        expires_ms: u64,
    },
    /// The same for a newcomer that may enter only as a witness.
    InviteWitness {
        /// The public half of its key.
        invitation: PublicKey,
        /// The owner the witness must be of.
        owner: OwnerName,
        /// When it expires, in milliseconds since 1970.
        expires_ms: u64,
    },
    /// A newcomer enters. Issued by itself; `proof` is made with the invitation's private key over
    /// [`admission_message`].
    Admit {
        /// Which invitation it uses.
        invitation: PublicKey,
        /// The issuer.
        newcomer: Newcomer,
        /// The proof that it holds the invitation.
        proof: Signature,
    },
    /// A newcomer enters as a witness: for good, it only votes. The fields are those of
    /// [`Self::Admit`].
    AdmitWitness {
        /// Which invitation it uses.
        invitation: PublicKey,
        /// The issuer.
        newcomer: Newcomer,
        /// The proof that it holds the invitation.
        proof: Signature,
    },
    /// A member leaves, or is revoked by a member of its own owner or by the one that invited it.
    Revoke {
        /// Which member.
        member: MemberName,
    },
    /// The issuer's owner describes it, and its operator reports its own version and the newest
    /// level it knows.
    Describe {
        /// The description.
        attributes: Attributes,
        /// The version of the operator.
        #[serde(default)]
        version: String,
        /// The newest level that the operator knows.
        #[serde(default, skip_serializing_if = "Level::is_first")]
        level: Level,
        /// How many bytes of memory the operator may use; 0 below [`Level::BOUNDED_OWNERS`].
        #[serde(default, skip_serializing_if = "is_default")]
        memory: u64,
    },
    /// The issuer offers to vote, reachable at `address` (`HOST:PORT`). The log index becomes its
    /// node id.
    Volunteer {
        /// `HOST:PORT`.
        address: String,
        /// The newest level that its operator knows: below the federation's it gets no vote.
        #[serde(default, skip_serializing_if = "Level::is_first")]
        level: Level,
    },
    /// The voter in the issuer's seat is reached at another address from now on. It keeps its vote.
    ChangeAddress {
        /// The seat, so that a command for an earlier seat changes nothing.
        node: NodeId,
        /// `HOST:PORT`.
        address: String,
    },
    /// From now on leases last as long and are renewed as often as this.
    SetTimings {
        /// The new timings.
        timings: Timings,
    },
    /// Replaces the grants of the issuer's member.
    PublishGrants {
        /// All of them, in the order in which they are asked.
        grants: Vec<Grant>,
    },
    /// Replaces the list of kinds that the issuer's API server serves.
    PublishKinds {
        /// All of them.
        kinds: BTreeSet<GroupKind>,
        /// The versions of each, from [`Level::VERSIONS`] on.
        #[serde(default, skip_serializing_if = "Versions::is_empty")]
        versions: Versions,
    },
    /// The issuer's operator lacks the RBAC rights to apply these kinds. Replaces its earlier list.
    PublishForbiddenKinds {
        /// All of them.
        kinds: BTreeSet<GroupKind>,
    },
    /// The issuer's owner wants this workload. `base` is the generation the author saw; 0 creates.
    PutWorkload {
        /// Which workload.
        key: WorkloadKey,
        /// The generation the edit was made on.
        base: Generation,
        /// The specification.
        spec: WorkloadSpec,
    },
    /// The issuer's owner wants this workload gone.
    RemoveWorkload {
        /// Which workload.
        key: WorkloadKey,
        /// The newest generation of it that the issuer has seen; 0 for none. A workload that was
        /// put later under the same name is not meant.
        #[serde(default)]
        seen: Generation,
        /// Whether its objects stay in the hosts, no longer managed.
        #[serde(default)]
        orphan: bool,
    },
    /// The issuer, a host, has removed every object of this placement, which was taken away at
    /// `epoch`.
    ConfirmRemoval {
        /// Which workload.
        workload: WorkloadKey,
        /// The epoch of the pending removal.
        epoch: Epoch,
    },
    /// The issuer, the host of a `Single`, counts on no earlier terms than those of `epoch`, and
    /// neither do its fences.
    ConfirmTerms {
        /// Which workload.
        workload: WorkloadKey,
        /// The epoch of the tenure's terms.
        epoch: Epoch,
    },
    /// Each pod in the issuer, the source of a workload, has a fence with a hard stop, and no pod
    /// without that fence can start there.
    ConfirmFences {
        /// Which workload.
        workload: WorkloadKey,
        /// The version of the workload whose pods the issuer has checked.
        generation: Generation,
    },
    /// The issuer's owner has a member of another owner delete the claims that a deleted workload
    /// left there.
    EraseCopy {
        /// Which workload.
        workload: WorkloadKey,
        /// The member with the claims.
        member: MemberName,
    },
    /// The issuer, a host, has objects of this workload without a placement: after a recovery, the
    /// ledger may lack that decision.
    Stray {
        /// Which workload.
        workload: WorkloadKey,
    },
    /// The issuer, a host, saw these objects complete. They do not run again.
    Complete {
        /// Which workload.
        workload: WorkloadKey,
        /// The objects, each with the digest of the manifest that it was applied from.
        objects: BTreeMap<ManifestId, Digest>,
    },
    /// The issuer, a host, saw that these objects have failed, and their own rules do not try them
    /// again.
    Fail {
        /// Which workload.
        workload: WorkloadKey,
        /// The objects, each with how it failed.
        objects: BTreeMap<ManifestId, Failure>,
    },
    /// The issuer's owner decides which copy of a workload's data runs, or gives a copy up.
    DecideData {
        /// Which workload.
        workload: WorkloadKey,
        /// The decision.
        decision: DataDecision,
    },
    /// The issuer, a host of a database with `data.commit: Quorum`, has done the duty that its
    /// orders name.
    Attest {
        /// Which workload.
        workload: WorkloadKey,
        /// The epoch of these orders.
        epoch: Epoch,
        /// The position of its database.
        position: LogPosition,
    },
    /// The issuer, a host of an opened stage, has tested the newest revision.
    Judge {
        /// Which workload.
        workload: WorkloadKey,
        /// The attempt that the verdict is about. A verdict about another attempt changes nothing.
        attempt: Epoch,
        /// The verdict.
        verdict: Verdict,
    },
    /// The issuer's owner steers a rollout, restarts pods, or runs a drill.
    Steer {
        /// Which workload.
        workload: WorkloadKey,
        /// The request.
        request: Steering,
    },
    /// The issuer's owner asks hosts for a dry run of this workload ([`crate::trial`]). The ledger
    /// refuses the command.
    Try {
        /// Which workload.
        key: WorkloadKey,
        /// The specification to try.
        spec: WorkloadSpec,
    },
    /// The issuer's owner votes for a motion.
    Support {
        /// The motion.
        motion: Motion,
    },
    /// The issuer's owner takes its vote back.
    Withdraw {
        /// The motion.
        motion: Motion,
    },
    /// The issuer has another key from now on.
    RotateKey {
        /// The key.
        next: NextKey,
    },
    /// The issuer answers for these DNS zones, and is to be told their names.
    PublishZones {
        /// All its zones.
        zones: Zones,
    },
    /// The issuer's gateway is ready and has this key and address.
    PublishGateway {
        /// `None` withdraws it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        gateway: Option<Gateway>,
    },
    /// Keys for Secrets are to be encrypted to this public key of the issuer.
    PublishRecipient {
        /// A recipient of age.
        recipient: String,
    },
    /// The issuer's owner gives members the key that opens some of its Secrets.
    ShareKey {
        /// The key's circle, which the first command creates.
        circle: CircleRef,
        /// The key, encrypted to each member.
        shares: BTreeMap<MemberName, KeyShare>,
    },
    /// Replaces the issuer's vote for a revision of the federation's rules.
    SupportRules {
        /// `None` withdraws the vote.
        rules: Option<Rules>,
    },
    /// The issuer hands in an attestation that a third party has signed.
    SubmitAttestation {
        /// The DSSE envelope, as it was written.
        envelope: String,
    },
    /// Replaces the quotas that the issuer sets for the namespaces of its owner.
    PublishQuotas {
        /// The limits of each namespace, in thousandths.
        quotas: BTreeMap<Namespace, Amounts>,
    },
    /// The issuer, a host, reports the running totals of its guests. A repetition counts nothing
    /// twice.
    ReportUsage {
        /// The present month or the month before.
        month: Month,
        /// The totals since the start of that month.
        totals: Totals,
    },
    /// The leader: most voters' clocks show this time. Only a tick lets attestations and months of
    /// usage expire.
    Tick {
        /// Milliseconds since 1970.
        time_ms: u64,
        /// The voters' signatures of [`tick_message`].
        signatures: Vec<Attestation>,
    },
    /// The leader: most voters consent to the next voters.
    HandOver {
        /// Their consent.
        handover: Handover,
    },
    /// The leader: from now on commands and rules of this level may be used. Refused unless all
    /// voters know it.
    RaiseLevel {
        /// Higher than the one before.
        to: Level,
    },
    /// The leader: no lease granted before the timings were set at `since` runs any more. Ignored
    /// if they were set again.
    SettleTimings {
        /// The index of the entry that set the timings.
        since: Epoch,
    },
    /// The leader: these leases ended. Pairs whose epoch is no longer current are ignored.
    ExpireLeases {
        /// Members, each with the epoch of the lease that is meant.
        leases: BTreeSet<(MemberName, Epoch)>,
    },
    /// The leader: these lost members are back. Pairs whose epoch is no longer current are ignored.
    RenewLeases {
        /// Members, each with the epoch of the lease that is meant.
        leases: BTreeSet<(MemberName, Epoch)>,
    },
    /// The leader: enough time has passed since these leases ended that a member that follows the
    /// protocol has stopped its `Single` workloads.
    Fence {
        /// Members, each with the epoch of the lease that is meant.
        leases: BTreeSet<(MemberName, Epoch)>,
    },
    /// The leader: the same for the workloads with `failover.hardStop` only, which stop sooner.
    FenceHardStops {
        /// Members, each with the epoch of the lease that is meant.
        leases: BTreeSet<(MemberName, Epoch)>,
    },
    /// The leader: the lost hosts of these workloads have had their patience, or also the time to
    /// stop; or their fences have begun or ceased to run on promises.
    Lapse {
        /// Workloads, each with the entry that ended the lease of its host.
        tenures: BTreeSet<(WorkloadKey, Epoch, Lapse)>,
    },
    /// The leader records the cost of a member's loss, once all replacements are ready.
    NoteCost {
        /// The member.
        member: MemberName,
        /// The entry that ended its lease.
        lost: Epoch,
        /// The measured times.
        cost: OutageCost,
    },
    /// The leader: a plan.
    Assign {
        /// Its rows, at most [`crate::state::MAX_PLAN_ROWS`].
        changes: Vec<PlacementChange>,
        /// The state that it was planned on. From [`Level::HISTORY`] on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        basis: Option<Basis>,
    },
}

impl Command {
    /// The lane that each command belongs to, and the first level at which it may be used.
    fn place(&self) -> (Lane, Level) {
        match self {
            Self::Found { .. }
            | Self::Invite { .. }
            | Self::Admit { .. }
            | Self::Revoke { .. }
            | Self::Volunteer { .. }
            | Self::ChangeAddress { .. }
            | Self::SetTimings { .. }
            | Self::RemoveWorkload { .. }
            | Self::ConfirmRemoval { .. }
            | Self::Complete { .. } => (Lane::Member, Level::FIRST),
            Self::PublishGrants { grants } => (Lane::Member, Grant::level_of(grants)),
            Self::PublishKinds { versions, .. } if versions.is_empty() => {
                (Lane::Member, Level::FIRST)
            }
            Self::PublishKinds { .. } => (Lane::Member, Level::VERSIONS),
            Self::PublishForbiddenKinds { .. } => (Lane::Member, Level::FORBIDDEN_KINDS),
            Self::Describe { memory: 1.., .. } => (Lane::Member, Level::BOUNDED_OWNERS),
            Self::Describe { attributes, .. } => (Lane::Member, attributes.level()),
            Self::PutWorkload { spec, .. } => (Lane::Member, spec.level()),
            Self::Support { .. }
            | Self::Withdraw { .. }
            | Self::RotateKey { .. }
            | Self::PublishRecipient { .. }
            | Self::ShareKey { .. } => (Lane::Member, Level::TRUST),
            Self::PublishZones { .. } | Self::PublishGateway { .. } => {
                (Lane::Member, Level::TRAFFIC)
            }
            Self::SupportRules { .. }
            | Self::SubmitAttestation { .. }
            | Self::PublishQuotas { .. }
            | Self::ReportUsage { .. } => (Lane::Member, Level::STANDARDS),
            Self::Tick { .. } => (Lane::Leader, Level::STANDARDS),
            Self::HandOver { .. } => (Lane::Leader, Level::TRUST),
            Self::Fail { .. } => (Lane::Member, Level::TASKS_FAIL),
            Self::DecideData { .. } | Self::Attest { .. } => (Lane::Member, Level::SAFE_DATA),
            Self::Steer {
                request: Steering::JudgeDrill { .. },
                ..
            } => (Lane::Member, Level::DRILL_RESULTS),
            Self::Steer {
                request:
                    Steering::JudgeRehearsal { .. }
                    | Steering::BeginUpgrade { .. }
                    | Steering::EndUpgrade { .. }
                    | Steering::ConfirmTakeover { .. },
                ..
            } => (Lane::Member, Level::SESSIONS),
            Self::Steer {
                request:
                    Steering::NoteCapture { .. }
                    | Steering::Restore
                    | Steering::ConfirmRestore { .. }
                    | Steering::ReleaseCopies { .. },
                ..
            } => (Lane::Member, Level::KEPT_COPIES),
            Self::ConfirmTerms { .. }
            | Self::Steer {
                request: Steering::Pin | Steering::Unpin | Steering::DeclareOff { .. },
                ..
            } => (Lane::Member, Level::TENURES),
            Self::Lapse { tenures } if tenures.iter().any(|row| row.2 > Lapse::Off) => {
                (Lane::Leader, Level::PROMISING_GATEWAYS)
            }
            Self::Lapse { .. } => (Lane::Leader, Level::TENURES),
            Self::ConfirmFences { .. } => (Lane::Member, Level::WHOLE_RELEASES),
            Self::EraseCopy { .. } => (Lane::Member, Level::FORMER_COPIES),
            Self::Judge { .. } | Self::Steer { .. } => (Lane::Member, Level::ROLLOUTS),
            Self::Try { .. } => (Lane::Member, Level::TRIALS),
            Self::AdmitWitness { .. } => (Lane::Member, Level::SOURCES),
            Self::InviteWitness { .. } => (Lane::Member, Level::NARROW_INVITATIONS),
            Self::Stray { .. } => (Lane::Member, Level::SUCCESSIONS),
            Self::RaiseLevel { .. }
            | Self::SettleTimings { .. }
            | Self::ExpireLeases { .. }
            | Self::RenewLeases { .. }
            | Self::Fence { .. } => (Lane::Leader, Level::FIRST),
            Self::FenceHardStops { .. } => (Lane::Leader, Level::HARD_STOPS),
            Self::NoteCost { .. } => (Lane::Leader, Level::HISTORY),
            Self::Assign { changes, basis } => {
                let prepares = changes.iter().any(|row| row.prepared);
                let level = if prepares {
                    Level::STANDBYS
                } else if basis.is_some() {
                    Level::HISTORY
                } else {
                    Level::FIRST
                };
                (Lane::Leader, level)
            }
        }
    }

    /// The lane this command belongs to; in the other it is refused.
    #[must_use]
    pub fn lane(&self) -> Lane {
        self.place().0
    }

    /// The first level at which this command may be used: that of the newest part of it.
    #[must_use]
    pub fn level(&self) -> Level {
        self.workload()
            .map_or(Level::FIRST, |key| Level::of_name(&key.name))
            .max(self.place().1)
    }

    /// Whether other members may be due the key of a circle afterwards.
    pub(crate) fn may_change_readers(&self) -> bool {
        matches!(
            self,
            Self::Revoke { .. }
                | Self::Describe { .. }
                | Self::PublishGrants { .. }
                | Self::Support { .. }
                | Self::RotateKey { .. }
                | Self::PublishRecipient { .. }
                | Self::ShareKey { .. }
                | Self::SupportRules { .. }
                | Self::SubmitAttestation { .. }
                | Self::Tick { .. }
        )
    }

    /// The workload that a member's command is about.
    fn workload(&self) -> Option<&WorkloadKey> {
        match self {
            Self::PutWorkload { key, .. }
            | Self::RemoveWorkload { key, .. }
            | Self::Try { key, .. } => Some(key),
            Self::ConfirmRemoval { workload, .. }
            | Self::Complete { workload, .. }
            | Self::Fail { workload, .. }
            | Self::DecideData { workload, .. }
            | Self::Attest { workload, .. }
            | Self::Judge { workload, .. }
            | Self::Steer { workload, .. }
            | Self::Stray { workload } => Some(workload),
            _ => None,
        }
    }
}

/// The message by which a voter confirms that its clock shows about this time.
#[must_use]
pub fn tick_message(federation: &FederationId, time_ms: u64) -> Vec<u8> {
    [
        &b"hanse/tick/v1\0"[..],
        &federation.0,
        &time_ms.to_be_bytes(),
    ]
    .concat()
}

/// The message that an invitation's private key signs: the newcomer's key, name and owner, and the
/// federation.
#[must_use]
pub fn admission_message(federation: &FederationId, newcomer: &Newcomer) -> Vec<u8> {
    let mut message = b"hanse/admission/v1\0".to_vec();
    message.extend_from_slice(&federation.0);
    message.extend_from_slice(&newcomer.key.0);
    // A slash is in no DNS label, so the two names cannot run into each other.
    message.extend_from_slice(format!("{}/{}", newcomer.owner, newcomer.name).as_bytes());
    message
}

//! Staged rollouts: the ledger's record of a rollout, a host's part in it, and the owner's
//! requests.
//!
//! ```text
//!  edit ─► the ledger opens a stage ─► its hosts apply the revision and run the gates ─► each signs a verdict
//!                  ▲                                                                          │
//!                  └───────────────── all have passed ◄───────────────────────────────────────┴─► failed: rollback or pause
//! ```
//!
//! Neither the leader nor the home drives a rollout. [`Soak`] turns a host's checks into a verdict,
//! and [`gates`] has these checks.

pub mod gates;
mod soak;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

pub use self::soak::{CHECK_EVERY, Reading, Soak};
use crate::{
    id::{Epoch, MemberName},
    watermark::Watermark,
    workload::{WorkloadSpec, is_default},
};

/// The longest message about a gate; the CRD states the same bound.
const MAX_GATE_CHARACTERS: usize = 1_024;

/// The ledger's record of a workload with `spec.rollout`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Progress {
    /// The revision of every host that is not in `hosts`.
    pub stable: u32,
    /// The entry that began or undid the last rollout. Verdicts and requests name it.
    pub attempt: Epoch,
    /// How far the rollout is.
    pub phase: Phase,
    /// The stage that is open or awaits its approval, from 0.
    pub stage: u32,
    /// The number of stages that need no further approval.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) approved: u32,
    /// The hosts of the opened stages, which run the newest revision.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<MemberName, UpdatedHost>,
    /// The cause of a pause or a rollback.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The host whose verdict has caused the pause or the rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halted_by: Option<MemberName>,
}

/// How far a rollout is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Phase {
    /// The newest revision is the stable revision.
    Settled,
    /// A stage is open, or waits for a host.
    RollingOut,
    /// The next stage waits for a promotion.
    AwaitingApproval,
    /// No stage opens before a promotion.
    Paused,
    /// All hosts run the stable revision, and the specification has a newer revision.
    RolledBack,
}

/// A host of an opened stage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct UpdatedHost {
    /// Its stage.
    pub stage: u32,
    /// Whether its failure rolls the revision back.
    pub reverts: bool,
    /// `None` during its soak.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// Whether the owner has overruled its verdict, so that it runs no more gates.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_excused: bool,
}

/// A host's judgement of a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Verdict {
    /// All gates held for the whole soak.
    Passed,
    /// A gate failed. The text names the gate and its value.
    Failed(String),
    /// A gate had no result until the deadline. The text names the gate and the cause.
    Inconclusive(String),
}

/// The revision that one host has to run. Most voters certify it before the host switches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Assignment {
    /// The revision to run.
    pub revision: u32,
    /// The stable revision.
    pub stable: u32,
    /// Set while the host has to run the gates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<Test>,
}

/// A host's order to run the gates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Test {
    /// The attempt that its verdict names.
    pub attempt: Epoch,
    /// The stage, which has the soak.
    pub stage: u32,
    /// Whether the host returns to the stable revision by itself after a failure.
    pub reverts: bool,
}

/// A host's report about its revision.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RevisionReport {
    /// The revision that it applied last.
    pub revision: u32,
    /// The gate that does not hold, with its value.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub gate: String,
}

/// An owner's request. Its JSON is the value of the annotation `hanse.dev/rollout`. `attempt` and
/// `stage` are as the user saw them in `status.rollout`, so a request never applies to a later
/// rollout.
#[allow(missing_docs, reason = "the sentences above name the fields")]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[non_exhaustive]
pub enum Steering {
    /// Opens no further stage.
    Pause { attempt: Epoch },
    /// Ends a pause, approves the waiting stage, or ends the soak of the open stage. `stage` counts
    /// from 1.
    Promote { attempt: Epoch, stage: u32 },
    /// Makes the newest revision stable in all hosts at once.
    PromoteFully { attempt: Epoch },
    /// Begins again at the first stage.
    Retry { attempt: Epoch },
    /// Makes an earlier revision stable in all hosts at once. The default is the stable revision
    /// during a rollout, and else its predecessor.
    Undo {
        attempt: Epoch,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revision: Option<u32>,
    },
    /// Replaces the pods of all Deployments, `StatefulSet`s and `DaemonSet`s by a rolling update.
    /// It needs no `spec.rollout`.
    Restart,
    /// Deletes one pod in one member. It needs no `spec.rollout`.
    RestartPod { member: MemberName, pod: String },
    /// Moves the workload off `member`, and back after `seconds`. It needs no `spec.rollout`, and
    /// replaces an earlier request.
    Drill { member: MemberName, seconds: u32 },
    /// Records the result of the drill that left `member`.
    JudgeDrill {
        member: MemberName,
        verdict: Verdict,
    },
    /// Records the result of a rehearsal in `member`, which has taken `seconds`.
    JudgeRehearsal {
        member: MemberName,
        seconds: u32,
        verdict: Verdict,
    },
    /// Records that Helm has begun this upgrade in the source, so that its hooks may migrate the
    /// data.
    BeginUpgrade { member: MemberName, revision: u32 },
    /// Records that the workload has the version that the source runs after the upgrade to
    /// `revision`.
    EndUpgrade { revision: u32 },
    /// Records that the source has handed the objects to its tool, after this number of takeovers.
    ConfirmTakeover { takeovers: u32 },
    /// Suspends the automatic failover of a `Single`, so that its host needs no lease.
    Pin,
    /// Ends a pin, once the host has confirmed that.
    Unpin,
    /// Declares that the host of a `Single` is off. `lost` is the entry that ended its lease.
    DeclareOff { lost: Epoch },
    /// Records the age of the objects that the source is about to capture.
    #[doc(hidden)]
    NoteCapture { watermark: Box<Watermark> },
    /// Has the source make its missing objects again from the last capture. It brings back a
    /// deleted workload that has a kept copy.
    Restore,
    /// Records that the source has made these objects, as the entry `asked` has ordered.
    #[doc(hidden)]
    ConfirmRestore {
        asked: Epoch,
        watermark: Box<Watermark>,
    },
    /// The source of a deleted workload still has the application and its data, so no member needs
    /// to keep a copy. `removal` is the epoch of the source's own removal.
    #[doc(hidden)]
    ReleaseCopies { removal: Epoch },
}

/// The longest time for which a drill keeps a workload off a member.
pub const MAX_DRILL_SECONDS: u32 = 3_600;

/// The last drill that the owner asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Drill {
    /// The member that the workload leaves.
    pub member: MemberName,
    /// When the workload moves back, in seconds since 1970 by the leader's clock.
    pub until: i64,
    /// Whether it moves the workload no more.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ended: bool,
    /// Its result, unless it is under way or its command was killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
}

/// The last rehearsal of a workload that had a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rehearsal {
    /// The member that has run it.
    pub member: MemberName,
    /// Its end, in seconds since 1970 by the leader's clock.
    pub time: i64,
    /// Its duration.
    pub seconds: u32,
    /// Why it has failed; `None` if it has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

/// The facts about a workload's recovery that its owner's members have recorded. No plan depends on
/// them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Records {
    /// Its last rehearsal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Rehearsal>,
    /// The upgrade in its source whose version the workload does not have yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// The last `source.takeovers` that its source has confirmed.
    #[serde(skip_serializing_if = "is_default")]
    pub takeovers: u32,
    /// The age of its source's objects at the last capture.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watermark: Option<Arc<Watermark>>,
    /// The entry that asked for a restore of its source, until the source has confirmed that
    /// restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<Epoch>,
    /// The members that were told to keep their copies at its deletion.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub keepers: BTreeSet<MemberName>,
    /// Whether it was stored below level 6, when a renamed namespace did not count against its
    /// protection.
    #[serde(skip_serializing_if = "is_default")]
    pub may_be_renamed: bool,
    /// Why its last drill with a result has failed, unless a rehearsal has passed since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_drill: Option<String>,
}

/// An upgrade of a Helm release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Upgrade {
    /// The member in which Helm has begun it.
    pub member: MemberName,
    /// Helm's revision.
    pub revision: u32,
    /// The start of the first upgrade since the last capture, in seconds since 1970 by the leader's
    /// clock.
    pub since: i64,
}

/// The last restarts that the owner asked for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Restarts {
    /// The entry that restarted all pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all: Option<Epoch>,
    /// The last restart of a single pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodRestart>,
}

/// The restart of a single pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PodRestart {
    /// The entry that asked for it.
    pub epoch: Epoch,
    /// The host of the pod.
    pub member: MemberName,
    /// The name of the pod.
    pub name: String,
}

impl Progress {
    /// The record of a workload whose hosts all run `stable`.
    pub(crate) fn new(stable: u32, attempt: Epoch, phase: Phase) -> Self {
        Self {
            stable,
            attempt,
            phase,
            stage: 0,
            approved: 0,
            hosts: BTreeMap::new(),
            message: String::new(),
            halted_by: None,
        }
    }

    /// The record of the next attempt. A primary that may have migrated its files does not wait for
    /// an approval on the stable revision.
    pub(crate) fn again(&self, newest: &WorkloadSpec, attempt: Epoch) -> Self {
        Self {
            approved: self.may_have_migrated(newest).into(),
            ..Self::new(self.stable, attempt, Phase::RollingOut)
        }
    }

    /// Whether the primary of copied volumes runs the revision under test, and no failure takes
    /// that revision back.
    fn may_have_migrated(&self, newest: &WorkloadSpec) -> bool {
        newest.data.is_some()
            && !newest.has_database()
            && self.hosts.values().any(|host| !host.reverts)
    }

    /// Whether a rollout runs or waits.
    #[must_use]
    pub fn is_under_way(&self) -> bool {
        !matches!(self.phase, Phase::Settled | Phase::RolledBack)
    }

    /// The revision of `member`, for a workload with this newest specification.
    #[must_use]
    pub fn assignment(&self, newest: &WorkloadSpec, member: &MemberName) -> Assignment {
        let host = self.hosts.get(member);
        // The primary may migrate the files that its standbys copy.
        let follows_primary = self.may_have_migrated(newest);
        let test = host.filter(|host| !host.is_excused).map(|host| Test {
            attempt: self.attempt,
            stage: host.stage,
            reverts: host.reverts,
        });
        Assignment {
            revision: if host.is_some() || follows_primary {
                newest.revision()
            } else {
                self.stable
            },
            stable: self.stable,
            test,
        }
    }
}

impl UpdatedHost {
    /// Whether the next stage need not wait for it.
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.is_excused || self.verdict == Some(Verdict::Passed)
    }
}

impl Assignment {
    /// The assignment of a host while `revision` is stable.
    #[must_use]
    pub fn settled(revision: u32) -> Self {
        Self {
            revision,
            stable: revision,
            test: None,
        }
    }
}

impl RevisionReport {
    /// The report of a host that applied `revision`.
    #[must_use]
    pub fn new(revision: u32, gate: &str) -> Self {
        Self {
            revision,
            gate: gate.chars().take(MAX_GATE_CHARACTERS).collect(),
        }
    }
}

//! The state of a workload that several clusters apply from one repository (annotation
//! `hanse.dev/gitops`). Pure.
//!
//! A `GitOps` controller reverts every change to its object, and that revert would count as an
//! edit. So the operator never rewrites or deletes such an object. Only the home proposes its
//! edits. Another cluster proposes an edit if the ledger has never had that version and the home
//! cannot apply it, and so becomes the home. [`decide`](super::edit::decide) applies these rules.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    id::{Digest, Generation, MemberName},
    slice::OwnedWorkload,
    workload::WorkloadSpec,
};
use hanse_crds::{FederatedWorkload, condition, names};
use kube::ResourceExt as _;
use tokio::time::Instant;

/// A home counts as idle if it applies nothing for this long both before and after an edit here.
/// Argo CD polls every three minutes.
const HOME_APPLIES_WITHIN: Duration = Duration::from_mins(10);

/// The versions of the ledger that a lagging cluster recognizes.
const REMEMBERED_VERSIONS: usize = 8;

/// Annotation of the operator: the last `metadata.generation` whose `spec` the ledger has had. The
/// digest in `hanse.dev/synced` cannot say that, because the specification of one object depends on
/// the ledger's current version.
const RECORDED_ANNOTATION: &str = "hanse.dev/gitops-recorded";

pub(super) fn is_enabled(object: &FederatedWorkload) -> bool {
    let value = object.annotations().get(names::GITOPS_ANNOTATION);
    value.is_some_and(|value| value == names::TRUE)
}

pub(super) fn generation(object: &FederatedWorkload) -> i64 {
    object.metadata.generation.unwrap_or(0)
}

/// The annotation that says that the ledger has had the object's `spec`.
pub(super) fn record(object: &FederatedWorkload) -> (String, String) {
    (
        RECORDED_ANNOTATION.to_owned(),
        generation(object).to_string(),
    )
}

/// Whether the ledger has, or has had, the object's `spec`.
pub(super) fn is_recorded(object: &FederatedWorkload) -> bool {
    object.annotations().get(RECORDED_ANNOTATION) == Some(&generation(object).to_string())
}

/// The reason for leaving an object different from the ledger. It becomes the condition `Synced`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Divergence {
    /// The object has a version that the ledger has not had.
    WaitingForHome(MemberName),
    /// The ledger has a later version, from this member.
    Superseded(MemberName),
    /// The ledger no longer has the workload.
    DeletedElsewhere,
}

impl Divergence {
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::WaitingForHome(_) => "WaitingForHome",
            Self::Superseded(_) => "Superseded",
            Self::DeletedElsewhere => condition::DELETED_ELSEWHERE,
        }
    }

    pub(crate) fn message(&self) -> String {
        match self {
            Self::WaitingForHome(home) => format!(
                "this version is not applied yet: member '{home}' applies the repository. This cluster takes over if that member is lost, or is idle for {minutes} minutes before and after a commit. \
                 A commit that removes a volume or a custom object takes over only if it arrives {minutes} minutes after the running version: commit again",
                minutes = HOME_APPLIES_WITHIN.as_secs() / 60
            ),
            Self::Superseded(home) => format!(
                "a later version from member '{home}' is running: sync the repository in this cluster"
            ),
            Self::DeletedElsewhere => {
                "the workload was deleted in another cluster, and runs nowhere: delete this object too. If the repository still has it, the next sync creates it again"
                    .to_owned()
            }
        }
    }
}

/// The memory of an object since it last equalled the ledger.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Lag {
    /// The ledger's versions, the oldest first. Their owner signed each, and most voters had it as
    /// the current version.
    versions: Vec<(Generation, Arc<WorkloadSpec>)>,
    /// The digest in the ledger, `None` after a deletion, and when this process first saw it. A
    /// renewal keeps the digest.
    ledger: Option<(Option<Digest>, Instant)>,
    /// The object's `metadata.generation` that waits, and since when.
    edit: Option<(i64, Instant)>,
}

/// The condition under which this cluster proposes an edit that the ledger has not had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Takeover {
    /// No other member is a living home.
    Now,
    /// The home is lost, and the edit would delete data. An older commit that the home skipped must
    /// not do that.
    IfNewer,
    /// The home lives.
    WhenIdle,
}

/// The next step for an edit that the ledger has not had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    TakeOver,
    /// For this long, or until the home is lost. `None` is without a limit.
    Wait(Option<Duration>),
}

/// The facts about a `GitOps` object that need no call.
#[derive(Debug, Clone, Copy)]
pub(super) struct GitOpsFacts {
    /// This cluster is the workload's home.
    pub(super) is_home: bool,
    /// The object's annotation says that the ledger has, or has had, its `spec`.
    pub(super) is_recorded: bool,
    /// The operator has handed the object's fields over to its controller.
    pub(super) is_handed_over: bool,
}

/// The place of an object's `spec` in the ledger's history. Finding it takes calls to the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    /// The ledger has the `spec` now.
    Current,
    /// The ledger has had the `spec`, and the object's annotation says so.
    Recorded,
    /// The ledger has had the `spec`, and the object's annotation does not say so yet.
    Earlier,
    /// The ledger is not known to have had the `spec`.
    New(Turn),
}

/// A step that only `GitOps` objects take. No action changes the object's `spec`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// The object has the ledger's generation: forget the earlier versions, and settle.
    CatchUp {
        /// The digest shows that the object has no edit. Otherwise only the annotation shows that.
        is_unedited: bool,
        /// If this is false, the annotation is written before the object settles.
        is_recorded: bool,
    },
    /// Hand the object's fields over to its controller.
    HandOver,
    /// Annotate the object: the ledger has had its `spec`.
    Record,
    /// Annotate the object: its `spec`, which has this digest, is the ledger's version of this
    /// generation.
    Mark {
        generation: Generation,
        digest: Digest,
    },
    /// Report that the ledger has a later version from this member, and renew that version if a
    /// renewal is due.
    Supersede(MemberName),
    /// Report the divergence. With a duration, decide again after that time.
    Leave(Divergence, Option<Duration>),
}

impl Lag {
    /// Whether `owned` is the last proven version. The generation alone is only the leader's word.
    pub(super) fn has_version(&self, owned: &OwnedWorkload) -> bool {
        self.versions.last().is_some_and(|(generation, spec)| {
            *generation == owned.generation
                && (Arc::ptr_eq(spec, &owned.spec) || *spec == owned.spec)
        })
    }

    /// `owned` must be proven.
    pub(super) fn note_version(&mut self, owned: &OwnedWorkload, now: Instant) {
        if self.has_version(owned) {
            return;
        }
        self.versions.push((owned.generation, owned.spec.clone()));
        if self.versions.len() > REMEMBERED_VERSIONS {
            self.versions.remove(0);
        }
        first_seen(&mut self.ledger, Some(owned.spec.digest()), now);
    }

    pub(super) fn note_deletion(&mut self, now: Instant) {
        self.versions.clear();
        first_seen(&mut self.ledger, None, now);
    }

    /// The object equals `owned`, so a later edit back to an earlier version is a revert. An
    /// unproven version is not remembered: it may be a commit that is still to come, which would
    /// then look superseded.
    pub(super) fn catch_up(&mut self, owned: &OwnedWorkload, is_proven: bool, now: Instant) {
        if is_proven {
            self.note_version(owned, now);
        } else {
            first_seen(&mut self.ledger, Some(owned.spec.digest()), now);
        }
        self.versions
            .retain(|(generation, _)| *generation == owned.generation);
    }

    /// The remembered versions before the ledger's current version.
    pub(super) fn earlier_versions(&self) -> impl Iterator<Item = &WorkloadSpec> {
        self.versions.iter().rev().skip(1).map(|(_, spec)| &**spec)
    }

    /// `edit` is the object's generation.
    pub(super) fn turn(&mut self, edit: i64, takeover: Takeover, now: Instant) -> Turn {
        let edited = first_seen(&mut self.edit, edit, now);
        // An edit from about the time of the ledger's version may be an older commit that the home
        // skipped.
        let is_newer = self
            .ledger
            .is_some_and(|(_, changed)| changed + HOME_APPLIES_WITHIN <= edited);
        let rest = HOME_APPLIES_WITHIN.saturating_sub(now - edited);
        let takes_over = match takeover {
            Takeover::Now => true,
            Takeover::IfNewer => is_newer,
            Takeover::WhenIdle => is_newer && rest.is_zero(),
        };
        if takes_over {
            Turn::TakeOver
        } else {
            Turn::Wait(is_newer.then_some(rest))
        }
    }
}

/// Puts `value` into `slot`, and returns the time at which the slot first held it.
fn first_seen<T: PartialEq>(slot: &mut Option<(T, Instant)>, value: T, now: Instant) -> Instant {
    slot.take_if(|(before, _)| *before != value);
    slot.get_or_insert((value, now)).1
}

#[cfg(test)]
mod tests {
    use super::*;
    use hanse_operator_member::fixture::owned;

    const MINUTE: Duration = Duration::from_mins(1);

    /// `suspend` distinguishes two specifications.
    fn version(generation: u64, suspend: bool) -> OwnedWorkload {
        let mut row = owned([].into());
        row.generation = Generation(generation);
        Arc::make_mut(&mut row.spec).suspend = suspend;
        row
    }

    #[tokio::test]
    async fn an_edit_takes_over_from_an_idle_home_also_after_a_renewal() {
        let mut lag = Lag::default();
        let start = Instant::now();
        let at = |minutes: u32| start + minutes * MINUTE;
        lag.catch_up(&version(7, false), true, at(0));
        assert_eq!(
            lag.turn(2, Takeover::WhenIdle, at(10)),
            Turn::Wait(Some(10 * MINUTE))
        );
        lag.note_version(&version(8, false), at(15));
        assert_eq!(
            lag.turn(2, Takeover::WhenIdle, at(19)),
            Turn::Wait(Some(MINUTE))
        );
        assert_eq!(lag.turn(2, Takeover::WhenIdle, at(20)), Turn::TakeOver);
        assert_eq!(
            lag.turn(3, Takeover::WhenIdle, at(21)),
            Turn::Wait(Some(10 * MINUTE))
        );
        assert_eq!(lag.turn(3, Takeover::Now, at(21)), Turn::TakeOver);
        assert_eq!(lag.turn(3, Takeover::IfNewer, at(21)), Turn::TakeOver);
    }

    #[tokio::test]
    async fn a_commit_that_the_home_may_have_skipped_waits_until_the_home_is_lost() {
        let start = Instant::now();
        let at = |minutes: u32| start + minutes * MINUTE;
        let mut overtaken = Lag::default();
        overtaken.catch_up(&version(7, false), true, at(0));
        overtaken.turn(2, Takeover::WhenIdle, at(30));
        overtaken.note_version(&version(8, true), at(31));
        // Also the state after a restart.
        let mut late = Lag::default();
        late.note_version(&version(8, true), at(31));
        late.turn(2, Takeover::WhenIdle, at(32));
        let mut deleted = Lag::default();
        deleted.note_deletion(at(31));
        deleted.turn(2, Takeover::WhenIdle, at(32));
        for mut lag in [overtaken, late, deleted] {
            assert_eq!(lag.turn(2, Takeover::WhenIdle, at(600)), Turn::Wait(None));
            assert_eq!(lag.turn(2, Takeover::IfNewer, at(600)), Turn::Wait(None));
            assert_eq!(lag.turn(2, Takeover::Now, at(600)), Turn::TakeOver);
        }
    }

    #[tokio::test]
    async fn the_last_versions_are_remembered_until_the_object_catches_up() {
        let mut lag = Lag::default();
        let now = Instant::now();
        for generation in [1, 1, 2, 2] {
            lag.note_version(&version(generation, false), now);
        }
        assert_eq!(lag.earlier_versions().count(), 1);
        for generation in 3..100 {
            lag.note_version(&version(generation, false), now);
        }
        assert_eq!(lag.earlier_versions().count(), REMEMBERED_VERSIONS - 1);
        lag.catch_up(&version(99, false), true, now);
        assert_eq!(lag.earlier_versions().count(), 0);
    }

    #[tokio::test]
    async fn a_version_without_proof_supersedes_no_later_commit() {
        let now = Instant::now();
        let earlier = [true, false].map(|is_proven| {
            let mut lag = Lag::default();
            lag.catch_up(&version(7, true), is_proven, now);
            lag.note_version(&version(8, false), now);
            lag.earlier_versions().count()
        });
        assert_eq!(earlier, [1, 0]);
    }

    #[tokio::test]
    async fn another_specification_with_a_proven_generation_needs_its_own_proof() {
        let mut lag = Lag::default();
        lag.note_version(&version(7, false), Instant::now());
        assert!(lag.has_version(&version(7, false)));
        assert!(!lag.has_version(&version(7, true)));
    }
}

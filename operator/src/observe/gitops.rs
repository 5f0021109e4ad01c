//! The decision about a workload that several clusters apply from one repository (annotation `hanse.dev/gitops`). Pure.
//!
//! A `GitOps` controller reverts every change to its object, and that revert would count as an edit. So the operator never rewrites or
//! deletes such an object. Only the home proposes its edits. Another cluster proposes an edit if the ledger has never had that version and
//! the home cannot apply it, and so becomes the home.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    id::{Generation, MemberName},
    slice::OwnedWorkload,
    workload::WorkloadSpec,
};
use hanse_crds::{FederatedWorkload, condition, names};
use kube::ResourceExt as _;
use tokio::time::Instant;

/// How long a living home may ignore a new version. Argo CD polls every three minutes by default.
const HOME_APPLIES_WITHIN: Duration = Duration::from_mins(10);

/// The versions of the ledger that a lagging cluster recognizes.
const REMEMBERED_VERSIONS: usize = 8;

/// Annotation of the operator: the last `metadata.generation` whose `spec` the ledger has had. The digest in `hanse.dev/synced` cannot
/// say that, because the specification of one object depends on the ledger's current version.
const RECORDED_ANNOTATION: &str = "hanse.dev/gitops-recorded";

pub(super) fn is_enabled(object: &FederatedWorkload) -> bool {
    let value = object.annotations().get(names::GITOPS_ANNOTATION);
    value.is_some_and(|it| it == names::TRUE)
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

/// Why an object differs from the ledger, and is left so. It becomes the condition `Synced`.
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
                "this version is not applied yet: member '{home}' applies the repository. This cluster takes over if that member is lost, or applies nothing for {} minutes",
                HOME_APPLIES_WITHIN.as_secs() / 60
            ),
            Self::Superseded(home) => format!(
                "a later version from member '{home}' is running: sync the repository in this cluster"
            ),
            Self::DeletedElsewhere => {
                "the workload was deleted in another cluster: prune or delete this object too"
                    .to_owned()
            }
        }
    }
}

/// An edit that waits for the home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Wait {
    /// The object's `metadata.generation`.
    edit: i64,
    /// The ledger's generation when the edit was first seen.
    behind: Generation,
    since: Instant,
}

/// The memory of an object since it last equalled the ledger.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Lag {
    /// The ledger's versions, the oldest first.
    versions: Vec<(Generation, Arc<WorkloadSpec>)>,
    wait: Option<Wait>,
}

/// The next step for an edit that the ledger has not had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    TakeOver,
    /// For this long, or until the home is lost. `None` is without a limit.
    Wait(Option<Duration>),
}

impl Lag {
    pub(super) fn note_version(&mut self, owned: &OwnedWorkload) {
        if self.versions.last().map(|it| it.0) != Some(owned.generation) {
            self.versions.push((owned.generation, owned.spec.clone()));
        }
        if self.versions.len() > REMEMBERED_VERSIONS {
            self.versions.remove(0);
        }
    }

    /// The remembered versions before the ledger's current version.
    pub(super) fn earlier_versions(&self) -> impl Iterator<Item = &WorkloadSpec> {
        self.versions.iter().rev().skip(1).map(|it| &*it.1)
    }

    /// `edit` is the object's generation, and `current` is the ledger's.
    pub(super) fn turn(
        &mut self,
        edit: i64,
        current: Generation,
        is_home_lost: bool,
        now: Instant,
    ) -> Turn {
        let first = Wait {
            edit,
            behind: current,
            since: now,
        };
        let wait = *self
            .wait
            .insert(self.wait.filter(|it| it.edit == edit).unwrap_or(first));
        let rest = HOME_APPLIES_WITHIN.saturating_sub(now - wait.since);
        if is_home_lost {
            Turn::TakeOver
        } else if wait.behind != current {
            // The home has applied another version since, so its controller works, and it may have skipped this version.
            Turn::Wait(None)
        } else if rest.is_zero() {
            Turn::TakeOver
        } else {
            Turn::Wait(Some(rest))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::fixture::owned;

    const MINUTE: Duration = Duration::from_mins(1);

    #[tokio::test]
    async fn an_edit_takes_over_from_a_lost_home_at_once_and_from_an_idle_home_after_ten_minutes() {
        let (mut lag, start) = (Lag::default(), Instant::now());
        let mut turn = |edit, is_lost, minutes: u32| {
            lag.turn(edit, Generation(7), is_lost, start + minutes * MINUTE)
        };
        assert_eq!(turn(2, false, 0), Turn::Wait(Some(10 * MINUTE)));
        assert_eq!(turn(2, false, 9), Turn::Wait(Some(MINUTE)));
        assert_eq!(turn(2, false, 10), Turn::TakeOver);
        assert_eq!(turn(3, false, 11), Turn::Wait(Some(10 * MINUTE)));
        assert_eq!(turn(3, true, 11), Turn::TakeOver);
    }

    #[tokio::test]
    async fn a_version_that_a_working_home_skipped_waits_until_the_home_is_lost() {
        let (mut lag, start) = (Lag::default(), Instant::now());
        lag.turn(2, Generation(7), false, start);
        let later = start + 60 * MINUTE;
        assert_eq!(lag.turn(2, Generation(8), false, later), Turn::Wait(None));
        assert_eq!(lag.turn(2, Generation(8), true, later), Turn::TakeOver);
    }

    #[test]
    fn each_version_is_remembered_once_and_only_the_last_ones() {
        let (mut lag, mut row) = (Lag::default(), owned([].into()));
        for generation in [1, 1, 2, 2] {
            row.generation = Generation(generation);
            lag.note_version(&row);
        }
        assert_eq!(lag.earlier_versions().count(), 1);
        for generation in 3..100 {
            row.generation = Generation(generation);
            lag.note_version(&row);
        }
        assert_eq!(lag.earlier_versions().count(), REMEMBERED_VERSIONS - 1);
    }
}

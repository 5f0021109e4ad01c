//! The edition of a specification: whether the rules of level 3, 4, 5 or 6 apply to it.
//!
//! The rules of level 3 tie replicas to their Services, divide KEDA's limits, give external
//! resources to one host and skip hooks. The rules of level 4 are about jobs. By the rules of level
//! 5, a `Single` has any number of pods, each set of its volumes has a mover, and a source may have
//! fences. Level 6 also copies the idle claims of a `StatefulSet`. A specification gets an edition
//! with its first edit at that level, and only if a rule concerns it, so older operators can still
//! host all other workloads.

use std::borrow::Cow;

use super::{
    Manifest, Mode, SpecError, WorkloadSpec,
    check_manifest::{check_head, check_manifests},
};
use crate::{id::Namespace, level::Level};

/// The most manifests without an edition.
const MAX_MANIFESTS_WITHOUT_EDITION: usize = 64;

impl WorkloadSpec {
    /// Sets the edition for a federation at `level`. `stored` is the specification in the ledger.
    pub fn choose_edition(&mut self, stored: Option<&Self>, level: Level) {
        self.edition = Level::FIRST;
        // An earlier revision may be affected by the edition.
        let is_required =
            self.bundle.is_some() || self.rollout.is_some() || self.check_edition().is_err();
        let is_affected = is_required || level >= Level::EDITIONS && self.is_affected_by_edition();
        if is_affected && stored != Some(self) {
            self.edition = Level::EDITIONS;
        }
        if level >= Level::JOBS && self.is_affected_by_job_rules() && stored != Some(self) {
            self.edition = Level::JOBS;
        }
        if self.gets_whole_edition(stored, level) {
            self.edition = Level::WHOLE_RELEASES;
        }
        if level >= Level::KEPT_COPIES && self.has_idle_claims() {
            self.edition = Level::KEPT_COPIES;
        }
    }

    /// Copied volumes keep their movers, unless an edit needs other movers: a change restarts the
    /// pods, and copies all files again.
    fn gets_whole_edition(&self, stored: Option<&Self>, level: Level) -> bool {
        let is_capped = |stored: &Self| !stored.is_whole() && stored.has_several_pods();
        if stored.is_some_and(is_capped) {
            // Format 1 ran one of these replicas, and an upgrade must not start the others.
            return false;
        }
        let is_affected = match stored.filter(|stored| stored.data.is_some()) {
            Some(stored) => stored.is_whole() && self.data.is_some(),
            None => level >= Level::WHOLE_RELEASES && self.has_several_volume_sets(),
        };
        let is_autoscaled_source = level >= Level::WHOLE_RELEASES
            && self.source.is_some()
            && self.manifests.iter().any(|manifest| {
                manifest.replicas().is_some() && self.autoscaler_of(&manifest.id()).is_some()
            });
        is_affected || is_autoscaled_source || self.needs_whole_edition()
    }

    /// Whether the rules of level 5 apply.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.edition >= Level::WHOLE_RELEASES
    }

    /// Whether the earlier editions refuse it.
    fn needs_whole_edition(&self) -> bool {
        self.has_several_pods()
            || self.source.is_some() && self.has_fences()
            || self.snapshots_several_claims()
            || self.has_database() && self.copies_volumes()
    }

    /// Whether it is a `Single` that asks for several replicas of an object. Earlier editions
    /// accept the limits of KEDA, and ignore them.
    fn has_several_pods(&self) -> bool {
        let has_several = |manifest: &Manifest| {
            let autoscaler = self.autoscaler_of(&manifest.id());
            self.count_of(manifest, self.placement.replicas) > 1
                || autoscaler.is_some_and(|it| it.max > 1 && !it.id.group_kind.is_keda_scaler())
        };
        let mut scalable = self.manifests.iter().filter(|it| it.is_scalable());
        self.placement.mode == Mode::Single && scalable.any(has_several)
    }

    /// Whether it is a `Single` that runs one replica of each object.
    pub(super) fn runs_one_of_each(&self) -> bool {
        self.placement.mode == Mode::Single && !self.is_whole()
    }

    /// The specification with the edition that it needs at the newest level.
    pub(super) fn with_newest_rules(&self) -> Cow<'_, Self> {
        let mut spec = Cow::Borrowed(self);
        if self.needs_whole_edition() {
            spec.to_mut().edition = Level::WHOLE_RELEASES;
        } else if self.is_affected_by_job_rules() && !self.is_whole() {
            spec.to_mut().edition = Level::JOBS;
        }
        spec
    }

    /// [`check`](Self::check) for a specification whose edition is not chosen yet.
    pub fn check_draft(&self, namespace: &Namespace) -> Result<(), SpecError> {
        self.with_newest_rules().check(namespace)
    }

    pub(crate) fn has_edition(&self) -> bool {
        self.edition >= Level::EDITIONS
    }

    fn is_affected_by_edition(&self) -> bool {
        let is_affected =
            |it: &Manifest| it.group_kind().is_keda_scaler() || it.is_external() || it.is_hook();
        self.manifests.iter().any(is_affected) || !self.local_services().is_empty()
    }

    /// [`check_edition`](Self::check_edition), but of several faults it names the fault that level
    /// 2 finds first.
    pub(crate) fn check_edition_in_order(&self, namespace: &Namespace) -> Result<(), String> {
        let Err(reason) = self.check_edition() else {
            return Ok(());
        };
        let at = self
            .manifests
            .iter()
            .position(|it| it.says_scale() && it.group_kind().was_built_in());
        if let Some(at) = at.filter(|_| self.manifests.len() <= MAX_MANIFESTS_WITHOUT_EDITION) {
            check_manifests(&self.manifests[..at], namespace)
                .and_then(|()| check_head(&self.manifests[at]))
                .map_err(|error| error.to_string())?;
        }
        Err(reason)
    }

    /// Refuses a specification that needs an edition and has none. The message is stored in the
    /// ledger, so it is worded as by level 2.
    pub(crate) fn check_edition(&self) -> Result<(), String> {
        if self.has_edition() {
            return Ok(());
        }
        let count = self.manifests.len();
        if !(1..=MAX_MANIFESTS_WITHOUT_EDITION).contains(&count) {
            return Err(format!(
                "`manifests` must have 1 to {MAX_MANIFESTS_WITHOUT_EDITION} items, not {count}"
            ));
        }
        match self
            .manifests
            .iter()
            .find(|it| it.says_scale() && it.group_kind().was_built_in())
        {
            Some(manifest) => Err(SpecError::NotCustom {
                object: manifest.to_string(),
                kind: manifest.kind.clone(),
            }
            .to_string()),
            None => Ok(()),
        }
    }
}

//! The edition of a specification: whether the placement rules of level 3 or 4 apply to it.
//!
//! The rules of level 3 tie replicas to their Services, divide KEDA's limits, give external resources to one host and skip hooks. The
//! rules of level 4 are about jobs. A specification gets an edition with its first edit at that level, and only if a rule concerns it, so
//! older operators can still host all other workloads.

use super::{
    Manifest, SpecError, WorkloadSpec,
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
    }

    pub(crate) fn has_edition(&self) -> bool {
        self.edition >= Level::EDITIONS
    }

    fn is_affected_by_edition(&self) -> bool {
        let is_affected =
            |it: &Manifest| it.group_kind().is_keda_scaler() || it.is_external() || it.is_hook();
        self.manifests.iter().any(is_affected) || !self.local_services().is_empty()
    }

    /// [`check_edition`](Self::check_edition), but of several faults it names the fault that level 2 finds first.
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

    /// Refuses a specification that needs an edition and has none. The message is stored in the ledger, so it is worded as by
    /// level 2.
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

//! The revisions of a workload with `spec.rollout`. One signed specification carries all of them,
//! so a rollback needs no older signature and no older key.
//!
//! A revision is the manifests, the overrides and the health rules. [`WorkloadSpec::succeed`]
//! rewrites the earlier revisions at each edit, so that these parts take effect at once and are
//! never rolled back:
//!
//! - replica counts, and the presence and the limits of autoscalers;
//! - claims, CRDs and immediate references;
//! - Jobs, and Pods that run to an end: an earlier revision loses a task that has changed, so no
//!   rollback runs an old migration again.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::workload::{
    HealthRule, MAX_MANIFESTS, MAX_OVERRIDES, MAX_SPEC_BYTES, Manifest, ManifestId, Mode, Override,
    Runs, ScaleTarget, Share, SpecError, WorkloadSpec, references,
};

/// The most earlier revisions: the stable revision, and three before it.
const MAX_EARLIER: usize = 4;

/// The wave of the kinds that run pods. A task in a later wave expects that no older pod is left.
const POD_WAVE: u8 = 50;

/// The number of the newest revision, and the earlier revisions. The author's operator writes them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Revisions {
    current: u32,
    /// The highest number so far. A number is never given to other content.
    highest: u32,
    /// For each object with pods, the last revision that changed a `ConfigMap` or a Secret of these
    /// pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    settings: BTreeMap<ManifestId, u32>,
    /// The revisions that have been stable, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(in crate::model::workload) earlier: Vec<Revision>,
}

/// An earlier revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::model::workload) struct Revision {
    pub(in crate::model::workload) number: u32,
    pub(in crate::model::workload) manifests: Vec<Kept>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(in crate::model::workload) overrides: Vec<Override>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    health: Vec<HealthRule>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    settings: BTreeMap<ManifestId, u32>,
}

/// A manifest of an earlier revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::model::workload) enum Kept {
    /// It equals the newest revision's manifest at this position.
    Same(usize),
    /// It differs, or the newest revision lacks it.
    Own(Manifest),
}

/// A host's planned replicas, as a range within the planned replicas of all hosts.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Portion {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) all: u64,
}

impl Portion {
    /// The parts of all hosts add up to `count`, and the first host has at least one replica.
    fn part_of(self, count: u32) -> u32 {
        let up_to = |bound: u64| {
            let scaled = bound.saturating_mul(count.into());
            scaled.div_ceil(self.all.max(1))
        };
        u32::try_from(up_to(self.end) - up_to(self.start)).unwrap_or(count)
    }
}

impl Kept {
    pub(in crate::model::workload) fn resolve<'a>(
        &'a self,
        newest: &'a [Manifest],
    ) -> Option<&'a Manifest> {
        match self {
            Self::Same(position) => newest.get(*position),
            Self::Own(manifest) => Some(manifest),
        }
    }
}

impl Manifest {
    /// Whether a change of its pod template replaces its pods.
    #[must_use]
    pub fn rolls_pods(&self) -> bool {
        matches!(
            self.group_kind().runs(),
            Runs::Replicas | Runs::NamedReplicas | Runs::Daemons
        )
    }

    /// Whether it is a Job, or a Pod whose containers are not always restarted.
    fn runs_to_an_end(&self) -> bool {
        let policy = self.object()["spec"]["restartPolicy"].as_str();
        self.is_built_in_task()
            && (self.kind != "Pod" || policy.is_some_and(|name| name != "Always"))
    }

    /// This manifest with the replica counts of `newer`.
    fn with_counts_of(&self, newer: &Self) -> Self {
        let limits = self.group_kind().limit_fields().into_iter().flatten();
        let mut pointers: Vec<_> = limits.map(|field| format!("/spec/{field}")).collect();
        pointers.extend(self.scale_path().map(|path| path.pointer()));
        pointers
            .retain(|pointer| self.object().pointer(pointer) != newer.object().pointer(pointer));
        if pointers.is_empty() {
            return self.clone();
        }
        let mut object = Value::from(self.object());
        for pointer in &pointers {
            let (parent, field) = pointer.rsplit_once('/').unwrap_or_default();
            if let Some(fields) = object.pointer_mut(parent).and_then(Value::as_object_mut) {
                match newer.object().pointer(pointer) {
                    Some(count) => fields.insert(field.to_owned(), count.into()),
                    None => fields.remove(field),
                };
            }
        }
        object.try_into().unwrap_or_else(|_| self.clone())
    }

    /// The major version of `PostgreSQL` in a `Cluster` of `CloudNativePG`, if it names one.
    fn postgres_major(&self) -> Option<u64> {
        let spec = &self.object()["spec"];
        spec["imageCatalogRef"]["major"].as_u64().or_else(|| {
            let image = spec["imageName"].as_str()?.split('@').next()?;
            let (_, tag) = image.rsplit('/').next()?.split_once(':')?;
            let mut parts = tag.split(|character: char| !character.is_ascii_digit());
            parts.next()?.parse().ok()
        })
    }
}

impl WorkloadSpec {
    /// The number of the revision that its manifests are.
    #[must_use]
    pub fn revision(&self) -> u32 {
        self.revisions.as_ref().map_or(1, |all| all.current)
    }

    /// The numbers of the earlier revisions, the newest first.
    pub fn earlier_revisions(&self) -> impl Iterator<Item = u32> {
        self.earlier().iter().map(|revision| revision.number)
    }

    pub(in crate::model::workload) fn earlier(&self) -> &[Revision] {
        self.revisions.as_ref().map_or(&[], |all| &all.earlier)
    }

    /// The last revision that changed a `ConfigMap` or a Secret of this object's pods, if any did.
    #[must_use]
    pub fn settings_revision(&self, id: &ManifestId) -> Option<u32> {
        self.revisions.as_ref()?.settings.get(id).copied()
    }

    /// The specification at a revision, with the newest values of all other fields. `None` if the
    /// revision is not kept.
    #[must_use]
    pub fn at_revision(&self, number: u32) -> Option<Self> {
        if number == self.revision() {
            return Some(self.clone());
        }
        let all = self.revisions.as_ref()?;
        let revision = all.earlier.iter().find(|kept| kept.number == number)?;
        let manifests = revision.manifests.iter();
        let manifests = manifests.map(|kept| kept.resolve(&self.manifests).cloned());
        Some(Self {
            manifests: manifests.collect::<Option<_>>()?,
            overrides: revision.overrides.clone(),
            health: revision.health.clone(),
            revisions: Some(Box::new(Revisions {
                current: number,
                highest: all.highest,
                settings: revision.settings.clone(),
                earlier: Vec::new(),
            })),
            ..self.clone()
        })
    }

    /// The images of its containers and of its database.
    #[must_use]
    pub fn image_names(&self) -> BTreeSet<&str> {
        let mut images = BTreeSet::new();
        for manifest in &self.manifests {
            let object = manifest.object();
            if self.is_driven(manifest) {
                images.extend(object["spec"]["imageName"].as_str());
            }
            let pods = manifest.group_kind().pod_pointer();
            let pods = pods.and_then(|pointer| object.pointer(pointer));
            let containers = pods.and_then(|pods| pods["containers"].as_array());
            let containers = containers.unwrap_or_default().iter();
            images.extend(containers.filter_map(|container| container["image"].as_str()));
        }
        images
    }

    /// The manifests that are new or different since `before`.
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Manifest> {
        let manifests = self.manifests.iter();
        manifests.filter(|manifest| !before.manifests.contains(manifest))
    }

    /// The tasks that an earlier revision lacks, because they are new or have changed.
    #[must_use]
    pub fn tasks_since(&self, number: u32) -> Vec<ManifestId> {
        let Some(revision) = self.earlier().iter().find(|kept| kept.number == number) else {
            return Vec::new();
        };
        let mut tasks = Vec::new();
        for (position, manifest) in self.manifests.iter().enumerate() {
            if manifest.runs_to_an_end() && !revision.manifests.contains(&Kept::Same(position)) {
                tasks.push(manifest.id());
            }
        }
        tasks
    }

    /// Whether an earlier revision equals the newest revision, apart from the values of references.
    #[must_use]
    pub fn differs_only_in_references(&self, number: u32) -> bool {
        let is_same_or_reference = |kept: &Kept| match kept {
            Kept::Same(_) => true,
            Kept::Own(manifest) => manifest.reference_source().is_some(),
        };
        self.earlier().iter().any(|revision| {
            revision.number == number
                && revision.manifests.len() == self.manifests.len()
                && revision.manifests.iter().all(is_same_or_reference)
                && revision.overrides == self.overrides
                && revision.health == self.health
        })
    }

    /// Numbers this edit of `stored`, and keeps the revision `stable` and its predecessors. Both
    /// specifications have their values in clear.
    pub fn succeed(&mut self, stored: Option<&Self>, stable: u32) -> Result<(), SpecError> {
        self.revisions = None;
        let Some(stored) = stored.filter(|_| self.rollout.is_some()) else {
            return Ok(());
        };
        let numbers = [stored.revision()].into_iter();
        let numbers = numbers.chain(stored.earlier_revisions());
        let specs: Vec<_> = numbers
            .filter_map(|number| stored.at_revision(number))
            .collect();
        let mut kept: Vec<_> = specs.iter().map(|spec| self.rewrite(spec)).collect();
        let highest = stored.revisions.as_ref().map_or(1, |all| all.highest);
        if !self.has_content_of(&kept[0]) {
            // A revision that is not stable has failed or is given up, so no undo returns to it.
            kept.retain(|revision| revision.number <= stable);
            if let Some(stable) = specs.iter().find(|spec| spec.revision() == stable) {
                self.check_major_version(stable)?;
            }
        }
        let (current, settings) = match kept.first() {
            Some(first) if self.has_content_of(first) => {
                let same = kept.remove(0);
                (same.number, same.settings)
            }
            _ => {
                let number = highest.saturating_add(1);
                (number, self.settings_after(stored, number))
            }
        };
        kept.truncate(MAX_EARLIER);
        // The first revision has the same bytes after any number of equal edits.
        self.revisions = (current > 1 || highest > 1).then(|| {
            Box::new(Revisions {
                current,
                highest: highest.max(current),
                settings,
                earlier: kept,
            })
        });
        self.drop_oldest(stable)
    }

    /// `earlier` as a revision beside these manifests.
    fn rewrite(&self, earlier: &Self) -> Revision {
        let positions: BTreeMap<_, _> = self.manifests.iter().map(Manifest::id).zip(0..).collect();
        let keep = |manifest: &Manifest| {
            let Some(&position) = positions.get(&manifest.id()) else {
                let scaled = earlier.scale_target(manifest);
                let is_replaced_by_count = scaled.is_some_and(|id| positions.contains_key(&id));
                let returns = !manifest.runs_to_an_end() && !is_replaced_by_count;
                return returns.then(|| Kept::Own(manifest.clone()));
            };
            let newest: &Manifest = &self.manifests[position];
            let manifest = manifest.with_counts_of(newest);
            let is_newly_sealed = newest.is_secret() && !manifest.is_secret();
            if manifest == *newest || self.is_never_rolled_back(newest) || is_newly_sealed {
                return Some(Kept::Same(position));
            }
            (!manifest.runs_to_an_end()).then_some(Kept::Own(manifest))
        };
        let mut manifests: Vec<_> = earlier.manifests.iter().filter_map(keep).collect();
        // A new autoscaler takes the place of a count, which the earlier revision has just lost.
        for autoscaler in self.autoscalers() {
            if earlier.lacks(&autoscaler.id) && !earlier.lacks(&autoscaler.target) {
                manifests.extend(positions.get(&autoscaler.id).copied().map(Kept::Same));
            }
        }
        // An override for a task that is left out would be for no manifest.
        let has_target = |change: &&Override| {
            let mut resolved = manifests
                .iter()
                .filter_map(|kept| kept.resolve(&self.manifests));
            resolved.any(|manifest| change.targets(manifest))
        };
        let settings = earlier.revisions.as_ref().map(|all| all.settings.clone());
        Revision {
            number: earlier.revision(),
            overrides: earlier
                .overrides
                .iter()
                .filter(has_target)
                .cloned()
                .collect(),
            manifests,
            health: earlier.health.clone(),
            settings: settings.unwrap_or_default(),
        }
    }

    fn is_never_rolled_back(&self, manifest: &Manifest) -> bool {
        let is_immediate =
            |rules: &crate::workload::RolloutRules| rules.immediate.contains(&manifest.id());
        manifest.group_kind().is_volume()
            || manifest.defines().is_some()
            || self.rollout.as_deref().is_some_and(is_immediate)
    }

    fn has_content_of(&self, revision: &Revision) -> bool {
        let is_same = |kept: &Kept| matches!(kept, Kept::Same(_));
        revision.manifests.len() == self.manifests.len()
            && revision.manifests.iter().all(is_same)
            && revision.overrides == self.overrides
            && revision.health == self.health
    }

    /// [`Revisions::settings`] for the new revision `number`. Pods that kept the old content would
    /// pass the gates in its place.
    fn settings_after(&self, stored: &Self, number: u32) -> BTreeMap<ManifestId, u32> {
        let overrides = |spec: &Self, manifest: &Manifest| -> Vec<Override> {
            let all = spec.overrides.iter();
            all.filter(|change| change.targets(manifest))
                .cloned()
                .collect()
        };
        let is_changed_setting = |manifest: &&Manifest| {
            ["ConfigMap", "Secret"].contains(&manifest.kind.as_str())
                && !self.is_never_rolled_back(manifest)
                && (!stored.manifests.contains(manifest)
                    || overrides(self, manifest) != overrides(stored, manifest))
        };
        let changed = self.manifests.iter().filter(is_changed_setting);
        let changed: BTreeSet<_> = changed.map(Manifest::id).collect();
        let mut settings = BTreeMap::new();
        for manifest in self.manifests.iter().filter(|each| each.rolls_pods()) {
            let id = manifest.id();
            if !references(manifest.object()).is_disjoint(&changed) {
                settings.insert(id, number);
            } else if let Some(last) = stored.settings_revision(&id) {
                settings.insert(id, last);
            }
        }
        settings
    }

    /// Drops the revisions before `stable` while the specification takes more than half of its
    /// limit. Sealed values need more room.
    fn drop_oldest(&mut self, stable: u32) -> Result<(), SpecError> {
        let is_optional = |revision: &mut Revision| revision.number < stable;
        while self.canonical().len() > MAX_SPEC_BYTES / 2 {
            let earlier = self.revisions.as_mut().map(|all| &mut all.earlier);
            if earlier.and_then(|all| all.pop_if(is_optional)).is_none() {
                break;
            }
        }
        if self.canonical().len() > MAX_SPEC_BYTES {
            return Err(SpecError::Rollout(format!(
                "keeps the stable revision, and both revisions exceed {MAX_SPEC_BYTES} bytes: change fewer objects at once, or leave `rollout` out for this edit"
            )));
        }
        Ok(())
    }

    /// A follower streams only from its own major version, so no member could go first.
    fn check_major_version(&self, stable: &Self) -> Result<(), SpecError> {
        let major = |spec: &Self| {
            let mut driven = spec.manifests.iter().filter(|each| spec.is_driven(each));
            driven.find_map(Manifest::postgres_major)
        };
        match major(stable).zip(major(self)) {
            Some((old, new)) if old != new => Err(SpecError::Rollout(format!(
                "cannot take PostgreSQL from version {old} to {new}, because a follower streams only from its own major version: \
                 apply a second workload with version {new} and `bootstrap.initdb.import`, move the clients to it, and delete this workload"
            ))),
            _ => Ok(()),
        }
    }

    /// Bounds the earlier revisions. The ledger checks a revision as a whole before it becomes the
    /// stable revision.
    pub(in crate::model::workload) fn check_revisions(&self) -> Result<(), SpecError> {
        let is_bounded = |revision: &Revision| {
            let positions = revision.manifests.iter().filter_map(|kept| match kept {
                Kept::Same(position) => Some(position),
                Kept::Own(_) => None,
            });
            // A repeated position would multiply the size of a manifest.
            let mut seen = BTreeSet::new();
            revision.manifests.len() <= MAX_MANIFESTS
                && revision.overrides.len() <= MAX_OVERRIDES
                && positions.into_iter().all(|position| seen.insert(position))
        };
        if self.earlier().len() > MAX_EARLIER || !self.earlier().iter().all(is_bounded) {
            return Err(SpecError::rollout(
                "has earlier revisions beyond their bounds",
            ));
        }
        Ok(())
    }

    /// Adds this revision's targets to a `share` that was planned for another revision.
    ///
    /// `tasks` is the stable revision and whether this host runs the new tasks; `None` leaves the
    /// new tasks to the next plan.
    pub(crate) fn complete_share(
        &self,
        share: &mut Share,
        portion: impl Fn() -> Portion,
        tasks: Option<(&Self, bool)>,
    ) {
        for (target, count) in self.counts().iter() {
            let is_planned = share.iter().any(|(known, _)| known == target);
            let count = match (target, tasks) {
                (ScaleTarget::Task(id), Some((stable, runs))) if stable.lacks(id) => {
                    u32::from(runs && !self.waits_for_all_hosts(id))
                }
                _ if is_planned => continue,
                (ScaleTarget::Task(_), _) => 0,
                _ if self.placement.mode != Mode::Divided => count,
                (ScaleTarget::Object(id), _) if self.kept_together().contains(id) => {
                    count * portion().part_of(1)
                }
                _ => portion().part_of(count),
            };
            share.set(target.clone(), count);
        }
    }

    fn lacks(&self, id: &ManifestId) -> bool {
        self.manifests.iter().all(|manifest| manifest.id() != *id)
    }

    /// Whether a task comes after all lasting objects, like a post-upgrade hook.
    fn waits_for_all_hosts(&self, id: &ManifestId) -> bool {
        let lasting = self
            .manifests
            .iter()
            .filter(|each| !each.is_built_in_task());
        let last = lasting.map(Manifest::stage).max();
        self.manifests
            .iter()
            .any(|task| task.id() == *id && task.wave() > POD_WAVE && Some(task.stage()) > last)
    }
}

#[cfg(test)]
mod tests;

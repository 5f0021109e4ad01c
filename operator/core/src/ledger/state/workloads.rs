//! The commands that put, remove and complete workloads.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{Completion, FailedTask, Keep, Member, Rejection, State, Workload};
use crate::{
    command::{Failure, PlacementChange, SignedCommand},
    health::bounded,
    id::{Digest, Generation, MemberName, ObjectName, WorkloadKey},
    level::Level,
    reason::Reason,
    shared,
    workload::{
        Manifest, ManifestId, Mode, Pods, Rebalance, RunOn, ScaleTarget, Sealed, Share, Weight,
        WorkloadSpec,
    },
};

impl State {
    pub(super) fn put_workload(
        &mut self,
        index: u64,
        home: MemberName,
        signed: &SignedCommand,
        key: &WorkloadKey,
        base: Generation,
        spec: WorkloadSpec,
    ) -> Result<u64, Rejection> {
        spec.check_edition_in_order(&key.namespace)
            .map_err(|reason| Rejection::Invalid { reason })?;
        self.check_long_names(key, &spec)?;
        spec.check(&key.namespace)
            .map_err(|error| Rejection::Invalid {
                reason: error.to_string(),
            })?;
        if spec.sealed.as_deref().is_some_and(|it| {
            *it != Sealed::WITHHELD && !self.trust.circles.contains_key(&it.circle)
        }) {
            return Err(Rejection::NotFound {
                what: "key for its Secrets".into(),
            });
        }
        let existing = self.workloads.get(key);
        let longest_grace = Workload::grace_after(existing, &spec);
        let removed = existing.is_some_and(|workload| workload.removed);
        // A new workload would replace the row, whose sealed values a kept copy needs.
        if removed && (base.0 > 0 || !self.keepers(key).is_empty()) {
            return Err(Rejection::BeingRemoved);
        }
        // A workload under the name of a removed workload is a new workload. The pending removals
        // of the old workload stay.
        let existing = existing.filter(|_| !removed);
        // After a rotation the home signs its workloads again.
        let is_signed = |row: &Workload| {
            self.level < Level::TRUST || row.home != home || row.proof.issuer == signed.issuer
        };
        if let Some(workload) = existing.filter(|row| **row.newest() == spec && is_signed(row)) {
            // The same specification from another author changes nothing.
            return Ok(workload.generation.0);
        }
        let current = existing.map_or(Generation(0), |workload| workload.generation);
        if base != current {
            return Err(Rejection::Conflict { base, current });
        }
        self.check_room(key, existing, signed)?;
        self.check_source((key, &home), existing, &spec)?;
        if spec
            .data
            .as_ref()
            .is_some_and(|data| data.needs_safe_data())
        {
            self.check_operators(key, "`commit`, `rejoin`, `consistency` or `keep` in `data`")?;
        }
        let spec = shared::spec(spec);
        let (stable, rollout) = self.rollout_after_edit(index, key, existing, &spec)?;
        let becomes_single = existing.is_some_and(|row| {
            row.spec.placement.mode != Mode::Single && spec.placement.mode == Mode::Single
        });
        let completed = completions_after_edit(existing, &spec);
        let listed = spec.companions(key);
        let mut dropped = existing.map_or_default(|row| row.spec.companions(key));
        dropped.retain(|companion| !listed.contains(companion));
        let mut failed = existing.map(|row| row.failed.clone());
        if let Some(failed) = &mut failed {
            failed.retain(|id, task| is_manifest(&spec, id, &task.failure.manifest));
        }
        let workload = Workload {
            completed,
            failed: failed.unwrap_or_default(),
            proof: shared::command(signed.clone()),
            longest_grace,
            spec: stable,
            rollout,
            restarts: existing.and_then(|row| row.restarts.clone()),
            // A lost host may still run the deleted workload of this name.
            tenure: self.workloads.get(key).and_then(|row| row.tenure.clone()),
            drill: existing.and_then(|row| row.drill.clone()),
            records: existing.and_then(|row| row.records.clone()),
            home,
            generation: Generation(index),
            born: existing.map_or(Generation(index), |row| row.born),
            removed: false,
            avoided: BTreeMap::new(),
            lineage: existing.and_then(|row| row.lineage.clone()),
        };
        self.check_quota(key, existing, &workload)?;
        // By the rules of the placed version, which is no `Single` yet.
        if becomes_single {
            self.take_all_away(index, key);
        }
        self.remove_companions(index, key, &dropped, false)?;
        self.trust.tombstones.remove(key);
        if !spec.has_clear_values() {
            self.erase_clear_values(key);
        }
        self.workloads.insert(key.clone(), workload);
        self.edit_lineage(index, key);
        self.follow_workload(index, key);
        self.advance_rollout(key);
        Ok(index)
    }

    /// Refuses a long name while a member of its owner could not parse its slice with it.
    fn check_long_names(&self, key: &WorkloadKey, spec: &WorkloadSpec) -> Result<(), Rejection> {
        if !spec
            .placement
            .named()
            .chain([&key.name])
            .any(ObjectName::is_long)
        {
            return Ok(());
        }
        let members = self
            .members
            .values()
            .filter(|it| it.owner == key.owner && !it.lease.is_revoked());
        match members.map(|it| it.level).min() {
            Some(level) if level < Level::LONG_NAMES => Err(Rejection::AboveLevel {
                needs: Level::LONG_NAMES,
                level,
            }),
            _ => Ok(()),
        }
    }

    /// Removes each of `companions` that names `main` in turn.
    fn remove_companions(
        &mut self,
        index: u64,
        main: &WorkloadKey,
        companions: &[WorkloadKey],
        orphan: bool,
    ) -> Result<(), Rejection> {
        for key in companions {
            if self
                .workloads
                .get(key)
                .and_then(|row| row.spec.main_workload(key))
                .as_ref()
                == Some(main)
            {
                self.remove_workload(index, key, Generation(0), orphan)?;
            }
        }
        Ok(())
    }

    /// Records that these objects have completed. Objects that left the manifests are ignored.
    pub(crate) fn complete(
        &mut self,
        member: &MemberName,
        key: &WorkloadKey,
        objects: BTreeMap<ManifestId, Digest>,
    ) -> Result<(), Rejection> {
        let time_ms = self.time_ms;
        let Some(workload) = self.workloads.get_mut(key) else {
            return Ok(());
        };
        let is_job = workload.spec.is_job();
        // The result of a job counts only in the volumes that the followers copy.
        if is_job
            && workload
                .lineage
                .as_ref()
                .is_some_and(|lineage| lineage.source != *member)
        {
            return Ok(());
        }
        for (id, manifest) in objects {
            if is_manifest(workload.newest(), &id, &manifest) {
                if let Some(lineage) = workload.lineage.as_mut().filter(|_| is_job) {
                    lineage
                        .completed_ms
                        .retain(|id, _| workload.completed.contains_key(id));
                    lineage.completed_ms.entry(id.clone()).or_insert(time_ms);
                }
                // It was noted as failed when its member was lost, and went on running there.
                workload.failed.remove(&id);
                let completion = workload.completed.entry(id).or_insert(Completion {
                    manifest,
                    members: BTreeSet::new(),
                });
                completion.members.insert(member.clone());
            }
        }
        Ok(())
    }

    /// Records that these objects have failed permanently. Objects that left the manifests are
    /// ignored.
    pub(crate) fn fail(
        &mut self,
        member: &MemberName,
        key: &WorkloadKey,
        objects: BTreeMap<ManifestId, Failure>,
    ) -> Result<(), Rejection> {
        let is_placed = self.placements.get(key, member).is_some();
        // In a former host, a job fails because it was interrupted.
        let workload = self.workloads.get_mut(key);
        if let Some(workload) = workload.filter(|workload| is_placed || !workload.spec.is_job()) {
            for (id, failure) in objects {
                if is_manifest(workload.newest(), &id, &failure.manifest) {
                    workload.note_failure(member, id, &failure);
                }
            }
        }
        Ok(())
    }

    /// Notes as failed the jobs that allow no retry and may have started where this row takes them
    /// away: the member was lost or drained, does not keep them ready, or made room for others. A
    /// job that is moved by an edit of its author starts again.
    pub(super) fn fail_interrupted(&mut self, row: &PlacementChange) {
        let is_interrupted = matches!(
            row.reason,
            Reason::MemberLost { .. }
                | Reason::MemberRevoked { .. }
                | Reason::MemberDrained { .. }
                | Reason::MemberUnready { .. }
                | Reason::Preempted { .. }
        );
        let lease = self.members.get(&row.member).map(|member| member.lease);
        let lost = lease.filter(|lease| !lease.is_held());
        let placed = self.placements.get(&row.workload, &row.member);
        let share = placed.map(|placed| placed.share.clone());
        let workload = self.workloads.get_mut(&row.workload);
        let (Some(share), Some(workload)) = (share, workload) else {
            return;
        };
        // A version that was put after the loss has not reached the member.
        let is_newer = lost.is_some_and(|lost| workload.generation.0 > lost.epoch().0);
        if self.level < Level::TASKS_FAIL || !is_interrupted || is_newer {
            return;
        }
        let spec = workload.newest().clone();
        for manifest in spec.manifests.iter().filter(|it| it.is_tried_once()) {
            let (id, manifest) = (manifest.id(), manifest.digest());
            // A task of a revision under test runs only in a host of that revision.
            let is_here = workload.is_testing(&row.member)
                || workload.spec.manifests.iter().any(|task| task.id() == id);
            if is_here && share.runs_task(&id) && !workload.completed.contains_key(&id) {
                let message = format!(
                    "may have started in {}, and its `backoffLimit` of 0 allows no second try: {}",
                    row.member, row.reason
                );
                workload.note_failure(&row.member, id, &Failure { manifest, message });
            }
        }
    }

    pub(crate) fn remove_workload(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        seen: Generation,
        orphan: bool,
    ) -> Result<(), Rejection> {
        if orphan {
            self.check_no_handover(key)?;
        } else {
            self.check_data_is_in_source(key)?;
        }
        let Some(workload) = self.workloads.get_mut(key) else {
            // It is gone already.
            return Ok(());
        };
        let is_another = seen.0 > 0 && seen < workload.born;
        if workload.removed || is_another {
            return Ok(());
        }
        workload.removed = true;
        if let Some(tenure) = &mut workload.tenure {
            tenure.is_pinned = false;
        }
        workload.generation = Generation(index);
        let keep = if orphan {
            Keep::Everything
        } else {
            workload.spec.volumes.on_delete.into()
        };
        let companions = workload.spec.companions(key);
        self.remember_source(index, key, keep);
        self.bury(index, key);
        let hosts = self.hosts(key);
        self.placements.remove_all_of(key);
        self.prepared.remove_all_of(key);
        for host in hosts {
            let keep = self.keep_at_deletion(key, &host.0, keep);
            self.require_removal(index, host, key, keep);
        }
        self.keep_copies(index, key);
        self.drop_if_removed(key);
        self.remove_companions(index, key, &companions, orphan)
    }
}

impl Workload {
    /// The first rule of `placement.weights` that selects a member.
    pub(crate) fn weight_rule(&self, name: &MemberName, member: &Member) -> Option<&Weight> {
        let mut rules = self.spec.placement.weights.iter();
        rules.find(|rule| rule.members.accepts(|key| member.label(name, key)))
    }

    fn note_failure(&mut self, member: &MemberName, id: ManifestId, failure: &Failure) {
        let task = self.failed.entry(id).or_insert_with(|| FailedTask {
            failure: Failure {
                message: bounded(&failure.message),
                manifest: failure.manifest,
            },
            members: BTreeSet::new(),
        });
        task.members.insert(member.clone());
    }
}

/// The tasks of `spec` that need not run: unchanged tasks that have completed, and hooks for
/// another occasion.
fn completions_after_edit(
    existing: Option<&Workload>,
    spec: &WorkloadSpec,
) -> BTreeMap<ManifestId, Completion> {
    let mut completed = existing.map_or_default(|row| row.completed.clone());
    for hook in spec
        .manifests
        .iter()
        .filter(|it| spec.has_edition() && it.can_complete() && spec.knows_kind_of(it))
    {
        let id = hook.id();
        let is_skipped = match (hook.run_on(), existing) {
            (Some(RunOn::Upgrade), None) => true,
            (Some(RunOn::Install), Some(row)) => {
                row.completed.contains_key(&id)
                    || row.newest().manifests.iter().all(|it| it.id() != id)
            }
            _ => false,
        };
        if is_skipped {
            let members = completed.remove(&id).map_or_default(|it| it.members);
            completed.insert(
                id,
                Completion {
                    manifest: hook.digest(),
                    members,
                },
            );
        }
    }
    completed.retain(|id, completion| is_manifest(spec, id, &completion.manifest));
    completed
}

/// Whether this is one of the manifests, unchanged.
fn is_manifest(spec: &WorkloadSpec, id: &ManifestId, digest: &Digest) -> bool {
    let mut manifests = spec.manifests.iter();
    manifests.any(|manifest| manifest.id() == *id && manifest.digest() == *digest)
}

impl Workload {
    /// Whether it may surge now: its specification allows it, and all its tasks that end have
    /// ended. A running task would be given up with its host.
    #[must_use]
    pub fn may_surge(&self) -> bool {
        self.spec.may_surge() && self.have_tasks_ended()
    }

    fn have_tasks_ended(&self) -> bool {
        let is_over = |id: &ManifestId| !id.group_kind.ends() || self.has_ended(id);
        self.spec.tasks().iter().all(is_over)
    }

    pub(super) fn has_ended(&self, task: &ManifestId) -> bool {
        self.completed.contains_key(task) || self.failed.contains_key(task)
    }

    /// Whether it is a job that runs or has yet to run.
    pub(crate) fn is_open_job(&self) -> bool {
        let is_open =
            |manifest: &Manifest| manifest.can_complete() && !self.has_ended(&manifest.id());
        self.spec.is_job()
            && !self.removed
            && !self.spec.suspend
            && self.spec.manifests.iter().any(is_open)
    }

    /// Whether it is a job that has succeeded. In mode `Duplicated`, each new host would run it
    /// again.
    pub(crate) fn is_complete_job(&self) -> bool {
        let is_done = |manifest: &Manifest| {
            !manifest.can_complete() || self.completed.contains_key(&manifest.id())
        };
        self.spec.is_job()
            && self.spec.placement.mode != Mode::Duplicated
            && self.spec.manifests.iter().all(is_done)
    }

    /// The requests of its pods. A job that has ended needs no room.
    pub(crate) fn pods(&self) -> Pods {
        self.spec.pods_without(|id| self.has_ended(id))
    }

    /// The part of `counts` that runs or has yet to run.
    #[must_use]
    pub fn ahead(&self, counts: &Share) -> Share {
        let is_over =
            |target: &ScaleTarget| matches!(target, ScaleTarget::Task(id) if self.has_ended(id));
        let ahead = counts.iter().filter(|(target, _)| !is_over(target));
        ahead
            .map(|(target, count)| (target.clone(), count))
            .collect()
    }

    /// Whether it may ever move to other members to be divided more evenly, or because these should
    /// have some.
    #[must_use]
    pub fn rebalances(&self) -> bool {
        let rules = &self.spec.placement;
        let is_allowed =
            rules.rebalance == Rebalance::WhenUneven || rules.rebalance_until.is_some();
        let mut weights = rules.weights.iter();
        (is_allowed || weights.any(|rule| rule.min.is_some())) && self.may_surge()
    }

    /// As [`WorkloadSpec::failback_after`], once it [may surge](Self::may_surge).
    #[must_use]
    pub fn failback_after(&self) -> Option<Duration> {
        let after = self.spec.failback_after();
        after.filter(|_| self.may_surge())
    }

    /// As [`WorkloadSpec::failback_to`], once all its tasks that end have ended.
    pub(crate) fn failback_to(&self, member: &MemberName) -> Option<Duration> {
        let after = self.spec.failback_to(member);
        after.filter(|_| self.have_tasks_ended())
    }
}

//! The stages of a rollout. They follow from the hosts' signed verdicts alone, so a leader can
//! delay a rollout and cannot promote it.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use super::{Rejection, Rollout, State, Workload, rows::at_revision};
use crate::{
    command::PlacementChange,
    data::Role,
    health::bounded,
    id::{Epoch, MemberName, WorkloadKey},
    level::Level,
    reason::Reason,
    rollout::{Assignment, Phase, Progress, UpdatedHost, Verdict},
    workload::{Manifest, Portion, ScaleTarget, Share, WorkloadSpec},
};

/// A workload's specification at its stable revision, and its rollout.
type Staged = (Arc<WorkloadSpec>, Option<Box<Rollout>>);

impl Workload {
    pub(super) fn progress_mut(&mut self) -> Option<&mut Progress> {
        Some(&mut self.rollout.as_mut()?.progress)
    }

    /// Notes that `member` now runs the workload. A promoted follower may migrate the data, so it
    /// no longer reverts like a follower.
    pub(super) fn note_running(&mut self, member: &MemberName) {
        if let Some(Rollout { newest, progress }) = self.rollout.as_deref_mut()
            && let Some(host) = progress.hosts.get_mut(member)
        {
            host.reverts &= newest.reverts(false);
        }
    }

    /// Makes the newest revision stable.
    pub(super) fn settle(&mut self) {
        if let Some(Rollout { newest, progress }) = self.rollout.as_deref_mut() {
            *progress = Progress::new(newest.revision(), progress.attempt, Phase::Settled);
            self.spec = newest.clone();
        }
    }
}

impl State {
    /// The revision that `member` has to run; `None` without `spec.rollout`.
    pub(crate) fn assigned_revision(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
    ) -> Option<Assignment> {
        let rollout = self.workloads.get(key)?.rollout.as_ref()?;
        Some(rollout.progress.assignment(&rollout.newest, member))
    }

    /// Adds the objects of a host's revision to its share, which was planned on the stable revision
    /// or on an earlier one.
    pub(crate) fn complete_share(&self, key: &WorkloadKey, member: &MemberName, share: &mut Share) {
        let Some(row) = self.workloads.get(key) else {
            return;
        };
        let Some(Rollout { newest, progress }) = row.rollout.as_deref() else {
            return;
        };
        let portion = || self.portion(key, progress, member);
        row.spec.complete_share(share, portion, None);
        if progress.assignment(newest, member).revision != progress.stable {
            let first = progress.hosts.iter().min_by_key(|(_, host)| host.stage);
            let runs_tasks = first.is_some_and(|(name, _)| name == member);
            newest.complete_share(share, portion, Some((&row.spec, runs_tasks)));
        }
    }

    /// The hosts of earlier stages come first, so that the first stage tests each new object.
    fn portion(&self, key: &WorkloadKey, progress: &Progress, member: &MemberName) -> Portion {
        let mut hosts: Vec<_> = self.placements.of(key).collect();
        hosts.sort_by_key(|(name, _)| {
            progress
                .hosts
                .get(*name)
                .map_or(u32::MAX, |host| host.stage)
        });
        let mut portion = Portion::default();
        for (name, placement) in hosts {
            let start = portion.all;
            portion.all += u64::from(placement.share.total());
            if name == member {
                (portion.start, portion.end) = (start, portion.all);
            }
        }
        portion
    }

    /// The rollout after an edit of `existing` to `newest`.
    pub(super) fn rollout_after_edit(
        &self,
        index: u64,
        key: &WorkloadKey,
        existing: Option<&Workload>,
        newest: &Arc<WorkloadSpec>,
    ) -> Result<Staged, Rejection> {
        if newest.rollout.is_none() {
            return Ok((newest.clone(), None));
        }
        self.check_operators(key, "`rollout`")?;
        let before = existing.and_then(|row| row.rollout.as_deref());
        let stable = existing.map(|row| row.spec.revision());
        // Without a host or data, no stage could test the revision, and nothing can be harmed.
        let stable = stable.filter(|_| self.placements.has(key) || self.lineage(key).is_some());
        let progress = match (before, stable) {
            (Some(before), _) if before.newest.revision() == newest.revision() => {
                before.progress.clone()
            }
            (Some(before), Some(stable)) if stable != newest.revision() => {
                before.progress.again(newest, Epoch(index))
            }
            (None, Some(stable)) if stable != newest.revision() => {
                Progress::new(stable, Epoch(index), Phase::RollingOut)
            }
            _ => Progress::new(newest.revision(), Epoch(index), Phase::Settled),
        };
        let Some(stable) = at_revision(newest, progress.stable) else {
            // A revision has become stable since the author's last slice. The author tries again.
            let current = existing.map_or_default(|row| row.generation);
            return Err(Rejection::Conflict {
                base: current,
                current,
            });
        };
        if progress.stable != newest.revision() {
            stable.check(&key.namespace).map_err(|error| {
                Rejection::invalid(format!(
                    "only manifests, overrides and health rules are staged, and the other fields do not fit stable revision {}: {error}; \
                     make two edits, or leave `rollout` out for this edit",
                    progress.stable
                ))
            })?;
        }
        let newest = newest.clone();
        Ok((stable, Some(Box::new(Rollout { newest, progress }))))
    }

    /// Refuses `feature` while a host or a member of the owner has an operator that does not know
    /// it.
    pub(super) fn check_operators(
        &self,
        key: &WorkloadKey,
        feature: &str,
    ) -> Result<(), Rejection> {
        let is_host = |name| {
            self.placements.get(key, name).is_some() || self.prepared.get(key, name).is_some()
        };
        let old = self.members.iter().find(|(name, row)| {
            row.level < Level::ROLLOUTS
                && !row.lease.is_revoked()
                && (row.owner == key.owner || is_host(name))
        });
        match old {
            Some((name, _)) => Err(Rejection::NotPermitted {
                what: feature.to_owned(),
                by: format!(
                    "an owner whose members and hosts know level {}: upgrade the operator of '{name}'",
                    Level::ROLLOUTS
                ),
            }),
            None => Ok(()),
        }
    }

    /// Records the verdict of a host. A failure is final, and a host that has passed can still
    /// fail.
    pub(super) fn judge(
        &mut self,
        member: &MemberName,
        key: &WorkloadKey,
        attempt: Epoch,
        verdict: Verdict,
    ) -> Result<(), Rejection> {
        let Some(progress) = self.workloads.get_mut(key).and_then(Workload::progress_mut) else {
            return Ok(());
        };
        let is_current = progress.attempt == attempt;
        let Some(host) = progress.hosts.get_mut(member).filter(|_| is_current) else {
            return Ok(());
        };
        if host.is_excused || matches!(host.verdict, Some(Verdict::Failed(_))) {
            return Ok(());
        }
        match verdict {
            Verdict::Passed => host.verdict = Some(Verdict::Passed),
            Verdict::Inconclusive(_) if host.verdict.is_some() => {}
            Verdict::Inconclusive(gate) => {
                host.verdict = Some(Verdict::Inconclusive(bounded(&gate)));
                progress.phase = Phase::Paused;
                blame(progress, member, &gate);
            }
            Verdict::Failed(gate) => {
                host.verdict = Some(Verdict::Failed(bounded(&gate)));
                blame(progress, member, &gate);
                // A host that does not revert may have migrated the data.
                if progress.hosts.values().all(|host| host.reverts) {
                    progress.phase = Phase::RolledBack;
                    progress.hosts.clear();
                } else {
                    progress.phase = Phase::Paused;
                }
            }
        }
        self.advance_rollout(key);
        Ok(())
    }

    /// The workloads of a plan that have a rollout under way.
    pub(super) fn rollouts_in(&self, changes: &[PlacementChange]) -> BTreeSet<WorkloadKey> {
        let keys = changes.iter().map(|row| &row.workload);
        keys.filter(|key| self.open_rollout(key).is_some())
            .cloned()
            .collect()
    }

    /// Takes a host out of its stage when a plan removes its placement, unless the revision may be
    /// the cause.
    pub(super) fn leave_stage(&mut self, row: &PlacementChange) {
        let (key, member) = (&row.workload, &row.member);
        let is_healthy = self
            .members
            .get(member)
            .is_some_and(|host| host.lease.is_held())
            && !matches!(
                row.reason,
                Reason::MemberUnready { .. } | Reason::MemberRefused { .. }
            );
        let is_testing = self
            .workloads
            .get(key)
            .is_some_and(|workload| workload.is_testing(member));
        if is_testing
            && is_healthy
            && self.prepared.get(key, member).is_none()
            && let Some(progress) = self.workloads.get_mut(key).and_then(Workload::progress_mut)
        {
            progress
                .hosts
                .retain(|name, host| name != member || host.verdict.is_some());
        }
    }

    /// Opens the stages that waited for these members.
    pub(super) fn resume_rollouts(&mut self, leases: &BTreeSet<(MemberName, Epoch)>) {
        for (member, _) in leases {
            let hosted = self.placements.at(member).chain(self.prepared.at(member));
            let waiting: Vec<_> = hosted
                .filter(|key| self.open_rollout(key).is_some())
                .cloned()
                .collect();
            for key in &waiting {
                self.advance_rollout(key);
            }
        }
    }

    fn open_rollout(&self, key: &WorkloadKey) -> Option<&Rollout> {
        let row = self.workloads.get(key).filter(|row| !row.removed)?;
        let rollout = row.rollout.as_deref()?;
        (rollout.progress.phase == Phase::RollingOut).then_some(rollout)
    }

    /// Once all updated hosts have passed: opens the next stage, asks for its approval, or makes
    /// the revision stable.
    pub(super) fn advance_rollout(&mut self, key: &WorkloadKey) {
        let Some(Rollout { newest, progress }) = self.open_rollout(key) else {
            return;
        };
        if !progress.hosts.values().all(UpdatedHost::has_passed) {
            return;
        }
        let stage = progress
            .hosts
            .values()
            .map(|host| host.stage + 1)
            .max()
            .unwrap_or(0);
        let Some(next) = self.next_hosts(key, newest, progress, stage) else {
            return;
        };
        let rules = newest.rollout.as_ref().and_then(|rules| rules.stage(stage));
        let needs_approval =
            rules.is_some_and(|rules| rules.approval) && progress.approved <= stage;
        let Some(row) = self.workloads.get_mut(key) else {
            return;
        };
        if next.is_empty() {
            return row.settle();
        }
        if let Some(progress) = row.progress_mut() {
            progress.stage = stage;
            if needs_approval {
                progress.phase = Phase::AwaitingApproval;
            } else {
                progress.hosts.extend(next);
            }
        }
    }

    /// The hosts of the next stage; none if the rollout is over. `None` while it has to wait for a
    /// host.
    fn next_hosts(
        &self,
        key: &WorkloadKey,
        newest: &WorkloadSpec,
        progress: &Progress,
        stage: u32,
    ) -> Option<Vec<(MemberName, UpdatedHost)>> {
        let waiting = self.waiting_hosts(key, newest, progress);
        let chosen = if newest.has_database() {
            self.next_instance(key, progress, &waiting)?
        } else if waiting.is_empty() && progress.hosts.is_empty() {
            return None;
        } else {
            self.choose_hosts(newest, waiting, progress.hosts.len(), stage)
        };
        let updated = |name: &MemberName| UpdatedHost {
            stage,
            reverts: newest.reverts(self.placements.get(key, name).is_none()),
            verdict: None,
            is_excused: false,
        };
        Some(
            chosen
                .into_iter()
                .map(|name| (name.clone(), updated(name)))
                .collect(),
        )
    }

    /// The living hosts on the stable revision, in the order in which stages take them.
    fn waiting_hosts(
        &self,
        key: &WorkloadKey,
        newest: &WorkloadSpec,
        progress: &Progress,
    ) -> Vec<&MemberName> {
        let stable = self.workloads.get(key).map_or(newest, |row| &row.spec);
        let changed: Vec<_> = newest.changed_since(stable).collect();
        let ids: BTreeSet<_> = changed.iter().copied().map(Manifest::id).collect();
        let is_changed = |target: &ScaleTarget| match target {
            ScaleTarget::Object(id) | ScaleTarget::Task(id) => {
                ids.contains(id) || newest.settings_revision(id) == Some(newest.revision())
            }
            _ => false,
        };
        let mut hosts: Vec<_> = self.placements.of(key).collect();
        hosts.retain(|(name, _)| self.holds_lease(name) && !progress.hosts.contains_key(*name));
        hosts.sort_by_cached_key(|(name, placement)| {
            let is_foreign = self
                .members
                .get(*name)
                .is_none_or(|row| row.owner != key.owner);
            let replicas = placement.share.total();
            // A host passes without a test of the objects that it does not run.
            let targets = placement.share.iter();
            let tested = targets.filter(|(target, count)| *count > 0 && is_changed(target));
            // Its pods use the original of a reference, which no rollback restores.
            let mut sources = changed.iter().map(|manifest| manifest.reference_source());
            let is_source = sources.any(|source| source == Some(name.as_str()));
            let tested = Reverse(tested.count());
            (replicas == 0, tested, is_source, is_foreign, replicas)
        });
        hosts.into_iter().map(|(name, _)| name).collect()
    }

    /// The hosts among `waiting` that a stage takes. `updated` is the number of hosts in the
    /// earlier stages.
    fn choose_hosts<'a>(
        &self,
        newest: &WorkloadSpec,
        mut waiting: Vec<&'a MemberName>,
        updated: usize,
        stage: u32,
    ) -> Vec<&'a MemberName> {
        let Some(rules) = newest.rollout.as_ref().and_then(|rules| rules.stage(stage)) else {
            return waiting;
        };
        let all = waiting.len() + updated;
        let matches = |name: &&MemberName| {
            let row = self.members.get(*name);
            row.is_some_and(|row| rules.members.accepts(|label| row.label(name, label)))
        };
        // A misspelt selector must not mean all hosts at once.
        let mut count = 1;
        if waiting.iter().any(matches) {
            waiting.retain(matches);
            count = match &rules.hosts {
                Some(hosts) => hosts.among(all).unwrap_or(1),
                None if rules.members.is_all() => 1,
                None => all,
            };
        }
        if updated == 0 {
            count = count.min(all.saturating_sub(1)).max(1);
        }
        waiting.truncate(count);
        waiting
    }

    /// The next member of a database: each follower alone, and then the primary while an updated
    /// follower lives.
    fn next_instance<'a>(
        &'a self,
        key: &WorkloadKey,
        progress: &Progress,
        primary: &[&'a MemberName],
    ) -> Option<Vec<&'a MemberName>> {
        let is_follower = |name: &&MemberName| {
            self.holds_lease(name) && matches!(self.role(key, name), Some(Role::Follower { .. }))
        };
        let standbys = self.prepared.of(key).map(|(name, _)| name);
        let followers: Vec<_> = standbys.filter(is_follower).collect();
        // A follower is the last copy while the primary is down.
        let (source, _) = self
            .placements
            .of(key)
            .find(|(name, _)| self.holds_lease(name))?;
        if let Some(follower) = followers
            .iter()
            .find(|name| !progress.hosts.contains_key(**name))
        {
            return Some(vec![*follower]);
        }
        (!followers.is_empty() || progress.hosts.contains_key(source)).then(|| primary.to_vec())
    }
}

/// Records the gate of `host` as the cause of a pause or a rollback.
fn blame(progress: &mut Progress, host: &MemberName, gate: &str) {
    progress.message = bounded(&format!("{host}: {gate}"));
    progress.halted_by = Some(host.clone());
}

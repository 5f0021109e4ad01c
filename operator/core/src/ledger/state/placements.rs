//! The commands that change placements and confirm removals.

use std::{collections::BTreeSet, sync::Arc};

use super::{Keep, Placement, Rejection, Removal, State, history::Author};
use crate::{
    cause::{Cause, older},
    command::PlacementChange,
    id::{Epoch, Generation, MemberName, WorkloadKey},
    level::Level,
    mutation::{Mutation, is_on},
    reason::Reason,
    workload::Mode,
};

/// The most rows one plan may carry; a larger one is committed in several.
pub const MAX_PLAN_ROWS: usize = 1_000;

impl Removal {
    /// Whether a copy of a `Single` workload may run there until its host confirms the removal or
    /// is fenced.
    #[must_use]
    pub fn may_run_single(&self) -> bool {
        self.stops && !self.idle
    }
}

impl State {
    pub(super) fn assign(
        &mut self,
        index: u64,
        author: Option<&Author>,
        changes: Vec<PlacementChange>,
    ) -> Result<(), Rejection> {
        if changes.len() > MAX_PLAN_ROWS {
            return Err(Rejection::TooMany {
                what: "rows of a plan".into(),
                most: MAX_PLAN_ROWS,
            });
        }
        if let Some(author) = author {
            self.note_revoked_primaries(&author.leader, &changes);
        }
        let rollouts = self.rollouts_in(&changes);
        let keys = changes.iter().map(|row| &row.workload);
        let singles: BTreeSet<_> = keys.filter(|key| self.is_single(key)).cloned().collect();
        // Removals first: a `Single` that moves is removed from one member before it is placed on
        // another.
        let (removals, placements): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|row| row.share.is_none());
        for row in removals {
            if row.prepared && self.is_current(&row) && self.is_relay(&row) {
                self.promote(index, &row);
                continue;
            }
            if !self.is_current(&row) || self.keeps_data_in(&row.workload, &row.member) {
                continue;
            }
            if row.prepared {
                self.prepare(index, row);
            } else {
                self.note(index, author, &row);
                self.follow_drill(&row);
                self.avoid(&row);
                self.fail_interrupted(&row);
                let was_placed = self.placements.get(&row.workload, &row.member).is_some();
                self.take_away(index, &row.workload, row.member.clone());
                if was_placed {
                    self.demote(index, &row);
                }
                self.leave_stage(&row);
            }
        }
        for row in placements {
            if self.is_about_taker(&row) {
                if self.is_current(&row) {
                    self.name_taker(row);
                }
            } else if self.is_current(&row) && self.may_place(&row) {
                self.note(index, author, &row);
                self.follow_drill(&row);
                self.promote(index, &row);
                self.place(index, row);
            }
        }
        for workload in &singles {
            self.follow_workload(index, workload);
        }
        for workload in &rollouts {
            self.advance_rollout(workload);
        }
        Ok(())
    }

    /// Whether the generations that the row was planned on are still current.
    fn is_current(&self, row: &PlacementChange) -> bool {
        if is_on(Mutation::CheckGeneration) {
            return self.workloads.contains_key(&row.workload);
        }
        let workload = self.workloads.get(&row.workload);
        let member = self.members.get(&row.member);
        workload.is_some_and(|workload| {
            !workload.removed && workload.generation == row.workload_generation
        }) && member.is_some_and(|member| member.generation == row.member_generation)
    }

    /// The rules that hold whatever a planner thinks: only members with a lease get work, and a
    /// `Single` is never placed while it may still run elsewhere.
    fn may_place(&self, row: &PlacementChange) -> bool {
        let holds_lease = self
            .members
            .get(&row.member)
            .is_some_and(|member| member.lease.is_held());
        let single = self.is_single(&row.workload);
        let clean = !self.owes_another(&row.workload, &row.member);
        holds_lease
            && clean
            && self.may_start_in(row)
            && self.follows_lineage(row)
            && (!single || row.surge.is_none())
            && (!single || self.may_run_elsewhere(&row.workload, &row.member).is_none())
    }

    /// The rules and the quota bind only the start in a member.
    fn may_start_in(&self, row: &PlacementChange) -> bool {
        let is_barred = self.members.get(&row.member).is_some_and(|member| {
            member.owner != row.workload.owner && member.trust.attested.valid.is_barred
        });
        self.placements.get(&row.workload, &row.member).is_some()
            || !is_barred && self.quota_objection(&row.workload, 1).is_none()
    }

    pub(super) fn is_single(&self, workload: &WorkloadKey) -> bool {
        let row = self.workloads.get(workload);
        row.is_some_and(|row| row.spec.placement.mode == Mode::Single)
    }

    /// Whether `member` still has to remove an earlier workload of this name.
    #[must_use]
    pub fn owes_another(&self, workload: &WorkloadKey, member: &MemberName) -> bool {
        let pending = self.removals.get(workload, member);
        let row = self.workloads.get(workload);
        pending
            .zip(row)
            .is_some_and(|(pending, row)| pending.born != row.born)
    }

    /// The member on which another copy than that placed on `member` may run: it is placed there,
    /// or not certain to have stopped there.
    #[must_use]
    pub fn may_run_elsewhere(
        &self,
        workload: &WorkloadKey,
        member: &MemberName,
    ) -> Option<&MemberName> {
        let mut placed = self.placements.of(workload).map(|(host, _)| host);
        let placed = placed.find(|host| *host != member);
        placed
            .or_else(|| self.tenure_against(workload, member))
            .or_else(|| {
                self.removals.of(workload).find_map(|(host, _)| {
                    if self.runs_until_removed(workload, host) {
                        return Some(host);
                    }
                    let idle = self.removals.get(workload, host).is_some_and(|it| it.idle);
                    let stopped = self.has_stopped(workload, host)
                        || self.is_sealed_off(workload, host, member)
                        || is_on(Mutation::WaitForStop);
                    (host != member && !stopped && !idle).then_some(host)
                })
            })
    }

    /// Whether `host` has still to remove copies of this workload that the end of its lease does
    /// not stop: they were placed there when it was no `Single`.
    #[must_use]
    pub fn runs_until_removed(&self, workload: &WorkloadKey, host: &MemberName) -> bool {
        let pending = self.removals.get(workload, host);
        let born = self.workloads.get(workload).map(|row| row.born);
        // The copies of another workload that had this name are no second copy of this one.
        pending.is_some_and(|it| !it.stops && !it.idle && Some(it.born) == born)
    }

    /// The silent members that a surge covers.
    #[must_use]
    pub fn covered(&self) -> BTreeSet<&MemberName> {
        let rows = self.placements.iter().flat_map(|(_, rows)| rows.values());
        let surges = rows.filter_map(|row| row.surge.as_ref());
        surges.flat_map(|surge| &surge.covers).collect()
    }

    /// Takes every copy away, because there will be one only: a host that does not hear of it keeps
    /// running them.
    pub(super) fn take_all_away(&mut self, index: u64, workload: &WorkloadKey) {
        for (host, _) in self.hosts(workload) {
            self.take_away(index, workload, host.clone());
            if let Some(removal) = self.removals.get(workload, &host).copied() {
                let moves = self.level >= Level::MOVES;
                let removal = Removal { moves, ..removal };
                self.removals.insert(workload.clone(), host, removal);
            }
        }
    }

    /// The longest grace period, in seconds, among the `Single` workloads that this member hosts or
    /// still removes. It must stop them when its lease ends.
    #[must_use]
    pub fn longest_grace_in(&self, member: &MemberName) -> u32 {
        let workloads = self.placements.at(member).chain(self.removals.at(member));
        // A workload that was a `Single` when it was taken away stops like a `Single`, whatever its
        // mode is now.
        let stops = |key: &WorkloadKey| {
            let removal = self.removals.get(key, member);
            self.is_single(key) || removal.is_some_and(|removal| removal.stops)
        };
        let rows = workloads.filter(|key| stops(key));
        let rows = rows.filter_map(|key| self.workloads.get(key));
        rows.map(|row| row.longest_grace).max().unwrap_or(0)
    }

    fn place(
        &mut self,
        index: u64,
        PlacementChange {
            workload,
            member,
            share,
            surge,
            reason,
            ..
        }: PlacementChange,
    ) {
        self.forget_grace_periods(&workload);
        // A new placement cancels the removal: the host keeps its objects and takes the new epoch.
        self.removals.remove(&workload, &member);
        self.prepared.remove(&workload, &member);
        if let Some(workload) = self.workloads.get_mut(&workload) {
            workload.avoided.remove(&member);
            workload.note_running(&member);
        }
        let row = Placement {
            share: share.unwrap_or_default(),
            surge,
            epoch: Epoch(index),
            reason: reason.bounded(),
        };
        self.placements.insert(workload, member, Arc::new(row));
    }

    /// Remembers the member of a row that takes a share away because it was refused there or not
    /// kept ready. A job that loses its host for another reason may return to the queues that it
    /// has left.
    fn avoid(&mut self, row: &PlacementChange) {
        let is_placed = self.placements.get(&row.workload, &row.member).is_some();
        let Some(workload) = self.workloads.get_mut(&row.workload) else {
            return;
        };
        if let Reason::MemberRefused { message, .. } | Reason::MemberUnready { message, .. } =
            row.reason.clone().bounded()
        {
            workload.avoided.insert(row.member.clone(), message);
        } else if is_placed && workload.spec.is_job() {
            workload
                .avoided
                .retain(|_, message| !older::report_names(message, Cause::Queued));
        }
    }

    fn take_away(&mut self, index: u64, workload: &WorkloadKey, member: MemberName) {
        let idle = self.prepared.remove(workload, &member).is_some();
        if self.placements.remove(workload, &member).is_none() && !idle {
            return;
        }
        self.note_former_copy(workload, &member);
        let volumes = self.workloads.get(workload).map(|row| row.spec.volumes);
        let keep = volumes.unwrap_or_default().on_move.into();
        self.require_removal(index, (member, idle), workload, keep);
    }

    /// The host is given with whether nothing of the workload can run there.
    pub(super) fn require_removal(
        &mut self,
        index: u64,
        (member, idle): (MemberName, bool),
        workload: &WorkloadKey,
        keep: Keep,
    ) {
        let lease = self.members.get(&member).map(|row| row.lease);
        if lease.is_none_or(|lease| lease.is_revoked() && lease.is_fenced()) {
            return;
        }
        if lease.is_some_and(|lease| !lease.is_held()) && is_on(Mutation::RequireRemoval) {
            return;
        }
        // The volumes of a host that returns after an outage may hold the newest data.
        let returns_later = lease.is_some_and(|lease| !lease.is_held());
        let keep = match keep {
            Keep::Nothing if returns_later => Keep::Volumes,
            keep => keep,
        };
        let idle = idle && !self.is_being_demoted(workload, &member);
        let removal = Removal {
            epoch: Epoch(index),
            born: self
                .workloads
                .get(workload)
                .map_or(Generation(0), |row| row.born),
            keep,
            stops: self.is_single(workload),
            deleted: self.level >= Level::DELETIONS
                && self.workloads.get(workload).is_some_and(|it| it.removed),
            idle,
            erases: false,
            moves: self.level >= Level::MOVES
                && self.is_single(workload)
                && self.workloads.get(workload).is_some_and(|it| !it.removed),
        };
        self.removals.insert(workload.clone(), member, removal);
    }

    pub(super) fn confirm_removal(
        &mut self,
        host: &MemberName,
        workload: &WorkloadKey,
        epoch: Epoch,
    ) -> Result<(), Rejection> {
        let pending = self.removals.get(workload, host);
        // The confirmation of an older removal is not about the objects placed since.
        if pending.is_some_and(|removal| removal.epoch == epoch) {
            self.removals.remove(workload, host);
            self.update_tenure(self.index, workload);
        }
        self.drop_if_removed(workload);
        Ok(())
    }

    /// Adds a removal for objects that a host has by a decision that this ledger lacks. Does
    /// nothing if the workload is placed or being removed there, or if it is unknown: then its
    /// owner may never have removed it.
    ///
    /// Only the host's word says that it ran the workload. So its removal is idle: it blocks no
    /// `Single`, and permits nothing. It keeps the claims, because nothing shows that their data
    /// has moved: they may have been retained at a deletion.
    pub(super) fn reclaim(
        &mut self,
        index: u64,
        host: MemberName,
        workload: &WorkloadKey,
    ) -> Result<(), Rejection> {
        let is_placed = self.placements.get(workload, &host).is_some();
        let is_prepared = self.prepared.get(workload, &host).is_some();
        let has_row = is_placed || is_prepared || self.removals.get(workload, &host).is_some();
        if let Some(row) = self.workloads.get(workload).filter(|_| !has_row) {
            let idle = self.distrusts_strays();
            let keep = if idle {
                Keep::Volumes
            } else {
                row.spec.volumes.on_move.into()
            };
            self.require_removal(index, (host, idle), workload, keep);
        }
        Ok(())
    }

    pub(super) fn distrusts_strays(&self) -> bool {
        self.level >= Level::SAFE_DATA && !is_on(Mutation::CheckStray)
    }

    /// A revoked member's pending removals no longer block the deletion of workloads, but for
    /// `Single` ones. All are dropped once it is fenced; until then a `Single` must still wait for
    /// them.
    pub(super) fn release_revoked(&mut self, member: &MemberName) {
        let Some(row) = self
            .members
            .get(member)
            .filter(|row| row.lease.is_revoked())
        else {
            return;
        };
        let pending: Vec<WorkloadKey> = if row.lease.is_fenced() {
            let pending = self.removals.remove_all_at(member);
            pending.into_iter().collect()
        } else {
            self.removals.at(member).cloned().collect()
        };
        for workload in &pending {
            self.drop_if_removed(workload);
        }
    }

    /// Drops the row of a removed workload once no removal is pending. A revoked host never
    /// confirms, so its removal keeps the row only until the workload's grace period has passed.
    pub(super) fn drop_if_removed(&mut self, workload: &WorkloadKey) {
        let removed = self.workloads.get(workload).is_some_and(|row| row.removed);
        let waits = self.level >= Level::REVOKED_STOP_FIRST;
        let pending = self.removals.of(workload).any(|(host, removal)| {
            let row = self.members.get(host);
            !row.is_some_and(|row| row.lease.is_revoked()) || waits && removal.may_run_single()
        });
        if removed && !pending {
            self.erase_clear_values(workload);
            self.workloads.remove(workload);
            self.history.remove(workload);
        }
    }
}

//! The copies that outlive the deletion of a workload with `spec.source` (docs/adr/0062).
//!
//! A deletion tells each other member to keep its claims and Secrets. The source releases these
//! copies if it still has the application. Otherwise each member leaves its removal unconfirmed for
//! a time, and so the row stays in the ledger with its sealed values.

use super::{Keep, Rejection, Removal, State, Workload};
use crate::{
    id::{Epoch, Generation, MemberName, WorkloadKey},
    level::Level,
};

impl Removal {
    /// Whether the host first keeps its claims and Secrets for a time, because the workload may go
    /// on after a restore. No earlier level sets both flags.
    #[must_use]
    pub fn keeps_copy(&self) -> bool {
        self.deleted && self.moves
    }
}

impl State {
    fn knows_kept_copies(&self, member: &MemberName) -> bool {
        let row = self.members.get(member);
        self.level >= Level::KEPT_COPIES
            && row.is_some_and(|row| row.level >= Level::KEPT_COPIES && !row.lease.is_revoked())
    }

    /// The members that keep a copy of a deleted workload.
    pub(super) fn keepers(&self, key: &WorkloadKey) -> Vec<MemberName> {
        let removals = self.removals.of(key);
        let kept =
            removals.filter(|(member, it)| it.keeps_copy() && self.knows_kept_copies(member));
        kept.map(|(member, _)| member.clone()).collect()
    }

    /// Marks the removals that the deletion at `index` has just made. An orphaned primary outside
    /// the source has the newest data for good.
    pub(super) fn keep_copies(&mut self, index: u64, key: &WorkloadKey) {
        let Some(row) = self.workloads.get(key) else {
            return;
        };
        let Some(source) = row.spec.source.as_ref().map(|source| &source.member) else {
            return;
        };
        let runs_elsewhere = row.lineage.as_ref().is_some_and(|it| it.source != *source);
        if runs_elsewhere || !self.knows_kept_copies(source) {
            return;
        }
        let kept: Vec<_> = self
            .removals
            .of(key)
            .filter(|(member, removal)| {
                *member != source
                    && removal.epoch == Epoch(index)
                    && removal.keep != Keep::Everything
                    && self.knows_kept_copies(member)
            })
            .map(|(member, removal)| (member.clone(), *removal))
            .collect();
        for (member, mut removal) in kept {
            removal.moves = true;
            self.removals.insert(key.clone(), member.clone(), removal);
            if let Some(row) = self.workloads.get_mut(key) {
                row.records.get_or_insert_default().keepers.insert(member);
            }
        }
    }

    /// Makes the kept copies ordinary removals. A release that is not about the source's pending
    /// removal changes nothing.
    pub(super) fn release_copies(&mut self, index: u64, key: &WorkloadKey, of_source: Epoch) {
        let row = self.workloads.get(key).filter(|row| row.removed);
        let source = row.and_then(|row| row.spec.source.as_ref());
        let pending = source.and_then(|source| self.removals.get(key, &source.member));
        if pending.is_none_or(|removal| removal.epoch != of_source) {
            return;
        }
        self.end_keeping(index, key);
    }

    fn end_keeping(&mut self, index: u64, key: &WorkloadKey) {
        for member in self.keepers(key) {
            if let Some(mut removal) = self.removals.get(key, &member).copied() {
                (removal.epoch, removal.moves) = (Epoch(index), false);
                self.forget_keeper(key, &member);
                self.removals.insert(key.clone(), member, removal);
            }
        }
    }

    pub(super) fn forget_keeper(&mut self, key: &WorkloadKey, member: &MemberName) {
        let row = self.workloads.get_mut(key);
        if let Some(records) = row.and_then(|row| row.records.as_mut()) {
            records.keepers.remove(member);
        }
    }

    pub(super) fn check_restore(&self, row: &Workload) -> Result<(), Rejection> {
        let Some(source) = row.spec.source.as_ref().map(|source| &source.member) else {
            return Err(Rejection::invalid("it has no `spec.source`"));
        };
        if !self.holds_lease(source) || !self.knows_kept_copies(source) {
            return Err(Rejection::invalid(format!(
                "its source {source} is lost, or its operator is too old for a restore"
            )));
        }
        Ok(())
    }

    /// Brings back a deleted workload that has a kept copy, with the keepers of its data as
    /// followers. It leaves a living workload as it is.
    pub(super) fn revive(&mut self, index: u64, key: &WorkloadKey) -> Result<(), Rejection> {
        let Some(mut row) = self.workloads.get(key).filter(|row| row.removed).cloned() else {
            return Ok(());
        };
        let keepers = self.keepers(key);
        self.check_restore(&row)?;
        let is_removing = |(member, _): (&MemberName, _)| row.spec.has_source_in(member);
        if keepers.is_empty() || self.removals.of(key).any(is_removing) {
            return Err(Rejection::invalid(
                "its deletion is still under way: try again when `kubectl hanse status` lists a kept copy",
            ));
        }
        // It is a new workload, so that no late deletion of its former object applies to it.
        (row.removed, row.generation, row.born) = (false, Generation(index), Generation(index));
        row.longest_grace = Workload::grace_after(None, &row.spec);
        row.records.get_or_insert_default().keepers.clear();
        if let Some(lineage) = &mut row.lineage {
            lineage.consents.adopt = None;
            lineage.consents.choice = None;
            // The older copy of an earlier rewind went with the source's store.
            lineage.consents.rewind = None;
            lineage.diverged.retain(|member| keepers.contains(member));
        }
        self.check_quota(key, None, &row)?;
        if row.lineage.is_some() {
            for member in keepers {
                self.removals.remove(key, &member);
                self.prepared.insert(key.clone(), member, Epoch(index));
            }
        } else {
            // The row has the Secrets, and a standby would start the application before its source
            // does.
            self.end_keeping(index, key);
        }
        self.trust.tombstones.remove(key);
        self.former_sources.remove(key);
        self.workloads.insert(key.clone(), row);
        self.follow_workload(index, key);
        Ok(())
    }
}

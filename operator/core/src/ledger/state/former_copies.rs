//! The copies of data that a move or a deletion leaves behind.

use super::{Keep, Rejection, Removal, State, Workload};
use crate::{
    data::Lineage,
    id::{Epoch, Generation, MemberName, WorkloadKey},
    level::Level,
};

/// The former copies that one workload remembers.
const MAX_FORMER_COPIES: usize = 32;

/// The erasures that one owner has open in one member.
const MAX_ERASURES: usize = 16;

impl State {
    pub(super) fn note_former_copy(&mut self, key: &WorkloadKey, member: &MemberName) {
        let has_room = self
            .lineage(key)
            .is_some_and(|lineage| lineage.former.len() < MAX_FORMER_COPIES);
        if self.level >= Level::FORMER_COPIES
            && has_room
            && let Some(lineage) = self.lineage_mut(key)
        {
            lineage.former.insert(member.clone());
        }
    }

    /// Records in `next` how the source of `last` has left.
    pub(super) fn remember_departure(&self, key: &WorkloadKey, last: &Lineage, next: &mut Lineage) {
        if self.level < Level::FORMER_COPIES {
            return;
        }
        let is_lost = !self.holds_lease(&last.source);
        next.former.clone_from(&last.former);
        next.replaced_ms.clone_from(&last.replaced_ms);
        if is_lost {
            next.replaced_ms.insert(last.source.clone(), self.time_ms);
        }
        next.replaced_ms
            .retain(|member, _| *member != next.source && self.prepared.get(key, member).is_some());
        let is_origin = |member| {
            self.workloads
                .get(key)
                .is_some_and(|row| row.spec.has_source_in(member))
        };
        let is_wished = !is_lost && self.choice(key).is_some_and(|choice| !choice.accepts_loss);
        next.is_displaced = (last.is_displaced || is_origin(&last.source))
            && !is_origin(&next.source)
            && !is_wished;
    }

    /// Between two primaries, no member has an application that could stay. A job may wait there
    /// for any time.
    pub(super) fn check_no_handover(&self, key: &WorkloadKey) -> Result<(), Rejection> {
        let hands_over = self.lineage(key).is_some_and(|lineage| {
            self.holds_lease(&lineage.source) && self.prepared.get(key, &lineage.source).is_some()
        });
        if hands_over
            && self.level >= Level::FORMER_COPIES
            && self
                .workloads
                .get(key)
                .is_some_and(|row| !row.spec.is_job())
        {
            return Err(Rejection::invalid(
                "its primary is moving: the deletion waits until a member runs it",
            ));
        }
        Ok(())
    }

    /// Only the primary of an orphaned workload is an application. A follower would copy from
    /// nowhere, and a diverged database would start.
    pub(super) fn keep_at_deletion(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
        asked: Keep,
    ) -> Keep {
        let is_copy = self.workloads.get(key).is_some_and(|row| {
            row.lineage
                .as_ref()
                .is_some_and(|lineage| lineage.source != *member)
                && !row.spec.has_source_in(member)
        });
        match asked {
            Keep::Everything if is_copy && self.level >= Level::FORMER_COPIES => Keep::Volumes,
            keep => keep,
        }
    }

    pub(super) fn erase_copy(
        &mut self,
        index: u64,
        key: WorkloadKey,
        member: MemberName,
    ) -> Result<(), Rejection> {
        if let Some(objection) = self.objection_to_erasure(&key, &member) {
            return Err(Rejection::invalid(objection));
        }
        self.forget_source_in(&key, &member);
        self.forget_keeper(&key, &member);
        let removal = Removal {
            epoch: Epoch(index),
            born: Generation(0),
            keep: Keep::Nothing,
            stops: false,
            idle: true,
            moves: false,
            deleted: true,
            erases: true,
        };
        self.removals.insert(key, member, removal);
        Ok(())
    }

    /// The claims in the last primary or in the source belong to an application that runs on
    /// without Hanse.
    fn may_erase_own_copy(&self, key: &WorkloadKey, member: &MemberName) -> bool {
        let is_source = |row: &Workload| row.spec.has_source_in(member);
        let row = self.members.get(member);
        self.level >= Level::KEPT_COPIES
            && row.is_some_and(|row| row.level >= Level::KEPT_COPIES)
            && !self.workloads.get(key).is_some_and(is_source)
            && !self
                .former_sources
                .get(key)
                .is_some_and(|former| former.names(member))
    }

    fn objection_to_erasure(&self, key: &WorkloadKey, member: &MemberName) -> Option<String> {
        let Some(row) = self
            .members
            .get(member)
            .filter(|row| row.lease.is_held() && !row.is_witness())
        else {
            return Some(format!(
                "{member} is lost or is no cluster of the federation: see `kubectl hanse members`"
            ));
        };
        let open = self
            .removals
            .at(member)
            .filter(|other| other.owner == key.owner && !self.workloads.contains_key(*other));
        let pending = self.removals.get(key, member);
        let is_busy = pending.map_or_else(|| open.count() >= MAX_ERASURES, |it| !it.keeps_copy());
        Some(
            if self
                .workloads
                .get(key)
                .is_some_and(|workload| !workload.removed)
            {
                "the workload exists, and may need that copy: delete the workload first".to_owned()
            } else if row.owner == key.owner && !self.may_erase_own_copy(key, member) {
                format!("{member} is your own cluster: delete the claims there with kubectl")
            } else if row.level < Level::FORMER_COPIES {
                format!("the operator of {member} cannot erase a copy: its owner has to upgrade it")
            } else if is_busy {
                format!("{member} is still removing objects: try again")
            } else {
                return None;
            },
        )
    }
}

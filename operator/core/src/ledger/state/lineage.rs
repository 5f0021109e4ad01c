//! The rules for workloads with `spec.data`: a member with writes that no other member has keeps
//! its objects, as a standby.

use super::{Keep, Removal, State, Workload, outages::DataLoss};
use crate::{
    command::PlacementChange,
    data::{Lineage, Rewind, Role},
    id::{Epoch, MemberName, WorkloadKey},
    level::Level,
    reason::Reason,
};

impl State {
    /// Where the data of a workload is; `None` without `spec.data`, and before its first placement.
    #[must_use]
    pub fn lineage(&self, workload: &WorkloadKey) -> Option<&Lineage> {
        let row = self.workloads.get(workload).filter(|it| !it.removed)?;
        row.lineage.as_ref()
    }

    pub(super) fn lineage_mut(&mut self, workload: &WorkloadKey) -> Option<&mut Lineage> {
        self.workloads.get_mut(workload)?.lineage.as_mut()
    }

    pub(crate) fn has_data(&self, workload: &WorkloadKey) -> bool {
        let row = self.workloads.get(workload);
        row.is_some_and(|row| row.spec.data.is_some())
    }

    /// The role of a host or standby of a workload with `spec.data`.
    pub(crate) fn role(&self, workload: &WorkloadKey, member: &MemberName) -> Option<Role> {
        self.workloads.get(workload)?.spec.data.as_ref()?;
        Some(match self.lineage(workload) {
            _ if self.placements.get(workload, member).is_some() => Role::Primary,
            Some(lineage) if lineage.source == *member && !self.is_given_up(workload) => {
                Role::Source
            }
            Some(lineage) if lineage.has_own_writes(member) => Role::Diverged,
            Some(_) | None => Role::Follower {
                handover: self.handover(workload),
            },
        })
    }

    /// The epoch at which the source was demoted, once it has confirmed that it takes no more
    /// writes.
    pub(crate) fn handover(&self, workload: &WorkloadKey) -> Option<Epoch> {
        let source = &self.lineage(workload)?.source;
        let is_confirmed = self.removals.get(workload, source).is_none();
        let demoted = self.prepared.get(workload, source);
        demoted
            .copied()
            .filter(|_| is_confirmed && !self.is_given_up(workload))
    }

    /// The former primary of a handover, until it has confirmed that it takes no more writes. A
    /// primary that was lost before its demotion serves nobody.
    pub(crate) fn stopping_primary(&self, workload: &WorkloadKey) -> Option<&MemberName> {
        let source = &self.lineage(workload)?.source;
        let removal = self.removals.get(workload, source)?;
        let lease = self.members.get(source)?.lease;
        let is_stopping = self.level >= Level::PREPARED_MOVES
            && self.role(workload, source) == Some(Role::Source)
            && lease.is_held()
            && lease.epoch() < removal.epoch;
        is_stopping.then_some(source)
    }

    /// The follower that creates the application's pods before it is placed.
    pub(crate) fn taker(&self, workload: &WorkloadKey) -> Option<&MemberName> {
        let taker = self.lineage(workload)?.consents.taker.as_ref()?;
        self.follows(workload, taker).then_some(taker)
    }

    fn follows(&self, workload: &WorkloadKey, member: &MemberName) -> bool {
        self.prepared.get(workload, member).is_some()
            && matches!(self.role(workload, member), Some(Role::Follower { .. }))
    }

    /// Whether the row gives a standby the share whose pods it has to create early.
    pub(super) fn is_about_taker(&self, row: &PlacementChange) -> bool {
        self.level >= Level::PREPARED_MOVES && row.prepared && row.share.is_some()
    }

    /// Makes the follower of `row` the taker. An empty share leaves the workload without a taker.
    pub(super) fn name_taker(&mut self, row: PlacementChange) {
        let has_pods = row.share.is_some_and(|share| share.total() > 0);
        let is_named = has_pods && self.follows(&row.workload, &row.member);
        if let Some(lineage) = self.lineage_mut(&row.workload) {
            lineage.consents.taker = is_named.then_some(row.member);
        }
    }

    /// Whether `member` is a standby that may still take writes.
    pub(super) fn is_being_demoted(&self, workload: &WorkloadKey, member: &MemberName) -> bool {
        let lineage = self
            .workloads
            .get(workload)
            .and_then(|it| it.lineage.as_ref());
        lineage.is_some_and(|it| it.source == *member)
            && self.removals.get(workload, member).is_some()
    }

    /// Whether no plan may remove the standby in `member`: it has writes of its own, or the primary
    /// is down. A revoked member never serves its data again.
    pub(crate) fn keeps_data_in(&self, workload: &WorkloadKey, member: &MemberName) -> bool {
        let lineage = self.lineage(workload);
        let may_be_last = self.level >= Level::SAFE_DATA && !self.is_primary_up(workload);
        lineage.is_some_and(|lineage| may_be_last || lineage.has_own_writes(member))
            && self.prepared.get(workload, member).is_some()
            && self
                .members
                .get(member)
                .is_some_and(|it| !it.lease.is_revoked())
    }

    /// Whether the row places a workload on its source, on a follower after a handover, or admits a
    /// loss.
    pub(super) fn follows_lineage(&self, row: &PlacementChange) -> bool {
        let (workload, member) = (&row.workload, &row.member);
        let Some(lineage) = self.lineage(workload) else {
            return true;
        };
        let source = self.members.get(&lineage.source);
        if lineage.source == *member {
            return true;
        }
        if let Some(is_admitted) = self.quorum_admits(row) {
            return is_admitted;
        }
        match row.reason {
            Reason::DataLost { .. } => {
                source.is_none_or(|it| !it.lease.is_held())
                    || self.prepared.get(workload, &lineage.source).is_none()
                    || self.is_given_up(workload)
            }
            _ => {
                self.handover(workload).is_some()
                    && self.prepared.get(workload, member).is_some()
                    && !lineage.diverged.contains(member)
            }
        }
    }

    /// Makes a primary whose placement was just taken away a standby. It confirms the removal once
    /// it takes no more writes. A primary that cannot hand over, and whose loss was accepted,
    /// removes its objects instead. Both keep their claims.
    pub(super) fn demote(&mut self, index: u64, row: &PlacementChange) {
        let (workload, member, time_ms) = (&row.workload, &row.member, self.time_ms);
        if self.lineage(workload).is_none() {
            return;
        }
        let holds_lease = self.holds_lease(member);
        if let Some(lineage) = self.lineage_mut(workload) {
            lineage.demoted_ms = Some(time_ms);
            // A choice that has expired must not turn this move into a loss.
            let choice = &mut lineage.consents.choice;
            choice.take_if(|choice| holds_lease && choice.until_ms < time_ms);
        }
        let Some(removal) = self.removals.get(workload, member).copied() else {
            return;
        };
        let removal = Removal {
            keep: Keep::Volumes,
            ..removal
        };
        self.removals
            .insert(workload.clone(), member.clone(), removal);
        if !matches!(row.reason, Reason::DataLost { .. }) {
            self.prepared
                .insert(workload.clone(), member.clone(), Epoch(index));
        }
    }

    /// Makes the member of `row` the source.
    pub(super) fn promote(&mut self, index: u64, row: &PlacementChange) {
        let key = &row.workload;
        let Some(Workload { spec, lineage, .. }) = self.workloads.get(key) else {
            return;
        };
        let is_primary = self.placements.get(key, &row.member).is_some();
        if spec.data.is_none() || is_primary {
            return;
        }
        let mut next = Lineage::new(row.member.clone(), Epoch(index));
        // A member that the owner has named must have data. Without a name, the owner has given up
        // every write.
        let is_named = self
            .choice(key)
            .is_some_and(|choice| choice.member.is_some());
        let starts_anew =
            !is_named && matches!(row.reason, Reason::DataLost { after_ms: None, .. });
        next.consents.adopt = match lineage {
            Some(last) if last.source == row.member => last.consents.adopt,
            Some(_) if !starts_anew => None,
            Some(_) | None => self.adoption(index),
        };
        next.consents.rewind = self.rewind_under(index, row);
        next.quorum = self.quorum_under(index, key, &row.member, &row.reason);
        if let Some(last) = lineage.clone() {
            self.remember_departure(key, &last, &mut next);
            next.diverged = last.diverged;
            next.completed_ms = last.completed_ms;
            // A lost source may have writes that it never acknowledged.
            if last.quorum.is_some_and(|quorum| quorum.is_sealed) {
                next.diverged.insert(last.source.clone());
            }
            if let Reason::DataLost { after_ms, .. } = row.reason {
                next.diverged.insert(last.source.clone());
                let workload = key.clone();
                self.note_data_loss(&last.source, DataLoss { workload, after_ms });
            }
            // Its role changes, and a host applies objects again only for a new epoch.
            if self.prepared.get(key, &last.source).is_some() {
                self.prepared.insert(key.clone(), last.source, Epoch(index));
            }
        }
        next.diverged
            .retain(|it| *it != row.member && self.prepared.get(key, it).is_some());
        if next
            .consents
            .rewind
            .is_some_and(|order| order.epoch == next.epoch)
        {
            self.follow_rewind(key, &mut next);
        }
        if let Some(workload) = self.workloads.get_mut(key) {
            // A job whose result is not in the promoted copy resumes from that copy.
            if let Reason::DataLost { after_ms, .. } = row.reason {
                for (id, _) in next
                    .completed_ms
                    .extract_if(.., |_, time_ms| after_ms < Some(*time_ms))
                {
                    workload.completed.remove(&id);
                }
            }
            workload.lineage = Some(next);
        }
    }

    /// Lets the other followers replace their files, which may be newer than the position of the
    /// rewound member, after they have saved them.
    fn follow_rewind(&self, key: &WorkloadKey, next: &mut Lineage) {
        for (name, _) in self.prepared.of(key) {
            if !next.has_own_writes(name) {
                next.consents.discard.insert(name.clone(), next.epoch);
                next.consents.save.insert(name.clone());
            }
        }
    }

    /// The older copy that the member of `row` starts with. An order stays while its member is the
    /// source, because it may be unused.
    fn rewind_under(&self, index: u64, row: &PlacementChange) -> Option<Rewind> {
        let lineage = self.lineage(&row.workload)?;
        let choice = self.choice(&row.workload);
        let choice = choice.filter(|choice| choice.member.as_ref() == Some(&row.member));
        match choice.and_then(|choice| choice.older) {
            Some(as_of) => Some(Rewind {
                epoch: Epoch(index),
                as_of,
            }),
            None => lineage
                .consents
                .rewind
                .filter(|_| lineage.source == row.member),
        }
    }

    /// Follows an edit that adds or removes `spec.data`, or asks for a resync. A workload that is
    /// created again starts where it left its data.
    pub(super) fn edit_lineage(&mut self, index: u64, key: &WorkloadKey) {
        let held = self
            .former_sources
            .get(key)
            .and_then(|former| former.held.clone());
        let former = self.take_former_lineage(index, key);
        let Some(Workload { spec, lineage, .. }) = self.workloads.get(key) else {
            return;
        };
        match (spec.data.clone(), lineage.clone()) {
            (None, None) => {}
            (Some(_), None) => {
                let primary = self.placements.of(key).next();
                let mut lineage = primary.map(|(host, row)| Lineage::new(host.clone(), row.epoch));
                // The data of a source exists before the first placement, unless an orphaned
                // primary has newer data.
                if let Some(source) = &spec.source
                    && (former.is_none() || held.as_ref() != Some(&source.member))
                {
                    lineage = Some(Lineage::new(source.member.clone(), Epoch(index)));
                }
                if let Some(lineage) = &mut lineage {
                    lineage.consents.adopt = self.adoption(index);
                }
                self.set_lineage(key, lineage.or(former));
            }
            (None, Some(last)) => {
                for member in last.diverged.iter().chain([&last.source]) {
                    if self.removals.get(key, member).is_some() {
                        self.prepared.remove(key, member);
                    }
                }
                self.set_lineage(key, None);
            }
            (Some(data), Some(lineage)) => {
                for (member, epoch) in data.resync {
                    if self.level >= Level::SAFE_DATA {
                        // An entry that is used up or unsafe does not fail the edit.
                        _ = self.resync_safely(index, key, member, epoch);
                    } else if member != lineage.source
                        && self.prepared.get(key, &member) == Some(&epoch)
                    {
                        self.resync(index, key, member);
                    }
                }
            }
        }
    }

    /// The consent of the entry at `index` to a start with any volumes, at a level that records it.
    fn adoption(&self, index: u64) -> Option<Epoch> {
        (self.level >= Level::SAFE_DATA).then_some(Epoch(index))
    }

    fn set_lineage(&mut self, key: &WorkloadKey, lineage: Option<Lineage>) {
        if let Some(workload) = self.workloads.get_mut(key) {
            workload.lineage = lineage;
        }
    }

    /// Has a standby delete its objects and claims. A later plan may make it a follower again.
    pub(super) fn resync(&mut self, index: u64, key: &WorkloadKey, member: MemberName) {
        self.prepared.remove(key, &member);
        if let Some(lineage) = self.lineage_mut(key) {
            lineage.diverged.remove(&member);
            lineage.consents.save.remove(&member);
        }
        self.require_removal(index, (member, true), key, Keep::Nothing);
    }

    /// The latest time at which a lost source can have taken a write that was not fenced, in
    /// milliseconds since 1970.
    pub(crate) fn source_lost_ms(&self, lineage: &Lineage) -> u64 {
        let lease = self.members.get(&lineage.source).map(|it| it.lease);
        let mut outages = self.outages.iter();
        let outage = outages.find(|it| {
            it.member == lineage.source && lease.is_some_and(|lease| lease.epoch().0 == it.index)
        });
        let times = [outage.map(|it| it.time_ms), lineage.demoted_ms];
        times.into_iter().flatten().min().unwrap_or(self.time_ms)
    }
}

//! `Single` workloads whose fences kill them at the end of the lease. Their successors do not wait
//! for the other workloads of a lost member.

use std::collections::BTreeSet;

use super::{Rejection, State, Workload};
use crate::{
    id::{Epoch, Generation, MemberName, WorkloadKey},
    source::Hold,
    workload::WorkloadSpec,
};

impl Workload {
    /// Whether a fence can stop each container in `host`. The pods of a source have none until it
    /// has confirmed them, which needs a hard stop.
    pub(crate) fn is_fenced_in(&self, host: &MemberName) -> bool {
        self.spec.has_fences()
            && (!self.spec.has_source_in(host) || self.stops_hard())
            && self.spec.unstoppable_warning().is_none()
    }

    /// Whether every version that a host may still run has a hard stop.
    pub(super) fn stops_hard(&self) -> bool {
        self.spec.stops_hard() && self.longest_grace == 0
    }

    /// The `longest_grace` after an edit to `spec`. An earlier version without a hard stop counts
    /// even if its pods have no grace period.
    pub(super) fn grace_after(earlier: Option<&Self>, spec: &WorkloadSpec) -> u32 {
        let before = earlier.map_or(0, |it| {
            let gets_hard_stop = spec.stops_hard() && !it.spec.stops_hard();
            it.longest_grace.max(gets_hard_stop.into())
        });
        before
            .max(spec.grace_seconds())
            .max(Self::grace_of_unfenced_pods(earlier, spec))
    }

    /// The pods in a source are older than the version that first names them, so they have no fence
    /// yet.
    fn grace_of_unfenced_pods(earlier: Option<&Self>, spec: &WorkloadSpec) -> u32 {
        let earlier = earlier.filter(|row| !row.removed);
        let is_known =
            |row: &Self| !row.has_data_in_source() || Hold::of(&row.spec) == Hold::of(spec);
        if spec.source.is_none() || !spec.stops_hard() || earlier.is_some_and(is_known) {
            return 0;
        }
        spec.grace_seconds_of_pods().max(1)
    }

    fn has_data_in_source(&self) -> bool {
        let lineage = self.lineage.as_ref();
        lineage.is_some_and(|lineage| self.spec.has_source_in(&lineage.source))
    }
}

impl State {
    pub(super) fn fence_hard_stops(
        &mut self,
        leases: &BTreeSet<(MemberName, Epoch)>,
    ) -> Result<(), Rejection> {
        for (name, epoch) in leases {
            if let Some(member) = self.members.get_mut(name)
                && !member.lease.is_held()
                && member.lease.epoch() == *epoch
            {
                member.hard_stopped = Some(*epoch);
            }
        }
        Ok(())
    }

    /// Whether a `Single` copy of `workload` in `host` has stopped for certain, without the host's
    /// confirmation.
    pub(crate) fn has_stopped(&self, workload: &WorkloadKey, host: &MemberName) -> bool {
        self.members.get(host).is_none_or(|member| {
            member.lease.is_fenced()
                || member.hard_stopped == Some(member.lease.epoch()) && self.stops_hard(workload)
        })
    }

    /// Whether `member` has, or has to remove, a workload with a hard stop.
    pub(crate) fn has_hard_stops(&self, member: &MemberName) -> bool {
        let mut workloads = self.placements.at(member).chain(self.removals.at(member));
        workloads.any(|key| self.stops_hard(key))
    }

    fn stops_hard(&self, workload: &WorkloadKey) -> bool {
        self.workloads
            .get(workload)
            .is_some_and(Workload::stops_hard)
    }

    /// Begins the hard stop of a source. A confirmation that is late, or by another member, changes
    /// nothing.
    pub(super) fn confirm_fences(
        &mut self,
        host: &MemberName,
        key: &WorkloadKey,
        generation: Generation,
    ) {
        let is_current = |row: &Workload| {
            row.generation == generation && row.spec.has_source_in(host) && row.spec.stops_hard()
        };
        if self.workloads.get(key).is_some_and(is_current)
            && self.placements.get(key, host).is_some()
            && self.holds_lease(host)
            && let Some(row) = self.workloads.get_mut(key)
        {
            row.longest_grace = 0;
        }
    }

    /// Forgets the grace periods of earlier versions of a workload with a hard stop, if no host has
    /// anything of it that could run.
    pub(super) fn forget_grace_periods(&mut self, workload: &WorkloadKey) {
        let may_run =
            self.placements.has(workload) || self.removals.of(workload).any(|(_, it)| !it.idle);
        // The pods of a source run before their first placement.
        let is_outdated = |row: &Workload| {
            row.spec.stops_hard()
                && row.longest_grace > 0
                && (!row.has_data_in_source() || self.handover(workload).is_some())
        };
        if !may_run
            && self.workloads.get(workload).is_some_and(is_outdated)
            && let Some(row) = self.workloads.get_mut(workload)
        {
            row.longest_grace = 0;
        }
    }
}

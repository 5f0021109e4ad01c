//! Standbys: members that have a workload's objects ready at zero replicas, so that a takeover
//! changes only a number.
//!
//! A standby does not count as a running copy, so a `Single` never waits for a standby to stop. A
//! member therefore becomes a standby only when no pod of the workload can run there.

use super::{Lease, State};
use crate::{
    command::PlacementChange,
    id::{Epoch, MemberName, WorkloadKey},
};

impl State {
    /// Has a member make the objects of a workload. Nothing happens where it may still run, or have
    /// something to remove.
    pub(super) fn prepare(&mut self, index: u64, row: PlacementChange) {
        let (workload, host) = (&row.workload, &row.member);
        let lease = self.members.get(host).map(|member| member.lease);
        let may_run = self.placements.get(workload, host).is_some()
            || self.removals.get(workload, host).is_some();
        if lease.is_some_and(Lease::is_held) && !may_run {
            // A primary gets followers once it is ready, and so has data.
            if let Some(lineage) = self.lineage_mut(workload) {
                lineage.consents.adopt = None;
            }
            self.prepared.insert(row.workload, row.member, Epoch(index));
        }
    }

    /// Every member that has objects of this workload by a decision, with whether it runs nothing.
    pub(super) fn hosts(&self, workload: &WorkloadKey) -> Vec<(MemberName, bool)> {
        let placed = self.placements.of(workload).map(|(host, _)| (host, false));
        let prepared = self.prepared.of(workload).map(|(host, _)| (host, true));
        let hosts = placed.chain(prepared);
        hosts.map(|(host, idle)| (host.clone(), idle)).collect()
    }
}

//! The differences between the placements and removals of two states.

use std::collections::BTreeSet;

use super::State;
use crate::{
    id::{MemberName, WorkloadKey},
    per_host::changed_keys,
};

impl State {
    /// The workloads whose placements or removals may differ from `before`. Costs only the
    /// difference.
    pub(crate) fn decided_since<'a>(&'a self, before: &'a Self) -> BTreeSet<&'a WorkloadKey> {
        let mut decided: BTreeSet<&WorkloadKey> = BTreeSet::new();
        decided.extend(changed_keys(&before.workloads, &self.workloads));
        decided.extend(self.placements.changed_since(&before.placements));
        decided.extend(self.prepared.changed_since(&before.prepared));
        decided.extend(self.removals.changed_since(&before.removals));
        decided
    }

    /// Whether `placement.owners` of `workload` allows the owner of `member`.
    pub(crate) fn is_allowed_host(&self, workload: &WorkloadKey, member: &MemberName) -> bool {
        let rows = self.workloads.get(workload).zip(self.members.get(member));
        rows.is_some_and(|(row, host)| {
            let owners = &row.spec.placement.owners;
            owners.allow(&workload.owner, &host.owner)
        })
    }

    /// The members that have something of a workload, or have to remove it.
    pub(crate) fn hosts_of(&self, workload: &WorkloadKey) -> impl Iterator<Item = &MemberName> {
        let placed = self.placements.of(workload).map(|(host, _)| host);
        let prepared = self.prepared.of(workload).map(|(host, _)| host);
        let removed = self.removals.of(workload).map(|(host, _)| host);
        placed.chain(prepared).chain(removed)
    }
}

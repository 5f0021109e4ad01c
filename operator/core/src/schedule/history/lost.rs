//! Members that are lost and may come back: a lost member keeps its share for the time
//! `failover.after`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{input::ObserverInput, observations::Observations};
use crate::{
    id::{MemberName, WorkloadKey},
    state::{Lease, Workload},
};

/// When each member was lost, on the leader's monotonic clock. Kept only while any workload waits
/// for lost members.
#[derive(Debug, Default)]
pub(crate) struct LostMembers {
    waiting: BTreeSet<WorkloadKey>,
    lost: BTreeMap<MemberName, Duration>,
}

impl LostMembers {
    /// Records whether a workload waits for lost members. An unlimited wait needs no clock.
    pub(crate) fn note(&mut self, input: &ObserverInput<'_>, key: &WorkloadKey) {
        let workload = input.state.workloads.get(key);
        let after = workload.and_then(|workload| workload.spec.moves_after());
        if after.is_some_and(|after| !after.is_zero()) {
            self.waiting.insert(key.clone());
        } else {
            self.waiting.remove(key);
        }
    }

    /// Adds the lost members that are still awaited.
    pub(crate) fn judge(&mut self, input: &ObserverInput<'_>, observations: &mut Observations) {
        if self.waiting.is_empty() {
            return self.lost.clear();
        }
        let members = input.state.members.iter();
        let lost = members.filter(|(_, member)| matches!(member.lease, Lease::Lost { .. }));
        let since = lost.map(|(name, _)| {
            let known = self.lost.get(name).copied();
            (name.clone(), known.unwrap_or(input.now))
        });
        self.lost = since.collect();
        if self.lost.is_empty() {
            return;
        }
        for key in &self.waiting {
            let after = |workload: &Workload| workload.spec.moves_after();
            let after = input.state.workloads.get(key).and_then(after);
            let waits = |name: &&MemberName| {
                let since = self.lost.get(*name);
                since.is_some_and(|since| Some(input.now.saturating_sub(*since)) < after)
            };
            let hosts = input.state.placements.of(key).map(|(name, _)| name);
            for name in hosts.filter(waits) {
                observations.of_mut(key).await_return(name);
            }
        }
    }
}

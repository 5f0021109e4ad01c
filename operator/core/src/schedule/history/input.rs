//! The observer's input at one moment.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use crate::{
    capacity::Capacities,
    id::{Epoch, MemberName, WorkloadKey},
    per_host::PerHost,
    report::{PlacementPhase, PlacementReport},
    state::{State, Workload},
};

/// A value for some rows.
pub(crate) type PerRow<T> = BTreeMap<WorkloadKey, BTreeMap<MemberName, T>>;

/// Each value of a table.
pub(crate) fn rows<T>(table: &PerRow<T>) -> impl Iterator<Item = (&WorkloadKey, &MemberName, &T)> {
    table.iter().flat_map(|(key, rows)| {
        let rows = rows.iter();
        rows.map(move |(member, value)| (key, member, value))
    })
}

/// The inputs at one moment.
#[derive(Debug, Clone, Copy)]
pub struct ObserverInput<'a> {
    /// On the monotonic clock of the leader.
    pub now: Duration,
    /// On its wall clock, in seconds since 1970.
    pub time: i64,
    /// The ledger's state.
    pub state: &'a State,
    /// How far hosts have come.
    pub reports: &'a PerHost<Arc<PlacementReport>>,
    /// Each member's free capacity and pending pods.
    pub capacities: &'a Capacities,
    /// The members whose reports are stale: they are silent, or their API servers are down.
    pub unsure: &'a BTreeSet<MemberName>,
}

impl<'a> ObserverInput<'a> {
    /// A member's report about its current placement.
    pub(crate) fn report(
        &self,
        key: &WorkloadKey,
        workload: &Workload,
        member: &MemberName,
    ) -> Option<&'a PlacementReport> {
        let row = self.state.placements.get(key, member)?;
        self.report_since(row.epoch, key, workload, member)
    }

    /// A member's refusal of its current placement or standby row.
    pub(crate) fn refusal(
        &self,
        key: &WorkloadKey,
        workload: &Workload,
        member: &MemberName,
    ) -> Option<&'a PlacementReport> {
        let placed = self.state.placements.get(key, member);
        let prepared = self.state.prepared.get(key, member);
        let epoch = placed.map(|row| row.epoch).or_else(|| prepared.copied())?;
        let report = self.report_since(epoch, key, workload, member);
        report.filter(|report| report.phase == PlacementPhase::Refused)
    }

    fn report_since(
        &self,
        epoch: Epoch,
        key: &WorkloadKey,
        workload: &Workload,
        member: &MemberName,
    ) -> Option<&'a PlacementReport> {
        let report = self.reports.get(key, member)?;
        report
            .is_about(epoch, workload.generation)
            .then_some(report)
    }

    /// Whether a member reports its current placement as ready.
    pub(crate) fn is_ready(
        &self,
        key: &WorkloadKey,
        workload: &Workload,
        member: &MemberName,
    ) -> bool {
        let report = self.report(key, workload, member);
        let report = report.filter(|_| !self.unsure.contains(member));
        report.is_some_and(|report| report.phase == PlacementPhase::Ready)
    }
}

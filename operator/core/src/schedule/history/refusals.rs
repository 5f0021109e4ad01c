//! Refusals: a share that its host cannot apply moves to a member that can.
//!
//! - A share leaves a member that has refused it without a break for `failover.unplaceableAfter`,
//!   if the move ends no needed pod: no pod of the share runs there, or another host is ready with
//!   the same generation. The row that removes the share has the reason `MemberRefused`.
//! - A standby (`failover.standby`) that refuses the objects is replaced by another member in the
//!   same way.
//! - That member is avoided (`Workload::avoided`, in the ledger) until the workload is edited or
//!   [`AVOIDED_FOR`] is over.
//! - A running share also stays if an override names its member: the other members do not get the
//!   mistake that the override may have.
//! - A job that waits in its host's Kueue leaves in the same way. It avoids that member only until
//!   it runs elsewhere.
//! - A share that no member takes stays where it is.

use std::{collections::BTreeMap, time::Duration};

use super::{
    input::{ObserverInput, PerRow, rows},
    observations::{AVOIDED_FOR, LeaveCause, Observations},
};
use crate::{
    cause::{Cause, older},
    id::{Generation, MemberName, WorkloadKey},
    report::PlacementReport,
    state::Workload,
};

/// When each refusal began, on the leader's monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    refused: PerRow<(Generation, Duration)>,
    avoided: PerRow<Duration>,
}

impl Refusals {
    /// Records the refusing and the avoided members of one workload.
    pub(crate) fn note(&mut self, input: &ObserverInput<'_>, key: &WorkloadKey) {
        let refused = self.refused.remove(key).unwrap_or_default();
        let avoided = self.avoided.remove(key).unwrap_or_default();
        let Some(workload) = input.state.workloads.get(key) else {
            return;
        };
        let reports = input.reports.of(key);
        // The gates judge a host that tests a revision.
        let reports = reports.filter(|(member, _)| {
            let is_queued = input
                .report(key, workload, member)
                .is_some_and(PlacementReport::is_queued);
            let refuses = input.refusal(key, workload, member).is_some();
            !workload.is_testing(member) && (refuses || is_queued && workload.spec.is_movable_job())
        });
        let since = |(member, _): (&MemberName, _)| {
            let known = refused.get(member);
            let known = known.filter(|(generation, _)| *generation == workload.generation);
            let since = known.map_or(input.now, |(_, since)| *since);
            (member.clone(), (workload.generation, since))
        };
        let refused: BTreeMap<_, _> = reports.map(since).collect();
        if !refused.is_empty() {
            self.refused.insert(key.clone(), refused);
        }
        let since = |member: &MemberName| {
            let since = avoided.get(member).copied().unwrap_or(input.now);
            (member.clone(), since)
        };
        let avoided: BTreeMap<_, _> = workload.avoided.keys().map(since).collect();
        if !avoided.is_empty() {
            self.avoided.insert(key.clone(), avoided);
        }
    }

    /// Adds the shares that must leave, and the members that are no longer avoided.
    pub(crate) fn judge(&self, input: &ObserverInput<'_>, observations: &mut Observations) {
        for (key, member, (_, since)) in rows(&self.refused) {
            let workload = input.state.workloads.get(key);
            let report = input.reports.get(key, member);
            let (Some(workload), Some(report)) = (workload, report) else {
                continue;
            };
            let patience = workload.spec.failover.unplaceable_after();
            let ends = input.now.saturating_sub(*since) >= patience;
            if ends && loses_nothing(input, key, workload, member, report) {
                let about = observations.of_mut(key);
                about.leave(member, &report.message, LeaveCause::Refused);
            }
        }
        for (key, member, since) in rows(&self.avoided) {
            if input.now.saturating_sub(*since) >= AVOIDED_FOR || has_left_queue(input, key, member)
            {
                observations.of_mut(key).forgive(member);
            }
        }
    }
}

/// Whether a job has left the queue of `member`, and runs elsewhere.
fn has_left_queue(input: &ObserverInput<'_>, key: &WorkloadKey, member: &MemberName) -> bool {
    input.state.workloads.get(key).is_some_and(|workload| {
        let mut hosts = input.state.placements.of(key);
        let message = workload.avoided.get(member);
        message.is_some_and(|message| older::report_names(message, Cause::Queued))
            && hosts.any(|(host, _)| input.is_ready(key, workload, host))
    })
}

/// Whether the share can leave without an outage. An edit that every host would refuse must not
/// remove the running generation. Neither must a mistake in an override for this host, which no
/// other host would report.
fn loses_nothing(
    input: &ObserverInput<'_>,
    key: &WorkloadKey,
    workload: &Workload,
    member: &MemberName,
    refused: &PlacementReport,
) -> bool {
    if !refused.runs || refused.is_queued() {
        return true;
    }
    let row = input.state.members.get(member);
    let label = |key: &str| row.and_then(|row| row.label(member, key));
    let mut others = input.reports.of(key).map(|(other, _)| other);
    !workload.spec.is_overridden(label) && others.any(|it| input.is_ready(key, workload, it))
}

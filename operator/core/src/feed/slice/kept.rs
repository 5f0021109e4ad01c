//! Reports and findings that a member keeps while a new leader does not know them yet.
//!
//! Reports and findings are a leader's soft state. A new leader starts without them, and so does a
//! leader to which a host attaches again. Both have them back within a moment, and nothing has
//! changed meanwhile, so the status does not change either.

use std::sync::Arc;

use super::{HostStanding, OwnedWorkload, Slice};
use crate::{id::Generation, schedule::Diagnosis};

impl Slice {
    /// Keeps from the previous slice the reports about unchanged placements, until their hosts
    /// report again or lose their leases, and the diagnoses, until there is a plan. Costs only the
    /// changes.
    #[must_use]
    pub fn keep_known(mut self, before: &Self) -> Self {
        let kept = self.changed_workloads(before).filter_map(|key| {
            let (was, is) = (before.workloads.get(key)?, self.workloads.get(key)?);
            Some((key.clone(), Arc::new(before.keep_of(was, is))))
        });
        let kept: Vec<_> = kept.collect();
        self.workloads.extend(kept);
        self
    }

    /// The row `is`, completed from `was`, the same workload's row in this slice.
    fn keep_of(&self, was: &OwnedWorkload, is: &OwnedWorkload) -> OwnedWorkload {
        let mut row = is.clone();
        if lacks_plan(is) && is.name_reports.is_empty() {
            row.name_reports.clone_from(&was.name_reports);
        }
        if lacks_plan(is) && !lacks_plan(was) {
            row.diagnosis = Diagnosis {
                // The numbers of findings are valid for one leader only.
                findings: 0,
                own: self.findings_of(was).cloned(),
                ..was.diagnosis.clone()
            };
        }
        for (member, host) in row.hosts.iter_mut() {
            let known = was.hosts.get(member);
            if let Some(known) = known.filter(|known| lacks_report(host, known)) {
                host.report.clone_from(&known.report);
            }
        }
        row
    }
}

fn lacks_plan(workload: &OwnedWorkload) -> bool {
    workload.diagnosis.generation == Generation(0)
}

/// Whether a host has not reported of the same placement of which it did before.
fn lacks_report(is: &HostStanding, was: &HostStanding) -> bool {
    let is_same = is.epoch == was.epoch && is.lease_held && was.lease_held;
    is_same && is.report.is_none()
}

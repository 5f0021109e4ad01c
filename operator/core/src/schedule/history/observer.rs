//! Runs the trackers over the workloads that changed, and collects their conclusions.
//!
//! ```text
//!  reports, rows ─ difference ─► Refusals, Unready, Returns, LostMembers, Headroom (since when), Timetables, Drills
//!                                                  └─► judge (by now) ─► Observations ─► planner
//! ```

use std::{collections::BTreeSet, sync::Arc};

use imbl::OrdMap;

use super::{
    drills::Drills, headroom::Headroom, input::ObserverInput, lost::LostMembers,
    observations::Observations, refusals::Refusals, returns::Returns, timetable::Timetables,
    unready::Unready,
};
use crate::{
    id::WorkloadKey,
    per_host::{PerHost, changed_keys},
    report::PlacementReport,
    state::{Placement, Workload},
};

/// Compares each input with the earlier inputs.
#[derive(Debug, Default)]
pub struct Observer {
    refusals: Refusals,
    unready: Unready,
    returns: Returns,
    awaited: LostMembers,
    headroom: Headroom,
    timetables: Timetables,
    drills: Drills,
    /// The last input, so that only changes are read.
    workloads: OrdMap<WorkloadKey, Workload>,
    placements: PerHost<Arc<Placement>>,
    reports: PerHost<Arc<PlacementReport>>,
}

impl Observer {
    /// Records the input of this moment. Returns the conclusions from all inputs so far.
    pub fn observe(&mut self, input: ObserverInput<'_>) -> Observations {
        let before = self.reports.clone();
        for key in self.take_over(&input) {
            self.refusals.note(&input, &key);
            self.unready.note(&input, &before, &key);
            self.returns.note(&input, &key);
            self.awaited.note(&input, &key);
            self.headroom.note(&input, &key);
            self.timetables.note(&input, &key);
            self.drills.note(&input, &key);
        }
        let mut observations = Observations::default();
        self.refusals.judge(&input, &mut observations);
        self.unready.judge(&input, &mut observations);
        self.returns.judge(&input, &mut observations);
        self.awaited.judge(&input, &mut observations);
        self.headroom.judge(&input, &mut observations);
        self.timetables.judge(&input, &mut observations);
        self.drills.judge(&input, &mut observations);
        observations
    }

    /// The workloads of which anything changed since the last time.
    fn take_over(&mut self, input: &ObserverInput<'_>) -> BTreeSet<WorkloadKey> {
        let ObserverInput { state, reports, .. } = input;
        let mut changed: BTreeSet<WorkloadKey> = BTreeSet::new();
        changed.extend(changed_keys(&self.workloads, &state.workloads).cloned());
        changed.extend(state.placements.changed_since(&self.placements).cloned());
        changed.extend(reports.changed_since(&self.reports).cloned());
        self.workloads.clone_from(&state.workloads);
        self.placements = state.placements.clone();
        self.reports.clone_from(reports);
        changed
    }
}

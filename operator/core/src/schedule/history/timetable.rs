//! The replicas that `placement.replicasAt` asks for, by the leader's wall clock.

use std::collections::BTreeMap;

use super::{input::ObserverInput, observations::Observations};
use crate::{
    id::{Generation, WorkloadKey},
    workload::Slot,
};

/// The workloads with a timetable, each with its current slot.
#[derive(Debug, Default)]
pub(crate) struct Timetables(BTreeMap<WorkloadKey, (Generation, Option<Slot>)>);

impl Timetables {
    /// Records whether a workload has a timetable.
    pub(crate) fn note(&mut self, input: &ObserverInput<'_>, key: &WorkloadKey) {
        let known = self.0.remove(key);
        let workload = input.state.workloads.get(key);
        if let Some(workload) = workload.filter(|it| !it.spec.placement.replicas_at.is_empty()) {
            let known = known.filter(|(generation, _)| *generation == workload.generation);
            let known = known.unwrap_or((workload.generation, None));
            self.0.insert(key.clone(), known);
        }
    }

    /// Adds the current replicas. Reads a timetable only if it is new, its slot has ended, or the
    /// clock was set back.
    pub(crate) fn judge(&mut self, input: &ObserverInput<'_>, observations: &mut Observations) {
        for (key, (_, known)) in &mut self.0 {
            let Some(workload) = input.state.workloads.get(key) else {
                continue;
            };
            let holds = known.filter(|slot| (slot.from..slot.until).contains(&input.time));
            let slot = holds.unwrap_or_else(|| workload.spec.slot_at(input.time));
            *known = Some(slot);
            if slot.replicas.is_some() {
                observations.of_mut(key).wanted = slot.replicas;
            }
        }
    }
}

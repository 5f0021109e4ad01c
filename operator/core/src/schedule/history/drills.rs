//! The phase of each drill, by the leader's wall clock. So a drill ends without its requester.

use std::collections::BTreeMap;

use super::{
    input::ObserverInput,
    observations::{DrillPhase, Observations},
};
use crate::{id::WorkloadKey, rollout::Drill};

/// The time after a drill in which its workload may move back, in seconds.
const RETURNS_WITHIN: i64 = 10 * 60;

/// The drills that are not over.
#[derive(Debug, Default)]
pub(crate) struct Drills(BTreeMap<WorkloadKey, Drill>);

impl Drills {
    /// Records the drill of one workload.
    pub(crate) fn note(&mut self, input: &ObserverInput<'_>, key: &WorkloadKey) {
        self.0.remove(key);
        let workload = input.state.workloads.get(key);
        if let Some(drill) = workload.and_then(|workload| workload.drill.as_deref())
            && !drill.ended
        {
            self.0.insert(key.clone(), drill.clone());
        }
    }

    /// Adds the phases.
    pub(crate) fn judge(&mut self, input: &ObserverInput<'_>, observations: &mut Observations) {
        self.0
            .retain(|_, drill| input.time < drill.until + RETURNS_WITHIN);
        for (key, Drill { member, until, .. }) in &self.0 {
            let about = observations.of_mut(key);
            if input.time < *until {
                about.drill = Some(DrillPhase::Away(member.clone()));
            } else {
                about.drill = Some(DrillPhase::Back(member.clone()));
                about.give_back(member);
            }
        }
    }
}

//! Answers for the CLI, computed on a copy of the state: `explain` a placement, show the progress
//! of a `drain`, and `simulate` a change.

use imbl::OrdMap;

use super::eligible::affinity;
use crate::{id::WorkloadKey, state::State};

pub(super) mod drain;
pub(super) mod explain;
pub(super) mod simulate;

/// The state with only this workload and the workloads that it has an affinity to.
fn alone(state: &State, key: &WorkloadKey) -> State {
    let workloads = affinity::leading(state, key).into_iter().filter_map(|key| {
        let workload = state.workloads.get(&key)?.clone();
        Some((key, workload))
    });
    State {
        workloads: workloads.collect::<OrdMap<_, _>>().into(),
        ..state.clone()
    }
}

//! This process's memory of each workload. A restart loses it, and the next round rebuilds it.
//!
//! [`record`] has the applied objects, [`exposure`] the targets of host names, [`copy`] the state
//! of the copy of the data, [`data_task`] the snapshots and saves of that data, [`front`] the steps
//! of a move, and [`revision`] the test of a revision.

pub(super) mod copy;
pub(super) mod data_task;
pub(super) mod exposure;
pub(super) mod front;
pub(super) mod record;
pub(super) mod revision;

use std::{collections::BTreeMap, sync::Arc};

use hanse_core::{
    health::Rules,
    id::{Digest, Generation, WorkloadKey},
    state::Removal,
};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use self::{
    copy::CopyState, data_task::Progress, exposure::TrafficState, record::Record,
    revision::Revision,
};
use super::build::verify::Verified;

/// Everything that this process remembers of one workload.
#[derive(Default)]
pub(super) struct WorkloadState {
    /// The objects that were applied last, so that an unchanged workload needs no API call.
    pub(super) record: Option<Record>,
    /// The author's compiled health rules, and the generation and the revision that they are from.
    rules: Option<((Generation, u32), Arc<Rules>)>,
    pub(super) revision: Option<Box<Revision>>,
    /// The time at which a round first found an unready object with pods.
    pub(super) unready_since: Option<Instant>,
    exposure: Option<Box<TrafficState>>,
    /// The state of this member's copy of the data, with one part for each data driver, in the
    /// order of the drivers.
    pub(super) copies: Vec<CopyState>,
    /// Whether the workload has another namespace here, and its pods depend on the original name.
    is_renamed: bool,
    data_task: Option<Box<Progress>>,
    pub(super) front: Option<Box<front::Front>>,
    pub(super) early: Option<Box<front::Early>>,
    pub(super) unschedulable: Option<Unschedulable>,
    pub(super) told: Option<SentOrders>,
    pub(super) missing: Option<Box<MissingPrerequisites>>,
    /// The namespace limits to which the workload's applied objects are fitted.
    pub(super) limits: Option<Box<hanse_core::limits::NamespaceLimits>>,
    /// The removal under way, which needs no further certificate.
    pub(super) certified_removal: Option<Removal>,
}

/// The state of an application whose pods cannot be scheduled: since when, and whether the mover is
/// off its node meanwhile.
#[derive(Clone, Copy)]
pub(super) struct Unschedulable {
    pub(super) since: Instant,
    pub(super) is_away: bool,
}

/// The hash of the orders that were last sent to the movers.
#[derive(Clone, Copy)]
pub(super) struct SentOrders {
    pub(super) orders: Digest,
    /// When to send the orders again.
    pub(super) again: Option<Instant>,
}

/// The result of the last search for the prerequisites of a version.
#[derive(Clone)]
pub(super) struct MissingPrerequisites {
    pub(super) generation: Generation,
    pub(super) searched: Instant,
    pub(super) lacks_storage: bool,
    /// Each missing object with its remedy.
    pub(super) words: Option<String>,
}

/// The states of all workloads, under one lock. A closure that gets a state must not call these
/// methods.
#[derive(Default)]
pub(super) struct Workloads {
    states: Mutex<BTreeMap<WorkloadKey, WorkloadState>>,
    /// Wakes the task that polls the copies.
    pub(super) copy_added: Notify,
}

impl Workloads {
    /// Passes the workload's state to `visit`. Returns `None` if the workload has no state.
    pub(super) fn with<T>(
        &self,
        key: &WorkloadKey,
        visit: impl FnOnce(&mut WorkloadState) -> Option<T>,
    ) -> Option<T> {
        self.states.lock().get_mut(key).and_then(visit)
    }

    /// Passes the workload's state to `change`, and creates the state first if necessary.
    pub(super) fn update<T>(
        &self,
        key: &WorkloadKey,
        change: impl FnOnce(&mut WorkloadState) -> T,
    ) -> T {
        change(self.states.lock().entry(key.clone()).or_default())
    }

    pub(super) fn for_each(&self, mut visit: impl FnMut(&WorkloadKey, &mut WorkloadState)) {
        for (key, state) in self.states.lock().iter_mut() {
            visit(key, state);
        }
    }

    pub(super) fn count(&self, counts: impl Fn(&WorkloadState) -> bool) -> usize {
        self.states
            .lock()
            .values()
            .filter(|state| counts(state))
            .count()
    }

    /// Drops the whole state of a workload that is removed, evicted, or gone from the slice.
    pub(super) fn forget(&self, key: &WorkloadKey) {
        self.states.lock().remove(key);
    }

    pub(super) fn record(&self, key: &WorkloadKey) -> Option<Record> {
        self.with(key, |state| state.record.clone())
    }

    /// Records the namespace that the workload has in this host.
    pub(super) fn learn_namespace(&self, verified: &Verified<'_>) {
        let is_renamed = verified.is_harmfully_renamed();
        self.update(verified.key(), |state| state.is_renamed = is_renamed);
        self.forget_copy_outside(verified.key(), &verified.consent().namespace);
    }

    pub(super) fn is_renamed(&self, key: &WorkloadKey) -> bool {
        self.with(key, |state| Some(state.is_renamed)) == Some(true)
    }

    /// Compiles the health rules of a verified placement, unless the rules of its generation and
    /// revision are compiled.
    pub(super) fn learn_rules(&self, verified: &Verified<'_>) {
        let key = verified.key();
        let version = (verified.placement().generation, verified.spec().revision());
        if self.with(key, |state| Some(state.rules.as_ref()?.0)) != Some(version) {
            let rules = Arc::new(Rules::of(&verified.spec().health_rules()));
            self.update(key, |state| state.rules = Some((version, rules)));
        }
    }

    /// The health rules that were compiled last for a workload.
    pub(super) fn rules(&self, key: &WorkloadKey) -> Arc<Rules> {
        self.with(key, |state| Some(state.rules.as_ref()?.1.clone()))
            .unwrap_or_default()
    }
}

//! The fences of this cluster's pods, as far as they have asked this operator.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use hanse_core::id::{Epoch, WorkloadKey};
use parking_lot::Mutex;
use tokio::time::Instant;

/// A fence asks once a second.
const SILENT_AFTER: Duration = Duration::from_secs(3);

#[derive(Default)]
pub struct Fences {
    /// The last question of a fence that can freeze its pod.
    asked: Mutex<BTreeMap<WorkloadKey, Instant>>,
    roll_calls: Mutex<BTreeMap<WorkloadKey, RollCall>>,
}

/// The wait until each fence of a workload has the extension of an epoch.
struct RollCall {
    epoch: Epoch,
    since: Instant,
    /// The fences that are waited for, each with whether it has that extension.
    fences: BTreeMap<String, bool>,
}

impl Fences {
    /// A fence of a workload that has a row in the slice has asked. It has the extension of
    /// `epoch`.
    pub fn note(&self, key: &WorkloadKey, fence: &str, epoch: Epoch) {
        self.asked.lock().insert(key.clone(), Instant::now());
        if let Some(call) = self.roll_calls.lock().get_mut(key)
            && let Some(has_heard) = call.fences.get_mut(fence)
        {
            *has_heard = epoch >= call.epoch;
        }
    }

    /// Whether a fence of the workload is at work, and freezes its pod when its pass ends.
    pub fn is_guarding(&self, key: &WorkloadKey) -> bool {
        self.asked
            .lock()
            .get(key)
            .is_some_and(|at| at.elapsed() < SILENT_AFTER)
    }

    /// Waits for `fences` from now on. Returns the age of the wait for `epoch`, and whether all
    /// these fences have its extension.
    pub fn call_roll(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
        fences: BTreeSet<String>,
    ) -> (Duration, bool) {
        let mut calls = self.roll_calls.lock();
        let (since, before) = match calls.remove(key).filter(|call| call.epoch == epoch) {
            Some(call) => (call.since, call.fences),
            None => (Instant::now(), BTreeMap::new()),
        };
        let with_answer = |fence| {
            let has_heard = before.get(&fence) == Some(&true);
            (fence, has_heard)
        };
        let fences: BTreeMap<_, _> = fences.into_iter().map(with_answer).collect();
        let is_complete = fences.values().all(|has_heard| *has_heard);
        calls.insert(
            key.clone(),
            RollCall {
                epoch,
                since,
                fences,
            },
        );
        (since.elapsed(), is_complete)
    }

    pub fn forget(&self, key: &WorkloadKey) {
        self.asked.lock().remove(key);
        self.roll_calls.lock().remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_roll_call_needs_each_running_fence_at_its_epoch() {
        let (fences, key) = (Fences::default(), "acme/shop/db".parse().unwrap());
        let call = |epoch, running: &[&str]| {
            fences
                .call_roll(
                    &key,
                    Epoch(epoch),
                    running.iter().map(ToString::to_string).collect(),
                )
                .1
        };
        assert!(!call(8, &["a", "b"]));
        fences.note(&key, "a", Epoch(8));
        fences.note(&key, "b", Epoch(7));
        assert!(!call(8, &["a", "b"]));
        assert!(call(8, &["a"]));
        assert!(!call(9, &["a"]));
    }
}

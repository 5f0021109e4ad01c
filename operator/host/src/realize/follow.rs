//! Queues workloads for a round when the slice, this cluster's terms or its lease change.

use std::{collections::BTreeMap, sync::Arc};

use hanse_core::{
    active::Role,
    id::WorkloadKey,
    slice::{AssignedPlacement, Slice},
};
use hanse_operator_member::cluster::work_queue::WorkQueue;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use super::{status::Reporter, stores::Stores};

/// The sources of the events, and the state that an event invalidates.
pub(super) struct Triggers<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) reporter: &'a Reporter<'a>,
}

impl Triggers<'_> {
    /// Waits until this process has a slice as the active operator, and has read this cluster's
    /// terms.
    pub(super) async fn first_inputs(&self) {
        // The senders live as long as this process, so the waits end only with a value.
        let mut standing = self.stores.uplink.standing();
        let _ = standing
            .wait_for(|standing| standing.told_as == Some(Role::Active))
            .await;
        let mut grants = self.stores.terms.grants.clone();
        let mut attributes = self.stores.terms.attributes.clone();
        let _ = grants.wait_for(Option::is_some).await;
        let _ = attributes.wait_for(Option::is_some).await;
    }

    /// Queues all guests at the start, when a policy changes, and when this member is revoked or
    /// attached again.
    pub(super) async fn follow_guests(&self, work_queue: &WorkQueue<WorkloadKey>) {
        let cluster = self.stores.cluster;
        let (terms, ledger) = (self.stores.terms, self.stores.ledger);
        let (mut hosting, mut standing) = (terms.hosting.clone(), self.stores.uplink.standing());
        loop {
            hosting.mark_unchanged();
            let revoked = standing.borrow().revoked;
            let mut keys: Vec<_> = self.stores.inventories.lock().keys().cloned().collect();
            keys.extend(ledger.placed());
            work_queue.mark_all(keys.into_iter().filter(|key| key.owner != cluster.owner));
            let is_open = tokio::select! {
                biased;
                changed = hosting.changed() => changed.is_ok(),
                changed = standing.wait_for(|standing| standing.revoked != revoked) => changed.is_ok(),
            };
            if !is_open {
                return;
            }
        }
    }

    /// Queues the workloads whose placement or removal is new in the slice.
    pub(super) async fn follow_slice(&self, work_queue: &WorkQueue<WorkloadKey>) {
        let mut slices = self.stores.uplink.slice();
        slices.mark_changed();
        let mut last: Option<Arc<Slice>> = None;
        while slices.changed().await.is_ok() {
            let Some(slice) = slices.borrow_and_update().clone() else {
                continue;
            };
            // The ledger forgets no member, so a longer list has new members.
            let before = last.as_ref().map_or(0, |last| last.members.len());
            if slice.members.len() > before {
                self.stores.authors.meet(&slice);
            }
            // Workloads that have vanished from the slice are queued too: their round drops their
            // report and deletes nothing.
            if let Some(last) = &last {
                work_queue.mark_all(slice.changed_here(last).cloned());
                let changed = slice.changed_here(last);
                work_queue.mark_first(changed.filter(|key| is_awaited(last, &slice, key)).cloned());
                self.reporter
                    .forget_departed(&slice, slice.changed_here(last));
            } else {
                let here = slice.placements.keys().chain(slice.removals.keys());
                work_queue.mark_first(here.cloned());
            }
            last = Some(slice);
        }
    }

    /// Queues all placements when the terms of this cluster change.
    pub(super) async fn follow_terms(&self, work_queue: &WorkQueue<WorkloadKey>) {
        let (terms, workloads) = (self.stores.terms, self.stores.workloads);
        let (mut grants, mut attributes) = (terms.grants.clone(), terms.attributes.clone());
        loop {
            let changed = tokio::select! {
                changed = grants.changed() => changed,
                changed = attributes.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
            workloads.for_each(|_, state| state.record = None);
            work_queue.mark_all(self.stores.ledger.placed());
        }
    }

    /// Queues the workloads whose Services the gateway stops reaching or reaches again, and the
    /// sources whose capture has a new result.
    pub(super) async fn follow_surroundings(&self, work_queue: &WorkQueue<WorkloadKey>) {
        tokio::join!(
            follow_keys(self.stores.cluster.unreachable.subscribe(), work_queue),
            follow_keys(self.stores.cluster.uncaptured.subscribe(), work_queue),
        );
    }

    /// Gives the workloads that stop with this member's lease an urgent round when the lease ends,
    /// and when it is held again.
    pub(super) async fn follow_lease(&self, work_queue: &WorkQueue<WorkloadKey>) {
        let mut standing = self.stores.uplink.standing();
        let mut held = false;
        loop {
            let ends = standing.borrow_and_update().lease_ends;
            let now_held = ends.is_some_and(|ends| ends > Instant::now());
            if now_held != held {
                held = now_held;
                let inventories = self.stores.inventories.lock();
                let singles = inventories
                    .iter()
                    .filter(|(_, inventory)| inventory.stops_with_lease());
                singles.for_each(|(key, _)| work_queue.mark_urgent(key.clone()));
            }
            let over = async {
                match ends.filter(|_| held) {
                    Some(ends) => sleep_until(ends).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = over => {}
                changed = standing.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Whether replicas wait for the change of this workload from `last` to `slice`. The successor of a
/// `Single` waits for its removal.
fn is_awaited(last: &Slice, slice: &Slice, key: &WorkloadKey) -> bool {
    let before = last.placements.get(key).map(Arc::as_ref);
    let placement = slice.placements.get(key);
    placement.is_some_and(|placement| is_new_work(before, placement))
        || slice.removals.get(key).is_some_and(|removal| removal.stops)
}

/// Whether a placement has changed in more than its epoch, or has a role for data. When a silent
/// member is lost, its surged replicas only get a new epoch, and their rounds must not overtake
/// those of replicas that are still missing. Data never surges, and the next primary may wait for
/// any round of a copy.
fn is_new_work(before: Option<&AssignedPlacement>, placement: &AssignedPlacement) -> bool {
    let renewed = before.map(|before| AssignedPlacement {
        epoch: placement.epoch,
        ..before.clone()
    });
    placement.role.is_some() || renewed.as_ref() != Some(placement)
}

/// Queues each workload whose entry in `notes` is added, changed or removed.
async fn follow_keys<T: Clone + PartialEq>(
    mut notes: watch::Receiver<BTreeMap<WorkloadKey, T>>,
    work_queue: &WorkQueue<WorkloadKey>,
) {
    let mut last = notes.borrow_and_update().clone();
    while notes.changed().await.is_ok() {
        let newest = notes.borrow_and_update().clone();
        let changed = last
            .keys()
            .chain(newest.keys())
            .filter(|key| last.get(key) != newest.get(key));
        work_queue.mark_all(changed.cloned());
        last = newest;
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::{data, id::Epoch};

    use super::*;

    #[test]
    fn a_new_epoch_alone_is_no_new_work() {
        let surged = AssignedPlacement::default();
        let kept = AssignedPlacement {
            epoch: Epoch(7),
            ..surged.clone()
        };
        let standby = AssignedPlacement {
            prepared: true,
            ..surged.clone()
        };
        assert!(is_new_work(None, &surged));
        assert!(!is_new_work(Some(&surged), &kept));
        assert!(is_new_work(Some(&standby), &kept));
    }

    #[test]
    fn the_demotion_of_an_unchanged_copy_goes_first() {
        let copy = AssignedPlacement {
            role: Some(data::Role::Diverged),
            ..AssignedPlacement::default()
        };
        assert!(is_new_work(Some(&copy), &copy));
    }
}

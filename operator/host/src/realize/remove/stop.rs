//! Stops `Single` workloads once this member's lease and their permits are over, because another
//! member may start them then. Also stops workloads with `failover.onDisconnect: Stop`.
//!
//! The [`Stopper`] needs the inventories and this cluster's API server, and nothing else: no slice,
//! no specification, no round. So nothing that is wrong with a workload, and no earlier call of a
//! round, blocks it, and a process that was started inside a partition stops the objects that an
//! earlier process left running. An object that runs again is stopped again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream};
use hanse_core::{
    fence::FROZEN_FOR,
    id::{Epoch, Generation, WorkloadKey},
    mutation::{Mutation, is_on},
    slice::AssignedPlacement,
    workload::{Stop, unstoppable_container, without_fence},
};
use hanse_operator_member::cluster::CallError;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::{info, warn};

use crate::realize::{
    objects::{
        Count,
        id::ObjectId,
        inventory::{Inventory, SourceObjects},
        stop::{Running, is_stopped},
    },
    source::Sources,
    step::StepState::Done,
    stores::Stores,
};

/// The retry interval for an object that could not be stopped, or runs again.
const AGAIN: Duration = Duration::from_millis(500);

/// The timeout for stopping one object, so that all objects are checked again soon.
const STOPS_WITHIN: Duration = Duration::from_secs(3);

/// The number of objects that are stopped concurrently: enough to hide the latency of an API
/// server.
const AT_ONCE: usize = 64;

/// How long a new process may try to attach to a voter before it stops a workload that has run
/// without operators. No pinned workload was replaced meanwhile unless a person asked for that, and
/// no source whose mover a follower reached.
const ATTACHES_WITHIN: Duration = Duration::from_secs(5);

pub(crate) struct Stopper<'a> {
    pub(crate) stores: &'a Stores<'a>,
    pub(in crate::realize) sources: &'a Sources<'a>,
    pub(crate) stops: Mutex<BTreeMap<WorkloadKey, Stopped>>,
    /// The last time at which this process had no slice yet.
    pub(crate) unattached_at: Mutex<Instant>,
}

/// A workload whose permit has ended.
pub(crate) struct Stopped {
    since: Instant,
    /// The placement that ran, if this process knew it.
    placement: Option<(Epoch, Generation)>,
    /// Each object that had replicas, with its API version and replica count.
    counts: Vec<(ObjectId, String, Count)>,
}

impl Stopper<'_> {
    /// Keeps the workloads that stop with the lease stopped while this member's lease is over. Runs
    /// until the future is dropped.
    pub(crate) async fn keep_stopped(&self) {
        // The objects that were stopped since the lease ended, and have not been seen to run since.
        let mut stopped = BTreeSet::new();
        let (mut failed, began) = (BTreeSet::new(), Instant::now());
        loop {
            if self.stores.ledger.holds_lease() {
                stopped.clear();
                failed.clear();
                self.lease_ends().await;
                continue;
            }
            if self.stores.ledger.slice().is_none() {
                *self.unattached_at.lock() = Instant::now();
            }
            let (due, next_look) = self.due(began);
            let running = self.running(&due, &stopped);
            let stopping = running.into_iter().map(|object| self.stop(object));
            let mut stopping = stream::iter(stopping).buffer_unordered(AT_ONCE);
            while let Some((id, result)) = stopping.next().await {
                match result {
                    Ok(()) => {
                        if stopped.insert(id.clone()) {
                            info!(object = %id, namespace = id.namespace, "workload stopped: this member's lease expired");
                        }
                    }
                    Err(error) => {
                        stopped.remove(&id);
                        if failed.insert(id.clone()) {
                            warn!(object = %id, namespace = id.namespace, %error, "cannot stop the workload after this member's lease expired; retrying");
                        }
                    }
                }
            }
            Box::pin(self.hold_sources(&due)).await;
            sleep_until(next_look).await;
        }
    }

    /// The workloads that must not run, and the time of the next check.
    fn due(&self, began: Instant) -> (Vec<WorkloadKey>, Instant) {
        let (mut due, mut wait) = (Vec::new(), AGAIN);
        let inventories = self.stores.inventories.lock();
        let mut stops = self.stops.lock();
        stops.retain(|key, _| inventories.contains_key(key));
        for (key, inventory) in inventories
            .iter()
            .filter(|(_, inventory)| inventory.stops_with_lease())
        {
            let left = self.stores.ledger.permit_left(key, inventory);
            if !left.is_zero() {
                wait = wait.min(left);
            } else if !self.may_attach_first(key, inventory, began) {
                let stopped = stops
                    .entry(key.clone())
                    .or_insert_with(|| self.record(key, inventory));
                if self.is_left_to_fences(key, inventory) {
                    stopped.since = Instant::now();
                }
                due.push(key.clone());
            }
        }
        (due, Instant::now() + wait)
    }

    fn may_attach_first(&self, key: &WorkloadKey, inventory: &Inventory, began: Instant) -> bool {
        let terms = inventory.permit.as_ref().and_then(|it| it.terms.as_ref());
        let Some((_, terms)) = terms else {
            return false;
        };
        let Some(patience) = terms.patience.limit() else {
            // An operator on another node cannot tell its start from a boot.
            return self.stores.ledger.slice().is_none() && began.elapsed() < ATTACHES_WITHIN;
        };
        let lease_ends = self.stores.uplink.standing().borrow().lease_ends;
        let was_overdue = lease_ends.is_none_or(|ends| ends + patience + ATTACHES_WITHIN < began);
        inventory.source.is_some()
            && was_overdue
            && began.elapsed() < ATTACHES_WITHIN
            && self.stores.ledger.still_hosts(key)
    }

    fn record(&self, key: &WorkloadKey, inventory: &Inventory) -> Stopped {
        let placement = self.stores.ledger.placement(key);
        let scaled = inventory
            .to_stop()
            .filter(|(_, _, how)| *how == Stop::Scale);
        let counts = scaled.filter_map(|(id, entry, _)| {
            let replicas =
                u32::try_from(entry.scale.of(&self.stores.live.get(id)?)?.as_u64()?).ok()?;
            let count = Count {
                path: entry.scale.clone(),
                replicas,
                is_partial: false,
            };
            (replicas > 0).then(|| (id.clone(), entry.version.clone(), count))
        });
        Stopped {
            since: Instant::now(),
            placement: placement
                .filter(|row| !row.prepared && row.epoch == inventory.epoch)
                .map(|row| (row.epoch, row.generation)),
            counts: counts.collect(),
        }
    }

    /// Starts a workload again that has kept its placement. A fault that did not keep it from
    /// running, such as a mover that cannot start, must not keep it stopped. If a call here fails,
    /// the round starts the workload.
    pub(crate) async fn undo(&self, key: &WorkloadKey, placement: &AssignedPlacement) {
        let ledger = self.stores.ledger;
        let Some(stopped) = ledger
            .holds_lease()
            .then(|| self.stops.lock().remove(key))
            .flatten()
        else {
            return;
        };
        let inventory = self.stores.inventories.get(key).unwrap_or_default();
        let is_same = stopped.placement == Some((placement.epoch, placement.generation))
            && ledger.still_hosts(key);
        if !is_same || inventory.permit.is_none() || inventory.stay.notice.is_some() {
            return;
        }
        for (id, version, count) in &stopped.counts {
            let live = self.stores.live.get(id);
            let is_stopped = live.is_some_and(|live| is_stopped(&live, Stop::Scale, &count.path));
            if is_stopped && ledger.holds_lease() {
                _ = self.stores.objects.scale(id, version, count).await;
            }
        }
        if let Some(observed) = inventory.source.filter(|observed| observed.runs) {
            _ = Box::pin(self.sources.resume(key, &observed)).await;
        }
    }

    async fn hold_sources(&self, due: &[WorkloadKey]) {
        let sources: Vec<_> = {
            let inventories = self.stores.inventories.lock();
            let sources = due.iter().filter_map(|key| {
                let inventory = inventories.get(key)?;
                Some((
                    key.clone(),
                    inventory.source.clone()?,
                    self.is_frozen(key, inventory),
                ))
            });
            sources.collect()
        };
        let hold = async |(key, observed, is_frozen): (WorkloadKey, Box<SourceObjects>, bool)| {
            let stop = async {
                if is_frozen && self.sources.has_only_fenced_pods(&key, &observed).await? {
                    return Ok(Done);
                }
                self.sources.stop(&key, &observed).await
            };
            if let Ok(Err(error)) = timeout(STOPS_WITHIN, stop).await {
                warn!(workload = %key, %error, "cannot hold the workload after this member's lease expired; retrying");
            }
        };
        join_all(sources.into_iter().map(hold)).await;
    }

    /// Waits until this member's lease may be over.
    async fn lease_ends(&self) {
        let mut standing = self.stores.uplink.standing();
        let ends = standing.borrow().lease_ends;
        if let Some(ends) = ends {
            // A suspend of the machine ends the lease early.
            let is_closed = timeout_at(
                ends,
                standing.wait_for(|standing| standing.lease_ends < Some(ends)),
            )
            .await
            .is_ok_and(|waited| waited.is_err());
            if is_closed {
                sleep_until(ends).await;
            }
        }
    }

    /// The objects that are not known to be stopped.
    fn running(&self, due: &[WorkloadKey], stopped: &BTreeSet<ObjectId>) -> Vec<Running> {
        let (inventories, mut running) = (self.stores.inventories.lock(), Vec::new());
        for (key, inventory) in due.iter().filter_map(|key| inventories.get_key_value(key)) {
            let is_frozen = self.is_frozen(key, inventory);
            let is_left = self.is_left_to_fences(key, inventory);
            for (id, entry, how) in inventory
                .to_stop()
                .filter(|_| !is_on(Mutation::StopSingles))
            {
                let runs = match self.stores.live.get(id) {
                    Some(live) if is_left && how != Stop::Scale && has_fenced_template(&live) => {
                        false
                    }
                    Some(live)
                        if is_frozen && how == Stop::Scale && has_only_current_pods(&live) =>
                    {
                        false
                    }
                    Some(live) => {
                        !is_stopped(&live, how, &entry.scale) && !self.stores.live.has_ended(id)
                    }
                    // The watch of a new process may not have the object yet.
                    None => !is_left && !self.stores.live.is_gone(id) && !stopped.contains(id),
                };
                running.extend(runs.then(|| Running::new(id, entry, how)));
            }
        }
        running
    }

    /// Whether the workload's fences stop its pods if need be, so that the pods can go on when the
    /// lease returns.
    fn is_frozen(&self, key: &WorkloadKey, inventory: &Inventory) -> bool {
        let is_recent = |stopped: &Stopped| stopped.since.elapsed() < FROZEN_FOR;
        self.is_left_to_fences(key, inventory)
            || has_fences(inventory)
                && self.stores.uplink.permits().fences.is_guarding(key)
                && self.stores.ledger.still_hosts(key)
                && self.stops.lock().get(key).is_some_and(is_recent)
    }

    /// Whether the fences may run on promises. A process without a slice gives no pass, so no fenced
    /// pod starts beside it, also after a boot. Just after its first slice, it may have heard neither
    /// of the fences nor of their promises.
    pub(crate) fn is_left_to_fences(&self, key: &WorkloadKey, inventory: &Inventory) -> bool {
        let (ledger, promised) = (self.stores.ledger, &self.stores.uplink.permits().promised);
        let is_new = self.unattached_at.lock().elapsed() < ATTACHES_WITHIN;
        let may_run = ledger.still_hosts(key) && (is_new || promised.runs_on_promises(key));
        has_fences(inventory) && (ledger.slice().is_none() || may_run)
    }

    async fn stop(&self, object: Running) -> (ObjectId, Result<(), CallError>) {
        let result = timeout(STOPS_WITHIN, self.stores.objects.stop(&object)).await;
        let late = || {
            let within = STOPS_WITHIN.as_secs();
            Err(CallError::Unavailable(format!(
                "timed out after {within} s"
            )))
        };
        (object.id, result.unwrap_or_else(|_| late()))
    }
}

/// Whether each pod has the object's template, and that template has a fence that stops all its
/// containers. A pod of an earlier template may have no fence.
fn has_only_current_pods(live: &Value) -> bool {
    let status = &live["status"];
    status["observedGeneration"] == live["metadata"]["generation"]
        && status["updatedReplicas"] == status["replicas"]
        && has_fenced_template(live)
}

fn has_fenced_template(live: &Value) -> bool {
    without_fence(live).is_some() && unstoppable_container(live).is_none()
}

fn has_fences(inventory: &Inventory) -> bool {
    let permit = inventory.permit.as_ref();
    permit.is_some_and(|permit| permit.fenced_in.is_some())
}

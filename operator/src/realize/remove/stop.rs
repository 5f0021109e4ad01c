//! Stops `Single` workloads while this member's lease is over, because another member may start them then, and others with
//! `failover.onDisconnect: Stop`.
//!
//! It needs the inventories and this cluster's API server, and nothing else: no slice, no specification, no round. So
//! nothing that is wrong with a workload, and no earlier call of a round, holds it up, and a process that was started
//! inside a partition stops the objects that an earlier process left running. An object that runs again is stopped again.

use std::{collections::BTreeSet, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use hanse_core::{
    id::WorkloadKey,
    mutation::{Mutation, is_on},
};
use tokio::time::{sleep, sleep_until, timeout, timeout_at};
use tracing::{info, warn};

use crate::{
    cluster::CallError,
    realize::{
        ledger::Ledger,
        objects::{
            Objects,
            id::ObjectId,
            inventories::Inventories,
            inventory::{Inventory, Observed},
            live::Live,
            stop::{Running, is_stopped},
        },
        source::Sources,
    },
};

/// How soon an object is stopped again that could not be stopped, or runs again.
const AGAIN: Duration = Duration::from_millis(500);

/// The longest that one object may take before all are looked at again.
const STOPS_WITHIN: Duration = Duration::from_secs(3);

/// Objects stopped at once: enough to hide the latency of an API server.
const AT_ONCE: usize = 64;

pub(crate) struct Stopper<'a> {
    pub(crate) ledger: Ledger<'a>,
    pub(crate) objects: &'a Objects,
    pub(crate) live: &'a Live,
    pub(in crate::realize) sources: &'a Sources<'a>,
    pub(crate) inventories: &'a Inventories<'a>,
}

impl Stopper<'_> {
    /// Keeps these workloads stopped while this member's lease is over. Runs until it is dropped.
    pub(crate) async fn keep_stopped(&self) {
        // The objects that were stopped since the lease ended, and have not been seen to run since.
        let mut stopped = BTreeSet::new();
        let mut failed = BTreeSet::new();
        loop {
            if self.ledger.holds_lease() {
                stopped.clear();
                failed.clear();
                self.lease_ends().await;
                continue;
            }
            let running = self.running(&stopped);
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
            Box::pin(self.hold_sources()).await;
            sleep(AGAIN).await;
        }
    }

    async fn hold_sources(&self) {
        let sources: Vec<_> = {
            let inventories = self.inventories.lock();
            let sources = inventories
                .iter()
                .filter_map(|(key, inventory)| Some((key.clone(), inventory.source.clone()?)));
            sources.collect()
        };
        let hold = async |(key, observed): (WorkloadKey, Box<Observed>)| {
            if let Ok(Err(error)) = timeout(STOPS_WITHIN, self.sources.stop(&key, &observed)).await
            {
                warn!(workload = %key, %error, "cannot hold the workload after this member's lease expired; retrying");
            }
        };
        join_all(sources.into_iter().map(hold)).await;
    }

    /// Waits until this member's lease may be over.
    async fn lease_ends(&self) {
        let mut standing = self.ledger.uplink.standing();
        let ends = standing.borrow().lease_ends;
        if let Some(ends) = ends {
            // A suspend of the machine ends it early.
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
    fn running(&self, stopped: &BTreeSet<ObjectId>) -> Vec<Running> {
        let inventories = self.inventories.lock();
        let objects = inventories.values().flat_map(Inventory::to_stop);
        let objects = objects.filter(|_| !is_on(Mutation::StopSingles));
        let running = objects.filter(|(id, entry, how)| match self.live.get(id) {
            Some(live) => !is_stopped(&live, *how, &entry.scale) && !self.live.has_ended(id),
            None => !self.live.is_gone(id) && !stopped.contains(*id),
        });
        running
            .map(|(id, entry, how)| Running::new(id, entry, how))
            .collect()
    }

    async fn stop(&self, object: Running) -> (ObjectId, Result<(), CallError>) {
        let result = timeout(STOPS_WITHIN, self.objects.stop(&object)).await;
        let late = || {
            let within = STOPS_WITHIN.as_secs();
            Err(CallError::Unavailable(format!(
                "timed out after {within} s"
            )))
        };
        (object.id, result.unwrap_or_else(|_| late()))
    }
}

//! Marks workloads for a round when the slice, this cluster's terms or its lease change.

use std::sync::Arc;

use futures::FutureExt as _;
use hanse_core::{active::Role, id::WorkloadKey, slice::Slice};
use parking_lot::Mutex;
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    autoscalers::Autoscalers,
    contest::Contests,
    copies::Copies,
    exposure::Exposures,
    host::Host,
    inventory::{self, Inventory},
    live::Live,
    metrics::RealizeMetrics,
    namespace::Namespaces,
    objects::Objects,
    pod_lists::PodLists,
    waits::Waits,
};
use crate::{
    authors::Authors,
    cluster::{
        Cluster,
        agenda::{Agenda, Next, backoff},
    },
    identity::KeptMembership,
    observe::Terms,
    seal::Circles,
    uplink::Uplink,
};

/// Workloads processed at once: enough to hide the latency of an API server, few enough to leave it capacity for its
/// other clients.
const ROUNDS: usize = 16;

/// Realizes until `stop`.
pub async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    terms: &Terms,
    membership: &KeptMembership,
    metrics: RealizeMetrics,
    stop: &CancellationToken,
) {
    let agenda: Agenda<WorkloadKey> = Agenda::new();
    let host = Host {
        cluster: cluster.clone(),
        uplink: uplink.clone(),
        terms: terms.clone(),
        circles: Circles::new(uplink.clone()),
        certified_removals: Mutex::default(),
        exposures: Exposures::default(),
        copies: Copies::default(),
        authors: Authors::new(membership.clone(), uplink.clone()),
        objects: Objects::new(cluster.client.clone()),
        live: Live::new(cluster.client.clone(), agenda.clone(), stop.clone()),
        waits: Waits::new(cluster.client.clone(), agenda.clone(), stop.clone()),
        namespaces: Namespaces::default(),
        agenda: agenda.clone(),
        autoscalers: Autoscalers::default(),
        pods: PodLists::default(),
        inventories: Mutex::default(),
        unlisted: OnceCell::new(),
        applied: Mutex::default(),
        rules: Mutex::default(),
        unready_since: Mutex::default(),
        contests: Contests::default(),
        reports: Mutex::default(),
        metrics,
    };
    let following = async {
        if let Some(()) = stop.run_until_cancelled(host.read_inventories()).await {
            host.follow(&agenda, stop).boxed().await;
        }
    };
    // What can be read of the inventories is stopped with the lease, also if the rest cannot.
    tokio::join!(stop.run_until_cancelled(host.keep_stopped()), following);
}

impl Host {
    /// Realizes once the slice and the terms are known. Until then nothing is applied, and only guests under notice are removed.
    async fn follow(&self, agenda: &Agenda<WorkloadKey>, stop: &CancellationToken) {
        let known = async {
            // The senders live as long as this process, so the waits end only with a value.
            let _ = self
                .uplink
                .standing()
                .wait_for(|it| it.told_as == Some(Role::Active))
                .await;
            let (mut grants, mut attributes) =
                (self.terms.grants.clone(), self.terms.attributes.clone());
            let _ = grants.wait_for(Option::is_some).await;
            let _ = attributes.wait_for(Option::is_some).await;
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = known => {}
            () = self.serve_notices(stop).boxed() => return,
        }
        let round = |key: WorkloadKey| {
            self.cluster.backlog.is(agenda.waiting_first());
            async move {
                self.with_notice(&key, Box::pin(self.round(key.clone())))
                    .await
            }
        };
        tokio::join!(
            agenda.work(ROUNDS, stop, round),
            stop.run_until_cancelled(self.follow_slice(agenda)),
            stop.run_until_cancelled(self.follow_terms(agenda)),
            stop.run_until_cancelled(self.follow_guests(agenda)),
            stop.run_until_cancelled(self.follow_lease(agenda)),
            stop.run_until_cancelled(self.follow_paths(agenda)),
            stop.run_until_cancelled(self.answer_trials()),
            stop.run_until_cancelled(self.answer_inspections().boxed()),
            stop.run_until_cancelled(self.autoscalers.follow(
                &self.cluster.client,
                &self.live,
                stop
            )),
            stop.run_until_cancelled(self.ask_about_strays()),
            stop.run_until_cancelled(self.poll_copies().boxed()),
        );
    }

    /// Ends guests in a process that has no slice: it may be cut off, or revoked.
    async fn serve_notices(&self, stop: &CancellationToken) {
        let agenda = Agenda::new();
        let round = |key| async move { self.with_notice(&key, async { Next::Done }).await };
        tokio::join!(
            agenda.work(ROUNDS, stop, round),
            self.follow_guests(&agenda)
        );
    }

    /// Marks all guests at the start, when a policy changes, and when this member is revoked or attached again.
    async fn follow_guests(&self, agenda: &Agenda<WorkloadKey>) {
        let (mut hosting, mut standing) = (self.terms.hosting.clone(), self.uplink.standing());
        loop {
            hosting.mark_unchanged();
            let revoked = standing.borrow().revoked;
            let mut keys: Vec<_> = self.inventories.lock().keys().cloned().collect();
            keys.extend(
                self.slice()
                    .iter()
                    .flat_map(|it| it.placements.keys().cloned()),
            );
            agenda.mark_all(
                keys.into_iter()
                    .filter(|key| key.owner != self.cluster.owner),
            );
            let is_open = tokio::select! {
                biased;
                changed = hosting.changed() => changed.is_ok(),
                changed = standing.wait_for(|it| it.revoked != revoked) => changed.is_ok(),
            };
            if !is_open {
                return;
            }
        }
    }

    /// Reads what was applied here before, and watches it.
    async fn read_inventories(&self) {
        let mut failures = 0;
        loop {
            match inventory::list(&self.cluster).await {
                Ok((found, unreadable)) => {
                    let kinds = found.values().flat_map(Inventory::kinds);
                    self.live.watch(kinds.collect());
                    *self.inventories.lock() = found;
                    let Err(error) = unreadable else { return };
                    warn!(%error, "cannot read all inventories, retrying");
                }
                Err(error) => {
                    warn!(%error, "cannot read the inventories, retrying");
                }
            }
            sleep(backoff(failures)).await;
            failures += 1;
        }
    }

    /// Marks the workloads whose placement or removal is new in the slice.
    async fn follow_slice(&self, agenda: &Agenda<WorkloadKey>) {
        let mut slices = self.uplink.slice();
        slices.mark_changed();
        let mut last: Option<Arc<Slice>> = None;
        while slices.changed().await.is_ok() {
            let Some(slice) = slices.borrow_and_update().clone() else {
                continue;
            };
            // The ledger forgets no member, so that more of them are new ones.
            let before = last.as_ref().map_or(0, |last| last.members.len());
            if slice.members.len() > before {
                self.authors.meet(&slice);
            }
            // Workloads whose row is gone are marked too: their round drops their report and deletes nothing.
            if let Some(last) = &last {
                // Missing replicas come before surplus ones. The successor of a `Single` waits for its removal.
                let is_awaited = |key: &&WorkloadKey| {
                    slice.placements.contains_key(*key)
                        || slice.removals.get(*key).is_some_and(|it| it.stops)
                };
                agenda.mark_all(slice.changed_here(last).cloned());
                agenda.mark_first(slice.changed_here(last).filter(is_awaited).cloned());
                self.forget_reports(&slice, slice.changed_here(last));
            } else {
                let here = slice.placements.keys().chain(slice.removals.keys());
                agenda.mark_first(here.cloned());
            }
            last = Some(slice);
        }
    }

    /// Marks all placements when the terms of this cluster change.
    async fn follow_terms(&self, agenda: &Agenda<WorkloadKey>) {
        let (mut grants, mut attributes) =
            (self.terms.grants.clone(), self.terms.attributes.clone());
        loop {
            let changed = tokio::select! {
                changed = grants.changed() => changed,
                changed = attributes.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
            self.applied.lock().clear();
            agenda.mark_all(
                self.slice()
                    .iter()
                    .flat_map(|slice| slice.placements.keys().cloned()),
            );
        }
    }

    /// Marks the workloads whose Services the gateway stops reaching, or reaches again.
    async fn follow_paths(&self, agenda: &Agenda<WorkloadKey>) {
        let (mut unreachable, mut last) = (self.cluster.unreachable.subscribe(), Vec::new());
        while unreachable.changed().await.is_ok() {
            agenda.mark_all(last);
            last = unreachable.borrow_and_update().keys().cloned().collect();
            agenda.mark_all(last.clone());
        }
    }

    /// Marks what must not run without this member's lease before all others when that ends, and when it is held again.
    async fn follow_lease(&self, agenda: &Agenda<WorkloadKey>) {
        let mut standing = self.uplink.standing();
        let mut held = false;
        loop {
            let ends = standing.borrow_and_update().lease_ends;
            let now_held = ends.is_some_and(|ends| ends > Instant::now());
            if now_held != held {
                held = now_held;
                let inventories = self.inventories.lock();
                let singles = inventories.iter().filter(|(_, it)| it.stops_with_lease());
                singles.for_each(|(key, _)| agenda.mark_urgent(key.clone()));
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

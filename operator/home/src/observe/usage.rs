//! Meters the guests of a member that has prices, and reports their running totals.
//!
//! The totals are saved in a `ConfigMap` before they are reported, so the next operator never
//! starts below a report.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures::{Stream, StreamExt as _, future::Either, stream};
use hanse_core::{
    command::Command,
    gateway::Tenant,
    grant::{Grant, guest_namespaces},
    id::WorkloadKey,
    level::Level,
    slice::Slice,
    state::Outcome,
    usage::{Meter, Month, STORAGE, Team, Totals},
};
use hanse_operator_member::{
    cluster::{CallError, Cluster, Failures, applying, bounded, optional, watching},
    uplink::Uplink,
};
use k8s_openapi::{
    api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
    jiff::Timestamp,
};
use kube::{
    Api, ResourceExt as _,
    api::{DynamicObject, ListParams, Patch},
    runtime::watcher::Event,
};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior, interval, sleep},
};
use tracing::warn;

use super::{
    PROPOSE_AGAIN,
    member::capacity::{NOT_ENDED, events},
    workloads::guest_namespaces::GuestNamespaces,
};

/// The name of the `ConfigMap`. Its key is the federation's id.
const SAVED: &str = "hanse-usage";

/// An operator that dies loses at most this time of the pods that end before its successor starts.
const SAVE_EVERY: Duration = Duration::from_mins(1);

/// Each report is an entry of the ledger. The arrival and the departure of a guest are reported at
/// once.
const REPORT_EVERY: Duration = Duration::from_hours(1);

/// The time between two looks for guests that have left, and between two tries of a failed call.
const LOOK_EVERY: Duration = Duration::from_secs(2);

type Grants = watch::Receiver<Option<Arc<Vec<Grant>>>>;

/// Meters until it is dropped.
pub(super) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    guests: &GuestNamespaces,
    mut grants: Grants,
) {
    let mut slices = uplink.slice();
    let is_due =
        |slice: &Option<Arc<Slice>>| slice.as_ref().is_some_and(|slice| meters(cluster, slice));
    let slice = slices
        .wait_for(is_due)
        .await
        .ok()
        .and_then(|slice| slice.clone());
    let Some(slice) = slice else { return };
    if grants.wait_for(Option::is_some).await.is_err() {
        return;
    }
    let federation = slice.federation.id.to_string();
    let (reports, due) = watch::channel(BTreeMap::new());
    let metering = Metering {
        cluster,
        guests,
        grants,
        meter: load(cluster, &federation).await,
        federation,
        slice,
        reports,
        saved: Instant::now(),
        reported: None,
    };
    tokio::select! {
        () = Box::pin(metering.run(slices)) => {}
        () = report(uplink, due) => {}
    }
}

fn meters(cluster: &Cluster, slice: &Slice) -> bool {
    let own = slice.members.get(&cluster.member);
    slice.federation.level >= Level::STANDARDS
        && own.is_some_and(|row| !row.attributes.prices.is_empty())
}

async fn load(cluster: &Cluster, federation: &str) -> Meter {
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    loop {
        if let Ok(map) = optional(maps.get(SAVED)).await {
            let text = map.and_then(|map| map.data?.remove(federation));
            return serde_json::from_str(text.as_deref().unwrap_or("null"))
                .unwrap_or_else(|error| {
                    warn!(%error, "the saved usage is unreadable, so this month's totals start again at zero");
                    None
                })
                .unwrap_or_default();
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Proposes the totals of each month that the ledger has not accepted yet.
async fn report(uplink: &Uplink, mut due: watch::Receiver<BTreeMap<Month, Totals>>) {
    let mut accepted = BTreeMap::new();
    while due.changed().await.is_ok() {
        let months = due.borrow_and_update().clone();
        accepted.retain(|month, _| months.contains_key(month));
        for (month, totals) in months {
            if accepted.get(&month) == Some(&totals) {
                continue;
            }
            let command = Command::ReportUsage {
                month,
                totals: totals.clone(),
            };
            match uplink.propose(command).await {
                Ok(Outcome::Accepted { .. }) => drop(accepted.insert(month, totals)),
                Ok(Outcome::Rejected { rejection }) => {
                    warn!(%rejection, "the ledger rejected the usage of guests");
                    sleep(PROPOSE_AGAIN).await;
                    due.mark_changed();
                }
                Err(_) => return,
            }
        }
    }
}

struct Metering<'a> {
    cluster: &'a Cluster,
    guests: &'a GuestNamespaces,
    grants: Grants,
    federation: String,
    meter: Meter,
    slice: Arc<Slice>,
    reports: watch::Sender<BTreeMap<Month, Totals>>,
    saved: Instant,
    /// The time of the last report; `None` if a report is due at once.
    reported: Option<Instant>,
}

impl Metering<'_> {
    /// Lists the pods anew whenever a guest comes or goes.
    async fn run(mut self, mut slices: watch::Receiver<Option<Arc<Slice>>>) {
        let (mut looks, mut failures) = (interval(LOOK_EVERY), Failures::default());
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut namespaces = self.guests.version();
        self.open(self.slice.clone().placements.keys());
        loop {
            let mut pods = pin!(self.pods());
            // The pods of a list that is not complete yet.
            let mut listing = self.meter.namespaces().next().map(|_| BTreeSet::new());
            loop {
                tokio::select! {
                    Some(event) = pods.next() => self.take(event, &mut listing),
                    changed = slices.changed() => {
                        if changed.is_err() {
                            return;
                        }
                        let slice = slices.borrow_and_update().clone();
                        if slice.is_some_and(|slice| self.follow(&slice)) {
                            break;
                        }
                    }
                    Ok(()) = namespaces.changed() => {
                        if self.open(self.slice.clone().placements.keys()) {
                            break;
                        }
                    }
                    _ = looks.tick(), if listing.is_none() => {
                        if self.close() {
                            break;
                        }
                        if let Some(error) = failures.first(&self.save_if_due().await) {
                            warn!(%error, "cannot save the usage of guests, retrying");
                        }
                    }
                }
            }
            // A pod that ends before the next list is complete counts up to now.
            if listing.is_none() {
                self.meter.advance(self.cluster.clock.now_ms());
            }
            self.reported = None;
        }
    }

    fn pods(&self) -> impl Stream<Item = Event<DynamicObject>> + use<> {
        if self.meter.namespaces().next().is_none() {
            return Either::Left(stream::pending());
        }
        Either::Right(events::<Pod>(
            &self.cluster.client,
            watching().fields(NOT_ENDED),
        ))
    }

    fn take(&mut self, event: Event<DynamicObject>, listing: &mut Option<BTreeSet<String>>) {
        let now_ms = self.cluster.clock.now_ms();
        match event {
            Event::Init => *listing = Some(BTreeSet::new()),
            Event::InitApply(pod) => {
                let started = pod.data["status"]["startTime"]
                    .as_str()
                    .and_then(|time| time.parse().ok());
                self.set_pod(&pod, started.map_or(now_ms, milliseconds));
                listing.get_or_insert_default().extend(pod.metadata.uid);
            }
            Event::InitDone => self.meter.keep_pods(&listing.take().unwrap_or_default()),
            Event::Apply(pod) => self.set_pod(&pod, now_ms),
            Event::Delete(pod) => self.meter.end_pod(&pod.uid().unwrap_or_default(), now_ms),
        }
    }

    fn set_pod(&mut self, pod: &DynamicObject, since_ms: u64) {
        let (uid, namespace) = (
            pod.uid().unwrap_or_default(),
            pod.namespace().unwrap_or_default(),
        );
        self.meter
            .set_pod(&uid, &namespace, &pod.data["spec"], since_ms);
    }

    /// Takes a new slice. Returns whether a guest has come.
    fn follow(&mut self, slice: &Arc<Slice>) -> bool {
        let before = std::mem::replace(&mut self.slice, slice.clone());
        if meters(self.cluster, &before) {
            let changed = slice.changed_here(&before);
            self.open(changed.filter(|key| slice.placements.contains_key(*key)))
        } else {
            self.open(slice.placements.keys())
        }
    }

    fn open<'k>(&mut self, keys: impl Iterator<Item = &'k WorkloadKey>) -> bool {
        if !meters(self.cluster, &self.slice) {
            return false;
        }
        let grants = self.grants.borrow().clone().unwrap_or_default();
        let (now_ms, mut has_new) = (self.cluster.clock.now_ms(), false);
        for key in keys.filter(|key| key.owner != self.cluster.owner) {
            for namespace in guest_namespaces(&grants, key) {
                // Somebody else may use a name that the guest wants to keep.
                if namespace != key.namespace.as_str()
                    || self.guests.is_of(&namespace, &key.owner)
                    || Tenant::of(key).is_given(&namespace, &grants)
                {
                    has_new |= self.meter.open(&namespace, &Team::of(key), now_ms);
                }
            }
        }
        has_new
    }

    /// Returns whether a guest has left. Without prices, all guests leave the meter.
    fn close(&mut self) -> bool {
        if self.meter.namespaces().next().is_none() {
            return false;
        }
        let mut present = BTreeSet::new();
        if meters(self.cluster, &self.slice) {
            let keys = self
                .slice
                .placements
                .keys()
                .chain(self.slice.removals.keys());
            present.extend(keys.map(Team::of));
        } else {
            self.meter.advance(self.cluster.clock.now_ms());
            self.meter.keep_pods(&BTreeSet::new());
            self.meter.forget_claims();
        }
        self.meter.close_others(&present)
    }

    async fn save_if_due(&mut self) -> Result<(), CallError> {
        let has_guests = self.meter.namespaces().next().is_some();
        if self.reported.is_some() && (!has_guests || self.saved.elapsed() < SAVE_EVERY) {
            return Ok(());
        }
        self.list_claims().await?;
        self.meter.advance(self.cluster.clock.now_ms());
        let maps: Api<ConfigMap> =
            Api::namespaced(self.cluster.client.clone(), &self.cluster.namespace);
        let data = json!({&self.federation: json!(self.meter).to_string()});
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": SAVED}, "data": data});
        bounded(maps.patch(SAVED, &applying(), &Patch::Apply(&map))).await?;
        self.saved = Instant::now();
        if self
            .reported
            .is_none_or(|time| time.elapsed() >= REPORT_EVERY)
        {
            self.reported = Some(self.saved);
            self.reports.send_replace(self.meter.totals().clone());
        }
        Ok(())
    }

    async fn list_claims(&mut self) -> Result<(), CallError> {
        let mut claims = Vec::new();
        for namespace in self.meter.namespaces() {
            let api: Api<PersistentVolumeClaim> =
                Api::namespaced(self.cluster.client.clone(), namespace);
            claims.extend(bounded(api.list(&ListParams::default())).await?);
        }
        self.meter.forget_claims();
        for claim in &claims {
            let capacity = claim
                .status
                .as_ref()
                .and_then(|status| status.capacity.as_ref());
            if let Some(size) = capacity.and_then(|capacity| capacity.get(STORAGE)) {
                let created = claim
                    .creation_timestamp()
                    .map_or(0, |time| milliseconds(time.0));
                let (uid, namespace) = (
                    claim.uid().unwrap_or_default(),
                    claim.namespace().unwrap_or_default(),
                );
                self.meter.add_claim(&uid, &namespace, &size.0, created);
            }
        }
        Ok(())
    }
}

fn milliseconds(time: Timestamp) -> u64 {
    u64::try_from(time.as_millisecond()).unwrap_or(0)
}

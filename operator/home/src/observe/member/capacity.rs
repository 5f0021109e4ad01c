//! This cluster's free capacity, measured from its nodes, pods and quotas and reported to the
//! planner.
//!
//! ```text
//!  watch of nodes  ─┐
//!  watch of pods   ─┤
//!  watch of quotas ─┼─► measure ─► at most one report per second, and only if it differs from the last
//!  slice, reports  ─┘   (hanse-core)
//! ```
//!
//! While a list is incomplete nothing is reported, and the last report stays: an incomplete list
//! would show used capacity as free. Pods that have ended are not in the watch.
//!
//! In a cluster with a node autoscaler, only the quotas are watched.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures::{Stream, StreamExt, future::BoxFuture, stream::select_all};
use hanse_core::{
    capacity::{Capacity, Covered, MAX_WAITING, Measure, Node, Shape},
    level::Level,
    slice::{Reports, Slice},
    workload::Demands,
};
use hanse_operator_member::{
    cluster::watching,
    settings::CapacityPolicy,
    uplink::{OwnCapacity, Uplink},
};
use k8s_openapi::api::core::v1;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
    runtime::{WatchStreamExt, watcher},
};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// The shortest time between two reports.
const PACE: Duration = Duration::from_secs(1);

/// The most rows of pods that could not be made; as many more may wait for a node.
const MAX_ABSENT: usize = MAX_WAITING / 2;

const NODES: &str = "nodes";
const PODS: &str = "pods";
const QUOTAS: &str = "quotas";

/// Leaves out the pods that have ended.
pub(in crate::observe) const NOT_ENDED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Reports how much this cluster can still run, until `stop`.
pub fn report_capacity<'a>(
    client: &'a Client,
    uplink: &'a Uplink,
    policy: CapacityPolicy,
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    report_capacity_with(client, uplink, policy, &[], stop)
}

/// The same for a cluster whose new nodes can have only `elastic_resources`, unless that list is
/// empty.
#[doc(hidden)]
pub fn report_capacity_with<'a>(
    client: &'a Client,
    uplink: &'a Uplink,
    policy: CapacityPolicy,
    elastic_resources: &'a [String],
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let mut reporter = Reporter::new(uplink, policy);
        reporter.on_demand =
            (!elastic_resources.is_empty()).then(|| Shape::on_demand(elastic_resources));
        stop.run_until_cancelled(reporter.run(client)).await;
    })
}

/// An event of a watch.
enum Seen {
    Node(watcher::Event<DynamicObject>),
    Pod(watcher::Event<DynamicObject>),
    Quota(watcher::Event<DynamicObject>),
}

struct Reporter<'a> {
    uplink: &'a Uplink,
    measure: Measure,
    covered: Covered,
    policy: CapacityPolicy,
    /// The nodes that an elastic cluster can get, if its owner has listed their resources.
    on_demand: Option<Shape>,
    /// The kinds of which the list is not complete.
    incomplete: BTreeSet<&'static str>,
    /// The origin of this clock.
    started: Instant,
}

impl<'a> Reporter<'a> {
    fn new(uplink: &'a Uplink, policy: CapacityPolicy) -> Self {
        Self {
            uplink,
            measure: Measure::default(),
            covered: Covered::default(),
            policy,
            on_demand: None,
            incomplete: BTreeSet::new(),
            started: Instant::now(),
        }
    }

    async fn run(mut self, client: &Client) {
        let mut events = pin!(self.watch(client));
        let mut slice = self.uplink.slice();
        let mut reports = self.uplink.report_changes();
        let mut next = Instant::now();
        let mut is_due = false;
        loop {
            tokio::select! {
                seen = events.next() => match seen {
                    Some(seen) => self.take(seen),
                    None => return,
                },
                changed = slice.changed() => if changed.is_err() { return },
                changed = reports.changed() => if changed.is_err() { return },
                () = sleep_until(next), if is_due => {
                    let again = self.report();
                    let earliest = Instant::now() + PACE;
                    is_due = again.is_some();
                    next = again.map_or(earliest, |again| again.max(earliest));
                    continue;
                }
            }
            is_due = true;
        }
    }

    /// The events of all measured objects.
    fn watch(&mut self, client: &Client) -> impl Stream<Item = Seen> + use<> {
        let all = watching;
        let quotas = events::<v1::ResourceQuota>(client, all()).map(Seen::Quota);
        let mut watched = vec![quotas.boxed()];
        self.incomplete.insert(QUOTAS);
        if self.policy == CapacityPolicy::Measured {
            watched.push(events::<v1::Node>(client, all()).map(Seen::Node).boxed());
            let pods = events::<v1::Pod>(client, all().fields(NOT_ENDED));
            watched.push(pods.map(Seen::Pod).boxed());
            self.incomplete.extend([NODES, PODS]);
        }
        select_all(watched)
    }

    fn take(&mut self, seen: Seen) {
        use watcher::Event::{Apply, Delete, Init, InitApply, InitDone};
        match seen {
            Seen::Node(Init) => {
                self.incomplete.insert(NODES);
                self.measure.forget_nodes();
            }
            Seen::Node(InitApply(node) | Apply(node)) => {
                let name = node.metadata.name.unwrap_or_default();
                self.measure.set_node(&name, Some(Node::of(&node.data)));
            }
            Seen::Node(Delete(node)) => {
                let name = node.metadata.name.unwrap_or_default();
                self.measure.set_node(&name, None);
            }
            Seen::Node(InitDone) => drop(self.incomplete.remove(NODES)),
            Seen::Pod(Init) => {
                self.incomplete.insert(PODS);
                self.measure.forget_pods();
            }
            Seen::Pod(InitApply(pod) | Apply(pod)) => {
                let uid = pod.metadata.uid.unwrap_or_default();
                self.measure.set_pod(&uid, &pod.data);
            }
            Seen::Pod(Delete(pod)) => {
                self.measure
                    .remove_pod(&pod.metadata.uid.unwrap_or_default());
            }
            Seen::Pod(InitDone) => drop(self.incomplete.remove(PODS)),
            Seen::Quota(Init) => {
                self.incomplete.insert(QUOTAS);
                self.measure.forget_quotas();
            }
            Seen::Quota(InitApply(quota) | Apply(quota)) => self.set_quota(&quota, true),
            Seen::Quota(Delete(quota)) => self.set_quota(&quota, false),
            Seen::Quota(InitDone) => drop(self.incomplete.remove(QUOTAS)),
        }
    }

    fn set_quota(&mut self, quota: &DynamicObject, exists: bool) {
        let DynamicObject { metadata, data, .. } = quota;
        let named = [&metadata.namespace, &metadata.name];
        let [namespace, name] = named.map(|part| part.as_deref().unwrap_or_default());
        self.measure
            .set_quota((namespace, name), exists.then_some(data));
    }

    /// Reports the measured capacity. Returns the time of the next report that is due even without
    /// a change.
    fn report(&mut self) -> Option<Instant> {
        let now = self.started.elapsed();
        let mut waiting = self.measure.waiting();
        let (mut quotas, mut on_demand) = (BTreeMap::new(), None);
        if let Some(slice) = self.uplink.slice().borrow().as_ref() {
            let reports = self.uplink.reports();
            waiting.extend(absent_pods(slice, &reports));
            let rows = slice.placements.iter().map(|(key, placement)| {
                let applied = reports.placements.get(key).map(|report| report.epoch);
                (placement.epoch, applied)
            });
            self.covered.observe(now, rows);
            // An older leader would take a member that is never full and says more than that for
            // one without nodes.
            if slice.federation.level >= Level::QUOTAS {
                (quotas, on_demand) = (self.measure.quotas(), self.on_demand.clone());
            }
        }
        let (covers, again) = self.covered.covers(now);
        if self.incomplete.is_empty() {
            self.uplink.report_capacity(match self.measure.shapes() {
                // A cluster without nodes runs its pods elsewhere, or does not show its pods.
                None if quotas.is_empty() && on_demand.is_none() => OwnCapacity::Elastic,
                shapes => OwnCapacity::Measured(Arc::new(Capacity {
                    covers,
                    elastic: shapes.is_none(),
                    shapes: shapes.unwrap_or_else(|| Vec::from_iter(on_demand)),
                    quotas,
                    waiting,
                    images: self.measure.images(),
                })),
            });
        }
        again.map(|again| self.started + again)
    }
}

/// The pods that should run here and could not be made. Each kind is a row of its own; more rows
/// than may be reported are left out.
fn absent_pods(slice: &Slice, reports: &Reports) -> Demands {
    let placements = slice.placements.iter();
    let absent = placements.filter_map(|(key, placement)| {
        let report = reports.placements.get(key)?;
        let absent = placement.absent_pods(report);
        (!absent.is_empty()).then_some(absent)
    });
    absent.take(MAX_ABSENT).flatten().take(MAX_ABSENT).collect()
}

/// The events of the objects of kind `K`.
pub(in crate::observe) fn events<K: kube::Resource<DynamicType = ()>>(
    client: &Client,
    config: watcher::Config,
) -> impl Stream<Item = watcher::Event<DynamicObject>> + use<K> {
    let api: Api<DynamicObject> = Api::all_with(client.clone(), &ApiResource::erase::<K>(&()));
    let mut failed = false;
    let events = watcher(api, config).default_backoff();
    events.filter_map(move |event| {
        let event = match event {
            Ok(event) => {
                failed = false;
                Some(event)
            }
            Err(error) => {
                if !std::mem::replace(&mut failed, true) {
                    tracing::warn!(
                        %error,
                        kind = %K::kind(&()),
                        "cannot measure free capacity or usage, retrying; the last report still applies. The operator needs list and watch \
                         on resourcequotas and, unless it has --capacity=Elastic, on nodes and pods"
                    );
                }
                None
            }
        };
        std::future::ready(event)
    })
}

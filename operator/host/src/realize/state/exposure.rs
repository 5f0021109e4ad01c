//! The targets of `spec.traffic` in this host: their addresses, and the time for which resolvers
//! may still return these addresses.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use futures::future::join_all;
use hanse_core::{
    fields,
    id::WorkloadKey,
    traffic::{CHALLENGES_ANNOTATION, Challenges, StoredChallenges, external_addresses, published},
    workload::Route,
};
use hanse_operator_member::cluster::optional;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind},
};
use serde_json::{Value, json};
use tokio::{
    net::lookup_host,
    time::{Instant, timeout},
};

use super::Workloads;
use crate::realize::{
    build::verify::Verified,
    objects::{id::ObjectId, live::ObjectCache},
};

const GATEWAY: (&str, &str) = ("gateway.networking.k8s.io", "Gateway");

/// The most Gateways of one route that are read.
const MAX_PARENTS: usize = 4;

/// How often the DNS name of a load balancer is resolved, and how long that may take.
pub(crate) const RESOLVE_EVERY: Duration = Duration::from_secs(15);
const RESOLVE_WITHIN: Duration = Duration::from_secs(2);

/// Added to the TTL: name servers hear of a change a moment later, and resolvers round up.
const CACHE_MARGIN: Duration = Duration::from_secs(3);

/// The longest wait for external-dns, which may not run at all.
const PUBLISHED_WITHIN: Duration = Duration::from_mins(10);

/// The host names of one workload.
#[derive(Default)]
pub(super) struct TrafficState {
    /// The targets by host name. A standby has targets only if it has a copy of the data.
    targets: BTreeMap<String, TrafficTarget>,
    is_standby: bool,
    /// The objects that store ACME challenges, as in the inventory. A standby orders its
    /// certificates too.
    challenge_stores: BTreeMap<String, ObjectId>,
    /// How long the workload's pods stay after this host has left the DNS answers. Zero if the next
    /// host waits for these pods to stop.
    grace: Duration,
    leaving_since: Option<Instant>,
    /// The moment at which the addresses of this host left the last DNS record.
    unlisted_since: Option<Instant>,
    /// The addresses of load balancers that have a DNS name.
    resolved: BTreeMap<String, BTreeSet<IpAddr>>,
    resolved_at: Option<Instant>,
    /// The Gateways that have accepted a target, as they were last read.
    gateways: BTreeMap<ObjectId, Value>,
}

struct TrafficTarget {
    object: ObjectId,
    /// The backends of the target, in groups. Each group needs a ready replica.
    backends: Vec<Vec<ObjectId>>,
    /// Each `Certificate` must be ready.
    certificates: Vec<ObjectId>,
}

/// The addresses of a host name's target, and its ready replicas if its backends are known.
pub(crate) struct TargetStatus {
    pub(crate) addresses: BTreeSet<IpAddr>,
    pub(crate) ready: Option<u32>,
    /// Whether the placement is ready only once the target has an address.
    pub(crate) is_awaited: bool,
}

impl Workloads {
    /// Records the routes of a placement that is about to be applied.
    pub(crate) fn learn_routes(&self, verified: &Verified<'_>) {
        let (spec, namespace) = (verified.spec(), &verified.consent().namespace);
        let is_standby = verified.placement().prepared;
        let Some(ttl) = spec.traffic.iter().map(Route::ttl_seconds).max() else {
            self.with(verified.key(), |state| state.exposure.take());
            return;
        };
        let targets = spec.traffic.iter().filter_map(|route| {
            let manifest = spec
                .target_of(route)
                .filter(|_| !is_standby || spec.data.is_some())?;
            let ids = |group: Vec<_>| {
                group
                    .into_iter()
                    .map(|manifest| ObjectId::of(manifest, namespace))
                    .collect()
            };
            let backends = spec.backend_groups(route).into_iter().map(ids).collect();
            Some((
                route.host.clone(),
                TrafficTarget {
                    object: ObjectId::of(manifest, namespace),
                    backends,
                    certificates: ids(spec.certificates_for(route).collect()),
                },
            ))
        });
        let grace = if verified.is_single() || is_standby {
            Duration::ZERO
        } else {
            Duration::from_secs(ttl.into()) + CACHE_MARGIN
        };
        self.update(verified.key(), |state| {
            let exposure = state.exposure.get_or_insert_default();
            exposure.targets = targets.collect();
            exposure.is_standby = is_standby;
            exposure.challenge_stores = verified.challenge_stores();
            exposure.leaving_since = None;
            exposure.unlisted_since = None;
            exposure.grace = grace;
        });
    }

    /// Records that this host leaves the DNS answers, which takes longer while external-dns
    /// `has_old_record`. Returns how long clients may still connect.
    pub(crate) fn leave_answers(
        &self,
        key: &WorkloadKey,
        has_old_record: bool,
    ) -> Option<Duration> {
        self.with(key, |state| {
            let exposure = state
                .exposure
                .as_mut()
                .filter(|exposure| !exposure.grace.is_zero())?;
            let waited = exposure
                .leaving_since
                .get_or_insert_with(Instant::now)
                .elapsed();
            if has_old_record && exposure.unlisted_since.is_none() && waited < PUBLISHED_WITHIN {
                return PUBLISHED_WITHIN.checked_sub(waited);
            }
            let since = exposure.unlisted_since.get_or_insert_with(Instant::now);
            exposure
                .grace
                .checked_sub(since.elapsed())
                .filter(|left| !left.is_zero())
        })
    }

    /// Reads the Gateways of `HTTPRoute`s, and resolves the load balancers that have DNS names.
    /// Returns whether there are any of either, because no watch shows their changes. A failed call
    /// keeps the last addresses.
    pub(crate) async fn resolve_targets(
        &self,
        key: &WorkloadKey,
        live: &ObjectCache,
        client: &Client,
    ) -> bool {
        let Some(parents) = self.with(key, |state| Some(state.exposure.as_ref()?.parents(live)))
        else {
            return false;
        };
        let read = join_all(
            parents
                .iter()
                .map(|id| read_gateway(client, id))
                .collect::<Vec<_>>(),
        )
        .await;
        self.with(key, |state| {
            let gateways = &mut state.exposure.as_mut()?.gateways;
            gateways.retain(|id, _| parents.contains(id));
            gateways.extend(read.into_iter().flatten());
            Some(())
        });
        let Some(due) = self.with(key, |state| Some(state.exposure.as_mut()?.due_names(live)))
        else {
            return false;
        };
        let found = join_all(due.into_iter().map(look_up).collect::<Vec<_>>()).await;
        let has_names = self.with(key, |state| {
            let exposure = state.exposure.as_mut()?;
            exposure.resolved.extend(found.into_iter().flatten());
            Some(!exposure.resolved.is_empty())
        });
        has_names == Some(true) || !parents.is_empty()
    }

    /// The ACME challenges that clients have presented in this host, and that have not expired.
    pub(crate) fn challenges(
        &self,
        key: &WorkloadKey,
        live: &ObjectCache,
        now_ms: u64,
    ) -> Challenges {
        let stores = self.with(key, |state| {
            Some(state.exposure.as_ref()?.challenge_stores.clone())
        });
        let pending = stores.into_iter().flatten().filter_map(|(name, store)| {
            let object = live.get(&store)?;
            let annotation = fields::annotation(&object, CHALLENGES_ANNOTATION);
            let values = StoredChallenges::parse(annotation, now_ms).values(&name);
            (!values.is_empty()).then_some((name, values))
        });
        pending.collect()
    }

    /// The targets by host name; `None` if the workload has no host name here.
    pub(crate) fn targets(
        &self,
        key: &WorkloadKey,
        live: &ObjectCache,
        public: &BTreeMap<IpAddr, IpAddr>,
    ) -> Option<BTreeMap<String, TargetStatus>> {
        self.with(key, |state| {
            let exposure = state.exposure.as_ref()?;
            let targets = exposure.targets.iter().map(|(host, target)| {
                let status = TargetStatus {
                    addresses: exposure.addresses(target, live, public),
                    ready: if exposure.is_standby {
                        Some(0)
                    } else {
                        target.ready(live)
                    },
                    is_awaited: !exposure.is_standby,
                };
                (host.clone(), status)
            });
            Some(targets.collect())
        })
    }
}

impl TrafficState {
    fn parents(&self, live: &ObjectCache) -> BTreeSet<ObjectId> {
        self.targets
            .values()
            .flat_map(|target| target.parents(live))
            .collect()
    }

    /// Returns the objects whose status has the addresses of `target`.
    fn balancers(&self, target: &TrafficTarget, live: &ObjectCache) -> Vec<Value> {
        let parents = target.parents(live);
        let gateways = parents
            .iter()
            .filter_map(|id| self.gateways.get(id).cloned());
        live.get(&target.object)
            .into_iter()
            .chain(gateways)
            .collect()
    }

    fn due_names(&mut self, live: &ObjectCache) -> BTreeSet<String> {
        let objects: Vec<_> = self
            .targets
            .values()
            .flat_map(|target| self.balancers(target, live))
            .collect();
        let names: BTreeSet<_> = objects
            .iter()
            .flat_map(external_addresses)
            .filter(|address| address.parse::<IpAddr>().is_err())
            .map(str::to_owned)
            .collect();
        if self.resolved.keys().eq(&names)
            && self
                .resolved_at
                .is_some_and(|resolved_at| resolved_at.elapsed() < RESOLVE_EVERY)
        {
            return BTreeSet::new();
        }
        self.resolved = names
            .iter()
            .map(|name| (name.clone(), self.resolved.remove(name).unwrap_or_default()))
            .collect();
        self.resolved_at = Some(Instant::now());
        names
    }

    /// Returns the addresses to publish for `target`. `public` has the public address of each load
    /// balancer behind NAT.
    fn addresses(
        &self,
        target: &TrafficTarget,
        live: &ObjectCache,
        public: &BTreeMap<IpAddr, IpAddr>,
    ) -> BTreeSet<IpAddr> {
        let mut addresses = Vec::new();
        for text in self
            .balancers(target, live)
            .iter()
            .flat_map(external_addresses)
        {
            addresses.extend(text.parse::<IpAddr>());
            addresses.extend(self.resolved.get(text).into_iter().flatten());
        }
        published(
            addresses
                .iter()
                .map(|address| *public.get(address).unwrap_or(address))
                .collect(),
        )
    }
}

impl TrafficTarget {
    fn ready(&self, live: &ObjectCache) -> Option<u32> {
        let is_issued = |id| {
            live.get(id)
                .is_some_and(|found| is_true(&found["status"], "Ready"))
        };
        if !self.certificates.iter().all(is_issued) {
            return Some(0);
        }
        let ready = |id| u32::try_from(live.get(id)?["status"]["readyReplicas"].as_u64()?).ok();
        let groups = self
            .backends
            .iter()
            .map(|group| group.iter().filter_map(ready).fold(0, u32::saturating_add));
        groups.min()
    }

    /// The Gateways that have accepted an `HTTPRoute`. That acceptance is the consent of their
    /// administrator.
    fn parents(&self, live: &ObjectCache) -> Vec<ObjectId> {
        let route = live.get(&self.object).unwrap_or_default();
        let rows = fields::items(&route, "/status/parents");
        let accepted = rows.filter(|row| is_true(row, "Accepted"));
        let gateway = |row: &Value| {
            let parent = &row["parentRef"];
            let namespace = parent["namespace"]
                .as_str()
                .unwrap_or(&self.object.namespace);
            let name = parent["name"]
                .as_str()
                .filter(|_| parent["kind"].as_str().is_none_or(|kind| kind == GATEWAY.1))?;
            Some(ObjectId::named(namespace, GATEWAY, name))
        };
        accepted.filter_map(gateway).take(MAX_PARENTS).collect()
    }
}

fn is_true(status: &Value, condition: &str) -> bool {
    let mut conditions = fields::items(status, "/conditions");
    conditions.any(|found| found["type"] == condition && found["status"] == "True")
}

/// The status of a Gateway, which is null if the Gateway does not exist.
async fn read_gateway(client: &Client, id: &ObjectId) -> Option<(ObjectId, Value)> {
    let resource = ApiResource::from_gvk_with_plural(
        &GroupVersionKind::gvk(GATEWAY.0, "v1", GATEWAY.1),
        "gateways",
    );
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), &id.namespace, &resource);
    let found = timeout(RESOLVE_WITHIN, optional(api.get(&id.name)))
        .await
        .ok()?
        .ok()?;
    Some((
        id.clone(),
        json!({"status": found.map(|mut gateway| gateway.data["status"].take())}),
    ))
}

async fn look_up(name: String) -> Option<(String, BTreeSet<IpAddr>)> {
    let found = timeout(RESOLVE_WITHIN, lookup_host((name.clone(), 0)))
        .await
        .ok()?
        .ok()?;
    Some((name, found.map(|address| address.ip()).collect()))
}

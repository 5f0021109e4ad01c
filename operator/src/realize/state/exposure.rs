//! The targets of `spec.traffic` in this host: their addresses, and the time for which resolvers may still hand these out.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use futures::future::join_all;
use hanse_core::{
    id::WorkloadKey,
    traffic::{MAX_ADDRESSES, external_addresses},
    workload::Route,
};
use tokio::{
    net::lookup_host,
    time::{Instant, timeout},
};

use super::Workloads;
use crate::realize::{
    build::verify::Verified,
    objects::{id::ObjectId, live::Live},
};

/// How often the DNS name of a load balancer is resolved, and how long that may take.
pub(crate) const RESOLVE_EVERY: Duration = Duration::from_secs(15);
const RESOLVE_WITHIN: Duration = Duration::from_secs(2);

/// Added to the TTL: name servers hear of a change a moment later, and resolvers round up.
const CACHE_MARGIN: Duration = Duration::from_secs(3);

/// The host names of one workload.
#[derive(Default)]
pub(super) struct Exposure {
    /// By host name.
    targets: BTreeMap<String, Target>,
    /// How long its pods stay after it has left the answers. Zero if its successor waits for them.
    grace: Duration,
    leaving_since: Option<Instant>,
    /// The addresses of load balancers that have a DNS name.
    resolved: BTreeMap<String, BTreeSet<IpAddr>>,
    resolved_at: Option<Instant>,
}

struct Target {
    object: ObjectId,
    backends: Vec<ObjectId>,
}

/// The addresses of a host name's target, and its ready replicas if its backends are known.
pub(crate) struct TargetStatus {
    pub(crate) addresses: BTreeSet<IpAddr>,
    pub(crate) ready: Option<u32>,
}

impl Workloads {
    /// Takes over the routes of a placement that is about to be applied.
    pub(crate) fn learn_routes(&self, verified: &Verified<'_>) {
        let (spec, namespace) = (verified.spec(), &verified.consent().namespace);
        let Some(ttl) = spec
            .traffic
            .iter()
            .map(Route::ttl_seconds)
            .max()
            .filter(|_| !verified.placement().prepared)
        else {
            self.with(verified.key(), |state| state.exposure.take());
            return;
        };
        let targets = spec.traffic.iter().filter_map(|route| {
            let manifest = spec.target_of(route)?;
            let backends = spec
                .backends_of(manifest)
                .into_iter()
                .map(|backend| ObjectId::of(backend, namespace))
                .collect();
            Some((
                route.host.clone(),
                Target {
                    object: ObjectId::of(manifest, namespace),
                    backends,
                },
            ))
        });
        let grace = if verified.is_single() {
            Duration::ZERO
        } else {
            Duration::from_secs(ttl.into()) + CACHE_MARGIN
        };
        self.update(verified.key(), |state| {
            let exposure = state.exposure.get_or_insert_default();
            exposure.targets = targets.collect();
            exposure.leaving_since = None;
            exposure.grace = grace;
        });
    }

    /// Notes that this host has left the DNS answers. Returns how long clients may still come.
    pub(crate) fn leave_answers(&self, key: &WorkloadKey) -> Option<Duration> {
        self.with(key, |state| {
            let exposure = state.exposure.as_mut()?;
            let since = exposure.leaving_since.get_or_insert_with(Instant::now);
            exposure
                .grace
                .checked_sub(since.elapsed())
                .filter(|left| !left.is_zero())
        })
    }

    /// Resolves the load balancers that have DNS names, and returns whether there are any. A failed lookup keeps the last addresses.
    pub(crate) async fn resolve_targets(&self, key: &WorkloadKey, live: &Live) -> bool {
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
        has_names == Some(true)
    }

    /// The targets by host name; `None` if the workload has no host name here.
    pub(crate) fn targets(
        &self,
        key: &WorkloadKey,
        live: &Live,
    ) -> Option<BTreeMap<String, TargetStatus>> {
        self.with(key, |state| {
            let exposure = state.exposure.as_ref()?;
            let targets = exposure.targets.iter().map(|(host, target)| {
                let status = TargetStatus {
                    addresses: exposure.addresses(target, live),
                    ready: target.ready(live),
                };
                (host.clone(), status)
            });
            Some(targets.collect())
        })
    }
}

impl Exposure {
    fn due_names(&mut self, live: &Live) -> BTreeSet<String> {
        let objects: Vec<_> = self
            .targets
            .values()
            .filter_map(|target| live.get(&target.object))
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

    fn addresses(&self, target: &Target, live: &Live) -> BTreeSet<IpAddr> {
        let object = live.get(&target.object).unwrap_or_default();
        let mut addresses = BTreeSet::new();
        for text in external_addresses(&object) {
            addresses.extend(text.parse::<IpAddr>());
            addresses.extend(self.resolved.get(text).into_iter().flatten().copied());
        }
        addresses.into_iter().take(MAX_ADDRESSES).collect()
    }
}

impl Target {
    fn ready(&self, live: &Live) -> Option<u32> {
        let ready = |id| u32::try_from(live.get(id)?["status"]["readyReplicas"].as_u64()?).ok();
        self.backends
            .iter()
            .map(|id| ready(id).unwrap_or(0))
            .reduce(u32::saturating_add)
    }
}

async fn look_up(name: String) -> Option<(String, BTreeSet<IpAddr>)> {
    let found = timeout(RESOLVE_WITHIN, lookup_host((name.clone(), 0)))
        .await
        .ok()?
        .ok()?;
    Some((name, found.map(|address| address.ip()).collect()))
}

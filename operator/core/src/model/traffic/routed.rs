//! One workload as a name server receives it, and the choice among its hosts.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{
    challenges::Challenges,
    endpoints::{Endpoint, SignedEndpoints, is_private},
};
use crate::{
    id::{Digest, Generation, MemberName},
    workload::{Route, RoutePolicy, WorkloadSpec},
};

/// The part of a specification that name servers get. They may belong to another owner, so they get
/// no manifest; most voters certify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    /// `spec.traffic`.
    pub routes: Vec<Route>,
    /// The older of two workloads has a disputed name.
    pub born: Generation,
    /// Whether a host stops the workload when its lease ends, so that an old answer is wrong.
    pub stops_with_lease: bool,
}

impl Claim {
    /// The claim of a workload.
    #[must_use]
    pub fn of(spec: &WorkloadSpec, born: Generation) -> Self {
        Self {
            routes: spec.traffic.clone(),
            born,
            stops_with_lease: spec.stops_with_lease(),
        }
    }

    /// The hash that voters certify.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(Sha256::digest(serde_json::to_vec(self).unwrap_or_default()).into())
    }
}

/// The leader's view of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// Its heartbeats arrive.
    Heard,
    /// It is suspected or lost.
    Silent,
    /// It is heard, and has to remove the workload.
    Leaving,
    /// It is silent, and has been replaced.
    Replaced,
}

/// One host of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backend {
    /// The leader's view of it.
    pub presence: Presence,
    /// Its place by `placement.prefer`; 0 is best.
    pub rank: u32,
    /// `None` until it has reported to this leader.
    pub endpoints: Option<Arc<SignedEndpoints>>,
}

/// A workload with host names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routed {
    /// Its names.
    pub claim: Claim,
    /// Its hosts. A standby is listed as [`Presence::Replaced`] while it has an ACME challenge, or
    /// while it follows the data: its gateway then leads to the next primary.
    pub hosts: BTreeMap<MemberName, Backend>,
}

/// The likelihood that a host serves, the best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    Healthy,
    FailsProbe,
    Leaving,
    Silent,
    Unready,
    Replaced,
}

impl Routed {
    /// The pending ACME challenges of all hosts.
    #[must_use]
    pub fn challenges(&self) -> Challenges {
        let mut all = Challenges::new();
        let of_hosts = self
            .hosts
            .values()
            .filter_map(|host| host.endpoints.as_ref()?.challenges());
        for (name, values) in of_hosts.flatten() {
            all.entry(name.clone()).or_default().extend(values.clone());
        }
        all
    }

    /// The hosts for the answers to `route`, the preferred host first. Without a healthy host these
    /// are the next best, because an empty answer is sure to fail. A host with only private
    /// addresses is left out beside a host with a public address.
    #[must_use]
    pub fn choose(
        &self,
        route: &Route,
        passes_probe: impl Fn(&IpAddr) -> bool,
    ) -> Vec<(MemberName, Endpoint)> {
        let mut by_fitness: BTreeMap<Fitness, Vec<_>> = BTreeMap::new();
        for (name, host) in &self.hosts {
            let Some(mut endpoint) = host.endpoint(route).cloned() else {
                continue;
            };
            let fitness = match host.presence {
                Presence::Replaced => Fitness::Replaced,
                _ if endpoint.ready == 0 => Fitness::Unready,
                Presence::Leaving => Fitness::Leaving,
                Presence::Silent => Fitness::Silent,
                Presence::Heard if endpoint.addresses.iter().any(&passes_probe) => Fitness::Healthy,
                Presence::Heard => Fitness::FailsProbe,
            };
            if fitness == Fitness::Healthy {
                endpoint.addresses.retain(&passes_probe);
            }
            by_fitness
                .entry(fitness)
                .or_default()
                .push((name.clone(), endpoint));
        }
        let mut chosen = by_fitness.into_values().next().unwrap_or_default();
        let has_public = |(_, endpoint): &(MemberName, Endpoint)| {
            !endpoint.addresses.iter().copied().all(is_private)
        };
        if chosen.iter().any(has_public) {
            chosen.retain(has_public);
        }
        chosen.sort_by_key(|(name, _)| self.hosts[name].rank);
        if route.policy == RoutePolicy::First {
            chosen.truncate(1);
        }
        chosen
    }
}

impl Backend {
    /// Its endpoint for `route`, if that has an address.
    #[must_use]
    pub fn endpoint(&self, route: &Route) -> Option<&Endpoint> {
        self.endpoints
            .as_ref()?
            .by_name
            .get(&route.host)
            .filter(|it| !it.addresses.is_empty())
    }
}

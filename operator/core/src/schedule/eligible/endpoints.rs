//! Keeps replicas in the hosts that reach each Service of their workload.
//!
//! The backend that fits into the fewest hosts, the anchor, is divided first. Each other backend
//! gets at least one replica in each of the anchor's hosts, so these hosts have all Services. Other
//! hosts get replicas only if their gateway reaches such a host. A Service that gateways cannot
//! stand in for still needs an endpoint beside all replicas: its backend, the local anchor, is
//! divided second.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    gateway::Tenant,
    grant::{covering_grant, terms},
    id::{MemberName, WorkloadKey},
    state::{Member, State},
    workload::{GroupKind, LocalService, ScaleTarget, Share, WorkloadSpec},
};

/// The needs of one workload for endpoints.
#[derive(Default)]
pub(crate) struct Endpoints {
    services: Vec<LocalService>,
    /// The largest backend of each Service, the anchor first. Empty without an edition: then gaps
    /// are only reported.
    backends: Vec<ScaleTarget>,
    /// The backends of the Services that need a local endpoint despite gateways.
    local_backends: BTreeSet<ScaleTarget>,
    /// The Services that a gateway can stand in for.
    forwarded: Vec<String>,
    /// The possible hosts whose gateway carries this workload's connections; empty unless there are
    /// two.
    gateways: BTreeSet<MemberName>,
    /// The subset with an address.
    callable: BTreeSet<MemberName>,
}

impl Endpoints {
    /// `hosts` are the members that run the workload or may run it.
    pub(crate) fn of<'a>(
        state: &State,
        key: &WorkloadKey,
        spec: &WorkloadSpec,
        counts: &Share,
        hosts: impl Iterator<Item = &'a MemberName>,
    ) -> Self {
        let mut endpoints = Self {
            services: spec.local_services(),
            ..Self::default()
        };
        endpoints.services.retain(|it| it.is_served_by(counts));
        if endpoints.services.is_empty() {
            return endpoints;
        }
        endpoints.forwarded = spec.services_left_to_gateways();
        if endpoints.depends_on_gateways() {
            endpoints.find_gateways(state, key, &spec.kinds(), hosts);
        }
        if spec.has_edition() {
            endpoints.order_backends(spec, counts);
        }
        endpoints
    }

    fn find_gateways<'a>(
        &mut self,
        state: &State,
        key: &WorkloadKey,
        kinds: &BTreeSet<GroupKind>,
        hosts: impl Iterator<Item = &'a MemberName>,
    ) {
        for (name, member) in hosts.filter_map(|name| state.members.get_key_value(name)) {
            if let Some(gateway) = &member.gateway
                && grants_gateway(member, key, kinds)
            {
                self.gateways.insert(name.clone());
                self.callable
                    .extend(gateway.address.as_ref().map(|_| name.clone()));
            }
        }
        if self.gateways.len() < 2 || self.callable.is_empty() {
            self.gateways.clear();
            self.callable.clear();
        }
    }

    fn order_backends(&mut self, spec: &WorkloadSpec, counts: &Share) {
        let mut backends = BTreeSet::new();
        for service in &self.services {
            let largest = service.backends.iter().max_by_key(|it| counts.of(it));
            backends.extend(largest.cloned());
            if self.gateways.is_empty() || !self.forwarded.contains(&service.name) {
                self.local_backends.extend(largest.cloned());
            }
        }
        self.backends = backends.into_iter().collect();
        let undivided = spec.kept_together();
        self.backends.sort_by_key(|backend| match backend {
            ScaleTarget::Object(id) if undivided.contains(id) => 0,
            _ => counts.of(backend),
        });
        if let Some((_, others)) = self.backends.split_first_mut() {
            others.sort_by_key(|it| !self.local_backends.contains(it));
        }
    }

    /// Whether the plan may change with the gateways of members.
    pub(crate) fn depends_on_gateways(&self) -> bool {
        !self.forwarded.is_empty()
    }

    pub(crate) fn anchor(&self) -> Option<&ScaleTarget> {
        self.backends.first()
    }

    /// The first backend beside which all replicas have to run. It is the anchor where no gateways
    /// help.
    pub(crate) fn local_anchor(&self) -> Option<&ScaleTarget> {
        self.backends.iter().find(|it| self.is_local_backend(it))
    }

    pub(crate) fn is_backend(&self, target: &ScaleTarget) -> bool {
        self.backends.contains(target)
    }

    pub(crate) fn is_local_backend(&self, target: &ScaleTarget) -> bool {
        self.local_backends.contains(target)
    }

    /// Whether other hosts could reach the anchor in `host`.
    pub(crate) fn is_callable(&self, host: &MemberName) -> bool {
        self.callable.contains(host)
    }

    /// The anchor's hosts, and the members that reach any of them through gateways.
    pub(crate) fn within_reach(&self, mut hosts: BTreeSet<MemberName>) -> BTreeSet<MemberName> {
        if !hosts.is_disjoint(&self.callable) {
            hosts.extend(self.gateways.iter().cloned());
        }
        hosts
    }

    /// The key by which objects are sorted before they are divided.
    pub(crate) fn order(&self, target: &ScaleTarget) -> usize {
        self.backends
            .iter()
            .position(|it| it == target)
            .unwrap_or(usize::MAX)
    }

    /// One replica of each backend; `None` without any.
    pub(crate) fn smallest_share(&self) -> Option<Share> {
        self.anchor()?;
        Some(self.backends.iter().map(|it| (it.clone(), 1)).collect())
    }

    /// Whether the next plan would move replicas of `shares` for the sake of a Service.
    pub(crate) fn rejects(&self, shares: &BTreeMap<MemberName, Share>) -> bool {
        let Some(anchor) = self.anchor() else {
            return false;
        };
        let mut beside_anchor = shares.values().filter(|share| share.of(anchor) > 0);
        self.gap(shares).is_some()
            || beside_anchor.any(|share| !self.services.iter().all(|it| it.is_served_by(share)))
    }

    /// The message about the first Service that a host with replicas does not reach.
    pub(crate) fn gap<'a>(
        &self,
        shares: impl IntoIterator<Item = (&'a MemberName, &'a Share)>,
    ) -> Option<String> {
        self.services.first()?;
        let shares: Vec<_> = shares.into_iter().collect();
        let is_served_remotely = |service: &LocalService| {
            self.forwarded.contains(&service.name)
                && shares
                    .iter()
                    .any(|(host, share)| self.is_callable(host) && service.is_served_by(share))
        };
        let remote: Vec<_> = self.services.iter().map(is_served_remotely).collect();
        for (host, share) in shares.iter().filter(|(_, share)| share.total() > 0) {
            for (service, is_remote) in self.services.iter().zip(&remote) {
                if !(service.is_served_by(share) || *is_remote && self.gateways.contains(*host)) {
                    return Some(format!(
                        "Service '{}' has no endpoint in {host}, where other replicas run",
                        service.name
                    ));
                }
            }
        }
        None
    }
}

/// Whether the grant under which `member` would host the workload includes the gateway, for the
/// namespace that the gateway serves.
pub(crate) fn grants_gateway(
    member: &Member,
    key: &WorkloadKey,
    kinds: &BTreeSet<GroupKind>,
) -> bool {
    let served = Tenant::of(key).gateway_namespace(&member.owner, &member.grants);
    member.owner == key.owner
        || covering_grant(&member.grants, key, kinds).is_ok_and(|(_, grant)| {
            grant.limits.gateway && served == Some(terms(grant, key).namespace)
        })
}

/// Moves one replica to each of the `required` hosts that has none, from the host that can spare
/// the most.
pub(crate) fn cover(replicas: &mut BTreeMap<MemberName, u32>, required: &BTreeSet<MemberName>) {
    for host in required {
        if replicas.get(host) != Some(&0) {
            continue;
        }
        let donors = replicas
            .iter_mut()
            .filter(|(name, count)| **count > u32::from(required.contains(*name)));
        if let Some(count) = donors.map(|(_, count)| count).max() {
            *count -= 1;
            replicas.insert(host.clone(), 1);
        }
    }
}

//! The configuration of a gateway for one tenant, and the decisions about each connection.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use serde::{Deserialize, Serialize};

use super::{Addressing, Admitted, Balance, Export, Gateway, Peers, Tenant, headless::proxy_name};
use crate::{
    id::{MemberName, PublicKey, WorkloadKey},
    json::Json,
    workload::{ServiceShape, is_default},
};

/// The most Services of a tenant: at about 500 bytes each, its table fits a `ConfigMap`.
const MAX_SERVICES: usize = 1_000;

/// The most pods behind one Service of a host that get connections from other members.
pub const MAX_BACKENDS: usize = 64;

/// A Service of the tenant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SharedService {
    /// The workload that has it.
    pub workload: WorkloadKey,
    /// Its selector and ports.
    pub shape: ServiceShape,
    /// Whether connections end when the workload moves.
    pub is_single: bool,
    /// Whether pods behind it are placed in this member.
    pub is_here: bool,
    /// The other members in which such pods are placed.
    pub hosts: BTreeSet<MemberName>,
    /// The order in which they are called.
    #[serde(default, skip_serializing_if = "is_default")]
    pub balance: Balance,
    /// How clients reach it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub addressing: Addressing,
}

impl SharedService {
    /// This Service as the headless Service `name`, followed by its proxies: one for each of
    /// `pods`, or else one for all pods.
    fn with_proxies(mut self, name: &str, pods: &[String]) -> Vec<(String, Self)> {
        self.addressing = Addressing::Headless;
        let mut services = vec![(name.to_owned(), self.clone())];
        self.shape.selector = Json::from(serde_json::Value::Null);
        let unnamed = pods.is_empty().then_some(None);
        for pod in pods.iter().map(Some).chain(unnamed) {
            self.addressing = Addressing::Proxy {
                service: name.to_owned(),
                pod: pod.cloned(),
            };
            services.push((proxy_name(name, pod.map(String::as_str)), self.clone()));
        }
        services
    }

    /// Whether this member has a Service object for it. A member with the pods needs no proxy.
    #[must_use]
    pub fn has_object(&self) -> bool {
        !(self.is_here && matches!(self.addressing, Addressing::Proxy { .. }))
    }
}

/// The certified facts about one tenant, as seen from one member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct View {
    /// The tenant.
    pub tenant: Tenant,
    /// The gateways of its other hosts.
    pub peers: Peers,
    /// Its Services by name.
    pub services: BTreeMap<String, SharedService>,
}

impl View {
    /// The view from `member`. Older workloads win disputed names, and come first within the limit.
    #[must_use]
    pub fn new(
        member: &MemberName,
        tenant: Tenant,
        mut peers: Peers,
        mut exports: Vec<(&WorkloadKey, &Export)>,
    ) -> Self {
        peers.remove(member);
        exports.sort_by_key(|(_, export)| export.born);
        let mut services = BTreeMap::new();
        for (workload, export) in exports {
            for (name, (shape, hosts)) in &export.services {
                if services.contains_key(name) {
                    continue;
                }
                let service = SharedService {
                    workload: workload.clone(),
                    shape: shape.clone(),
                    is_single: export.is_single,
                    is_here: hosts.contains(member),
                    hosts: hosts.iter().filter(|it| *it != member).cloned().collect(),
                    balance: export.balances.get(name).cloned().unwrap_or_default(),
                    addressing: Addressing::ClusterIp,
                };
                let entries = match export.headless.get(name) {
                    Some(pods) => service.with_proxies(name, pods),
                    None => vec![(name.clone(), service)],
                };
                if services.len() + entries.len() <= MAX_SERVICES {
                    services.extend(entries);
                }
            }
        }
        Self {
            tenant,
            peers,
            services,
        }
    }

    /// The gateways that can be called for `service`, in the order in which to try them: by its
    /// [`Balance`], silent members last. `turn` is random, or the
    /// [`client_hash`](super::client_hash) for a Service with affinity.
    #[must_use]
    pub fn targets(&self, service: &str, turn: usize) -> Vec<(&MemberName, &Gateway)> {
        let Some(service) = self.services.get(service) else {
            return Vec::new();
        };
        let has_address = |host: &&MemberName| {
            let peer = self.peers.get(*host);
            peer.is_some_and(|peer| peer.gateway.address.is_some())
        };
        let callable = service.hosts.iter().filter(has_address);
        let (silent, mut heard): (Vec<_>, Vec<_>) =
            callable.partition(|host| self.peers[*host].is_silent);
        service.balance.sort(&mut heard, turn);
        let hosts = heard.into_iter().chain(silent);
        hosts
            .map(|host| (host, &self.peers[host].gateway))
            .collect()
    }

    /// The peer whose gateway has one of `keys`.
    #[must_use]
    pub fn peer_with(&self, keys: &[PublicKey]) -> Option<&MemberName> {
        let mut peers = self.peers.iter();
        peers
            .find(|(_, peer)| keys.contains(&peer.gateway.key))
            .map(|(name, _)| name)
    }

    /// Whether a connection from here to `service` in `host` may stay open. Pods that leave a host
    /// may finish their requests, unless they belong to a `Single` or the host is silent.
    #[must_use]
    pub fn keeps_outbound(&self, service: &str, host: &MemberName) -> bool {
        let service = self.services.get(service);
        service
            .zip(self.peers.get(host))
            .is_some_and(|(service, peer)| {
                service.hosts.contains(host) || !(service.is_single || peer.is_silent)
            })
    }

    /// Whether a connection from `caller` to `service` in this member may stay open.
    #[must_use]
    pub fn keeps_inbound(&self, service: &str, caller: &MemberName) -> bool {
        let service = self.services.get(service);
        self.peers.contains_key(caller) && service.is_some_and(|it| !it.is_single || it.is_here)
    }
}

/// One port of a Service in this member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Forward {
    /// The port of the gateway pods that takes its connections.
    pub listen: u16,
    /// Its ready pods in this member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backends: Vec<SocketAddr>,
    /// Its callers besides the tenant's pods.
    #[serde(default, skip_serializing_if = "is_default")]
    pub admitted: Admitted,
}

/// All that a gateway knows about one tenant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Table {
    /// The facts from the ledger.
    pub view: View,
    /// The addresses of the tenant's pods in this member. They may call every port.
    pub callers: BTreeSet<IpAddr>,
    /// By Service and name of the port.
    pub forwards: BTreeMap<String, BTreeMap<String, Forward>>,
}

impl Table {
    /// The local pods behind a port. A member in which the Service is not placed has none,
    /// whichever pods its selector matches.
    #[must_use]
    pub fn backends(&self, service: &str, port: &str) -> &[SocketAddr] {
        let shared = self.view.services.get(service);
        let may_serve = shared.is_some_and(|it| it.is_here);
        let forward = self.forwards.get(service).and_then(|it| it.get(port));
        forward.filter(|_| may_serve).map_or(&[], |it| &it.backends)
    }

    /// Whether this member's pods have to reach `service` through the gateway. Pods find their
    /// peers by a headless Service, so it never leads to another member while they start here.
    #[must_use]
    pub fn needs_gateway(&self, service: &str) -> bool {
        let mut forwards = self.forwards.get(service).into_iter().flatten();
        let is_elsewhere = |shared: &SharedService| {
            let may_fall_back = shared.addressing == Addressing::ClusterIp;
            !shared.is_here || may_fall_back && !shared.hosts.is_empty()
        };
        forwards.all(|(_, it)| it.backends.is_empty())
            && self.view.services.get(service).is_some_and(is_elsewhere)
    }

    /// Whether `service` belongs to a `Single` that is placed here and has no ready pod.
    #[must_use]
    pub fn awaits_pod(&self, service: &str) -> bool {
        let mut forwards = self.forwards.get(service).into_iter().flatten();
        let shared = self.view.services.get(service);
        shared.is_some_and(|shared| {
            shared.is_single && shared.is_here && shared.addressing == Addressing::ClusterIp
        }) && forwards.all(|(_, forward)| forward.backends.is_empty())
    }

    /// All ports on which the gateway listens for this tenant.
    pub fn listen_ports(&self) -> impl Iterator<Item = u16> {
        let forwards = self.forwards.values().flat_map(BTreeMap::values);
        forwards.map(|it| it.listen)
    }
}

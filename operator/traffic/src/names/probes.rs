//! Calls the addresses of hosts, to find a broken load balancer in front of ready pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use hanse_core::{
    id::WorkloadKey,
    isolation::Network,
    traffic::{Presence, Routed, is_public},
    workload::{Route, RouteProbe},
};
use hanse_operator_member::{environment::http_builder, settings::Settings};
use parking_lot::Mutex;
use reqwest::{StatusCode, header::HOST, redirect::Policy};
use socket2::{Domain, Socket, Type};
use tokio::{
    net::TcpStream,
    sync::Notify,
    time::{sleep, timeout},
};
use tracing::info;

const PAUSE: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(2);
const FAILURE_THRESHOLD: u8 = 2;
const AT_ONCE: usize = 64;

/// The most probes in one round. Further addresses pass.
const MAX_TARGETS: usize = 1_024;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ProbeTarget {
    address: IpAddr,
    host: String,
    probe: RouteProbe,
}

impl ProbeTarget {
    fn of(route: &Route, address: IpAddr) -> Option<Self> {
        Some(Self {
            probe: route.probe.clone()?,
            address,
            host: route.host.replace('*', "hanse-probe"),
        })
    }

    async fn answers(&self) -> bool {
        let socket = SocketAddr::new(self.address, self.probe.port);
        let Some(path) = &self.probe.path else {
            return TcpStream::connect(socket).await.is_ok();
        };
        // A port speaks one of the two schemes, and answers the other scheme with an error or with
        // status 400.
        let schemes = if self.probe.port == 443 {
            ["https", "http"]
        } else {
            ["http", "https"]
        };
        for scheme in schemes {
            match self.status(scheme, path).await {
                Ok(StatusCode::BAD_REQUEST) | Err(_) => {}
                Ok(status) => return status.as_u16() < 400,
            }
        }
        false
    }

    /// Like a kubelet's probe, it does not verify the certificate, whose issuer may be private.
    async fn status(&self, scheme: &str, path: &str) -> reqwest::Result<StatusCode> {
        let (host, port) = (&self.host, self.probe.port);
        let client = http_builder()
            .redirect(Policy::none())
            .no_proxy()
            .user_agent("hanse-probe")
            .tls_certs_only([])
            .tls_danger_accept_invalid_certs(true)
            .resolve(host, SocketAddr::new(self.address, port))
            .build()?;
        let request = client
            .get(format!("{scheme}://{host}:{port}{path}"))
            .header(HOST, host);
        Ok(request.send().await?.status())
    }
}

/// Connecting a UDP socket looks the route up, and sends nothing.
fn has_route(address: IpAddr) -> bool {
    let to = SocketAddr::new(address, 443);
    let socket = Socket::new(Domain::for_address(to), Type::DGRAM, None);
    socket.is_ok_and(|socket| socket.connect(&to.into()).is_ok())
}

pub(super) struct Probes<'a> {
    settings: &'a Settings,
    /// The consecutive failures of each target.
    failures: Mutex<BTreeMap<WorkloadKey, BTreeMap<ProbeTarget, u8>>>,
    changed: Mutex<BTreeSet<WorkloadKey>>,
    wake: Notify,
}

impl<'a> Probes<'a> {
    pub(super) fn new(settings: &'a Settings) -> Self {
        Self {
            settings,
            failures: Mutex::default(),
            changed: Mutex::default(),
            wake: Notify::new(),
        }
    }

    /// Sets the targets of one workload.
    pub(super) fn aim(&self, key: &WorkloadKey, row: Option<&Routed>) {
        let mut failures = self.failures.lock();
        let before = failures.remove(key).unwrap_or_default();
        let Some(row) = row else { return };
        // A request goes to the route's host name, which must not be an IP address of the tenant's
        // choice.
        let routes = row.claim.routes.iter().filter(|route| {
            route.probe.is_some() && self.settings.dns.zones.serve(&key.owner, &route.host)
        });
        for route in routes {
            let hosts = row
                .hosts
                .values()
                .filter(|it| it.presence == Presence::Heard);
            let addresses = hosts
                .filter_map(|it| it.endpoint(route))
                .flat_map(|it| &it.addresses);
            for target in addresses
                .filter(|address| self.may_call(**address) && has_route(**address))
                .filter_map(|it| ProbeTarget::of(route, *it))
            {
                let count = before.get(&target).copied().unwrap_or(0);
                failures
                    .entry(key.clone())
                    .or_default()
                    .insert(target, count);
            }
        }
    }

    fn may_call(&self, address: IpAddr) -> bool {
        let is_in = |networks: &[Network]| networks.iter().any(|it| it.contains(address));
        is_in(&self.settings.dns.probe_networks)
            || is_public(address) && !is_in(&self.settings.isolation.cluster_networks)
    }

    /// An address that is not probed, as IPv6 is in a cluster without it, fails only if all probed
    /// addresses of its host fail.
    pub(super) fn passes(
        &self,
        key: &WorkloadKey,
        row: &Routed,
        route: &Route,
        address: IpAddr,
    ) -> bool {
        if route.probe.is_none() {
            return true;
        }
        let failures = self.failures.lock();
        let verdict = |address: &IpAddr| {
            Some(*failures.get(key)?.get(&ProbeTarget::of(route, *address)?)? != FAILURE_THRESHOLD)
        };
        verdict(&address).unwrap_or_else(|| {
            let mut endpoints = row.hosts.values().filter_map(|host| host.endpoint(route));
            let own = endpoints.find(|endpoint| endpoint.addresses.contains(&address));
            own.and_then(|endpoint| endpoint.addresses.iter().filter_map(verdict).max())
                .unwrap_or(true)
        })
    }

    /// The addresses of one workload that fail, by host name.
    pub(super) fn failed(
        &self,
        key: &WorkloadKey,
        row: &Routed,
    ) -> BTreeMap<String, BTreeSet<IpAddr>> {
        let mut failed: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for route in &row.claim.routes {
            let endpoints = row
                .hosts
                .values()
                .filter(|host| host.presence == Presence::Heard)
                .filter_map(|host| host.endpoint(route));
            for address in endpoints.flat_map(|endpoint| &endpoint.addresses) {
                if !self.passes(key, row, route, *address) {
                    failed
                        .entry(route.host.clone())
                        .or_default()
                        .insert(*address);
                }
            }
        }
        failed
    }

    /// Waits for workloads with an address that has begun to fail or to pass.
    pub(super) async fn changed(&self) -> BTreeSet<WorkloadKey> {
        self.wake.notified().await;
        std::mem::take(&mut self.changed.lock())
    }

    /// Probes for ever.
    pub(super) async fn run(&self) {
        loop {
            let probe = |(key, target): (WorkloadKey, ProbeTarget)| async move {
                let passed = timeout(TIMEOUT, target.answers()).await == Ok(true);
                self.note(key, &target, passed);
            };
            stream::iter(self.targets())
                .for_each_concurrent(AT_ONCE, probe)
                .await;
            sleep(PAUSE).await;
        }
    }

    fn targets(&self) -> Vec<(WorkloadKey, ProbeTarget)> {
        let failures = self.failures.lock();
        let all = failures
            .iter()
            .flat_map(|(key, targets)| targets.keys().map(|it| (key.clone(), it.clone())));
        all.take(MAX_TARGETS).collect()
    }

    fn note(&self, key: WorkloadKey, target: &ProbeTarget, passed: bool) {
        let mut failures = self.failures.lock();
        let Some(count) = failures.get_mut(&key).and_then(|it| it.get_mut(target)) else {
            return;
        };
        let was_out = *count == FAILURE_THRESHOLD;
        *count = if passed {
            0
        } else {
            FAILURE_THRESHOLD.min(*count + 1)
        };
        if was_out != (*count == FAILURE_THRESHOLD) {
            info!(host = target.host, address = %target.address, passed, "the result of a probe changed");
            self.changed.lock().insert(key);
            self.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::{ServerConfig, pki_types::PrivateKeyDer};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };
    use tokio_rustls::TlsAcceptor;

    use super::*;

    /// Answers 200 for the server name `shop.example`, and 404 for other names, as an ingress
    /// controller does.
    async fn serve_https(listener: TcpListener) {
        let made = rcgen::generate_simple_self_signed(["shop.example".to_owned()]).unwrap();
        let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
        let builder = ServerConfig::builder_with_provider(
            hanse_operator_member::peer::tls::crypto_provider().into(),
        );
        let builder = builder
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
        let acceptor = TlsAcceptor::from(Arc::new(
            builder
                .with_single_cert(vec![made.cert.der().clone()], key)
                .unwrap(),
        ));
        loop {
            let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await else {
                continue;
            };
            let status = if stream.get_ref().1.server_name() == Some("shop.example") {
                200
            } else {
                404
            };
            assert!(stream.read(&mut [0; 1_024]).await.unwrap() > 0);
            let response = format!("HTTP/1.1 {status} \r\ncontent-length: 0\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
            _ = stream.shutdown().await;
        }
    }

    #[tokio::test]
    async fn a_port_with_tls_is_probed_by_https_with_the_host_name() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = listener.local_addr().unwrap();
        let _server = tokio::spawn(serve_https(listener));
        for (host, passes) in [("shop.example", true), ("blog.example", false)] {
            let probe = RouteProbe {
                port: socket.port(),
                path: Some("/healthz".to_owned()),
            };
            let target = ProbeTarget {
                address: socket.ip(),
                host: host.to_owned(),
                probe,
            };
            assert_eq!(target.answers().await, passes, "{host}");
        }
    }
}

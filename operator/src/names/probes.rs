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
use parking_lot::Mutex;
use reqwest::{header::HOST, redirect::Policy};
use tokio::{
    net::TcpStream,
    sync::Notify,
    time::{sleep, timeout},
};
use tracing::{info, warn};

use crate::{environment::http_builder, settings::Settings};

const PAUSE: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(2);
const FAILURE_THRESHOLD: u8 = 2;
const AT_ONCE: usize = 64;

/// The most probes in one round. Further addresses pass.
const MAX_TARGETS: usize = 1_024;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    address: IpAddr,
    host: String,
    probe: RouteProbe,
}

impl Target {
    fn of(route: &Route, address: IpAddr) -> Option<Self> {
        Some(Self {
            probe: route.probe.clone()?,
            address,
            host: route.host.replace('*', "hanse-probe"),
        })
    }

    async fn answers(&self, http: &reqwest::Client) -> bool {
        let socket = SocketAddr::new(self.address, self.probe.port);
        match &self.probe.path {
            None => TcpStream::connect(socket).await.is_ok(),
            Some(path) => http
                .get(format!("http://{socket}{path}"))
                .header(HOST, &self.host)
                .send()
                .await
                .is_ok_and(|it| it.status().as_u16() < 400),
        }
    }
}

pub(super) struct Probes<'a> {
    settings: &'a Settings,
    /// The consecutive failures of each target.
    failures: Mutex<BTreeMap<WorkloadKey, BTreeMap<Target, u8>>>,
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
        for route in &row.claim.routes {
            let hosts = row
                .hosts
                .values()
                .filter(|it| it.presence == Presence::Heard);
            let addresses = hosts
                .filter_map(|it| it.endpoint(route))
                .flat_map(|it| &it.addresses);
            for target in addresses
                .filter(|it| self.may_call(**it))
                .filter_map(|it| Target::of(route, *it))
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

    /// An address that is not probed passes.
    pub(super) fn passes(&self, key: &WorkloadKey, route: &Route, address: IpAddr) -> bool {
        let count = Target::of(route, address)
            .and_then(|target| self.failures.lock().get(key)?.get(&target).copied());
        count != Some(FAILURE_THRESHOLD)
    }

    /// Waits for workloads with an address that has begun to fail or to pass.
    pub(super) async fn changed(&self) -> BTreeSet<WorkloadKey> {
        self.wake.notified().await;
        std::mem::take(&mut self.changed.lock())
    }

    /// Probes for ever.
    pub(super) async fn run(&self) {
        let builder = http_builder()
            .redirect(Policy::none())
            .no_proxy()
            .pool_max_idle_per_host(0)
            .user_agent("hanse-probe");
        let Ok(http) = &builder
            .tls_certs_only([])
            .build()
            .inspect_err(|error| warn!(%error, "cannot probe; all addresses pass"))
        else {
            return std::future::pending().await;
        };
        loop {
            let probe = |(key, target): (WorkloadKey, Target)| async move {
                let passed = timeout(TIMEOUT, target.answers(http)).await == Ok(true);
                self.note(key, &target, passed);
            };
            stream::iter(self.targets())
                .for_each_concurrent(AT_ONCE, probe)
                .await;
            sleep(PAUSE).await;
        }
    }

    fn targets(&self) -> Vec<(WorkloadKey, Target)> {
        let failures = self.failures.lock();
        let all = failures
            .iter()
            .flat_map(|(key, targets)| targets.keys().map(|it| (key.clone(), it.clone())));
        all.take(MAX_TARGETS).collect()
    }

    fn note(&self, key: WorkloadKey, target: &Target, passed: bool) {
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

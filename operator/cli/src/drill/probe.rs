//! Resolves the host names of a workload and connects to them, as its clients do.

use std::{
    convert::Infallible,
    net::IpAddr,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use hanse_core::fields;
use hanse_crds::{FederatedWorkloadSpec, FederatedWorkloadStatus, PlacementState, TrafficRoute};
use serde::Serialize;
use serde_json::Value;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

use crate::check::delegation::{Resolver, system_resolver};

const EVERY: Duration = Duration::from_millis(250);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The ports of an Ingress or a Gateway.
const WEB_PORTS: [u16; 2] = [443, 80];

/// The attempts on each port before the drill. A resolver's first answer may take longer than a
/// probe.
const FIRST_ATTEMPTS: usize = 3;

/// The TCP ports on which clients reach the target of a route. The route's own probe decides, if
/// there is one.
fn ports_of(route: &TrafficRoute, manifests: &[Value]) -> Vec<u16> {
    if let Some(probe) = &route.probe {
        return u16::try_from(probe.port).into_iter().collect();
    }
    if route.to.kind != "Service" {
        return WEB_PORTS.into();
    }
    let service = manifests
        .iter()
        .find(|object| object["kind"] == "Service" && fields::name(object) == route.to.name);
    let ports = service
        .and_then(|service| service["spec"]["ports"].as_array())
        .into_iter()
        .flatten();
    ports
        .filter(|port| {
            port["protocol"]
                .as_str()
                .is_none_or(|protocol| protocol == "TCP")
        })
        .filter_map(|port| port["port"].as_u64()?.try_into().ok())
        .collect()
}

/// A duration in seconds, to a tenth.
pub(super) fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 10.0).round() / 10.0
}

/// The probes of one host name.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Probed {
    pub(super) host: String,
    /// `None` if its Service has no TCP port, so that it was not probed.
    pub(super) port: Option<u16>,
    pub(super) sent: u32,
    pub(super) failed: u32,
    pub(super) longest_gap_seconds: f64,
    #[serde(skip)]
    failing_since: Option<Instant>,
}

impl Probed {
    fn count(&mut self, began: Instant, has_answered: bool) {
        self.sent += 1;
        if has_answered {
            self.failing_since = None;
        } else {
            self.failed += 1;
            let gap = self.failing_since.get_or_insert(began).elapsed();
            self.longest_gap_seconds = self.longest_gap_seconds.max(seconds(gap));
        }
    }
}

pub(super) struct Probes {
    resolver: Option<Resolver>,
    names: Mutex<Vec<Probed>>,
    /// Whether no host is ready. A gateway or a load balancer then accepts connections that nobody
    /// answers.
    is_down: AtomicBool,
}

impl Probes {
    /// Finds the port on which each name answers now. The error names a name that does not answer.
    pub(super) async fn begin(
        spec: &FederatedWorkloadSpec,
        resolver: Option<IpAddr>,
    ) -> Result<Self, String> {
        let mut probes = Self {
            resolver: resolver.or_else(system_resolver).map(Resolver),
            names: Mutex::default(),
            is_down: AtomicBool::new(false),
        };
        let mut names = Vec::new();
        for route in &spec.traffic {
            let mut name = Probed {
                host: route.host.replace('*', "hanse-probe"),
                ..Probed::default()
            };
            let ports = ports_of(route, &spec.manifests);
            for port in ports.repeat(FIRST_ATTEMPTS) {
                if probes.answers(&name.host, port).await {
                    name.port = Some(port);
                    break;
                }
            }
            if name.port.is_none() && !ports.is_empty() {
                let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
                return Err(format!(
                    "{} does not answer on port {}: run the drill on a machine that reaches it, or name another resolver with --resolver",
                    name.host,
                    ports.join(" or ")
                ));
            }
            names.push(name);
        }
        probes.names = Mutex::new(names);
        Ok(probes)
    }

    /// Notes whether any host could answer a request.
    pub(super) fn note(&self, status: &FederatedWorkloadStatus) {
        let is_up = status
            .placements
            .iter()
            .any(|row| row.state == PlacementState::Ready)
            || status.data.is_none() && status.ready > 0;
        self.is_down.store(!is_up, Ordering::Relaxed);
    }

    async fn answers(&self, host: &str, port: u16) -> bool {
        let connect = async {
            let address = *self.resolver.as_ref()?.addresses(host).await.first()?;
            TcpStream::connect((address, port)).await.ok()
        };
        matches!(timeout(ANSWER_WITHIN, connect).await, Ok(Some(_)))
            && !self.is_down.load(Ordering::Relaxed)
    }

    pub(super) async fn repeat(&self) -> Infallible {
        loop {
            let began = Instant::now();
            let probe = async |name: Probed| Some(self.answers(&name.host, name.port?).await);
            let answers = join_all(self.results().into_iter().map(probe)).await;
            if let Ok(mut names) = self.names.lock() {
                for (name, answer) in names.iter_mut().zip(answers) {
                    if let Some(has_answered) = answer {
                        name.count(began, has_answered);
                    }
                }
            }
            sleep(EVERY).await;
        }
    }

    pub(super) fn results(&self) -> Vec<Probed> {
        self.names.lock().map_or_default(|names| names.clone())
    }

    /// Whether the last probe of each name has passed.
    pub(super) fn all_answer(&self) -> Result<(), String> {
        match self
            .results()
            .iter()
            .find(|name| name.failing_since.is_some())
        {
            Some(name) => Err(format!("{} does not answer", name.host)),
            None => Ok(()),
        }
    }

    /// A resolver may keep the former address for the TTL.
    pub(super) async fn await_answers(&self, within: Duration) -> Result<(), String> {
        let began = Instant::now();
        while self.all_answer().is_err() && began.elapsed() < within {
            sleep(EVERY).await;
        }
        self.all_answer()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_route_is_probed_on_the_ports_of_its_own_target() {
        let ports = json!([{"port": 53, "protocol": "UDP"}, {"port": 5432}]);
        let manifests =
            [json!({"kind": "Service", "metadata": {"name": "pg"}, "spec": {"ports": ports}})];
        let probed = |kind: &str, probe: Value| {
            let route =
                json!({"host": "pg.example", "to": {"kind": kind, "name": "pg"}, "probe": probe});
            ports_of(&serde_json::from_value(route).unwrap(), &manifests)
        };
        assert_eq!(probed("Service", Value::Null), [5432]);
        assert_eq!(probed("Service", json!({"port": 8008})), [8008]);
        assert_eq!(probed("Ingress", Value::Null), [443, 80]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_longest_gap_is_the_longest_run_of_failed_probes() {
        let mut name = Probed::default();
        for has_answered in [false, true, false, false, false, true, false] {
            let began = Instant::now();
            sleep(Duration::from_secs(1)).await;
            name.count(began, has_answered);
        }
        assert_eq!(
            (name.sent, name.failed, name.longest_gap_seconds),
            (7, 5, 3.0)
        );
    }

    #[test]
    fn a_name_is_down_while_no_host_is_ready() {
        let probes = Probes {
            resolver: None,
            names: Mutex::default(),
            is_down: AtomicBool::new(false),
        };
        let are_down = [PlacementState::Applied, PlacementState::Ready].map(|state| {
            let status = serde_json::json!({"placements": [{"member": "a", "owner": "a", "replicas": 1, "ready": 0, "epoch": 1, "state": state}]});
            probes.note(&serde_json::from_value(status).unwrap());
            probes.is_down.load(Ordering::Relaxed)
        });
        assert_eq!(are_down, [true, false]);
    }
}

//! Resolves the host names of a workload and connects to them, as its clients do.

use std::{convert::Infallible, net::IpAddr, sync::Mutex, time::Duration};

use futures::future::join_all;
use hanse_crds::TrafficRoute;
use serde::Serialize;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

use crate::check::delegation::{Resolver, system_resolver};

const EVERY: Duration = Duration::from_millis(250);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The ports to try if a route has no probe.
const USUAL_PORTS: [u16; 2] = [443, 80];

/// A duration in seconds, to a tenth.
pub(super) fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 10.0).round() / 10.0
}

/// The probes of one host name.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Probed {
    pub(super) host: String,
    /// `None` if the name did not answer before the drill, so that it was not probed.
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
}

impl Probes {
    /// Finds the port on which each name answers now.
    pub(super) async fn begin(routes: &[TrafficRoute], resolver: Option<IpAddr>) -> Self {
        let mut probes = Self {
            resolver: resolver.or_else(system_resolver).map(Resolver),
            names: Mutex::default(),
        };
        let mut names = Vec::new();
        for route in routes {
            let mut name = Probed {
                host: route.host.replace('*', "hanse-probe"),
                ..Probed::default()
            };
            let own = route
                .probe
                .as_ref()
                .and_then(|probe| u16::try_from(probe.port).ok());
            for port in own.into_iter().chain(USUAL_PORTS) {
                if probes.answers(&name.host, port).await {
                    name.port = Some(port);
                    break;
                }
            }
            names.push(name);
        }
        probes.names = Mutex::new(names);
        probes
    }

    async fn answers(&self, host: &str, port: u16) -> bool {
        let connect = async {
            let address = *self.resolver.as_ref()?.addresses(host).await.first()?;
            TcpStream::connect((address, port)).await.ok()
        };
        matches!(timeout(ANSWER_WITHIN, connect).await, Ok(Some(_)))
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
        self.names
            .lock()
            .map(|names| names.clone())
            .unwrap_or_default()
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
    use super::*;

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
}

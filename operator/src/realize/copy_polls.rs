//! Reads the metrics of the pods that copy data in this member.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use hanse_core::{
    data::{Role, Sample},
    id::WorkloadKey,
};
use kube::api::ListParams;
use reqwest::{Method, redirect::Policy};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{
    copies::{POLL_IN_HANDOVER, Polled, Target},
    host::Host,
};
use crate::environment::PodAccess;

const ANSWER_WITHIN: Duration = Duration::from_secs(3);
const MAX_METRICS_BYTES: usize = 4 << 20;
const POLLS_AT_ONCE: usize = 32;

/// One poll.
struct Poll {
    key: WorkloadKey,
    target: Target,
    address: Option<IpAddr>,
    wants_copy: bool,
}

impl Host {
    /// Polls until it is dropped.
    pub(super) async fn poll_copies(&self) {
        self.copies.added.notified().await;
        // reqwest requires a provider of cryptography even for plain HTTP.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let builder = reqwest::Client::builder()
            .redirect(Policy::none())
            .no_proxy()
            .pool_max_idle_per_host(0)
            .timeout(ANSWER_WITHIN);
        let http = match builder.tls_certs_only([]).build() {
            Ok(http) => http,
            Err(error) => return warn!(%error, "cannot poll the copies of data"),
        };
        loop {
            stream::iter(self.due_polls())
                .for_each_concurrent(POLLS_AT_ONCE, |poll| self.poll(&http, poll))
                .await;
            if self.copies.watched.lock().is_empty() {
                self.copies.added.notified().await;
            } else {
                sleep(POLL_IN_HANDOVER / 2).await;
            }
        }
    }

    fn due_polls(&self) -> Vec<Poll> {
        let all = self.copies.watched.lock();
        let due = all.iter().filter(|(_, it)| it.due <= Instant::now());
        due.map(|(key, it)| Poll {
            key: key.clone(),
            target: it.target.clone(),
            address: it.address,
            wants_copy: it.awaits_last_writes(),
        })
        .collect()
    }

    async fn poll(&self, http: &reqwest::Client, poll: Poll) {
        let polled = Polled {
            began: Instant::now(),
            began_ms: self.cluster.clock.now_ms(),
            answer: self.ask_pod(http, &poll).await,
        };
        let mut all = self.copies.watched.lock();
        let watched = all
            .get_mut(&poll.key)
            .filter(|it| it.target.epoch == poll.target.epoch);
        if watched.is_some_and(|it| it.note(polled)) {
            self.agenda.mark(poll.key);
        }
    }

    async fn ask_pod(
        &self,
        http: &reqwest::Client,
        poll: &Poll,
    ) -> Result<(IpAddr, Sample), String> {
        let probe = poll.target.probe;
        // The primary of a database may change within this cluster, and only that pod can tell whether writes have ended.
        let address = match poll.address.filter(|_| poll.target.role != Role::Source) {
            Some(address) => address,
            None => self.pod_address(&poll.target).await?,
        };
        let pod = SocketAddr::new(address, probe.port);
        if let Some(path) = probe.copy_now.filter(|_| poll.wants_copy) {
            self.request(http, Method::POST, &format!("http://{pod}{path}"))
                .await;
        }
        let metrics = self
            .request(http, Method::GET, &format!("http://{pod}/metrics"))
            .await;
        let metrics = metrics.ok_or_else(|| {
            format!(
                "its pod serves the operator no metrics at port {}",
                probe.port
            )
        })?;
        Ok((address, probe.read(&metrics)))
    }

    /// The body of a successful answer of at most [`MAX_METRICS_BYTES`].
    async fn request(&self, http: &reqwest::Client, method: Method, url: &str) -> Option<String> {
        if let PodAccess::Simulated(answer) = &self.cluster.pods {
            return answer(url);
        }
        let mut answer = http
            .request(method, url)
            .send()
            .await
            .ok()?
            .error_for_status()
            .ok()?;
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.ok()? {
            body.extend(chunk);
            if body.len() > MAX_METRICS_BYTES {
                return None;
            }
        }
        String::from_utf8(body).ok()
    }

    async fn pod_address(&self, target: &Target) -> Result<IpAddr, String> {
        let which = ListParams::default()
            .labels(&target.selector)
            .fields("status.phase=Running");
        let pods = self.objects.pods(&target.namespace, &which).await;
        let pods = pods.map_err(|error| format!("its pods cannot be listed: {error}"))?;
        pods.iter()
            .filter(|pod| {
                pod["metadata"]["deletionTimestamp"].is_null() && pod["spec"]["hostNetwork"] != true
            })
            .find_map(|pod| pod["status"]["podIP"].as_str()?.parse().ok())
            .ok_or_else(|| format!("no pod with the labels {} runs", target.selector))
    }
}

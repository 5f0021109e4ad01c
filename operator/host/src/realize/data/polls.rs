//! Reads the metrics of the pods that copy data in this member.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt as _, future::try_join_all, stream::FuturesUnordered};
use hanse_core::{
    data::Sample,
    fields,
    id::{Epoch, WorkloadKey},
};
use hanse_operator_member::environment::{PodAccess, http_builder};
use kube::api::ListParams;
use reqwest::{RequestBuilder, redirect::Policy};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::Copies;
use crate::realize::{
    objects::id::ObjectId,
    state::copy::{CopyTarget, POLL_IN_HANDOVER, Polled},
};

/// The timeout of a poll. A database keeps working on an abandoned request, so a short timeout
/// would pile up requests in a pod that lacks CPU.
const ANSWER_WITHIN: Duration = Duration::from_mins(1);
const CONNECT_WITHIN: Duration = Duration::from_secs(3);
const MAX_METRICS_BYTES: usize = 4 << 20;
const POLLS_AT_ONCE: usize = 32;

/// One poll.
struct Poll {
    key: WorkloadKey,
    target: CopyTarget,
    /// The pods that answered last, if they need not be looked up again.
    addresses: Vec<IpAddr>,
    /// The handover whose last copy is missing.
    handover: Option<Epoch>,
    /// Whether the result of a job, or the last writes of a frozen primary, are missing.
    needs_copy: bool,
    /// The timeline of the demotion token that would end the wait for a source's stop.
    token: Option<u64>,
}

/// The client for requests to the pods that copy data.
pub(crate) fn pod_client() -> Option<reqwest::Client> {
    let builder = http_builder()
        .redirect(Policy::none())
        .no_proxy()
        .pool_max_idle_per_host(0)
        .connect_timeout(CONNECT_WITHIN)
        .timeout(ANSWER_WITHIN);
    let built = builder.tls_certs_only([]).build();
    built
        .inspect_err(|error| warn!(%error, "cannot call the pods that copy data"))
        .ok()
}

/// Selects the running pods with these labels.
pub(crate) fn running(selector: &str) -> ListParams {
    ListParams::default()
        .labels(selector)
        .fields("status.phase=Running")
}

/// The address of a pod that is not terminating. The operator calls no pod with `hostNetwork`.
pub(crate) fn address_of(pod: &Value) -> Option<IpAddr> {
    if fields::is_deleting(pod) || pod["spec"]["hostNetwork"] == true {
        return None;
    }
    pod["status"]["podIP"].as_str()?.parse().ok()
}

impl Copies<'_> {
    /// Polls the copies that are due. Runs until the future is dropped.
    pub(crate) async fn poll_copies(&self) {
        self.stores.workloads.copy_added.notified().await;
        let Some(http) = pod_client() else { return };
        // A slow pod delays no poll of another pod.
        let mut polls = FuturesUnordered::new();
        loop {
            let due = self.due_polls(POLLS_AT_ONCE - polls.len());
            polls.extend(due.into_iter().map(|poll| self.poll(&http, poll)));
            if polls.is_empty()
                && self
                    .stores
                    .workloads
                    .count(|state| !state.copies.is_empty())
                    == 0
            {
                self.stores.workloads.copy_added.notified().await;
            }
            tokio::select! {
                Some(()) = polls.next() => {}
                () = sleep(POLL_IN_HANDOVER / 2) => {}
            }
        }
    }

    /// Begins at most `room` polls. A copy also falls behind while its pod does not answer.
    fn due_polls(&self, room: usize) -> Vec<Poll> {
        let mut polls = Vec::new();
        self.stores.workloads.for_each(|key, state| {
            let taker_since = state.early.as_ref().map(|early| early.since);
            for watched in &mut state.copies {
                if watched.is_asked && watched.report(Instant::now()) {
                    self.stores.work_queue.mark(key.clone());
                }
                if polls.len() < room && watched.is_due() {
                    watched.is_asked = true;
                    polls.push(Poll {
                        key: key.clone(),
                        target: watched.target.clone(),
                        addresses: watched.trusted_addresses(),
                        handover: watched.awaited_handover(),
                        token: watched.awaited_token(),
                        needs_copy: watched.take_new_result()
                            | watched.lacks_last_writes(Instant::now())
                            | watched.take_preparation(taker_since),
                    });
                }
            }
        });
        polls
    }

    async fn poll(&self, http: &reqwest::Client, poll: Poll) {
        let workloads = self.stores.workloads;
        let polled = Polled {
            began: Instant::now(),
            began_ms: self.stores.cluster.clock.now_ms(),
            answer: self.ask_pods(http, &poll).await,
        };
        if workloads.note_poll(&poll.key, &poll.target, polled) {
            self.stores.work_queue.mark(poll.key);
        }
    }

    /// The addresses of the pods, and one sample for the whole copy.
    async fn ask_pods(
        &self,
        http: &reqwest::Client,
        poll: &Poll,
    ) -> Result<(Vec<IpAddr>, Sample), String> {
        if let Some((name, timeline)) = poll.target.cluster.as_ref().zip(poll.token) {
            let id = ObjectId::named(
                &poll.target.namespace,
                ("postgresql.cnpg.io", "Cluster"),
                name,
            );
            let cluster = self.fetch(&id).await.unwrap_or_default();
            if let Some(sample) = Sample::of_demoted(&cluster, timeline) {
                return Ok((Vec::new(), sample));
            }
        }
        let asked = (0..poll.target.selectors.len()).map(|number| self.ask_pod(http, poll, number));
        let (addresses, samples): (_, Vec<_>) = try_join_all(asked).await?.into_iter().unzip();
        Ok((
            addresses,
            samples
                .into_iter()
                .reduce(Sample::with_set)
                .unwrap_or_default(),
        ))
    }

    async fn ask_pod(
        &self,
        http: &reqwest::Client,
        poll: &Poll,
        number: usize,
    ) -> Result<(IpAddr, Sample), String> {
        let probe = poll.target.probe;
        let (address, is_ready) = match poll.addresses.get(number) {
            Some(address) => (*address, false),
            None => {
                self.find_pod(&poll.target.namespace, &poll.target.selectors[number])
                    .await?
            }
        };
        let pod = SocketAddr::new(address, probe.port);
        if let Some((path, epoch)) = probe.copy_now.zip(poll.handover) {
            let url = format!("http://{pod}{path}?handover={}", epoch.0);
            self.request(http.post(url)).await;
        } else if let Some(path) = probe.copy_now.filter(|_| poll.needs_copy) {
            self.request(http.post(format!("http://{pod}{path}"))).await;
        }
        let metrics = self
            .request(http.get(format!("http://{pod}/metrics")))
            .await;
        if metrics.is_none() && is_ready && poll.target.is_serving_mover() {
            return Ok((address, Sample::default()));
        }
        let metrics = metrics.ok_or_else(|| {
            format!(
                "its pod serves the operator no metrics at port {}",
                probe.port
            )
        })?;
        let mut sample = probe.read(&metrics);
        // A mover knows neither the workload's name nor the member's, so its message has
        // placeholders.
        let names = format!("{} {}", poll.key.argument(), self.stores.cluster.member);
        sample.problem = sample
            .problem
            .map(|problem| problem.replacen("WORKLOAD MEMBER", &names, 1));
        Ok((address, sample))
    }

    /// The body of a successful answer of at most [`MAX_METRICS_BYTES`].
    pub(super) async fn request(&self, request: RequestBuilder) -> Option<String> {
        if let PodAccess::Simulated(answer) = &self.stores.cluster.pods {
            return answer(request.build().ok()?.url().as_str());
        }
        let mut answer = request.send().await.ok()?.error_for_status().ok()?;
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.ok()? {
            body.extend(chunk);
            if body.len() > MAX_METRICS_BYTES {
                return None;
            }
        }
        String::from_utf8(body).ok()
    }

    /// The address of the pod, and whether it is ready.
    async fn find_pod(&self, namespace: &str, selector: &str) -> Result<(IpAddr, bool), String> {
        let pods = self
            .stores
            .objects
            .pods(namespace, &running(selector))
            .await;
        let pods = pods.map_err(|error| format!("its pods cannot be listed: {error}"))?;
        pods.iter()
            .find_map(|pod| Some((address_of(pod)?, fields::is_ready(pod))))
            .ok_or_else(|| format!("no pod with the labels {selector} runs"))
    }
}

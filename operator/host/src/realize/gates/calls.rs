//! The requests of the HTTP and Prometheus gates. A workload names no address: requests go to its
//! own pods and to this host's Prometheus.

use std::time::Duration;

use futures::future::join_all;
use hanse_core::{
    fields,
    id::WorkloadKey,
    rollout::Reading,
    workload::{HttpGate, PrometheusGate},
};
use hanse_operator_member::{
    cluster::allows,
    environment::{PodAccess, http_builder},
};
use reqwest::{Client, Url, redirect::Policy};
use serde_json::Value;

use super::Gates;

/// The timeout of a request. All requests of one kind of gate run concurrently, and end before the
/// next check.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// The label by which an administrator lets the owner's workloads of a namespace query Prometheus,
/// with the value `allowed`.
const METRICS_LABEL: &str = "hanse.dev/metrics";

const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The cause of a failed request. Omits the URL, which may contain credentials.
fn cause(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        format!("no answer within {} s", ANSWER_WITHIN.as_secs())
    } else if error.is_connect() {
        "no connection".to_owned()
    } else {
        "a broken response".to_owned()
    }
}

impl Gates<'_> {
    fn client(&self) -> Result<&Client, String> {
        let client = self.http.get_or_init(|| {
            let builder = || {
                let builder = http_builder().redirect(Policy::none()).no_proxy();
                builder.pool_max_idle_per_host(0).timeout(ANSWER_WITHIN)
            };
            // An image without root certificates can still speak plain HTTP.
            let client = builder().build();
            client
                .or_else(|_| builder().tls_certs_only([]).build())
                .ok()
        });
        client.as_ref().ok_or_else(|| "no HTTP client".to_owned())
    }

    /// The first failure of an HTTP gate. `objects` are the workload's live objects, and `is_ready`
    /// says whether all are ready.
    pub(super) async fn call_pods(
        &self,
        gates: &[HttpGate],
        objects: &[Value],
        pods: &[&Value],
        is_ready: bool,
    ) -> Option<Reading> {
        let mut calls = Vec::new();
        for gate in gates {
            let is_named = |object: &&Value| {
                object["kind"] == "Service" && fields::name(object) == gate.service
            };
            let Some(service) = objects.iter().find(is_named) else {
                continue;
            };
            if is_ready && let Some(failure) = gate.check_service(service, objects, pods) {
                return Some(failure);
            }
            for (pod, address) in gate.targets(service, pods.iter().copied()) {
                calls.push(self.call_pod(gate, pod, format!("http://{address}{}", gate.path)));
            }
        }
        join_all(calls).await.into_iter().flatten().next()
    }

    async fn call_pod(&self, gate: &HttpGate, pod: &str, url: String) -> Option<Reading> {
        let status = self.status_of(&url).await;
        gate.judge(pod, status.as_ref().copied().map_err(String::as_str))
    }

    async fn status_of(&self, url: &str) -> Result<u16, String> {
        if let PodAccess::Simulated(answer) = &self.stores.cluster.pods {
            return answer(url)
                .map(|_| 200)
                .ok_or_else(|| "no connection".to_owned());
        }
        let response = self.client()?.get(url).send().await;
        Ok(response.map_err(|error| cause(&error))?.status().as_u16())
    }

    /// The first failure of a Prometheus gate, or else the first gate without a result.
    pub(super) async fn query(
        &self,
        key: &WorkloadKey,
        gates: &[PrometheusGate],
        namespace: &str,
    ) -> Option<Reading> {
        if gates.is_empty() {
            return None;
        }
        let server = self.prometheus_for(key, namespace).await;
        let mut queries = Vec::new();
        for (number, gate) in gates.iter().enumerate() {
            if server.is_ok() || !gate.optional {
                queries.push(self.query_one(server, number, gate, namespace));
            }
        }
        let readings = join_all(queries).await.into_iter().flatten();
        readings.min_by_key(|reading| !matches!(reading, Reading::Failing(_)))
    }

    /// This host's Prometheus, or the reason why the workload may not query it.
    async fn prometheus_for(
        &self,
        key: &WorkloadKey,
        namespace: &str,
    ) -> Result<&Url, &'static str> {
        let server = self.stores.cluster.prometheus.as_ref();
        let server = server.ok_or("this host lacks the chart value `rollout.prometheus.url`")?;
        if key.owner != self.stores.cluster.owner {
            let hosting = self.stores.terms.hosting.borrow().clone();
            let is_granted = hosting.is_some_and(|hosting| hosting.allows_metrics(key));
            return is_granted
                .then_some(server)
                .ok_or("this host's grant lacks `metrics: true`");
        }
        match allows(self.stores.client, namespace, METRICS_LABEL).await {
            Ok(true) => Ok(server),
            Ok(false) => {
                Err("the namespace in this host lacks the label `hanse.dev/metrics=allowed`")
            }
            Err(_) => Err("this host cannot read the labels of the namespace"),
        }
    }

    async fn query_one(
        &self,
        server: Result<&Url, &'static str>,
        number: usize,
        gate: &PrometheusGate,
        namespace: &str,
    ) -> Option<Reading> {
        let response = match server {
            Ok(server) => {
                self.fetch(server, &gate.query.replace("$namespace", namespace))
                    .await
            }
            Err(why) => Err(why.to_owned()),
        };
        gate.judge(number, response.as_ref().map_err(String::as_str))
    }

    async fn fetch(&self, server: &Url, query: &str) -> Result<Value, String> {
        let mut url = server.clone();
        url.set_path(&format!(
            "{}/api/v1/query",
            server.path().trim_end_matches('/')
        ));
        url.query_pairs_mut().append_pair("query", query);
        let failed = |error| format!("Prometheus gave {}", cause(&error));
        let mut response = self.client()?.get(url).send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend(chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err("the result exceeds 1 MiB: aggregate it".to_owned());
            }
        }
        let status = response.status().as_u16();
        serde_json::from_slice(&body)
            .map_err(|_| format!("Prometheus gave HTTP {status} without JSON"))
    }
}

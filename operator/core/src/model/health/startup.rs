//! Pods that start slowly by design, such as model servers. Their `startupProbe` outranks the
//! progress deadline of their Deployment.

use std::time::Duration;

use serde_json::Value;

use super::{
    fields::{condition, holds, items, number, text},
    kinds::container_words,
};

/// How far a pod is with its start.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Startup<'a> {
    /// It is ready.
    Ready,
    /// It has a node, no container has restarted, and its startup probes allow it this long from
    /// that time in RFC 3339.
    Within(Duration, &'a str),
    /// Nothing says that it is only slow.
    Unready,
}

impl<'a> Startup<'a> {
    /// Reads a Pod.
    #[must_use]
    pub fn of(pod: &'a Value) -> Self {
        if holds(pod, "Ready") {
            return Self::Ready;
        }
        let statuses = || {
            items(pod, "/status/initContainerStatuses")
                .chain(items(pod, "/status/containerStatuses"))
        };
        let has_started = |container: &Value| {
            statuses()
                .any(|status| status["name"] == container["name"] && status["started"] == true)
        };
        let containers = items(pod, "/spec/initContainers").chain(items(pod, "/spec/containers"));
        let probes = containers.filter(|container| !has_started(container));
        let seconds = probes
            .filter_map(|container| container.get("startupProbe"))
            .map(budget)
            .max();
        let is_troubled = container_words(pod).is_some()
            || statuses().any(|status| status["restartCount"].as_u64() > Some(0));
        // A probe counts from the start of its container, which may follow a long download.
        let starts = statuses().map(|status| text(status, "/state/running/startedAt"));
        let since = starts.chain([text(pod, "/status/startTime")]).max();
        match seconds.zip(since.filter(|time| !time.is_empty())) {
            Some((seconds, since)) if !is_troubled => {
                Self::Within(Duration::from_secs(seconds), since)
            }
            Some(_) | None => Self::Unready,
        }
    }
}

/// The seconds after which the kubelet gives a probe up.
fn budget(probe: &Value) -> u64 {
    let field = |pointer, default| number(probe, pointer).unwrap_or(default);
    let tries = field("/periodSeconds", 10).saturating_mul(field("/failureThreshold", 3));
    field("/initialDelaySeconds", 0).saturating_add(tries)
}

/// Takes an exceeded progress deadline out of the status of a Deployment. Returns whether the
/// status had it.
pub fn waive_progress_deadline(deployment: &mut Value) -> bool {
    let is_exceeded = matches!(
        condition(deployment, "Progressing"),
        Some((_, "ProgressDeadlineExceeded", _))
    );
    if is_exceeded && let Some(conditions) = deployment["status"]["conditions"].as_array_mut() {
        conditions.retain(|condition| condition["type"] != "Progressing");
    }
    is_exceeded
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_server_that_loads_for_twenty_minutes_is_starting_until_it_restarts() {
        let probe = json!({"initialDelaySeconds": 60, "failureThreshold": 120});
        let mut pod = json!({"spec": {"containers": [{"name": "model", "startupProbe": probe}]}, "status": {}});
        assert_eq!(Startup::of(&pod), Startup::Unready);
        pod["status"]["startTime"] = json!("2026-01-01T00:00:00Z");
        let budget = Duration::from_mins(21);
        assert_eq!(
            Startup::of(&pod),
            Startup::Within(budget, "2026-01-01T00:00:00Z")
        );
        let running = json!({"running": {"startedAt": "2026-01-01T00:09:00Z"}});
        pod["status"]["containerStatuses"] =
            json!([{"name": "model", "restartCount": 0, "started": false, "state": running}]);
        assert_eq!(
            Startup::of(&pod),
            Startup::Within(budget, "2026-01-01T00:09:00Z")
        );
        for (field, value) in [("restartCount", json!(1)), ("started", json!(true))] {
            let mut pod = pod.clone();
            pod["status"]["containerStatuses"][0][field] = value;
            assert_eq!(Startup::of(&pod), Startup::Unready, "{field}");
        }
    }
}

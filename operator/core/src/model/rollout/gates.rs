//! The gates of a rollout, over the JSON of pods, Services and Prometheus' responses.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use serde_json::Value;

use super::Reading;
use crate::{
    model::fields::{self, items, text},
    workload::{HttpGate, PrometheusGate},
};

/// The most pods that one HTTP gate calls in one check.
const MAX_TARGETS: usize = 16;

/// The pods that ran before the new revision was applied, by UID, each with the restarts of its
/// containers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OldPods(BTreeMap<String, BTreeMap<String, u64>>);

fn restarts(pod: &Value) -> impl Iterator<Item = (&str, u64)> {
    let statuses = items(pod, "/status/initContainerStatuses");
    let statuses = statuses.chain(items(pod, "/status/containerStatuses"));
    statuses.filter_map(|status| Some((text(status, "/name"), status["restartCount"].as_u64()?)))
}

impl OldPods {
    /// Remembers these pods.
    #[must_use]
    pub fn of(pods: &[Value]) -> Self {
        let row = |pod: &Value| {
            let counts = restarts(pod).map(|(name, count)| (name.to_owned(), count));
            (text(pod, "/metadata/uid").to_owned(), counts.collect())
        };
        Self(pods.iter().map(row).collect())
    }

    /// Whether the pod was created after the new revision was applied.
    #[must_use]
    pub fn is_new(&self, pod: &Value) -> bool {
        !self.0.contains_key(text(pod, "/metadata/uid"))
    }

    /// The first container that has restarted more than `most` times since the new revision was
    /// applied. A Job has its own limit.
    #[must_use]
    pub fn check_restarts(&self, pods: &[Value], most: u32) -> Option<Reading> {
        let mut lasting = pods
            .iter()
            .filter(|pod| pod["spec"]["restartPolicy"] != "OnFailure");
        lasting.find_map(|pod| {
            let before = self.0.get(text(pod, "/metadata/uid"));
            restarts(pod).find_map(|(container, count)| {
                let before = before.and_then(|counts| counts.get(container));
                let count = count.saturating_sub(before.copied().unwrap_or(0));
                let name = text(pod, "/metadata/name");
                (count > most.into()).then(|| {
                    Reading::Broken(format!(
                        "maxRestarts is {most}, and container '{container}' of pod '{name}' restarted {count} times"
                    ))
                })
            })
        })
    }
}

impl HttpGate {
    /// The names and addresses of the ready pods behind the gate's port of `service`. A pod in its
    /// node's network is left out, because its address also leads to the node's own ports.
    pub fn targets<'a>(
        &self,
        service: &Value,
        pods: impl Iterator<Item = &'a Value>,
    ) -> Vec<(&'a str, SocketAddr)> {
        let target = |pod: &'a Value| {
            let port = self.port_of(service, pod)?;
            let address: IpAddr = text(pod, "/status/podIP").parse().ok()?;
            Some((text(pod, "/metadata/name"), SocketAddr::new(address, port)))
        };
        let pods = pods.filter(|pod| pod["spec"]["hostNetwork"] != true);
        pods.filter_map(target).take(MAX_TARGETS).collect()
    }

    /// A failure if `service` leads to no pod although the host's `objects` are ready, unless its
    /// pods run only in other hosts.
    #[must_use]
    pub fn check_service(
        &self,
        service: &Value,
        objects: &[Value],
        pods: &[&Value],
    ) -> Option<Reading> {
        let runs_elsewhere = objects.iter().any(|object| {
            object["spec"]["replicas"] == 0 && selects(service, &object["spec"]["template"])
        });
        let has_pod = pods.iter().any(|pod| self.port_of(service, pod).is_some());
        let Self { service, port, .. } = self;
        (!runs_elsewhere && !has_pod).then(|| {
            Reading::Failing(format!(
                "http gate {service}:{port} leads to no ready pod: check the Service's `selector` and `targetPort`"
            ))
        })
    }

    /// The port at which a ready pod serves the gate's port of `service`.
    fn port_of(&self, service: &Value, pod: &Value) -> Option<u16> {
        let is_ready =
            |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
        let serves = selects(service, pod)
            && items(pod, "/status/conditions").any(is_ready)
            && !fields::is_deleting(pod);
        let port = items(service, "/spec/ports").find(|port| port["port"] == self.port)?;
        pod_port(port, pod).filter(|_| serves)
    }

    /// The reading for one pod's answer: its status code, or the reason for its absence.
    #[must_use]
    pub fn judge(&self, pod: &str, answer: Result<u16, &str>) -> Option<Reading> {
        let value = match answer {
            Ok(200..400) => return None,
            Ok(code) => format!("HTTP {code}"),
            Err(why) => why.to_owned(),
        };
        let Self {
            service,
            port,
            path,
        } = self;
        Some(Reading::Failing(format!(
            "http gate {service}:{port}{path} got {value} from pod '{pod}'"
        )))
    }
}

/// Whether a Service selects a pod, or the pods of a template.
fn selects(service: &Value, pod: &Value) -> bool {
    let selector = service["spec"]["selector"].as_object();
    selector.is_some_and(|selector| {
        let mut labels = selector.iter();
        labels.all(|(key, value)| pod["metadata"]["labels"][key] == *value)
    })
}

/// The port of a pod to which a port of a Service leads.
fn pod_port(port: &Value, pod: &Value) -> Option<u16> {
    let number = match &port["targetPort"] {
        Value::Null => &port["port"],
        name @ Value::String(_) => {
            let containers =
                items(pod, "/spec/containers").chain(items(pod, "/spec/initContainers"));
            let mut ports = containers.flat_map(|container| items(container, "/ports"));
            &ports.find(|port| port["name"] == *name)?["containerPort"]
        }
        number => number,
    };
    u16::try_from(number.as_u64()?).ok()
}

impl PrometheusGate {
    /// The reading for a response of `/api/v1/query`, or for the reason for its absence. `number`
    /// is the gate's position in its list.
    #[must_use]
    pub fn judge(&self, number: usize, response: Result<&Value, &str>) -> Option<Reading> {
        let gate = format!("prometheus gate {number}");
        let values = match response.map_err(str::to_owned).and_then(values) {
            Ok(values) => values,
            Err(why) => {
                return Some(Reading::Inconclusive(format!(
                    "{gate} has no result: {why}"
                )));
            }
        };
        let (min, max) = self.bounds()?;
        if let Some(value) = values.iter().find(|value| **value > max) {
            return Some(Reading::Failing(format!("{gate} is {value}, above {max}")));
        }
        if let Some(value) = values.iter().find(|value| **value < min) {
            return Some(Reading::Failing(format!("{gate} is {value}, below {min}")));
        }
        let has_gap = values.iter().any(|value| value.is_nan());
        has_gap.then(|| Reading::Inconclusive(format!("{gate} has no result: its value is NaN")))
    }
}

/// The values of a scalar or a vector, at least one.
fn values(response: &Value) -> Result<Vec<f64>, String> {
    if response["status"] != "success" {
        return Err(format!("Prometheus says '{}'", text(response, "/error")));
    }
    let samples: Vec<_> = match text(response, "/data/resultType") {
        "scalar" => vec![text(response, "/data/result/1")],
        "vector" => {
            let series = items(response, "/data/result");
            series.map(|series| text(series, "/value/1")).collect()
        }
        _ => return Err("the query must return an instant vector or a scalar".to_owned()),
    };
    if samples.is_empty() {
        return Err("the query returned no series".to_owned());
    }
    let parse = |sample: &&str| sample.parse().unwrap_or(f64::NAN);
    Ok(samples.iter().map(parse).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, restarts: u64) -> Value {
        json!({
            "metadata": {"name": name, "uid": name, "labels": {"app": "web"}},
            "spec": {"containers": [{"ports": [{"name": "http", "containerPort": 8080}]}]},
            "status": {
                "podIP": "10.0.0.7", "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "app", "restartCount": restarts}],
            },
        })
    }

    #[test]
    fn only_restarts_since_the_edit_count() {
        let old = OldPods::of(&[pod("old", 40)]);
        assert_eq!(
            old.check_restarts(&[pod("old", 42), pod("new", 2)], 2),
            None
        );
        let reading = old.check_restarts(&[pod("old", 40), pod("new", 3)], 2);
        let gate = "maxRestarts is 2, and container 'app' of pod 'new' restarted 3 times";
        assert_eq!(reading, Some(Reading::Broken(gate.to_owned())));
    }

    #[test]
    fn an_http_gate_calls_the_ready_pods_of_its_service() {
        let gate = json!({"service": "web", "port": 80, "path": "/"});
        let gate: HttpGate = serde_json::from_value(gate).unwrap();
        let service = json!({"spec": {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}]}});
        let mut pods = ["serves", "other", "unready", "node"].map(|name| pod(name, 0));
        pods[1]["metadata"]["labels"] = json!({});
        pods[2]["status"]["conditions"] = json!([]);
        pods[3]["spec"]["hostNetwork"] = json!(true);
        let expected = [("serves", "10.0.0.7:8080".parse().unwrap())];
        assert_eq!(gate.targets(&service, pods.iter()), expected);
    }

    #[test]
    fn a_service_without_pods_fails_unless_they_run_elsewhere() {
        let gate = json!({"service": "web", "port": 80, "path": "/"});
        let gate: HttpGate = serde_json::from_value(gate).unwrap();
        let fails = |app: &str, port: &str, replicas: u32| {
            let service = json!({"spec": {"selector": {"app": app}, "ports": [{"port": 80, "targetPort": port}]}});
            let deployment = json!({"spec": {"replicas": replicas, "template": pod("", 0)}});
            let running = pod("web", 0);
            let pods = vec![&running; replicas as usize];
            gate.check_service(&service, &[deployment], &pods).is_some()
        };
        assert!(!fails("web", "http", 1) && !fails("web", "http", 0));
        assert!(fails("wbe", "http", 1) && fails("web", "htpt", 1));
    }

    #[test]
    fn a_query_without_a_number_neither_passes_nor_fails() {
        let gate: PrometheusGate =
            serde_json::from_value(json!({"query": "x", "max": "0.5"})).unwrap();
        let judge = |values: &[&str]| {
            let series: Vec<_> = values
                .iter()
                .map(|value| json!({"value": [1, value]}))
                .collect();
            let response =
                json!({"status": "success", "data": {"resultType": "vector", "result": series}});
            gate.judge(0, Ok(&response))
        };
        assert_eq!(judge(&["0.5", "0"]), None);
        let above = |value: &str| {
            Some(Reading::Failing(format!(
                "prometheus gate 0 is {value}, above 0.5"
            )))
        };
        assert_eq!(judge(&["NaN", "0.75"]), above("0.75"));
        assert_eq!(judge(&["+Inf"]), above("inf"));
        for values in [&[][..], &["NaN"], &["0", "NaN"]] {
            assert!(matches!(judge(values), Some(Reading::Inconclusive(_))));
        }
    }
}

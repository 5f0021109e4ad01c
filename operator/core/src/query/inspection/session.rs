//! A shell or a tunnel into one pod. Towards the user's `kubectl`, the host acts as an API server
//! that has only this pod.
//!
//! ```text
//!  kubectl ─► plugin ─► own API server ─► own operator ─► voter ◄─ host ─► host's API server
//!     └────────────────────── TLS, with a certificate for this session alone ──────┘
//! ```

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    id::{Digest, MemberName, PrivateKey},
    model::fields::{self, items, text},
};

/// The name in the certificate of each session.
pub const SESSION_SERVER_NAME: &str = "hanse-session";

const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The voter that joins the connections of both sides, so that neither side needs an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Meeting {
    /// The voter.
    pub voter: MemberName,
    /// A random number.
    pub id: Digest,
}

impl Meeting {
    /// A meeting at `voter`.
    #[must_use]
    pub fn new(voter: MemberName, id: Digest) -> Self {
        Self { voter, id }
    }

    /// The proof that the member with `key` has chosen this meeting. Its operators take only such a
    /// plugin to the voter.
    #[must_use]
    pub fn ticket(&self, key: &PrivateKey) -> Digest {
        let parts = [
            &b"hanse/meeting/v1\0"[..],
            &key.seed(),
            &self.id.0,
            self.voter.as_str().as_bytes(),
        ];
        Digest(Sha256::digest(parts.concat()).into())
    }
}

/// The inputs of `kubectl` for one session. `Debug` leaves the key out.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PodCredentials {
    /// The pod's namespace in the host.
    pub namespace: String,
    /// The pod's name.
    pub pod: String,
    /// The certificate of both sides, in PEM.
    pub certificate: String,
    /// Its private key, in PEM.
    pub key: String,
    /// The `spec.ports` of the Service that the user has named in place of a pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_ports: Vec<Value>,
}

impl std::fmt::Debug for PodCredentials {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "PodCredentials({}/{})", self.namespace, self.pod)
    }
}

impl PodCredentials {
    /// The credentials for the `Pod` object `pod`.
    #[must_use]
    pub fn new(pod: &Value, certificate: String, key: String) -> Self {
        let [namespace, pod] =
            ["/metadata/namespace", "/metadata/name"].map(|field| text(pod, field).to_owned());
        Self {
            namespace,
            pod,
            certificate,
            key,
            service_ports: Vec::new(),
        }
    }

    /// An argument of `kubectl port-forward` with the pod's port in place of the Service's; `None`
    /// if the Service lacks that port.
    #[must_use]
    pub fn to_pod_port(&self, argument: &str) -> Option<String> {
        if self.service_ports.is_empty() {
            return Some(argument.to_owned());
        }
        let (local, remote) = argument.split_once(':').unzip();
        let remote = remote.unwrap_or(argument);
        let is_asked = |port: &&Value| {
            port["name"] == remote
                || remote
                    .parse()
                    .is_ok_and(|number: u16| port["port"] == number)
        };
        let port = self.service_ports.iter().find(is_asked)?;
        let local = local.map_or_else(|| port["port"].to_string(), str::to_owned);
        let target = &port["targetPort"];
        Some(format!(
            "{local}:{}",
            target
                .as_str()
                .map_or_else(|| target.to_string(), str::to_owned)
        ))
    }
}

fn is_running(pod: &Value) -> bool {
    pod["status"]["phase"] == "Running" && !fields::is_deleting(pod)
}

/// The first running pod that `service` selects.
#[must_use]
pub fn find_pod_of<'a>(pods: &'a [Value], service: &Value) -> Option<&'a Value> {
    let selector = service["spec"]["selector"].as_object()?;
    pods.iter().find(|pod| {
        is_running(pod)
            && selector
                .iter()
                .all(|(label, value)| pod["metadata"]["labels"][label] == *value)
    })
}

/// The running pod with this name, or the first running pod of the controller `TYPE/NAME`.
#[must_use]
pub fn find_pod<'a>(pods: &'a [Value], asked: &str) -> Option<&'a Value> {
    let (kind, name) = asked.split_once('/').unwrap_or(("pod", asked));
    let added_parts = match kind.split('.').next()? {
        "po" | "pod" | "pods" => {
            return pods.iter().find(|pod| text(pod, "/metadata/name") == name);
        }
        "deploy" | "deployment" | "deployments" => 2,
        "sts" | "statefulset" | "statefulsets" | "ds" | "daemonset" | "daemonsets" | "job"
        | "jobs" => 1,
        _ => return None,
    };
    pods.iter().find(|pod| {
        let suffix = text(pod, "/metadata/name")
            .strip_prefix(name)
            .and_then(|rest| rest.strip_prefix('-'));
        suffix.is_some_and(|suffix| suffix.split('-').count() == added_parts) && is_running(pod)
    })
}

/// The host's decision about a request of `kubectl`.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PodRequest {
    /// The host answers with this document.
    Document(Value),
    /// The host passes the request on to this subresource of the pod.
    Stream(&'static str),
    /// The request is about anything else.
    Unknown,
}

impl PodRequest {
    /// The request for `path` in a session with `pod`.
    #[must_use]
    pub fn of(path: &str, pod: &Value) -> Self {
        let own = format!(
            "/api/v1/namespaces/{}/pods/{}",
            text(pod, "/metadata/namespace"),
            text(pod, "/metadata/name")
        );
        let pods = json!({"name": "pods", "singularName": "pod", "namespaced": true, "kind": "Pod", "verbs": ["get"]});
        match (path, path.strip_prefix(&own)) {
            ("/api", _) => Self::Document(json!({"kind": "APIVersions", "versions": ["v1"]})),
            ("/apis", _) => {
                Self::Document(json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": []}))
            }
            ("/api/v1", _) => Self::Document(
                json!({"kind": "APIResourceList", "groupVersion": "v1", "resources": [pods]}),
            ),
            (_, Some("")) => Self::Document(outline(pod)),
            (_, Some("/exec")) => Self::Stream("exec"),
            (_, Some("/portforward")) => Self::Stream("portforward"),
            _ => Self::Unknown,
        }
    }
}

/// The fields by which `kubectl` chooses a container and a port.
fn outline(pod: &Value) -> Value {
    let containers = |list| -> Vec<_> {
        items(pod, list)
            .map(|it| json!({"name": it["name"], "ports": it["ports"]}))
            .collect()
    };
    let mut metadata =
        json!({"name": pod["metadata"]["name"], "namespace": pod["metadata"]["namespace"]});
    if let Some(name) = pod["metadata"]["annotations"].get(DEFAULT_CONTAINER) {
        metadata["annotations"] = json!({DEFAULT_CONTAINER: name});
    }
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {"phase": pod["status"]["phase"]},
        "spec": {"containers": containers("/spec/containers"), "initContainers": containers("/spec/initContainers")},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str) -> Value {
        json!({"metadata": {"name": name, "namespace": "shop"}, "status": {"phase": "Running"}})
    }

    #[test]
    fn a_controller_stands_for_its_own_pod() {
        let pods = ["blog-db-0", "blog-web-5d8-x2x", "blog-0"].map(pod);
        let found = |asked| find_pod(&pods, asked).map(|pod| text(pod, "/metadata/name"));
        assert_eq!(found("blog-db-0"), Some("blog-db-0"));
        assert_eq!(found("deploy/blog-web"), Some("blog-web-5d8-x2x"));
        assert_eq!(found("sts/blog"), Some("blog-0"));
        assert_eq!(found("blog-db"), None);
    }

    #[test]
    fn a_port_of_a_service_stands_for_its_target() {
        let mut credentials = PodCredentials::new(&pod("web"), String::new(), String::new());
        credentials.service_ports = vec![
            json!({"name": "web", "port": 80, "targetPort": "http"}),
            json!({"port": 443, "targetPort": 8443}),
        ];
        for (asked, expected) in [
            ("80", "80:http"),
            ("web", "80:http"),
            (":443", ":8443"),
            ("9000:443", "9000:8443"),
        ] {
            assert_eq!(credentials.to_pod_port(asked).as_deref(), Some(expected));
        }
        assert_eq!(credentials.to_pod_port("8443"), None);
    }

    #[test]
    fn a_session_reaches_only_the_streams_of_its_pod() {
        let request =
            |path: &str| PodRequest::of(&format!("/api/v1/namespaces/{path}"), &pod("db-1"));
        assert_eq!(request("shop/pods/db-1/exec"), PodRequest::Stream("exec"));
        for path in [
            "shop/pods/db-10/exec",
            "shop/pods/db-1/../db-2/exec",
            "shop/pods/db-1/proxy",
            "bank/pods/db-1/exec",
            "shop/secrets",
        ] {
            assert_eq!(request(path), PodRequest::Unknown, "{path}");
        }
    }
}

//! The Services of a workload that gateways forward.

use serde::{Deserialize, Serialize};

use super::services::{ENDPOINTS_ANNOTATION, selects};
use crate::{
    json::Json,
    level::Level,
    workload::{LocalService, Manifest, WorkloadSpec},
};

/// The label of gateway pods. A `NetworkPolicy` that names it is taken to let them pass.
pub const GATEWAY_LABEL: &str = "hanse.dev/gateway";

/// The most ports of a forwarded Service. Each takes a port of the gateway pods.
const MAX_PORTS: usize = 16;

/// The most bytes of a forwarded Service's selector and ports, as JSON. A table must fit a
/// `ConfigMap`.
const MAX_SHAPE_BYTES: usize = 2_048;

/// A longer `appProtocol` is left out.
const MAX_PROTOCOL_BYTES: usize = 64;

/// The part of a Service that a member needs to stand in for it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceShape {
    /// `spec.selector`.
    pub selector: Json,
    /// `spec.ports`.
    pub ports: Vec<ServicePort>,
}

/// One TCP port of a Service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServicePort {
    /// Empty for the only port.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The port that clients call.
    pub port: u16,
    /// The number or name of the pods' port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_port: Option<Json>,
    /// The hint for proxies, such as `kubernetes.io/h2c`. Voters do not certify it, because earlier
    /// releases drop it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_protocol: Option<String>,
}

impl WorkloadSpec {
    /// The Services of which pods in other members can reach each port through gateways.
    #[must_use]
    pub fn forwarded_services(&self) -> Vec<(LocalService, ServiceShape)> {
        self.services_with_tcp()
            .filter(|(manifest, ..)| is_plain(manifest))
            .map(|(_, service, shape)| (service, shape))
            .collect()
    }

    /// The Services that gateways forward at `level`, each with its manifest.
    pub(crate) fn exported_services(
        &self,
        level: Level,
    ) -> impl Iterator<Item = (&Manifest, LocalService, ServiceShape)> {
        self.services_with_tcp()
            .filter(move |(manifest, ..)| level >= Level::SAFE_DATA || is_plain(manifest))
    }

    fn services_with_tcp(&self) -> impl Iterator<Item = (&Manifest, LocalService, ServiceShape)> {
        self.services_with_backends()
            .filter(|(manifest, _)| self.is_forwarded(manifest))
            .filter_map(|(manifest, service)| {
                Some((manifest, service, self.shape_of(manifest).ok()?))
            })
    }

    /// A sentence about each Service that gateways cannot forward whole. An annotated Service has
    /// none: its author has chosen.
    #[must_use]
    pub fn forwarding_warnings(&self, level: Level) -> Vec<String> {
        let mut warnings = Vec::new();
        for (manifest, service) in self.services_with_backends() {
            let cause = match self.shape_of(manifest) {
                _ if !self.is_forwarded(manifest) => continue,
                Ok(_) if level < Level::SAFE_DATA && !is_plain(manifest) => {
                    "it is headless or has a port that is not TCP, which needs level 4"
                }
                Ok(_) if has_only_tcp(manifest) => continue,
                Ok(_) => "gateways forward only its TCP ports",
                Err(cause) => cause,
            };
            warnings.push(format!(
                "Service {} does not reach across members: {cause}",
                service.name
            ));
        }
        warnings
    }

    /// The names of the forwarded Services that need no local endpoint beside a gateway. A gateway
    /// hides the address of a caller from outside the cluster, and a `NetworkPolicy` may refuse the
    /// gateway.
    pub(crate) fn services_left_to_gateways(&self) -> Vec<String> {
        if self.manifests.iter().any(may_block_gateways) {
            return Vec::new();
        }
        let mut names: Vec<_> = self
            .forwarded_services()
            .into_iter()
            .map(|(service, _)| service.name)
            .collect();
        names.retain(|name| !self.exposes_service(name));
        names
    }

    /// The manifests whose pods are behind the Service `name`.
    pub(crate) fn behind_service(&self, name: &str) -> impl Iterator<Item = &Manifest> {
        let service = self
            .manifests
            .iter()
            .find(|it| it.group_kind().is("", "Service") && it.name == name);
        let backends = self.manifests.iter();
        backends.filter(move |backend| service.is_some_and(|service| selects(service, backend)))
    }

    /// Whether the Service `name` has callers from outside the cluster.
    #[must_use]
    pub fn exposes_service(&self, name: &str) -> bool {
        self.manifests.iter().any(|it| exposes(it, name))
    }

    /// With the annotation, a Service is either local or left to a service mesh.
    fn is_forwarded(&self, service: &Manifest) -> bool {
        service.annotation(ENDPOINTS_ANNOTATION).is_none() && self.is_local(service)
    }

    /// The selector and the TCP ports of a Service, or the reason why gateways cannot forward it.
    fn shape_of(&self, service: &Manifest) -> Result<ServiceShape, &'static str> {
        let spec = &service.object()["spec"];
        if spec["type"] == "ExternalName" {
            return Err("it has no cluster IP");
        }
        if spec["internalTrafficPolicy"] == "Local" {
            return Err("its internalTrafficPolicy is Local");
        }
        let ports = spec["ports"].as_array().unwrap_or_default();
        let mut shape = ServiceShape {
            selector: spec["selector"].clone(),
            ports: ports.iter().filter_map(port_of).collect(),
        };
        if service.is_headless() {
            shape.ports = self.ports_of_pods(service, shape.ports);
        }
        if !(1..=MAX_PORTS).contains(&shape.ports.len()) {
            return Err("it needs 1 to 16 TCP ports");
        }
        if serde_json::to_vec(&shape).map_or(true, |bytes| bytes.len() > MAX_SHAPE_BYTES) {
            return Err("its selector and ports exceed 2,048 bytes");
        }
        for port in &mut shape.ports {
            let written = ports
                .iter()
                .find(|it| it["name"].as_str().unwrap_or_default() == port.name);
            let protocol = written.and_then(|it| it["appProtocol"].as_str());
            port.app_protocol = protocol
                .filter(|it| it.len() <= MAX_PROTOCOL_BYTES)
                .map(str::to_owned);
        }
        Ok(shape)
    }
}

/// Whether gateways forward all of a Service below level 4.
fn is_plain(service: &Manifest) -> bool {
    !service.is_headless() && has_only_tcp(service)
}

fn has_only_tcp(service: &Manifest) -> bool {
    let ports = service.object()["spec"]["ports"].as_array();
    ports.is_some_and(|ports| ports.iter().all(|port| port_of(port).is_some()))
}

fn port_of(port: &Json) -> Option<ServicePort> {
    if port["protocol"].as_str().is_some_and(|it| it != "TCP") {
        return None;
    }
    Some(ServicePort {
        name: port["name"].as_str().unwrap_or_default().to_owned(),
        port: u16::try_from(port["port"].as_u64()?).ok()?,
        target_port: port.get("targetPort").filter(|it| !it.is_null()).cloned(),
        app_protocol: None,
    })
}

/// Whether `manifest` leads callers from outside the namespace to `service`.
fn exposes(manifest: &Manifest, service: &str) -> bool {
    let object = manifest.object();
    let spec = &object["spec"];
    let references = match manifest.kind.as_str() {
        "Service" => {
            let is_internal = spec["type"].as_str().is_none_or(|it| it == "ClusterIP");
            return manifest.name == service && !(is_internal && spec["externalIPs"].is_null());
        }
        "CustomResourceDefinition" => &spec["conversion"],
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => &object["webhooks"],
        "Ingress" | "APIService" | "HTTPProxy" | "VirtualService" => spec,
        kind if kind.contains("Route") => spec,
        _ => return false,
    };
    names_service(references, service)
}

/// Whether any text in `json` is the name of `service`, or a host name that begins with it.
fn names_service(json: &Json, service: &str) -> bool {
    json.as_str().and_then(|text| text.split('.').next()) == Some(service)
        || json.parts().any(|it| names_service(it, service))
}

/// Whether a selector in `json` has the label of gateway pods, in `matchLabels` or
/// `matchExpressions`.
fn names_gateways(json: &Json) -> bool {
    *json == GATEWAY_LABEL || json.get(GATEWAY_LABEL).is_some() || json.parts().any(names_gateways)
}

/// Whether `manifest` is a `NetworkPolicy` with a direction that is neither open to all peers nor
/// names the gateways.
fn may_block_gateways(manifest: &Manifest) -> bool {
    if manifest.kind != "NetworkPolicy" {
        return false;
    }
    let spec = &manifest.object()["spec"];
    let blocks = |kind: &str, field: &str, peers: &str| {
        let rules = spec[field].as_array().unwrap_or_default();
        let applies = match spec["policyTypes"].as_array() {
            Some(kinds) => kinds.iter().any(|it| *it == kind),
            None => kind == "Ingress" || !rules.is_empty(),
        };
        // Gateways listen on ports of their own, so an egress rule with ports does not reach them.
        let passes = |rule: &Json| {
            let is_open = rule[peers].as_array().is_none_or(<[Json]>::is_empty);
            is_open && (kind == "Ingress" || rule["ports"].is_null())
                || names_gateways(&rule[peers])
        };
        applies && !rules.iter().any(passes)
    };
    blocks("Ingress", "ingress", "from") || blocks("Egress", "egress", "to")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn cache(patch: &Value, other: Option<Value>) -> WorkloadSpec {
        let mut service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "cache"},
            "spec": {"selector": {"app": "cache"}, "ports": [{"port": 6379}]},
        });
        json_patch::merge(&mut service, patch);
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "cache"},
            "spec": {"template": {"metadata": {"labels": {"app": "cache"}}}},
        });
        let manifests = [service, deployment].into_iter().chain(other).collect();
        let rules = PlacementRules::new(Mode::Divided);
        WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap()).unwrap()
    }

    /// Whether Service `cache` is forwarded, and whether it is left to gateways.
    fn verdict(patch: &Value, other: Option<Value>) -> (bool, bool) {
        let spec = cache(patch, other);
        (
            !spec.forwarded_services().is_empty(),
            !spec.services_left_to_gateways().is_empty(),
        )
    }

    #[test]
    fn only_tcp_services_with_a_cluster_ip_are_forwarded() {
        assert_eq!(verdict(&json!({}), None), (true, true));
        let balanced = json!({"spec": {"type": "LoadBalancer"}});
        assert_eq!(verdict(&balanced, None), (true, false));
        for patch in [
            json!({"spec": {"clusterIP": "None"}}),
            json!({"spec": {"ports": [{"port": 53}, {"port": 53, "protocol": "UDP"}]}}),
            json!({"spec": {"selector": {"app": "other"}}}),
            json!({"spec": {"ports": [{"port": 80, "targetPort": "x".repeat(MAX_SHAPE_BYTES)}]}}),
            json!({"spec": {"internalTrafficPolicy": "Local"}}),
            json!({"metadata": {"annotations": {ENDPOINTS_ANNOTATION: "Local"}}}),
            json!({"metadata": {"annotations": {ENDPOINTS_ANNOTATION: "Anywhere"}}}),
        ] {
            assert_eq!(verdict(&patch, None), (false, false), "{patch}");
        }
    }

    #[test]
    fn a_forwarded_port_keeps_its_application_protocol() {
        let ports = json!([{"name": "grpc", "port": 81, "appProtocol": "kubernetes.io/h2c"}, {"name": "web", "port": 80}]);
        let spec = cache(&json!({"spec": {"ports": ports}}), None);
        assert_eq!(json!(spec.forwarded_services()[0].1.ports), ports);
    }

    #[test]
    fn a_udp_port_keeps_no_tcp_port_out_from_level_4_on() {
        let ports =
            json!([{"name": "quic", "port": 443, "protocol": "UDP"}, {"name": "tls", "port": 443}]);
        let spec = cache(&json!({"spec": {"ports": ports}}), None);
        let exported = |level| -> Vec<String> {
            let services = spec.exported_services(level);
            let ports = services.flat_map(|(_, _, shape)| shape.ports);
            ports.map(|port| port.name).collect()
        };
        assert_eq!(exported(Level::SAFE_DATA), ["tls"]);
        assert_eq!(exported(Level::TRUST), [""; 0]);
    }

    #[test]
    fn a_service_that_is_not_forwarded_whole_is_named_with_the_cause() {
        let udp = json!({"name": "udp", "port": 53, "protocol": "UDP"});
        let mixed = json!([udp, {"name": "tcp", "port": 53}]);
        for (spec, cause) in [
            (json!({"type": "ExternalName"}), "it has no cluster IP"),
            (json!({"ports": [udp]}), "it needs 1 to 16 TCP ports"),
            (
                json!({"ports": mixed}),
                "gateways forward only its TCP ports",
            ),
        ] {
            assert_eq!(
                cache(&json!({"spec": spec}), None).forwarding_warnings(Level::SAFE_DATA),
                [format!(
                    "Service cache does not reach across members: {cause}"
                )]
            );
            let chosen =
                json!({"spec": spec, "metadata": {"annotations": {ENDPOINTS_ANNOTATION: "Local"}}});
            assert_eq!(
                cache(&chosen, None).forwarding_warnings(Level::SAFE_DATA),
                [""; 0]
            );
        }
        let headless = cache(&json!({"spec": {"clusterIP": "None"}}), None);
        assert_eq!(headless.forwarding_warnings(Level::SAFE_DATA), [""; 0]);
        assert!(headless.forwarding_warnings(Level::TRUST)[0].ends_with("needs level 4"));
        assert_eq!(
            cache(&json!({}), None).forwarding_warnings(Level::SAFE_DATA),
            [""; 0]
        );
    }

    #[test]
    fn ingresses_and_network_policies_keep_a_service_local() {
        let is_left = |kind: &str, spec: Value| {
            let other = json!({"apiVersion": "networking.k8s.io/v1", "kind": kind, "metadata": {"name": "cache"}, "spec": spec});
            verdict(&json!({}), Some(other)).1
        };
        let ingress = |name: &str| json!({"defaultBackend": {"service": {"name": name}}});
        assert!(!is_left("Ingress", ingress("cache")));
        assert!(is_left("Ingress", ingress("web")));
        let from = |label: &str| json!({"ingress": [{"from": [{"podSelector": {"matchLabels": {label: "x"}}}]}]});
        assert!(!is_left("NetworkPolicy", from("app")));
        assert!(is_left("NetworkPolicy", from(GATEWAY_LABEL)));
        assert!(!is_left("NetworkPolicy", json!({"podSelector": {}})));
        let egress =
            |rule: Value| json!({"ingress": [{"ports": [{"port": 6379}]}], "egress": [rule]});
        assert!(is_left("NetworkPolicy", egress(json!({}))));
        assert!(!is_left(
            "NetworkPolicy",
            egress(json!({"ports": [{"port": 53}]}))
        ));
    }
}

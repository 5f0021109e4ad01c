//! The objects that lead a tenant's pods to the gateway. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
};

use hanse_core::{
    gateway::{Addressing, MAX_BACKENDS, SharedService, Table},
    workload::{Departure, Manifest},
};
use hanse_crds::names;
use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};
use kube::{Resource, ResourceExt as _};
use serde_json::{Value, json};

const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";
const MANAGED_BY_LABEL: &str = "endpointslice.kubernetes.io/managed-by";
const NO_CLUSTER_IP: &str = "None";
const MANAGER: &str = "gateway.hanse.dev";

/// The label selector of the `EndpointSlice`s that lead to the gateway.
pub(super) fn slice_selector() -> String {
    format!("{MANAGED_BY_LABEL}={MANAGER}")
}

pub(super) fn label<'a>(object: &'a impl Resource, key: &str) -> Option<&'a str> {
    object.labels().get(key).map(String::as_str)
}

pub(super) fn leads_to_gateway(slice: &EndpointSlice) -> bool {
    label(slice, MANAGED_BY_LABEL) == Some(MANAGER)
}

/// Whether a workload's Service can become a stand-in as it is, instead of being deleted and
/// created again.
pub(super) fn can_stand_in(service: &Service) -> bool {
    let manifest = serde_json::to_value(service)
        .ok()
        .and_then(|it| Manifest::try_from(it).ok());
    manifest.is_some_and(|it| it.retention(Departure::Deleted).is_none())
        && !service
            .annotations()
            .contains_key(names::ADOPTED_ANNOTATION)
        && service.spec.as_ref().and_then(|it| it.type_.as_deref()) == Some("ClusterIP")
}

/// The Service that stands in for a Service of a workload that runs elsewhere. It keeps the
/// selector, so that nothing but its labels changes when the workload comes or goes.
pub(super) fn stand_in(name: &str, service: &SharedService) -> Value {
    let labels = json!({
        names::STAND_IN_LABEL: names::TRUE,
        names::WORKLOAD_LABEL: service.workload.id(),
        names::OWNER_LABEL: service.workload.owner,
    });
    let mut spec = json!(service.shape);
    match service.addressing {
        Addressing::Headless => spec["clusterIP"] = json!(NO_CLUSTER_IP),
        Addressing::Proxy { .. } => spec = json!({"ports": service.shape.ports}),
        _ => {}
    }
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": name, "labels": labels},
        "spec": spec,
    })
}

/// `None` for a headless Service.
pub(super) fn cluster_ip(service: &Service) -> Option<IpAddr> {
    service.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
}

/// The name of the `EndpointSlice` of a Service. Kubernetes generates no name with a dot.
pub(super) fn slice_name(service: &str) -> String {
    format!("{service}.hanse-gateway")
}

/// The `EndpointSlice` that leads from a Service to the gateway pods. With
/// `externalTrafficPolicy: Local`, only their nodes take callers.
pub(super) fn gateway_slice(
    name: &str,
    table: &Table,
    gateways: &BTreeMap<IpAddr, Option<String>>,
) -> Option<Value> {
    let forwards = table.forwards.get(name)?.iter();
    let ports = forwards.map(|(port, forward)| (port, forward.listen));
    let endpoints: Vec<_> = gateways
        .iter()
        .map(|(address, node)| (*address, node.as_deref()))
        .collect();
    endpoint_slice(name, table, ports, "nodeName", &endpoints)
}

/// The `EndpointSlice` that leads from a headless Service to its proxies. `proxy_ip` looks up a
/// proxy's cluster IP by the proxy's name.
pub(super) fn headless_slice(
    name: &str,
    table: &Table,
    proxy_ip: impl Fn(&str) -> Option<IpAddr>,
) -> Option<Value> {
    let mut endpoints = Vec::new();
    for (proxy, shared) in &table.view.services {
        if let Addressing::Proxy { service, pod } = &shared.addressing
            && service == name
        {
            endpoints.extend(proxy_ip(proxy).map(|address| (address, pod.as_deref())));
        }
    }
    let ports = table.view.services.get(name)?.shape.ports.iter();
    let ports = ports.map(|port| (&port.name, port.port));
    endpoint_slice(name, table, ports, "hostname", &endpoints)
}

/// `ports` has names and numbers, and `endpoints` has addresses, each with its value for `field`.
fn endpoint_slice<'a>(
    name: &str,
    table: &Table,
    ports: impl Iterator<Item = (&'a String, u16)>,
    field: &str,
    endpoints: &[(IpAddr, Option<&str>)],
) -> Option<Value> {
    let labels = json!({
        SERVICE_NAME_LABEL: name,
        MANAGED_BY_LABEL: MANAGER,
        names::WORKLOAD_LABEL: table.view.services.get(name)?.workload.id(),
    });
    let ports: Vec<_> = ports
        .map(|(port, number)| json!({"name": port, "port": number, "protocol": "TCP"}))
        .collect();
    let (first, _) = endpoints.first()?;
    let mut entries = Vec::new();
    for (address, value) in endpoints {
        let mut entry = json!({"addresses": [address], "conditions": {"ready": true}});
        if let Some(value) = value {
            entry[field] = json!(value);
        }
        entries.push(entry);
    }
    Some(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": slice_name(name), "labels": labels},
        "addressType": if first.is_ipv4() { "IPv4" } else { "IPv6" },
        "ports": ports, "endpoints": entries,
    }))
}

/// Whether `live` has each field of `wanted`, and lists of the same length.
pub(super) fn has_fields(live: &Value, wanted: &Value) -> bool {
    match (live, wanted) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, it)| has_fields(&live[name], it))
        }
        (Value::Array(items), Value::Array(wanted)) => {
            items.len() == wanted.len()
                && items
                    .iter()
                    .zip(wanted)
                    .all(|(live, it)| has_fields(live, it))
        }
        _ => live == wanted,
    }
}

/// The name of the Service of `slice`, unless the slice leads to the gateway.
pub(super) fn service_of(slice: &EndpointSlice) -> Option<&str> {
    label(slice, SERVICE_NAME_LABEL).filter(|_| !leads_to_gateway(slice))
}

/// Whether kube-proxy leads callers from outside the cluster to a Service.
pub(super) fn has_outside_callers(service: &Service) -> bool {
    let spec = service.spec.as_ref();
    spec.is_some_and(|spec| {
        matches!(spec.type_.as_deref(), Some("LoadBalancer" | "NodePort"))
            || spec.external_ips.is_some()
    })
}

/// Whether a pod is terminating and still serves. kube-proxy uses such pods while a Service has no
/// ready endpoint.
pub(super) fn has_terminating_pod(slice: &EndpointSlice) -> bool {
    let mut conditions = slice
        .endpoints
        .iter()
        .filter_map(|endpoint| endpoint.conditions.as_ref());
    conditions
        .any(|conditions| conditions.serving == Some(true) && conditions.terminating == Some(true))
}

/// The ready endpoints of a port, or only the endpoint `hostname`. Only the tenant's `pods` count,
/// so that no `EndpointSlice` can aim the gateway at another address.
pub(super) fn backends(
    slices: &[&EndpointSlice],
    port: &str,
    hostname: Option<&str>,
    pods: &BTreeSet<IpAddr>,
) -> Vec<SocketAddr> {
    let mut backends = BTreeSet::new();
    for slice in slices {
        let mut ports = slice.ports.iter().flatten();
        let found = ports.find(|it| it.name.as_deref().unwrap_or_default() == port);
        let Some(number) = found.and_then(|it| u16::try_from(it.port?).ok()) else {
            continue;
        };
        let addresses = slice
            .endpoints
            .iter()
            .filter(|endpoint| hostname.is_none() || endpoint.hostname.as_deref() == hostname)
            .filter(|it| it.conditions.as_ref().and_then(|it| it.ready) != Some(false))
            .filter_map(|it| it.addresses.first()?.parse().ok())
            .filter(|it| pods.contains(it));
        backends.extend(addresses.map(|address| SocketAddr::new(address, number)));
    }
    backends.into_iter().take(MAX_BACKENDS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ready_pods_of_the_tenant_are_backends() {
        let endpoint = |address: &str, ready: bool| json!({"addresses": [address], "conditions": {"ready": ready}});
        let slice = serde_json::from_value(json!({
            "addressType": "IPv4", "ports": [{"name": "metrics", "port": 9121}, {"name": "redis", "port": 6379}],
            "endpoints": [endpoint("10.0.0.1", true), endpoint("10.0.0.2", false), endpoint("10.9.9.9", true)],
        }))
        .unwrap();
        let pods = ["10.0.0.1", "10.0.0.2"]
            .map(|it| it.parse().unwrap())
            .into();
        assert_eq!(
            backends(&[&slice], "redis", None, &pods),
            ["10.0.0.1:6379".parse().unwrap()]
        );
        assert_eq!(backends(&[&slice], "", None, &pods), []);
        assert_eq!(backends(&[&slice], "redis", Some("redis-1"), &pods), []);
    }
}

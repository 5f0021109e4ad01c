//! The host names of a workload.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A DNS name that resolves to the healthy hosts of the workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficRoute {
    /// The name, such as `shop.apps.example.com` or `*.apps.example.com`. A member must list its zone in the chart value `dns.zones` or
    /// `dns.externalZones`.
    #[schemars(length(min = 1, max = 253))]
    pub host: String,
    /// The object in `manifests` whose external addresses the name resolves to.
    pub to: TrafficTarget,
    /// Selects the healthy hosts in a DNS answer: `All` (default), the `First` by `placement.prefer`, or `Weighted`: one
    /// random host per query, weighted by ready replicas.
    #[serde(default)]
    pub policy: TrafficPolicy,
    /// TTL of DNS answers: `1s` to `5m`. Defaults to `5s`. A host that the workload leaves keeps its pods for that long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = "^[+]?[0-9]+[sm]$"))]
    pub ttl: Option<String>,
    /// Health probe that the name servers run against each address. A failing address is removed from their answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<TrafficProbe>,
    /// The target of a CNAME record at `_acme-challenge.HOST`, which delegates DNS-01 challenges to another zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub acme_challenge: Option<String>,
}

/// An object in `manifests`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TrafficTarget {
    /// `Service`, `Ingress`, `Gateway`, or `HTTPRoute` for the addresses of the Gateways that have accepted that route.
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = "^(Service|Ingress|Gateway|HTTPRoute)$")
    )]
    pub kind: String,
    /// The name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// The choice among healthy hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TrafficPolicy {
    /// All healthy hosts.
    #[default]
    All,
    /// The preferred healthy host.
    First,
    /// One healthy host, drawn by ready replicas.
    Weighted,
}

/// A TCP or HTTP probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TrafficProbe {
    /// The port of the load balancer.
    #[schemars(range(min = 1, max = 65_535))]
    pub port: i32,
    /// The path of a GET by HTTP or HTTPS, whichever the port speaks, which passes with a status below 400. Without it, a TCP connection passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub path: Option<String>,
}

/// The DNS answer for a host name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TrafficStatus {
    /// The DNS name.
    #[schemars(length(max = 253))]
    pub host: String,
    /// Addresses that the name resolves to unless a probe fails, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 45)))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub addresses: Vec<String>,
    /// Addresses that fail the probe of a name server, at most 64.
    #[serde(
        default,
        rename = "failedProbes",
        skip_serializing_if = "Vec::is_empty"
    )]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub failed_probes: Vec<FailedProbe>,
}

/// An address that one name server leaves out of its answers while another address passes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[non_exhaustive]
pub struct FailedProbe {
    /// The IP address.
    #[schemars(length(max = 45))]
    pub address: String,
    /// The member whose name server probed it.
    #[schemars(length(max = 63))]
    pub member: String,
}

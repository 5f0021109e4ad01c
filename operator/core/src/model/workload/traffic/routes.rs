//! `spec.traffic`: the host names that lead to a workload. The JSON is the same as users write it.

use serde::{Deserialize, Serialize};

use super::services::selects;
use crate::{
    json::Json,
    workload::{Manifest, SpecError, WorkloadSpec, items::check_items},
    zone::is_host_name,
};

/// With the value `All`, a host leaves the answers for a name when the backend of any of its paths
/// is not ready.
const HEALTHY_PATHS_ANNOTATION: &str = "hanse.dev/healthy-paths";

/// The most routes of one workload; the CRD states the same bound.
pub const MAX_ROUTES: usize = 16;

/// The TTL of a route without `ttl`, and of negative answers, in seconds.
pub const DEFAULT_TTL: u32 = 5;

/// A leaving host keeps its pods for a TTL, so this bounds a drain.
const MAX_TTL: u32 = 300;

/// One host name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// The name; it may begin with `*.`.
    pub host: String,
    /// The object with the addresses.
    pub to: RouteTarget,
    /// The choice among healthy hosts.
    #[serde(default)]
    pub policy: RoutePolicy,
    /// Seconds or minutes, such as `5s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<String>,
    /// The check of each address by the name servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe: Option<RouteProbe>,
    /// The target of a CNAME at `_acme-challenge.HOST`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acme_challenge: Option<String>,
}

/// A manifest of the workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteTarget {
    /// `Service`, `Ingress`, `HTTPRoute` or `Gateway`.
    pub kind: String,
    /// Its name.
    pub name: String,
}

/// The healthy hosts in an answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoutePolicy {
    /// All of them.
    #[default]
    All,
    /// The preferred host.
    First,
    /// One host for each query, drawn by ready replicas.
    Weighted,
}

/// A TCP connection, or with `path` an HTTP request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RouteProbe {
    /// The port of the load balancer.
    pub port: u16,
    /// The path of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

impl Route {
    /// The TTL in seconds.
    #[must_use]
    pub fn ttl_seconds(&self) -> u32 {
        self.ttl
            .as_deref()
            .and_then(parse_ttl)
            .unwrap_or(DEFAULT_TTL)
    }

    /// The host name without a wildcard label.
    #[must_use]
    pub fn base_name(&self) -> &str {
        self.host.strip_prefix("*.").unwrap_or(&self.host)
    }

    fn objection(&self) -> Option<&'static str> {
        let is_path = |path: &str| {
            path.starts_with('/')
                && path.len() <= 256
                && path.bytes().all(|it| it.is_ascii_graphic())
        };
        if !is_host_name(self.base_name()) || self.host.len() > 253 {
            Some(
                "must have a DNS name in `host`: lower case, Punycode for other letters, no scheme, port or final dot, such as shop.example.com",
            )
        } else if self
            .ttl
            .as_deref()
            .is_some_and(|it| parse_ttl(it).is_none())
        {
            Some("must have 1s to 5m in `ttl`")
        } else if self
            .acme_challenge
            .as_ref()
            .is_some_and(|it| !is_host_name(&it.replace('_', "x")))
        {
            Some("must have a DNS name in `acmeChallenge`, in lower case and without a final dot")
        } else if self
            .probe
            .as_ref()
            .is_some_and(|it| !it.path.as_deref().is_none_or(is_path))
        {
            Some("must have a percent-encoded path in `probe.path`, such as /healthz")
        } else {
            None
        }
    }
}

fn parse_ttl(text: &str) -> Option<u32> {
    let seconds = match text.strip_suffix('m') {
        Some(minutes) => minutes.parse::<u32>().ok()?.checked_mul(60)?,
        None => text.strip_suffix('s')?.parse().ok()?,
    };
    (1..=MAX_TTL).contains(&seconds).then_some(seconds)
}

fn items(list: &Json) -> &[Json] {
    list.as_array().unwrap_or_default()
}

/// How well the host of a rule fits `host`: 2 for the same name, 1 for a wildcard, and 0 for a rule
/// without a host.
fn closeness(rule: &Json, host: &str) -> Option<u8> {
    let covers = |wildcard: &str, name: &str| {
        wildcard
            .strip_prefix('*')
            .is_some_and(|suffix| name.ends_with(suffix))
    };
    match rule.as_str() {
        None | Some("") => Some(0),
        Some(name) if name == host => Some(2),
        Some(name) => (covers(name, host) || covers(host, name)).then_some(1),
    }
}

/// The Services of the rules that fit `host` best. Clients may use another name with a CNAME to
/// `host`, so without a fitting rule or a default backend all rules count.
fn ingress_services<'a>(spec: &'a Json, host: Option<&str>) -> Vec<&'a str> {
    let fit = |rule: &Json| closeness(&rule["host"], host?);
    let best = items(&spec["rules"]).iter().filter_map(fit).max();
    let default = spec["defaultBackend"]["service"]["name"]
        .as_str()
        .filter(|_| best.is_none());
    let takes_default = host.is_some() && default.is_some();
    let rules = items(&spec["rules"])
        .iter()
        .filter(|rule| fit(rule) == best && !takes_default);
    let paths = rules.flat_map(|rule| items(&rule["http"]["paths"]));
    paths
        .filter_map(|path| path["backend"]["service"]["name"].as_str())
        .chain(default)
        .collect()
}

fn route_services(spec: &Json) -> impl Iterator<Item = &str> {
    let backends = items(&spec["rules"])
        .iter()
        .flat_map(|rule| items(&rule["backendRefs"]));
    backends
        .filter(|backend| backend["weight"].as_u64() != Some(0))
        .filter_map(|backend| backend["name"].as_str())
}

impl WorkloadSpec {
    /// The manifest that `route` leads to.
    #[must_use]
    pub fn target_of(&self, route: &Route) -> Option<&Manifest> {
        let group = match route.to.kind.as_str() {
            "Service" => "",
            "Ingress" => "networking.k8s.io",
            "Gateway" | "HTTPRoute" => "gateway.networking.k8s.io",
            _ => return None,
        };
        self.manifests.iter().find(|it| {
            it.kind == route.to.kind && it.name == route.to.name && it.group_kind().group == group
        })
    }

    /// The Deployments and `StatefulSet`s behind `target`, for any host name. Empty if they are not
    /// known.
    #[must_use]
    pub fn backends_of(&self, target: &Manifest) -> Vec<&Manifest> {
        self.behind(&self.services_of(target, None))
    }

    /// The Deployments and `StatefulSet`s that serve the host name of `route`. The name is healthy
    /// while each group has a ready replica. All are one group, unless the target asks that each of
    /// its paths be healthy.
    #[must_use]
    pub fn backend_groups(&self, route: &Route) -> Vec<Vec<&Manifest>> {
        let Some(target) = self.target_of(route) else {
            return Vec::new();
        };
        let services = self.services_of(target, Some(&route.host));
        let mut groups = match target.annotation(HEALTHY_PATHS_ANNOTATION) {
            Some("All") => services
                .iter()
                .map(|service| self.behind(&[service]))
                .collect(),
            _ => vec![self.behind(&services)],
        };
        groups.retain(|group| !group.is_empty());
        groups
    }

    /// The `Certificate`s of cert-manager that name the host of `route`, or a wildcard that fits
    /// it.
    pub fn certificates_for<'a>(&'a self, route: &'a Route) -> impl Iterator<Item = &'a Manifest> {
        self.manifests.iter().filter(|manifest| {
            let mut names = items(&manifest.object()["spec"]["dnsNames"]).iter();
            manifest.group_kind().is("cert-manager.io", "Certificate")
                && names.any(|name| closeness(name, &route.host) > Some(0))
        })
    }

    /// The names of the Services to which `target` leads the requests for `host`.
    fn services_of<'a>(&'a self, target: &'a Manifest, host: Option<&str>) -> Vec<&'a str> {
        let spec = &target.object()["spec"];
        match target.kind.as_str() {
            "Service" => vec![&target.name],
            "Ingress" => ingress_services(spec, host),
            "HTTPRoute" => route_services(spec).collect(),
            _ => {
                let routes = self
                    .manifests
                    .iter()
                    .filter(|manifest| manifest.kind == "HTTPRoute");
                let attached = routes.map(|route| &route.object()["spec"]).filter(|route| {
                    let names = items(&route["hostnames"]);
                    items(&route["parentRefs"])
                        .iter()
                        .any(|parent| parent["name"] == target.name.as_str())
                        && (names.is_empty()
                            || names.iter().any(|name| {
                                host.is_none_or(|host| closeness(name, host).is_some())
                            }))
                });
                attached.flat_map(route_services).collect()
            }
        }
    }

    fn behind(&self, names: &[&str]) -> Vec<&Manifest> {
        let is_named = |manifest: &&Manifest| {
            manifest.kind == "Service" && names.contains(&manifest.name.as_str())
        };
        let services: Vec<_> = self.manifests.iter().filter(is_named).collect();
        let is_backend = |manifest: &&Manifest| {
            ["Deployment", "StatefulSet"].contains(&manifest.kind.as_str())
                && services.iter().any(|service| selects(service, manifest))
        };
        self.manifests.iter().filter(is_backend).collect()
    }

    pub(in crate::model::workload) fn check_routes(&self) -> Result<(), SpecError> {
        check_items("traffic", &self.traffic, MAX_ROUTES, |route| {
            route
                .objection()
                .map(str::to_owned)
                .or_else(|| self.objection_to(route))
        })
    }

    fn objection_to(&self, route: &Route) -> Option<String> {
        if self
            .traffic
            .iter()
            .filter(|it| it.host == route.host)
            .count()
            > 1
        {
            return Some(format!(
                "repeats `host` '{}': keep one item for each name",
                route.host
            ));
        }
        let Some(target) = self.target_of(route) else {
            return Some(
                "must name a Service, Ingress, HTTPRoute or Gateway of `manifests` in `to`".into(),
            );
        };
        let spec = &target.object()["spec"];
        let is_internal = target.kind == "Service"
            && spec["type"].as_str() != Some("LoadBalancer")
            && spec.get("externalIPs").is_none();
        (is_internal && self.overrides.is_empty()).then(|| format!("names {target} in `to`, which gets no external address: give it `type: LoadBalancer`"))
    }
}

//! The host names that an object claims.

use crate::{json::Json, workload::Manifest};

/// The claim of a rule without a host name: it gets the requests for every name.
const EVERY_NAME: &str = "*";

/// Whether `pattern` allows `name`, which may be a wildcard itself.
pub(super) fn matches(pattern: &str, name: &str) -> bool {
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    pattern
        .strip_prefix('*')
        .map_or(pattern == name, |suffix| name.ends_with(suffix))
}

/// Each claimed name with its field.
pub(super) fn claimed(manifest: &Manifest) -> Vec<(&'static str, &str)> {
    let (kind, spec) = (manifest.group_kind(), &manifest.object()["spec"]);
    let mut names = Vec::new();
    annotated(manifest.object(), &mut names);
    match (kind.group.as_str(), kind.kind.as_str()) {
        ("networking.k8s.io", "Ingress") => {
            names.extend(
                spec["rules"]
                    .parts()
                    .map(|rule| ("spec.rules[].host", name(&rule["host"]))),
            );
            let secured = spec["tls"].parts().flat_map(|tls| tls["hosts"].parts());
            names.extend(secured.map(|host| ("spec.tls[].hosts", name(host))));
            if !spec["defaultBackend"].is_null() {
                names.push(("spec.defaultBackend", EVERY_NAME));
            }
        }
        ("gateway.networking.k8s.io", "HTTPRoute" | "GRPCRoute" | "TLSRoute") => {
            names.extend(
                spec["hostnames"]
                    .parts()
                    .map(|host| ("spec.hostnames", name(host))),
            );
            if spec["hostnames"].parts().next().is_none() {
                names.push(("spec.hostnames", EVERY_NAME));
            }
        }
        ("gateway.networking.k8s.io" | "gateway.networking.x-k8s.io", _) => {
            let named = spec["listeners"].parts().filter(|listener| {
                !listener["hostname"].is_null()
                    || !matches!(listener["protocol"].as_str(), Some("TCP" | "UDP"))
            });
            names.extend(
                named.map(|listener| ("spec.listeners[].hostname", name(&listener["hostname"]))),
            );
        }
        ("route.openshift.io", "Route") => {
            names.push(("spec.host", name(&spec["host"])));
            if spec["wildcardPolicy"].as_str() == Some("Subdomain") {
                names.push(("spec.wildcardPolicy", EVERY_NAME));
            }
        }
        ("externaldns.k8s.io", "DNSEndpoint") => {
            let endpoints = spec["endpoints"].parts();
            names.extend(endpoints.map(|it| ("spec.endpoints[].dnsName", name(&it["dnsName"]))));
        }
        _ => {}
    }
    names
}

fn name(value: &Json) -> &str {
    value
        .as_str()
        .filter(|name| !name.is_empty())
        .unwrap_or(EVERY_NAME)
}

/// Adds the names in the annotations of external-dns, at any depth: templates pass them on to pods
/// and Services.
fn annotated<'a>(value: &'a Json, names: &mut Vec<(&'static str, &'a str)>) {
    for key in [
        "external-dns.alpha.kubernetes.io/hostname",
        "external-dns.alpha.kubernetes.io/internal-hostname",
        "external-dns.kubernetes.io/hostname",
        "external-dns.kubernetes.io/internal-hostname",
    ] {
        let listed = value["annotations"][key]
            .as_str()
            .unwrap_or_default()
            .split(',');
        names.extend(
            listed
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .map(|name| (key, name)),
        );
    }
    for part in value.parts() {
        annotated(part, names);
    }
}

//! Finds the limits that a grant leaves open.

use super::{
    Egress, Grant, GrantedNamespaces, HostRules, PodSecurity, fields::has_limited_annotations,
    takes_traffic,
};
use crate::workload::GroupKind;

/// The warnings about a grant. A limit counts as open only if a granted kind can use it.
#[must_use]
pub fn warnings(grant: &Grant, rules: &HostRules) -> Vec<String> {
    let has = |test: fn(&GroupKind) -> bool| grant.object_kinds().any(test);
    let pods = has(GroupKind::has_pods);
    let services = has(|kind| kind.group.is_empty() && kind.kind == "Service");
    let (is_made, quota) = (grant.host_namespace.is_none(), &grant.limits.quota);
    let is_unlimited = |most: Option<u32>, resource: &str| {
        services && most.is_none() && !(is_made && quota.contains_key(resource))
    };
    let open = [
        ("`quota`", is_made && quota.is_empty()),
        (
            "`maxNamespaces`",
            grant.namespaces == GrantedNamespaces::Any && rules.max_namespaces.is_none(),
        ),
        (
            "`maxLoadBalancers`",
            is_unlimited(rules.max_load_balancers, "services.loadbalancers"),
        ),
        (
            "`maxNodePorts`",
            is_unlimited(rules.max_node_ports, "services.nodeports"),
        ),
        (
            "`priorityClasses`",
            pods && rules.priority_classes.is_none(),
        ),
        (
            "`hostnames`",
            has(takes_traffic) && rules.hostnames.is_none(),
        ),
        (
            "`annotations`",
            has(has_limited_annotations) && rules.annotations.is_none(),
        ),
    ];
    let open: Vec<_> = open
        .into_iter()
        .filter_map(|(field, is_open)| is_open.then_some(field))
        .collect();
    let mut warnings = Vec::new();
    if !open.is_empty() {
        warnings.push(format!("sets no {}", open.join(", ")));
    }
    if is_made && pods && grant.pod_security == PodSecurity::Privileged {
        warnings.push("allows privileged pods, which control their nodes".to_owned());
    }
    if is_made && pods && grant.limits.egress == Egress::Any {
        warnings.push("lets pods reach private networks".to_owned());
    } else if services && grant.limits.egress == Egress::Any {
        warnings.push("lets Services of type `ExternalName` lead to private networks".to_owned());
    }
    warnings.extend(
        grant
            .object_kinds()
            .filter_map(|kind| Some(format!("allows {kind}, {}", risk(kind)?))),
    );
    warnings
}

fn risk(kind: &GroupKind) -> Option<&'static str> {
    match (kind.group.as_str(), kind.kind.as_str()) {
        ("networking.k8s.io", "NetworkPolicy") => Some("with which a guest can widen its `egress`"),
        ("", "Endpoints") | ("discovery.k8s.io", "EndpointSlice") => {
            Some("with which a guest can point a Service at any address")
        }
        _ => (kind.is_custom() && !takes_traffic(kind))
            .then_some("whose controller may act with more rights than the guest has"),
    }
}

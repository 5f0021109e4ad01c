//! The quota, the `LimitRange` and the network policies that the host's owner sets in each
//! namespace that Hanse makes for a guest.

use std::fmt::Debug;

use hanse_core::{
    gateway::LISTEN_PORTS,
    grant::{Consent, Egress, GuestLimits},
    isolation::{GUEST_FENCES, GUEST_LIMITS, Network},
    workload::GATEWAY_LABEL,
};
use hanse_operator_member::cluster::{CallError, applying, bounded, optional};
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        core::v1::{LimitRange, ResourceQuota},
        networking::v1::NetworkPolicy,
    },
};
use kube::{
    Api, Client, Resource,
    api::{DeleteParams, Patch},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::realize::build::defaults::container_defaults;

/// The port at which the chart lets operators answer the fences of pods.
const ADMIN_PORT: u16 = 7444;

/// Addresses that no public network routes: the networks of clusters, and the machines' own
/// services, such as the credentials that clouds hand out at 169.254.169.254 (RFC 1918, 3927,
/// 6598). Azure's platform service has the public address 168.63.129.16.
const PRIVATE_V4: [&str; 6] = [
    "10.0.0.0/8",
    "100.64.0.0/10",
    "168.63.129.16/32",
    "169.254.0.0/16",
    "172.16.0.0/12",
    "192.168.0.0/16",
];

/// The private and link-local ranges of IPv6 (RFC 4193, 4291).
const PRIVATE_V6: [&str; 2] = ["fc00::/7", "fe80::/10"];

/// The `spec` of each object that limits a guest; `None` if the object should not exist.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Limits {
    quota: Option<Value>,
    defaults: Option<Value>,
    egress: Option<Value>,
    /// A separate `NetworkPolicy` for fences, which stays as long as `egress`: fenced pods may
    /// outlive their placement, and stop if they get no answer.
    fences: Option<Value>,
}

impl Limits {
    /// Builds the limits of a grant. `operators` is the namespace of this member's operators, if
    /// the guest has fence sidecars that ask them.
    pub(super) fn of(
        GuestLimits { quota, egress, .. }: &GuestLimits,
        operators: Option<&str>,
        cluster_networks: &[Network],
    ) -> Self {
        let is_limited = !quota.is_empty();
        Self {
            quota: is_limited.then(|| json!({"hard": quota})),
            defaults: container_defaults(quota),
            egress: (*egress == Egress::Public).then(|| public_only(cluster_networks)),
            fences: operators
                .filter(|_| *egress == Egress::Public)
                .map(to_operators),
        }
    }

    /// Lets the guest's pods reach the gateway in the operators' `namespace`.
    pub(super) fn open_gateway(&mut self, namespace: &str) {
        let rule = json!({
            "to": [{
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "podSelector": {"matchExpressions": [{"key": GATEWAY_LABEL, "operator": "Exists"}]},
            }],
            "ports": [{"protocol": "TCP", "port": LISTEN_PORTS.start(), "endPort": LISTEN_PORTS.end()}],
        });
        if let Some(rules) = self
            .egress
            .as_mut()
            .and_then(|policy| policy["egress"].as_array_mut())
        {
            rules.push(rule);
        }
    }

    /// Applies these limits to the namespace of `consent`.
    pub(super) async fn apply(&self, client: &Client, consent: &Consent) -> Result<(), CallError> {
        let namespace = &consent.namespace;
        keep::<LimitRange>(client, namespace, GUEST_LIMITS, self.defaults.as_ref()).await?;
        keep::<ResourceQuota>(client, namespace, GUEST_LIMITS, self.quota.as_ref()).await?;
        if self.fences.is_some() || self.egress.is_none() {
            keep::<NetworkPolicy>(client, namespace, GUEST_FENCES, self.fences.as_ref()).await?;
        }
        keep::<NetworkPolicy>(client, namespace, GUEST_LIMITS, self.egress.as_ref()).await
    }
}

/// The `LimitRange` and the `ResourceQuota` of a guest, for a further namespace.
pub(crate) fn quota_objects(granted: &GuestLimits) -> Vec<Value> {
    let limits = Limits::of(granted, None, &[]);
    let specs = [
        ("LimitRange", limits.defaults),
        ("ResourceQuota", limits.quota),
    ]
    .into_iter();
    specs.filter_map(|(kind, spec)| Some(json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": GUEST_LIMITS}, "spec": spec?}))).collect()
}

/// Applies the object of this kind with this `spec`, or deletes the object if `spec` is `None`.
async fn keep<K>(
    client: &Client,
    namespace: &str,
    name: &str,
    spec: Option<&Value>,
) -> Result<(), CallError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(client.clone(), namespace);
    let Some(spec) = spec else {
        return optional(api.delete(name, &DeleteParams::default()))
            .await
            .map(drop);
    };
    let object = json!({
        "apiVersion": K::api_version(&()), "kind": K::kind(&()), "metadata": {"name": name}, "spec": spec,
    });
    bounded(api.patch(name, &applying(), &Patch::Apply(&object)))
        .await
        .map(drop)
}

/// Returns a `NetworkPolicy` spec that lets pods reach the admin port in the operators' namespace.
fn to_operators(namespace: &str) -> Value {
    // Selects by the namespace alone: the labels of the operators' pods depend on the release, and
    // standbys have other labels.
    let rule = json!({
        "to": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}],
        "ports": [{"protocol": "TCP", "port": ADMIN_PORT}],
    });
    json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": [rule]})
}

/// Returns a `NetworkPolicy` spec that lets pods reach one another, any DNS server, and public
/// addresses outside the cluster.
fn public_only(cluster_networks: &[Network]) -> Value {
    let [dns, unprivileged_dns] = hanse_core::isolation::dns_rules();
    let all_but_own = |all: &str, private: &[&str], is_ipv6: bool| {
        let own = cluster_networks
            .iter()
            .filter(|network| network.is_ipv6() == is_ipv6);
        let except: Vec<_> = private
            .iter()
            .map(ToString::to_string)
            .chain(own.map(ToString::to_string))
            .collect();
        json!({"ipBlock": {"cidr": all, "except": except}})
    };
    let mut public = vec![all_but_own("0.0.0.0/0", &PRIVATE_V4, false)];
    // Pods often have public IPv6 addresses, so IPv6 stays closed until their range is known.
    if cluster_networks.iter().any(Network::is_ipv6) {
        public.push(all_but_own("::/0", &PRIVATE_V6, true));
    }
    json!({
        "podSelector": {}, "policyTypes": ["Egress"],
        "egress": [{"to": [{"podSelector": {}}]}, dns, unprivileged_dns, {"to": public}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clusters_networks_are_excepted_and_fences_reach_the_operators() {
        let networks = ["203.0.113.0/24", "2001:db8::/56"].map(|cidr| cidr.parse().unwrap());
        let limits = Limits::of(&GuestLimits::default(), Some("hanse-system"), &networks);
        let public = &limits.egress.unwrap()["egress"][3]["to"];
        assert_eq!(public[0]["ipBlock"]["except"][6], "203.0.113.0/24");
        assert_eq!(
            public[1]["ipBlock"],
            json!({"cidr": "::/0", "except": ["fc00::/7", "fe80::/10", "2001:db8::/56"]})
        );
        assert_eq!(
            limits.fences.unwrap()["egress"][0]["ports"][0]["port"],
            ADMIN_PORT
        );
    }

    #[test]
    fn a_guest_reaches_public_addresses_and_has_no_quota_unless_its_grant_says_otherwise() {
        let usual = Limits::of(&GuestLimits::default(), None, &[]);
        assert_eq!((&usual.quota, &usual.defaults), (&None, &None));
        insta::assert_json_snapshot!(usual.egress);
        let quota = [("requests.cpu".to_owned(), "8".to_owned())].into();
        let egress = Egress::Any;
        let limited = Limits::of(
            &GuestLimits {
                quota,
                egress,
                gateway: false,
                queue: None,
            },
            Some("hanse-system"),
            &[],
        );
        assert_eq!((usual.fences, limited.fences), (None, None));
        assert_eq!(limited.quota, Some(json!({"hard": {"requests.cpu": "8"}})));
        assert_eq!((limited.defaults.is_some(), limited.egress), (true, None));
    }
}

//! The callers from outside a tenant's namespace that a gateway admits. A caller is admitted if it
//! would reach the Service's pods in this cluster.

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    json::Json,
    model::fields::items,
    workload::{Manifest, ServicePort, WorkloadSpec, is_default, selects_labels},
};

/// The most addresses in each list, so that the lists fit a `ConfigMap` also with IPv6.
pub const MAX_CALLERS: usize = 12_000;

/// The most pods that the `NetworkPolicies` of one port may admit by their labels.
const MAX_SELECTED: usize = 1_000;

/// The addresses of this cluster's pods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Callers {
    /// The pods of the cluster's owner.
    pub own: BTreeSet<IpAddr>,
    /// The pods of its guests.
    pub guests: BTreeSet<IpAddr>,
    /// Whether a guest has a namespace here, and so may have a pod that is not listed yet.
    pub has_guests: bool,
}

/// A pod of the cluster's owner.
pub struct Neighbour<'a> {
    /// Its address.
    pub address: IpAddr,
    /// Its labels.
    pub labels: Json,
    /// The labels of its namespace.
    pub namespace: &'a Json,
}

/// An `ipBlock` of a `NetworkPolicy`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Block {
    cidr: IpNet,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    except: Vec<IpNet>,
}

/// The callers from outside the namespace that one port admits. The default admits none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Admitted {
    /// Whether no `NetworkPolicy` limits the callers.
    #[serde(skip_serializing_if = "is_default")]
    is_open: bool,
    /// Whether a `NetworkPolicy` admits the pods of all namespaces.
    #[serde(skip_serializing_if = "is_default")]
    all_pods: bool,
    /// The pods that a `NetworkPolicy` admits by their labels.
    #[serde(skip_serializing_if = "is_default")]
    pods: BTreeSet<IpAddr>,
    #[serde(skip_serializing_if = "is_default")]
    blocks: Vec<Block>,
    /// Whether a load balancer, an Ingress or a route leads to the Service, whose callers may have
    /// the address of a node.
    #[serde(skip_serializing_if = "is_default")]
    is_exposed: bool,
}

/// A gateway's decision about a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Entry {
    /// The caller is admitted.
    Granted,
    /// The caller is admitted unless it turns out to be a new pod of a guest.
    UnlessGuest,
    /// The caller is not admitted by the present lists.
    Denied,
}

impl Admitted {
    /// The callers of `port` of the Service `name` in `spec`. `policies` are all `NetworkPolicies`
    /// of the namespace. `select` returns the addresses of the owner's pods that a predicate
    /// accepts.
    pub fn of(
        (spec, name): (&WorkloadSpec, &str),
        port: &ServicePort,
        policies: &[Value],
        select: &mut dyn FnMut(&dyn Fn(&Neighbour<'_>) -> bool) -> Vec<IpAddr>,
    ) -> Self {
        let mut admitted: Option<Self> = None;
        for backend in spec.behind_service(name) {
            let of_backend = Self::of_backend(backend, port, policies, select);
            // A connection may reach any backend, so backends with different policies admit nobody.
            if admitted.as_ref().is_some_and(|other| *other != of_backend) {
                return Self::default();
            }
            admitted = Some(of_backend);
        }
        admitted.map_or_else(Self::default, |admitted| Self {
            is_exposed: spec.exposes_service(name),
            ..admitted
        })
    }

    fn of_backend(
        backend: &Manifest,
        port: &ServicePort,
        policies: &[Value],
        select: &mut dyn FnMut(&dyn Fn(&Neighbour<'_>) -> bool) -> Vec<IpAddr>,
    ) -> Self {
        let template = Value::from(&backend.object()["spec"]["template"]);
        let labels = Json::from(template["metadata"]["labels"].clone());
        let limiting: Vec<_> = policies
            .iter()
            .filter(|policy| limits_ingress(policy, &labels))
            .collect();
        let mut admitted = Self {
            is_open: limiting.is_empty(),
            ..Self::default()
        };
        let target = TargetPort::of(port, &template);
        let rules = limiting
            .iter()
            .flat_map(|policy| items(policy, "/spec/ingress"));
        for rule in rules.filter(|rule| target.is_among(rule)) {
            admitted.is_open |= items(rule, "/from").next().is_none();
            for peer in items(rule, "/from") {
                admitted
                    .blocks
                    .extend(Block::deserialize(&peer["ipBlock"]).ok());
                // Without this selector, the peer is about the tenant's own pods.
                if peer["namespaceSelector"].is_null() {
                    continue;
                }
                let [namespaces, pods] =
                    ["namespaceSelector", "podSelector"].map(|field| &peer[field]);
                if selects_all(namespaces) && selects_all(pods) {
                    admitted.all_pods = true;
                    continue;
                }
                let is_selected = |pod: &Neighbour<'_>| {
                    selects(namespaces, pod.namespace) && selects(pods, &pod.labels)
                };
                let room = MAX_SELECTED.saturating_sub(admitted.pods.len());
                admitted
                    .pods
                    .extend(select(&is_selected).into_iter().take(room));
            }
        }
        admitted
    }

    /// The decision about `caller`, which is no pod of the tenant.
    #[must_use]
    pub fn entry(&self, caller: IpAddr, callers: &Callers) -> Entry {
        let is_in = |block: &Block| {
            block.cidr.contains(&caller) && !block.except.iter().any(|it| it.contains(&caller))
        };
        let has_address = self.is_open || self.blocks.iter().any(is_in);
        if callers.guests.contains(&caller) {
            Entry::Denied
        } else if callers.own.contains(&caller) {
            let is_admitted = has_address || self.all_pods || self.pods.contains(&caller);
            if is_admitted {
                Entry::Granted
            } else {
                Entry::Denied
            }
        } else if !(has_address && self.is_exposed) || callers.guests.len() >= MAX_CALLERS {
            Entry::Denied
        } else if callers.has_guests {
            Entry::UnlessGuest
        } else {
            Entry::Granted
        }
    }
}

fn selects_all(selector: &Value) -> bool {
    selector["matchLabels"]
        .as_object()
        .is_none_or(serde_json::Map::is_empty)
        && items(selector, "/matchExpressions").next().is_none()
}

fn selects(selector: &Value, labels: &Json) -> bool {
    selects_all(selector) || selects_labels(&selector.clone().into(), labels)
}

/// A policy without `policyTypes` is about ingress.
fn limits_ingress(policy: &Value, labels: &Json) -> bool {
    let types: Vec<_> = items(policy, "/spec/policyTypes").collect();
    (types.is_empty() || types.iter().any(|it| *it == "Ingress"))
        && selects(&policy["spec"]["podSelector"], labels)
}

/// The port of a pod to which a Service's port leads.
struct TargetPort {
    number: Option<u64>,
    name: Value,
}

impl TargetPort {
    fn of(port: &ServicePort, template: &Value) -> Self {
        let written = port
            .target_port
            .as_ref()
            .map_or_else(|| port.port.into(), Value::from);
        let mut declared =
            items(template, "/spec/containers").flat_map(|container| items(container, "/ports"));
        let found = declared.find(|it| it["name"] == written || it["containerPort"] == written);
        Self {
            number: written
                .as_u64()
                .or_else(|| found?["containerPort"].as_u64()),
            name: found.map_or_default(|it| it["name"].clone()),
        }
    }

    fn is_among(&self, rule: &Value) -> bool {
        let is_this = |port: &Value| match &port["port"] {
            _ if port["protocol"].as_str().is_some_and(|it| it != "TCP") => false,
            Value::Null => true,
            Value::Number(first) => {
                let last = port["endPort"].as_u64().or_else(|| first.as_u64());
                self.number.is_some() && (first.as_u64()..=last).contains(&self.number)
            }
            name => *name == self.name,
        };
        items(rule, "/ports").next().is_none() || items(rule, "/ports").any(is_this)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::{Mode, PlacementRules};

    const CONTROLLER: &str = "10.0.0.1";
    const OTHER_POD: &str = "10.0.0.2";
    const GUEST: &str = "10.0.0.3";
    const NODE: &str = "192.0.2.1";

    /// The callers that a Service of this type admits under these ingress rules.
    fn admitted(service_type: &str, rules: Option<Value>) -> Vec<&'static str> {
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
            "spec": {"type": service_type, "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}]},
        });
        let pod = json!({
            "metadata": {"labels": {"app": "web", "tier": "front"}},
            "spec": {"containers": [{"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}]},
        });
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": pod}});
        let spec = WorkloadSpec::new(
            vec![service, web],
            PlacementRules::new(Mode::Divided),
            &"shop".parse().unwrap(),
        )
        .unwrap();
        let port = spec.forwarded_services().remove(0).1.ports.remove(0);
        let policy = rules.map(|rules| json!({"spec": {"podSelector": {"matchLabels": {"tier": "front"}}, "ingress": rules}}));
        let namespace = Json::from(json!({"role": "ingress"}));
        let controller = Neighbour {
            address: CONTROLLER.parse().unwrap(),
            labels: json!({"app": "nginx"}).into(),
            namespace: &namespace,
        };
        let admitted = Admitted::of((&spec, "web"), &port, policy.as_slice(), &mut |accepts| {
            accepts(&controller)
                .then_some(controller.address)
                .into_iter()
                .collect()
        });
        let callers = Callers {
            own: [CONTROLLER, OTHER_POD].map(|it| it.parse().unwrap()).into(),
            guests: [GUEST.parse().unwrap()].into(),
            has_guests: true,
        };
        let all = [CONTROLLER, OTHER_POD, GUEST, NODE].into_iter();
        all.filter(|it| admitted.entry(it.parse().unwrap(), &callers) != Entry::Denied)
            .collect()
    }

    #[test]
    fn without_a_policy_the_owners_pods_are_admitted_and_nodes_only_behind_a_load_balancer() {
        assert_eq!(admitted("ClusterIP", None), [CONTROLLER, OTHER_POD]);
        assert_eq!(
            admitted("LoadBalancer", None),
            [CONTROLLER, OTHER_POD, NODE]
        );
    }

    #[test]
    fn a_policy_admits_through_the_gateway_the_callers_that_it_admits_to_the_pods() {
        let ingress = json!({"namespaceSelector": {"matchLabels": {"role": "ingress"}}});
        let other_pods =
            json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "other"}}});
        let nodes = json!({"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.0.0.0/8"]}});
        for (rules, expected) in [
            (json!([]), &[][..]),
            (json!([{"from": [{"podSelector": {}}]}]), &[]),
            (json!([{"from": [ingress]}]), &[CONTROLLER]),
            (json!([{"from": [other_pods]}]), &[]),
            (
                json!([{"from": [{"namespaceSelector": {}}]}]),
                &[CONTROLLER, OTHER_POD],
            ),
            (json!([{"from": [nodes]}]), &[NODE]),
            (
                json!([{"ports": [{"port": 8080}]}]),
                &[CONTROLLER, OTHER_POD, NODE],
            ),
            (
                json!([{"ports": [{"port": "http"}], "from": [ingress]}]),
                &[CONTROLLER],
            ),
            (
                json!([{"ports": [{"port": 80}, {"port": 8080, "protocol": "UDP"}]}]),
                &[],
            ),
        ] {
            assert_eq!(
                admitted("LoadBalancer", Some(rules.clone())),
                expected,
                "{rules}"
            );
        }
    }
}

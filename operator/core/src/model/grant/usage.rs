//! Counts the namespaces, load balancers and node ports of a guest owner against its grant.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::HostRules;
use crate::{
    id::WorkloadKey,
    json::Json,
    workload::{Manifest, WorkloadSpec},
};

/// The load balancers and node ports of a workload, counted as a `ResourceQuota` counts them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Usage {
    load_balancers: usize,
    node_ports: usize,
}

impl Usage {
    /// The usage of all Services of a workload.
    #[must_use]
    pub fn of(spec: &WorkloadSpec) -> Self {
        let each = spec.manifests.iter().map(Self::of_object);
        each.fold(Self::default(), |sum, it| Self {
            load_balancers: sum.load_balancers + it.load_balancers,
            node_ports: sum.node_ports + it.node_ports,
        })
    }

    fn of_object(manifest: &Manifest) -> Self {
        if manifest.kind != "Service" || !manifest.group_kind().group.is_empty() {
            return Self::default();
        }
        let spec = &manifest.object()["spec"];
        let ports = spec["ports"].parts();
        match spec["type"].as_str() {
            Some("NodePort") => Self {
                load_balancers: 0,
                node_ports: ports.count(),
            },
            Some("LoadBalancer") => {
                let allocates = spec["allocateLoadBalancerNodePorts"] != Json::Bool(false);
                let ports = ports.filter(|port| allocates || port["nodePort"].as_u64() > Some(0));
                Self {
                    load_balancers: 1,
                    node_ports: ports.count(),
                }
            }
            _ => Self::default(),
        }
    }
}

/// A count that a workload would take over its limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{subject} would bring its owner to {total}, and `{limit}` is {most}: {remedy}, or ask the host to raise the limit in its HostingPolicy"
)]
pub struct OverLimit {
    subject: String,
    total: usize,
    limit: &'static str,
    most: u32,
    remedy: &'static str,
}

impl HostRules {
    /// Checks that a workload fits beside the `admitted` workloads of this host, which include its
    /// own earlier version. Only growth is refused, so a lowered limit takes nothing away.
    pub fn check_counts<'a>(
        &self,
        key: &WorkloadKey,
        spec: &WorkloadSpec,
        admitted: impl Iterator<Item = (&'a WorkloadKey, Usage)> + Clone,
    ) -> Result<(), OverLimit> {
        let admitted = admitted.filter(|(other, _)| other.owner == key.owner);
        if let Some(most) = self.max_namespaces
            && !admitted
                .clone()
                .any(|(other, _)| other.namespace == key.namespace)
        {
            let used: BTreeSet<_> = admitted
                .clone()
                .map(|(other, _)| &other.namespace)
                .collect();
            if used.len() >= most as usize {
                return Err(OverLimit {
                    subject: format!("namespace '{}'", key.namespace),
                    total: used.len() + 1,
                    limit: "maxNamespaces",
                    most,
                    remedy: "use a namespace that already has workloads there",
                });
            }
        }
        let check = |limit, most: Option<u32>, count: fn(Usage) -> usize| {
            let most = most?;
            let service = spec
                .manifests
                .iter()
                .rfind(|it| count(Usage::of_object(it)) > 0)?;
            let before: usize = admitted.clone().map(|(_, usage)| count(usage)).sum();
            let others = admitted.clone().filter(|(other, _)| *other != key);
            let total =
                others.map(|(_, usage)| count(usage)).sum::<usize>() + count(Usage::of(spec));
            (total > before.max(most as usize)).then(|| OverLimit {
                subject: format!("{service}: `spec.type`"),
                total,
                limit,
                most,
                remedy: "use type ClusterIP",
            })
        };
        check("maxLoadBalancers", self.max_load_balancers, |it| {
            it.load_balancers
        })
        .or_else(|| check("maxNodePorts", self.max_node_ports, |it| it.node_ports))
        .map_or(Ok(()), Err)
    }
}

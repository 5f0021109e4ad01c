//! The Services of one workload, as the other hosts of its tenant learn them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::Balance;
use crate::{
    id::{Digest, Generation, MemberName, WorkloadKey},
    state::State,
    workload::{LocalService, Mode, ServiceShape, Share},
};

/// The forwarded Services of a workload. Except for `balances` it follows from the ledger alone, so
/// most voters can certify it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Export {
    /// Of two workloads with the same Service name, the older workload has the name.
    pub born: Generation,
    /// Whether connections end when the workload moves.
    pub is_single: bool,
    /// By name, each with the members that run pods behind it.
    pub services: BTreeMap<String, (ServiceShape, BTreeSet<MemberName>)>,
    /// The balance of each Service, unless it is the default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balances: BTreeMap<String, Balance>,
    /// The headless Services among them, each with the names of its pods. The pods of a Deployment
    /// have no names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headless: BTreeMap<String, Vec<String>>,
}

impl Export {
    /// `None` if the workload has no Service that gateways forward.
    #[must_use]
    pub fn of(state: &State, key: &WorkloadKey) -> Option<Self> {
        Self::balanced(state, key, |_| None)
    }

    /// The same with `ready`, the ready replicas that a host has reported for the whole workload.
    pub(crate) fn balanced(
        state: &State,
        key: &WorkloadKey,
        ready: impl Fn(&MemberName) -> Option<u32>,
    ) -> Option<Self> {
        let workload = state.workloads.get(key).filter(|it| !it.removed)?;
        let (mut services, mut balances) = (BTreeMap::new(), BTreeMap::new());
        let mut headless = BTreeMap::new();
        for (manifest, service, shape) in workload.spec.exported_services(state.level) {
            let mut hosts = BTreeSet::new();
            let mut balance = Balance {
                has_affinity: manifest.object()["spec"]["sessionAffinity"] == "ClientIP",
                ..Balance::default()
            };
            for (host, row) in state.placements.of(key) {
                if !(service.is_served_by(&row.share) && state.is_allowed_host(key, host)) {
                    continue;
                }
                hosts.insert(host.clone());
                let pods = ready_pods(&service, &row.share, ready(host));
                if pods > 1 && !balance.has_affinity {
                    balance.ready.insert(host.clone(), pods);
                }
            }
            // Its pods finish their requests, so the connections to them stay open.
            let stopping = state.stopping_primary(key);
            hosts.extend(
                stopping
                    .filter(|host| state.is_allowed_host(key, host))
                    .cloned(),
            );
            if hosts.len() < 2 {
                balance.ready.clear();
            }
            if balance != Balance::default() {
                balances.insert(service.name.clone(), balance);
            }
            if manifest.is_headless() {
                let shares: Vec<_> = state
                    .placements
                    .of(key)
                    .map(|(_, row)| &row.share)
                    .collect();
                let pods = workload.spec.pod_names(manifest, &shares);
                headless.insert(service.name.clone(), pods);
            }
            services.insert(service.name, (shape, hosts));
        }
        for (name, shape) in workload.spec.source_services(key) {
            let source = workload.lineage.as_ref().map(|it| it.source.clone());
            let hosts = source.filter(|it| state.is_allowed_host(key, it));
            services.insert(name, (shape, hosts.into_iter().collect()));
        }
        (!services.is_empty()).then_some(Self {
            born: workload.born,
            is_single: workload.spec.placement.mode == Mode::Single,
            services,
            balances,
            headless,
        })
    }

    /// The hash that voters certify.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let mut certified = Self {
            balances: BTreeMap::new(),
            ..self.clone()
        };
        for port in certified
            .services
            .values_mut()
            .flat_map(|(shape, _)| &mut shape.ports)
        {
            port.app_protocol = None;
        }
        Digest(Sha256::digest(serde_json::to_vec(&certified).unwrap_or_default()).into())
    }
}

/// The ready pods behind `service` in one host. A report counts all objects together, so the other
/// objects are taken to be ready.
fn ready_pods(service: &LocalService, share: &Share, reported: Option<u32>) -> u32 {
    let placed: u32 = service
        .backends
        .iter()
        .map(|backend| share.of(backend))
        .sum();
    let others = share.total().saturating_sub(placed);
    reported.map_or(placed, |ready| ready.saturating_sub(others))
}

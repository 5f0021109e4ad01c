//! The Services of one workload, as the other hosts of its tenant learn them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    id::{Digest, Generation, MemberName, WorkloadKey},
    state::State,
    workload::{Mode, ServiceShape},
};

/// The forwarded Services of a workload. It follows from the ledger alone, so most voters can certify it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Export {
    /// Of two workloads with the same Service name, the older workload has the name.
    pub born: Generation,
    /// Whether connections end when the workload moves.
    pub is_single: bool,
    /// By name, each with the members that run pods behind it.
    pub services: BTreeMap<String, (ServiceShape, BTreeSet<MemberName>)>,
}

impl Export {
    /// `None` if the workload has no Service that gateways forward.
    #[must_use]
    pub fn of(state: &State, key: &WorkloadKey) -> Option<Self> {
        let workload = state.workloads.get(key).filter(|it| !it.removed)?;
        let mut services = BTreeMap::new();
        for (service, shape) in workload.spec.forwarded_services() {
            let hosts = state
                .placements
                .of(key)
                .filter(|(host, row)| {
                    service.is_served_by(&row.share) && state.is_allowed_host(key, host)
                })
                .map(|(host, _)| host.clone())
                .collect();
            services.insert(service.name, (shape, hosts));
        }
        if let Some((name, shape)) = workload.spec.source_service(key) {
            let source = workload.lineage.as_ref().map(|it| it.source.clone());
            let hosts = source.filter(|it| state.is_allowed_host(key, it));
            services.insert(name, (shape, hosts.into_iter().collect()));
        }
        (!services.is_empty()).then_some(Self {
            born: workload.born,
            is_single: workload.spec.placement.mode == Mode::Single,
            services,
        })
    }

    /// The hash that voters certify.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(Sha256::digest(serde_json::to_vec(self).unwrap_or_default()).into())
    }
}

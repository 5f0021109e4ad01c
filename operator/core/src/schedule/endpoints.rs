//! Keeps replicas in the hosts that have an endpoint of each Service of their workload.
//!
//! The backend that fits into the fewest hosts, the anchor, is divided first. All other objects go to its hosts only, and each other
//! backend gets at least one replica in each of them.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    id::MemberName,
    workload::{LocalService, ScaleTarget, Share, WorkloadSpec},
};

/// The needs of one workload for endpoints.
#[derive(Default)]
pub(super) struct Endpoints {
    services: Vec<LocalService>,
    /// The largest backend of each Service, the anchor first. Empty without an edition: then gaps are only reported.
    backends: Vec<ScaleTarget>,
}

impl Endpoints {
    pub(super) fn of(spec: &WorkloadSpec, counts: &Share) -> Self {
        let mut services = spec.local_services();
        services.retain(|service| service.is_served_by(counts));
        let mut backends = Vec::new();
        if spec.has_edition() {
            let largest = services
                .iter()
                .filter_map(|service| service.backends.iter().max_by_key(|it| counts.of(it)));
            backends.extend(largest.cloned().collect::<BTreeSet<_>>());
            let undivided = spec.kept_together();
            backends.sort_by_key(|backend| match backend {
                ScaleTarget::Object(id) if undivided.contains(id) => 0,
                _ => counts.of(backend),
            });
        }
        Self { services, backends }
    }

    pub(super) fn anchor(&self) -> Option<&ScaleTarget> {
        self.backends.first()
    }

    pub(super) fn is_backend(&self, target: &ScaleTarget) -> bool {
        self.backends.contains(target)
    }

    /// The key by which objects are sorted before they are divided.
    pub(super) fn order(&self, target: &ScaleTarget) -> usize {
        self.backends
            .iter()
            .position(|it| it == target)
            .unwrap_or(usize::MAX)
    }

    /// One replica of each backend; `None` without any.
    pub(super) fn smallest_share(&self) -> Option<Share> {
        self.anchor()?;
        Some(self.backends.iter().map(|it| (it.clone(), 1)).collect())
    }

    /// The first Service without an endpoint in a host that runs replicas, in words.
    pub(super) fn gap<'a>(
        &self,
        shares: impl IntoIterator<Item = (&'a MemberName, &'a Share)>,
    ) -> Option<String> {
        self.services.first()?;
        shares
            .into_iter()
            .filter(|(_, share)| share.total() > 0)
            .find_map(|(host, share)| {
                let service = self.services.iter().find(|it| !it.is_served_by(share))?;
                Some(format!(
                    "Service '{}' has no endpoint in {host}, where other replicas run",
                    service.name
                ))
            })
    }
}

/// Moves one replica to each of the `required` hosts that has none, from the host that can spare the most.
pub(super) fn cover(replicas: &mut BTreeMap<MemberName, u32>, required: &BTreeSet<MemberName>) {
    for host in required {
        if replicas.get(host) != Some(&0) {
            continue;
        }
        let donors = replicas
            .iter_mut()
            .filter(|(name, count)| **count > u32::from(required.contains(*name)));
        if let Some(count) = donors.map(|(_, count)| count).max() {
            *count -= 1;
            replicas.insert(host.clone(), 1);
        }
    }
}

//! The grants of a host together with the rules that only this host knows. The ledger never gets
//! the rules.

use std::collections::BTreeSet;

use super::Grant;
use crate::{id::WorkloadKey, workload::GroupKind};

/// The notice period of a grant that names none.
pub const DEFAULT_NOTICE_SECONDS: u32 = 60;

/// The limits of a grant that the host checks before it applies a guest's objects. `None` is no
/// limit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostRules {
    /// The most namespaces of a guest owner with workloads in this host.
    pub max_namespaces: Option<u32>,
    /// The most Services of type `LoadBalancer` of a guest owner.
    pub max_load_balancers: Option<u32>,
    /// The most node ports of a guest owner.
    pub max_node_ports: Option<u32>,
    /// The priority classes that pods may name.
    pub priority_classes: Option<BTreeSet<String>>,
    /// The host names that objects may claim. A leading `*` matches any prefix.
    pub hostnames: Option<BTreeSet<String>>,
    /// The annotation keys of Services, Ingresses, routes and service accounts. A trailing `*`
    /// matches any suffix.
    pub annotations: Option<BTreeSet<String>>,
    /// The notice period; `None` is [`DEFAULT_NOTICE_SECONDS`].
    pub notice_seconds: Option<u32>,
    /// The information that the guest may read here.
    pub visibility: Visibility,
    /// Whether the guest's rollouts may query this host's Prometheus.
    pub metrics: bool,
}

/// The information about its workloads that a guest may read in a host, from least to most.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Visibility {
    /// Only the status of its placements.
    None,
    /// Also its pods and Events.
    Pods,
    /// Also its logs.
    #[default]
    Logs,
    /// Also a shell in its pods, their ports, and rehearsals.
    Exec,
}

/// All `HostingPolicy` objects of a host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hosting {
    /// The grants, in the order of their evaluation.
    pub grants: Vec<(Grant, HostRules)>,
    /// Whether a policy cannot be read, so that grants may be missing.
    pub is_partial: bool,
}

impl Hosting {
    /// The rules of the first grant that covers `workload` with objects of `kinds`.
    #[must_use]
    pub fn rules(&self, workload: &WorkloadKey, kinds: &BTreeSet<GroupKind>) -> Option<&HostRules> {
        let mut grants = self.grants.iter();
        let covering =
            grants.find(|(grant, _)| grant.is_about(workload) && kinds.is_subset(&grant.kinds));
        covering.map(|(_, rules)| rules)
    }

    /// The lowest visibility among the grants for a guest's namespace. Without a grant, or with an
    /// unreadable policy, there is none.
    #[must_use]
    pub fn visibility(&self, workload: &WorkloadKey) -> Visibility {
        let grants = self
            .grants
            .iter()
            .filter(|(grant, _)| grant.is_about(workload));
        let lowest = grants.map(|(_, rules)| rules.visibility).min();
        lowest
            .filter(|_| !self.is_partial)
            .unwrap_or(Visibility::None)
    }

    /// Whether a guest's rollout may query this host's Prometheus: all grants for its namespace say
    /// so.
    #[must_use]
    pub fn allows_metrics(&self, workload: &WorkloadKey) -> bool {
        let grants = self.grants.iter();
        let about = grants.filter(|(grant, _)| grant.is_about(workload));
        !self.is_partial && about.map(|(_, rules)| rules.metrics).min() == Some(true)
    }

    /// Whether each kind has a grant. While an edit takes a workload to another grant, it has
    /// objects under both.
    pub(super) fn grants_each(&self, workload: &WorkloadKey, kinds: &BTreeSet<GroupKind>) -> bool {
        let grants = self.grants.iter().map(|(grant, _)| grant);
        let about: Vec<_> = grants.filter(|grant| grant.is_about(workload)).collect();
        !about.is_empty()
            && kinds
                .iter()
                .all(|kind| about.iter().any(|grant| grant.kinds.contains(kind)))
    }
}

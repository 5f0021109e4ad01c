//! The inputs, caches and state that the jobs of a host share.

use hanse_core::{data::leave_users_to_cluster, id::WorkloadKey};
use hanse_operator_member::{
    authors::Authors,
    cluster::{Cluster, agenda::Agenda, terms::Terms},
    uplink::Uplink,
};

use super::{
    ledger::Ledger,
    objects::{
        Objects, autoscalers::Autoscalers, chart::KnownChart, inventories::Inventories,
        limits::KnownLimits, live::Live, pod_lists::PodLists, waits::Waits,
    },
    state::Workloads,
};

pub(crate) struct Stores<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) client: &'a kube::Client,
    pub(crate) uplink: &'a Uplink,
    pub(crate) ledger: Ledger<'a>,
    pub(crate) terms: &'a Terms,
    pub(crate) authors: &'a Authors,
    /// The workloads that need a round.
    pub(crate) agenda: &'a Agenda<WorkloadKey>,
    pub(crate) objects: &'a Objects,
    pub(crate) live: &'a Live,
    pub(crate) waits: &'a Waits,
    pub(crate) autoscalers: &'a Autoscalers,
    pub(crate) pods: &'a PodLists,
    pub(crate) limits: KnownLimits,
    pub(crate) chart: KnownChart,
    pub(crate) inventories: &'a Inventories<'a>,
    pub(crate) workloads: &'a Workloads,
}

impl Stores<'_> {
    /// Takes the default user off Hanse's containers in `object`, if the cluster's admission assigns the users of this workload.
    pub(crate) fn leave_users(&self, key: &WorkloadKey, object: &mut serde_json::Value) {
        if let Some(fence) = &self.cluster.fence
            && self.inventories.has(key, |known| known.has_assigned_users)
        {
            leave_users_to_cluster(object, &fence.image);
        }
    }
}

//! The orders with which the gateway gathers promises for the fences of one namespace.

use std::collections::BTreeMap;

use hanse_core::{gateway::Tenant, id::WorkloadKey};

use super::Rounds;
use crate::services::FenceOrders;

impl Rounds<'_> {
    /// A process without a slice keeps the stored orders, because it gives the fences no new terms.
    pub(super) fn fence_orders(&self, namespace: &str, tenant: &Tenant) -> FenceOrders {
        let Some(slice) = self.uplink.slice().borrow().clone() else {
            return self.watches.stored_fence_orders(namespace);
        };
        let mut fences: BTreeMap<WorkloadKey, Vec<_>> = BTreeMap::new();
        for pod in self.watches.pods.in_namespace(namespace) {
            for (workload, fence) in pod.fences() {
                fences.entry(workload).or_default().push(fence);
            }
        }
        let orders = tenant
            .rows(&slice.placements)
            .filter_map(|(key, placement)| {
                let fences = fences.remove(key).unwrap_or_default();
                Some((key.clone(), placement.relay_orders(fences)?))
            });
        orders.collect()
    }
}

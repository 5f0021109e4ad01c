//! The ledger as a host sees it through the uplink: the slice, this member's lease, and the
//! confirmations that a host proposes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use hanse_core::{
    command::Command,
    id::{Epoch, WorkloadKey},
    slice::{AssignedPlacement, Slice},
    workload::ManifestId,
};
use hanse_operator_member::{cluster::work_queue::Next, uplink::Uplink};
use tokio::time::timeout;

use super::objects::{id::ObjectId, inventory::Inventory};

/// The pause before a round waits again for an attached uplink, for the lease, or for another
/// workload.
pub(super) const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// How long a round waits for the ledger's answer to a confirmation before another workload gets
/// its turn.
const CONFIRM_WITHIN: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub(super) struct Ledger<'a> {
    pub(super) uplink: &'a Uplink,
}

impl Ledger<'_> {
    pub(super) fn slice(self) -> Option<Arc<Slice>> {
        self.uplink.slice().borrow().clone()
    }

    pub(super) fn placed(self) -> Vec<WorkloadKey> {
        let keys = |slice: Arc<Slice>| slice.placements.keys().cloned().collect();
        self.slice().map_or_default(keys)
    }

    pub(super) fn placement(self, key: &WorkloadKey) -> Option<Arc<AssignedPlacement>> {
        self.slice()?.placements.get(key).cloned()
    }

    /// Whether the workloads that stop with this member's lease may run. A new process inherits the
    /// lease of its predecessor on this machine. Without a predecessor it has no lease until its
    /// first heartbeat is acknowledged, whatever the ledger says.
    pub(super) fn holds_lease(self) -> bool {
        !self.uplink.lease_left().is_zero()
    }

    /// Whether the slice still places the workload here. A process without a slice trusts its
    /// inventories, except after the machine has rebooted.
    pub(super) fn still_hosts(self, key: &WorkloadKey) -> bool {
        match self.slice() {
            Some(slice) => slice
                .placements
                .get(key)
                .is_some_and(|placement| !placement.prepared),
            None => !self.uplink.permits().has_booted.load(Ordering::Relaxed),
        }
    }

    /// For how much longer the pods of a workload may keep running without the lease. Nothing
    /// starts without the lease.
    pub(super) fn permit_left(self, key: &WorkloadKey, inventory: &Inventory) -> Duration {
        let terms = inventory.permit.as_ref().and_then(|it| it.terms.as_ref());
        terms
            .filter(|_| self.still_hosts(key))
            .map_or(Duration::ZERO, |(_, terms)| self.uplink.permit_left(terms))
    }

    /// Maps each object of `ids` to another workload of the same owner and namespace that also
    /// wants the object in this host, if there is any.
    pub(super) fn heirs(
        self,
        key: &WorkloadKey,
        ids: &BTreeSet<ObjectId>,
    ) -> BTreeMap<ManifestId, WorkloadKey> {
        if ids.is_empty() {
            return BTreeMap::new();
        }
        let wanted: BTreeSet<_> = ids.iter().map(ObjectId::manifest).collect();
        let slice = self.slice();
        let placements = slice.iter().flat_map(|slice| &slice.placements);
        let others = placements.filter(|(other, _)| {
            *other != key && other.owner == key.owner && other.namespace == key.namespace
        });
        let mut heirs = BTreeMap::new();
        for (other, placement) in others {
            // Searching the text is far cheaper than parsing it.
            if ids.iter().any(|id| placement.proof.body.contains(&id.name))
                && let Ok(Command::PutWorkload { spec, .. }) = placement.proof.read()
            {
                let manifests = spec
                    .manifests
                    .iter()
                    .filter(|manifest| wanted.contains(&manifest.id()));
                heirs.extend(manifests.map(|manifest| (manifest.id(), other.clone())));
            }
        }
        heirs
    }

    pub(super) async fn confirm_removal(self, key: &WorkloadKey, epoch: Epoch) -> Next {
        // A detached uplink sends no proposals. Each retry would add one more to its queue.
        if !self.uplink.standing().borrow().attached {
            return Next::After(LOOK_AGAIN);
        }
        let confirm = Command::ConfirmRemoval {
            workload: key.clone(),
            epoch,
        };
        match timeout(CONFIRM_WITHIN, self.uplink.propose(confirm)).await {
            Ok(_) => Next::Done,
            Err(_) => Next::Retry,
        }
    }

    /// Proposes the end of tasks, a verdict or an attestation. Returns whether the ledger answered.
    pub(super) async fn confirm(self, command: Command) -> bool {
        let is_attached = self.uplink.standing().borrow().attached;
        is_attached
            && timeout(CONFIRM_WITHIN, self.uplink.propose(command))
                .await
                .is_ok()
    }
}

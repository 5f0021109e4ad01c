//! The host's side of a tenure, the terms on which a `Single` outlasts its host's lease
//! (docs/adr/0059). The host waits until its promises to former hosts have expired, stores its
//! terms, and confirms them.

use std::time::Duration;

use hanse_core::{
    command::Command,
    data::Role,
    failsafe::PROMISE,
    fence::FIRST_ANSWER_WITHIN,
    fields,
    id::{Epoch, WorkloadKey},
    lease::stopped_after,
    mutation::{Mutation, is_on},
    slice::{AssignedPlacement, Slice},
    workload::running_fences,
};
use hanse_operator_member::cluster::CallError;
use kube::api::ListParams;
use tokio::time::Instant;

use super::{
    objects::inventory::{Inventory, Permit},
    stores::Stores,
};

pub(super) struct Tenures<'a> {
    pub(super) stores: &'a Stores<'a>,
}

/// The result of a roll call among the running fences of a workload.
#[derive(Default)]
pub(super) struct FenceStatus {
    /// The time since the first roll call for this epoch.
    pub(super) waited: Duration,
    pub(super) running: usize,
    /// Whether a fence may still have a pass that was extended by the terms of an earlier epoch.
    pub(super) is_behind: bool,
    /// Whether a fence is from a Hanse release that accepts no extended pass.
    pub(super) has_old_fence: bool,
}

impl Tenures<'_> {
    fn permit(&self, key: &WorkloadKey) -> Option<Box<Permit>> {
        self.stores.inventories.lock().get(key)?.permit.clone()
    }

    /// Ends this member's promises before a start. Returns the time for which an earlier promise to
    /// a former host still forbids that start.
    pub(super) async fn promised_for(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Result<Duration, CallError> {
        let own = placement.orders.tenure.as_ref().filter(|orders| {
            let may_have_promised = placement.role.is_some() && !placement.prepared
                || !orders.tenure.predecessors.is_empty();
            orders.tenure.host == self.stores.cluster.member && may_have_promised
        });
        let stored = self.permit(key).and_then(|permit| permit.terms);
        let has_started = stored.is_some_and(|(epoch, _)| epoch >= placement.epoch);
        let Some(orders) = own.filter(|_| !has_started) else {
            return Ok(Duration::ZERO);
        };
        let (promised, read_at) = (&self.stores.uplink.permits().promised, Instant::now());
        promised.close(&self.stores.own_config_maps(), key).await?;
        let predecessors = orders.tenure.predecessors.iter();
        let letters = predecessors.map(|host| promised.silent_for(host, read_at));
        let Some(silent_for) = letters.min().filter(|_| !is_on(Mutation::KeepPromise)) else {
            return Ok(Duration::ZERO);
        };
        let silent_for = silent_for.min(promised.fences_silent_for(key, read_at));
        Ok(stopped_after(PROMISE, orders.grace).saturating_sub(silent_for))
    }

    /// Writes the placement's permit into the inventory, if the workload has objects here.
    pub(super) async fn store(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Result<(), CallError> {
        let changed = self.stores.inventories.lock().get(key).and_then(|known| {
            let permit = permit_of(placement, known);
            (permit != known.permit).then(|| Inventory {
                permit,
                ..known.clone()
            })
        });
        if let Some(changed) = changed {
            self.stores.inventories.store(key, changed).await?;
        }
        Ok(())
    }

    /// Confirms the stored terms, once nothing here relies on earlier terms. Returns whether the
    /// ledger waits for no confirmation.
    pub(super) async fn confirm(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Result<bool, CallError> {
        let orders = placement
            .orders
            .tenure
            .as_ref()
            .filter(|orders| orders.tenure.is_pending);
        let Some((orders, (epoch, _))) = orders.zip(placement.terms()) else {
            return Ok(true);
        };
        // After the confirmation, operators let fences start their pods without reading the
        // inventory.
        if self.stores.inventories.has(key, |known| known.holds_pods) {
            return Ok(false);
        }
        if orders.has_fences {
            // The other operator may be cut off, and give passes by the earlier terms until it
            // notices that.
            let noticed = slice
                .federation
                .timings
                .lease()
                .max(2 * FIRST_ANSWER_WITHIN);
            let roll = self.call_roll(key, epoch).await?;
            if roll.is_behind || roll.waited < noticed {
                return Ok(false);
            }
        }
        let command = Command::ConfirmTerms {
            workload: key.clone(),
            epoch: orders.tenure.epoch,
        };
        // The ledger ignores a lost host, so only the next slice ends the attempts.
        self.stores.ledger.confirm(command).await;
        Ok(false)
    }

    /// Finds out whether the workload's fences have a pass that is extended by the terms of
    /// `epoch`.
    pub(super) async fn call_roll(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
    ) -> Result<FenceStatus, CallError> {
        let (objects, uplink) = (self.stores.objects, self.stores.uplink);
        let namespace = self.permit(key).and_then(|permit| permit.fenced_in);
        let pods = match namespace {
            Some(namespace) => objects.pods(&namespace, &ListParams::default()).await?,
            None => Vec::new(),
        };
        let fences: Vec<_> = pods
            .iter()
            .flat_map(|pod| running_fences(pod, key))
            .collect();
        // A pod on a dead node stays terminating, and Kubernetes has given it up.
        let staying = pods.iter().filter(|pod| !fields::is_deleting(pod));
        let named = staying
            .flat_map(|pod| running_fences(pod, key))
            .flatten()
            .collect();
        let (waited, is_complete) = uplink.permits().fences.call_roll(key, epoch, named);
        Ok(FenceStatus {
            waited,
            running: fences.len(),
            is_behind: !is_complete,
            has_old_fence: fences.contains(&None),
        })
    }
}

fn permit_of(placement: &AssignedPlacement, inventory: &Inventory) -> Option<Box<Permit>> {
    let has_fences = placement.orders.tenure.as_ref()?.has_fences;
    let mut namespaces = inventory.objects.keys().map(|id| &id.namespace);
    Some(Box::new(Permit {
        terms: placement
            .terms()
            .map(|(epoch, terms)| (epoch, terms.clone())),
        follows: matches!(placement.role, Some(Role::Follower { .. })),
        fenced_in: namespaces
            .find(|namespace| has_fences && !namespace.is_empty())
            .cloned(),
    }))
}

//! The round that takes a workload out of this host and confirms that to the ledger.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    command::Command,
    health::{End, bounded},
    id::{Epoch, Generation, WorkloadKey},
    level::Level,
    mutation::{Mutation, is_on},
    slice::{PlacementPhase, PlacementReport},
    state::{Keep, Removal},
    statement::Statement,
    workload::Departure,
};
use tokio::time::timeout;
use tracing::{info, warn};

use super::{CONFIRM_WITHIN, LOOK_AGAIN, evict::Scope};
use crate::cluster::{CallError, agenda::Next};
use crate::realize::{
    findings::WATCH_FAILED,
    host::Host,
    inventory::{self, Inventory},
    namespace,
    remove::{Removal as Removed, Terms, remove},
};

impl Host {
    /// Removes the objects that the inventory names, then confirms the removal to the ledger.
    pub(super) async fn remove(&self, key: &WorkloadKey, removal: Removal) -> Next {
        let inventory = match self.inventory_to_remove(key).await {
            Ok(inventory) => inventory,
            Err(error) => {
                self.report_removal(key, removal.epoch, &error.to_string());
                return Next::Retry;
            }
        };
        if let Some(inventory) = inventory.filter(|_| !is_on(Mutation::SeeRemoval)) {
            let federation = self.slice().map(|slice| slice.federation.id);
            let applied = federation.map(|it| inventory.epoch_in(&it));
            if applied.is_none_or(|applied| applied > removal.epoch) {
                warn!(workload = %key, "ignored a removal that is older than the running placement");
                return Next::Done;
            }
            if !self.may_remove(key, removal).await {
                return Next::Retry;
            }
            if let Some(other) = self.removal_awaits(key, &inventory) {
                if self.hand_over(key, inventory).await.is_err() {
                    return Next::Retry;
                }
                self.report_removal(
                    key,
                    removal.epoch,
                    &format!("waits for workload '{}' of its bundle", other.name),
                );
                return Next::After(LOOK_AGAIN);
            }
            if !removal.deleted && !self.confirm_completed(key, &inventory).await {
                return Next::Retry;
            }
            let pending = match self.remove_objects(key, inventory, removal).await {
                Ok(pending) => pending,
                Err(error) => {
                    self.report_removal(key, removal.epoch, &error.to_string());
                    return Next::Retry;
                }
            };
            if !pending.is_empty() {
                self.report_removal(key, removal.epoch, &pending.join("; "));
                return Next::After(WATCH_FAILED);
            }
            self.certified_removals.lock().remove(key);
            info!(workload = %key, "removed");
        }
        self.authors.forget(key);
        self.confirm_removal(key, removal.epoch).await
    }

    pub(super) async fn confirm_removal(&self, key: &WorkloadKey, epoch: Epoch) -> Next {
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

    /// A move that keeps the claims is the leader's to decide. A deletion, and the loss of a claim, follow from commands of the owner, so
    /// most voters have to confirm them.
    async fn may_remove(&self, key: &WorkloadKey, removal: Removal) -> bool {
        if removal.keep == Keep::Volumes && !removal.deleted
            || self.certified_removals.lock().get(key) == Some(&removal)
        {
            return true;
        }
        let statement = Statement::Removal {
            workload: key.clone(),
            host: self.cluster.member.clone(),
            removal,
        };
        if let Err(why) = self.uplink.certify(statement).await {
            self.report_removal(
                key,
                removal.epoch,
                &format!("its objects stay until the removal is certified: {why}"),
            );
            return false;
        }
        self.certified_removals.lock().insert(key.clone(), removal);
        true
    }

    fn knows_deletions(&self) -> bool {
        self.slice()
            .is_some_and(|it| it.federation.level >= Level::DELETIONS)
    }

    /// Tells the ledger of the tasks that completed here before a move, so that the next host does not run them again.
    async fn confirm_completed(&self, key: &WorkloadKey, inventory: &Inventory) -> bool {
        let completed = inventory
            .objects
            .keys()
            .filter_map(|id| match self.live.end(id)? {
                (End::Completed, manifest) => Some((id.manifest(), manifest)),
                (End::Failed { .. }, _) => None,
            });
        let objects: BTreeMap<_, _> = completed.collect();
        objects.is_empty()
            || !self.knows_deletions()
            || self
                .confirm_ended(Command::Complete {
                    workload: key.clone(),
                    objects,
                })
                .await
    }

    /// Removes the objects, then the inventory, then the namespace made for a guest. Returns what is still there.
    pub(super) async fn remove_objects(
        &self,
        key: &WorkloadKey,
        mut inventory: Inventory,
        Removal {
            keep,
            moves,
            deleted,
            ..
        }: Removal,
    ) -> Result<Vec<String>, CallError> {
        self.live.watch(inventory.kinds());
        let all: BTreeSet<_> = inventory.objects.keys().cloned().collect();
        self.live.forget_ended(&all);
        let terms = Terms {
            departure: if deleted {
                Departure::Deleted
            } else {
                Departure::Moved
            },
            keep,
            heirs: self.heirs(key, &all),
            moves,
        };
        if inventory.stay.notice.is_some() {
            let scope = match keep {
                Keep::Everything => Scope::Active,
                Keep::Nothing | Keep::Volumes => Scope::Retained(terms.departure),
            };
            let pending = Box::pin(self.evict(key, &inventory, scope)).await;
            if !pending.is_empty() {
                return Ok(pending);
            }
        }
        let made = inventory.made_namespace.clone();
        if let Some(made) = made.filter(|_| keep == Keep::Everything) {
            // Before the first object loses its marks: afterwards nobody knows that it was to stay.
            namespace::keep(&self.cluster.client, &made).await?;
        }
        let removed = remove(&self.objects, key, &terms, &mut inventory, &all).await;
        self.forget(key);
        let Removed { pending, left } = removed?;
        for left in &left {
            info!(workload = %key, left, "object retained");
        }
        if !pending.is_empty() {
            self.inventories.lock().insert(key.clone(), inventory);
            return Ok(pending);
        }
        self.waits.set(key, &BTreeSet::new());
        let _namespaces = self.namespaces.remove().await;
        inventory::delete(&self.cluster, key).await?;
        // Another workload of this guest uses the same namespace or is about to.
        let shared = self.slice().is_some_and(|slice| {
            let mut placed = slice.placements.keys();
            placed.any(|other| other.owner == key.owner && other.namespace == key.namespace)
        });
        if let Some(made) = inventory.made_namespace.filter(|_| !shared) {
            namespace::remove_unused(&self.cluster, &made).await?;
        }
        self.forget_inventory(key);
        Ok(Vec::new())
    }

    pub(super) fn report_removal(&self, key: &WorkloadKey, epoch: Epoch, message: &str) {
        let report = PlacementReport {
            epoch,
            generation: Generation(0),
            phase: PlacementPhase::Removing,
            ready: 0,
            runs: true,
            endpoints: None,
            copy: None,
            rolls_out: false,
            desired: None,
            scaled_by: None,
            message: bounded(message),
        };
        self.report(key, report);
    }
}

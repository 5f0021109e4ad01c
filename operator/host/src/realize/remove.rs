//! Removes a workload from this host, and confirms that to the ledger.
//!
//! [`waves`] deletes the objects in order. [`stop`] stops workloads when this member's lease ends,
//! and [`strays`] asks the ledger for the removal of workloads whose placement the ledger has lost.
//! Both run concurrently with the rounds. [`leave`] and [`keep`] handle the application and the
//! copies that outlive a deletion.

mod keep;
mod leave;
pub(super) mod stop;
pub(super) mod strays;
pub(super) mod waves;

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    cause::Wait,
    command::Command,
    health::End,
    id::WorkloadKey,
    level::Level,
    mutation::{Mutation, is_on},
    state::{Keep, Removal},
    statement::Statement,
    workload::Departure,
};
use hanse_operator_member::cluster::{CallError, work_queue::Next};
use tracing::{info, warn};

use self::waves::{RemovalOptions, Removed, remove};
use super::{
    bundles::Bundles,
    guests::{
        Guests,
        evict::Scope,
        namespace::{self, Namespaces},
    },
    ledger::LOOK_AGAIN,
    objects::{
        claims,
        inventory::{self, Inventory},
    },
    source::Sources,
    status::{Reporter, findings::WATCH_FAILED},
    step::StepState::WaitingFor,
    stores::Stores,
    tenure::Tenures,
};

pub(super) struct Remover<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) namespaces: &'a Namespaces,
    pub(super) reporter: &'a Reporter<'a>,
    pub(super) bundles: &'a Bundles<'a>,
    pub(super) guests: &'a Guests<'a>,
    pub(super) tenures: &'a Tenures<'a>,
    pub(super) sources: &'a Sources<'a>,
}

impl Remover<'_> {
    /// Removes the objects that the inventory names, then confirms the removal to the ledger.
    pub(super) async fn remove(&self, key: &WorkloadKey, removal: Removal) -> Next {
        // The host checks itself that only a deletion erases PVCs. The same rule in the ledger
        // binds only an honest leader, and only the removals of a deletion always get a
        // certificate.
        if removal.erases && !(removal.deleted && self.may_remove(key, removal).await) {
            return Next::Retry;
        }
        match Box::pin(self.remove_all(key, removal)).await {
            Ok(None) => {}
            Ok(Some(next)) => return next,
            Err(error) => {
                self.reporter
                    .removing(key, removal.epoch, error.to_string());
                return Next::Retry;
            }
        }
        self.stores.authors.forget(key);
        self.stores.uplink.permits().fences.forget(key);
        self.stores.ledger.confirm_removal(key, removal.epoch).await
    }

    /// Returns the time at which to continue the removal; `None` once nothing is left.
    async fn remove_all(
        &self,
        key: &WorkloadKey,
        removal: Removal,
    ) -> Result<Option<Next>, CallError> {
        let inventory = self.stores.inventories.for_removal(key).await?;
        if let Some(inventory) = inventory.filter(|_| !is_on(Mutation::SeeRemoval)) {
            if let Some(next) = self.remove_inventory(key, inventory, removal).await? {
                return Ok(Some(next));
            }
            info!(workload = %key, "removed");
        }
        if removal.erases {
            claims::erase(self.stores.objects, key).await?;
        }
        self.stores.workloads.forget(key);
        Ok(None)
    }

    async fn remove_inventory(
        &self,
        key: &WorkloadKey,
        mut inventory: Inventory,
        removal: Removal,
    ) -> Result<Option<Next>, CallError> {
        let federation = self.stores.ledger.slice().map(|slice| slice.federation.id);
        let applied = federation.map(|federation| inventory.epoch_in(&federation));
        if applied.is_none_or(|applied| applied > removal.epoch) {
            warn!(workload = %key, "ignored a removal that is older than the running placement");
            return Ok(Some(Next::Done));
        }
        self.withdraw_secrets(key, &inventory).await?;
        if !self.may_remove(key, removal).await {
            return Ok(Some(Next::Retry));
        }
        if let Some(other) = self.bundles.removal_awaits(key, &inventory) {
            self.hand_over(key, inventory).await?;
            let pending = format!("waits for workload '{}' of its bundle", other.name);
            self.reporter.removing(key, removal.epoch, pending);
            return Ok(Some(Next::After(LOOK_AGAIN)));
        }
        if !removal.deleted && !self.confirm_completed(key, &inventory).await {
            return Ok(Some(Next::Retry));
        }
        let is_former_source = Box::pin(self.sources.take_back_to_remove(
            key,
            &mut inventory,
            removal.epoch,
        ))
        .await?;
        if removal.keeps_copy() {
            let kept = Box::pin(self.keep_copy(key, &mut inventory)).await?;
            self.stores.workloads.forget(key);
            self.note_certified(key, removal);
            if let Some((state, pause)) = kept {
                self.reporter.removing(key, removal.epoch, state);
                return Ok(Some(Next::After(pause)));
            }
        }
        let pending = self
            .remove_objects(key, inventory, removal, is_former_source)
            .await?;
        // `Cause::Other` sorts last.
        let Some(cause) = pending.iter().map(|wait| wait.cause).min() else {
            return Ok(None);
        };
        let messages: Vec<_> = pending.into_iter().map(|wait| wait.message).collect();
        self.reporter
            .removing(key, removal.epoch, cause.with(messages.join("; ")));
        Ok(Some(Next::After(WATCH_FAILED)))
    }

    /// Whether the removal needs no certificate, or has one. The leader alone may decide a move
    /// that keeps the PVCs. A deletion, and the loss of a PVC, follow from commands of the owner,
    /// so most voters have to confirm them.
    async fn may_remove(&self, key: &WorkloadKey, removal: Removal) -> bool {
        let workloads = self.stores.workloads;
        let has_kept_copy = self
            .stores
            .inventories
            .has(key, |known| known.kept.is_some());
        if removal.keep == Keep::Volumes && !removal.deleted && !has_kept_copy
            || workloads.with(key, |state| state.certified_removal) == Some(removal)
        {
            return true;
        }
        let statement = Statement::Removal {
            workload: key.clone(),
            host: self.stores.cluster.member.clone(),
            removal,
        };
        if let Err(why) = self.stores.uplink.certify(statement).await {
            let pending = format!("its objects stay until the removal is certified: {why}");
            self.reporter.removing(key, removal.epoch, pending);
            return false;
        }
        self.note_certified(key, removal);
        true
    }

    fn note_certified(&self, key: &WorkloadKey, removal: Removal) {
        let workloads = self.stores.workloads;
        workloads.update(key, |state| state.certified_removal = Some(removal));
    }

    fn knows_deletions(&self) -> bool {
        let slice = self.stores.ledger.slice();
        slice.is_some_and(|slice| slice.federation.level >= Level::DELETIONS)
    }

    /// Tells the ledger about the tasks that completed here before a move, so that the next host
    /// does not run them again.
    async fn confirm_completed(&self, key: &WorkloadKey, inventory: &Inventory) -> bool {
        let ledger = self.stores.ledger;
        let completed =
            inventory
                .objects
                .keys()
                .filter_map(|id| match self.stores.live.end(id)? {
                    (End::Completed, manifest) => Some((id.manifest(), manifest)),
                    (End::Failed { .. }, _) => None,
                });
        let objects: BTreeMap<_, _> = completed.collect();
        objects.is_empty()
            || !self.knows_deletions()
            || ledger
                .confirm(Command::Complete {
                    workload: key.clone(),
                    objects,
                })
                .await
    }

    /// Removes the objects, then the inventory, then the namespace made for a guest. Returns a
    /// message for each object that is still there.
    async fn remove_objects(
        &self,
        key: &WorkloadKey,
        mut inventory: Inventory,
        removal: Removal,
        is_former_source: bool,
    ) -> Result<Vec<Wait>, CallError> {
        let (deleted, moves) = (removal.deleted, removal.moves && !removal.deleted);
        // The PVCs of a former source may have writes that no copy has.
        let keep = if is_former_source {
            Keep::Volumes
        } else {
            removal.keep
        };
        self.stores.live.watch(inventory.kinds());
        let all: BTreeSet<_> = inventory.objects.keys().cloned().collect();
        self.stores.live.forget_ended(&all);
        let terms = RemovalOptions {
            departure: if deleted {
                Departure::Deleted
            } else {
                Departure::Moved
            },
            keep,
            heirs: self.stores.ledger.heirs(key, &all),
            moves,
        };
        if inventory.stay.notice.is_some() {
            let scope = match keep {
                Keep::Everything => Scope::Active,
                Keep::Nothing | Keep::Volumes => Scope::Retained(terms.departure),
            };
            let pending = Box::pin(self.guests.evict(key, &inventory, scope)).await;
            if !pending.is_empty() {
                return Ok(pending.into_iter().map(Wait::from).collect());
            }
        }
        let made = inventory.made_namespace.clone();
        if let Some(made) = made.filter(|_| keep == Keep::Everything) {
            // Annotates the namespace before the first object loses its marks: afterwards nothing
            // shows that the object was meant to stay.
            namespace::keep(self.stores.client, &made).await?;
        }
        if !is_former_source
            && let WaitingFor(cause) =
                Box::pin(self.unfence_source(key, &inventory, removal)).await?
        {
            return Ok(vec![cause.into()]);
        }
        Box::pin(self.make_plain(key, &inventory, removal)).await?;
        let removed = remove(self.stores.objects, key, &terms, &mut inventory, &all).await;
        // The next round of this removal needs no state but its certificate.
        self.stores.workloads.forget(key);
        self.note_certified(key, removal);
        let Removed { mut pending, left } = removed?;
        if let Some(observed) = inventory.source.as_ref().filter(|_| pending.is_empty()) {
            if is_former_source {
                self.sources.forget_source(key, observed).await?;
            } else {
                let waits = Box::pin(self.sources.leave(key, observed, removal))
                    .await?
                    .into_cause();
                pending.extend(waits.map(|cause| Wait::from(format!("waiting: {cause}"))));
            }
        }
        if let Some(kept) = inventory.kept.as_deref().filter(|_| pending.is_empty()) {
            self.end_copy(kept, keep).await?;
        }
        if pending.is_empty() {
            let waits = self.await_fences(key, removal).await?.into_cause();
            pending.extend(waits.map(Wait::from));
        }
        for left in &left {
            info!(workload = %key, left, "object retained");
        }
        if !pending.is_empty() {
            self.stores.inventories.put(key, inventory);
            return Ok(pending);
        }
        self.stores.waits.set(key, &BTreeSet::new());
        let _namespaces = self.namespaces.remove().await;
        inventory::delete(self.stores.cluster, key).await?;
        // Another workload of this guest uses the same namespace or is about to.
        let shared = self.stores.ledger.slice().is_some_and(|slice| {
            let mut placed = slice.placements.keys();
            placed.any(|other| other.owner == key.owner && other.namespace == key.namespace)
        });
        if let Some(made) = inventory.made_namespace.filter(|_| !shared) {
            namespace::remove_unused(self.stores.cluster, &made).await?;
        }
        self.stores.inventories.forget(key);
        Ok(Vec::new())
    }

    /// While the removal of a companion waits, transfers its objects to the other workloads that
    /// want them. Those workloads cannot become ready without these objects.
    async fn hand_over(
        &self,
        key: &WorkloadKey,
        mut inventory: Inventory,
    ) -> Result<(), CallError> {
        let mut ids = inventory.objects.keys().cloned().collect();
        let heirs = self.stores.ledger.heirs(key, &ids);
        ids.retain(|id| heirs.contains_key(&id.manifest()));
        let terms = RemovalOptions {
            departure: Departure::Pruned,
            keep: Keep::Volumes,
            heirs,
            moves: false,
        };
        remove(self.stores.objects, key, &terms, &mut inventory, &ids).await?;
        self.stores.inventories.put(key, inventory);
        Ok(())
    }
}

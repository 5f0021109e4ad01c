//! Removes the objects that a placement no longer has. Most stay until their successors are ready,
//! so that the old version keeps serving, and its pods can be recreated, during a rollout that
//! fails.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    data::is_added_by_driver,
    health::Health,
    level::Level,
    workload::{Departure, VolumePolicy, references},
};

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{claims::CLAIM, id::ObjectId, marks::workload_of},
    remove::waves::{RemovalOptions, remove},
};

/// The kinds that stay while a pod refers to them.
const USED_BY_PODS: [&str; 3] = ["ConfigMap", "Secret", "ServiceAccount"];

impl Round<'_> {
    /// The objects of the inventory, in this namespace or cluster-scoped, that the placement
    /// neither contains nor keeps.
    fn leftovers(&self, kept: &BTreeSet<ObjectId>) -> BTreeSet<ObjectId> {
        let here = &self.verified.consent().namespace;
        // The id of an object whose kind is not served yet has a namespace in any case.
        let is_kept = |id: &ObjectId| {
            kept.contains(id)
                || kept.contains(&ObjectId {
                    namespace: here.clone(),
                    ..id.clone()
                })
        };
        self.inventory
            .objects
            .keys()
            .filter(|id| (id.namespace.is_empty() || id.namespace == *here) && !is_kept(id))
            .cloned()
            .collect()
    }

    /// Removes tasks that moved to another host, and hands over the objects that moved to another
    /// workload.
    pub(super) async fn prune_early(&mut self, kept: &BTreeSet<ObjectId>) {
        let manifests = &self.verified.spec().manifests;
        let (mut moved, mut inherited): (BTreeSet<_>, BTreeSet<_>) =
            self.leftovers(kept).into_iter().partition(|id| {
                manifests
                    .iter()
                    .any(|manifest| manifest.id() == id.manifest())
            });
        // A task that has ended stays until the ledger knows that.
        moved.retain(|id| {
            self.stores.live.end(id).is_none_or(|(_, ended)| {
                self.verified
                    .manifests()
                    .all(|(_, written)| written.digest() != ended)
            })
        });
        let heirs = self.stores.ledger.heirs(self.key(), &inherited);
        inherited.retain(|id| heirs.contains_key(&id.manifest()));
        let pending = self
            .remove_and_record(&moved, self.terms(Departure::Moved))
            .await;
        self.findings.lingering.extend(pending);
        self.remove_and_record(
            &inherited,
            RemovalOptions {
                heirs,
                ..self.terms(Departure::Pruned)
            },
        )
        .await;
    }

    /// Removes the movers of former sets of volumes, because no volume may have two movers. Returns
    /// whether they are gone.
    pub(super) async fn prune_movers(&mut self, kept: &BTreeSet<ObjectId>) -> bool {
        let mut movers = self.leftovers(kept);
        movers.retain(|id| id.is("apps", "Deployment") && is_added_by_driver(&id.name, self.key()));
        if self.verified.spec().data.is_none() {
            return true;
        }
        let pending = self
            .remove_and_record(&movers, self.terms(Departure::Pruned))
            .await;
        if let Some(pending) = pending {
            self.findings.waiting = Some(pending.into());
        }
        !movers
            .iter()
            .any(|id| self.inventory.objects.contains_key(id))
    }

    /// Removes the objects that are no longer in the manifests, as far as `objects` have replaced
    /// them.
    pub(super) async fn prune(
        &mut self,
        objects: &[BuiltObject],
        kept: &BTreeSet<ObjectId>,
        is_applied: bool,
    ) {
        let mut leftovers = self.leftovers(kept);
        leftovers.retain(|id| {
            self.verified
                .spec()
                .manifests
                .iter()
                .all(|manifest| manifest.id() != id.manifest())
                && !self.verified.keeps_external(&id.manifest())
        });
        // A missing object may be the successor of a leftover.
        let is_missing = |built: &BuiltObject| {
            !is_applied
                && !self.stores.live.is_of(&built.id, self.key())
                && (built.id.group_kind().has_pods() || built.id.group_kind().is_pruned_at_once())
        };
        if leftovers.is_empty() || objects.iter().any(is_missing) {
            return;
        }
        let unready = (!is_applied)
            .then(|| "all objects are applied".to_owned())
            .or_else(|| self.unready_sibling())
            .or_else(|| self.unready_successor(objects));
        let unstable = self.verified.fallback().map(|_| "the revision is stable");
        let mut due = BTreeSet::new();
        for id in leftovers {
            // Old pods would serve requests instead of the revision under test. A rollback needs
            // all other objects as they were.
            let unstable = unstable.filter(|_| !id.group_kind().has_pods());
            match self.why_needed(&id, unready.as_deref().or(unstable)).await {
                Some(until) => self
                    .findings
                    .lingering
                    .push(format!("{id} stays until {until}")),
                None => drop(due.insert(id)),
            }
        }
        self.prune_scaled_away(&mut due).await;
        let terms = RemovalOptions {
            heirs: self.stores.ledger.heirs(self.key(), &due),
            ..self.terms(Departure::Pruned)
        };
        if let Some(pending) = self.remove_and_record(&due, terms).await {
            self.findings.waiting.get_or_insert_with(|| pending.into());
        }
    }

    /// Deletes the PVCs in `due` that a new set of volumes must not reuse: the primary's stores of
    /// PVCs that are gone, and the copies of PVCs that the retention policy of their `StatefulSet`
    /// has deleted. Every other copy stays.
    async fn prune_scaled_away(&mut self, due: &mut BTreeSet<ObjectId>) {
        let (spec, key, objects) = (
            self.verified.spec(),
            self.verified.key(),
            self.stores.objects,
        );
        let is_running_source = self
            .inventory
            .source
            .as_ref()
            .is_some_and(|source| source.runs);
        // Below this level, a set of volumes leaves the workload although its PVCs still exist.
        let slice = self.stores.ledger.slice();
        let has_lost_claims = is_running_source
            && slice.is_some_and(|slice| slice.federation.level >= Level::KEPT_COPIES);
        let is_obsolete = |id: &ObjectId| {
            id.is("", CLAIM)
                && spec.source.is_some()
                && (has_lost_claims && is_added_by_driver(&id.name, key)
                    || spec.deletes_when_scaled(key, &id.name))
        };
        for id in due.extract_if(.., is_obsolete).collect::<Vec<_>>() {
            let deleted = async {
                let found = objects.get(&id, "v1").await?;
                match found.filter(|found| workload_of(&found.metadata).as_ref() == Some(key)) {
                    Some(found) => objects.delete(&id, "v1", &found).await,
                    None => Ok(()),
                }
            };
            match deleted.await {
                Ok(()) => drop(self.inventory.objects.remove(&id)),
                Err(error) => self.findings.refuse(&id, &error),
            }
        }
    }

    fn unready_successor(&self, objects: &[BuiltObject]) -> Option<String> {
        let rules = self.stores.workloads.rules(self.key());
        let mut running = objects.iter().filter(|built| {
            built.task.is_none()
                && (built.id.group_kind().has_pods() || built.id.group_kind().is_custom())
        });
        let unready = running.find(|built| {
            let live = self.stores.live.get(&built.id);
            live.is_none_or(|live| rules.assess(&live) != Health::Ready)
        })?;
        Some(format!("{} is ready", unready.id))
    }

    /// The event that a leftover waits for; `None` if the leftover can be deleted now.
    async fn why_needed(&self, id: &ObjectId, unready: Option<&str>) -> Option<String> {
        let objects = self.stores.objects;
        let live = self.stores.live.get(id);
        let runs = self.inventory.objects.get(id)?.stop.is_some() || id.group_kind().has_pods();
        let used: BTreeSet<_> = self
            .verified
            .spec()
            .manifests
            .iter()
            .flat_map(|manifest| references(manifest.object()))
            .collect();
        // The successor of an object with host ports could not start while that object runs.
        let has_host_ports = live
            .as_ref()
            .map(|live| live["spec"].to_string())
            .is_some_and(|spec| {
                spec.contains(r#""hostPort":"#) || spec.contains(r#""hostNetwork":true"#)
            });
        let shares_claim = live.is_some_and(|live| {
            references(&live.into())
                .intersection(&used)
                .any(|reference| reference.group_kind.is_volume())
        });
        let must_stop = runs
            && (self.verified.is_single()
                || self.verified.is_idle()
                || shares_claim
                || has_host_ports);
        if must_stop || id.group_kind().is_pruned_at_once() || self.stores.live.is_gone(id) {
            return None;
        }
        if unready.is_some()
            || !USED_BY_PODS.contains(&id.kind.as_str())
            || used.contains(&id.manifest())
        {
            return unready.map(str::to_owned);
        }
        match self.stores.pods.of(&objects.client, &id.namespace).await {
            Some(pods) => pods
                .user_of(&id.manifest())
                .map(|pod| format!("pod '{pod}' has ended")),
            None => Some("the pods are listed".to_owned()),
        }
    }

    /// Removes the objects from the workload's former namespace, after a change of this host's
    /// terms gave the workload another namespace. Returns whether no object is left there.
    pub(super) async fn leave_namespaces(&mut self) -> bool {
        let here = &self.verified.consent().namespace;
        let is_elsewhere = |id: &ObjectId| !id.namespace.is_empty() && id.namespace != *here;
        let moved: BTreeSet<_> = self
            .inventory
            .objects
            .keys()
            .filter(|id| is_elsewhere(id))
            .cloned()
            .collect();
        let terms = RemovalOptions {
            moves: self.verified.is_single(),
            ..self.terms(Departure::Moved)
        };
        if let Some(pending) = self.remove_and_record(&moved, terms).await {
            self.findings.waiting = Some(pending.into());
        }
        !self.inventory.objects.keys().any(is_elsewhere)
    }

    fn terms(&self, departure: Departure) -> RemovalOptions {
        let volumes = self.verified.spec().volumes;
        let policy = if departure == Departure::Moved {
            volumes.on_move
        } else if self.verified.is_unsettled() || self.verified.spec().source.is_some() {
            VolumePolicy::Retain
        } else {
            volumes.on_delete
        };
        RemovalOptions {
            departure,
            keep: policy.into(),
            heirs: BTreeMap::new(),
            moves: false,
        }
    }

    async fn remove_and_record(
        &mut self,
        ids: &BTreeSet<ObjectId>,
        terms: RemovalOptions,
    ) -> Option<String> {
        ids.first()?;
        let before = self.inventory.objects.len();
        let pending = self.remove(ids, terms).await;
        if self.inventory.objects.len() != before
            && let Err((subject, error)) = self.write_inventory().await
        {
            self.findings.refuse(subject, &error);
        }
        pending
    }

    /// Removes `ids`. Returns a message about the first object that is still being deleted.
    pub(super) async fn remove(
        &mut self,
        ids: &BTreeSet<ObjectId>,
        terms: RemovalOptions,
    ) -> Option<String> {
        self.stores.live.forget_ended(ids);
        match remove(
            self.stores.objects,
            self.verified.key(),
            &terms,
            &mut self.inventory,
            ids,
        )
        .await
        {
            Ok(removal) => {
                self.record.left.extend(removal.left);
                removal.pending.into_iter().next().map(|wait| wait.message)
            }
            Err(error) => {
                self.findings.refuse("removal", &error);
                None
            }
        }
    }
}

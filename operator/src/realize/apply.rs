//! The fourth step: apply the built objects, wave by wave, then remove those of an earlier specification.
//!
//! ```text
//!  counts of what exists ─► inventory, namespace ─► wave 0 ─► … ─► wave 100 ─► what is left behind, in reverse
//! ```
//!
//! - What runs is scaled or stopped first, whatever else is wrong.
//! - The inventory names at any moment at least every object that may exist: it is written before the first object is
//!   applied, and trimmed after the last is removed.
//! - An object that cannot be applied does not hold up the others of its wave, and holds up later waves.
//! - An object that is as applied needs no call, so a round that changes nothing makes none.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    health::{self, Health},
    id::{Digest, WorkloadKey},
    state::Keep,
    workload::{Conflicts, OnImmutable},
};
use hanse_crds::names;
use kube::api::PatchParams;
use serde_json::Value;

use super::{
    build::{Built, BuiltObject, Count},
    contest,
    findings::Findings,
    host::Host,
    inventory::Inventory,
    object_id::ObjectId,
    owned::{fingerprint, is_drift, light, scaled_by},
    record::Record,
    verify::Verified,
};
use crate::cluster::{CallError, applying};

/// How far a round came.
pub(super) struct Applied {
    pub(super) record: Record,
    pub(super) inventory: Inventory,
    pub(super) findings: Findings,
    /// Whether anything had to be done.
    pub(super) busy: bool,
}

/// One round of applying.
pub(super) struct Round<'a> {
    pub(super) host: &'a Host,
    pub(super) verified: &'a Verified<'a>,
    pub(super) record: Record,
    pub(super) inventory: Inventory,
    pub(super) findings: Findings,
    pub(super) busy: bool,
}

impl Host {
    /// Applies everything that is not as it was applied.
    pub(super) async fn apply(&self, built: Built<'_>) -> Applied {
        let Built {
            mut verified,
            objects,
            absent,
            done,
            elsewhere,
        } = built;
        let inventory = verified.take_inventory();
        let mut round = Round::new(self, &verified, inventory);
        round.run(objects, &absent, &done, &elsewhere).await;
        let Round {
            record,
            inventory,
            findings,
            busy,
            ..
        } = round;
        Applied {
            record,
            inventory,
            findings,
            busy,
        }
    }
}

impl<'a> Round<'a> {
    pub(super) fn new(host: &'a Host, verified: &'a Verified<'a>, inventory: Inventory) -> Self {
        let wanted = Record::of(verified.placement());
        let before = host.applied.lock().get(verified.key()).cloned();
        Self {
            host,
            verified,
            record: match before {
                Some(before) => before.or(wanted),
                None => wanted,
            },
            inventory,
            findings: Findings::default(),
            busy: false,
        }
    }
}

impl Round<'_> {
    pub(super) fn key(&self) -> &WorkloadKey {
        self.verified.key()
    }

    async fn run(
        &mut self,
        mut objects: Vec<BuiltObject>,
        absent: &[ObjectId],
        done: &BTreeSet<ObjectId>,
        elsewhere: &BTreeMap<u8, String>,
    ) {
        self.count_first(&objects, absent).await;
        if self.verified.is_single() && !self.leave_namespaces().await {
            return;
        }
        if let Err((subject, error)) = self.admit(&mut objects).await {
            return self.findings.refuse(subject, &error);
        }
        let mut kept: BTreeSet<ObjectId> = objects.iter().map(|built| built.id.clone()).collect();
        kept.extend(done.iter().cloned());
        while let Some(wave) = objects.first().map(|built| built.wave) {
            if let Some((_, what)) = elsewhere.range(..wave).next() {
                self.findings.waiting = Some(what.clone());
                return;
            }
            let later = objects.partition_point(|built| built.wave == wave);
            let rest = objects.split_off(later);
            for built in &objects {
                if self.must_stop() {
                    self.findings.waiting = Some("this member's lease to be held again".to_owned());
                    return;
                }
                self.apply_one(built).await;
            }
            self.await_wave(&objects);
            if !self.findings.forbidden.is_empty() {
                self.find_forbidden(&rest).await;
            }
            if !self.findings.is_empty() {
                return;
            }
            objects = rest;
        }
        if self.leave_namespaces().await {
            self.prune(&kept).await;
        }
    }

    /// Notes the missing rights for later waves too, by a dry run, so that one change of the chart's values is enough.
    async fn find_forbidden(&mut self, later: &[BuiltObject]) {
        let dry_run = applying().dry_run();
        for BuiltObject {
            id,
            version,
            object,
            ..
        } in later
        {
            let tried = self.host.objects.apply(id, version, object, &dry_run).await;
            if tried.is_err_and(|error| error.lacks_rights()) {
                self.findings.forbidden.insert(id.group_kind());
            }
        }
    }

    /// Whether the workload must not run here any more, because the lease ended during this round.
    fn must_stop(&self) -> bool {
        self.verified.stops_with_lease() && !self.host.holds_lease()
    }

    /// Scales and stops what exists, once for each decision. Nothing that is wrong with any object may hold this up.
    async fn count_first(&mut self, objects: &[BuiltObject], absent: &[ObjectId]) {
        // An object of this name may be another workload's.
        let exists = |id: &ObjectId| self.inventory.objects.contains_key(id);
        let decided = objects.iter().filter(|it| exists(&it.id));
        let decided = decided.filter(|it| !self.record.objects.contains_key(&it.id));
        for built in decided {
            let Some(count) = &built.count else { continue };
            let Count { path, replicas } = count;
            let live = self.host.live.get(&built.id);
            let is_other = |live: &Value| path.of(live).is_none_or(|found| found != replicas);
            let Some(live) = live.filter(|live| is_other(live)) else {
                continue;
            };
            if *replicas > 0 && (is_left_to_others(built, count, &live) || self.must_stop()) {
                continue;
            }
            let objects = &self.host.objects;
            let scaled = objects.scale(&built.id, &built.version, path, *replicas);
            let scaled = scaled.await;
            if let Err(error) = scaled {
                self.findings.refuse(&built.id, &error);
            }
        }
        let absent: BTreeSet<ObjectId> = absent.iter().filter(|id| exists(id)).cloned().collect();
        if !absent.is_empty() {
            self.remove_stopped(&absent).await;
        }
    }

    /// Removes what cannot be stopped otherwise, also if it existed before: nothing of the workload may run here.
    async fn remove_stopped(&mut self, absent: &BTreeSet<ObjectId>) {
        let mut found = self.inventory.objects.clone();
        found.retain(|_, entry| !entry.made);
        self.remove(absent, Keep::Nothing, BTreeMap::new(), true)
            .await;
        found.retain(|id, _| !self.inventory.objects.contains_key(id));
        if found.is_empty() {
            return;
        }
        self.inventory.stopped.extend(found.into_keys());
        if let Err((subject, error)) = self.write_inventory().await {
            self.findings.refuse(subject, &error);
        }
    }

    async fn apply_one(&mut self, built: &BuiltObject) {
        if let Err(error) = self.try_apply(built).await {
            self.record.objects.remove(&built.id);
            // The namespace may have been deleted under the workload.
            if error.lacks_namespace() {
                self.record.prepared = false;
                let namespace = &self.verified.consent().namespace;
                self.host.namespaces.forget(namespace);
            }
            self.findings
                .refuse_object(&built.id, &built.version, &error);
        }
    }

    async fn try_apply(&mut self, built: &BuiltObject) -> Result<(), CallError> {
        let mut built = built.clone();
        if !built.shared && !self.inventory.objects.contains_key(&built.id) {
            self.admit_late(&mut built).await?;
        }
        if built.shared {
            return Ok(());
        }
        if let Some(applied) = self.record.objects.get(&built.id)
            && (self.is_as_applied(&built.id, applied) || self.is_contested(&built.id))
        {
            return Ok(());
        }
        if let Some(live) = &self.host.live.get(&built.id) {
            leave_count(&mut built, live);
        }
        self.mark_as_found(&mut built);
        self.check_protected(&built).await?;
        self.keep_running_fences(&mut built).await?;
        self.busy = true;
        let BuiltObject { id, version, .. } = &built;
        let answer = match self.apply_fields(&built, &applying()).await {
            Err(CallError::Immutable { .. }) if self.may_recreate(&built) => {
                return self.recreate(id, version).await;
            }
            answer => answer?,
        };
        if id.is("apiextensions.k8s.io", "CustomResourceDefinition") {
            let group = answer["spec"]["group"].as_str().unwrap_or_default();
            self.host.objects.forget_group(group);
        }
        let stored = light(answer);
        let digest = fingerprint(&stored);
        self.host.live.put(&built.id, self.key(), &stored);
        self.record.objects.insert(built.id, digest);
        Ok(())
    }

    /// Whether an object has the fields that were applied.
    fn is_as_applied(&self, id: &ObjectId, applied: &Digest) -> bool {
        match self.host.live.get(id) {
            Some(live) => fingerprint(&live) == *applied,
            // The watch has not shown it yet.
            None => !self.host.live.is_gone(id),
        }
    }

    /// Whether an object that was changed has to wait until it is set back, because somebody changes it again and again.
    fn is_contested(&mut self, id: &ObjectId) -> bool {
        let live = self.host.live.get(id);
        let by = live.as_ref().and_then(contest::changed_by);
        // What Hanse stopped itself starts again at once.
        if by == Some(names::FIELD_MANAGER) {
            return false;
        }
        let Err(wait) = self.host.contests.set_back(id) else {
            return false;
        };
        self.findings.contested.push((contest::words(id, by), wait));
        true
    }

    /// Applies an object, and takes over fields of other managers where the author of the workload wants that or where it is
    /// drift.
    pub(super) async fn apply_fields(
        &self,
        built: &BuiltObject,
        how: &PatchParams,
    ) -> Result<Value, CallError> {
        let BuiltObject {
            id,
            version,
            object,
            ..
        } = built;
        let objects = &self.host.objects;
        let (careful, forced) = (
            PatchParams {
                force: self.verified.spec().conflicts == Conflicts::Force,
                ..how.clone()
            },
            PatchParams {
                force: true,
                ..how.clone()
            },
        );
        match objects.apply(id, version, object, &careful).await {
            Err(CallError::Owned { managers, .. }) if managers.iter().all(|it| is_drift(it)) => {
                objects.apply(id, version, object, &forced).await
            }
            Err(CallError::Owned { message, managers }) => Err(CallError::Owned {
                message: format!("{message}; set `spec.conflicts: Force` to take it over"),
                managers,
            }),
            answer => answer,
        }
    }

    /// Whether the user wants an object that cannot be changed to be made again. What holds data or other objects never is.
    pub(super) fn may_recreate(&self, built: &BuiltObject) -> bool {
        const NEVER: [(&str, &str); 4] = [
            ("", "PersistentVolumeClaim"),
            ("", "PersistentVolume"),
            ("", "Namespace"),
            ("apiextensions.k8s.io", "CustomResourceDefinition"),
        ];
        let id = &built.id;
        let made = self.inventory.objects.get(id).is_some_and(|it| it.made);
        made && built.on_immutable == OnImmutable::Recreate
            && !NEVER.iter().any(|(group, kind)| id.is(group, kind))
    }

    /// Deletes an object. When it is gone, the next round makes it again.
    async fn recreate(&mut self, id: &ObjectId, version: &str) -> Result<(), CallError> {
        let found = self.host.objects.get(id, version).await?;
        if let Some(found) = found.filter(|found| found.metadata.deletion_timestamp.is_none()) {
            self.host.objects.delete(id, version, &found).await?;
        }
        self.findings.waiting = Some(format!("{id} is deleted, to be made again"));
        Ok(())
    }

    /// Notes what has to be ready before the next wave: definitions, and what its author gave a wave.
    fn await_wave(&mut self, objects: &[BuiltObject]) {
        let rules = self.host.rules(self.key());
        let awaited = objects.iter().filter(|built| {
            built.awaited
                || built
                    .id
                    .is("apiextensions.k8s.io", "CustomResourceDefinition")
        });
        let missing = awaited.filter_map(|built| {
            let live = self.host.live.get(&built.id);
            let health = live.map(|live| health::assess_awaited(&live, &rules));
            match health {
                Some(Health::Ready) => None,
                Some(
                    Health::Progressing { message }
                    | Health::Refused { message }
                    | Health::Failed { message },
                ) => Some(format!("{} {message}", built.id)),
                None => Some(format!("{} is not there yet", built.id)),
            }
        });
        let missing = missing.into_iter().next();
        let waiting = self.findings.waiting.take();
        self.findings.waiting = waiting.or(missing);
    }
}

/// Whether another controller decides the replicas of an object that should run.
fn is_left_to_others(built: &BuiltObject, Count { path, .. }: &Count, live: &Value) -> bool {
    let runs = path.of(live).is_none_or(|count| *count != 0);
    scaled_by(live, path).is_some() || (built.autoscaled && runs)
}

/// Leaves the count of an object that runs to whoever decides it.
pub(super) fn leave_count(built: &mut BuiltObject, live: &Value) {
    let Some(count) = built.count.as_ref().filter(|count| count.replicas > 0) else {
        return;
    };
    if !is_left_to_others(built, count, live) {
        return;
    }
    let path = &count.path;
    match path.of(live) {
        // Nobody but Hanse has set it so far: a field that its only owner lets go of falls back to its default.
        Some(found) if scaled_by(live, path).is_none() => {
            path.set(&mut built.object, found.clone());
        }
        Some(_) | None => path.clear(&mut built.object),
    }
}

//! Applies the built objects, wave by wave, then removes the objects of an earlier specification.
//!
//! ```text
//!  counts of existing objects ─► inventory, namespace ─► wave 0 ─► … ─► wave 100 ─► leftovers, in reverse
//! ```
//!
//! - Running objects are scaled or stopped first, whatever else is wrong.
//! - The inventory names at any moment at least every object that may exist: it is written before
//!   the first object is applied, and trimmed after the last is removed.
//! - An object that cannot be applied blocks later waves at installation. In an edit it blocks only
//!   the objects that refer to it.
//! - An object that has not drifted needs no API call, so a round that changes nothing makes no
//!   calls.
//!
//! [`Round::run`] has the order of the steps, and the submodules have their rules:
//!
//! - [`count`] scales first. [`admit`] decides which objects are the workload's, and notes
//!   [`old_claims`] and [`schedules`].
//! - [`confine`] and [`protected`] keep a workload from changing the objects of others. [`send`]
//!   makes the API server enforce that too.
//! - [`companions`] waits for the other workloads of a chart. [`fences`] keeps the sidecars of
//!   running pods.
//! - [`immutable`] recreates an object, [`contest`] backs off from another controller, and
//!   [`prune`] removes leftovers.
//! - [`jobs`] leaves a job to Kueue. [`dry_run`] takes the same steps for a trial.

mod admit;
mod companions;
mod confine;
mod contest;
mod count;
mod dry_run;
mod fences;
mod immutable;
mod jobs;
mod old_claims;
mod protected;
mod prune;
mod schedules;
mod send;

pub(super) use self::contest::RevertBackoffs;

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    capacity::thousandths,
    cause::Wait,
    data::keep_claim_size,
    health::{self, End, Health},
    id::{Digest, WorkloadKey},
    isolation::CLUSTER_SCOPED_LABEL,
    json::Json,
    state::Keep,
    workload::{Conflicts, Departure, LAST_PASSIVE_WAVE, ManifestId, Stage, references},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, applying};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::PatchParams;
use serde_json::Value;
use tokio::sync::OnceCell;

use super::{
    build::{Built, BuiltObject, verify::Verified},
    bundles::Bundles,
    guests::namespace::Namespaces,
    metrics::RealizeMetrics,
    objects::{
        Write,
        id::ObjectId,
        injected,
        inventory::Inventory,
        owned::{fingerprint, is_drift, light},
        waits,
    },
    remove::waves::RemovalOptions,
    state::record::Record,
    status::findings::Findings,
    stores::Stores,
};

/// The parts of this host that applying uses.
pub(super) struct Host<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) namespaces: &'a Namespaces,
    pub(super) bundles: &'a Bundles<'a>,
    pub(super) contests: RevertBackoffs,
    pub(super) metrics: RealizeMetrics,
}

/// One round of applying.
struct Round<'a> {
    host: &'a Host<'a>,
    stores: &'a Stores<'a>,
    verified: &'a Verified<'a>,
    record: Record,
    inventory: Inventory,
    findings: Findings,
    /// Whether the round has prepared the namespace or applied an object.
    busy: bool,
    /// The workload's Namespace, once a check has read it.
    namespace: OnceCell<Box<Namespace>>,
    /// The objects that could not be applied in this round.
    failed: BTreeSet<ManifestId>,
    /// The stage after which the pods that wait behind their fences may start.
    releases_after: Option<Stage>,
}

impl Host<'_> {
    /// Applies each object that differs from its record, watches the objects, and keeps the record
    /// for the next round.
    pub(super) async fn apply(&self, built: Built<'_>) -> Findings {
        let workloads = self.stores.workloads;
        let timer = self.metrics.time();
        let Built {
            mut verified,
            mut objects,
            mut absent,
            done,
            elsewhere,
            releases_after,
            ..
        } = built;
        let inventory = verified.take_inventory();
        let mut round = Round::new(self, &verified, inventory);
        round.releases_after = releases_after;
        round.leave_to_kueue(&mut objects, &mut absent);
        round.run(objects, &absent, &done, &elsewhere).await;
        let Round {
            record,
            inventory,
            findings,
            busy,
            ..
        } = round;
        match (findings.has_refusals(), busy) {
            (false, true) => timer.applied(),
            (false, false) => timer.idle(),
            (true, _) => drop(timer),
        }
        let key = verified.key();
        self.stores.live.watch(inventory.kinds());
        self.stores.waits.set(key, &findings.waits_for);
        self.stores.inventories.put(key, inventory);
        workloads.update(key, |state| state.record = Some(record));
        findings
    }
}

impl<'a> Round<'a> {
    fn new(host: &'a Host<'a>, verified: &'a Verified<'a>, inventory: Inventory) -> Self {
        let wanted = Record::of(verified.placement());
        let before = host.stores.workloads.record(verified.key());
        Self {
            host,
            stores: host.stores,
            verified,
            record: match before {
                Some(before) => before.or(wanted),
                None => wanted,
            },
            inventory,
            findings: Findings::default(),
            busy: false,
            namespace: OnceCell::new(),
            failed: BTreeSet::new(),
            releases_after: None,
        }
    }
}

impl Round<'_> {
    fn key(&self) -> &WorkloadKey {
        self.verified.key()
    }

    async fn run(
        &mut self,
        mut objects: Vec<BuiltObject>,
        absent: &[ObjectId],
        done: &BTreeSet<ObjectId>,
        elsewhere: &BTreeMap<Stage, Wait>,
    ) {
        self.count_first(&objects, absent).await;
        if self.verified.is_single() && !self.leave_namespaces().await {
            return;
        }
        if let Err((subject, error)) = self.admit(&mut objects).await {
            self.await_label(&error);
            return self.findings.refuse(subject, &error);
        }
        let mut kept: BTreeSet<ObjectId> = objects.iter().map(|built| built.id.clone()).collect();
        kept.extend(done.iter().chain(absent).cloned());
        self.prune_early(&kept).await;
        if !self.prune_movers(&kept).await {
            return;
        }
        let is_applied = self.apply_stages(&objects, elsewhere).await
            && self.await_companions()
            && self.leave_namespaces().await;
        self.prune(&objects, &kept, is_applied).await;
    }

    /// Returns whether all objects are applied.
    async fn apply_stages(
        &mut self,
        objects: &[BuiltObject],
        elsewhere: &BTreeMap<Stage, Wait>,
    ) -> bool {
        let mut later = objects;
        for current in objects.chunk_by(|left, right| left.stage == right.stage) {
            let stage = current[0].stage;
            later = &later[current.len()..];
            if let Some((_, task)) = elsewhere.range(..stage).next() {
                self.findings.waiting = Some(task.clone());
                return false;
            }
            if stage.wave > LAST_PASSIVE_WAVE && !self.await_companions() {
                return false;
            }
            for built in current {
                if self.must_stop() {
                    self.findings.waiting = Some("this member's lease to be held again".into());
                    return false;
                }
                self.apply_one(built).await;
            }
            if self.releases_after.take_if(|last| stage >= *last).is_some() {
                self.release_pods().await;
            }
            self.await_stage(current);
            let is_installed = || {
                objects.iter().any(|built| {
                    built.stage.wave > LAST_PASSIVE_WAVE
                        && self.stores.live.is_of(&built.id, self.key())
                })
            };
            if self.findings.waiting.is_some()
                || self.findings.is_outage
                || (self.findings.has_refusals() && !is_installed())
            {
                if !self.findings.forbidden.is_empty() {
                    self.find_forbidden(later).await;
                }
                return false;
            }
        }
        self.findings.is_empty()
    }

    /// Lets the fences start their pods.
    async fn release_pods(&mut self) {
        self.inventory.holds_pods = false;
        if let Err((subject, error)) = self.write_inventory().await {
            self.inventory.holds_pods = true;
            self.findings.refuse(subject, &error);
        }
    }

    /// Finds the missing RBAC permissions of later waves too, by a dry run, so that one change of
    /// the chart's values is enough.
    async fn find_forbidden(&mut self, later: &[BuiltObject]) {
        let dry_run = applying().dry_run();
        for BuiltObject {
            id,
            version,
            object,
            ..
        } in later
        {
            let tried = self.send(id, version, object, Write::Apply(&dry_run)).await;
            if tried.is_err_and(|error| error.lacks_rights()) {
                self.findings.forbidden.insert(id.group_kind());
            }
        }
    }

    /// Whether the workload must not run here any more, because the lease ended during this round.
    fn must_stop(&self) -> bool {
        self.verified.stops_with_lease() && !self.stores.ledger.holds_lease()
    }

    /// Removes the objects that cannot be stopped otherwise, adopted objects too: nothing of the
    /// workload may run here.
    async fn remove_stopped(&mut self, absent: &BTreeSet<ObjectId>) {
        let mut found = self.inventory.objects.clone();
        found.retain(|_, entry| !entry.made);
        self.findings.waiting = self
            .remove(
                absent,
                RemovalOptions {
                    keep: Keep::Volumes,
                    departure: Departure::Moved,
                    heirs: BTreeMap::new(),
                    moves: true,
                },
            )
            .await
            .map(Wait::from);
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
        if self.needs_failed(built) {
            self.failed.insert(built.id.manifest());
            return;
        }
        if let Err(error) = self.try_apply(built).await {
            self.failed.insert(built.id.manifest());
            self.record.objects.remove(&built.id);
            // The namespace may have been deleted while the workload was running.
            if error.lacks_namespace() {
                self.record.prepared = false;
                let namespace = &self.verified.consent().namespace;
                self.host.namespaces.forget(namespace);
            }
            self.await_label(&error);
            self.findings
                .refuse_object(&built.id, &built.version, &error);
        }
    }

    /// Watches namespaces if the remedy for a refusal is a label on the workload's Namespace.
    fn await_label(&mut self, error: &CallError) {
        let message = error.to_string();
        if message.contains(CLUSTER_SCOPED_LABEL) || message.contains(names::GUEST_LABEL) {
            self.findings.waits_for.insert(waits::namespaces());
        }
    }

    /// Whether the pods of `built` would start without an object that could not be applied, or with
    /// outdated settings.
    fn needs_failed(&self, built: &BuiltObject) -> bool {
        if self.failed.is_empty() {
            return false;
        }
        let needed = references(&Json::from(built.object.clone()));
        needed.intersection(&self.failed).any(|failed| {
            let is_setting = ["ConfigMap", "Secret"].contains(&failed.group_kind.kind.as_str());
            is_setting
                || !self
                    .inventory
                    .objects
                    .keys()
                    .any(|id| id.manifest() == *failed && self.stores.live.is_of(id, self.key()))
        })
    }

    /// How a task has ended here, which the ledger may not know yet.
    fn end_of(&self, built: &BuiltObject) -> Option<End> {
        let live = self.stores.live;
        live.end(&built.id)
            .filter(|(_, manifest)| Some(*manifest) == built.task)
            .map(|(end, _)| end)
    }

    async fn try_apply(&mut self, built: &BuiltObject) -> Result<(), CallError> {
        if self.end_of(built).is_some() {
            return Ok(());
        }
        let mut built = built.clone();
        if !built.shared && !self.inventory.objects.contains_key(&built.id) {
            self.admit_late(&mut built).await?;
        }
        if built.shared || self.clear_schedule(&built).await? || self.holds_job_back(&built).await?
        {
            return Ok(());
        }
        let live = self.stores.live.get(&built.id);
        let expands = live.is_some_and(|live| with_present_size(&built.object, &live).is_some());
        // A refused expansion is tried in each round, because no watch shows that a StorageClass or
        // a quota now allows it.
        if let Some(applied) = self.record.objects.get(&built.id)
            && !expands
            && (self.is_as_applied(&built.id, applied) || self.is_contested(&built.id))
        {
            return Ok(());
        }
        self.confine(&mut built).await?;
        if let Some(live) = &self.stores.live.get(&built.id) {
            self.leave_count(&mut built, live);
            keep_claim_size(&mut built.object, live);
        }
        if injected::has_placeholder(&built.id, &built.object) {
            // Reads from the API server, not from the watch cache: a stale object would let Hanse
            // overwrite the injected value.
            let found = self.stores.objects.get(&built.id, &built.version).await?;
            injected::keep(
                &built.id,
                &mut built.object,
                &serde_json::to_value(found).unwrap_or_default(),
            );
        }
        self.mark_as_found(&mut built);
        self.check_protected(&built).await?;
        self.keep_running_fences(&mut built).await?;
        self.busy = true;
        let BuiltObject { id, version, .. } = &built;
        let answer = match self.apply_or_keep_size(&built).await {
            Err(CallError::Immutable { .. })
                if self.may_recreate(&built) || self.changes_store(&built) =>
            {
                return self.recreate(id, version).await;
            }
            answer => answer?,
        };
        if id.is("apiextensions.k8s.io", "CustomResourceDefinition") {
            let group = answer["spec"]["group"].as_str().unwrap_or_default();
            self.stores.objects.forget_group(group);
        }
        let stored = light(answer);
        let digest = fingerprint(&stored);
        self.stores.live.put(&built.id, self.key(), &stored);
        self.record.objects.insert(built.id, digest);
        Ok(())
    }

    /// Applies an object. A PVC of copied data that cannot be expanded keeps its size. A refusal
    /// would discard a follower's current copy, or keep that follower from starting as the primary.
    async fn apply_or_keep_size(&mut self, built: &BuiltObject) -> Result<Value, CallError> {
        let refusal = match self.apply_fields(built, &applying()).await {
            Err(error @ (CallError::Refused { .. } | CallError::Immutable { .. })) => error,
            answer => return answer,
        };
        let live = self
            .stores
            .live
            .get(&built.id)
            .filter(|_| self.verified.spec().data.is_some());
        let Some(object) = live.and_then(|live| with_present_size(&built.object, &live)) else {
            return Err(refusal);
        };
        let unexpanded = BuiltObject {
            object,
            ..built.clone()
        };
        let answer = Box::pin(self.apply_fields(&unexpanded, &applying())).await?;
        self.findings.lingering.push(format!(
            "{} keeps its size and may fill up, until its StorageClass and the quota allow the expansion: {refusal}",
            built.id
        ));
        Ok(answer)
    }

    /// Whether an object still has the field values that Hanse applied.
    fn is_as_applied(&self, id: &ObjectId, applied: &Digest) -> bool {
        match self.stores.live.get(id) {
            Some(live) => fingerprint(&live) == *applied,
            // The watch has not shown the object yet.
            None => !self.stores.live.is_gone(id),
        }
    }

    /// Whether the revert of a drifted object has to back off, because somebody changes the object
    /// repeatedly.
    fn is_contested(&mut self, id: &ObjectId) -> bool {
        let live = self.stores.live.get(id);
        let by = live.as_ref().and_then(contest::changed_by);
        // An object that Hanse stopped itself starts again at once.
        if by == Some(names::FIELD_MANAGER) {
            return false;
        }
        let Err(wait) = self.host.contests.set_back(id) else {
            return false;
        };
        self.findings.contested.push((contest::words(id, by), wait));
        true
    }

    /// Applies an object, and takes over fields of other managers if the workload's author asks for
    /// that, or if their changes are drift.
    async fn apply_fields(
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
        let answer = match self.send(id, version, object, Write::Apply(&careful)).await {
            Err(CallError::Owned { managers, message })
                if managers.iter().all(|manager| is_drift(manager))
                    || injected::is_merged(id, &message) =>
            {
                self.send(id, version, object, Write::Apply(&forced)).await
            }
            Err(CallError::Owned { message, managers }) => Err(CallError::Owned {
                message: format!("{message}; set `spec.conflicts: Force` to take it over"),
                managers,
            }),
            answer => answer,
        };
        match answer {
            Err(error) => Err(self.diagnose(built, error).await),
            applied => applied,
        }
    }

    /// Records the first object that the next stage has to wait for.
    fn await_stage(&mut self, objects: &[BuiltObject]) {
        if self.findings.waiting.is_none() {
            self.findings.waiting = objects.iter().find_map(|built| {
                let message = format!("{} {}", built.id, self.why_awaited(built)?);
                let live = self.stores.live.get(&built.id).unwrap_or_default();
                let rules = self.stores.workloads.rules(self.key());
                Some(health::cause_of_wait(&live, &rules).with(message))
            });
        }
    }

    /// Returns why the next stage has to wait for `built`. Stages wait for CRDs, and for the
    /// objects that their author gave a wave or a step.
    fn why_awaited(&self, built: &BuiltObject) -> Option<String> {
        if self.failed.contains(&built.id.manifest()) {
            return built.awaited.then(|| "could not be applied".to_owned());
        }
        if !(built.awaited
            || built
                .id
                .is("apiextensions.k8s.io", "CustomResourceDefinition"))
            || self.end_of(built) == Some(End::Completed)
        {
            return None;
        }
        let Some(live) = self.stores.live.get(&built.id) else {
            return Some("is not there yet".to_owned());
        };
        match health::assess_awaited(&live, &self.stores.workloads.rules(self.key())) {
            Health::Ready => (built.task.is_some() && built.stage.step > 0)
                .then(|| "has not succeeded yet".to_owned()),
            Health::Progressing { message }
            | Health::Refused { message }
            | Health::Failed { message } => Some(message),
        }
    }
}

/// Returns the PVC `wanted` with the size of `live`; `None` unless `wanted` would expand the PVC.
fn with_present_size(wanted: &Value, live: &Value) -> Option<Value> {
    const SIZE: &str = "/spec/resources/requests/storage";
    let amount = |size: &Value| thousandths(size.to_string().trim_matches('"'));
    let present = live.pointer(SIZE)?;
    if wanted["kind"] != "PersistentVolumeClaim" || amount(wanted.pointer(SIZE)?) <= amount(present)
    {
        return None;
    }
    let mut claim = wanted.clone();
    claim.pointer_mut(SIZE)?.clone_from(present);
    Some(claim)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_claim_that_would_grow_falls_back_to_its_present_size() {
        let claim = |size: &str| json!({"kind": "PersistentVolumeClaim", "spec": {"resources": {"requests": {"storage": size}}}});
        let kept =
            ["2Gi", "1024Mi", "500Mi"].map(|size| with_present_size(&claim(size), &claim("1Gi")));
        assert_eq!(kept, [Some(claim("1Gi")), None, None]);
    }
}

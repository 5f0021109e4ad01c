//! The round of a workload in its source, where another tool deploys the objects of its manifests.
//!
//! Hanse only labels these objects, so that the watches and the gateway see them. It applies the
//! objects of the data driver, and holds the pods of a `Single` while another member may run the
//! workload. [`fences`] gives these pods their fences, through [`admission`]. [`trial`] proves
//! beforehand that a fence gets its pass. [`database`] gives a `Cluster` its role in the same way.
//! [`volumes`] notices deleted PVCs, and [`restore`] recreates deleted objects. [`takeover`] moves
//! the source, with the [`records`] of Helm, and [`departure`] ends Hanse's part in the source.

pub(super) mod admission;
mod database;
mod departure;
mod deployed;
mod fences;
mod records;
mod restore;
mod takeover;
mod trial;
mod volumes;

use std::time::Duration;

use hanse_core::{
    cause::Wait,
    data::Role,
    id::WorkloadKey,
    source::{Admission, FENCES_LABEL, Hold, KnownClaims, may_back_off},
    workload::SOURCE_LABEL,
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, Cluster, work_queue::Next};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use self::{fences::Fencing, takeover::Handover};
use super::{
    build::Built,
    ledger::LOOK_AGAIN,
    objects::{
        applier::Bindings, hold::HoldClient, id::ObjectId, inventory::SourceObjects, live::typed,
        marks, owned::light,
    },
    status::findings::Findings,
    step::{
        StepResult,
        StepState::{Done, WaitingFor},
    },
    stores::Stores,
};

/// The kinds without a health status or an address.
const PASSIVE_KINDS: [&str; 6] = [
    "ConfigMap",
    "PersistentVolumeClaim",
    "Role",
    "RoleBinding",
    "Secret",
    "ServiceAccount",
];

/// How often a source is checked. No watch shows a deleted hold, or an object that an upgrade has
/// recreated without Hanse's labels.
const CHECK_EVERY: Duration = Duration::from_secs(10);

pub(super) struct Sources<'a> {
    pub(super) stores: &'a Stores<'a>,
}

/// This member's role for a workload with a source, before the round's objects are applied.
pub(super) enum SourceRole {
    /// This member is an ordinary host. The string is the reason why it cannot become the source
    /// yet.
    Host(Option<String>),
    Source(Box<Prepared>),
    /// This member was the source, and still has that source's hold.
    Former(Box<SourceObjects>, StepResult),
    /// This member is to be the source, and may not touch the application yet.
    Waiting(StepResult),
}

/// The state of a source.
pub(super) struct Prepared {
    observed: SourceObjects,
    fencing: Option<Fencing>,
    /// Whether the source's database has yet to take writes.
    awaits_promotion: bool,
    handover: Option<Handover>,
    /// The PVC that keeps the data from being copied.
    loss: Option<Wait>,
    /// Why a restore has not ended.
    restoring: Option<String>,
    pending: StepResult,
}

fn missing_label(namespace: &str) -> String {
    format!(
        "the label `{SOURCE_LABEL}=allowed` on namespace '{namespace}': `kubectl label namespace {namespace} {SOURCE_LABEL}=allowed`"
    )
}

fn namespace_id(name: &str) -> ObjectId {
    ObjectId::named("", ("", "Namespace"), name)
}

/// The record of the source's objects for its inventory.
fn observed_of(built: &Built<'_>) -> SourceObjects {
    let verified = &built.verified;
    let (spec, namespace) = (verified.spec(), verified.consent().namespace.clone());
    let active = spec
        .manifests
        .iter()
        .filter(|manifest| !PASSIVE_KINDS.contains(&manifest.kind.as_str()));
    SourceObjects {
        admission: verified.fence().map(|fence| {
            Admission::new(verified.key(), spec, fence.image, fence.key)
                .on_nodes(built.separates_pods)
                .with_pull_secret(built.has_pull_secret)
                .with_assigned_users(verified.has_assigned_users())
        }),
        database: database::setup(built),
        objects: active
            .map(|manifest| {
                (
                    ObjectId::of(manifest, &namespace),
                    deployed::version_of(manifest),
                )
            })
            .collect(),
        runs: !verified.placement().prepared,
        hold: verified.is_single().then(|| Hold::of_release(spec)),
        claims: KnownClaims::default(),
        namespace,
    }
}

/// Leaves all objects of this round as they are.
fn apply_nothing(built: &mut Built<'_>) {
    built
        .done
        .extend(built.objects.drain(..).map(|object| object.id));
}

impl Sources<'_> {
    /// Determines this member's role. In the source, removes the objects that the other tool
    /// deploys from `built`.
    pub(super) async fn prepare(
        &self,
        built: &mut Built<'_>,
        awaits_promotion: bool,
    ) -> SourceRole {
        let key = built.verified.key();
        if !built
            .verified
            .spec()
            .has_source_in(&self.stores.cluster.member)
            || built.verified.is_guest()
        {
            return self.prepare_host(built).await;
        }
        let (observed, handover) = (observed_of(built), self.due_handover(built));
        let known = self
            .stores
            .inventories
            .read(key, |known| known.source.clone());
        let known = known.flatten();
        if handover.is_some() && known.is_none() {
            match self.can_take_over(key, &observed).await {
                Ok(Done) => {}
                Ok(WaitingFor(cause)) => {
                    return SourceRole::Host(Some(format!("it waits for {cause}")));
                }
                Err(error) => return SourceRole::Host(Some(error.to_string())),
            }
        }
        let restore = self.due_restore(built);
        let manifests = built.verified.spec().manifests.iter();
        let ids: Vec<_> = manifests
            .map(|manifest| ObjectId::of(manifest, &observed.namespace))
            .collect();
        built.objects.retain(|object| !ids.contains(&object.id));
        built.absent.clear();
        built.done.extend(handover.iter().flat_map(Handover::ids));
        let mut prepared = Prepared {
            fencing: observed
                .admission
                .as_ref()
                .map(|admission| Fencing::of(&built.verified, admission)),
            observed,
            awaits_promotion,
            handover,
            loss: None,
            restoring: None,
            pending: Ok(Done),
        };
        let preparing = self.prepare_source(built, &mut prepared, known.as_deref(), restore);
        let recorded = Box::pin(preparing).await;
        if !matches!(recorded, Ok(Done)) {
            apply_nothing(built);
            return SourceRole::Waiting(recorded);
        }
        // A follower's mover would overwrite the files of running pods, and copies need a hold that
        // works.
        let serves = built.verified.placement().role.is_some_and(Role::serves);
        if !matches!(prepared.pending, Ok(Done)) && (prepared.observed.runs || !serves) {
            apply_nothing(built);
        }
        SourceRole::Source(Box::new(prepared))
    }

    /// Records the source, sets its hold, and restores its objects. Returns the cause of a wait
    /// that keeps the source from being recorded.
    async fn prepare_source(
        &self,
        built: &mut Built<'_>,
        prepared: &mut Prepared,
        known: Option<&SourceObjects>,
        restore: Option<restore::Restore>,
    ) -> StepResult {
        let (key, observed) = (built.verified.key(), &mut prepared.observed);
        if !self.has_consent(observed, known).await? {
            return Ok(WaitingFor(missing_label(&observed.namespace)));
        }
        let claims = self.live_claims(&observed.namespace).await?;
        observed.claims = volumes::compare(built, known, &claims);
        if let Some(restore) = &restore {
            self.give_up_claims(restore, built, observed).await?;
        }
        volumes::make_no_deleted_claim(built, observed, &claims);
        prepared.loss = volumes::loss(built, observed, &claims);
        self.adopt_new_claims(key, observed).await;
        built.verified.set_observed(observed.clone());
        prepared.pending = self
            .observe(key, observed, built.verified.creates_pods_early())
            .await;
        if let Ok(hold) = &prepared.pending {
            prepared.pending = self
                .stop_harmful_movers(built, observed, &claims, hold.clone())
                .await;
        }
        if let Some(restore) = restore.filter(|_| matches!(prepared.pending, Ok(Done))) {
            let restored = Box::pin(self.restore(key, observed, &restore)).await;
            prepared.restoring = match restored {
                Ok(state) => state.into_cause(),
                Err(error) => Some(error.to_string()),
            };
        }
        Ok(Done)
    }

    /// Whether the namespace's administrator consents. A consent stays for the objects and pods
    /// that it has covered, because `GitOps` may prune the label. Also ensures that the namespace
    /// has the label that the webhook selects.
    async fn has_consent(
        &self,
        observed: &SourceObjects,
        known: Option<&SourceObjects>,
    ) -> Result<bool, CallError> {
        let (objects, id) = (self.stores.objects, namespace_id(&observed.namespace));
        let Some(namespace) = objects.get(&id, "v1").await? else {
            return Ok(false);
        };
        let labels = namespace.labels();
        let is_covered = |known: &SourceObjects| {
            known.objects == observed.objects && known.hold == observed.hold
        };
        let has_consent = labels
            .get(SOURCE_LABEL)
            .is_some_and(|value| value == "allowed")
            || known.is_some_and(is_covered);
        if observed.admission.is_some()
            && (has_consent || known.is_some())
            && !labels.contains_key(FENCES_LABEL)
        {
            let label = json!({"metadata": {"labels": {FENCES_LABEL: names::TRUE}}});
            objects.merge(&id, "v1", &label).await?;
        }
        Ok(has_consent)
    }

    async fn prepare_host(&self, built: &mut Built<'_>) -> SourceRole {
        let known = self
            .stores
            .inventories
            .read(built.verified.key(), |known| known.source.clone());
        let Some(mut observed) = known.flatten() else {
            return SourceRole::Host(None);
        };
        observed.runs = !built.verified.placement().prepared;
        built.verified.set_observed(*observed.clone());
        let pending = Box::pin(self.take_back(built, &observed)).await;
        if matches!(pending, Ok(Done)) {
            let left = Self::left_objects(built, &observed);
            built.verified.add_entries(left);
        } else {
            apply_nothing(built);
        }
        SourceRole::Former(observed, pending)
    }

    async fn observe(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        is_taker: bool,
    ) -> StepResult {
        let objects = self.stores.objects;
        let namespace = &observed.namespace;
        self.stores.live.sources.lock().insert(key.clone());
        for (id, version) in observed
            .objects
            .iter()
            .filter(|(id, _)| !self.stores.live.is_of(id, key))
        {
            self.label(key, id, version).await?;
        }
        let Some(holder) = self.holder(key, observed) else {
            return Ok(Done);
        };
        bind(&objects.bindings, self.stores.cluster, namespace).await?;
        if observed.runs {
            holder.test().await
        } else if is_taker {
            holder.admit_waiting().await
        } else {
            holder.close(true).await
        }
    }

    async fn label(
        &self,
        key: &WorkloadKey,
        id: &ObjectId,
        version: &str,
    ) -> Result<(), CallError> {
        let live = self.stores.live;
        let Some(found) = self.stores.objects.get(id, version).await? else {
            return Ok(());
        };
        match found.labels().get(names::WORKLOAD_LABEL) {
            None => {
                let labels = json!({"metadata": {"labels": marks::labels(key)}});
                self.stores.objects.merge(id, version, &labels).await?;
            }
            Some(label) if *label == key.id() => {}
            Some(_) => {
                let message = format!("{id} belongs to another workload");
                return Err(CallError::Refused { code: 409, message });
            }
        }
        live.put(id, key, &light(typed(&id.group_kind(), version, &found)));
        Ok(())
    }

    /// Opens the hold of a source that is to run, and adds the source's wait to `findings`.
    pub(super) async fn finish(
        &self,
        key: &WorkloadKey,
        part: SourceRole,
        findings: &mut Findings,
    ) -> Next {
        let pending = match part {
            SourceRole::Host(None) => return Next::Done,
            SourceRole::Host(cause) => {
                findings.unprepared = cause;
                return Next::After(fences::CHECK_EVERY);
            }
            // Until the round has no findings, an object may have the replicas of the source, or
            // may have left the release.
            SourceRole::Former(observed, Ok(Done))
                if findings.is_empty() && findings.lingering.is_empty() =>
            {
                self.forget_source(key, &observed).await.map(|()| Done)
            }
            SourceRole::Former(_, Ok(Done)) => return Next::After(fences::CHECK_EVERY),
            SourceRole::Former(_, pending) | SourceRole::Waiting(pending) => pending,
            SourceRole::Source(mut prepared) => {
                let (loss, restoring) = (prepared.loss.take(), prepared.restoring.take());
                let pending = self.finish_source(key, *prepared, findings).await;
                findings.unprepared = restoring.or_else(|| findings.unprepared.take());
                if loss.is_some() && pending.is_ok() {
                    findings.waiting = loss;
                    return Next::After(fences::CHECK_EVERY);
                }
                pending
            }
        };
        match pending {
            Ok(Done) if findings.unprepared.is_none() => return Next::After(CHECK_EVERY),
            Ok(Done) => return Next::After(fences::CHECK_EVERY),
            Ok(WaitingFor(cause)) => findings.waiting = Some(cause.into()),
            Err(error) => findings.refuse("source".to_owned(), &error),
        }
        Next::After(2 * LOOK_AGAIN)
    }

    async fn finish_source(
        &self,
        key: &WorkloadKey,
        prepared: Prepared,
        findings: &mut Findings,
    ) -> StepResult {
        let holder = self.holder(key, &prepared.observed);
        match (&prepared.pending, &prepared.handover, holder) {
            (Ok(Done), Some(handover), holder) => {
                if let Some(holder) = holder {
                    let fencing = prepared.fencing.as_ref();
                    findings.unprepared = self
                        .require_fences(&holder, fencing, true, false)
                        .await?
                        .into_cause();
                }
                if findings.unprepared.is_none() {
                    // The handover takes Hanse's fields out of a `Cluster`, so the webhook has to
                    // renew them already.
                    self.set_up_database(key, &prepared.observed, true).await?;
                    Box::pin(self.hand_over(key, handover)).await?;
                }
                Ok(Done)
            }
            (Ok(Done), None, Some(holder)) => self.run_pods(&holder, &prepared, findings).await,
            _ => prepared.pending,
        }
    }

    /// Lets the application's pods start, with their fences. Returns the cause of a wait.
    async fn run_pods(
        &self,
        holder: &HoldClient<'_>,
        prepared: &Prepared,
        findings: &mut Findings,
    ) -> StepResult {
        let (observed, fencing) = (&prepared.observed, prepared.fencing.as_ref());
        let are_movers_ready = findings.is_empty();
        findings.unprepared = match fencing {
            // A held source gets its primary back without a further confirmation of its fences.
            Some(fencing) if observed.runs => self.give_up_fences(holder, fencing).await?,
            Some(_) | None => None,
        };
        if findings.unprepared.is_none() {
            findings.unprepared = self
                .require_fences(holder, fencing, are_movers_ready, observed.runs)
                .await?
                .into_cause();
        }
        let is_prepared = findings.unprepared.is_none();
        // A database that keeps its role keeps serving, so a refusal blocks no pod.
        if let Err(error) = self
            .set_up_database(holder.key, observed, is_prepared)
            .await
        {
            findings.refuse("the role of its database".to_owned(), &error);
        }
        if !observed.runs || !self.stores.ledger.holds_lease() {
            return Ok(Done);
        }
        // Only a guard keeps a pod from the volumes of a mover that has yet to learn its new role.
        let is_restored = are_movers_ready && is_prepared && !prepared.awaits_promotion;
        if is_restored {
            self.stores
                .inventories
                .set_holds_pods(holder.key, false)
                .await?;
        }
        let pending = holder.open(is_restored).await?;
        if self.has_backoff(observed) {
            holder.wake_again().await?;
        }
        if let Some(fencing) = fencing.filter(|_| is_prepared && pending.is_done()) {
            findings.unprepared = self
                .replace_unfenced(holder, observed, fencing, are_movers_ready)
                .await?
                .into_cause();
        }
        Ok(pending)
    }

    /// Whether a controller of the application may be backing off after a denied pod. Reads only
    /// the watch cache.
    fn has_backoff(&self, observed: &SourceObjects) -> bool {
        let objects = observed.objects.iter();
        let mut live = objects.filter_map(|(id, _)| self.stores.live.get(id));
        live.any(|object| may_back_off(&object))
    }

    /// Closes the hold on the pods of a `Single` that another member may start. Returns the cause
    /// of a wait.
    pub(super) async fn stop(&self, key: &WorkloadKey, observed: &SourceObjects) -> StepResult {
        match self.holder(key, observed) {
            Some(holder) => holder.close(false).await,
            None => Ok(Done),
        }
    }

    /// Closes the hold, and deletes only the pods that match `is_due`.
    pub(super) async fn stop_first(
        &self,
        key: &WorkloadKey,
        observed: &SourceObjects,
        is_due: impl Fn(&Value) -> bool,
    ) -> StepResult {
        match self.holder(key, observed) {
            Some(holder) => holder.close_on(false, is_due).await,
            None => Ok(Done),
        }
    }

    /// Opens a hold that only the end of the lease has closed.
    pub(super) async fn resume(&self, key: &WorkloadKey, observed: &SourceObjects) -> StepResult {
        match self.holder(key, observed) {
            Some(holder) => holder.open(false).await,
            None => Ok(Done),
        }
    }

    fn holder<'a>(
        &'a self,
        key: &'a WorkloadKey,
        observed: &'a SourceObjects,
    ) -> Option<HoldClient<'a>> {
        Some(HoldClient {
            cluster: self.stores.cluster,
            objects: self.stores.objects,
            key,
            namespace: &observed.namespace,
            hold: observed.hold.as_ref()?,
            has_fences: observed.admission.is_some(),
            lost: observed.claims.lost(),
        })
    }
}

/// Creates the applier's `RoleBinding`. The applier normally gets it with its first object, but the
/// hold comes before that object.
async fn bind(bindings: &Bindings, cluster: &Cluster, namespace: &str) -> Result<(), CallError> {
    if let Some(role) = &cluster.isolation.workload_role {
        bindings.ensure(&cluster.client, namespace, role).await?;
    }
    Ok(())
}

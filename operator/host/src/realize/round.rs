//! One round: one reconcile, which takes a placement from the slice to its report. [`Rounds::run`]
//! chooses between realizing and removing. [`Rounds::realize`] has the main path: prepare, apply
//! and report.
//!
//! A future is as large as the largest future that it awaits, and each running round has its own.
//! So the large steps are awaited through `Box::pin`, and take memory only while they run.

mod tasks;
mod warnings;

use std::{sync::Arc, time::Duration};

use hanse_core::{
    command::Command,
    data::Role,
    id::{Digest, WorkloadKey},
    slice::{AssignedPlacement, Slice},
};
use hanse_operator_member::{
    cluster::{CallError, work_queue::Next},
    seal::SealError,
};
use tracing::warn;

use super::{
    apply::Host,
    build::{
        Built, build,
        verify::{Refusal, Verified, verify},
    },
    bundles::Bundles,
    data::{Copies, Orders, early},
    gates::Gates,
    guests::{Guests, admission::Unadmitted},
    inputs::Inputs,
    ledger::LOOK_AGAIN,
    objects::{id::ObjectId, inventory::Inventory},
    prerequisites::{PrerequisiteCheck, Prerequisites},
    remove::{Remover, stop::Stopper},
    restarts::{Restarts, ordered_objects},
    source::{SourceRole, Sources},
    state::{copy::CopyTarget, data_task::DataTask, exposure::RESOLVE_EVERY},
    status::{Reporter, findings::Findings},
    stores::Stores,
    tenure::Tenures,
};

/// How soon a guest over a limit is checked again: another workload of its owner may have left.
const COUNT_AGAIN: Duration = Duration::from_secs(5);

/// How soon a host checks again whether its fences have the new terms.
const CONFIRM_AGAIN: Duration = Duration::from_secs(1);

const PROMISE_RUNS: &str = "the end of this member's promise to the former primary";

/// How soon a workload is retried if somebody else uses its namespace.
const NAMESPACE_AGAIN: Duration = Duration::from_secs(5);

pub(super) struct Rounds<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) inputs: &'a Inputs<'a>,
    pub(super) guests: &'a Guests<'a>,
    pub(super) host: &'a Host<'a>,
    pub(super) copies: &'a Copies<'a>,
    pub(super) sources: &'a Sources<'a>,
    pub(super) tenures: &'a Tenures<'a>,
    pub(super) stopper: &'a Stopper<'a>,
    pub(super) gates: &'a Gates<'a>,
    pub(super) prerequisites: &'a Prerequisites<'a>,
    pub(super) restarts: &'a Restarts<'a>,
    pub(super) remover: &'a Remover<'a>,
    pub(super) bundles: &'a Bundles<'a>,
    pub(super) reporter: &'a Reporter<'a>,
}

/// The results of a round's first step that its later steps need, besides the objects.
struct Prepared {
    /// The placement's tasks, each with the digest of its manifest.
    tasks: Vec<(ObjectId, Digest)>,
    /// The objects whose pods may be stuck on an old template.
    ordered: Vec<ObjectId>,
    /// The warnings about the specification.
    warnings: Vec<String>,
    copy_targets: Vec<CopyTarget>,
    data_task: Option<DataTask>,
    prerequisites: PrerequisiteCheck,
}

/// The results of applying a round's objects.
struct Applied {
    findings: Findings,
    is_source: bool,
    /// The time at which the movers need their orders again.
    movers_due: Next,
    /// The time at which the source has to be checked again.
    source_due: Next,
    /// The objects whose pods wait behind their fences.
    early: Vec<ObjectId>,
}

impl Rounds<'_> {
    /// Realizes or removes a workload, as its rows in the slice say.
    pub(super) async fn run(&self, key: &WorkloadKey) -> Next {
        let Some(slice) = self.stores.ledger.slice() else {
            return Next::Retry;
        };
        let placement = slice.placements.get(key).map(Arc::as_ref);
        let removal = slice.removals.get(key).copied();
        if let Err(error) = self.stores.inventories.migrate(key, placement).await {
            let message = format!("cannot migrate the labels of its objects, retrying: {error}");
            if let Some(placement) = placement {
                self.reporter.failed(key, placement, &message);
            } else if let Some(removal) = removal {
                self.reporter.removing(key, removal.epoch, message);
            }
            return Next::Retry;
        }
        if let Some(epoch) = placement
            .map(|placement| placement.epoch)
            .or_else(|| removal.map(|removal| removal.epoch))
            && !self.inputs.undo_forged_epoch(&slice, key, epoch).await
        {
            return Next::Retry;
        }
        let moves_away = match placement {
            // A primary that was replaced while it was lost has to stop at once.
            Some(placement) => placement.prepared && placement.role != Some(Role::Diverged),
            None => removal.is_some_and(|removal| !removal.deleted && !removal.stops),
        };
        let has_old_record = slice.old_records.contains_key(key);
        if moves_away && let Some(wait) = self.stores.workloads.leave_answers(key, has_old_record) {
            let pending = if has_old_record {
                "its pods stay until external-dns has read the new records, for at most 10 minutes"
            } else {
                "its pods stay until the DNS TTL expires"
            };
            if let Some(removal) = removal {
                self.reporter.removing(key, removal.epoch, pending);
            }
            return Next::After(wait);
        }
        if placement.is_some_and(|placement| placement.role == Some(Role::Source))
            && removal.is_some()
            && let Some(wait) = Box::pin(self.copies.stop_front(key)).await
        {
            return Next::After(wait);
        }
        match (placement, removal) {
            // Later primaries wait for this confirmation, so it is sent even if the placement is
            // refused.
            (Some(placement), Some(removal)) if placement.role == Some(Role::Diverged) => {
                Box::pin(self.realize_within_tenure(&slice, key, placement)).await;
                self.copies.confirm_demotion(key, removal).await
            }
            (Some(placement), _) => {
                Box::pin(self.realize_within_tenure(&slice, key, placement)).await
            }
            (None, Some(removal)) => self.remover.remove(key, removal).await,
            // A workload without a row in the slice is not deleted.
            (None, None) => {
                self.reporter.forget_departed(&slice, std::iter::once(key));
                Next::Done
            }
        }
    }

    /// Realizes a placement, and runs the steps of its tenure before and afterwards. Those steps
    /// run even if the placement is refused.
    async fn realize_within_tenure(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Next {
        let steps = async {
            let promised = self.tenures.promised_for(key, placement).await?;
            if !promised.is_zero() {
                let findings = Findings {
                    waiting: Some(PROMISE_RUNS.into()),
                    ..Findings::default()
                };
                self.reporter
                    .applied(key, placement, &findings, Vec::new())
                    .await;
                return Ok(Next::After(promised));
            }
            self.tenures.store(key, placement).await?;
            if placement.orders.is_taker {
                self.stores.inventories.set_holds_pods(key, true).await?;
            }
            // This also reads the record, so a new process's first report has the fences it hears.
            self.stores.allow_promises(slice, key, placement).await?;
            self.stopper.undo(key, placement).await;
            let next = Box::pin(self.realize(slice, key, placement)).await;
            // In the first round, the inventory exists only from this point on.
            self.tenures.store(key, placement).await?;
            self.stores.allow_promises(slice, key, placement).await?;
            let is_confirmed = self.tenures.confirm(slice, key, placement).await?;
            Ok(if is_confirmed {
                next
            } else {
                next.sooner(Next::After(CONFIRM_AGAIN))
            })
        };
        steps.await.unwrap_or_else(|error: CallError| {
            warn!(workload = %key, %error, "cannot keep the terms of a failover, retrying");
            Next::Retry
        })
    }

    /// Takes a placement through the three steps of a round, and returns the time at which the
    /// next round is due.
    async fn realize(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Next {
        let (built, mut prepared) = match Box::pin(self.prepare(slice, key, placement)).await {
            Ok(result) => result,
            Err(next) => return next,
        };
        let applied = Box::pin(self.apply(key, built, &mut prepared)).await;
        Box::pin(self.report(slice, key, placement, prepared, applied)).await
    }

    /// Verifies a placement, builds its objects, and checks their prerequisites. An error ends the
    /// round, and says when to retry.
    async fn prepare<'p>(
        &'p self,
        slice: &'p Slice,
        key: &'p WorkloadKey,
        placement: &'p AssignedPlacement,
    ) -> Result<(Built<'p>, Prepared), Next> {
        self.gates.note_failure(key, placement);
        let verified = self.admit(slice, key, placement).await?;
        self.stores.workloads.learn_namespace(&verified);
        if self.remover.resume_copy(key).await.is_err() {
            return Err(Next::Retry);
        }
        self.stores.workloads.learn_rules(&verified);
        self.stores.workloads.learn_routes(&verified);
        self.copies.learn_front(&verified);
        Box::pin(self.gates.learn(&verified)).await;
        let tasks = tasks::of(&verified);
        let ordered = ordered_objects(&verified);
        let warnings = warnings::of(&verified, slice, &self.stores.cluster.member);
        let copy_targets = CopyTarget::all(&verified);
        // The nodes of a source have pulled the images already, and its hold refuses Jobs.
        let data_task = DataTask::of(&verified, || {
            !verified.spec().has_source_in(&self.stores.cluster.member)
                && self.guests.may_run_jobs(&verified)
        });
        Box::pin(self.discard_database(&verified)).await?;

        let mut built = build(verified);
        let Ok(prerequisites) = Box::pin(self.prerequisites.check(&mut built)).await else {
            return Err(Next::Retry);
        };
        if prerequisites.must_wait {
            let findings = Findings {
                waiting: prerequisites.missing.clone().map(Into::into),
                unprepared: prerequisites.missing.clone(),
                ..Findings::default()
            };
            self.reporter
                .applied(key, placement, &findings, warnings)
                .await;
            return Err(prerequisites.next());
        }
        let prepared = Prepared {
            tasks,
            ordered,
            warnings,
            copy_targets,
            data_task,
            prerequisites,
        };
        Ok((built, prepared))
    }

    /// Fits the objects to the state of the data and of a source, and applies them.
    async fn apply(
        &self,
        key: &WorkloadKey,
        mut built: Built<'_>,
        prepared: &mut Prepared,
    ) -> Applied {
        Box::pin(self.copies.place_movers(&mut built)).await;
        let targets = &mut prepared.copy_targets;
        for target in targets.iter_mut() {
            self.copies
                .keep_barrier(&mut built, self.stores.live, target);
        }
        let awaits_promotion = targets.iter().any(CopyTarget::awaits_promotion);
        let early = early::prepare(&mut built, awaits_promotion);
        let source = Box::pin(self.sources.prepare(&mut built, awaits_promotion)).await;
        if !matches!(source, SourceRole::Host(_) | SourceRole::Former(..)) {
            // A source releases its pods together with its hold.
            built.releases_after = None;
        }
        let orders = Orders::of(&built);
        let mut findings = Box::pin(self.host.apply(built)).await;
        let movers_due = Box::pin(self.copies.tell_movers(key, orders)).await;
        let missing = &prepared.prerequisites.missing;
        findings.unprepared.clone_from(missing);
        let is_source = matches!(source, SourceRole::Source(_));
        let source_due = Box::pin(self.sources.finish(key, source, &mut findings)).await;
        Applied {
            findings,
            is_source,
            movers_due,
            source_due,
            early,
        }
    }

    /// Sends the report, replaces stuck pods, and confirms finished work to the ledger. Returns
    /// the time at which the next round is due.
    async fn report(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
        prepared: Prepared,
        applied: Applied,
    ) -> Next {
        let Prepared {
            tasks,
            ordered,
            mut warnings,
            copy_targets,
            data_task,
            prerequisites,
        } = prepared;
        let Applied {
            mut findings,
            is_source,
            movers_due,
            source_due,
            early,
        } = applied;
        self.copies.learn(key, copy_targets, data_task);
        warnings.splice(..0, self.stores.workloads.pace_of(key));
        let pods_due = Box::pin(self.copies.await_early_pods(key, early, &mut findings)).await;
        let names_due = self.resolve_host_names(key).await;
        let reporting = self.reporter.applied(key, placement, &findings, warnings);
        let report_due = reporting.await;
        self.bundles.wake_main(key);
        // The pods of a source belong to the tool that deploys it.
        let ordered = if is_source { &[] } else { &ordered[..] };
        let stuck_due = Box::pin(self.restarts.replace_stuck(key, ordered)).await;

        let ended = tasks::newly_ended(self.stores.live, key, placement, &tasks);
        if let Err(next) = Box::pin(self.conclude(slice, key, placement, ended)).await {
            return next.sooner(movers_due);
        }
        let due = source_due.or(report_due.or(stuck_due).sooner(names_due));
        due.sooner(movers_due)
            .sooner(pods_due)
            .sooner(prerequisites.next())
    }

    /// Deletes the instances of a database that is to be cloned anew. An error ends the round, and
    /// says when to retry.
    async fn discard_database(&self, verified: &Verified<'_>) -> Result<(), Next> {
        let (key, mut findings) = (verified.key(), Findings::default());
        match self.copies.clone_anew(verified).await {
            Ok(false) => return Ok(()),
            Ok(true) => findings.waiting = Some("the deletion of its database's instances".into()),
            Err(error) => findings.refuse("the clone of its database".to_owned(), &error),
        }
        self.copies.learn(key, Vec::new(), None);
        self.reporter
            .applied(key, verified.placement(), &findings, Vec::new())
            .await;
        Err(Next::After(2 * LOOK_AGAIN))
    }

    /// Resolves the targets of the workload's host names. No watch shows a new address in DNS, or
    /// that an ACME challenge has expired.
    async fn resolve_host_names(&self, key: &WorkloadKey) -> Next {
        let (workloads, client) = (self.stores.workloads, self.stores.client);
        let resolving = workloads.resolve_targets(key, self.stores.live, client);
        if resolving.await || !self.reporter.challenges(key).is_empty() {
            return Next::After(RESOLVE_EVERY);
        }
        Next::Done
    }

    /// Tells the ledger of the `ended` tasks and of a demotion, restarts the pods that the owner
    /// names, and stores the start of a primary. An error replaces the due times of the earlier
    /// steps.
    async fn conclude(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
        mut ended: Vec<Command>,
    ) -> Result<(), Next> {
        ended.extend(self.stores.workloads.attestation(key));
        for command in ended {
            if !self.stores.ledger.confirm(command).await {
                return Err(Next::Retry);
            }
        }
        if let (Some(Role::Source), Some(removal)) = (placement.role, slice.removals.get(key)) {
            return Err(self.copies.confirm_demotion(key, *removal).await);
        }
        if let Err(error) = Box::pin(self.restarts.restart_named(key, placement)).await {
            warn!(workload = %key, %error, "cannot restart a pod");
            return Err(Next::Retry);
        }
        if placement.role == Some(Role::Primary) {
            let storing = Box::pin(self.copies.remember_start(key, placement.epoch));
            storing.await.map_err(|_| Next::Retry)?;
        }
        Ok(())
    }

    /// Returns the verified placement, if this host may apply it now. Otherwise reports the cause,
    /// and returns the time at which the next round is due.
    async fn admit<'p>(
        &'p self,
        slice: &'p Slice,
        key: &'p WorkloadKey,
        placement: &'p AssignedPlacement,
    ) -> Result<Verified<'p>, Next> {
        let inventories = self.stores.inventories;
        // The stopper is stopping the workload concurrently with this round, whatever else is wrong
        // with it.
        let runs_single = inventories.has(key, Inventory::stops_with_lease);
        if runs_single && !self.stores.ledger.holds_lease() {
            return Err(self.await_lease(key, placement));
        }
        let dereferenced = self
            .inputs
            .dereference(slice, key, placement)
            .await
            .ok_or(Next::Retry)?;
        let mut verified =
            verify(dereferenced).map_err(|refusal| self.refuse(key, placement, &refusal))?;
        if !self.inputs.may_apply_version(slice, &verified).await
            || !self.inputs.may_apply_revision(&verified).await
        {
            return Err(Next::Retry);
        }
        if verified.stops_with_lease() && !self.stores.ledger.holds_lease() {
            return Err(self.await_lease(key, placement));
        }
        if let Err(refusal) = self.guests.admit(&mut verified) {
            self.gates.learn_refused(key, placement);
            self.reporter.refused(key, placement, &refusal.to_string());
            return Err(match refusal {
                Unadmitted::OverLimit(_) => Next::After(COUNT_AGAIN),
                Unadmitted::Withdrawn | Unadmitted::NotListed(_) => Next::Done,
            });
        }
        Box::pin(self.check_namespace(&verified)).await?;
        Ok(verified)
    }

    /// Refuses a workload whose namespace somebody else uses, before any step reads or writes
    /// there.
    async fn check_namespace(&self, verified: &Verified<'_>) -> Result<(), Next> {
        let (key, name) = (verified.key(), &verified.consent().namespace);
        let is_inside = self.stores.workloads.with(key, |state| {
            let record = state.record.as_ref().filter(|record| record.prepared)?;
            record
                .objects
                .keys()
                .any(|id| id.namespace == *name)
                .then_some(())
        });
        // The application of a source is in its namespace already.
        if is_inside.is_some() || verified.spec().has_source_in(&self.stores.cluster.member) {
            return Ok(());
        }
        let checked = self.host.namespaces.check(self.stores.client, verified);
        let Err(error) = checked.await else {
            return Ok(());
        };
        let mut findings = Findings::default();
        findings.refuse(format!("Namespace '{name}'"), &error);
        if !findings.transient {
            self.copies.learn(key, Vec::new(), None);
        }
        self.reporter
            .applied(key, verified.placement(), &findings, Vec::new())
            .await;
        Err(findings.next(false).sooner(Next::After(NAMESPACE_AGAIN)))
    }

    /// Reports a placement that failed its verification.
    fn refuse(&self, key: &WorkloadKey, placement: &AssignedPlacement, refusal: &Refusal) -> Next {
        self.gates.learn_refused(key, placement);
        self.reporter.refused(key, placement, &refusal.to_string());
        // A key or a certificate may come without a change of the placement.
        let may_pass = matches!(
            refusal,
            Refusal::Sealed(SealError::NoKey) | Refusal::Unvouched { .. }
        );
        if may_pass { Next::Retry } else { Next::Done }
    }

    /// Reports a placement that has stopped. The next round is due soon, because a heartbeat may be
    /// acknowledged just after the lease has ended.
    fn await_lease(&self, key: &WorkloadKey, placement: &AssignedPlacement) -> Next {
        let runs_on = self.stores.inventories.has(key, |known| {
            !self.stores.ledger.permit_left(key, known).is_zero()
                || self.stopper.is_left_to_fences(key, known)
        });
        if !runs_on {
            self.reporter.stopped(key, placement);
        }
        Next::After(LOOK_AGAIN)
    }
}

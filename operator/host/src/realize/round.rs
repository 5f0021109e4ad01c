//! One round: one reconcile, which takes a placement from the slice to its report. [`Rounds::run`]
//! chooses between realizing and removing.

mod tasks;
mod warnings;

use std::{sync::Arc, time::Duration};

use hanse_core::{
    command::Command,
    data::Role,
    id::WorkloadKey,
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
        build,
        verify::{Refusal, Verified, verify},
    },
    bundles::Bundles,
    data::{Copies, Orders},
    gates::Gates,
    guests::{Guests, admission::Unadmitted},
    inputs::Inputs,
    ledger::LOOK_AGAIN,
    objects::inventory::Inventory,
    prerequisites::Prerequisites,
    remove::{Remover, stop::Stopper},
    restarts::{Restarts, ordered_objects},
    source::{SourceRole, Sources},
    state::{chore::Chore, copy::CopyTarget, exposure::RESOLVE_EVERY},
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
        match (placement, removal) {
            // Later primaries wait for this confirmation, so it is sent even if the placement is
            // refused.
            (Some(placement), Some(removal)) if placement.role == Some(Role::Diverged) => {
                Box::pin(self.keep_tenure(&slice, key, placement)).await;
                self.copies.confirm_demotion(key, removal).await
            }
            (Some(placement), _) => Box::pin(self.keep_tenure(&slice, key, placement)).await,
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
    async fn keep_tenure(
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
            self.stopper.undo(key, placement).await;
            let next = Box::pin(self.realize(slice, key, placement)).await;
            // In the first round, the inventory exists only from this point on.
            self.tenures.store(key, placement).await?;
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

    /// Verifies, builds, applies and reports a placement. A step that needs another round returns
    /// the time at which that round is due.
    async fn realize(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Next {
        self.gates.note_failure(key, placement);
        let verified = match self.admit(slice, key, placement).await {
            Ok(verified) => verified,
            Err(next) => return next,
        };
        self.stores.workloads.learn_namespace(&verified);
        if self.remover.resume_copy(key).await.is_err() {
            return Next::Retry;
        }
        self.stores.workloads.learn_rules(&verified);
        self.stores.workloads.learn_routes(&verified);
        Box::pin(self.gates.learn(&verified)).await;
        let tasks = tasks::of(&verified);
        let ordered = ordered_objects(&verified);
        let warnings = warnings::of(&verified, slice, &self.stores.cluster.member);
        let mut copy_targets = CopyTarget::all(&verified);
        // The nodes of a source have pulled the images already, and its hold refuses Jobs.
        let chore = Chore::of(&verified, || {
            !verified.spec().has_source_in(&self.stores.cluster.member)
                && self.guests.may_run_jobs(&verified)
        });
        if let Err(next) = Box::pin(self.discard_database(&verified)).await {
            return next;
        }

        let mut built = build(verified);
        let Ok(checked) = Box::pin(self.prerequisites.check(&mut built)).await else {
            return Next::Retry;
        };
        if checked.must_wait {
            let findings = Findings {
                waiting: checked.missing.clone().map(Into::into),
                unprepared: checked.missing.clone(),
                ..Findings::default()
            };
            self.reporter
                .applied(key, placement, &findings, warnings)
                .await;
            return checked.next();
        }
        Box::pin(self.copies.place_movers(&mut built)).await;
        for target in &mut copy_targets {
            self.copies
                .keep_barrier(&mut built, self.stores.live, target);
        }
        let awaits_promotion = copy_targets.iter().any(CopyTarget::awaits_promotion);
        let source = Box::pin(self.sources.prepare(&mut built, awaits_promotion)).await;
        let orders = Orders::of(&built);
        let mut findings = Box::pin(self.host.apply(built)).await;
        let movers_due = Box::pin(self.copies.tell_movers(key, orders)).await;
        findings.unprepared.clone_from(&checked.missing);
        let is_source = matches!(source, SourceRole::Source(_));
        let source_due = Box::pin(self.sources.finish(key, source, &mut findings)).await;

        self.copies.learn(key, copy_targets, chore);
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
        due.sooner(movers_due).sooner(checked.next())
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
        });
        if !runs_on {
            self.reporter.stopped(key, placement);
        }
        Next::After(LOOK_AGAIN)
    }
}

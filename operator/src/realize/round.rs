//! The rounds of a host. A round realizes or removes one placement and reports it.

mod demotion;
mod evict;
pub(super) mod limits;
mod mover;
mod notice;
mod removal;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use hanse_core::{
    command::{Command, Failure, SignedCommand},
    data::Role,
    health::{self, End, Observed, bounded},
    id::{Digest, Epoch, WorkloadKey},
    slice::{AssignedPlacement, PlacementPhase, PlacementReport, Slice},
    statement::Statement,
    workload::{ScalePath, Sealed},
};
use tokio::time::timeout;
use tracing::{debug, info};

use self::limits::Unadmitted;
use super::{
    apply::Applied,
    build::{Built, build},
    copies,
    exposure::RESOLVE_EVERY,
    findings::Findings,
    host::Host,
    inventory::Inventory,
    object_id::ObjectId,
    verify::{Dereferenced, Refusal, Verified, verify},
};
use crate::{cluster::agenda::Next, seal::SealError, uplink::Uncertified};

/// How soon a confirmation is sent again while no uplink is attached, and what stops with the lease is looked at again while that is over.
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// How long a round waits for the ledger's answer to a confirmation before another workload gets its turn.
const CONFIRM_WITHIN: Duration = Duration::from_secs(10);

/// How soon a guest over a limit is checked again: another workload of its owner may have left.
const COUNT_AGAIN: Duration = Duration::from_secs(5);

impl Host {
    pub(super) async fn round(&self, key: WorkloadKey) -> Next {
        let Some(slice) = self.slice() else {
            return Next::Retry;
        };
        let (placement, removal) = (slice.placements.get(&key), slice.removals.get(&key));
        if let Err(error) = self.migrate(&key, placement.map(|it| &**it)).await {
            let message = format!("cannot migrate the labels of its objects, retrying: {error}");
            if let Some(placement) = placement {
                let report = PlacementReport {
                    phase: PlacementPhase::Failed,
                    message: bounded(&message),
                    ..self.assess(&key, placement)
                };
                self.report(&key, report);
            } else if let Some(removal) = removal {
                self.report_removal(&key, removal.epoch, &message);
            }
            return Next::Retry;
        }
        if let Some(epoch) = placement
            .map(|it| it.epoch)
            .or_else(|| removal.map(|it| it.epoch))
            && !self.undo_forged_epoch(&slice, &key, epoch).await
        {
            return Next::Retry;
        }
        let moves_away = placement.map_or_else(
            || removal.is_some_and(|it| !it.deleted && !it.stops),
            |it| it.prepared,
        );
        if moves_away && let Some(wait) = self.exposures.leave(&key) {
            if let Some(removal) = removal {
                self.report_removal(
                    &key,
                    removal.epoch,
                    "its pods stay until the DNS TTL expires",
                );
            }
            return Next::After(wait);
        }
        match (placement, removal) {
            // Later primaries wait for this confirmation, so it is due also if the placement is refused.
            (Some(placement), Some(removal)) if placement.role == Some(Role::Diverged) => {
                Box::pin(self.realize(&slice, &key, placement)).await;
                self.confirm_demotion(&key, *removal).await
            }
            (Some(placement), _) => Box::pin(self.realize(&slice, &key, placement)).await,
            (None, Some(removal)) => self.remove(&key, *removal).await,
            // A workload without a row in the slice is not deleted.
            (None, None) => {
                self.forget_reports(&slice, std::iter::once(&key));
                Next::Done
            }
        }
    }

    /// Lowers the applied epoch to `epoch` if most voters confirm it: an earlier leader made the higher epoch up. `false` without an answer.
    async fn undo_forged_epoch(&self, slice: &Slice, key: &WorkloadKey, epoch: Epoch) -> bool {
        let applied = self
            .inventories
            .lock()
            .get(key)
            .map(|it| it.epoch_in(&slice.federation.id));
        if applied <= Some(epoch) || !self.uplink.is_strict() {
            return true;
        }
        let statement = Statement::Epoch {
            workload: key.clone(),
            host: self.cluster.member.clone(),
            epoch,
        };
        let certified = self.uplink.certify(statement).await;
        if certified.is_ok()
            && let Some(inventory) = self.inventories.lock().get_mut(key)
        {
            inventory.epoch = epoch;
        }
        certified != Err(Uncertified::Unanswered)
    }

    /// Reports a placement that failed its verification.
    fn refuse(&self, key: &WorkloadKey, placement: &AssignedPlacement, refusal: &Refusal) -> Next {
        self.report_refused(key, placement, &refusal.to_string());
        // A key or a certificate may come without a change of the placement.
        let may_pass = matches!(
            refusal,
            Refusal::Sealed(SealError::NoKey) | Refusal::Unvouched { .. }
        );
        if may_pass { Next::Retry } else { Next::Done }
    }

    /// Whether the version needs no certificate, or has it. An edit can overtake an honest leader's slice too, so `false` is no refusal.
    async fn may_apply_version(&self, slice: &Slice, verified: &Verified<'_>) -> bool {
        if !verified.needs_current_version() {
            return true;
        }
        let (key, proof) = (verified.key(), &verified.placement().proof);
        let certified = self.authors.certify_command(slice, key, proof).await;
        if let Err(why) = certified {
            debug!(workload = %key, %why, "a version waits until it is certified as the current version");
        }
        certified.is_ok()
    }

    /// Realizes one placement in five steps.
    async fn realize(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Next {
        // Whatever else is wrong with it: it is being stopped beside this round.
        let runs_single = self
            .inventories
            .lock()
            .get(key)
            .is_some_and(Inventory::stops_with_lease);
        if runs_single && !self.holds_lease() {
            return self.report_stopped(key, placement);
        }
        let Some(dereferenced) = self.dereference(slice, key, placement).await else {
            return Next::Retry;
        };
        let mut verified = match verify(dereferenced) {
            Ok(verified) => verified,
            Err(refusal) => return self.refuse(key, placement, &refusal),
        };
        if !self.may_apply_version(slice, &verified).await {
            return Next::Retry;
        }
        if verified.stops_with_lease() && !self.holds_lease() {
            return self.report_stopped(key, placement);
        }
        if let Err(refusal) = self.admit_guest(&mut verified) {
            self.report_refused(key, placement, &refusal.to_string());
            return match refusal {
                Unadmitted::OverLimit(_) => Next::After(COUNT_AGAIN),
                Unadmitted::Withdrawn | Unadmitted::NotListed(_) => Next::Done,
            };
        }
        let tasks = tasks_here(&verified);
        self.learn_rules(&verified);
        self.exposures.learn(&verified);
        let addresses = stale_addresses(&verified);
        let copy_target = copies::Target::of(&verified);
        let mut built = build(verified);
        self.free_the_node(&mut built).await;
        let findings = self.apply_and_note(key, built).await;
        self.copies.learn(key, copy_target);
        let resolves = self.exposures.resolve(key, &self.live).await;
        let mut report = self.assess(key, placement);
        findings.explain(&mut report);
        self.copies
            .note_readiness(key, report.phase == PlacementPhase::Ready);
        let asks_again = !findings.has_refusals() && self.ask_pods(key, &mut report).await;
        let old_claims = self.old_claims(key);
        let remarks = old_claims.iter().chain(&addresses);
        for remark in remarks.chain(&findings.lingering) {
            report.message =
                bounded(format!("{}; {remark}", report.message).trim_start_matches("; "));
        }
        self.report(key, report);
        self.wake_main(key);
        for command in self.newly_ended(key, placement, &tasks) {
            if !self.confirm_ended(command).await {
                return Next::Retry;
            }
        }
        if let (Some(Role::Source), Some(removal)) = (placement.role, slice.removals.get(key)) {
            return self.confirm_demotion(key, *removal).await;
        }
        match findings.next(asks_again) {
            Next::After(wait) if asks_again => Next::After(wait + self.crowding()),
            Next::Done if resolves => Next::After(RESOLVE_EVERY),
            Next::After(wait) if resolves => Next::After(wait.min(RESOLVE_EVERY)),
            next => next,
        }
    }

    /// Reports a refusal, and the notice of a guest.
    fn report_refused(&self, key: &WorkloadKey, placement: &AssignedPlacement, why: &str) {
        self.copies.learn(key, None);
        let mut report = self.assess(key, placement);
        report.phase = PlacementPhase::Refused;
        if self
            .inventories
            .lock()
            .get(key)
            .is_some_and(|it| it.stay.ended)
        {
            // A placement without objects would count as ready.
            report.ready = 0;
        }
        report.message = match self.notice_words(key) {
            Some(notice) => bounded(&format!("{notice}; {why}")),
            None => bounded(why),
        };
        self.report(key, report);
    }

    /// The warnings about claims that existed when the workload started here.
    fn old_claims(&self, key: &WorkloadKey) -> Vec<String> {
        let inventories = self.inventories.lock();
        let claims = inventories
            .get(key)
            .into_iter()
            .flat_map(|it| it.old_claims.keys());
        claims.map(|claim| format!("claim '{claim}' is from an earlier stay in this cluster and lacks data written elsewhere since")).collect()
    }

    /// Looks again soon: a heartbeat may be acknowledged just after the lease was over.
    fn report_stopped(&self, key: &WorkloadKey, placement: &AssignedPlacement) -> Next {
        let mut report = self.assess(key, placement);
        report.phase = PlacementPhase::Stopped;
        "stopped: this member's lease ended".clone_into(&mut report.message);
        self.report(key, report);
        Next::After(LOOK_AGAIN)
    }

    /// What the ledger does not know yet of the objects applied from these manifests: which have completed, and which have failed
    /// for good.
    fn newly_ended(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
        tasks: &[(ObjectId, Digest)],
    ) -> Vec<Command> {
        let (mut completed, mut failed) = (BTreeMap::new(), BTreeMap::new());
        for (id, manifest) in tasks.iter().cloned() {
            let end = self
                .live
                .end(&id)
                .filter(|(_, of)| *of == manifest)
                .map(|(end, _)| end);
            let id = id.manifest();
            match end {
                Some(End::Completed) if placement.completed.get(&id) != Some(&manifest) => {
                    completed.insert(id, manifest);
                }
                Some(End::Failed { message }) if !placement.failed.contains_key(&id) => {
                    failed.insert(id, Failure { manifest, message });
                }
                Some(_) | None => {}
            }
        }
        let mut commands = Vec::new();
        if !completed.is_empty() {
            info!(workload = %key, objects = completed.len(), "completed");
            commands.push(Command::Complete {
                workload: key.clone(),
                objects: completed,
            });
        }
        if !failed.is_empty() {
            info!(workload = %key, objects = failed.len(), "failed for good");
            commands.push(Command::Fail {
                workload: key.clone(),
                objects: failed,
            });
        }
        commands
    }

    /// Tells the ledger what has ended. Returns whether it answered.
    async fn confirm_ended(&self, command: Command) -> bool {
        let is_attached = self.uplink.standing().borrow().attached;
        is_attached
            && timeout(CONFIRM_WITHIN, self.uplink.propose(command))
                .await
                .is_ok()
    }

    /// The inputs for verifying a placement. `None` while the terms are missing, or who vouches for an author that is new here: everything
    /// else was read when this process started.
    pub(super) async fn dereference<'a>(
        &'a self,
        slice: &'a Slice,
        key: &'a WorkloadKey,
        placement: &'a AssignedPlacement,
    ) -> Option<Dereferenced<'a>> {
        let knows_author = self
            .authors
            .accept(slice, key, &placement.home, &placement.proof)
            .await?;
        let (mut values, mut data_password) = (None, String::new());
        if let Some(sealed) = sealed_in(&placement.proof).filter(|_| knows_author) {
            values = Some(self.circles.open(key, &sealed).await);
            if placement.role.is_some()
                && let Ok(circle) = self.circles.key(sealed.circle).await
            {
                data_password = circle.data_password(key);
            }
        }
        if values == Some(Err(SealError::Unanswered)) {
            return None;
        }
        Some(Dereferenced {
            is_trial: false,
            slice,
            key,
            placement,
            knows_author,
            values,
            data_password,
            fence_key: self.uplink.fence_key(),
            member: &self.cluster.member,
            owner: &self.cluster.owner,
            inventory: self.inventories.lock().get(key).cloned(),
            grants: self.terms.grants.borrow().clone()?,
            attributes: self.terms.attributes.borrow().clone()?,
            fence: self.cluster.fence.as_ref(),
        })
    }

    /// Applies, watches what was applied, and keeps what is known of it for the next round.
    async fn apply_and_note(&self, key: &WorkloadKey, built: Built<'_>) -> Findings {
        let timer = self.metrics.time();
        let Applied {
            record,
            inventory,
            findings,
            busy,
        } = self.apply(built).await;
        match (findings.has_refusals(), busy) {
            (false, true) => timer.applied(),
            (false, false) => timer.idle(),
            (true, _) => drop(timer),
        }
        self.live.watch(inventory.kinds());
        self.waits.set(key, &findings.waits_for);
        self.inventories.lock().insert(key.clone(), inventory);
        self.applied.lock().insert(key.clone(), record);
        findings
    }

    /// The report about the objects of a placement.
    fn assess(&self, key: &WorkloadKey, placement: &AssignedPlacement) -> PlacementReport {
        let ids = self.inventories.lock().get(key).map(Inventory::marked);
        let ids = ids.unwrap_or_default().into_iter();
        let mut live: Vec<_> = ids
            .filter(|(id, _)| !placement.completed.contains_key(&id.manifest()))
            .map(|(id, scale)| {
                let live = self.live.get(&id);
                let manager = live
                    .as_ref()
                    .and_then(|it| self.autoscaled_by(&id, it, &scale))
                    .map(str::to_owned);
                (id.manifest(), scale, live, manager)
            })
            .collect();
        // What has failed in another member was never applied here.
        let known: BTreeSet<_> = live.iter().map(|(id, ..)| id.clone()).collect();
        let failed = placement.failed.keys();
        let failed = failed.filter(|id| placement.share.runs_task(id) && !known.contains(*id));
        live.extend(failed.map(|id| (id.clone(), ScalePath::default(), None, None)));
        let objects: Vec<_> = live
            .iter()
            .map(|(id, scale, object, manager)| Observed {
                id: id.clone(),
                object: object.as_ref(),
                failed: placement.failed.get(id).map(|it| it.message.as_str()),
                scale: scale.clone(),
                scaled_by: manager.as_deref(),
            })
            .collect();
        let (epoch, generation) = (placement.epoch, placement.generation);
        let mut report = health::report(
            epoch,
            generation,
            &placement.share,
            &objects,
            &self.rules(key),
        );
        let left = self
            .applied
            .lock()
            .get(key)
            .map(|record| record.left.clone());
        if let (PlacementPhase::Ready, Some(left)) = (report.phase, left)
            && !left.is_empty()
        {
            report.message = bounded(&left.join("; "));
        }
        report
    }
}

/// The object of each manifest that can complete, with the digest of the manifest.
fn tasks_here(verified: &Verified<'_>) -> Vec<(ObjectId, Digest)> {
    let namespace = &verified.consent().namespace;
    let manifests = verified.manifests();
    manifests
        .filter(|(manifest, _)| manifest.can_complete())
        .map(|(manifest, written)| (ObjectId::of(manifest, namespace), written.digest()))
        .collect()
}

/// A warning if the workload has another namespace here, and an object has a Service address with the original.
fn stale_addresses(verified: &Verified<'_>) -> Option<String> {
    let (old, new) = (
        verified.key().namespace.as_str(),
        &verified.consent().namespace,
    );
    if old == new {
        return None;
    }
    let objects: Vec<_> = verified
        .spec()
        .with_addresses_in(old)
        .iter()
        .take(3)
        .map(ToString::to_string)
        .collect();
    (!objects.is_empty()).then(|| format!("a Service address in {} names namespace '{old}', which is '{new}' here: leave the namespace out", objects.join(", ")))
}

/// The ciphertext in a command, unverified.
fn sealed_in(proof: &SignedCommand) -> Option<Box<Sealed>> {
    // Searching the text is far cheaper than parsing it.
    match proof
        .body
        .contains(r#""ciphertext""#)
        .then(|| proof.read())?
        .ok()?
    {
        Command::PutWorkload { spec, .. } | Command::Try { spec, .. } => {
            spec.sealed.filter(|it| **it != Sealed::WITHHELD)
        }
        _ => None,
    }
}

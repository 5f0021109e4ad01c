//! Executes one decision about one `FederatedWorkload`: writes the object, or proposes to the
//! ledger.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    cause::{Cause, older},
    command::Command,
    id::{Digest, FederationId, Generation, WorkloadKey},
    slice::OwnedWorkload,
    state::{Outcome, Rejection},
    workload::WorkloadSpec,
};
use hanse_crds::{FederatedWorkload, names};
use hanse_operator_member::{
    cluster::{
        CallError, Cluster, local::WatchedWorkloads, merging, optional, watched::ObjectKey,
        work_queue::Next,
    },
    seal::SealError,
    uplink::{Uplink, UplinkGone},
};
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;
use tokio::time::Instant;

use super::{
    bundle,
    edit::{Decision, FEDERATION_ANNOTATION, Memory, Synced},
    editable, gitops,
    memory::Memories,
    sealing::Sealing,
};
use crate::observe::{
    PROPOSE_AGAIN,
    problems::{Accepted, Problem, Problems},
};

mod copy;
mod leftovers;
pub(super) mod removal;

/// How long a companion waits for its main workload before its status shows a problem. `kubectl`
/// applies the main workload last.
const MAIN_FOLLOWS_WITHIN: Duration = Duration::from_secs(10);

/// Why a round could not execute its decision.
#[derive(Debug, thiserror::Error)]
pub(super) enum RoundError {
    #[error("failed to write the workload: {0}")]
    Write(#[from] CallError),
    #[error("failed to propose the workload: {0}")]
    Propose(#[from] UplinkGone),
}

/// How a round continues after a step.
pub(super) enum RoundFlow {
    Again,
    Finished(Next),
}

fn problem(generation: Option<i64>, reason: &'static str, message: String) -> Problem {
    Problem {
        generation,
        reason,
        message,
    }
}

/// The execution of one decision.
pub(super) struct Round<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) uplink: &'a Uplink,
    pub(super) objects: &'a WatchedWorkloads,
    pub(super) problems: &'a Problems<WorkloadKey>,
    pub(super) accepted: &'a Accepted<WorkloadKey>,
    pub(super) memories: &'a Memories,
    pub(super) sealing: &'a Sealing<'a>,
    pub(super) at: &'a ObjectKey,
    pub(super) key: &'a WorkloadKey,
    pub(super) federation: FederationId,
    /// The index of the slice that the decision is based on.
    pub(super) index: u64,
    pub(super) owned: Option<&'a OwnedWorkload>,
    pub(super) object: Option<&'a FederatedWorkload>,
}

impl Round<'_> {
    pub(super) async fn execute(&self, decision: Decision) -> Result<RoundFlow, RoundError> {
        if matches!(
            decision,
            Decision::Invalid { .. } | Decision::Guard | Decision::Put { .. }
        ) && let Some(wait) = self.await_kept_copy()
        {
            return Ok(wait);
        }
        // The problem stays while the object is invalid, waits, or leads to a proposal. A proposal
        // clears the problem itself.
        if !matches!(
            decision,
            Decision::Invalid { .. }
                | Decision::Wait
                | Decision::Guard
                | Decision::Put { .. }
                | Decision::Remove { .. }
        ) {
            self.problems.set(self.key, None);
            self.forget_refusal();
        }
        if decision == Decision::Settled {
            let generation = self.object.and_then(|object| object.metadata.generation);
            self.accepted.set(self.key, generation);
        }
        match (decision, self.object, self.owned) {
            (Decision::Invalid { message }, object, _) => {
                let generation = object.and_then(|object| object.metadata.generation);
                self.forget_refusal();
                self.set_problem(problem(generation, "InvalidSpec", message));
                Ok(RoundFlow::Finished(Next::Done))
            }
            (Decision::Settled, Some(copy), Some(owned))
                if owned.home != self.cluster.member
                    && !owned.removed
                    && !editable::is_handed_over(copy) =>
            {
                self.hand_over(copy).await
            }
            (Decision::Wait, _, _) => Ok(self.wait_for_newer()),
            (Decision::Mirror, _, Some(owned)) => Box::pin(self.mirror(owned)).await,
            (Decision::Guard, Some(object), _) => self.guard(object).await,
            (Decision::Put { base, spec }, Some(object), _) => self.put(object, base, *spec).await,
            (Decision::Follow, Some(object), Some(owned)) => self.follow(object, owned).await,
            (Decision::Overrule { base }, Some(object), Some(owned)) => {
                let step = self.follow(object, owned).await?;
                self.publish_edit_conflict(object, base, owned).await;
                Ok(step)
            }
            (Decision::Remove { seen }, Some(object), _) => self.remove(object, seen).await,
            (Decision::Drop, Some(object), _) => self.drop_copy(object).await,
            (Decision::Release, Some(object), _) => self.release(object).await,
            (Decision::Evict(eviction), Some(object), _) => {
                self.remember(|memory| memory.evicted = Some(eviction));
                self.release(object).await
            }
            (
                Decision::Settled
                | Decision::Mirror
                | Decision::Guard
                | Decision::Put { .. }
                | Decision::Follow
                | Decision::Overrule { .. }
                | Decision::Remove { .. }
                | Decision::Drop
                | Decision::Evict(_)
                | Decision::Release,
                _,
                _,
            ) => Ok(RoundFlow::Finished(Next::Done)),
        }
    }

    /// Forgets a request that the ledger refused, because the object no longer makes it.
    fn forget_refusal(&self) {
        let memory = self.memories.recall(self.at, self.object);
        if memory.refused.is_some() {
            self.remember(|memory| memory.refused = None);
        }
    }

    /// Postpones the round until there is a slice that is newer than the slice of the decision.
    fn wait_for_newer(&self) -> RoundFlow {
        self.memories.wait(self.at);
        let slice = self.uplink.slice();
        let newer = slice.borrow().as_ref().map(|slice| slice.federation.index);
        if newer.is_some_and(|index| index > self.index) {
            RoundFlow::Again
        } else {
            RoundFlow::Finished(Next::Done)
        }
    }

    fn api(&self) -> Api<FederatedWorkload> {
        let client = self.cluster.client.clone();
        Api::namespaced(client, self.key.namespace.as_str())
    }

    fn set_problem(&self, problem: Problem) {
        self.problems.set(self.key, Some(problem));
    }

    /// Shows a problem in the status of the object.
    pub(super) fn complain(&self, reason: &'static str, message: String) {
        self.set_problem(problem(
            self.object.and_then(|object| object.metadata.generation),
            reason,
            message,
        ));
    }

    /// Ends a round that could not seal the workload.
    pub(super) fn unsealed(&self, error: &SealError) -> RoundFlow {
        if *error == SealError::Unanswered {
            return RoundFlow::Finished(Next::Retry);
        }
        self.complain("NotSealed", error.to_string());
        RoundFlow::Finished(Next::After(PROPOSE_AGAIN))
    }

    pub(super) async fn hand_over(
        &self,
        copy: &FederatedWorkload,
    ) -> Result<RoundFlow, RoundError> {
        let api = self.api();
        let name = self.key.name.as_str();
        // Only the answer to a write is kept with its `managedFields`.
        let whole = match copy.metadata.managed_fields {
            Some(_) => Some(copy.clone()),
            None => optional(api.get(name)).await?,
        };
        if let Some(whole) = whole.filter(|whole| {
            whole.metadata.generation == copy.metadata.generation
                && !editable::is_handed_over(whole)
        }) {
            let mut params = merging();
            params.field_manager = Some(editable::CLIENT_SIDE_MANAGER.to_owned());
            optional(api.patch(name, &params, &Patch::Merge(editable::hand_over(&whole)))).await?;
        }
        Ok(RoundFlow::Finished(Next::Done))
    }

    async fn guard(&self, object: &FederatedWorkload) -> Result<RoundFlow, RoundError> {
        let mut finalizers = object.finalizers().to_vec();
        finalizers.push(names::PLACEMENTS_FINALIZER.to_owned());
        self.patch_finalizers(object, &finalizers).await?;
        Ok(RoundFlow::Again)
    }

    async fn release(&self, object: &FederatedWorkload) -> Result<RoundFlow, RoundError> {
        let mut finalizers = object.finalizers().to_vec();
        finalizers.retain(|name| name != names::PLACEMENTS_FINALIZER);
        self.patch_finalizers(object, &finalizers).await?;
        Ok(RoundFlow::Finished(Next::Done))
    }

    /// Replaces the whole list of finalizers, so the object must still have the version that the
    /// list was read from.
    async fn patch_finalizers(
        &self,
        object: &FederatedWorkload,
        finalizers: &[String],
    ) -> Result<(), RoundError> {
        let patch = json!({"metadata": {
            "finalizers": finalizers,
            "resourceVersion": object.metadata.resource_version,
        }});
        self.patch(&patch).await
    }

    pub(super) async fn patch(&self, patch: &serde_json::Value) -> Result<(), RoundError> {
        let api = self.api();
        let params = merging();
        let patch = Patch::Merge(patch);
        let call = api.patch(self.key.name.as_str(), &params, &patch);
        // If the object was deleted meanwhile, there is nothing to write.
        if let Some(answer) = optional(call).await? {
            // Without its last finalizer an object that is being deleted is gone, and the watch may
            // have said so already.
            let gone =
                answer.metadata.deletion_timestamp.is_some() && answer.finalizers().is_empty();
            if !gone {
                self.objects.put(answer);
            }
        }
        Ok(())
    }

    /// The pause before a recently refused request is proposed again. `asked` is a specification's
    /// digest, or `None` for the removal. The request's problem stays until the ledger accepts the
    /// request. The problem of any other request is cleared.
    fn rest(&self, asked: Option<Digest>) -> Option<RoundFlow> {
        let refused = self.memories.recall(self.at, self.object).refused;
        let Some((_, at)) = refused.filter(|(refused, _)| *refused == asked) else {
            self.problems.set(self.key, None);
            return None;
        };
        let rest = PROPOSE_AGAIN.checked_sub(at.elapsed())?;
        (!rest.is_zero()).then_some(RoundFlow::Finished(Next::After(rest)))
    }

    /// Narrows a companion to the limits of its main workload. Returns the end of the round if the
    /// companion cannot be proposed now.
    async fn narrow(
        &self,
        spec: &mut WorkloadSpec,
        stored: Option<&WorkloadSpec>,
        digest: Digest,
    ) -> Option<RoundFlow> {
        let main_key = spec.main_workload(self.key)?;
        let Some(slice) = self.uplink.slice().borrow().clone() else {
            return Some(RoundFlow::Finished(Next::Retry));
        };
        let main = bundle::main_of(&slice, self.key, spec).map(|row| &*row.spec);
        match bundle::rules_for_edit(spec, stored, main) {
            Ok(rules) => {
                if !bundle::is_main_current(self.uplink, &slice, self.key, spec).await {
                    return Some(RoundFlow::Finished(Next::Retry));
                }
                self.remember(|memory| memory.awaits_main = None);
                spec.placement = rules;
                None
            }
            Err(why) => {
                let namespace = &main_key.namespace;
                let name = &main_key.name;
                let message = format!("its main workload '{namespace}/{name}' {why}");
                Some(self.await_main(digest, message))
            }
        }
    }

    /// Ends the round of a companion that does not fit its main workload. A change of the main
    /// workload starts the next round.
    fn await_main(&self, digest: Digest, message: String) -> RoundFlow {
        let since = match self.memories.recall(self.at, self.object).awaits_main {
            Some((waiting, since)) if waiting == digest => since,
            Some(_) | None => Instant::now(),
        };
        self.remember(|memory| memory.awaits_main = Some((digest, since)));
        let rest = MAIN_FOLLOWS_WITHIN.saturating_sub(since.elapsed());
        if rest.is_zero() {
            self.complain("InvalidSpec", message);
            return RoundFlow::Finished(Next::After(PROPOSE_AGAIN));
        }
        self.problems.set(self.key, None);
        RoundFlow::Finished(Next::After(rest))
    }

    async fn put(
        &self,
        object: &FederatedWorkload,
        base: Generation,
        mut spec: WorkloadSpec,
    ) -> Result<RoundFlow, RoundError> {
        let digest = spec.digest();
        let stored = self.owned.filter(|row| !row.removed).map(|row| &*row.spec);
        if self.index < base.0 && (spec.has_secrets() || spec.rollout.is_some()) {
            // Placeholders stand for the values of `base`, and a revision succeeds the revisions of
            // `base`.
            return Ok(self.wait_for_newer());
        }
        if let Some(step) = Box::pin(self.narrow(&mut spec, stored, digest)).await {
            return Ok(step);
        }
        let spec = match self.sealing.for_ledger(self.key, spec, stored).await {
            Ok(spec) => spec,
            Err(error) => return Ok(self.unsealed(&error)),
        };
        if let Some(rest) = self.rest(Some(digest)) {
            return Ok(rest);
        }
        let command = Command::PutWorkload {
            key: self.key.clone(),
            base,
            spec,
        };
        match self.uplink.propose(command).await? {
            Outcome::Accepted { index } => {
                tracing::info!(workload = %self.key, generation = index, "the ledger accepted the workload");
                let generation = Generation(index);
                self.note_synced(object, Synced { generation, digest })
                    .await?;
                Ok(RoundFlow::Again)
            }
            Outcome::Rejected { rejection } => {
                tracing::info!(workload = %self.key, %rejection, "the ledger rejected the workload");
                Ok(self.rejected(object, digest, &rejection))
            }
        }
    }

    fn rejected(
        &self,
        object: &FederatedWorkload,
        digest: Digest,
        rejection: &Rejection,
    ) -> RoundFlow {
        let generation = object.metadata.generation;
        match rejection {
            // A newer slice will show the edit that was accepted before, or that the old workload
            // is removed.
            Rejection::Conflict { .. } | Rejection::BeingRemoved => {
                RoundFlow::Finished(Next::Retry)
            }
            Rejection::Invalid { reason } if older::cause_in(reason) == Cause::OverQuota => {
                self.remember(|memory| memory.refused = Some((Some(digest), Instant::now())));
                self.set_problem(problem(generation, "QuotaExceeded", reason.clone()));
                RoundFlow::Finished(Next::After(PROPOSE_AGAIN))
            }
            Rejection::Invalid { reason } => {
                self.remember(|memory| memory.rejected = Some((digest, reason.clone())));
                RoundFlow::Again
            }
            Rejection::Unverified { .. }
            | Rejection::OutOfSequence { .. }
            | Rejection::NotAMember { .. }
            | Rejection::Revoked { .. }
            | Rejection::NotPermitted { .. }
            | Rejection::AlreadyFounded
            | Rejection::UnknownInvitation
            | Rejection::ExpiredInvitation
            | Rejection::InvitedAnother { .. }
            | Rejection::NameTaken { .. }
            | Rejection::AboveLevel { .. }
            | Rejection::NotFound { .. }
            | Rejection::TooMany { .. }
            | Rejection::NoMemory { .. } => {
                self.remember(|memory| memory.refused = Some((Some(digest), Instant::now())));
                self.set_problem(problem(generation, "Rejected", rejection.to_string()));
                RoundFlow::Finished(Next::After(PROPOSE_AGAIN))
            }
        }
    }

    pub(super) fn remember(&self, change: impl FnOnce(&mut Memory)) {
        self.memories.remember(self.at, self.object, change);
    }

    /// Writes the generation of the object's spec into the annotation, even if the object has
    /// changed meanwhile: an edit made since then is on top of this generation.
    pub(super) async fn note_synced(
        &self,
        object: &FederatedWorkload,
        synced: Synced,
    ) -> Result<(), RoundError> {
        self.memories.note_synced(self.at, object, Some(synced));
        let mut annotations = self.annotations(synced);
        if gitops::is_enabled(object) {
            annotations.extend([gitops::record(object)]);
        }
        let patch = json!({"metadata": {"uid": object.metadata.uid, "annotations": annotations}});
        self.patch(&patch).await
    }

    fn annotations(&self, synced: Synced) -> BTreeMap<String, String> {
        let uid = self.object.and_then(|object| object.metadata.uid.clone());
        let name = || format!("{}/{}", self.key.namespace, self.key.name);
        BTreeMap::from([
            (
                names::OBJECT_ANNOTATION.to_owned(),
                uid.unwrap_or_else(name),
            ),
            (names::SYNCED_ANNOTATION.to_owned(), synced.to_string()),
            (
                FEDERATION_ANNOTATION.to_owned(),
                self.federation.to_string(),
            ),
        ])
    }
}

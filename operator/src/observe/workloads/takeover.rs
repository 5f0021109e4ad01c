//! Executes the rules of [`gitops`](super::gitops) before the usual decision about a workload.

use std::ops::ControlFlow::{self, Break, Continue};

use hanse_core::{
    id::Generation,
    per_host::changed_keys,
    slice::{OwnedWorkload, Slice},
    workload::WorkloadSpec,
};
use hanse_crds::FederatedWorkload;
use serde_json::json;
use tokio::time::Instant;

use super::{
    Observer,
    edit::{self, Decision, Synced, View, Written},
    editable,
    gitops::{self, Divergence, Turn},
    object_key,
    round::{Round, RoundError, Step},
};
use crate::cluster::{
    agenda::{Agenda, Next},
    watched::ObjectKey,
};

/// The end of the step, or the decision with which it continues.
type Screened = Result<ControlFlow<Step, Decision>, RoundError>;

const RETRY: Screened = Ok(Break(Step::Finished(Next::Retry)));

/// A valid object with the annotation.
#[derive(Clone, Copy)]
struct Applied<'a> {
    object: &'a FederatedWorkload,
    written: &'a Written,
    spec: &'a WorkloadSpec,
    /// The ledger's generation that it last equalled.
    synced: Option<Generation>,
}

impl<'a> Applied<'a> {
    /// `None` for an object that lacks the annotation, is invalid, or is being deleted.
    fn of(round: &Round<'a>, written: Option<&'a Written>, synced: Option<Synced>) -> Option<Self> {
        let written = written.filter(|it| !it.deleting)?;
        Some(Self {
            object: round.object.filter(|it| gitops::is_enabled(it))?,
            written,
            spec: written.spec.as_ref().ok()?,
            synced: synced.map(|it| it.generation),
        })
    }
}

impl Observer<'_> {
    /// Marks the diverged objects when a lease of one of this owner's members changes.
    pub(super) fn mark_takeovers(&self, seen: &Slice, newest: &Slice, agenda: &Agenda<ObjectKey>) {
        let is_held = |slice: &Slice, name| {
            let row = slice.members.get(name);
            row.is_some_and(|it| it.owner == self.cluster.owner && it.lease.is_held())
        };
        if changed_keys(&seen.members, &newest.members)
            .any(|it| is_held(seen, it) != is_held(newest, it))
        {
            let diverged = self.divergences.changes().borrow().clone();
            agenda.mark_all(diverged.keys().map(object_key));
        }
    }

    /// Replaces each decision that would rewrite or delete a `GitOps` object, or propose its edit out of turn.
    pub(super) async fn screen_gitops(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        written: Option<&Written>,
        synced: Option<Synced>,
        decision: Decision,
    ) -> Screened {
        let applied = Applied::of(round, written, synced);
        let screened = match (applied, round.owned.filter(|it| !it.removed)) {
            (Some(applied), _) if decision == Decision::Drop => {
                self.outlive(round, slice, applied).await?
            }
            (Some(applied), Some(owned)) => {
                self.screen(round, slice, applied, owned, decision).await?
            }
            _ => Continue(decision),
        };
        if screened.is_continue() {
            self.divergences.set(round.key, None);
        }
        Ok(screened)
    }

    /// Keeps the object of a deleted workload, which its controller would create again. A much later commit does create it again.
    async fn outlive(&self, round: &Round<'_>, slice: &Slice, applied: Applied<'_>) -> Screened {
        if !self
            .is_proven(round, slice, &Decision::Drop, applied.synced)
            .await
        {
            return RETRY;
        }
        round.remember(|memory| memory.lag.note_deletion(Instant::now()));
        if gitops::is_recorded(applied.object) {
            return Ok(self.leave(round, Divergence::DeletedElsewhere, Next::Done));
        }
        Ok(self.take_turn(round, applied, None, false))
    }

    async fn screen(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        applied: Applied<'_>,
        owned: &OwnedWorkload,
        decision: Decision,
    ) -> Screened {
        let Applied {
            object,
            written,
            synced,
            ..
        } = applied;
        let has_generation = synced == Some(owned.generation);
        let is_writer = has_generation && owned.home == self.cluster.member;
        let is_marked = has_generation && gitops::is_recorded(object) && written.guarded;
        if decision == Decision::Settled || is_marked && !is_writer {
            let is_proven = self.is_proven_version(round, slice, owned).await;
            round.remember(|memory| memory.lag.catch_up(owned, is_proven, Instant::now()));
            if !gitops::is_recorded(object) {
                return record(round, object).await;
            }
            return Ok(Continue(Decision::Settled));
        }
        let view = View::of(slice, round.key);
        let is_ledger_behind = synced.is_some_and(|it| it > owned.generation || view.may_lack(it));
        if is_writer || is_ledger_behind || decision == Decision::Wait {
            return Ok(Continue(decision));
        }
        if !written.guarded {
            return Ok(Continue(Decision::Guard));
        }
        if !editable::is_handed_over(object) {
            return round.hand_over(object).await.map(Break);
        }
        if !self.is_proven_version(round, slice, owned).await {
            return RETRY;
        }
        round.remember(|memory| memory.lag.note_version(owned, Instant::now()));
        self.compare(round, slice, applied, owned).await
    }

    /// Whether the owner signed `owned`, and most voters had it as the current version. A forged or replayed version would make a new
    /// commit look superseded. The voters are not asked again about the version that is remembered.
    async fn is_proven_version(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        owned: &OwnedWorkload,
    ) -> bool {
        let lag = self.memories.recall(round.at, round.object).lag;
        lag.has_version(owned)
            || self.is_genuine(slice, round.key, owned).await && self.is_current(round, owned).await
    }

    /// Finds the object's version in the ledger, in its past, or in neither.
    async fn compare(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        applied: Applied<'_>,
        owned: &OwnedWorkload,
    ) -> Screened {
        let Applied { object, spec, .. } = applied;
        let Some(is_current) = self.sealing.equals(round.key, spec, &owned.spec).await else {
            return RETRY;
        };
        if is_current {
            if !self
                .is_proven(round, slice, &Decision::Follow, applied.synced)
                .await
            {
                return RETRY;
            }
            let synced = Synced {
                generation: owned.generation,
                digest: spec.digest(),
            };
            round.note_synced(object, synced).await?;
            return Ok(Break(Step::Again));
        }
        if gitops::is_recorded(object) {
            self.accepted.set(round.key, object.metadata.generation);
            let left = self.leave(
                round,
                Divergence::Superseded(owned.home.clone()),
                Next::Done,
            );
            // This cluster may still be the source of a reference, or the steward of the key.
            return Ok(Box::pin(self.renew(round, slice, None))
                .await?
                .map_or(left, Break));
        }
        let lag = self.memories.recall(round.at, round.object).lag;
        for earlier in lag.earlier_versions() {
            match self.sealing.equals(round.key, spec, earlier).await {
                Some(true) => return record(round, object).await,
                Some(false) => {}
                None => return RETRY,
            }
        }
        let is_held = slice
            .members
            .get(&owned.home)
            .is_some_and(|it| it.lease.is_held());
        let has_other_home = is_held && owned.home != self.cluster.member;
        Ok(self.take_turn(round, applied, Some(owned), !has_other_home))
    }

    /// Proposes an edit that the ledger has not had, or lets it wait. `owned` is `None` for a deleted workload.
    fn take_turn(
        &self,
        round: &Round<'_>,
        applied: Applied<'_>,
        owned: Option<&OwnedWorkload>,
        is_home_lost: bool,
    ) -> ControlFlow<Step, Decision> {
        let mut memory = self.memories.recall(round.at, round.object);
        let turn = memory.lag.turn(
            gitops::generation(applied.object),
            is_home_lost,
            Instant::now(),
        );
        round.remember(|it| it.lag = memory.lag.clone());
        match turn {
            Turn::TakeOver => {
                let base = owned.map_or(Generation(0), |it| it.generation);
                Continue(edit::propose(applied.written, base, &memory, applied.spec))
            }
            Turn::Wait(rest) => {
                let divergence = owned.map_or(Divergence::DeletedElsewhere, |it| {
                    Divergence::WaitingForHome(it.home.clone())
                });
                self.leave(round, divergence, rest.map_or(Next::Done, Next::After))
            }
        }
    }

    /// Ends the round, and leaves the object as it is.
    fn leave(
        &self,
        round: &Round<'_>,
        divergence: Divergence,
        next: Next,
    ) -> ControlFlow<Step, Decision> {
        self.problems.set(round.key, None);
        self.divergences.set(round.key, Some(divergence));
        Break(Step::Finished(next))
    }
}

/// Notes in the object that the ledger has had its `spec`.
async fn record(round: &Round<'_>, object: &FederatedWorkload) -> Screened {
    let (name, value) = gitops::record(object);
    let patch = json!({"metadata": {"uid": object.metadata.uid, "annotations": {name: value}}});
    round.patch(&patch).await?;
    Ok(Break(Step::Again))
}

//! Executes the rules of [`gitops`](crate::observe::gitops) before the usual decision about a workload.

use std::ops::ControlFlow::{self, Break, Continue};

use hanse_core::{
    per_host::changed_keys,
    slice::{OwnedWorkload, Slice},
    workload::WorkloadSpec,
};
use hanse_crds::FederatedWorkload;
use serde_json::json;
use tokio::time::Instant;

use super::{Observer, object_key};
use crate::{
    cluster::{
        agenda::{Agenda, Next},
        watched::ObjectKey,
    },
    observe::{
        edit::{self, Decision, Synced, View, Written, newest},
        editable,
        gitops::{self, Divergence, Lag, Turn},
        round::{Round, RoundError, Step},
    },
};

/// The end of the step, or the decision with which it continues.
type Screened = Result<ControlFlow<Step, Decision>, RoundError>;

const RETRY: Screened = Ok(Break(Step::Finished(Next::Retry)));

/// A valid object outside the home that differs from the ledger, or is not yet marked as equal to it.
struct Applied<'a> {
    object: &'a FederatedWorkload,
    written: &'a Written,
    spec: &'a WorkloadSpec,
    owned: &'a OwnedWorkload,
    synced: Option<Synced>,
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
        decision: Decision,
    ) -> Screened {
        let enabled = round.object.filter(|it| gitops::is_enabled(it));
        let screened = match enabled.zip(written.filter(|it| !it.deleting)) {
            Some((object, written)) => self.screen(round, slice, object, written, decision).await?,
            None => Continue(decision),
        };
        if screened.is_continue() {
            self.divergences.set(round.key, None);
        }
        Ok(screened)
    }

    async fn screen(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        object: &FederatedWorkload,
        written: &Written,
        decision: Decision,
    ) -> Screened {
        let synced = newest(
            written.synced,
            self.memories.recall(round.at, round.object).synced,
        );
        let generation = synced.map(|it| it.generation);
        if decision == Decision::Drop {
            if !self.is_proven(round, slice, &decision, generation).await {
                return RETRY;
            }
            return Ok(self.leave(round, Divergence::DeletedElsewhere, Next::Done));
        }
        let view = View::of(slice, round.key);
        let (Some(owned), Ok(spec)) = (round.owned.filter(|it| !it.removed), &written.spec) else {
            return Ok(Continue(decision));
        };
        let is_marked =
            generation == Some(owned.generation) && gitops::is_recorded(object) && written.guarded;
        let is_home = owned.home == self.cluster.member;
        if decision == Decision::Settled || is_marked && !is_home {
            round.remember(|memory| memory.lag = Lag::default());
            if !gitops::is_recorded(object) {
                record(round, object).await?;
                return Ok(Break(Step::Again));
            }
            return Ok(Continue(Decision::Settled));
        }
        let is_ledger_behind =
            generation.is_some_and(|it| it > owned.generation || view.may_lack(it));
        if is_home || is_ledger_behind || decision == Decision::Wait {
            return Ok(Continue(decision));
        }
        if !written.guarded {
            return Ok(Continue(Decision::Guard));
        }
        if !editable::is_handed_over(object) {
            return round.hand_over(object).await.map(Break);
        }
        let applied = Applied {
            object,
            written,
            spec,
            owned,
            synced,
        };
        self.compare(round, slice, &applied).await
    }

    /// Finds the object's version in the ledger, in its past, or in neither.
    async fn compare(&self, round: &Round<'_>, slice: &Slice, applied: &Applied<'_>) -> Screened {
        let Applied {
            object,
            spec,
            owned,
            ..
        } = *applied;
        round.remember(|memory| memory.lag.note_version(owned));
        let Some(is_current) = self.sealing.equals(round.key, spec, &owned.spec).await else {
            return RETRY;
        };
        if is_current {
            let generation = applied.synced.map(|it| it.generation);
            if !self
                .is_proven(round, slice, &Decision::Follow, generation)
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
            return Ok(self.leave(
                round,
                Divergence::Superseded(owned.home.clone()),
                Next::Done,
            ));
        }
        let lag = self.memories.recall(round.at, round.object).lag;
        for earlier in lag.earlier_versions() {
            match self.sealing.equals(round.key, spec, earlier).await {
                Some(true) => return record(round, object).await.map(|()| Break(Step::Again)),
                Some(false) => {}
                None => return RETRY,
            }
        }
        Ok(self.take_turn(round, slice, applied))
    }

    fn take_turn(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        applied: &Applied<'_>,
    ) -> ControlFlow<Step, Decision> {
        let Applied {
            object,
            written,
            spec,
            owned,
            ..
        } = *applied;
        let home = slice.members.get(&owned.home);
        let is_home_lost = !home.is_some_and(|it| it.lease.is_held());
        let mut memory = self.memories.recall(round.at, round.object);
        let turn = memory.lag.turn(
            gitops::generation(object),
            owned.generation,
            is_home_lost,
            Instant::now(),
        );
        round.remember(|it| it.lag = memory.lag.clone());
        match turn {
            Turn::TakeOver => Continue(edit::propose(written, owned.generation, &memory, spec)),
            Turn::Wait(rest) => {
                let divergence = Divergence::WaitingForHome(owned.home.clone());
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
async fn record(round: &Round<'_>, object: &FederatedWorkload) -> Result<(), RoundError> {
    let (name, value) = gitops::record(object);
    let patch = json!({"metadata": {"uid": object.metadata.uid, "annotations": {name: value}}});
    round.patch(&patch).await
}

//! The calls that a `GitOps` object needs: finding its [`Version`] before the decision, and
//! executing an [`Action`] after it.

use hanse_core::{
    per_host::changed_keys,
    slice::{OwnedWorkload, Slice},
};
use hanse_crds::FederatedWorkload;
use hanse_operator_member::cluster::{
    watched::ObjectKey,
    work_queue::{Next, WorkQueue},
};
use serde_json::json;
use tokio::time::Instant;

use super::{
    Observer, RETRY,
    edit::{Decision, Facts, Synced},
    gitops::{self, Action, Divergence, Takeover, Version},
    object_key,
    round::{Round, RoundError, RoundFlow},
};

impl Observer<'_> {
    /// Marks the diverged objects when a lease of one of this owner's members changes.
    pub(super) fn mark_takeovers(
        &self,
        seen: &Slice,
        newest: &Slice,
        work_queue: &WorkQueue<ObjectKey>,
    ) {
        let is_held = |slice: &Slice, name| {
            let row = slice.members.get(name);
            row.is_some_and(|row| row.owner == self.cluster.owner && row.lease.is_held())
        };
        if changed_keys(&seen.members, &newest.members)
            .any(|member| is_held(seen, member) != is_held(newest, member))
        {
            let diverged = self.divergences.changes().borrow().clone();
            work_queue.mark_all(diverged.keys().map(object_key));
        }
    }

    /// Finds the object's version in the ledger, in its past, or in neither, and remembers the
    /// ledger's state. `None` if the voters do not certify that state, or the key for the
    /// comparison is not available now.
    pub(super) async fn find_version(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        facts: &Facts<'_>,
    ) -> Option<Version> {
        let object = round.object?;
        let spec = facts.spec()?;
        let Some(owned) = round.owned.filter(|row| !row.removed) else {
            if !self
                .is_proven(round, slice, &Decision::Drop, facts.synced())
                .await
            {
                return None;
            }
            round.remember(|memory| memory.lag.note_deletion(Instant::now()));
            if gitops::is_recorded(object) {
                return Some(Version::Recorded);
            }
            return Some(self.new_version(round, object, Takeover::WhenIdle));
        };
        if !self.is_proven_version(round, slice, owned).await {
            return None;
        }
        round.remember(|memory| memory.lag.note_version(owned, Instant::now()));
        if self.sealing.equals(round.key, spec, &owned.spec).await? {
            return Some(Version::Current);
        }
        if gitops::is_recorded(object) {
            return Some(Version::Recorded);
        }
        let lag = self.memories.recall(round.at, round.object).lag;
        for earlier in lag.earlier_versions() {
            if self.sealing.equals(round.key, spec, earlier).await? {
                return Some(Version::Earlier);
            }
        }
        let is_held = slice
            .members
            .get(&owned.home)
            .is_some_and(|row| row.lease.is_held());
        let takeover = if owned.home == self.cluster.member {
            Takeover::Now
        } else if is_held {
            Takeover::WhenIdle
        } else if spec.removes_data_of(&owned.spec) {
            Takeover::IfNewer
        } else {
            Takeover::Now
        };
        Some(self.new_version(round, object, takeover))
    }

    /// The version of an edit that the ledger has not had. The first call for an edit starts its
    /// waiting time.
    fn new_version(
        &self,
        round: &Round<'_>,
        object: &FederatedWorkload,
        takeover: Takeover,
    ) -> Version {
        let mut lag = self.memories.recall(round.at, round.object).lag;
        let turn = lag.turn(gitops::generation(object), takeover, Instant::now());
        round.remember(|memory| memory.lag = lag);
        Version::New(turn)
    }

    /// Whether the owner signed `owned`, and most voters had it as the current version. A forged or
    /// replayed version would make a new commit look superseded. The voters are not asked again
    /// about the version that is remembered.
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

    /// Executes an action. `synced` is the newest mark of the object.
    pub(super) async fn execute_gitops(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        action: Action,
        synced: Option<Synced>,
    ) -> Result<RoundFlow, RoundError> {
        let Some(object) = round.object else {
            return Ok(RoundFlow::Finished(Next::Done));
        };
        match action {
            Action::CatchUp {
                is_unedited,
                is_recorded,
            } => {
                if is_unedited {
                    self.note_unedited(round, synced);
                }
                if let Some(owned) = round.owned {
                    let is_proven = self.is_proven_version(round, slice, owned).await;
                    round.remember(|memory| memory.lag.catch_up(owned, is_proven, Instant::now()));
                }
                if !is_recorded {
                    return record(round, object).await;
                }
                self.divergences.set(round.key, None);
                self.execute(round, slice, Decision::Settled, synced).await
            }
            Action::HandOver => round.hand_over(object).await,
            Action::Record => record(round, object).await,
            Action::Mark { generation, digest } => {
                if !self
                    .is_proven(round, slice, &Decision::Follow, synced)
                    .await
                {
                    return Ok(RETRY);
                }
                round
                    .note_synced(object, Synced { generation, digest })
                    .await?;
                Ok(RoundFlow::Again)
            }
            Action::Supersede(home) => {
                self.accepted.set(round.key, object.metadata.generation);
                let left = self.leave(round, Divergence::Superseded(home), Next::Done);
                // This cluster may still be the source of a reference, or the steward of the key.
                let renewed = Box::pin(self.renew(round, slice, None)).await?;
                Ok(renewed.unwrap_or(left))
            }
            Action::Leave(divergence, rest) => {
                Ok(self.leave(round, divergence, rest.map_or(Next::Done, Next::After)))
            }
        }
    }

    /// Ends the round, and leaves the object as it is.
    fn leave(&self, round: &Round<'_>, divergence: Divergence, next: Next) -> RoundFlow {
        self.problems.set(round.key, None);
        self.divergences.set(round.key, Some(divergence));
        RoundFlow::Finished(next)
    }
}

/// Notes in the object that the ledger has had its `spec`.
async fn record(round: &Round<'_>, object: &FederatedWorkload) -> Result<RoundFlow, RoundError> {
    let (name, value) = gitops::record(object);
    let patch = json!({"metadata": {"uid": object.metadata.uid, "annotations": {name: value}}});
    round.patch(&patch).await?;
    Ok(RoundFlow::Again)
}

//! Keeps a leader from overwriting or deleting a `FederatedWorkload` without its owner's signature.

use hanse_core::{
    id::WorkloadKey,
    slice::{OwnedWorkload, Slice},
    statement::Statement,
};
use hanse_operator_member::uplink::Uncertified;

use super::{
    Observer,
    edit::{Decision, Synced},
    round::Round,
};

const NOT_IN_LEDGER: &str = "the leader says that this workload is gone, and most voters know of no deletion by its owner, so the object stays: delete it, or remove its annotation 'hanse.dev/synced' to create the workload again";

impl Observer<'_> {
    /// Whether `decision` rests on more than the leader's word. `synced` is the newest mark of the
    /// object.
    pub(super) async fn is_proven(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        decision: &Decision,
        synced: Option<Synced>,
    ) -> bool {
        let synced = synced.map(|mark| mark.generation);
        if let (Decision::Drop, Some(after)) = (decision, synced) {
            let certified = self
                .uplink
                .certify(Statement::Deleted {
                    workload: round.key.clone(),
                    after,
                })
                .await;
            if certified == Err(Uncertified::Refused) {
                round.complain("NotInLedger", NOT_IN_LEDGER.to_owned());
            }
            return certified.is_ok();
        }
        let Some(owned) = round.owned else {
            return true;
        };
        if let Decision::Put { spec, .. } = decision {
            // Sealing takes over the stored key and values.
            return owned.removed
                || !spec.has_secrets()
                || self.is_genuine(slice, round.key, owned).await
                    && self.is_current(round, owned).await;
        }
        if !decision.takes_over() {
            return true;
        }
        // An older version has a valid signature too.
        let is_newer = || {
            round.object.is_none() || synced.is_some_and(|generation| owned.succeeds(generation))
        };
        self.is_genuine(slice, round.key, owned).await
            && (is_newer() || self.is_current(round, owned).await)
    }

    /// Whether a cluster of this owner signed the leader's row of a workload. Once written here,
    /// the row would count as the owner's, because the next edit signs the whole specification.
    pub(super) async fn is_genuine(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        owned: &OwnedWorkload,
    ) -> bool {
        let is_genuine = owned.is_signed(key, slice)
            && match self
                .authors
                .accept(slice, key, &owned.home, &owned.proof)
                .await
            {
                Some(is_known) => is_known,
                None => return false,
            };
        let leader = &slice.federation.leader;
        if !is_genuine && self.doubted.lock().insert(leader.clone()) {
            tracing::warn!(workload = %key, %leader, "ignoring a workload from the leader: it is not signed by its owner, or requires a newer operator");
        }
        is_genuine
    }

    /// Whether most voters have `owned` as the workload's current version.
    pub(super) async fn is_current(&self, round: &Round<'_>, owned: &OwnedWorkload) -> bool {
        self.uplink
            .certify(Statement::Current {
                workload: round.key.clone(),
                signature: owned.proof.signature,
            })
            .await
            .is_ok()
    }
}

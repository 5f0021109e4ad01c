//! Keeps a leader from overwriting or deleting a `FederatedWorkload` without its owner's signature.

use hanse_core::{
    id::Generation,
    slice::{OwnedWorkload, Slice},
    statement::Statement,
};

use super::{Observer, edit::Decision, round::Round};
use crate::uplink::Uncertified;

const NOT_IN_LEDGER: &str = "the leader says that this workload is gone, and most voters know of no deletion by its owner, so the object stays: delete it, or remove its annotation 'hanse.dev/synced' to create the workload again";

impl Observer<'_> {
    /// Whether `decision` rests on more than the leader's word. `synced` is the generation that the object has.
    pub(super) async fn is_proven(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        decision: &Decision,
        synced: Option<Generation>,
    ) -> bool {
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
        let is_newer = || round.object.is_none() || synced.is_some_and(|it| owned.succeeds(it));
        self.is_genuine(slice, round.key, owned).await
            && (is_newer() || self.is_current(round, owned).await)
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

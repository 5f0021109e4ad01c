//! The checkpoints of the ledger that most voters have signed, and whether this member's slice
//! matches them.

use std::{collections::VecDeque, sync::Arc};

use hanse_core::{
    certificate::Roster,
    checkpoint::{CheckpointError, Proof, SignedCheckpoint, Told, told},
    id::MemberName,
    mutation::{Mutation, is_on},
    slice::Slice,
};
use tokio::sync::watch;
use tracing::{error, info, warn};

use crate::identity::Membership;

/// The last slices of a stream that are kept. They share what did not change. Of a checkpoint that
/// is older than all of them this member cannot say what it was told, and waits for the next one.
const RECENT: usize = 64;

/// The facts about the ledger that this member knows without trusting the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assurance {
    /// The newest checkpoint that most voters signed, and that contradicts none before. All its
    /// signatures hold.
    pub signed: Option<Arc<SignedCheckpoint>>,
    /// Whether this member was told what most voters decided, by the last checkpoint that could
    /// show it.
    pub told: Told,
    /// The entry of that checkpoint.
    pub compared: u64,
    /// Why the last checkpoint was refused; `None` if it was not.
    pub refused: Option<CheckpointError>,
}

impl Assurance {
    /// The newest checkpoint, if it is of the ledger that `own` follows.
    pub(super) fn believed(&self, own: &Membership) -> Option<Arc<SignedCheckpoint>> {
        let ledger = (own.federation, own.succession.map_or(0, |it| it.index));
        self.signed
            .clone()
            .filter(|it| (it.checkpoint.federation, it.checkpoint.since) == ledger)
    }

    /// The same, or the checkpoint of the invitation until there is another.
    pub(super) fn believed_or_anchor(&self, own: &Membership) -> Option<Arc<SignedCheckpoint>> {
        self.believed(own).or_else(|| self.root(own))
    }

    /// The checkpoint from whose voters handovers must lead to all later voters.
    pub(super) fn root(&self, own: &Membership) -> Option<Arc<SignedCheckpoint>> {
        let since = own.owners.strict_since()?;
        let believed = self.believed(own).filter(|it| it.checkpoint.index >= since);
        believed.or_else(|| own.owners.anchor.clone().map(Arc::from))
    }

    pub(super) fn roster(&self, own: &Membership) -> Option<Roster> {
        Some(self.root(own)?.roster())
    }

    /// Whether the leader tells something else than most voters signed.
    #[must_use]
    pub fn is_contradicted(&self) -> bool {
        self.refused.is_some() || !matches!(self.told, Told::AsDecided | Told::Unknown)
    }
}

/// Checks the proofs of the open stream.
pub(super) struct Proofs {
    assurance: watch::Sender<Assurance>,
    /// The last slices of the open stream, the oldest first.
    slices: VecDeque<Arc<Slice>>,
    /// A proof that waits until the slice has reached its entry.
    waiting: Option<Proof>,
}

impl Proofs {
    /// `kept` is what an earlier process of this member believed last.
    pub(super) fn new(assurance: watch::Sender<Assurance>, kept: Option<SignedCheckpoint>) -> Self {
        assurance.send_modify(|it| it.signed = kept.map(Arc::new));
        Self {
            assurance,
            slices: VecDeque::new(),
            waiting: None,
        }
    }

    pub(super) fn roster(&self, own: &Membership) -> Option<Roster> {
        self.assurance.borrow().roster(own)
    }

    pub(super) fn begin_stream(&mut self) {
        self.slices.clear();
        self.waiting = None;
    }

    /// Takes over a proof. An error if the leader's ledger is not the one that this member has
    /// followed.
    pub(super) fn take(&mut self, own: &Membership, proof: Proof) -> Result<(), CheckpointError> {
        let next = &proof.signed;
        let kept = self.assurance.borrow().signed.clone();
        let kept = kept.as_deref();
        let last = kept.map(|it| it.checkpoint.place());
        let since = own.succession.map_or(0, |it| it.index);
        let is_ours =
            (next.checkpoint.federation, next.checkpoint.since) == (own.federation, since);
        // An older one shows nothing new: another leader had collected it before this member heard
        // a newer one.
        let anchored = own.owners.anchor.as_ref().map(|it| it.checkpoint.place());
        if !is_ours || Some(next.checkpoint.place()) < last.max(anchored) {
            return Ok(());
        }
        let roster = self.roster(own).filter(|_| !is_on(Mutation::CheckVoters));
        if let Err(why) = next
            .check(kept)
            .and_then(|()| roster.map_or(Ok(()), |it| proof.check_voters(&it)))
        {
            let refused = Some(why.clone());
            self.assurance.send_if_modified(|it| {
                let is_new = it.refused != refused;
                if is_new {
                    error!(%why, "refused the history of this leader");
                    it.refused = refused;
                }
                is_new
            });
            return Err(why);
        }
        if last < Some(next.checkpoint.place()) {
            if kept.is_some_and(|kept| !next.follows(kept)) {
                info!("a majority of the voters changed since this member last saw them");
            }
            let mut signed = next.clone();
            // So that whoever shows it need not verify it again.
            signed.keep_valid();
            let signed = Some(Arc::new(signed));
            self.assurance.send_modify(|it| it.signed = signed);
        }
        self.assurance
            .send_if_modified(|it| it.refused.take().is_some());
        self.waiting = Some(proof);
        self.compare(&own.name);
        Ok(())
    }

    /// Takes over the next slice of the open stream.
    pub(super) fn take_slice(&mut self, member: &MemberName, slice: Arc<Slice>) {
        if self.slices.len() == RECENT {
            self.slices.pop_front();
        }
        self.slices.push_back(slice);
        self.compare(member);
    }

    /// Compares what this member was told with the proof that waits, if the slice at its entry is
    /// there.
    fn compare(&mut self, member: &MemberName) {
        let Some(proof) = &self.waiting else {
            return;
        };
        let checkpoint = &proof.signed.checkpoint;
        let newest = self.slices.back().map(|it| it.federation.index);
        if newest < Some(checkpoint.index) {
            return;
        }
        let told = told(
            checkpoint,
            &proof.path,
            member,
            self.slices.make_contiguous(),
        );
        let compared = checkpoint.index;
        self.waiting = None;
        if told == Told::Unknown {
            return;
        }
        self.assurance.send_if_modified(|it| {
            let is_new = (it.told, it.compared) != (told, compared);
            if it.told != told && told != Told::AsDecided {
                warn!(
                    entry = compared,
                    ?told,
                    "this leader contradicts the majority of voters"
                );
            }
            (it.told, it.compared) = (told, compared);
            is_new
        });
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        checkpoint::Checkpoint,
        id::{Digest, FederationId, PrivateKey},
    };

    use super::*;

    /// The checkpoint that the only voter has signed after the entry `index`, with a chain head
    /// that begins with `head`.
    fn proof(since: u64, index: u64, head: u8) -> Proof {
        let key = PrivateKey::from_seed(&[1; 32]);
        let checkpoint = Checkpoint {
            federation: FederationId([7; 16]),
            since,
            index,
            time_ms: 0,
            head: Digest([head; 32]),
            voters: [key.public()].into(),
            members: Digest([0; 32]),
            assignments: Digest([0; 32]),
        };
        Proof {
            ancestry: hanse_core::checkpoint::Ancestry::default(),
            signed: checkpoint.sign(&key),
            path: serde_json::from_str("[]").unwrap(),
        }
    }

    #[test]
    fn a_leader_with_another_history_is_refused_until_a_later_checkpoint_is_right() {
        let (sender, seen) = watch::channel(Assurance::default());
        let mut proofs = Proofs::new(sender, Some(proof(0, 20, 1).signed));
        let mut take = |proof| {
            let is_taken = proofs.take(&Membership::example(), proof).is_ok();
            let seen = seen.borrow();
            let kept = seen.signed.as_ref().map_or(0, |it| it.checkpoint.index);
            (is_taken, kept, seen.is_contradicted())
        };
        assert_eq!(take(proof(0, 20, 1)), (true, 20, false));
        assert_eq!(take(proof(0, 20, 2)), (false, 20, true));
        // An older checkpoint proves nothing, and neither does a checkpoint of another ledger.
        assert_eq!(take(proof(0, 19, 1)), (true, 20, true));
        assert_eq!(take(proof(30, 31, 1)), (true, 20, true));
        assert_eq!(take(proof(0, 21, 3)), (true, 21, false));
    }
}

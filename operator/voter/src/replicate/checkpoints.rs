//! Signs checkpoints of this replica, and keeps the newest checkpoint that a majority of the voters
//! has signed.

use std::sync::Arc;

use hanse_core::{
    checkpoint::{Ancestry, Assignments, Checkpoint, Proof, SignedCheckpoint, Tree},
    id::{MemberName, Signature},
};
use hanse_operator_member::{environment::blocking, identity::OwnMember};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::machine::SharedState;

/// A checkpoint that most voters signed, with the hash tree of the assignments that it covers.
#[derive(Debug)]
pub struct Proven {
    signed: SignedCheckpoint,
    tree: Tree,
    ancestry: Ancestry,
}

impl Proven {
    /// Returns the proof with which `member` checks its slice against this checkpoint.
    #[must_use]
    pub fn proof(&self, member: &MemberName) -> Option<Proof> {
        let path = self.tree.path(member)?;
        let signed = self.signed.clone();
        Some(Proof {
            signed,
            path,
            ancestry: self.ancestry.clone(),
        })
    }

    /// The checkpoint with its signatures.
    #[must_use]
    pub fn signed(&self) -> &SignedCheckpoint {
        &self.signed
    }
}

/// The checkpoints of one replica.
#[derive(Clone)]
pub(super) struct Checkpoints {
    member: Arc<dyn OwnMember>,
    assignments: Arc<Mutex<Assignments>>,
    newest: Arc<watch::Sender<Option<Arc<Proven>>>>,
}

impl Checkpoints {
    pub(super) fn new(member: Arc<dyn OwnMember>) -> Self {
        Self {
            member,
            assignments: Arc::default(),
            newest: Arc::new(watch::Sender::new(None)),
        }
    }

    /// Returns this replica's checkpoint after the entry at `index`, signed only by this voter, or
    /// `None` if the state after that entry is no longer in memory.
    pub(super) fn at(&self, state: &SharedState, index: u64) -> Option<(SignedCheckpoint, Tree)> {
        let state = state.after(index)?;
        let tree = blocking(|| self.assignments.lock().of(&state));
        let checkpoint = Checkpoint::of(&state, &tree)?;
        let ring = self.member.ring();
        Some((
            checkpoint.sign(ring.known(|key| state.member_of(key).is_some())),
            tree,
        ))
    }

    /// Returns this voter's signature of the checkpoint after the entry at `index`.
    pub(super) fn signature(&self, state: &SharedState, index: u64) -> Option<Signature> {
        let (signed, _) = self.at(state, index)?;
        signed.signatures.into_values().next()
    }

    /// Publishes a checkpoint if most voters signed it and it is newer than the last one.
    pub(super) fn publish(&self, signed: SignedCheckpoint, tree: Tree, ancestry: Ancestry) {
        if signed.check(None).is_err() {
            return;
        }
        self.newest.send_if_modified(|newest| {
            let last = newest.as_ref().map(|it| it.signed.checkpoint.place());
            let is_newer = last < Some(signed.checkpoint.place());
            if is_newer {
                *newest = Some(Arc::new(Proven {
                    signed,
                    tree,
                    ancestry,
                }));
            }
            is_newer
        });
    }

    /// Watches the newest checkpoint that this voter knows to be signed by a majority.
    pub(super) fn newest(&self) -> watch::Receiver<Option<Arc<Proven>>> {
        self.newest.subscribe()
    }
}

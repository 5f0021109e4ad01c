//! The state with which this voter proves its own election and judges the proofs of others.

use std::sync::Arc;

use hanse_core::{
    certificate::{Attestation, Handover, MAX_SIGNATURES},
    command::{Command, Lane},
    id::{FederationId, NodeId},
    state::State,
    statement::Mandate,
};
use hanse_operator_member::identity::OwnMember;
use openraft::EntryPayload;
use parking_lot::Mutex;

use super::{
    acknowledged::Receipts,
    challenges::Challenges,
    log_store::{LogStore, READ_BYTES},
    shunned::Shunned,
};

/// The state that a voter's outgoing and incoming calls share.
pub(super) struct Notary {
    pub(super) member: Arc<dyn OwnMember>,
    pub(super) shunned: Shunned,
    pub(super) challenges: Challenges,
    pub(super) receipts: Receipts,
    federation: FederationId,
    node: NodeId,
    log: Option<LogStore>,
    /// The votes for this voter in the newest term in which it was a candidate.
    mandate: Mutex<Option<Mandate>>,
}

impl Notary {
    pub(super) fn new(
        federation: FederationId,
        node: NodeId,
        member: Arc<dyn OwnMember>,
        log: Option<LogStore>,
    ) -> Self {
        Self {
            receipts: Receipts::new(&member.ring().keys()[0], node),
            member,
            shunned: Shunned::default(),
            challenges: Challenges::default(),
            federation,
            node,
            log,
            mandate: Mutex::default(),
        }
    }

    /// Whether this voter currently rejects the messages of `node` and sends it none.
    pub(super) fn ignores(&self, state: &State, node: NodeId) -> bool {
        self.shunned.has(state, node) || self.challenges.challenger() == Some(node)
    }

    pub(super) fn sign(&self, message: &[u8]) -> Attestation {
        Attestation::sign(&self.member.ring(), message)
    }

    /// Returns this voter's mandate for `term`: the signed votes that it has collected so far,
    /// without handovers.
    pub(super) fn votes(&self, term: u64) -> Mandate {
        let mut newest = self.mandate.lock();
        if let Some(mandate) = newest.as_ref().filter(|it| it.term == term) {
            return mandate.clone();
        }
        let mut mandate = Mandate::new(term, self.node, self.member.ring().newest().public());
        let own = self.sign(&mandate.message(&self.federation));
        mandate.certificate.signatures.push(own);
        if newest.as_ref().is_none_or(|it| it.term < term) {
            *newest = Some(mandate.clone());
        }
        mandate
    }

    /// Adds a verified vote of `term`.
    pub(super) fn add_vote(&self, term: u64, vote: Attestation) {
        if let Some(mandate) = self.mandate.lock().as_mut().filter(|it| it.term == term) {
            let votes = &mut mandate.certificate.signatures;
            votes.retain(|it| it.key != vote.key);
            votes.insert(0, vote);
            votes.truncate(MAX_SIGNATURES);
        }
    }

    /// Returns the handovers in `state` and in the log entries after it. A new leader may have to
    /// present a handover before that handover can be committed.
    pub(super) fn handovers(&self, state: &State) -> Vec<Handover> {
        let mut handovers: Vec<_> = state.trust.handovers.iter().cloned().collect();
        for entry in self
            .log
            .iter()
            .flat_map(|log| log.entries(state.index + 1.., READ_BYTES))
            .flatten()
        {
            if let EntryPayload::Normal(write) = entry.payload
                && write.command.lane == Lane::Leader
                && let Ok(Command::HandOver { handover }) = write.command.read()
            {
                handovers.push(handover);
            }
        }
        handovers
    }
}

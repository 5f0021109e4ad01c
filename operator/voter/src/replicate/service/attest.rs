//! Signs a fact for this voter's leader, if this voter's replica confirms the fact.

use hanse_core::{certificate::Attestation, command::tick_message, quorum};
use hanse_operator_member::{environment::blocking, peer::proto::raft::AttestRequest};
use tonic::Status;

use super::RaftService;
use crate::replicate::{
    facts::{Fact, snapshot_message},
    fingerprints::ANSWERS_WITHIN,
};

/// The maximum difference between a time that this voter signs and its own clock. Clocks with NTP
/// differ by far less.
const MAX_SKEW_MS: u64 = 60_000;

impl RaftService {
    pub(super) async fn sign_fact(&self, request: &AttestRequest) -> Result<Attestation, Status> {
        let fact = serde_json::from_slice(&request.fact)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let waiting = self.raft.wait(Some(ANSWERS_WITHIN));
        waiting
            .applied_index_at_least(Some(request.index), "the entry of a fact")
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let at_index = self.state.version(request.index);
        let vote = self.own_vote().await?;
        if !vote.committed || vote.leader_id.node_id != request.from {
            return Err(Status::unavailable("this voter follows another leader"));
        }
        let (newest, federation) = (self.state.newest(), &self.federation);
        let is_now = |time_ms: u64| time_ms.abs_diff(self.clock.now_ms()) <= MAX_SKEW_MS;
        let message = match fact {
            Fact::Mandate(mandate) => (mandate.term == vote.leader_id.term
                && mandate.node.0 == request.from)
                .then(|| mandate.message(federation)),
            Fact::Handover(handover) => (handover.after == newest.configured_at()
                && quorum::consents(&newest.state, &handover.voters))
            .then(|| handover.message(federation)),
            Fact::Snapshot => {
                blocking(|| Some(snapshot_message(federation, &at_index?.snapshot()?)))
            }
            Fact::Statement(statement, nonce) => (statement.time_ms().is_none_or(is_now)
                && statement.holds(&newest.state))
            .then(|| statement.message(federation, &nonce)),
            Fact::Time(time_ms) => is_now(time_ms).then(|| tick_message(federation, time_ms)),
        };
        let message =
            message.ok_or_else(|| Status::aborted("this voter's replica does not agree"))?;
        Ok(self.notary.sign(&message))
    }
}

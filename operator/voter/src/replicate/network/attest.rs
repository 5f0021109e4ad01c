//! Collects the signatures of other voters.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    certificate::{Attestation, Certificate, Voters},
    id::{PrivateKey, PublicKey},
    state::State,
};
use hanse_operator_member::{environment::blocking, peer::proto::raft::AttestRequest};
use tokio::{task::JoinSet, time::timeout};
use tracing::debug;

use super::{Line, Network};
use crate::replicate::{
    engine::{Snapshot, VoterNode},
    facts::{Fact, snapshot_message},
    fingerprints::ANSWERS_WITHIN,
    wire::json,
};

/// How long a voter may take to serialize and hash its state.
const SNAPSHOT_WITHIN: Duration = Duration::from_secs(20);

/// A set of pending requests for signatures. Dropping the set cancels the requests.
pub(in crate::replicate) struct SignatureRequests {
    network: Network,
    calls: JoinSet<Option<(PublicKey, Attestation)>>,
}

impl Network {
    /// Asks `voters` to sign `fact` once they have applied the entry at `index`.
    pub(in crate::replicate) fn canvass(
        &self,
        voters: &Voters,
        index: u64,
        fact: &Fact,
    ) -> SignatureRequests {
        let mut calls = JoinSet::new();
        for (node, key) in voters
            .clone()
            .into_iter()
            .filter(|(node, _)| *node != self.from)
        {
            let (line, fact) = (self.line(node, VoterNode::new("", key)), fact.clone());
            calls.spawn(async move { Some((key, line.attest(index, &fact).await?)) });
        }
        SignatureRequests {
            network: self.clone(),
            calls,
        }
    }

    /// Returns the newest state as a snapshot, with the signatures of a majority. The voters keep
    /// only their most recent states, so they could not sign the stored snapshot.
    pub(super) async fn certified_snapshot(&self) -> Option<(Snapshot, Certificate)> {
        let version = self.state.newest();
        let state = &version.state;
        let canvass = self.canvass(&state.voter_keys(), state.index, &Fact::Snapshot);
        let snapshot = blocking(|| version.snapshot())?;
        let message = blocking(|| snapshot_message(&self.federation, &snapshot));
        Some((snapshot, canvass.of_majority(state, &message).await?))
    }
}

/// Whether `signers` are most voters of `state`.
pub(in crate::replicate) fn are_most_voters(signers: &BTreeSet<PublicKey>, state: &State) -> bool {
    state
        .voter_keys()
        .values()
        .filter(|key| signers.contains(key))
        .count()
        * 2
        > state.voters.len()
}

impl SignatureRequests {
    /// Returns this voter's signature of `message` and the valid signatures of other voters, as
    /// soon as `are_enough` accepts the signers.
    pub(in crate::replicate) async fn until(
        mut self,
        message: &[u8],
        are_enough: impl Fn(&BTreeSet<PublicKey>) -> bool,
    ) -> Option<Vec<Attestation>> {
        let ring = self.network.notary.member.ring();
        let mut signers: BTreeSet<_> = ring.keys().iter().map(PrivateKey::public).collect();
        let mut signatures = vec![Attestation::sign(&ring, message)];
        while !are_enough(&signers) {
            if let Ok(Some((key, signature))) = self.calls.join_next().await?
                && signature.signers(message).contains(&key)
            {
                signers.insert(key);
                signatures.push(signature);
            }
        }
        // HTTP/2 servers close a connection on which many calls are cancelled. Each call has its
        // timeout.
        self.calls.detach_all();
        Some(signatures)
    }

    /// The certificate of `message` by most voters of `state`.
    pub(in crate::replicate) async fn of_majority(
        self,
        state: &State,
        message: &[u8],
    ) -> Option<Certificate> {
        let signatures = self
            .until(message, |signers| are_most_voters(signers, state))
            .await?;
        Some(Certificate {
            signatures,
            handovers: state.trust.handovers.iter().cloned().collect(),
        })
    }
}

impl Line {
    async fn attest(mut self, index: u64, fact: &Fact) -> Option<Attestation> {
        let within = if matches!(fact, Fact::Snapshot) {
            SNAPSHOT_WITHIN
        } else {
            ANSWERS_WITHIN
        };
        let request = AttestRequest {
            target: Some(self.target()),
            from: self.network.from.0,
            index,
            fact: json(fact),
        };
        let mut client = self.client().ok()?;
        let answer = timeout(within, client.attest(request)).await.ok()?;
        let answer = answer
            .inspect_err(
                |status| debug!(node = %self.to, why = status.message(), "a voter did not sign"),
            )
            .ok()?;
        serde_json::from_slice(&answer.into_inner().attestation).ok()
    }
}

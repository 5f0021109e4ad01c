//! Certificates: the signatures of a majority of the voters, checked against the voters that the
//! verifier already trusts.
//!
//! Voters change. Before each change, a majority of the old voters signs a [`Handover`] to the new
//! voters. The ledger keeps the last handovers, and a [`Certificate`] carries them, so a verifier
//! that was away can follow them from its own [`Roster`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    id::{FederationId, NodeId, PublicKey, Signature},
    keyring::{Keyring, Link, MAX_LINKS, lineage},
};

/// The most voters: with more, a commit waits longer and survives nothing that 7 on different
/// owners would not.
pub const MAX_VOTERS: usize = 7;

/// The most handovers that the ledger keeps and that a verifier follows.
pub const MAX_HANDOVERS: usize = 32;

/// The most signatures of one statement: of the voters before and after a change.
pub const MAX_SIGNATURES: usize = 2 * MAX_VOTERS;

/// The keys of voters, by seat.
pub type Voters = BTreeMap<NodeId, PublicKey>;

/// The signature of one voter. It also counts for the voter's former keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attestation {
    /// The key that signed.
    pub key: PublicKey,
    /// The signature.
    pub signature: Signature,
    /// The rotations that led to `key`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
}

impl Attestation {
    /// Signs `message` with the newest key of `ring`.
    #[must_use]
    pub fn sign(ring: &Keyring, message: &[u8]) -> Self {
        Self {
            key: ring.newest().public(),
            signature: ring.newest().sign(message),
            links: ring.links().to_vec(),
        }
    }

    /// The keys for which this signs `message`; none if the signature is invalid.
    #[must_use]
    pub fn signers(&self, message: &[u8]) -> Vec<PublicKey> {
        if self.links.len() <= MAX_LINKS && self.key.verifies(message, &self.signature) {
            lineage(self.key, &self.links)
        } else {
            Vec::new()
        }
    }
}

/// The keys for which `signatures` sign `message`.
#[must_use]
pub fn signers(signatures: &[Attestation], message: &[u8]) -> BTreeSet<PublicKey> {
    signatures
        .iter()
        .take(MAX_SIGNATURES)
        .flat_map(|it| it.signers(message))
        .collect()
}

/// Whether `signers` are more than half of `voters`.
#[must_use]
pub fn is_majority(signers: &BTreeSet<PublicKey>, voters: &Voters) -> bool {
    voters.values().filter(|key| signers.contains(key)).count() * 2 > voters.len()
}

/// The consent of the old voters to their successors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The log index of the configuration that it replaces.
    pub after: u64,
    /// The new voters.
    pub voters: Voters,
    /// Of most old voters, and of each newcomer: that shows it is alive.
    pub signatures: Vec<Attestation>,
}

impl Handover {
    /// The bytes that voters sign.
    #[must_use]
    pub fn message(&self, federation: &FederationId) -> Vec<u8> {
        let mut message = [
            &b"hanse/handover/v1\0"[..],
            &federation.0,
            &self.after.to_be_bytes(),
        ]
        .concat();
        for (node, key) in &self.voters {
            message.extend(node.0.to_be_bytes());
            message.extend(key.0);
        }
        message
    }

    /// Whether `signers` suffice to replace `old`.
    #[must_use]
    pub fn is_carried_by(&self, signers: &BTreeSet<PublicKey>, old: &Voters) -> bool {
        let is_present = |(node, key)| signers.contains(key) || old.contains_key(node);
        is_majority(signers, old) && self.voters.iter().all(is_present)
    }
}

/// Signatures of one statement, with the handovers that lead to their signers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The signatures.
    pub signatures: Vec<Attestation>,
    /// The oldest first.
    pub handovers: Vec<Handover>,
}

/// The voters that a verifier believes. During a change there are several sets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Roster {
    federation: FederationId,
    /// The log index of a replica's committed configuration. `None` for a member, which knows keys
    /// and no seats.
    configured: Option<u64>,
    sets: Vec<Voters>,
}

impl Roster {
    /// The roster of a replica whose committed configuration is the entry at `index`.
    #[must_use]
    pub fn of_replica(federation: FederationId, index: u64, sets: Vec<Voters>) -> Self {
        Self {
            federation,
            configured: Some(index),
            sets,
        }
    }

    /// The roster of a member that believes a checkpoint with these voters.
    #[must_use]
    pub fn of_keys(federation: FederationId, keys: &BTreeSet<PublicKey>) -> Self {
        Self {
            federation,
            configured: None,
            sets: vec![(0..).map(NodeId).zip(keys.iter().copied()).collect()],
        }
    }

    /// This roster with the successors that `handovers` prove.
    #[must_use]
    pub fn follow(mut self, handovers: &[Handover]) -> Self {
        for handover in handovers
            .iter()
            .take(2 * MAX_HANDOVERS)
            .filter(|it| Some(it.after) >= self.configured)
        {
            let signers = signers(&handover.signatures, &handover.message(&self.federation));
            let is_carried = |old: &Voters| match self.configured {
                Some(_) => handover.is_carried_by(&signers, old),
                None => is_majority(&signers, old),
            };
            if self.sets.iter().any(is_carried) {
                self.sets.push(handover.voters.clone());
            }
        }
        self
    }

    /// Whether most believed voters, or most of their successors, signed `message`.
    #[must_use]
    pub fn certifies(&self, certificate: &Certificate, message: &[u8]) -> bool {
        let signers = signers(&certificate.signatures, message);
        let suffices = |roster: &Self| roster.sets.iter().any(|set| is_majority(&signers, set));
        suffices(self) || suffices(&self.clone().follow(&certificate.handovers))
    }

    /// Whether `node` votes in a believed set.
    #[must_use]
    pub fn has_voter(&self, node: NodeId) -> bool {
        self.sets.iter().any(|set| set.contains_key(&node))
    }

    /// Whether exactly these seats are a believed set.
    #[must_use]
    pub fn has_set(&self, nodes: &BTreeSet<NodeId>) -> bool {
        self.sets.iter().any(|set| set.keys().eq(nodes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::PrivateKey;

    const FEDERATION: FederationId = FederationId([7; 16]);

    fn ring(seed: u8) -> Keyring {
        Keyring::new(PrivateKey::from_seed(&[seed; 32]))
    }

    fn voters(seeds: &[u8]) -> Voters {
        seeds
            .iter()
            .map(|it| (NodeId((*it).into()), ring(*it).newest().public()))
            .collect()
    }

    fn signed(seeds: &[u8], message: &[u8]) -> Vec<Attestation> {
        seeds
            .iter()
            .map(|it| Attestation::sign(&ring(*it), message))
            .collect()
    }

    fn handover(after: u64, to: &[u8], by: &[u8]) -> Handover {
        let mut handover = Handover {
            after,
            voters: voters(to),
            signatures: Vec::new(),
        };
        handover.signatures = signed(by, &handover.message(&FEDERATION));
        handover
    }

    fn is_believed(signatures: Vec<Attestation>, handovers: Vec<Handover>) -> bool {
        Roster::of_replica(FEDERATION, 10, vec![voters(&[1, 2, 3])]).certifies(
            &Certificate {
                signatures,
                handovers,
            },
            b"fact",
        )
    }

    #[test]
    fn a_majority_of_distinct_believed_voters_certifies() {
        assert!(is_believed(signed(&[1, 3], b"fact"), vec![]));
        assert!(!is_believed(signed(&[1, 1, 4, 5], b"fact"), vec![]));
        assert!(!is_believed(signed(&[1, 3], b"other"), vec![]));
    }

    #[test]
    fn successors_count_only_after_a_recent_handover_with_all_signatures() {
        let believes = |handover| is_believed(signed(&[1, 4], b"fact"), vec![handover]);
        assert!(believes(handover(10, &[1, 2, 4], &[1, 2, 4])));
        assert!(!believes(handover(10, &[1, 2, 4], &[1, 4])));
        assert!(!believes(handover(10, &[1, 2, 4], &[1, 2])));
        assert!(!believes(handover(9, &[1, 2, 4], &[1, 2, 4])));
    }

    #[test]
    fn a_rotated_key_signs_for_its_predecessor() {
        let mut signatures = signed(&[1], b"fact");
        signatures.push(Attestation::sign(
            &ring(2).with(PrivateKey::from_seed(&[9; 32])),
            b"fact",
        ));
        assert!(is_believed(signatures, vec![]));
    }
}

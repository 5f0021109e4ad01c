//! Checkpoints that a majority of the voters signs, so that no leader can tell members different
//! things.
//!
//! A member receives its slice from one voter, the leader. The leader cannot forge signatures, but
//! it could withhold a removal, invent a placement, or show some members another history. So each
//! voter periodically signs a [`Checkpoint`] of its own replica: the chain head after an entry, the
//! members, and each member's assignment. With a majority of signatures it is a
//! [`SignedCheckpoint`]. The leader forwards it with a [`Path`], by which a member finds its own
//! assignment in it.
//!
//! ```text
//!  State ──► Assignments ──► Tree ──► Checkpoint ──► signatures ──► SignedCheckpoint + Path ──► Told
//!           (a digest of each member's)                              Slice at that entry ───────┘
//! ```
//!
//! A colluding majority can still sign anything, but cannot deny it: any member that kept a
//! checkpoint can show two checkpoints that contradict each other.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    certificate::{Attestation, Certificate, Handover, Roster},
    id::{Digest, FederationId, PrivateKey, PublicKey, Signature},
    keyring::Link,
    state::State,
};

mod assignments;
mod told;

pub use assignments::{Assignments, Path, Tree};
pub use told::{Told, told};

/// The ledger after one entry, in so few bytes that everybody can keep it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Checkpoint {
    /// Which federation.
    pub federation: FederationId,
    /// The first entry of the ledger since it last went on without a majority of its voters; 0 if
    /// it never did.
    pub since: u64,
    /// The index of the entry.
    pub index: u64,
    /// The ledger's time then, in milliseconds since 1970.
    pub time_ms: u64,
    /// The chain's head after it.
    pub head: Digest,
    /// The voters after that entry.
    pub voters: BTreeSet<PublicKey>,
    /// Of the names, owners and keys of all members.
    pub members: Digest,
    /// The root of the [`Tree`] of all members' placements and removals.
    pub assignments: Digest,
}

impl Checkpoint {
    /// The checkpoint of `state`, whose assignments are `tree`. `None` while nothing was founded.
    #[must_use]
    pub fn of(state: &State, tree: &Tree) -> Option<Self> {
        let voters = state.voters.iter();
        let voters = voters.filter_map(|node| Some(state.member_at(*node)?.1.key));
        let members = state.members.iter().map(|(name, row)| {
            let is_revoked = row.lease.is_revoked();
            (name, &row.owner, &row.key, is_revoked)
        });
        Some(Self {
            federation: state.federation?,
            since: state.succession.map_or(0, |it| it.index),
            index: state.index,
            time_ms: state.time_ms,
            head: state.head,
            voters: voters.collect(),
            members: assignments::members(members),
            assignments: tree.root(),
        })
    }

    /// Where in which ledger it is. Of two, the later one is greater.
    #[must_use]
    pub fn place(&self) -> (u64, u64) {
        (self.since, self.index)
    }

    /// The bytes that voters sign: each field as so many bytes, numbers with the highest first.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        let mut message = b"hanse/checkpoint/v1".to_vec();
        message.extend(self.federation.0);
        for number in [self.since, self.index, self.time_ms] {
            message.extend(number.to_be_bytes());
        }
        for digest in [&self.head, &self.members, &self.assignments] {
            message.extend(digest.0);
        }
        for voter in &self.voters {
            message.extend(voter.0);
        }
        message
    }

    /// This with the signature of `key`.
    #[must_use]
    pub fn sign(self, key: &PrivateKey) -> SignedCheckpoint {
        let signature = key.sign(&self.message());
        SignedCheckpoint {
            checkpoint: self,
            signatures: [(key.public(), signature)].into(),
        }
    }
}

/// A checkpoint with the signatures of voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignedCheckpoint {
    /// The signed checkpoint.
    pub checkpoint: Checkpoint,
    /// The signatures, by key.
    pub signatures: BTreeMap<PublicKey, Signature>,
}

/// Why a checkpoint is not believed.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    #[error(
        "the ledger up to entry {index} is signed neither by most voters that this member believes nor by their successors"
    )]
    UnknownVoters { index: u64 },
    #[error(
        "{signed} of {voters} voters signed the ledger up to entry {index}, which is no majority"
    )]
    NoMajority {
        index: u64,
        signed: usize,
        voters: usize,
    },
    #[error(
        "most voters signed two histories: after entry {index} the head of the chain is {} by one and {} by the other; both were signed by {}",
        beginning(kept),
        beginning(offered),
        short(both)
    )]
    Rewritten {
        index: u64,
        kept: Digest,
        offered: Digest,
        both: BTreeSet<PublicKey>,
    },
}

/// Enough of a digest to find it in a status.
fn beginning(digest: &Digest) -> String {
    hex::encode(&digest.0[..8])
}

fn short(keys: &BTreeSet<PublicKey>) -> String {
    if keys.is_empty() {
        return "nobody".to_owned();
    }
    let keys = keys.iter().map(PublicKey::short);
    keys.collect::<Vec<_>>().join(", ")
}

impl SignedCheckpoint {
    /// Adds another voter's signature. `false` if it is invalid, or if `key` does not vote.
    pub fn add(&mut self, key: PublicKey, signature: Signature) -> bool {
        let holds = self.checkpoint.voters.contains(&key)
            && key.verifies(&self.checkpoint.message(), &signature);
        if holds {
            self.signatures.insert(key, signature);
        }
        holds
    }

    /// The voters whose signatures hold.
    #[must_use]
    pub fn signers(&self) -> BTreeSet<PublicKey> {
        let message = self.checkpoint.message();
        let voters = &self.checkpoint.voters;
        let signed = self.signatures.iter();
        signed
            .filter(|(key, signature)| voters.contains(*key) && key.verifies(&message, signature))
            .map(|(key, _)| *key)
            .collect()
    }

    /// Drops the signatures that do not hold.
    pub fn keep_valid(&mut self) {
        let signers = self.signers();
        self.signatures.retain(|key, _| signers.contains(key));
    }

    /// Checks that most voters signed it, and that it does not contradict `kept`, which the caller
    /// has believed before.
    pub fn check(&self, kept: Option<&Self>) -> Result<(), CheckpointError> {
        let signers = self.signers();
        let now = &self.checkpoint;
        if signers.len() * 2 <= now.voters.len() {
            return Err(CheckpointError::NoMajority {
                index: now.index,
                signed: signers.len(),
                voters: now.voters.len(),
            });
        }
        let other = kept.filter(|kept| {
            kept.checkpoint.place() == now.place() && kept.checkpoint.head != now.head
        });
        other.map_or(Ok(()), |kept| {
            Err(CheckpointError::Rewritten {
                index: now.index,
                kept: kept.checkpoint.head,
                offered: now.head,
                both: kept.signers().intersection(&signers).copied().collect(),
            })
        })
    }

    /// Its voters, as the roster of a member that believes it.
    #[must_use]
    pub fn roster(&self) -> Roster {
        Roster::of_keys(self.checkpoint.federation, &self.checkpoint.voters)
    }

    /// Whether most voters of `kept` signed this checkpoint too.
    #[must_use]
    pub fn follows(&self, kept: &Self) -> bool {
        let before = &kept.checkpoint.voters;
        self.signers().intersection(before).count() * 2 > before.len()
    }
}

/// A checkpoint as the leader sends it to one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Proof {
    /// The checkpoint with a majority of signatures.
    pub signed: SignedCheckpoint,
    /// The way from the member's assignment to the root in it.
    pub path: Path,
    /// The changes of voters and keys that lead to its signers.
    #[serde(default)]
    pub ancestry: Ancestry,
}

/// The changes of voters and keys that lead to the voters of a state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestry {
    handovers: Vec<Handover>,
    rotations: BTreeMap<PublicKey, Vec<Link>>,
}

impl Ancestry {
    /// The ancestry of the voters of `state`.
    #[must_use]
    pub fn of(state: &State) -> Self {
        let voters = state
            .voters
            .iter()
            .filter_map(|node| state.member_at(*node));
        Self {
            handovers: state.trust.handovers.iter().cloned().collect(),
            rotations: voters
                .map(|(_, row)| (row.key, row.trust.links.clone()))
                .collect(),
        }
    }
}

impl Proof {
    /// Checks that most voters of `roster`, or most of their successors, signed the checkpoint.
    pub fn check_voters(&self, roster: &Roster) -> Result<(), CheckpointError> {
        let Ancestry {
            handovers,
            rotations,
        } = &self.ancestry;
        let signatures = self
            .signed
            .signatures
            .iter()
            .map(|(key, signature)| Attestation {
                key: *key,
                signature: *signature,
                links: rotations.get(key).cloned().unwrap_or_default(),
            });
        let certificate = Certificate {
            signatures: signatures.collect(),
            handovers: handovers.clone(),
        };
        let checkpoint = &self.signed.checkpoint;
        if roster.certifies(&certificate, &checkpoint.message()) {
            Ok(())
        } else {
            Err(CheckpointError::UnknownVoters {
                index: checkpoint.index,
            })
        }
    }
}

//! Values that commands carry and the state keeps.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    id::{Digest, MemberName, OwnerName, PublicKey, Signature},
    workload::{Audience, Share},
};

/// The ledger that a plan was made on. Its log up to there has all that was known of workloads,
/// members and grants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Basis {
    /// The index of its newest entry.
    pub index: u64,
    /// The head of the chain after it.
    pub head: Digest,
}

/// Extra replicas that cover other members. They go when these members are heard again, and stay
/// when they are lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Surge {
    /// The extra replicas, by object.
    pub share: Share,
    /// The silent members.
    pub covers: BTreeSet<MemberName>,
}

/// The cost of a member's loss, measured by the leader from the member's last heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OutageCost {
    /// Until the member was declared lost, in milliseconds.
    pub lost_ms: u64,
    /// Until the last of the replicas that run elsewhere instead was ready, in milliseconds.
    pub ready_ms: u64,
    /// How many these were.
    pub replicas: u32,
}

/// Names a circle, which need not exist yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CircleRef {
    /// The hash of its private key.
    pub id: Digest,
    /// The owner of its workloads.
    pub owner: OwnerName,
    /// The members that may get its key.
    pub audience: Audience,
}

/// The key of a circle for one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyShare {
    /// The member's key when the share was made.
    pub key: PublicKey,
    /// In Base64.
    pub ciphertext: String,
}

/// The next key of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextKey {
    /// The key.
    pub key: PublicKey,
    /// The old key's signature of the [`rotation_message`](crate::keyring::rotation_message).
    pub by_old: Signature,
    /// The new key's signature of it.
    pub by_new: Signature,
    /// The public key of age that belongs to it.
    pub recipient: String,
}

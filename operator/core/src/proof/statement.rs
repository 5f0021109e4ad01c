//! Facts about the ledger that a member does not take from the leader alone.
//!
//! Before a member deletes data, accepts a new author or hands out a key, it sends a [`Statement`]
//! and a nonce to the leader. Each voter signs both if the statement holds in its own replica,
//! where every command was checked against its owner's signature.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    certificate::Certificate,
    evidence::Evidence,
    gateway::{Export, Gateway, Tenant},
    id::{
        Digest, Epoch, FederationId, Generation, MemberName, NodeId, OwnerName, PublicKey,
        Signature, WorkloadKey,
    },
    rollout::Assignment,
    state::{CircleRef, Removal, State},
    traffic::Claim,
};

/// A fact about the ledger.
#[allow(missing_docs, reason = "each variant's sentence names its fields")]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Statement {
    /// `key` is the current key of a member of `owner` that is not revoked.
    Author { owner: OwnerName, key: PublicKey },
    /// The command with `signature` is the current version of `workload`.
    Current {
        workload: WorkloadKey,
        signature: Signature,
    },
    /// The owner of `workload` deleted it after generation `after`.
    Deleted {
        workload: WorkloadKey,
        after: Generation,
    },
    /// `host` has to remove `workload` on the terms of `removal`.
    Removal {
        workload: WorkloadKey,
        host: MemberName,
        removal: Removal,
    },
    /// The current placement, standby or removal of `workload` in `host` has `epoch`.
    Epoch {
        workload: WorkloadKey,
        host: MemberName,
        epoch: Epoch,
    },
    /// `host` has to run `workload` as `assignment` says.
    Revision {
        workload: WorkloadKey,
        host: MemberName,
        assignment: Assignment,
    },
    /// The [`Readers`](crate::state::Readers) of `circle` have the hash `digest`.
    Readers {
        circle: Box<CircleRef>,
        digest: Digest,
    },
    /// `key` is the key of an allowed member with a placement of `workload`, or with a removal that
    /// is not idle.
    Hosts {
        workload: WorkloadKey,
        key: PublicKey,
    },
    /// The [`Claim`] of `workload` has the hash `digest`.
    Claim {
        workload: WorkloadKey,
        digest: Digest,
    },
    /// The [`Export`] of `workload` has the hash `digest`.
    Export {
        workload: WorkloadKey,
        digest: Digest,
    },
    /// `member` is an allowed host of `tenant`, and has published `gateway`.
    Gateway {
        tenant: Tenant,
        member: MemberName,
        gateway: Gateway,
    },
    /// The [`Evidence`] about `workload` has the hash `digest` at `time_ms`.
    Evidence {
        workload: WorkloadKey,
        digest: Digest,
        time_ms: u64,
    },
    /// All members of `owner` are revoked.
    Expelled { owner: OwnerName },
    /// The voters that can be dialled have these keys and `addresses`.
    Seats {
        addresses: BTreeMap<PublicKey, String>,
    },
}

impl Statement {
    /// The bytes that voters sign.
    #[must_use]
    pub fn message(&self, federation: &FederationId, nonce: &Digest) -> Vec<u8> {
        let body = serde_json::to_vec(self).unwrap_or_default();
        [&b"hanse/statement/v1\0"[..], &federation.0, &nonce.0, &body].concat()
    }

    /// The time that it claims, in milliseconds since 1970. A voter compares it with its own clock.
    #[must_use]
    pub fn time_ms(&self) -> Option<u64> {
        if let Self::Evidence { time_ms, .. } = self {
            return Some(*time_ms);
        }
        None
    }

    /// Whether it is true of `state`.
    #[must_use]
    pub fn holds(&self, state: &State) -> bool {
        match self {
            Self::Author { owner, key } => state.member_of(key).is_some_and(|(_, row)| {
                row.owner == *owner && !row.lease.is_revoked() && !row.is_witness()
            }),
            Self::Current {
                workload,
                signature,
            } => state
                .workloads
                .get(workload)
                .is_some_and(|row| !row.removed && row.proof.signature == *signature),
            Self::Deleted { workload, after } => state.was_deleted(workload, *after),
            Self::Removal {
                workload,
                host,
                removal,
            } => state.removals.get(workload, host) == Some(removal),
            Self::Epoch {
                workload,
                host,
                epoch,
            } => [
                state.placements.get(workload, host).map(|it| it.epoch),
                state.prepared.get(workload, host).copied(),
                state.removals.get(workload, host).map(|it| it.epoch),
            ]
            .contains(&Some(*epoch)),
            Self::Revision {
                workload,
                host,
                assignment,
            } => state.assigned_revision(workload, host) == Some(*assignment),
            Self::Readers { circle, digest } => state
                .readers(circle)
                .is_some_and(|it| it.digest() == *digest),
            Self::Claim { workload, digest } => state.workloads.get(workload).is_some_and(|row| {
                !row.removed && Claim::of(row.newest(), row.born).digest() == *digest
            }),
            Self::Hosts { workload, key } => state.member_of(key).is_some_and(|(name, _)| {
                state.is_allowed_host(workload, name)
                    && state.hosts_of(workload).any(|host| host == name)
                    && state
                        .removals
                        .get(workload, name)
                        .is_none_or(|removal| !removal.idle)
            }),
            Self::Export { workload, digest } => {
                Export::of(state, workload).is_some_and(|it| it.digest() == *digest)
            }
            Self::Gateway {
                tenant,
                member,
                gateway,
            } => {
                let row = state
                    .members
                    .get(member)
                    .filter(|it| !it.lease.is_revoked());
                row.is_some_and(|it| it.gateway.as_ref() == Some(gateway))
                    && tenant.is_hosted_by(member, state)
            }
            Self::Evidence {
                workload, digest, ..
            } => Evidence::of(state, workload).is_some_and(|found| found.digest() == *digest),
            Self::Expelled { owner } => !state.has_members(owner),
            Self::Seats { addresses } => {
                let voters = state
                    .voters
                    .iter()
                    .filter_map(|node| state.member_at(*node));
                let seats =
                    voters.filter_map(|(_, row)| Some((row.key, row.seat.clone()?.address)));
                seats
                    .filter(|(_, address)| !address.is_empty())
                    .collect::<BTreeMap<_, _>>()
                    == *addresses
            }
        }
    }

    /// Whether `asker` may learn whether it holds.
    #[must_use]
    pub fn is_open_to(&self, asker: &MemberName, state: &State) -> bool {
        let is_of = |owner: &OwnerName| {
            state
                .members
                .get(asker)
                .is_some_and(|row| row.owner == *owner)
        };
        match self {
            Self::Deleted { workload, .. } | Self::Evidence { workload, .. } => {
                is_of(&workload.owner)
            }
            Self::Readers { circle, .. } => is_of(&circle.owner),
            Self::Hosts { workload, .. } => state
                .members
                .get(asker)
                .is_some_and(|row| row.zones.0.values().any(|it| it.owner == workload.owner)),
            Self::Export { workload, .. } => Tenant::of(workload).is_hosted_by(asker, state),
            Self::Gateway { tenant, .. } => tenant.is_hosted_by(asker, state),
            Self::Removal { host, .. } | Self::Epoch { host, .. } | Self::Revision { host, .. } => {
                host == asker
            }
            // The asker of `Current` has the signed command already.
            Self::Current { .. }
            | Self::Author { .. }
            | Self::Claim { .. }
            | Self::Expelled { .. }
            | Self::Seats { .. } => true,
        }
    }
}

/// The proof that most voters elected a leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mandate {
    /// The term.
    pub term: u64,
    /// The leader's seat.
    pub node: NodeId,
    /// The key with which the leader authenticates its leases.
    pub key: PublicKey,
    /// The signed votes.
    pub certificate: Certificate,
}

impl Mandate {
    /// A mandate without votes.
    #[must_use]
    pub fn new(term: u64, node: NodeId, key: PublicKey) -> Self {
        Self {
            term,
            node,
            key,
            certificate: Certificate::default(),
        }
    }

    /// The bytes that a voter signs with its vote.
    #[must_use]
    pub fn message(&self, federation: &FederationId) -> Vec<u8> {
        [
            &b"hanse/vote/v1\0"[..],
            &federation.0,
            &self.term.to_be_bytes(),
            &self.node.0.to_be_bytes(),
            &self.key.0,
        ]
        .concat()
    }
}

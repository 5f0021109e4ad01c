//! Type aliases for the consensus engine, and its settings. Only the alias of the engine itself is
//! elsewhere ([`super::machine::Raft`]), because it is generic over the state machine.

use std::{fmt, time::Duration};

use hanse_core::{command::SignedCommand, election::LEADER_LEASE, id::PublicKey, state::Outcome};
use openraft::{Config, SnapshotPolicy};
use serde::{Deserialize, Serialize};

// The paths of earlier releases.
#[doc(hidden)]
pub use super::{machine::Raft, runtime::Runtime};

openraft::declare_raft_types!(
    /// The engine as Hanse uses it.
    pub TypeConfig:
        D = Write,
        R = Option<Outcome>,
        NodeId = u64,
        Node = VoterNode,
        AsyncRuntime = Runtime,
);

/// An entry of the log.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// A position in the log.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// A leader, elected or not: a term and a node.
pub type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
/// A vote.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// Voters and learners.
pub type Membership = openraft::Membership<u64, VoterNode>;
/// Voters and learners, with the log entry that set them.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The metadata of a snapshot: its last log id and its membership.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
/// A snapshot: its metadata and the encoded state.
pub type Snapshot = openraft::alias::SnapshotOf<TypeConfig, bytes::Bytes>;

/// The content of a log entry: a command, and the wall clock of the leader that received it.
///
/// The engine requires serde's traits; nothing on disk or on the network is written with them (see
/// [`super::encoding`] and [`super::wire`]).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// Milliseconds since 1970.
    pub time_ms: u64,
    /// The command, signed by its issuer.
    pub command: SignedCommand,
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SignedCommand {
            issuer, sequence, ..
        } = &self.command;
        write!(f, "command {sequence} of {}", issuer.short())
    }
}

/// The address and the key of a voter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterNode {
    /// `HOST:PORT`; empty for a founder that has not set its address.
    pub address: String,
    /// The member's public key as 64 hexadecimal digits. Text, because the engine requires a
    /// default value.
    pub key: String,
}

impl VoterNode {
    /// A voter with this key.
    #[must_use]
    pub fn new(address: impl Into<String>, key: PublicKey) -> Self {
        Self {
            address: address.into(),
            key: key.to_string(),
        }
    }

    /// The key, if this node was ever given one.
    #[must_use]
    pub fn public_key(&self) -> Option<PublicKey> {
        self.key.parse().ok()
    }
}

/// How long the answer to a heartbeat or to a request for votes may take.
const ANSWERS_WITHIN: Duration = Duration::from_millis(700);

/// A snapshot is taken after this many entries: replaying them takes well under a second.
const SNAPSHOT_EVERY_ENTRIES: u64 = 5_000;

/// A follower this many entries behind gets a snapshot. More than [`SNAPSHOT_EVERY_ENTRIES`], so
/// that the leader has one.
const SNAPSHOT_LAG_ENTRIES: u64 = 10_000;

/// The maximum number of entries in one message. The log store limits their bytes.
const APPEND_ENTRIES: u64 = 128;

/// The timeout for sending a whole snapshot: 500 MB over 150 Mbit/s.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);

/// The engine's settings.
pub(super) fn config() -> Result<Config, openraft::ConfigError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: "hanse".into(),
        // The engine also uses this interval as the timeout for an answer. `elections` triggers
        // heartbeats more often.
        heartbeat_interval: millis(ANSWERS_WITHIN),
        // The engine requires a value between `heartbeat_interval` and `election_timeout_max`. It
        // starts no election itself, and uses this value as the timeout for votes.
        election_timeout_min: millis((ANSWERS_WITHIN + LEADER_LEASE) / 2),
        // For this long after a message from its leader, a voter votes for no other candidate.
        election_timeout_max: millis(LEADER_LEASE),
        install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_EVERY_ENTRIES),
        replication_lag_threshold: SNAPSHOT_LAG_ENTRIES,
        max_payload_entries: APPEND_ENTRIES,
        // A voter that was partitioned asks for a pre-vote first, so that it does not disturb a
        // working leader.
        enable_pre_vote: Some(true),
        // The module `elections` starts the elections.
        enable_elect: false,
        // A leader that restarts has lost its decisions and its followers' leases: it starts a new
        // term.
        enable_leader_restore: Some(false),
        ..Config::default()
    }
    .validate()
}

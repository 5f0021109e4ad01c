//! [`Federation`]: the quorum as seen from this cluster. One object, written by the operator.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{DNS_LABEL, HEX_32_BYTES, MAX_SAFE_INTEGER},
    workload::Fencing,
};

/// Empty: a `Federation` only reports status.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "Federation",
    no_spec,
    status = "FederationStatus",
    shortname = "fed",
    category = "hanse",
    derive = "PartialEq",
    doc = "The federation as seen from this cluster. A singleton named `hanse`, which the operator creates and updates. It \
           has no configurable fields.",
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader", description = "The current leader."),
    printcolumn(name = "Quorum", type_ = "string", json_path = ".status.quorum", description = "State of the quorum."),
    printcolumn(name = "Voters", type_ = "integer", json_path = ".status.voterCount", description = "Number of voting members."),
    printcolumn(name = "Height", type_ = "integer", json_path = ".status.height", description = "Index of the latest ledger entry seen by this member."),
    printcolumn(name = "Role", type_ = "string", json_path = ".status.role", description = "This member's role in the quorum."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Member", type_ = "string", json_path = ".status.member", description = "Name of this member.", priority = "1"),
    printcolumn(name = "Term", type_ = "integer", json_path = ".status.term", description = "The Raft term.", priority = "1"),
    printcolumn(name = "Lease", type_ = "integer", json_path = ".status.leaseMilliseconds", description = "Lease duration in milliseconds.", priority = "1"),
    printcolumn(name = "Election", type_ = "integer", json_path = ".status.electionTimeoutMilliseconds", description = "Election timeout in milliseconds.", priority = "1"),
    printcolumn(name = "Head", type_ = "string", json_path = ".status.head", description = "Hash of the newest entry.", priority = "1"),
    validation = Rule::new("self.metadata.name == 'hanse'").message("the name must be 'hanse': a cluster has one federation")
)]
#[serde(rename_all = "camelCase")]
pub struct FederationSpec {}

/// The quorum as seen from this cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederationStatus {
    /// The `metadata.generation` that this status was based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// Unique ID of the federation, generated when it was founded. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[0-9a-z-]+$"))]
    pub id: Option<String>,
    /// The name of this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: Option<String>,
    /// This operator's role in the quorum. `Leader`: schedules workloads. `Follower`: votes. `Candidate`: has no contact
    /// with a leader and requests votes. `Attached`: does not vote and keeps a stream open to a voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "FederationRole")]
    pub role: Option<FederationRole>,
    /// The current leader, as known to this member. Unset if no leader is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub leader: Option<String>,
    /// State of the quorum. `Healthy`: all voters are available. `Degraded`: a majority is available; the rest are listed
    /// in `silentVoters`. `Lost`: no majority is reachable, so no decisions are made. Workloads keep running as last
    /// scheduled, except `Single` workloads, which stop when their host's lease expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Quorum")]
    pub quorum: Option<Quorum>,
    /// Names of the voting members.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub voters: BTreeSet<String>,
    /// Number of voting members.
    #[serde(default)]
    #[schemars(range(min = 0, max = 16))]
    pub voter_count: i32,
    /// Voters that the leader sees as unavailable: the member is lost, or its ledger replica does not respond.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub silent_voters: BTreeSet<String>,
    /// The Raft term. Increases with every election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub term: Option<i64>,
    /// Compatibility level shared by the operator versions in use. Increases some time after all voters are upgraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub level: Option<i32>,
    /// Index of the entry at which this member's ledger was recovered without a majority of its voters. Unset if it never was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub succession: Option<i64>,
    /// Index of the latest ledger entry that this member has seen applied. Updated at most every five seconds unless
    /// another status field changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub height: Option<i64>,
    /// The hash of the ledger up to and including `height`, in hexadecimal. The same in every cluster at the same height.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = HEX_32_BYTES))]
    pub head: Option<String>,
    /// The latest ledger checkpoint signed by a majority of voters. Voters sign once a minute if there are new decisions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Checkpoint")]
    pub checkpoint: Option<Checkpoint>,
    /// Fencing mechanism for `Single` workloads. `Cooperative`: a host stops its own copy when its lease expires. `None`:
    /// no at-most-one guarantee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Fencing")]
    pub fencing: Option<Fencing>,
    /// Lease duration in milliseconds: a member that is silent for longer is lost. The same for all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub lease_milliseconds: Option<i64>,
    /// Interval between lease renewals, in milliseconds. The same for all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub heartbeat_milliseconds: Option<i64>,
    /// Time without contact with the leader before this member starts an election, in milliseconds. Adapts to how regularly
    /// the leader was heard in the last minutes. Unset if this member is the leader or does not vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub election_timeout_milliseconds: Option<i64>,
    /// The last time that this cluster's operator updated this status, which it does at least every ten seconds. If it is
    /// older, every Hanse status in this cluster may be stale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_time: Option<Time>,
    /// Pending requests to endorse, expel or readmit an owner that have no majority yet. At most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub requests: Vec<OwnerRequest>,
    /// The age public key to which `kubectl hanse` encrypts the files of `diff` and `simulate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub question_key: Option<String>,
    /// Conditions of the federation. `Ready`: attached and quorate. `Quorate`: a majority of voters is reachable. `Attached`: this member's
    /// stream to the leader is open. `Configured`: this operator's flags match the federation's timings, and the ledger accepted this
    /// cluster's requests. `Braked`: so many members are silent at once that their replicas are not rescheduled before their leases expire.
    /// `Verified`: this member's view of the ledger matches the signed checkpoint. `KeptCopies`: the copies that outlive deleted workloads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// A ledger checkpoint signed by a majority of voters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Checkpoint {
    /// Index of the last entry that the signatures cover.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub entry: i64,
    /// Ledger time at that entry.
    pub time: Time,
    /// Names of the voters that signed.
    #[schemars(length(max = 16), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub signers: BTreeSet<String>,
    /// The signed statement and its signatures, as JSON. `kubectl hanse audit verify` checks it. Keep it as proof of the ledger's state.
    #[schemars(length(max = 16384))]
    pub evidence: String,
}

/// An operator's current role in the quorum.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum FederationRole {
    /// Schedules workloads.
    Leader,
    /// Votes.
    Follower,
    /// Has no contact with a leader and requests votes.
    Candidate,
    /// Does not vote and keeps a stream open to a voter.
    Attached,
}

/// State of the quorum.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Quorum {
    /// All voters are available.
    Healthy,
    /// A majority of voters is available.
    Degraded,
    /// No majority is in contact.
    Lost,
}

/// A request on which the owners vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnerRequest {
    /// `endorse`, `expel` or `readmit`.
    #[schemars(length(min = 1, max = 16))]
    pub action: String,
    /// The owner that the request is about.
    #[schemars(length(min = 1, max = 63))]
    pub owner: String,
    /// For `readmit`: the member that may then invite the owner's next cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub sponsor: Option<String>,
    /// The voting owners that support the request.
    #[serde(default)]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63)))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub supporters: Vec<String>,
    /// Number of supporters required: a majority of the owners that have a voter.
    #[schemars(range(min = 0, max = 16))]
    pub needed: i32,
}

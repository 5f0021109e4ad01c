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

/// Nothing: the object only reports.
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
    doc = "The federation as seen from this cluster. There is one, named `hanse`; the operator creates and updates it. It \
           has nothing to set.",
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader", description = "The member that plans."),
    printcolumn(name = "Quorum", type_ = "string", json_path = ".status.quorum", description = "Whether decisions can be made."),
    printcolumn(name = "Voters", type_ = "integer", json_path = ".status.voterCount", description = "Members that vote."),
    printcolumn(name = "Height", type_ = "integer", json_path = ".status.height", description = "Entries of the ledger seen here."),
    printcolumn(name = "Role", type_ = "string", json_path = ".status.role", description = "This member's part."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Member", type_ = "string", json_path = ".status.member", description = "This member.", priority = "1"),
    printcolumn(name = "Term", type_ = "integer", json_path = ".status.term", description = "Grows with every election.", priority = "1"),
    printcolumn(name = "Lease", type_ = "integer", json_path = ".status.leaseMilliseconds", description = "Milliseconds a member may be silent.", priority = "1"),
    printcolumn(name = "Election", type_ = "integer", json_path = ".status.electionTimeoutMilliseconds", description = "Milliseconds the leader may be silent.", priority = "1"),
    printcolumn(name = "Head", type_ = "string", json_path = ".status.head", description = "Hash of the newest entry.", priority = "1"),
    validation = Rule::new("self.metadata.name == 'hanse'").message("the name must be 'hanse': a cluster has one federation")
)]
#[serde(rename_all = "camelCase")]
pub struct FederationSpec {}

/// The quorum as seen from this cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederationStatus {
    /// The `metadata.generation` this status is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The federation's identity, made when it was founded. Never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = "^[0-9a-z-]+$"))]
    pub id: Option<String>,
    /// The name of this member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: Option<String>,
    /// This operator's part in the quorum. `Leader`: it plans. `Follower`: it votes. `Candidate`: it hears no leader and
    /// asks for votes. `Attached`: it does not vote and keeps a stream to a member that does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "FederationRole")]
    pub role: Option<FederationRole>,
    /// The member that leads, as far as this one knows. Absent: none is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub leader: Option<String>,
    /// `Healthy`: all voters vote. `Degraded`: a majority does, the others are in `silentVoters`. `Lost`: no majority is in
    /// contact, so that nothing can be decided; everything keeps running as last decided, except `Single` workloads, which
    /// stop when their host's lease ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Quorum")]
    pub quorum: Option<Quorum>,
    /// The members that vote.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub voters: BTreeSet<String>,
    /// How many they are.
    #[serde(default)]
    #[schemars(range(min = 0, max = 16))]
    pub voter_count: i32,
    /// Those of them that do not vote now, as the leader sees it: their members are lost, or their ledgers do not answer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub silent_voters: BTreeSet<String>,
    /// The Raft term: grows with every election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub term: Option<i64>,
    /// What builds of the operator of different age have in common. Grows some time after all voters run a newer one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub level: Option<i32>,
    /// The entry at which the ledger that this member follows went on without a majority of its voters. Absent: it never did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub succession: Option<i64>,
    /// The index of the newest ledger entry this member has seen applied. While nothing else here changes, it is written every five seconds
    /// at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub height: Option<i64>,
    /// The hash of the ledger up to and including `height`, in hexadecimal. The same in every cluster at the same height.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = HEX_32_BYTES))]
    pub head: Option<String>,
    /// The newest entry up to which most voters signed the ledger. They sign once a minute if something was decided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Checkpoint")]
    pub checkpoint: Option<Checkpoint>,
    /// What the promise of `Single` workloads rests on. `Cooperative`: a host stops its copy itself when its lease ends.
    /// `None`: there is no such promise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Fencing")]
    pub fencing: Option<Fencing>,
    /// How long a member may be silent before it is lost, in milliseconds: the same for all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub lease_milliseconds: Option<i64>,
    /// How often a member renews its lease, in milliseconds: the same for all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub heartbeat_milliseconds: Option<i64>,
    /// How long the leader may be silent before this member stands for election, in milliseconds. It follows how regularly the leader
    /// was heard in the last minutes. Absent: this member leads, or does not vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub election_timeout_milliseconds: Option<i64>,
    /// When the operator of this cluster last wrote this, which it does every ten seconds at least. If it is older, all that Hanse shows in
    /// this cluster may be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_time: Option<Time>,
    /// The requests to endorse, expel or readmit an owner that lack a majority, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub requests: Vec<OwnerRequest>,
    /// The public key of age to which `kubectl hanse` encrypts the files of `diff` and `simulate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub question_key: Option<String>,
    /// `Ready`: attached and quorate. `Quorate`: a majority of voters is in contact. `Attached`: this member's stream to
    /// the leader is open. `Configured`: this operator's flags equal the federation's timings, and the ledger accepted what
    /// was requested here. `Braked`: so many members are silent at once that their replicas are not placed elsewhere before
    /// their leases end. `Verified`: what this member is told of the ledger is what most voters signed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// What most voters signed of the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Checkpoint {
    /// The index of the entry up to which they did.
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub entry: i64,
    /// The ledger's time then.
    pub time: Time,
    /// Who signed.
    #[schemars(length(max = 16), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub signers: BTreeSet<String>,
    /// What they signed and their signatures, as JSON. `kubectl hanse audit verify` checks it. Whoever keeps it can prove later what the ledger was.
    #[schemars(length(max = 16384))]
    pub evidence: String,
}

/// An operator's part in the quorum, at this moment.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum FederationRole {
    /// It plans.
    Leader,
    /// It votes.
    Follower,
    /// It hears no leader and asks for votes.
    Candidate,
    /// It does not vote and keeps a stream to a member that does.
    Attached,
}

/// Whether decisions can be made.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Quorum {
    /// All voters vote.
    Healthy,
    /// A majority does.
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
    /// How many supporters it needs: a majority of the owners that have a voter.
    #[schemars(range(min = 0, max = 16))]
    pub needed: i32,
}

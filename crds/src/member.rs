//! [`Member`]: one cluster of the federation.
//!
//! Every cluster has a row for every member. Its own row is written by its owner; the others carry
//! [`names::MIRRORED_LABEL`](crate::names::MIRRORED_LABEL) and are put back when someone edits
//! them.

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{self, DNS_LABEL, HEX_32_BYTES, JURISDICTION, LABEL_VALUE, MAX_SAFE_INTEGER},
};

/// Location, labels and scheduling settings of a cluster.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "Member",
    status = "MemberStatus",
    shortname = "mbr",
    category = "hanse",
    derive = "PartialEq",
    doc = "A cluster of the federation. The owner of a cluster edits that cluster's own Member; all other Members (label \
           `hanse.dev/mirrored`) are read-only copies.",
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.lease", description = "State of the member's lease."),
    printcolumn(name = "Owner", type_ = "string", json_path = ".status.owner", description = "The organisation that owns the cluster."),
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.provider", description = "Infrastructure provider."),
    printcolumn(name = "Region", type_ = "string", json_path = ".spec.region", description = "Region of the cluster."),
    printcolumn(name = "Jurisdiction", type_ = "string", json_path = ".spec.jurisdiction", description = "Legal jurisdiction."),
    printcolumn(name = "Role", type_ = "string", json_path = ".status.role", description = "Role in the quorum."),
    printcolumn(name = "Workloads", type_ = "integer", json_path = ".status.workloads", description = "Number of hosted placements."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Scheduling", type_ = "string", json_path = ".spec.scheduling", description = "Whether the member accepts new placements.", priority = "1"),
    printcolumn(name = "Standby", type_ = "boolean", json_path = ".status.standby", description = "Whether a second operator is ready.", priority = "1"),
    printcolumn(name = "Address", type_ = "string", json_path = ".status.address", description = "Peer address of the operator.", priority = "1"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", description = "Version of the operator.", priority = "1"),
    validation = Rule::new("size(self.metadata.name) <= 63 && !self.metadata.name.contains('.')")
        .message("the name must be a DNS label: at most 63 characters and no dot")
)]
#[serde(rename_all = "camelCase")]
pub struct MemberSpec {
    /// Infrastructure provider, such as `hetzner` or `on-prem`. Members with the same provider form a failure domain. If
    /// unset, the member is its own provider domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = LABEL_VALUE))]
    pub provider: Option<String>,
    /// Region of the cluster, such as `fsn1`. Members with the same provider and region form a failure domain. If unset,
    /// the member is its own region domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = LABEL_VALUE))]
    pub region: Option<String>,
    /// Legal jurisdiction of the cluster, such as `EU` or `CH`, matched against a workload's `domicile`. If unset, no
    /// workload with a domicile is scheduled here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32), regex(pattern = JURISDICTION))]
    pub jurisdiction: Option<String>,
    /// Labels matched against a workload's `require`. At most 64. Labels with the prefix `hanse.dev/` are set by the federation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    #[x_kube(validation = Rule::new("self.all(key, !key.startsWith('hanse.dev/'))")
        .message("a key must not start with 'hanse.dev/': the prefix is reserved for built-in labels"))]
    pub labels: BTreeMap<String, String>,
    /// Taints that repel workloads without a matching toleration. At most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["key".into(), "effect".into()]))]
    pub taints: Vec<Taint>,
    /// Hourly price of each resource, in millionths of the federation's common currency: per core (`cpu`), per GiB
    /// (`memory`, `ephemeral-storage`, `hugepages-2Mi`), per GiB of outbound traffic (`egress`), and per unit of any other
    /// resource, such as `nvidia.com/gpu`. A resource without a price is free. At most 16. If unset, prices are unknown and
    /// no workload with a `maxPrice` is scheduled here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::prices")]
    pub prices: BTreeMap<String, i64>,
    /// Scheduling state. `Enabled` (default): accepts new placements. `Cordoned`: keeps its placements and accepts no new ones. `Drained`:
    /// accepts no new placements and moves its workloads to other members, except workloads that no other member may host.
    #[serde(default)]
    pub scheduling: Scheduling,
}

/// A taint repels workloads that have no matching toleration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Taint {
    /// The taint key, such as `gpu`.
    #[schemars(length(min = 1, max = 317))]
    pub key: String,
    /// The taint value. Defaults to empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 63))]
    pub value: String,
    /// Effect on workloads that do not tolerate the taint. `NoSchedule`: no new workloads are scheduled; running workloads
    /// stay. `NoExecute`: running workloads are also evicted, if another member may host them.
    pub effect: TaintEffect,
}

/// The effect of a taint.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum TaintEffect {
    /// No new workloads are scheduled; running workloads stay.
    NoSchedule,
    /// No new workloads are scheduled, and running workloads are evicted if another member may host them.
    NoExecute,
}

/// Whether a member takes new placements.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub enum Scheduling {
    /// Accepts new placements.
    #[default]
    Enabled,
    /// Keeps its placements and accepts no new ones.
    Cordoned,
    /// Accepts no new placements and moves its workloads to other members.
    Drained,
}

/// State of the member, as recorded in the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The `metadata.generation` that this status was based on. If it is older than the object's, the status is out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The organisation the cluster belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub owner: Option<String>,
    /// The member's Ed25519 public key in hexadecimal, which identifies it to its peers. The private key never leaves the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = HEX_32_BYTES))]
    pub key: Option<String>,
    /// State of the lease. `Held`: the member sends heartbeats and runs its placements. `Lost`: the lease expired and the
    /// member's replicas run elsewhere. `Revoked`: the member was removed from the federation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Lease")]
    pub lease: Option<Lease>,
    /// Increases by one each time a new lease is granted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub lease_epoch: Option<i64>,
    /// The last time that `lease` changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_transition_time: Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Time>,
    /// Role in the quorum. `Leader` or `Voter`: votes. `Candidate`: replicates the ledger and votes once it has caught up.
    /// `None`: does not vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "MemberRole")]
    pub role: Option<MemberRole>,
    /// Peer address of the member's operator, as `host:port`. If unset, the member only connects outbound and never votes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 260))]
    pub address: Option<String>,
    /// Address of the member's gateway, as `host:port`, or `OutboundOnly` if the gateway has no address. Unset if no gateway is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 260))]
    pub gateway: Option<String>,
    /// Whether a standby operator is ready to take over from the active operator. Without a standby, the member is lost
    /// when its operator is down for longer than the lease duration.
    #[serde(default)]
    pub standby: bool,
    /// Whether the member is a witness, which has no cluster and only votes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub witness: bool,
    /// Version of the member's operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
    /// Highest compatibility level that the member's operator supports. The federation's level does not rise while a voter lags behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub level: Option<i32>,
    /// Number of placements that the member hosts.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub workloads: i32,
    /// Conditions of the member. `Ready`: its lease is held. `Synced`: this object matches the member's description in the ledger.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// State of a member's lease.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Lease {
    /// The member sends heartbeats and runs its placements.
    Held,
    /// The lease expired; the member's replicas run elsewhere.
    Lost,
    /// The member was removed from the federation.
    Revoked,
}

/// A member's role in the quorum, as recorded in the ledger.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum MemberRole {
    /// Votes and leads.
    Leader,
    /// Votes.
    Voter,
    /// Replicates the ledger and votes once it has caught up.
    Candidate,
    /// Does not vote.
    None,
}

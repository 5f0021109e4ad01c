//! [`FederationRules`]: an owner's vote for the issuers that the federation trusts, and for its
//! demands on the hosts of guests.

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{DNS_LABEL, LABEL_VALUE, MAX_SAFE_INTEGER},
    workload::MemberSelector,
};

/// One revision of the rules.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "FederationRules",
    plural = "federationrules",
    status = "FederationRulesStatus",
    category = "hanse",
    derive = "PartialEq",
    validation = Rule::new("self.metadata.name == 'hanse'").message("the name must be 'hanse'"),
    doc = "This owner's vote for a revision of the federation's rules. A revision is in force once most voting owners have applied \
           the same content, and until a higher revision passes. Deleting the object withdraws an open vote.",
    printcolumn(name = "Revision", type_ = "integer", json_path = ".spec.revision"),
    printcolumn(name = "In force", type_ = "integer", json_path = ".status.revision"),
    printcolumn(name = "State", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct FederationRulesSpec {
    /// Number of this revision. It must be above the revision in force.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub revision: i32,
    /// The third parties whose attestations become labels `hanse.dev/attested.CLAIM`. At most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub issuers: Vec<Issuer>,
    /// The labels that a member must have to host the workloads of other owners. Defaults to all members.
    #[serde(default, skip_serializing_if = "MemberSelector::is_empty")]
    pub guest_hosts: MemberSelector,
}

/// A third party that attests facts about members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Issuer {
    /// Name of the issuer in reports.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// The claims that it may make, 1 to 16. `jurisdiction`, `provider` and `region` count only while they equal the member's own field.
    #[schemars(length(min = 1, max = 16), inner(length(max = 54), regex(pattern = LABEL_VALUE)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub claims: Vec<String>,
    /// Its Ed25519 public key in PEM.
    #[schemars(length(min = 1, max = 1024))]
    pub public_key: String,
}

/// The state of the vote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct FederationRulesStatus {
    /// The `metadata.generation` that this status is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// The revision in force.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub revision: Option<i32>,
    /// `Ready`: this revision is in force; the message names the open revisions and their supporters. `Attested`: no attestation of this
    /// member expires within 30 days.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

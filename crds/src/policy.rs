//! [`HostingPolicy`]: what the owner of a cluster lets other owners run there. It never leaves that cluster.

use std::collections::{BTreeMap, BTreeSet};

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    condition::Condition,
    schema::{self, DNS_LABEL, DNS_LABEL_OR_ALL, DURATION, MAX_SAFE_INTEGER},
};

/// What other owners may run in this cluster.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, CustomResource, KubeSchema,
)]
#[kube(
    group = "hanse.dev",
    version = "v1alpha1",
    kind = "HostingPolicy",
    status = "HostingPolicyStatus",
    shortname = "hpol",
    category = "hanse",
    derive = "PartialEq",
    doc = "What other owners may run in this cluster. Without a grant nothing of theirs runs here; the owner's own \
           workloads need none. Several policies add up. Deleting a policy ends the workloads that only it had granted.",
    printcolumn(
        name = "Published",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Published\")].status",
        description = "Whether the federation plans with it."
    ),
    printcolumn(
        name = "Hosting",
        type_ = "integer",
        json_path = ".status.hosting",
        description = "Workloads of other owners that run here under it."
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Owners",
        type_ = "string",
        json_path = ".spec.grants[*].owner",
        description = "The owners it lets in.",
        priority = "1"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Published\")].message",
        description = "Why it is published, or is not.",
        priority = "1"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct HostingPolicySpec {
    /// The grants, 1 to 256, and no more than 256 in all policies of a cluster together. A workload may run here if a
    /// single grant covers its owner, its namespace and the kind of every one of its objects; the first that does counts.
    #[schemars(length(min = 1, max = 256))]
    // Not a map by `name`: a key cannot be optional, and the order matters.
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    #[x_kube(validation = Rule::new("self.all(a, !has(a.name) || self.exists_one(b, has(b.name) && b.name == a.name))")
        .message("the `name` of a grant must be unique in its policy"))]
    pub grants: Vec<Grant>,
}

impl HostingPolicySpec {
    /// The name of each grant in the status. Unnamed grants get the lowest free names of `grant-1`, `grant-2` and so on.
    #[must_use]
    pub fn grant_names(&self) -> Vec<String> {
        let mut names: Vec<_> = self.grants.iter().map(|grant| grant.name.clone()).collect();
        let mut free = (1..=names.len())
            .map(|number| format!("grant-{number}"))
            .filter(|name| self.grants.iter().all(|grant| grant.name != *name));
        for name in names.iter_mut().filter(|name| name.is_empty()) {
            *name = free.next().unwrap_or_default();
        }
        names
    }
}

/// What one owner, or every owner, may run here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
// `namespace` is a reserved word of CEL, so the rule has to write it between underscores.
#[x_kube(validation = Rule::new("!has(self.__namespace__) || (self.owner != '*' && size(self.namespaces) == 1 && !('*' in self.namespaces))")
    .message("`namespace` must not be set unless the grant names exactly one owner and one namespace, neither of them '*'")
    .field_path(".namespace"))]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// The name of this grant, unique in its policy; its line in the status has the same. Grants without a name appear there as
    /// `grant-1`, `grant-2` and so on.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// The owner that is let in, or `*` for every owner of the federation.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL_OR_ALL))]
    pub owner: String,
    /// The namespaces, as named in that owner's clusters, whose workloads are let in, 1 to 64; or `*` for all of them.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL_OR_ALL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub namespaces: BTreeSet<String>,
    /// The kinds of objects that may be created here, 1 to 64.
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["group".into(), "kind".into()]))]
    pub kinds: Vec<GrantedKind>,
    /// The namespace of this cluster the objects go to. Defaults to `<owner>--<namespace>`, cut and ended with a hash where
    /// that is longer than 63 characters. Only for a grant that names exactly one owner and one namespace, so that two
    /// tenants never share one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub namespace: Option<String>,
    /// The pod security level enforced in the namespace that is made for the guest: `Restricted` (default), `Baseline` or
    /// `Privileged`. Where `namespace` is set, that namespace keeps the level you gave it.
    #[serde(default)]
    pub pod_security: PodSecurity,
    /// What all pods in the namespace that is made for the guest may use together, as in `spec.hard` of a `ResourceQuota`, for example
    /// `{requests.cpu: "8", requests.memory: 16Gi, pods: "50"}`. At most 32. Absent: no limit. A container that requests nothing then
    /// requests 100m of `cpu` and 200Mi of `memory`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quota")]
    pub quota: BTreeMap<String, String>,
    /// Whom the pods in that namespace may reach, by a `NetworkPolicy`. `Public` (default): one another, DNS, and public addresses, but
    /// nothing else in this cluster and its private networks. `Any`: everything. Who may create a `NetworkPolicy` there can allow itself
    /// more, so do not grant that kind.
    #[serde(default)]
    pub egress: Egress,
    /// Whether this cluster's gateway carries the guest's connections: its pods here reach its Services in other clusters, and the other
    /// way round. Hanse then adds Services and endpoint slices to the guest's namespace. Needs the chart value `gateway.enabled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gateway: bool,
    /// The most namespaces of each guest owner that may have workloads in this cluster. A namespace that already has workloads here
    /// stays when the limit is lowered. Absent: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_namespaces: Option<i32>,
    /// The most Services of type `LoadBalancer` of each guest owner in this cluster. Absent: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_load_balancers: Option<i32>,
    /// The most node ports of each guest owner in this cluster, including the node ports of load balancers. Absent: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_node_ports: Option<i32>,
    /// The priority classes that pods may name, at most 64. Empty: none. Absent: all. Classes that start with `system-` are never allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 64),
        inner(
            length(min = 1, max = 253),
            regex(pattern = "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$")
        )
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub priority_classes: Option<BTreeSet<String>>,
    /// The host names that Ingresses, Gateways, routes and external-dns annotations may claim, at most 64. `*.example.com` allows all
    /// names below `example.com`. A rule without a host name needs `*`. Empty: none. Absent: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 64),
        inner(
            length(min = 1, max = 253),
            regex(pattern = r"^(\*|(\*\.)?[a-z0-9]([-a-z0-9.]*[a-z0-9])?)$")
        )
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub hostnames: Option<BTreeSet<String>>,
    /// The annotation keys that Services, Ingresses, Gateways, routes and service accounts may have, at most 64. A trailing `*` makes a
    /// prefix, as in `prometheus.io/*`. `hanse.dev/*` and `helm.sh/*` are always allowed. Absent: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 317), regex(pattern = r"^[-A-Za-z0-9_./]*\*?$"))
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub annotations: Option<BTreeSet<String>>,
    /// How long a workload may run on after this grant is withdrawn or this member is revoked, such as `0s`, `10m` or `24h`. Then its
    /// objects are deleted, and its claims stay. Defaults to `60s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub notice_period: Option<String>,
}

/// Whom the pods of a guest may reach.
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
pub enum Egress {
    /// One another, DNS, and public addresses.
    #[default]
    Public,
    /// Everything.
    Any,
}

/// One kind of Kubernetes object, in all its versions.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, KubeSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct GrantedKind {
    /// The API group, such as `apps`. Defaults to the core group, which has no name: that of `Service` and `ConfigMap`.
    #[serde(default)]
    #[schemars(
        length(max = 253),
        regex(pattern = r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$")
    )]
    pub group: String,
    /// The kind, such as `Deployment`.
    #[schemars(length(min = 1, max = 63), regex(pattern = "^[A-Z][A-Za-z0-9]*$"))]
    pub kind: String,
}

/// A level of the Pod Security Standards.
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
pub enum PodSecurity {
    /// Hardened pods only.
    #[default]
    Restricted,
    /// No known way to gain privileges.
    Baseline,
    /// Everything is allowed.
    Privileged,
}

/// Who uses one grant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantStatus {
    /// The name of the grant.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// Workloads that run here under it.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub hosting: i32,
    /// Those workloads, as `OWNER/NAMESPACE/NAME`, in alphabetical order: the first 32.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 382)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub workloads: BTreeSet<String>,
}

/// What became of the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostingPolicyStatus {
    /// The `metadata.generation` this status is about. If it is older than the object's, the status is out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// Workloads of other owners that run here under this policy.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub hosting: i32,
    /// Who uses which grant: one entry for each grant of the policy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub grants: Vec<GrantStatus>,
    /// `Published`: the ledger has what is granted, and the federation plans with it. What is granted is enforced here
    /// whether or not it is published. `Limited`: no grant leaves a limit open; otherwise the message lists the open limits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

//! [`HostingPolicy`]: the workloads that the owner of a cluster lets other owners run there. The
//! policy never leaves that cluster.

mod whole;

use std::collections::{BTreeMap, BTreeSet};

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::whole::WholePolicy;
use crate::{
    condition::Condition,
    schema::{self, DNS_LABEL, DNS_LABEL_OR_ALL, DURATION, MAX_SAFE_INTEGER},
};

/// Grants that allow other owners to run workloads in this cluster.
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
    doc = "Allows other owners to run workloads in this cluster. Their workloads need a grant; the cluster owner's own \
           workloads do not. Policies are additive. Deleting a policy evicts the workloads that no other policy allows.",
    printcolumn(
        name = "Published",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Published\")].status",
        description = "Whether the grants are recorded in the ledger."
    ),
    printcolumn(
        name = "Hosting",
        type_ = "integer",
        json_path = ".status.hosting",
        description = "Number of guest workloads that run under the policy."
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
        description = "The owners that have a grant.",
        priority = "1"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Published\")].message",
        description = "Reason of the Published condition.",
        priority = "1"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct HostingPolicySpec {
    /// List of grants, 1 to 256, and at most 256 across all policies of a cluster. A workload may run here if a single
    /// grant covers its owner, its namespace and the kinds of all its objects. The first matching grant applies.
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

/// Permission for an owner, or for all owners, to run workloads in this cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
// `namespace` is a reserved word of CEL, so the rule has to write it between underscores.
#[x_kube(validation = Rule::new("!has(self.__namespace__) || (self.owner != '*' && size(self.namespaces) == 1 && !('*' in self.namespaces))")
    .message("`namespace` must not be set unless the grant names exactly one owner and one namespace, neither of them '*'")
    .field_path(".namespace"))]
#[x_kube(validation = Rule::new("!has(self.queue) || !has(self.__namespace__)")
    .message("`queue` must not be set with `namespace`: give that namespace a LocalQueue named 'default'"))]
#[x_kube(validation = Rule::new("has(self.kinds) || has(self.preset)").message("a grant must have `kinds` or `preset`"))]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// Name of the grant, unique within the policy and used in the status. Unnamed grants appear in the status as
    /// `grant-1`, `grant-2` and so on.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// The owner that the grant applies to, or `*` for every owner of the federation.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL_OR_ALL))]
    pub owner: String,
    /// Namespaces whose workloads are allowed, as named in that owner's clusters, 1 to 64; or `*` for all namespaces.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 63), regex(pattern = DNS_LABEL_OR_ALL)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub namespaces: BTreeSet<String>,
    /// Allows a set of kinds in addition to `kinds`. `Application`: `ConfigMap`, `CronJob`, `Deployment`, `HorizontalPodAutoscaler`, `Job`,
    /// `PersistentVolumeClaim`, `PodDisruptionBudget`, `Secret`, `Service`, `ServiceAccount`, `StatefulSet` and `VolumeSnapshot`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<GrantPreset>,
    /// The kinds of objects that may be created here, 1 to 64. Required without `preset`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["group".into(), "kind".into()]))]
    pub kinds: Vec<GrantedKind>,
    /// Target namespace for the objects in this cluster. Defaults to `<owner>--<namespace>`, truncated and suffixed with a
    /// hash if longer than 63 characters. Allowed only if the grant names exactly one owner and one namespace, so that two
    /// tenants never share a namespace. The grant's limits do not apply there. To keep a guest's name with these limits, use `keepNamespaces`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub namespace: Option<String>,
    /// Pod Security Standards level enforced in the namespace created for the guest: `Restricted` (default), `Baseline` or
    /// `Privileged`. If `namespace` is set, that namespace keeps its existing level.
    #[serde(default)]
    pub pod_security: PodSecurity,
    /// Resource quota of the namespace created for the guest, as in `spec.hard` of a `ResourceQuota`, for example
    /// `{requests.cpu: "8", requests.memory: 16Gi, pods: "50"}`. At most 32 entries. Defaults to no limit. With a quota, a
    /// container without requests defaults to 100m of `cpu` and 200Mi of `memory`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::quota")]
    pub quota: BTreeMap<String, String>,
    /// Egress allowed from the guest's namespace, enforced by a `NetworkPolicy`. `Public` (default): pods in the same
    /// namespace, DNS and public addresses, but nothing else in this cluster or its private networks. `Any`: unrestricted.
    /// A guest that may create a `NetworkPolicy` can widen its own egress, so do not grant that kind.
    #[serde(default)]
    pub egress: Egress,
    /// Whether this cluster's gateway carries the guest's connections: its pods here reach its Services in other clusters, and the other
    /// way round. Hanse then adds Services and endpoint slices to the guest's namespace. Needs the chart value `gateway.enabled`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gateway: bool,
    /// `ClusterQueue` of this cluster's Kueue that admits the guest's jobs. Hanse creates the `LocalQueue` `hanse-guest` in the guest's
    /// namespace. Kueue can then lend idle resources to the guest, and take them back. Jobs without room may wait in that queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 253),
        regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$")
    )]
    pub queue: Option<String>,
    /// Information that the guest may read about its workloads here with `kubectl hanse`. `Logs` (default): logs, pods and Events.
    /// `Pods`: pods with their node names, and Events. `None`: nothing. Of several grants for one namespace, the lowest value applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visibility: Option<Visibility>,
    /// Whether the gates of the guest's rollouts may query this cluster's Prometheus. A query can read any series. Needs the chart value
    /// `rollout.prometheus.url`. Of several grants for one namespace, all must allow it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub metrics: bool,
    /// Maximum number of namespaces per guest owner that may have workloads in this cluster. Lowering the limit does not
    /// evict a namespace that already has workloads here. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_namespaces: Option<i32>,
    /// Maximum number of Services of type `LoadBalancer` per guest owner in this cluster. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_load_balancers: Option<i32>,
    /// Maximum number of node ports per guest owner in this cluster, including the node ports of load balancers. Defaults to no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100_000))]
    pub max_node_ports: Option<i32>,
    /// Priority classes that pods may use, at most 64. An empty list allows none; unset allows all. `system-*` classes are never allowed.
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
    /// Host names that Ingresses, Gateways, routes and external-dns annotations may claim, at most 64. `*.example.com` allows all names
    /// below `example.com`. A rule without a host name needs `*`. An empty list allows none; unset allows all.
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
    /// Annotation keys allowed on Services, Ingresses, Gateways, routes and service accounts, at most 64. A trailing `*`
    /// matches a prefix, as in `prometheus.io/*`. `hanse.dev/*` and `helm.sh/*` are always allowed. Unset allows all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 64),
        inner(length(min = 1, max = 317), regex(pattern = r"^[-A-Za-z0-9_./]*\*?$"))
    )]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub annotations: Option<BTreeSet<String>>,
    /// Grace period for running workloads after this grant is withdrawn or this member is revoked, such as `0s`, `10m` or
    /// `24h`. Their objects are then deleted; their volume claims are retained. Defaults to `60s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6), regex(pattern = DURATION))]
    pub notice_period: Option<String>,
}

/// A set of kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum GrantPreset {
    /// The kinds of a usual application, without the kinds that claim a host name or widen its network.
    Application,
}

impl Grant {
    /// The group and the name of each kind in `preset` and in `kinds`.
    pub fn all_kinds(&self) -> impl Iterator<Item = (&str, &str)> {
        // A grant is a consent, so a release must never add a kind to this list.
        let preset: &[_] = match self.preset {
            Some(GrantPreset::Application) => &[
                ("", "ConfigMap"),
                ("", "PersistentVolumeClaim"),
                ("", "Secret"),
                ("", "Service"),
                ("", "ServiceAccount"),
                ("apps", "Deployment"),
                ("apps", "StatefulSet"),
                ("autoscaling", "HorizontalPodAutoscaler"),
                ("batch", "CronJob"),
                ("batch", "Job"),
                ("policy", "PodDisruptionBudget"),
                ("snapshot.storage.k8s.io", "VolumeSnapshot"),
            ],
            None => &[],
        };
        let named = self.kinds.iter().map(|kind| (&*kind.group, &*kind.kind));
        preset.iter().copied().chain(named)
    }
}

/// Egress allowed for the pods of a guest.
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
    /// Pods in the same namespace, DNS and public addresses.
    #[default]
    Public,
    /// Unrestricted.
    Any,
}

/// A kind of Kubernetes object, in all its versions.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, KubeSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct GrantedKind {
    /// The API group, such as `apps`. Defaults to the core group (empty string), which contains `Service` and `ConfigMap`.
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
    /// Prevents known privilege escalations.
    Baseline,
    /// Everything is allowed.
    Privileged,
}

/// Usage of a grant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantStatus {
    /// The name of the grant.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// Number of workloads that run here under the grant.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub hosting: i32,
    /// The first 32 workloads that use the grant, in alphabetical order, as `OWNER/NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 382)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub workloads: BTreeSet<String>,
}

/// Observed state of the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostingPolicyStatus {
    /// The `metadata.generation` that this status was based on. If it is older than the object's, the status is out of date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = MAX_SAFE_INTEGER))]
    pub observed_generation: Option<i64>,
    /// Number of workloads of other owners that run here under this policy.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub hosting: i32,
    /// Usage of each grant of the policy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub grants: Vec<GrantStatus>,
    /// `Published`: the grants are recorded in the ledger and used for scheduling. This cluster enforces the grants whether
    /// or not they are published. `Limited`: every grant sets every limit; otherwise the message lists the unset limits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// Information that a guest may read about its workloads in a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Visibility {
    /// No pods, Events or logs.
    None,
    /// Pods and Events.
    Pods,
    /// Logs, pods and Events.
    Logs,
    /// Also rehearsals and, with the chart value `rbac.exec`, `kubectl hanse exec` and `port-forward`.
    Exec,
}

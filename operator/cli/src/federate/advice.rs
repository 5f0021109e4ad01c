//! All obstacles to the protection of an application, each with its remedy, and the outage and the
//! loss to expect.

use hanse_core::{
    data::ChartSettings,
    fields,
    limits::NamespaceLimits,
    workload::{Consistency, GroupKind, Mode, PodSecurity, SOURCE_LABEL, Source, WorkloadSpec},
};
use hanse_crds::{FederationStatus, Lease, Member};
use k8s_openapi::api::{
    admissionregistration::v1::ValidatingAdmissionPolicy,
    core::v1::{ConfigMap, Namespace, Node},
};
use kube::{Api, Client, ResourceExt as _, api::ListParams};
use serde_json::{Value, json};

use super::find::{Found, title};
use crate::{
    failure::{Asked, Failure},
    federation,
    prose::clean,
};

/// The API groups whose kinds the chart allows by default, or with `rbac.sources`.
const USUAL_GROUPS: [&str; 10] = [
    "",
    "apps",
    "autoscaling",
    "batch",
    "gateway.networking.k8s.io",
    "monitoring.coreos.com",
    "networking.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "route.openshift.io",
];

/// The seconds from a power loss until the containers start elsewhere, without the patience, with
/// the default lease of 5 s.
const WITH_HARD_STOP: u64 = 15;
const WITHOUT_DATA: u64 = 5;
/// Without a hard stop, the successor also waits for the grace period of the old pods.
const BESIDE_THE_GRACE_PERIOD: u64 = 25;

const SAMPLED_NODES: u32 = 100;

/// The facts about this cluster and its federation. A fact that the user may not read is `None`.
pub(super) struct Setting {
    namespace: String,
    is_labelled: Option<bool>,
    is_restricted: bool,
    /// Whether its nodes give each pod `SELinux` categories of its own.
    separates_pods: bool,
    has_policy: Option<bool>,
    voters: usize,
    clusters: Vec<Cluster>,
    pub(super) limits: NamespaceLimits,
    /// Why the API server refuses pods with Hanse's containers.
    pub(super) refused_pods: Vec<String>,
}

/// A member that is not revoked, and no witness.
struct Cluster {
    name: String,
    owner: String,
    has_gateway: bool,
}

impl Setting {
    /// The reason why this cluster cannot be a source.
    pub(super) fn lack_of_a_source(&self, has_data: bool) -> Option<String> {
        let label = format!(
            "run `kubectl label namespace {} {SOURCE_LABEL}=allowed`",
            self.namespace
        );
        let label = (self.is_labelled == Some(false)).then_some(label);
        let policy = (has_data && self.has_policy == Some(false))
            .then(|| "set the chart value `rbac.sources: true` here".to_owned());
        let steps: Vec<_> = label.into_iter().chain(policy).collect();
        (!steps.is_empty()).then(|| {
            format!(
                "this cluster cannot be a source yet: {}",
                steps.join(", and ")
            )
        })
    }

    pub(super) async fn read(
        client: &Client,
        namespace: &str,
        status: &FederationStatus,
    ) -> Result<Self, Failure> {
        let all = ListParams::default();
        let (namespaces, policies) = (
            Api::<Namespace>::all(client.clone()),
            Api::<ValidatingAdmissionPolicy>::all(client.clone()),
        );
        let found =
            federation::answer(Asked::of("get", "namespaces"), namespaces.get(namespace)).await;
        let policies = federation::answer(
            Asked::of("list", "validatingadmissionpolicies"),
            policies.list_metadata(&all),
        )
        .await;
        let members = federation::answer(
            Asked::of("list", "members"),
            Api::<Member>::all(client.clone()).list(&all),
        )
        .await?;
        let clusters = members.iter().filter_map(|member| {
            let status = member
                .status
                .as_ref()
                .filter(|it| !it.witness && it.lease != Some(Lease::Revoked))?;
            Some(Cluster {
                name: clean(&member.name_any()),
                owner: clean(status.owner.as_ref()?),
                has_gateway: status.gateway.is_some(),
            })
        });
        let has_label = |name: &str, value: &str| {
            found
                .as_ref()
                .is_ok_and(|found| found.labels().get(name).is_some_and(|own| own == value))
        };
        Ok(Self {
            namespace: namespace.to_owned(),
            is_labelled: found
                .as_ref()
                .ok()
                .map(|_| has_label(SOURCE_LABEL, "allowed")),
            is_restricted: has_label("pod-security.kubernetes.io/enforce", "restricted"),
            separates_pods: has_bottlerocket(client).await || shares_selinux_level(client).await,
            has_policy: policies.ok().map(|listed| {
                listed
                    .iter()
                    .any(|policy| policy.name_any().ends_with("-hold"))
            }),
            voters: status.voters.len(),
            clusters: clusters.collect(),
            limits: super::dry_run::limits_of(client, namespace).await,
            refused_pods: Vec::new(),
        })
    }

    /// The owner of the source's cluster; empty if that cluster is no member.
    pub(super) fn owner_of(&self, source: &Source) -> &str {
        let here = self
            .clusters
            .iter()
            .find(|it| it.name == source.member.as_str());
        here.map_or("", |cluster| &cluster.owner)
    }

    /// Why a mover would harm the running application here.
    pub(super) fn danger(&self, draft: &WorkloadSpec) -> Option<String> {
        let object = draft
            .lacks_selinux_level()
            .filter(|_| self.separates_pods)?;
        Some(clean(&format!(
            "the nodes here separate pods by SELinux, so a mover would relabel the volumes of {object} for itself: give its pods a \
             `securityContext.seLinuxOptions.level`, such as 's0:c100,c200'"
        )))
    }
}

/// The chart value `shareSelinuxLevel`, in whichever namespace Hanse runs.
async fn shares_selinux_level(client: &Client) -> bool {
    let maps = Api::<ConfigMap>::all(client.clone());
    let named = ListParams::default().fields(&format!("metadata.name={}", ChartSettings::NAME));
    let listed = federation::answer(Asked::of("list", "configmaps"), maps.list(&named)).await;
    let mut found = listed.into_iter().flatten().filter_map(|map| map.data);
    found.any(|data| ChartSettings::parse(&data).shares_selinux_level)
}

async fn has_bottlerocket(client: &Client) -> bool {
    let (nodes, some) = (
        Api::<Node>::all(client.clone()),
        ListParams::default().limit(SAMPLED_NODES),
    );
    let listed = federation::answer(Asked::of("list", "nodes"), nodes.list(&some)).await;
    let mut systems = listed
        .into_iter()
        .flatten()
        .filter_map(|node| node.status?.node_info);
    systems.any(|system| hanse_core::data::separates_pods(&system.os_image))
}

/// The whole advice. `written` is the workload's `spec`.
pub(super) fn text(
    draft: &WorkloadSpec,
    written: &Value,
    found: &Found,
    setting: &Setting,
) -> String {
    let own = setting.owner_of(&found.source);
    let partners: Vec<_> = fields::items(written, "/placement/owners")
        .filter_map(Value::as_str)
        .collect();
    let sections = [
        (
            "Not protected, so the workload will be AT RISK:",
            found
                .left_behind
                .iter()
                .map(|object| left_behind(object, draft))
                .collect(),
        ),
        (
            "Obstacles:",
            obstacles(draft, found, setting, own, &partners),
        ),
        ("Warnings:", warnings(draft, found, setting)),
        ("Each other host needs:", needs(draft, found)),
        (
            "Each other owner needs this grant in the chart's values:",
            grant(draft, own, &setting.namespace, &partners),
        ),
        ("Expect:", expectations(draft, written)),
    ];
    let mut text = String::new();
    for (heading, lines) in sections.iter().filter(|(_, lines)| !lines.is_empty()) {
        text.extend(["\n", heading, "\n"]);
        text.extend(lines.iter().flat_map(|line| ["  ", line, "\n"]));
    }
    text
}

fn left_behind(object: &Value, draft: &WorkloadSpec) -> String {
    let title = title(object);
    if GroupKind::of(object).is_database() && draft.database().is_none() {
        return format!("{title} is replicated only with fences: add --restart.");
    }
    format!(
        "{title} has pods or claims that Hanse can neither stop nor copy. Leave it out with --exclude, or put it into a workload of its own: see docs/guides/volumes.md."
    )
}

fn obstacles(
    draft: &WorkloadSpec,
    found: &Found,
    setting: &Setting,
    own: &str,
    partners: &[&str],
) -> Vec<String> {
    let mut lines = setting.refused_pods.clone();
    if setting.is_labelled != Some(true) {
        let namespace = &setting.namespace;
        lines.push(format!("The namespace needs this label: kubectl label namespace {namespace} {SOURCE_LABEL}=allowed"));
    }
    if setting.has_policy != Some(true) && (draft.data.is_some() || has_roles(found)) {
        lines.push("This cluster needs the chart value `rbac.sources: true`.".to_owned());
    }
    for (_, rule) in draft
        .broken_pod_security()
        .iter()
        .filter(|_| setting.is_restricted)
    {
        lines.push(format!(
            "The namespace enforces `restricted`, and the application's pods {rule}."
        ));
    }
    let hosts: Vec<_> = setting
        .clusters
        .iter()
        .filter(|it| it.owner == own || partners.contains(&it.owner.as_str()))
        .collect();
    for partner in partners
        .iter()
        .filter(|partner| hosts.iter().all(|host| host.owner != **partner))
    {
        lines.push(format!(
            "Owner '{partner}' has no cluster in this federation."
        ));
    }
    if hosts.len() < 2 {
        let mut others: Vec<_> = setting
            .clusters
            .iter()
            .map(|it| it.owner.as_str())
            .filter(|owner| *owner != own)
            .collect();
        others.sort_unstable();
        others.dedup();
        lines.push(match others[..] {
            [] => "No other member could follow: add a cluster with `kubectl hanse invite`."
                .to_owned(),
            _ => format!(
                "No other member could follow: name the owners that you trust, as in --owners {}.",
                others.join(",")
            ),
        });
    }
    if draft.data.is_some() {
        for host in hosts.iter().filter(|host| !host.has_gateway) {
            lines.push(format!("{} needs the chart value `gateway.enabled: true`, and an address for that gateway.", host.name));
        }
        if setting.voters < 3 {
            lines.push("With fewer than three voters, the loss of the wrong cluster moves nothing: add a witness (docs/installation/witness.md).".to_owned());
        }
    }
    lines.extend(obstacles_in_manifests(draft, &setting.namespace, partners));
    for budget in found.tight_budgets.iter().filter(|_| draft.has_fences()) {
        lines.push(format!("{budget} allows no eviction now. If that lasts, delete its pods yourself once the status asks for it."));
    }
    lines
}

/// The manifests that depend on the name of their namespace, or on process 1.
fn obstacles_in_manifests(draft: &WorkloadSpec, namespace: &str, partners: &[&str]) -> Vec<String> {
    let mut lines = Vec::new();
    let bound = draft.bound_to_namespace(namespace);
    if !partners.is_empty() && !bound.is_empty() {
        let advice = draft.rename_advice(namespace, &bound);
        lines.push(clean(&format!(
            "Another owner renames the namespace unless it has the grant below, and {advice}."
        )));
    }
    if draft.has_fences() {
        lines.extend(
            draft
                .first_process_warnings()
                .iter()
                .map(|it| clean(&format!("{it}."))),
        );
    }
    lines
}

fn warnings(draft: &WorkloadSpec, found: &Found, setting: &Setting) -> Vec<String> {
    let may_run_twice = draft.placement.mode != Mode::Single;
    let singletons = found
        .capture
        .manifests
        .iter()
        .filter(|object| may_run_twice && is_singleton(object));
    let singletons = singletons.map(|object| {
        format!(
            "{} never has two pods here, but may run in two clusters during a move or a partition. If it must not, set \
             `placement.mode: Single`.",
            title(object)
        )
    });
    let unrecorded = found.unrecorded_release.iter().map(|release| {
        clean(&format!(
            "This namespace has no record of Helm for '{release}', so Hanse cannot wait for the end of an upgrade or copy the release's \
             history. That is expected if no Helm installs it, as with Argo CD. Otherwise let Helm store its records in Secrets here."
        ))
    });
    let defaults = setting.limits.has_defaults().then(|| {
        "A LimitRange gives the containers here their default resources, and each other host has defaults of its own. Set the \
         resources that the application depends on in its manifests."
            .to_owned()
    });
    let unstoppable = draft
        .unstoppable_warning()
        .map(|warning| clean(&format!("The {warning}.")));
    singletons
        .chain(unrecorded)
        .chain(defaults)
        .chain(unstoppable)
        .collect()
}

/// Whether the object has one pod, which Kubernetes ends before it starts the next pod.
fn is_singleton(object: &Value) -> bool {
    let (spec, strategy) = (&object["spec"], &object["spec"]["strategy"]);
    let surge = &strategy["rollingUpdate"]["maxSurge"];
    let never_overlaps = object["kind"] == "StatefulSet"
        || object["kind"] == "Deployment"
            && (strategy["type"] == "Recreate" || *surge == 0 || *surge == "0%");
    never_overlaps && spec["replicas"].as_u64().unwrap_or(1) == 1
}

fn has_roles(found: &Found) -> bool {
    found
        .kinds
        .iter()
        .any(|kind| kind.group == "rbac.authorization.k8s.io")
}

fn needs(draft: &WorkloadSpec, found: &Found) -> Vec<String> {
    let mut lines = Vec::new();
    if has_roles(found) {
        lines.push("the chart value `rbac.sources: true`, for the application's Roles".to_owned());
    }
    let unusual = found
        .kinds
        .iter()
        .filter(|kind| !USUAL_GROUPS.contains(&kind.group.as_str()));
    let rules: Vec<_> = unusual
        .map(|kind| json!({"apiGroups": [kind.group], "resources": [kind.plural]}))
        .collect();
    if !rules.is_empty() {
        lines.push(format!(
            "the CRDs of these kinds and, like this cluster, the chart value `rbac.extraKinds: {}`",
            json!(rules)
        ));
    }
    if let Some(cluster) = draft.database() {
        lines.push("the operator of CloudNativePG".to_owned());
        let spec = &cluster.object()["spec"];
        if !(spec["backup"].is_null() && spec["plugins"].is_null()) {
            lines.push(clean(&format!("a backup destination of its own for {cluster}, in `spec.overrides` (docs/guides/placement.md)")));
        }
    }
    for prerequisite in draft.prerequisites() {
        let alias = if prerequisite.may_have_alias() {
            format!(", or {}", prerequisite.remedy())
        } else {
            String::new()
        };
        lines.push(clean(&format!("{prerequisite}{alias}")));
    }
    lines
}

fn grant(draft: &WorkloadSpec, own: &str, namespace: &str, partners: &[&str]) -> Vec<String> {
    if partners.is_empty() {
        return Vec::new();
    }
    let level = match draft
        .broken_pod_security()
        .iter()
        .map(|(level, _)| *level)
        .max()
    {
        None => PodSecurity::Restricted,
        Some(PodSecurity::Restricted) => PodSecurity::Baseline,
        Some(PodSecurity::Baseline | PodSecurity::Privileged) => PodSecurity::Privileged,
    };
    let mut lines = vec![
        "hostingPolicy:".to_owned(),
        "  grants:".to_owned(),
        format!("    - owner: {}", json!(own)),
        format!("      namespaces: [{}]", json!(namespace)),
        format!("      keepNamespaces: [{}]", json!(namespace)),
        format!("      podSecurity: {level:?}"),
        "      gateway: true".to_owned(),
        "      # Allows rehearsals: a second, isolated copy of the pods and claims, and a check Job of the guest. With the chart value".to_owned(),
        "      # rbac.exec, it also allows shells in the guest's pods.".to_owned(),
        "      visibility: Exec".to_owned(),
        "      kinds:".to_owned(),
    ];
    for of in draft.kinds() {
        let group = if of.group.is_empty() {
            String::new()
        } else {
            format!("group: {}, ", of.group)
        };
        lines.push(format!("        - {{{group}kind: {}}}", of.kind));
    }
    lines
}

fn expectations(draft: &WorkloadSpec, written: &Value) -> Vec<String> {
    let wait = match &draft.data {
        None => WITHOUT_DATA,
        Some(_) if draft.stops_hard() => WITH_HARD_STOP,
        Some(_) => BESIDE_THE_GRACE_PERIOD + u64::from(draft.grace_seconds()),
    };
    let patience = written["failover"]["after"].as_str().unwrap_or("0s");
    let mut lines = vec![match humantime::parse_duration(patience) {
        Ok(patience) => format!(
            "After a loss of this cluster, the containers start elsewhere in about {} s.",
            patience.as_secs() + wait
        ),
        Err(_) => {
            "After a loss of this cluster, the application waits for `kubectl hanse promote`."
                .to_owned()
        }
    }];
    let delay = draft
        .manifests
        .iter()
        .map(|manifest| longest_probe_delay(&manifest.object().into()))
        .max();
    lines.extend(
        delay
            .filter(|delay| *delay > 0)
            .map(|delay| format!("A probe then delays the first request by {delay} s.")),
    );
    let Some(data) = &draft.data else {
        return lines;
    };
    if draft.database().is_some() {
        lines.push("A failover loses the commits that the follower has not received, usually of less than a second.".to_owned());
    }
    if data.has_automatic_interval() {
        lines.push("A failover loses the writes to volumes since the last copy. Hanse copies every 5 s, or less often if that would slow the application down.".to_owned());
    } else if data.copies_volumes() {
        lines.push(format!(
            "A failover loses the writes to volumes of the last {} s, plus the time of one copy.",
            data.interval().as_secs()
        ));
    }
    if data.copies_volumes() && data.consistency == Consistency::Live {
        lines.push("Its volumes are copied while it writes, so the copy of a database may not open. Add --restart for copies of one moment.".to_owned());
    }
    if draft.has_fences() {
        lines.push("Each pod restarts once, and then shares its process namespace with a fence, which stops it in a cluster that is cut off.".to_owned());
        for claim in draft.unpaused_claims() {
            lines.push(clean(&format!("Pods on several nodes share claim '{claim}', so its files are copied without a pause.")));
        }
    }
    if written["traffic"].is_null() {
        lines.push("Without --host, clients do not follow a failover, and the application returns here once this cluster has its data again.".to_owned());
    }
    lines
}

/// The longest `initialDelaySeconds` of a startup or readiness probe.
fn longest_probe_delay(object: &Value) -> u64 {
    let containers = fields::items(object, "/spec/template/spec/containers");
    let probes =
        containers.flat_map(|container| [&container["startupProbe"], &container["readinessProbe"]]);
    probes
        .filter_map(|probe| probe["initialDelaySeconds"].as_u64())
        .max()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_replica_that_never_overlaps_with_its_successor_is_a_singleton() {
        let singletons = [
            ("Deployment", json!({"strategy": {"type": "Recreate"}})),
            (
                "Deployment",
                json!({"replicas": 1, "strategy": {"rollingUpdate": {"maxSurge": 0}}}),
            ),
            ("StatefulSet", json!({"replicas": 1})),
            (
                "Deployment",
                json!({"replicas": 2, "strategy": {"type": "Recreate"}}),
            ),
            ("Deployment", json!({"replicas": 1})),
            ("Service", json!({})),
        ]
        .map(|(kind, spec)| is_singleton(&json!({"kind": kind, "spec": spec})));
        assert_eq!(singletons, [true, true, true, false, false, false]);
    }
}

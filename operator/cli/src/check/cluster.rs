//! The checks that need only the API server.

use hanse_crds::names::GROUP;
use k8s_openapi::api::{
    authorization::v1::{ResourceAttributes, SelfSubjectAccessReview},
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
    storage::v1::StorageClass,
};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, PostParams},
};

use super::line::Line;
use crate::{
    failure::{Asked, Failure},
    federation::answer,
};

/// The chart's `kubeVersion`.
const OLDEST_MINOR: u32 = 33;

/// Selects the pods and the claim of the chart's operators.
const OPERATORS: &str = "app.kubernetes.io/name in (hanse, hanse-standby)";

const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// The resources that `helm install` creates in the cluster, and in the operator's namespace.
const CLUSTER_RESOURCES: [&str; 4] = [
    "customresourcedefinitions.apiextensions.k8s.io",
    "clusterroles.rbac.authorization.k8s.io",
    "clusterrolebindings.rbac.authorization.k8s.io",
    "flowschemas.flowcontrol.apiserver.k8s.io",
];
const NAMESPACED_RESOURCES: [&str; 8] = [
    "secrets",
    "serviceaccounts",
    "services",
    "statefulsets.apps",
    "deployments.apps",
    "poddisruptionbudgets.policy",
    "roles.rbac.authorization.k8s.io",
    "rolebindings.rbac.authorization.k8s.io",
];

pub(super) async fn version(client: &Client) -> Result<Line, Failure> {
    let info = answer(Asked::of("get", "version"), client.apiserver_version()).await?;
    // Managed clusters write `33+`.
    let is_supported = info
        .minor
        .trim_end_matches('+')
        .parse()
        .is_ok_and(|minor: u32| minor >= OLDEST_MINOR);
    Ok(if is_supported {
        Line::passed("kubernetes", &info.git_version)
    } else {
        Line::failed(
            "kubernetes",
            &format!("{} is too old", info.git_version),
            &format!("upgrade the cluster to 1.{OLDEST_MINOR} or newer"),
        )
    })
}

/// By discovery, which every user may read.
pub(super) async fn has_crds(client: &Client) -> Result<bool, Failure> {
    let served = answer(Asked::of("get", "API groups"), client.list_api_groups()).await?;
    Ok(served.groups.iter().any(|group| group.name == GROUP))
}

pub(super) async fn storage_class(client: &Client, wanted: Option<&str>) -> Line {
    let api: Api<StorageClass> = Api::all(client.clone());
    let classes = match answer(
        Asked::of("list", "storageclasses"),
        api.list(&ListParams::default()),
    )
    .await
    {
        Ok(list) => list.items,
        Err(failure) => return Line::skipped("storage", &failure),
    };
    let chosen = classes.iter().find(|class| match wanted {
        Some(name) => class.name_any() == name,
        None => class
            .annotations()
            .get(DEFAULT_CLASS)
            .is_some_and(|value| value == "true"),
    });
    if let Some(class) = chosen {
        return Line::passed(
            "storage",
            &format!(
                "the ledger's volume gets StorageClass '{}'",
                class.name_any()
            ),
        );
    }
    let message = wanted.map_or_else(
        || "there is no default StorageClass".to_owned(),
        |name| format!("there is no StorageClass '{name}'"),
    );
    let names: Vec<_> = classes.iter().map(ResourceExt::name_any).collect();
    let remedy = if names.is_empty() {
        "install a volume provisioner with a default StorageClass: the ledger needs a volume"
            .to_owned()
    } else {
        format!(
            "set the chart value `persistence.storageClassName`, and --storage-class here, to one of: {}",
            names.join(", ")
        )
    };
    Line::failed("storage", &message, &remedy)
}

/// A warning if the cluster has a node autoscaler, and no operator in `namespace` knows that. A
/// failed request means no warning.
pub(super) async fn autoscaler(client: &Client, namespace: &str) -> Option<Line> {
    let served = answer(Asked::of("get", "API groups"), client.list_api_groups())
        .await
        .ok()?;
    if served
        .groups
        .iter()
        .all(|group| group.name != "karpenter.sh")
    {
        let statuses: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
        answer(
            Asked::of("get", "configmaps"),
            statuses.get_metadata("cluster-autoscaler-status"),
        )
        .await
        .ok()?;
    }
    let (pods, of_chart) = (
        Api::<Pod>::namespaced(client.clone(), namespace),
        ListParams::default().labels(OPERATORS),
    );
    let operators = answer(Asked::of("list", "pods"), pods.list(&of_chart))
        .await
        .ok()?;
    let containers = operators
        .iter()
        .filter_map(|pod| pod.spec.as_ref())
        .flat_map(|spec| &spec.containers);
    let mut variables = containers.flat_map(|container| container.env.iter().flatten());
    let is_elastic =
        variables.any(|it| it.name == "HANSE_CAPACITY" && it.value.as_deref() == Some("Elastic"));
    (!is_elastic).then(|| {
        Line::warning(
            "capacity",
            "this cluster has a node autoscaler, so its nodes look too full for a failover",
            "set the chart value `capacity: Elastic`, and list its resources in `elasticResources`",
        )
    })
}

pub(super) async fn installer_rights(client: &Client, namespace: &str) -> Result<Line, Failure> {
    let mut missing = Vec::new();
    for (names, scope) in [
        (&CLUSTER_RESOURCES[..], None),
        (&NAMESPACED_RESOURCES[..], Some(namespace)),
    ] {
        for name in names {
            if !may_create(client, name, scope).await? {
                missing.extend(name.split('.').next());
            }
        }
    }
    Ok(if missing.is_empty() {
        Line::passed("rights", "you may install the chart")
    } else {
        Line::failed(
            "rights",
            &format!("you may not create {}", missing.join(", ")),
            "install as a cluster administrator; --context chooses another user",
        )
    })
}

pub(crate) async fn may_create(
    client: &Client,
    name: &str,
    namespace: Option<&str>,
) -> Result<bool, Failure> {
    let (resource, group) = name.split_once('.').unwrap_or((name, ""));
    let mut review = SelfSubjectAccessReview::default();
    review.spec.resource_attributes = Some(ResourceAttributes {
        verb: Some("create".to_owned()),
        group: Some(group.to_owned()),
        resource: Some(resource.to_owned()),
        namespace: namespace.map(str::to_owned),
        ..ResourceAttributes::default()
    });
    let asked = Asked::of("create", "selfsubjectaccessreviews");
    let reviewed = answer(
        asked,
        Api::all(client.clone()).create(&PostParams::default(), &review),
    )
    .await?;
    Ok(reviewed.status.is_some_and(|status| status.allowed))
}

/// The volume and the pods of the chart. An operator outside the cluster has neither.
pub(super) async fn installation(client: &Client, namespace: &str) -> Vec<Line> {
    let of_chart = ListParams::default().labels(OPERATORS);
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let mut lines = Vec::new();
    match answer(
        Asked::of("list", "persistentvolumeclaims").within(namespace),
        claims.list(&of_chart),
    )
    .await
    {
        Ok(list) => lines.extend(list.iter().map(|it| claim(it, namespace))),
        Err(failure) => lines.push(Line::skipped("storage", &failure)),
    }
    match answer(
        Asked::of("list", "pods").within(namespace),
        pods.list(&of_chart),
    )
    .await
    {
        Ok(list) => lines.extend(
            list.iter()
                .filter(|it| it.metadata.deletion_timestamp.is_none())
                .map(|it| pod(it, namespace)),
        ),
        Err(failure) => lines.push(Line::skipped("pod", &failure)),
    }
    lines
}

fn claim(claim: &PersistentVolumeClaim, namespace: &str) -> Line {
    let name = claim.name_any();
    if claim
        .status
        .as_ref()
        .and_then(|status| status.phase.as_deref())
        == Some("Bound")
    {
        return Line::passed("storage", &format!("claim {name} is bound"));
    }
    let remedy = format!(
        "give the cluster a default StorageClass, or read the reason: kubectl -n {namespace} describe pvc {name}"
    );
    Line::failed("storage", &format!("claim {name} has no volume"), &remedy)
}

fn pod(pod: &Pod, namespace: &str) -> Line {
    let name = pod.name_any();
    let mut conditions = pod
        .status
        .iter()
        .flat_map(|status| status.conditions.iter().flatten());
    if conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True") {
        return Line::passed("pod", &format!("{name} is ready"));
    }
    let remedy = format!(
        "wait if it has just started; else read the reason: kubectl -n {namespace} describe pod {name}"
    );
    Line::failed("pod", &format!("{name} is not ready"), &remedy)
}

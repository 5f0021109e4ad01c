//! Finds the objects of an application, whichever tool has deployed it.

use std::collections::BTreeSet;

use hanse_core::{
    data::is_mover,
    fields,
    rehearsal::RehearsalObjects,
    source::{
        Capture, INDIRECT_KINDS, KINDS, OWNED_KINDS, Owners, Selection, helm::OF_HELM,
        is_incidental,
    },
    workload::Source,
};
use hanse_crds::names::WORKLOAD_NAME_LABEL;
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Secret};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
    discovery::{ApiGroup, Discovery, Scope, verbs},
};
use serde_json::{Value, json};

use crate::{
    failure::{Asked, Failure},
    federation,
    prose::clean,
};

/// The labels that name a deployment without a record of Helm. Argo CD only renders a chart, so its
/// objects have the chart's labels.
const NAME_LABELS: [&str; 5] = [
    "helm.toolkit.fluxcd.io/name",
    "kustomize.toolkit.fluxcd.io/name",
    "argocd.argoproj.io/instance",
    "app.kubernetes.io/instance",
    "release",
];

/// The objects of one page of a list, as in `kubectl`.
const PAGE_OBJECTS: u32 = 500;

/// An application that runs.
pub(super) struct Found {
    /// The selection that has found it.
    pub(super) source: Source,
    pub(super) capture: Capture,
    /// The kinds of its objects.
    pub(super) kinds: Vec<ApiResource>,
    /// The custom objects that run pods or have claims.
    pub(super) left_behind: Vec<Value>,
    /// The disruption budgets that allow no eviction now.
    pub(super) tight_budgets: Vec<String>,
    /// The release that was asked for, if the namespace has no record of Helm for it.
    pub(super) unrecorded_release: Option<String>,
    /// Why an entry of `--exclude` has no effect.
    pub(super) wrong_exclusions: Vec<String>,
}

pub(super) fn title(object: &Value) -> String {
    let [kind, name] = [&object["kind"], &object["metadata"]["name"]]
        .map(|text| text.as_str().unwrap_or_default());
    clean(&format!("{kind} '{name}'"))
}

/// `None` if no object with pods matches `asked`, or has the name of its release in a label. Only
/// an application that `restarts` can have a database, because that needs fences.
pub(super) async fn application(
    client: &Client,
    namespace: &str,
    asked: Source,
    restarts: bool,
) -> Result<Option<Found>, Failure> {
    let mut sources = vec![asked.clone()];
    for (label, name) in NAME_LABELS
        .into_iter()
        .filter_map(|label| Some((label, asked.helm_release.clone()?)))
    {
        let mut source = asked.clone();
        source.helm_release = None;
        source.selector.insert(label.to_owned(), name);
        sources.push(source);
    }
    for source in sources {
        let database = built_in("postgresql.cnpg.io", "Cluster");
        let databases = selected(client, Some(namespace), &database, &source).await;
        let mut runs = restarts && databases.is_ok_and(|found| !found.is_empty());
        for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
            runs = runs
                || !selected(client, Some(namespace), &built_in("apps", kind), &source)
                    .await?
                    .is_empty();
        }
        if runs {
            let mut found = select(client, namespace, source, restarts).await?;
            if lacks_record(client, namespace, &asked).await {
                found.unrecorded_release = asked.helm_release;
            }
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Whether the namespace is known to have no record of the release.
async fn lacks_record(client: &Client, namespace: &str, source: &Source) -> bool {
    let Some(selector) = source.records(OF_HELM) else {
        return false;
    };
    let api = Api::<Secret>::namespaced(client.clone(), namespace);
    let which = ListParams::default().labels(&selector);
    let question = Asked::of("list", "secrets").within(namespace);
    let records = federation::answer(question, api.list_metadata(&which)).await;
    records.is_ok_and(|records| records.items.is_empty())
}

async fn select(
    client: &Client,
    namespace: &str,
    mut source: Source,
    restarts: bool,
) -> Result<Found, Failure> {
    let agents = node_agents(client, namespace, &source).await?;
    source.exclude.extend(agents);
    let mut whole = source.clone();
    whole.exclude.clear();
    let mut excluded = Vec::new();
    let discovery = Discovery::new(client.clone()).run_aggregated();
    let discovery = federation::answer(Asked::of("list", "apis"), discovery).await?;
    let (mut selection, mut kinds, mut tight_budgets) =
        (Selection::default(), Vec::new(), Vec::new());
    for (resource, capabilities) in discovery
        .groups()
        .flat_map(ApiGroup::resources_by_stability)
    {
        let is_namespaced = capabilities.scope == Scope::Namespaced;
        let is_searched =
            is_namespaced || source.helm_release.is_some() && source.selector.is_empty();
        if !is_searched
            || !capabilities.supports_operation(verbs::LIST)
            || is_incidental(&resource.group, &resource.kind)
        {
            continue;
        }
        let is_essential = KINDS
            .iter()
            .any(|(group, _, kind)| resource.group == *group && resource.kind == *kind);
        let objects = match selected(
            client,
            is_namespaced.then_some(namespace),
            &resource,
            &whole,
        )
        .await
        {
            Err(failure) if is_essential => return Err(failure),
            listed => listed.unwrap_or_default(),
        };
        kinds.extend((is_namespaced && !objects.is_empty()).then_some(resource));
        for object in objects {
            if source.excludes(&object) {
                excluded.push(object);
                continue;
            }
            tight_budgets
                .extend((object["status"]["disruptionsAllowed"] == 0).then(|| title(&object)));
            if is_namespaced {
                selection.add(object);
            } else if object["metadata"]["annotations"]["meta.helm.sh/release-namespace"]
                == namespace
            {
                selection.require(&object);
            }
        }
    }
    if restarts {
        selection.take_database(&[]);
    }
    let left_behind = selection.leave_owners_behind(&owners(client, namespace, &discovery).await?);
    let mut asked = BTreeSet::new();
    while let Some(id) = selection
        .wanted()
        .into_iter()
        .find(|id| !asked.contains(id))
    {
        let resource = built_in("", &id.group_kind.kind);
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
        let question = Asked::of("get", "the application's objects").within(namespace);
        if let Some(object) = federation::answer(question, api.get_opt(&id.name)).await? {
            selection.add_named(typed(&resource, &object));
        }
        asked.insert(id);
    }
    let capture = selection.capture_whole();
    kinds.retain(|kind| {
        capture
            .manifests
            .iter()
            .any(|object| object["kind"] == kind.kind)
    });
    Ok(Found {
        wrong_exclusions: wrong_exclusions(&source, &excluded, &capture),
        source,
        capture,
        kinds,
        left_behind,
        tight_budgets,
        unrecorded_release: None,
    })
}

/// The selected objects that stay in the source unasked, as `KIND/NAME`.
async fn node_agents(
    client: &Client,
    namespace: &str,
    source: &Source,
) -> Result<Vec<String>, Failure> {
    let sets = selected(
        client,
        Some(namespace),
        &built_in("apps", "DaemonSet"),
        source,
    )
    .await?;
    let mut runs_more = !sets.iter().all(is_node_agent);
    for kind in ["Deployment", "StatefulSet"] {
        let others = selected(client, Some(namespace), &built_in("apps", kind), source).await?;
        runs_more |= !others.is_empty();
    }
    // A node agent without any other pod is the application itself.
    let agents = sets.iter().filter(|set| runs_more && is_node_agent(set));
    Ok(agents.map(id_of).collect())
}

fn id_of(object: &Value) -> String {
    let [kind, name] =
        [&object["kind"], &object["metadata"]["name"]].map(|it| it.as_str().unwrap_or_default());
    format!("{kind}/{name}")
}

/// Whether a `DaemonSet` serves the nodes of this cluster, and so has no place in another cluster.
fn is_node_agent(set: &Value) -> bool {
    let pod = &set["spec"]["template"]["spec"];
    let mut volumes = fields::items(pod, "/volumes");
    pod["hostPID"] == true
        || pod["hostNetwork"] == true
        || volumes.any(|it| it["hostPath"].is_object())
}

/// The entries of `source.exclude` that name none of the `excluded` objects, and the objects that
/// the application needs.
fn wrong_exclusions(source: &Source, excluded: &[Value], capture: &Capture) -> Vec<String> {
    let is_found = |entry: &&String| {
        excluded
            .iter()
            .any(|it| id_of(it).eq_ignore_ascii_case(entry))
    };
    let unknown = source.exclude.iter().filter(|entry| !is_found(entry));
    let unknown =
        unknown.map(|entry| clean(&format!("--exclude {entry} names no selected object")));
    let taken = capture.manifests.iter().chain(&capture.secrets);
    let needed = taken.filter(|object| source.excludes(object));
    let needed =
        needed.map(|object| format!("--exclude names {}, which a pod needs", title(object)));
    unknown.chain(needed).collect()
}

/// The refusal of a claim among `objects` that a workload other than `name` copies. Two workloads
/// would fail over apart, each with its own copy.
pub(super) async fn shared_claim(
    client: &Client,
    namespace: &str,
    name: &str,
    objects: &[Value],
) -> Result<Option<String>, Failure> {
    let api = Api::<Deployment>::namespaced(client.clone(), namespace);
    let others = ListParams::default().labels(&format!(
        "{WORKLOAD_NAME_LABEL},{WORKLOAD_NAME_LABEL}!={name}"
    ));
    let listed = federation::answer(
        Asked::of("list", "deployments").within(namespace),
        api.list(&others),
    )
    .await?;
    for mover in listed
        .iter()
        .map(|deployment| json!(deployment))
        .filter(is_mover)
    {
        let copied: Vec<_> = RehearsalObjects::claims_of(&mover).collect();
        let is_copied = |object: &&Value| {
            object["kind"] == "PersistentVolumeClaim"
                && copied
                    .iter()
                    .any(|claim| object["metadata"]["name"] == *claim)
        };
        if let Some(claim) = objects.iter().find(is_copied) {
            let other = clean(fields::label(&mover, WORKLOAD_NAME_LABEL).unwrap_or_default());
            return Ok(Some(format!(
                "workload '{other}' copies {} too, and the pods of one volume have to fail over together: delete that workload, and federate \
                 both applications as one, with --selector or as the whole namespace",
                title(claim)
            )));
        }
    }
    Ok(None)
}

/// The UIDs of the custom objects that have made pods or claims in the namespace, directly or
/// through other objects. The search ends at a further kind that the user cannot list.
async fn owners(
    client: &Client,
    namespace: &str,
    discovery: &Discovery,
) -> Result<BTreeSet<String>, Failure> {
    let mut owners = Owners::default();
    for (group, kind) in OWNED_KINDS {
        note_owners(client, namespace, &built_in(group, kind), &mut owners).await?;
    }
    for (group, kind) in INDIRECT_KINDS {
        _ = note_owners(client, namespace, &built_in(group, kind), &mut owners).await;
    }
    while let Some(of) = owners.next_kind() {
        let served = discovery
            .get(&of.group)
            .map(ApiGroup::resources_by_stability);
        let mut served = served.into_iter().flatten();
        if let Some((resource, _)) = served.find(|(resource, _)| resource.kind == of.kind) {
            _ = note_owners(client, namespace, &resource, &mut owners).await;
        }
    }
    Ok(owners.into_uids())
}

async fn note_owners(
    client: &Client,
    namespace: &str,
    resource: &ApiResource,
    owners: &mut Owners,
) -> Result<(), Failure> {
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, resource);
    let mut page = ListParams::default().limit(PAGE_OBJECTS);
    loop {
        let question = Asked::of("list", "the application's objects").within(namespace);
        let listed = federation::answer(question, api.list_metadata(&page)).await?;
        for object in listed.items {
            owners.note(&json!({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": object.metadata}));
        }
        match listed.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = page.continue_token(&token),
            None => return Ok(()),
        }
    }
}

async fn selected(
    client: &Client,
    namespace: Option<&str>,
    resource: &ApiResource,
    source: &Source,
) -> Result<Vec<Value>, Failure> {
    let question = Asked::of("list", "the application's objects");
    let (api, question) = match namespace {
        Some(namespace) => (
            Api::<DynamicObject>::namespaced_with(client.clone(), namespace, resource),
            question.within(namespace),
        ),
        None => (Api::all_with(client.clone(), resource), question),
    };
    let listed = federation::answer(
        question,
        api.list(&ListParams::default().labels(&source.label_selector())),
    )
    .await?;
    let objects = listed.iter().map(|object| typed(resource, object));
    Ok(objects.filter(|object| source.selects(object)).collect())
}

fn built_in(group: &str, kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind))
}

fn typed(resource: &ApiResource, object: &DynamicObject) -> Value {
    let mut object = json!(object);
    object["apiVersion"] = json!(resource.api_version);
    object["kind"] = json!(resource.kind);
    object
}

//! Reads the objects of a source from the API server.

use std::collections::BTreeSet;

use hanse_core::{
    source::{OWNED_KINDS, Selection, helm::OF_HELM},
    workload::{SOURCE_LABEL, Source},
};
use hanse_operator_member::cluster::{CallError, allows_sources, bounded, optional};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, ObjectMeta},
    core::GroupVersionKind,
};

use super::survey::{Application, MAX_LISTED, Survey, title, typed};

/// The reason why a source is not captured.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Obstacle {
    pub(super) cause: String,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The source has no object with pods.
    Empty,
    /// A person has to act.
    Stopped,
    /// A new version is on its way.
    Upgrading,
    /// The captured version is not ready.
    Unready,
}

impl Kind {
    pub(super) fn because(self, cause: &str) -> Obstacle {
        Obstacle {
            cause: cause.to_owned(),
            kind: self,
        }
    }
}

impl Obstacle {
    pub(super) fn new(cause: &str) -> Self {
        Kind::Stopped.because(cause)
    }
}

impl From<CallError> for Obstacle {
    fn from(error: CallError) -> Self {
        Self::new(&error.to_string())
    }
}

/// The objects to capture, and the title of each object that stays in the source.
pub(super) async fn read_selection(
    application: Application<'_>,
    survey: &mut Survey,
) -> Result<(Selection, Vec<String>), Obstacle> {
    let namespace = application.namespace;
    if !allows_sources(application.client, namespace).await? {
        return Err(Obstacle::new(&format!(
            "its administrator has not consented: kubectl label namespace {namespace} {SOURCE_LABEL}=allowed"
        )));
    }
    let record = newest_record(application.client, namespace, application.source).await?;
    if record.as_ref().is_some_and(is_pending) {
        return Err(Kind::Upgrading.because("Helm has not finished its last operation"));
    }
    survey.refresh(application, record.as_ref()).await?;
    let mut selection = Selection::default();
    for resource in &survey.kinds {
        add_selected(application, resource, &mut selection).await?;
    }
    if application.has_database {
        selection.take_database(application.captured);
    }
    if !selection.runs() {
        return Err(Kind::Empty.because("it has no Deployment, StatefulSet or DaemonSet"));
    }
    let mut left_behind = survey.left_behind.clone();
    if selection.has_custom_objects() {
        let owners = owners_of_pods_and_claims(application).await?;
        left_behind.extend(selection.leave_owners_behind(&owners).iter().map(title));
    }
    // An account that a pod names may itself name a Secret.
    let mut asked = BTreeSet::new();
    while let Some(id) = selection
        .missing()
        .into_iter()
        .find(|id| !asked.contains(id))
    {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", &id.group_kind.kind));
        // A pod may name an optional object that does not exist.
        if let Some(object) = optional(api_of(application, &resource).get(&id.name)).await? {
            selection.add_named(typed(&resource, &object));
        }
        asked.insert(id);
    }
    survey
        .required
        .iter()
        .for_each(|object| selection.require(object));
    Ok((selection, left_behind))
}

async fn add_selected(
    application: Application<'_>,
    resource: &ApiResource,
    selection: &mut Selection,
) -> Result<(), Obstacle> {
    let (source, kind) = (application.source, &resource.kind);
    let mut which = ListParams::default()
        .labels(&source.label_selector())
        .limit(MAX_LISTED);
    if kind == "Secret" && resource.group.is_empty() {
        which = which.fields("type!=helm.sh/release.v1");
    }
    let Some(listed) = optional(api_of(application, resource).list(&which)).await? else {
        return Ok(());
    };
    if listed
        .metadata
        .continue_
        .is_some_and(|token| !token.is_empty())
    {
        return Err(Obstacle::new(&format!(
            "more than {MAX_LISTED} objects of kind {kind} match: add a `source.selector`"
        )));
    }
    let objects = listed.items.iter().map(|object| typed(resource, object));
    objects
        .filter(|object| source.selects(object))
        .for_each(|object| selection.add(object));
    Ok(())
}

/// The UIDs of the objects that have made pods or claims in the namespace.
async fn owners_of_pods_and_claims(
    application: Application<'_>,
) -> Result<BTreeSet<String>, CallError> {
    let mut owners = BTreeSet::new();
    for (group, kind) in OWNED_KINDS {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
        let listed =
            bounded(api_of(application, &resource).list_metadata(&ListParams::default())).await?;
        let references = listed
            .into_iter()
            .filter_map(|object| object.metadata.owner_references)
            .flatten();
        owners.extend(references.map(|owner| owner.uid));
    }
    Ok(owners)
}

/// Helm judges a release by this record alone: a killed upgrade leaves its pending record behind. Helm may store its records elsewhere
/// than in Secrets.
pub(super) async fn newest_record(
    client: &Client,
    namespace: &str,
    source: &Source,
) -> Result<Option<ObjectMeta>, CallError> {
    let Some(selector) = source.records(OF_HELM) else {
        return Ok(None);
    };
    let api = Api::<Secret>::namespaced(client.clone(), namespace);
    let which = ListParams::default().labels(&selector);
    let records = bounded(api.list_metadata(&which))
        .await?
        .into_iter()
        .map(|record| record.metadata);
    Ok(records.max_by_key(revision_of))
}

pub(super) fn revision_of(record: &ObjectMeta) -> Option<u32> {
    record.labels.as_ref()?.get("version")?.parse().ok()
}

pub(super) fn is_pending(record: &ObjectMeta) -> bool {
    let status = record
        .labels
        .as_ref()
        .and_then(|labels| labels.get("status"));
    status.is_some_and(|status| status.starts_with("pending-") || status == "uninstalling")
}

fn api_of(application: Application<'_>, resource: &ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(application.client.clone(), application.namespace, resource)
}

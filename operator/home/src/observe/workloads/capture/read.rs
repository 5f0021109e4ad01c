//! Reads the objects of a source from the API server.

use std::{collections::BTreeSet, ops::ControlFlow};

use hanse_core::{
    source::{INDIRECT_KINDS, OWNED_KINDS, Owners, Selection, helm::OF_HELM},
    watermark::HelmMark,
    workload::{SOURCE_LABEL, Source},
};
use hanse_operator_member::cluster::{CallError, allows_sources, optional};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, ObjectMeta},
    core::GroupVersionKind,
};
use serde_json::json;

use super::{
    pages::{Budget, List},
    survey::{Application, MAX_LISTED, Survey, title, typed},
};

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

/// The objects to capture, the title of each object that stays in the source, and the age of Helm's
/// newest record.
pub(super) async fn read_selection(
    application: Application<'_>,
    survey: &mut Survey,
) -> Result<(Selection, Vec<String>, Option<HelmMark>), Obstacle> {
    let namespace = application.namespace;
    if !allows_sources(application.client, namespace).await? {
        return Err(Obstacle::new(&format!(
            "its administrator has not consented: `kubectl label namespace {namespace} {SOURCE_LABEL}=allowed`"
        )));
    }
    let record = newest_record(application.client, namespace, application.source).await?;
    if record.as_ref().is_some_and(is_pending) {
        return Err(Kind::Upgrading.because("Helm has not finished its last operation"));
    }
    survey.refresh(application, record.as_ref()).await?;
    let (mut selection, mut budget) = (Selection::default(), Budget::default());
    for resource in &survey.kinds {
        add_selected(application, resource, &mut selection, &mut budget).await?;
    }
    if application.has_database {
        selection.take_database(application.captured);
    }
    if !selection.runs() {
        return Err(Kind::Empty.because("it has no Deployment, StatefulSet or DaemonSet"));
    }
    let mut left_behind = survey.left_behind.clone();
    if selection.has_custom_objects() {
        let owners = owners_of_pods_and_claims(application, survey, &mut budget).await?;
        left_behind.extend(selection.leave_owners_behind(&owners).iter().map(title));
    }
    if application.copies_idle_claims
        && selection
            .objects()
            .iter()
            .any(|it| it["kind"] == "StatefulSet")
    {
        selection.copy_idle_claims(claim_names(application, &mut budget).await?);
    }
    // An account that a pod names may itself name a Secret.
    let mut asked = BTreeSet::new();
    while let Some(id) = selection
        .wanted()
        .into_iter()
        .find(|id| !asked.contains(id))
    {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", &id.group_kind.kind));
        // A pod may name an optional object that does not exist.
        let found = optional(api_of(application, &resource).get(&id.name)).await?;
        if let Some(object) = found.filter(|object| object.metadata.deletion_timestamp.is_none()) {
            let object = typed(&resource, &object);
            budget.spend(&object)?;
            selection.add_named(object);
        }
        asked.insert(id);
    }
    survey
        .required
        .iter()
        .for_each(|object| selection.require(object));
    Ok((selection, left_behind, record.as_ref().and_then(mark_of)))
}

/// Helm labels a record with the time of its creation, or of its last change.
fn mark_of(record: &ObjectMeta) -> Option<HelmMark> {
    let labels = record.labels.as_ref()?;
    let times = ["createdAt", "modifiedAt"].map(|label| labels.get(label)?.parse::<i64>().ok());
    Some(HelmMark {
        revision: revision_of(record)?,
        written: times.into_iter().flatten().max().unwrap_or(0),
    })
}

/// The names of the namespace's claims that are not being deleted.
async fn claim_names(
    application: Application<'_>,
    budget: &mut Budget,
) -> Result<BTreeSet<String>, CallError> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "PersistentVolumeClaim"));
    let mut names = BTreeSet::new();
    let note = |claim: DynamicObject| {
        if claim.metadata.deletion_timestamp.is_none() {
            budget.spend(&json!([claim.metadata.name]))?;
            names.extend(claim.metadata.name);
        }
        Ok(ControlFlow::Continue(()))
    };
    metadata_of(application, &resource).visit(note).await?;
    Ok(names)
}

async fn add_selected(
    application: Application<'_>,
    resource: &ApiResource,
    selection: &mut Selection,
    budget: &mut Budget,
) -> Result<(), Obstacle> {
    let (source, kind) = (application.source, &resource.kind);
    let mut list = application.matching(resource);
    if kind == "Secret" && resource.group.is_empty() {
        list.which = list.which.fields("type!=helm.sh/release.v1");
    }
    let mut matching = 0;
    let add = |object: DynamicObject| {
        matching += 1;
        if matching > MAX_LISTED {
            return Ok(ControlFlow::Break(()));
        }
        let object = typed(resource, &object);
        if source.selects(&object) {
            budget.spend(&object)?;
            selection.add(object);
        }
        Ok(ControlFlow::Continue(()))
    };
    list.visit(add).await?;
    if matching > MAX_LISTED {
        return Err(Obstacle::new(&format!(
            "more than {MAX_LISTED} objects of kind {kind} match: add a `source.selector`"
        )));
    }
    Ok(())
}

/// The UIDs of the custom objects that have made pods or claims in the namespace, directly or
/// through other objects.
async fn owners_of_pods_and_claims(
    application: Application<'_>,
    survey: &Survey,
    budget: &mut Budget,
) -> Result<BTreeSet<String>, CallError> {
    let mut owners = Owners::default();
    for (group, kind) in OWNED_KINDS.into_iter().chain(INDIRECT_KINDS) {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
        match note_owners(metadata_of(application, &resource), &mut owners, budget).await {
            Err(error) if error.lacks_rights() && INDIRECT_KINDS.contains(&(group, kind)) => {}
            listed => listed?,
        }
    }
    while let Some(of) = owners.next_kind() {
        let mut listable = survey.listable.iter();
        if let Some(resource) = listable.find(|kind| of.is(&kind.group, &kind.kind)) {
            note_owners(metadata_of(application, resource), &mut owners, budget).await?;
        }
    }
    Ok(owners.into_uids())
}

async fn note_owners(
    list: List<'_>,
    owners: &mut Owners,
    budget: &mut Budget,
) -> Result<(), CallError> {
    let resource = list.resource;
    let note = |object: DynamicObject| {
        let object = typed(resource, &object);
        for owner in owners.note(&object) {
            budget.spend(owner)?;
        }
        Ok(ControlFlow::Continue(()))
    };
    list.visit(note).await
}

fn metadata_of<'a>(application: Application<'a>, resource: &'a ApiResource) -> List<'a> {
    List {
        which: ListParams::default(),
        is_metadata: true,
        ..application.matching(resource)
    }
}

/// Helm judges a release by this record alone: a killed upgrade leaves its pending record behind.
/// Helm may store its records elsewhere than in Secrets.
pub(super) async fn newest_record(
    client: &Client,
    namespace: &str,
    source: &Source,
) -> Result<Option<ObjectMeta>, CallError> {
    let Some(selector) = source.records(OF_HELM) else {
        return Ok(None);
    };
    let records = List {
        client,
        namespace,
        resource: &ApiResource::erase::<Secret>(&()),
        which: ListParams::default().labels(&selector),
        is_metadata: true,
    };
    let mut newest = None;
    let compare = |record: DynamicObject| {
        let both = newest.take().into_iter().chain([record.metadata]);
        newest = both.max_by_key(revision_of);
        Ok(ControlFlow::Continue(()))
    };
    records.visit(compare).await?;
    Ok(newest)
}

pub(super) fn revision_of(record: &ObjectMeta) -> Option<u32> {
    record.labels.as_ref()?.get("version")?.parse().ok()
}

pub(super) fn is_pending(record: &ObjectMeta) -> bool {
    status_of(record)
        .is_some_and(|status| status.starts_with("pending-") || status == "uninstalling")
}

/// Helm's status of the revision in a record.
pub(super) fn status_of(record: &ObjectMeta) -> Option<&str> {
    Some(record.labels.as_ref()?.get("status")?)
}

fn api_of(application: Application<'_>, resource: &ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(application.client.clone(), application.namespace, resource)
}

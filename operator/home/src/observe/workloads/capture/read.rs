//! Reads the objects of a source from the API server.

use hanse_core::{
    source::{KINDS, Selection},
    workload::{SOURCE_LABEL, Source},
};
use hanse_operator_member::cluster::{CallError, allows_sources, bounded, optional};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
};
use serde_json::{Value, json};

/// The most objects of one kind that a label selector may match.
pub(super) const MAX_LISTED: u32 = 500;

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

pub(super) async fn read_selection(
    client: &Client,
    namespace: &str,
    source: &Source,
) -> Result<Selection, Obstacle> {
    if !allows_sources(client, namespace).await? {
        return Err(Obstacle::new(&format!(
            "its administrator has not consented: kubectl label namespace {namespace} {SOURCE_LABEL}=allowed"
        )));
    }
    if let Some(release) = &source.helm_release
        && is_pending(client, namespace, release).await?
    {
        return Err(Kind::Upgrading.because("Helm has not finished its last operation"));
    }
    let mut selection = Selection::default();
    for (group, version, kind) in KINDS {
        let (api, resource) = api_of(client, namespace, (group, version, kind));
        let mut which = ListParams::default()
            .labels(&source.label_selector())
            .limit(MAX_LISTED);
        if kind == "Secret" {
            which = which.fields("type!=helm.sh/release.v1");
        }
        let Some(listed) = optional(api.list(&which)).await? else {
            continue;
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
        let objects = listed.items.iter().map(|object| typed(&resource, object));
        objects
            .filter(|object| source.selects(object))
            .for_each(|object| selection.add(object));
    }
    if !selection.runs() {
        return Err(Kind::Empty.because("it has no Deployment, StatefulSet or DaemonSet"));
    }
    for id in selection.missing() {
        let (api, resource) = api_of(client, namespace, ("", "v1", &id.group_kind.kind));
        // A pod may name an optional object that does not exist.
        if let Some(object) = optional(api.get(&id.name)).await? {
            selection.add(typed(&resource, &object));
        }
    }
    Ok(selection)
}

async fn is_pending(client: &Client, namespace: &str, release: &str) -> Result<bool, CallError> {
    let labels = format!(
        "owner=helm,name={release},status in (pending-install,pending-upgrade,pending-rollback,uninstalling)"
    );
    let api = Api::<Secret>::namespaced(client.clone(), namespace);
    let records = bounded(api.list_metadata(&ListParams::default().labels(&labels))).await?;
    Ok(!records.items.is_empty())
}

fn api_of(
    client: &Client,
    namespace: &str,
    (group, version, kind): (&str, &str, &str),
) -> (Api<DynamicObject>, ApiResource) {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    (
        Api::namespaced_with(client.clone(), namespace, &resource),
        resource,
    )
}

/// The items of a list have no kind.
pub(super) fn typed(resource: &ApiResource, object: &DynamicObject) -> Value {
    let mut object = json!(object);
    object["apiVersion"] = json!(resource.api_version);
    object["kind"] = json!(resource.kind);
    object
}

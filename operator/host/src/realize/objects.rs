//! The objects of this cluster, of any kind. [`Objects`] discovers the served kinds, and makes the
//! calls that read and write.
//!
//! - [`id`], [`marks`], [`owned`], [`injected`]: an object's identity, Hanse's marks on it, and the
//!   managers of its fields. The marks are the labels and annotations that tie an object to its
//!   workload.
//! - [`inventory`], [`inventories`]: the stored list of each workload's objects. [`marked`] finds
//!   the objects of a lost inventory.
//! - [`live`], [`autoscalers`], [`pod_lists`], [`waits`]: the watches and caches. [`scope`] finds a
//!   workload's pods.
//! - [`stop`] stops an object, [`claims`] protects its volumes, and [`used`] finds the reasons not
//!   to delete it.
//! - [`hold`] stops the pods of a source without changing the source's objects.
//! - [`chart`] and [`limits`] read the settings and the bounds of the containers that Hanse adds.
//! - [`applier`]: the `ServiceAccount` with whose permissions the objects are written.

pub(super) mod applier;
pub(super) mod autoscalers;
pub(super) mod chart;
pub(super) mod claims;
pub(super) mod hold;
pub(super) mod id;
pub(super) mod injected;
pub(super) mod inventories;
pub(super) mod inventory;
pub(super) mod limits;
pub(crate) mod live;
pub(super) mod marked;
pub(super) mod marks;
pub(super) mod owned;
pub(super) mod pod_lists;
pub(super) mod scope;
pub(super) mod stop;
pub(super) mod used;
pub(super) mod waits;

use std::{collections::BTreeMap, ops::ControlFlow};

use hanse_core::{
    id::WorkloadKey,
    workload::{GroupKind, ScalePath, without_fence},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, Cluster, bounded, creating, merging, optional};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, Resource as _,
    api::{
        ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PropagationPolicy,
    },
    core::{GroupVersionKind, ObjectMeta, Request},
    discovery::{self, Scope},
};
use parking_lot::Mutex;
use serde_json::{Value, json};

use self::{
    applier::{Bindings, impersonate},
    id::ObjectId,
};

/// A kind as this API server serves it.
#[derive(Clone)]
pub(crate) struct Kind {
    pub(crate) resource: ApiResource,
    pub(crate) namespaced: bool,
}

/// The value of [`names::ADOPTED_ANNOTATION`] on an object that was adopted, and then given to
/// another workload.
pub(crate) const HANDED_OVER: &str = "handed-over";

/// The field of a `StatefulSet` that decides when Kubernetes deletes its PVCs.
pub(crate) const CLAIM_POLICY: &str = "persistentVolumeClaimRetentionPolicy";

/// The replica count of an object in this host, and the path of the field that holds the count.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Count {
    pub(crate) path: ScalePath,
    pub(crate) replicas: u32,
    /// Whether the object is stopped, or other hosts run some of its replicas. Scaling down must
    /// then delete no PVC.
    pub(crate) is_partial: bool,
}

/// A request that carries a whole manifest.
#[derive(Clone, Copy)]
pub(crate) enum Write<'a> {
    /// Server-side apply.
    Apply(&'a PatchParams),
    /// A dry run of creating the object. `Conflict` means that the object is valid and already
    /// exists.
    TryCreate,
}

impl Write<'_> {
    pub(crate) fn stores(self) -> bool {
        matches!(self, Self::Apply(how) if !how.dry_run)
    }
}

/// A request about one pod.
#[derive(Clone, Copy)]
pub(crate) enum PodAction<'a> {
    Delete,
    /// Deletes the pod with a grace period of 0, without waiting for its kubelet.
    DeleteAtOnce,
    /// Evicts the pod, if its `PodDisruptionBudget`s allow that.
    Evict,
    Merge(&'a Value),
}

/// The identity that the API server authorizes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Actor {
    Operator,
    /// The impersonated `ServiceAccount` of the object's namespace.
    Applier,
}

impl Actor {
    /// Returns the identity that applies a workload's manifests.
    pub(crate) fn of(cluster: &Cluster) -> Self {
        match cluster.isolation.workload_role {
            Some(_) => Self::Applier,
            None => Self::Operator,
        }
    }
}

fn bad_request(error: impl std::fmt::Display) -> CallError {
    CallError::Refused {
        code: 400,
        message: error.to_string(),
    }
}

/// The page size of list requests.
const PAGE: u32 = 500;

/// A kind in one version.
type KindVersion = (GroupKind, String);

/// Discovers a kind in `version`. Returns `NotFound` if the API server does not serve that version
/// now.
pub(crate) async fn served(
    client: &Client,
    of: &GroupKind,
    version: &str,
) -> Result<Kind, CallError> {
    let wanted = GroupVersionKind::gvk(&of.group, version, &of.kind);
    match bounded(discovery::pinned_kind(client, &wanted)).await {
        Ok((resource, capabilities)) => Ok(Kind {
            resource,
            namespaced: capabilities.scope == Scope::Namespaced,
        }),
        Err(CallError::NotFound { .. }) => Err(CallError::NotFound {
            message: format!("this cluster does not serve {of} in version {version}"),
        }),
        Err(error) => Err(error),
    }
}

/// The kind in the version that its group recommends; `None` if it is not served at all.
async fn recommended(client: &Client, of: &GroupKind) -> Result<Option<Kind>, CallError> {
    let group = match bounded(discovery::group(client, &of.group)).await {
        Ok(group) => group,
        Err(CallError::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(error),
    };
    // The group's preferred version may lack the kind.
    let mut resources = group.resources_by_stability().into_iter();
    let found = resources.find(|(resource, _)| resource.kind == of.kind);
    Ok(found.map(|(resource, capabilities)| Kind {
        resource,
        namespaced: capabilities.scope == Scope::Namespaced,
    }))
}

/// The kind in this version or, if that is no longer served, in its group's preferred version;
/// `NotFound` if it is not served at all.
pub(crate) async fn served_in_any_version(
    client: &Client,
    of: &GroupKind,
    version: &str,
) -> Result<Kind, CallError> {
    match served(client, of, version).await {
        Err(CallError::NotFound { message }) => {
            let other = recommended(client, of).await?;
            other.ok_or(CallError::NotFound { message })
        }
        found => found,
    }
}

/// The objects of this cluster, of any kind.
pub(crate) struct Objects {
    pub(crate) client: Client,
    pub(crate) bindings: Bindings,
    /// The cache of discovered kinds.
    kinds: Mutex<BTreeMap<KindVersion, Kind>>,
}

impl Objects {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            bindings: Bindings::default(),
            kinds: Mutex::default(),
        }
    }

    /// The kind in this version; `NotFound` if this cluster does not serve it. Unknown kinds are
    /// looked up each time, because a CRD may be installed at any moment.
    pub(crate) async fn kind(&self, of: &GroupKind, version: &str) -> Result<Kind, CallError> {
        let key = (of.clone(), version.to_owned());
        if let Some(found) = self.kinds.lock().get(&key) {
            return Ok(found.clone());
        }
        let found = served(&self.client, of, version).await?;
        self.kinds.lock().insert(key, found.clone());
        Ok(found)
    }

    /// The kind in this version or, if that is no longer served, in its group's preferred version.
    /// `None` if the kind is not served at all.
    pub(crate) async fn any_version(
        &self,
        of: &GroupKind,
        version: &str,
    ) -> Result<Option<Kind>, CallError> {
        match self.kind(of, version).await {
            Err(CallError::NotFound { .. }) => recommended(&self.client, of).await,
            kind => kind.map(Some),
        }
    }

    /// Forgets the discovered kinds of this group, because a CRD changed.
    pub(crate) fn forget_group(&self, group: &str) {
        self.kinds.lock().retain(|(of, _), _| of.group != group);
    }

    fn of_kind(&self, kind: &Kind, namespace: &str) -> Api<DynamicObject> {
        if namespace.is_empty() {
            Api::all_with(self.client.clone(), &kind.resource)
        } else {
            Api::namespaced_with(self.client.clone(), namespace, &kind.resource)
        }
    }

    pub(crate) async fn api(
        &self,
        id: &ObjectId,
        version: &str,
    ) -> Result<Api<DynamicObject>, CallError> {
        let kind = self.kind(&id.group_kind(), version).await?;
        Ok(self.of_kind(&kind, &id.namespace))
    }

    /// The object, if it exists. A kind that is not served has no objects.
    pub(crate) async fn get(
        &self,
        id: &ObjectId,
        version: &str,
    ) -> Result<Option<DynamicObject>, CallError> {
        match self.any_version(&id.group_kind(), version).await? {
            Some(kind) => optional(self.of_kind(&kind, &id.namespace).get(&id.name)).await,
            None => Ok(None),
        }
    }

    /// Returns the name of the first object of `kind` that matches `is_sought`. An empty
    /// `namespace` means all namespaces. Reads only metadata, in pages.
    pub(crate) async fn find(
        &self,
        kind: &Kind,
        namespace: &str,
        is_sought: impl Fn(&ObjectMeta) -> bool,
    ) -> Result<Option<String>, CallError> {
        let visit = |found: ObjectMeta| {
            if is_sought(&found) {
                ControlFlow::Break(found.name.unwrap_or_default())
            } else {
                ControlFlow::Continue(())
            }
        };
        let any = ListParams::default();
        self.visit(kind, namespace, any, visit).await
    }

    /// Lists the pods that `which` selects, in pages. If `which` has a limit, reads only the first
    /// page.
    pub(crate) async fn pods(
        &self,
        namespace: &str,
        which: &ListParams,
    ) -> Result<Vec<Value>, CallError> {
        let api: Api<Pod> = Api::namespaced(self.client.clone(), namespace);
        let (mut page, mut pods) = (which.clone().limit(which.limit.unwrap_or(PAGE)), Vec::new());
        loop {
            let found = bounded(api.list(&page)).await?;
            pods.extend(found.items.into_iter().flat_map(serde_json::to_value));
            match found.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) if which.limit.is_none() => page = page.continue_token(&token),
                Some(_) | None => return Ok(pods),
            }
        }
    }

    /// Visits the metadata of the objects of a kind that `which` selects, until `visit` breaks. An
    /// empty `namespace` means all namespaces. Reads in pages.
    pub(crate) async fn visit<T>(
        &self,
        kind: &Kind,
        namespace: &str,
        which: ListParams,
        mut visit: impl FnMut(ObjectMeta) -> ControlFlow<T>,
    ) -> Result<Option<T>, CallError> {
        let api = self.of_kind(kind, namespace);
        let mut page = which.limit(PAGE);
        loop {
            let found = bounded(api.list_metadata(&page)).await?;
            for object in found.items {
                if let ControlFlow::Break(end) = visit(object.metadata) {
                    return Ok(Some(end));
                }
            }
            match found.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => page = page.continue_token(&token),
                None => return Ok(None),
            }
        }
    }

    /// Sends `object`, and returns it as the API server stored it, or would store it.
    pub(crate) async fn write(
        &self,
        id: &ObjectId,
        version: &str,
        object: &Value,
        how: Write<'_>,
        actor: Actor,
    ) -> Result<Value, CallError> {
        let collection = Request::new(self.api(id, version).await?.resource_url());
        let request = match how {
            Write::Apply(how) => collection.patch(&id.name, how, &Patch::Apply(object)),
            Write::TryCreate => {
                let mut dry_run = creating();
                dry_run.dry_run = true;
                collection.create(&dry_run, object.to_string().into_bytes())
            }
        };
        let mut request = request.map_err(bad_request)?;
        if actor == Actor::Applier {
            impersonate(request.headers_mut(), &id.namespace).map_err(bad_request)?;
        }
        let answer: DynamicObject = Box::pin(bounded(self.client.request(request))).await?;
        Ok(serde_json::to_value(answer).unwrap_or_default())
    }

    /// Transfers an object to the workload `heir`, and changes only its marks. `made` is whether
    /// Hanse made the object for the first workload.
    pub(crate) async fn hand_over(
        &self,
        id: &ObjectId,
        version: &str,
        heir: &WorkloadKey,
        made: bool,
    ) -> Result<(), CallError> {
        let marks = json!({"metadata": {
            "labels": marks::labels(heir),
            "annotations": {
                names::WORKLOAD_ANNOTATION: heir.to_string(),
                names::ADOPTED_ANNOTATION: (!made).then_some(HANDED_OVER),
            },
        }});
        self.merge(id, version, &marks).await
    }

    /// Patches only the replica count of an object, so that a problem in the rest of its manifest
    /// cannot block the scaling.
    pub(crate) async fn scale(
        &self,
        id: &ObjectId,
        version: &str,
        count: &Count,
    ) -> Result<(), CallError> {
        let mut patch = json!({});
        count.path.set(&mut patch, json!(count.replicas));
        // Also for the StatefulSets of other groups, such as OpenKruise's. An API server drops the
        // field where it is unknown.
        if count.is_partial && id.kind == "StatefulSet" {
            patch["spec"][CLAIM_POLICY] = json!({"whenScaled": "Retain"});
        }
        self.merge(id, version, &patch).await
    }

    /// Suspends an object, and changes nothing else.
    pub(crate) async fn suspend(&self, id: &ObjectId, version: &str) -> Result<(), CallError> {
        self.merge(id, version, &json!({"spec": {"suspend": true}}))
            .await
    }

    /// Removes the fence sidecar from the pods of an object that outlives its workload.
    pub(crate) async fn unfence(
        &self,
        id: &ObjectId,
        version: &str,
        object: &DynamicObject,
    ) -> Result<(), CallError> {
        let object = serde_json::to_value(object).unwrap_or_default();
        let Some(patch) = without_fence(&object) else {
            return Ok(());
        };
        match self.patch(id, version, &Patch::Strategic(patch)).await {
            Err(error) if error.is_transient() => Err(error),
            // The containers of a Pod or a Job cannot change.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Removes the fence sidecar from an object's pods, and Hanse's marks from the object. The
    /// object is not deleted.
    pub(crate) async fn leave(
        &self,
        id: &ObjectId,
        version: &str,
        object: &DynamicObject,
    ) -> Result<(), CallError> {
        self.unfence(id, version, object).await?;
        let marks = json!({"metadata": {
            "labels": BTreeMap::from(marks::LABELS.map(|key| (key, Value::Null))),
            "annotations": BTreeMap::from(marks::ANNOTATIONS.map(|key| (key, Value::Null))),
        }});
        self.merge(id, version, &marks).await
    }

    pub(crate) async fn merge(
        &self,
        id: &ObjectId,
        version: &str,
        patch: &Value,
    ) -> Result<(), CallError> {
        self.patch(id, version, &Patch::Merge(patch.clone())).await
    }

    async fn patch(
        &self,
        id: &ObjectId,
        version: &str,
        patch: &Patch<Value>,
    ) -> Result<(), CallError> {
        let Some(kind) = self.any_version(&id.group_kind(), version).await? else {
            return Ok(());
        };
        let api = self.of_kind(&kind, &id.namespace);
        optional(api.patch(&id.name, &merging(), patch))
            .await
            .map(drop)
    }

    /// Deletes a pod, with its UID as a precondition.
    pub(crate) async fn delete_pod(&self, pod: &Value, actor: Actor) -> Result<(), CallError> {
        self.change_pod(pod, PodAction::Delete, actor).await
    }

    /// Changes a pod, unless it is gone.
    pub(crate) async fn change_pod(
        &self,
        pod: &Value,
        action: PodAction<'_>,
        actor: Actor,
    ) -> Result<(), CallError> {
        let field = |name: &str| pod["metadata"][name].as_str().unwrap_or_default();
        let exactly = DeleteParams::default().preconditions(kube::api::Preconditions {
            uid: Some(field("uid").to_owned()),
            resource_version: None,
        });
        let (pods, name) = (
            Request::new(Pod::url_path(&(), Some(field("namespace")))),
            field("name"),
        );
        let request = match action {
            PodAction::Delete => pods.delete(name, &exactly),
            PodAction::DeleteAtOnce => pods.delete(name, &exactly.grace_period(0)),
            PodAction::Merge(patch) => pods.patch(name, &merging(), &Patch::Merge(patch)),
            PodAction::Evict => {
                let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}, "deleteOptions": exactly});
                pods.create_subresource(
                    "eviction",
                    name,
                    &creating(),
                    eviction.to_string().into_bytes(),
                )
            }
        };
        let mut request = request.map_err(bad_request)?;
        if actor == Actor::Applier {
            impersonate(request.headers_mut(), field("namespace")).map_err(bad_request)?;
        }
        optional(self.client.request::<Value>(request))
            .await
            .map(drop)
    }

    /// Requests the deletion of an object and its dependents, with its UID as a precondition. Uses
    /// foreground deletion, so the object is gone only after its pods are.
    pub(crate) async fn delete(
        &self,
        id: &ObjectId,
        version: &str,
        object: &DynamicObject,
    ) -> Result<(), CallError> {
        let Some(kind) = self.any_version(&id.group_kind(), version).await? else {
            return Ok(());
        };
        let parameters = DeleteParams {
            propagation_policy: Some(PropagationPolicy::Foreground),
            preconditions: Some(kube::api::Preconditions {
                uid: object.metadata.uid.clone(),
                resource_version: None,
            }),
            ..DeleteParams::default()
        };
        let api = self.of_kind(&kind, &id.namespace);
        optional(api.delete(&id.name, &parameters)).await.map(drop)
    }
}

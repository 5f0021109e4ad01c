//! Finds the pods and the Events of a workload by their owner references.

use std::collections::BTreeSet;

use hanse_core::{
    health::labels_of_pods,
    id::ObjectName,
    inspection::{EventRow, Ownership, PodRow, Response},
    workload::GroupKind,
};
use hanse_operator_member::cluster::{CallError, bounded, optional};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, ObjectMeta},
};
use serde_json::Value;

/// The page size of list requests. The timeout of a request bounds the number of pages.
const PAGE: u32 = 500;

/// The most pods and Events in a response. With messages of 1,024 characters, this many Events
/// still fit.
const MAX_PODS: usize = 1_000;
const MAX_EVENTS: usize = 100;

/// The kinds in the chain of owners between a built-in kind and its pods.
const INTERMEDIATE: [(&str, &str); 2] = [("apps", "ReplicaSet"), ("batch", "Job")];

/// The further kinds that the controller of a custom kind may create.
const OF_OPERATORS: [(&str, &str); 3] = [
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
];

/// The kind and the name of the custom object in the chain of owners between a job and its pods.
fn custom_child(job: &Value) -> Option<(ApiResource, &str)> {
    let of = GroupKind::of(job);
    let (kind, name) = match (of.group.as_str(), of.kind.as_str()) {
        ("ray.io", "RayJob") => (
            GroupVersionKind::gvk("ray.io", "v1", "RayCluster"),
            "/status/rayClusterName",
        ),
        ("trainer.kubeflow.org", "TrainJob") => (
            GroupVersionKind::gvk("jobset.x-k8s.io", "v1alpha2", "JobSet"),
            "/metadata/name",
        ),
        _ => return None,
    };
    let name = job
        .pointer(name)?
        .as_str()
        .filter(|name| name.parse::<ObjectName>().is_ok())?;
    Some((ApiResource::from_gvk(&kind), name))
}

/// A workload's objects in its namespace.
#[derive(Default)]
pub(crate) struct Scope {
    /// Empty if the workload has no namespaced object here.
    pub(crate) namespace: String,
    ownership: Ownership,
    /// The first [`MAX_PODS`] pods, by name.
    pub(crate) pods: Vec<Value>,
    more_pods: usize,
}

impl Scope {
    /// `objects` are the [live objects](super::inventories::Inventories::live_objects) of the
    /// workload.
    pub(crate) async fn read(client: &Client, objects: &[Value]) -> Result<Self, CallError> {
        let field =
            |object: &Value, name: &str| object["metadata"][name].as_str().map(str::to_owned);
        let Some(namespace) = objects.iter().find_map(|object| field(object, "namespace")) else {
            return Ok(Self::default());
        };
        let mut scope = Self {
            namespace,
            ownership: Ownership::new(
                objects
                    .iter()
                    .filter_map(|object| field(object, "uid"))
                    .collect(),
            ),
            ..Self::default()
        };
        let has_custom = objects
            .iter()
            .any(|object| GroupKind::of(object).is_custom());
        for (group, kind) in INTERMEDIATE
            .iter()
            .chain(OF_OPERATORS.iter().filter(|_| has_custom))
        {
            let (api, mut page) = (scope.api(client, group, kind), Some(first_page("")));
            while let Some(params) = page {
                let found = bounded(api.list_metadata(&params)).await?;
                for object in &found.items {
                    scope.note(&object.metadata);
                }
                page = next_page(params, found.metadata.continue_);
            }
        }
        for (resource, name) in objects.iter().filter_map(custom_child) {
            let api: Api<DynamicObject> =
                Api::namespaced_with(client.clone(), &scope.namespace, &resource);
            if let Some(child) = optional(api.get_metadata(name)).await? {
                scope.note(&child.metadata);
            }
        }
        // The label selector is only an optimization. It is used if a single object runs pods.
        let selectors: BTreeSet<_> = objects
            .iter()
            .filter(|object| GroupKind::of(object).has_pods())
            .map(labels_of_pods)
            .collect();
        let selector = selectors
            .first()
            .filter(|_| selectors.len() == 1 && !has_custom)
            .cloned()
            .flatten();
        let (api, mut page) = (
            scope.api(client, "", "Pod"),
            Some(first_page(&selector.unwrap_or_default())),
        );
        while let Some(params) = page {
            let found = bounded(api.list(&params)).await?;
            found.items.into_iter().for_each(|pod| scope.add_pod(pod));
            page = next_page(params, found.metadata.continue_);
        }
        Ok(scope)
    }

    fn api(&self, client: &Client, group: &str, kind: &str) -> Api<DynamicObject> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
        Api::namespaced_with(client.clone(), &self.namespace, &resource)
    }

    /// Records an object's controller. Returns whether the object belongs to the workload, as far
    /// as its owners are known.
    fn note(&mut self, metadata: &ObjectMeta) -> bool {
        let uid = metadata.uid.clone().unwrap_or_default();
        let mut owners = metadata.owner_references.iter().flatten();
        if let Some(controller) = owners.find(|owner| owner.controller == Some(true)) {
            self.ownership.add(uid.clone(), controller.uid.clone());
        }
        self.ownership.includes(&uid)
    }

    fn add_pod(&mut self, mut pod: DynamicObject) {
        if !self.note(&pod.metadata) {
            return;
        }
        if self.pods.len() < MAX_PODS {
            pod.metadata.managed_fields = None;
            self.pods.extend(serde_json::to_value(pod));
        } else {
            self.more_pods += 1;
        }
    }

    pub(crate) fn pod_rows(&self) -> Response {
        Response::Pods(self.pods.iter().map(PodRow::of).collect(), self.more_pods)
    }

    pub(crate) async fn events(&self, client: &Client) -> Result<Response, CallError> {
        let (mut rows, mut older) = (Vec::new(), 0);
        let api = self.api(client, "", "Event");
        let mut page = (!self.namespace.is_empty()).then(|| first_page(""));
        while let Some(params) = page {
            let found = bounded(api.list(&params)).await?;
            for event in found.items.into_iter().flat_map(serde_json::to_value) {
                if event["involvedObject"]["uid"]
                    .as_str()
                    .is_some_and(|uid| self.ownership.includes(uid))
                {
                    rows.push(EventRow::of(&event));
                }
            }
            rows.sort_by(|a, b| a.last_seen.cmp(&b.last_seen));
            older += rows.drain(..rows.len().saturating_sub(MAX_EVENTS)).count();
            page = next_page(params, found.metadata.continue_);
        }
        Ok(Response::Events(rows, older))
    }
}

fn first_page(selector: &str) -> ListParams {
    ListParams::default().labels(selector).limit(PAGE)
}

fn next_page(params: ListParams, token: Option<String>) -> Option<ListParams> {
    Some(params.continue_token(&token.filter(|token| !token.is_empty())?))
}

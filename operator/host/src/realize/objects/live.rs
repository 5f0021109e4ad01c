//! The watch cache of the objects that carry Hanse's marks: one watch per kind, started on demand.
//!
//! A change to an object queues a round for its workload. An object that was deleted is remembered
//! as gone, so that the next round applies it again. While the API server cannot be reached the
//! last known objects stay.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::{StreamExt, pin_mut};
use hanse_core::{
    fields,
    health::{self, End},
    id::{Digest, WorkloadKey},
    workload::GroupKind,
};
use hanse_crds::names;
use hanse_operator_member::cluster::{
    Failures, optional, restarting, watching,
    work_queue::{WorkQueue, backoff},
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
    runtime::{WatchStreamExt, watcher},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    id::ObjectId,
    marks::{observer_of, workload_of},
    owned::light,
    served_in_any_version,
};

/// The live objects that carry Hanse's marks. Cheap to clone; all clones share one state.
#[derive(Clone)]
pub(crate) struct ObjectCache {
    client: Client,
    work_queue: WorkQueue<WorkloadKey>,
    objects: Arc<Mutex<BTreeMap<ObjectId, (WorkloadKey, State)>>>,
    watched: Arc<Mutex<BTreeSet<GroupKind>>>,
    /// The objects that were seen to have completed or failed. A Job's TTL can delete it before a
    /// round sees it. Each entry has the hash of the object's manifest, because another object may
    /// have taken the name.
    ended: Arc<Mutex<BTreeMap<ObjectId, (End, Digest)>>>,
    /// The workloads whose source is this member.
    pub(crate) sources: Arc<Mutex<BTreeSet<WorkloadKey>>>,
    stop: CancellationToken,
}

/// The latest known state of an object.
#[derive(Debug)]
enum State {
    Present(CachedObject),
    /// The object was deleted. Holds the `resourceVersion` of the deletion, if the watch has shown
    /// it.
    Gone(Option<u64>),
}

impl State {
    fn present(&self) -> Option<&CachedObject> {
        match self {
            Self::Present(seen) => Some(seen),
            Self::Gone(_) => None,
        }
    }

    fn is_gone(&self) -> bool {
        self.present().is_none()
    }

    /// Whether `seen` adds nothing to this state. A watch's events are in order, but the response
    /// to a call can arrive after the event of a later deletion.
    fn outdates(&self, seen: &CachedObject, origin: Origin) -> bool {
        match self {
            Self::Present(known) => !seen.is_newer(known),
            Self::Gone(deletion) => {
                let both = seen.revision.zip(*deletion);
                origin == Origin::Answer && both.is_some_and(|(seen, deletion)| seen < deletion)
            }
        }
    }
}

/// How an object has reached this process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Watch,
    Answer,
}

/// An object serialized as JSON text, because a parsed `Value` takes several times the memory.
#[derive(Debug)]
struct CachedObject {
    /// The object's `resourceVersion`; `None` if it is not a number.
    revision: Option<u64>,
    text: Box<str>,
}

impl CachedObject {
    fn of(object: &Value) -> Self {
        let revision = object["metadata"]["resourceVersion"].as_str();
        Self {
            revision: revision.and_then(|revision| revision.parse().ok()),
            text: object.to_string().into(),
        }
    }

    /// Whether this object was written after `other`. Also true if either revision is unknown.
    fn is_newer(&self, other: &Self) -> bool {
        let both = self.revision.zip(other.revision);
        both.is_none_or(|(own, other)| own > other)
    }
}

impl ObjectCache {
    pub(crate) fn new(
        client: Client,
        work_queue: WorkQueue<WorkloadKey>,
        stop: CancellationToken,
    ) -> Self {
        Self {
            client,
            work_queue,
            objects: Arc::default(),
            watched: Arc::default(),
            ended: Arc::default(),
            sources: Arc::default(),
            stop,
        }
    }

    pub(crate) fn get(&self, id: &ObjectId) -> Option<Value> {
        let objects = self.objects.lock();
        let (_, object) = objects.get(id)?;
        serde_json::from_str(&object.present()?.text).ok()
    }

    /// Whether the object exists and belongs to this workload.
    pub(crate) fn is_of(&self, id: &ObjectId, key: &WorkloadKey) -> bool {
        let objects = self.objects.lock();
        let known = objects.get(id);
        known.is_some_and(|(of, object)| of == key && !object.is_gone())
    }

    /// Whether the object was deleted, other than after it had ended.
    pub(crate) fn is_gone(&self, id: &ObjectId) -> bool {
        let gone = self
            .objects
            .lock()
            .get(id)
            .is_some_and(|(_, object)| object.is_gone());
        gone && !self.has_ended(id)
    }

    /// Whether the newest object of this id was seen to have ended, even if it is gone.
    pub(crate) fn has_ended(&self, id: &ObjectId) -> bool {
        self.ended.lock().contains_key(id)
    }

    /// How the newest object of this id has ended, even if it is gone, with the hash of its
    /// manifest.
    pub(crate) fn end(&self, id: &ObjectId) -> Option<(End, Digest)> {
        self.ended.lock().get(id).cloned()
    }

    /// Queues a round for the workload of an object.
    pub(crate) fn mark(&self, id: &ObjectId) {
        if let Some((key, _)) = self.objects.lock().get(id) {
            self.work_queue.mark(key.clone());
        }
    }

    /// Forgets that these objects have ended: they are no longer wanted.
    pub(crate) fn forget_ended(&self, ids: &BTreeSet<ObjectId>) {
        self.ended.lock().retain(|id, _| !ids.contains(id));
    }

    /// Forgets the deleted objects of workloads that are not placed here.
    pub(crate) fn forget_gone(&self, is_placed: impl Fn(&WorkloadKey) -> bool) {
        let mut objects = self.objects.lock();
        objects.retain(|_, (key, object)| !object.is_gone() || is_placed(key));
    }

    /// Starts a watch for each kind that is not watched yet, in the given API version.
    pub(crate) fn watch(&self, kinds: Vec<(GroupKind, String)>) {
        for (kind, version) in kinds {
            if self.watched.lock().insert(kind.clone()) {
                let live = self.clone();
                tokio::spawn(async move {
                    let stop = live.stop.clone();
                    stop.run_until_cancelled(restarting(|| {
                        live.keep(kind.clone(), version.clone())
                    }))
                    .await;
                });
            }
        }
    }

    /// Watches a kind in this version, and once that is no longer served, in another version.
    async fn keep(&self, kind: GroupKind, version: String) {
        let mut failures = 0;
        loop {
            match served_in_any_version(&self.client, &kind, &version).await {
                Ok(found) => {
                    if Box::pin(self.follow(&kind, &found.resource)).await {
                        failures = 0;
                    }
                }
                Err(error) => warn!(%kind, %error, "watch failed, retrying"),
            }
            tokio::time::sleep(backoff(failures)).await;
            failures += 1;
        }
    }

    /// Watches a kind until it is no longer served in this version. Returns whether the kind was
    /// listed successfully at least once.
    async fn follow(&self, kind: &GroupKind, resource: &ApiResource) -> bool {
        let version = &resource.version;
        let api: Api<DynamicObject> = Api::all_with(self.client.clone(), resource);
        let marked = watching().labels(names::WORKLOAD_LABEL);
        let events = watcher(api, marked).default_backoff();
        pin_mut!(events);
        let (mut listed, mut was_served) = (BTreeSet::new(), false);
        let mut failures = Failures::default();
        while let Some(event) = events.next().await {
            if let Some(error) = failures.first(&event) {
                warn!(%kind, %error, "the watch was interrupted");
            }
            match event {
                Ok(watcher::Event::Init) => listed.clear(),
                Ok(watcher::Event::InitApply(object)) => {
                    listed.extend(self.changed(kind, version, &object));
                }
                Ok(watcher::Event::InitDone) => {
                    was_served = true;
                    self.forget_unlisted(kind, &listed);
                }
                Ok(watcher::Event::Apply(object)) => {
                    drop(self.changed(kind, version, &object));
                }
                Ok(watcher::Event::Delete(object)) => {
                    let id = id_of(kind, &object);
                    let deleted = CachedObject::of(&typed(kind, version, &object));
                    self.deleted(&id, Some(&deleted));
                }
                Err(error) if is_not_served(&error) => break,
                Err(_) => {}
            }
        }
        // Kubernetes 1.33 lets an apply recreate an object while its CRD terminates, and sends no
        // event when the object is deleted with the CRD.
        let crds: Api<CustomResourceDefinition> = Api::all(self.client.clone());
        let name = format!("{}.{}", resource.plural, resource.group);
        if kind.is_custom() && matches!(optional(crds.get_metadata(&name)).await, Ok(None)) {
            self.forget_unlisted(kind, &BTreeSet::new());
        }
        was_served
    }

    fn changed(&self, kind: &GroupKind, version: &str, object: &DynamicObject) -> Option<ObjectId> {
        let id = id_of(kind, object);
        let is_observed = |key: &WorkloadKey| self.sources.lock().contains(key);
        let observer = || observer_of(&object.metadata).filter(is_observed);
        let key = workload_of(&object.metadata).or_else(observer)?;
        let value = light(typed(kind, version, object));
        if self.store(&id, &key, &value, Origin::Watch) {
            self.work_queue.mark(key);
        }
        Some(id)
    }

    /// Stores the API server's answer to a call, before the watch shows the object.
    pub(crate) fn put(&self, id: &ObjectId, key: &WorkloadKey, value: &Value) {
        self.store(id, key, value, Origin::Answer);
    }

    /// Caches `value`, unless the cached state is at least as new. Returns whether the cache
    /// changed.
    fn store(&self, id: &ObjectId, key: &WorkloadKey, value: &Value, origin: Origin) -> bool {
        let mut objects = self.objects.lock();
        let (known, seen) = (objects.get(id), CachedObject::of(value));
        if known.is_some_and(|(_, known)| known.outdates(&seen, origin)) {
            return false;
        }
        match health::end(value) {
            // A task that is being removed was forgotten on purpose.
            Some(_) if fields::is_deleting(value) => None,
            Some(end) => {
                let manifest = fields::annotation(value, names::MANIFEST_ANNOTATION);
                // A task from an older operator gets its hash when it is applied again.
                let manifest = manifest
                    .and_then(|hash| hash.parse().ok())
                    .unwrap_or(Digest([0; 32]));
                self.ended.lock().insert(id.clone(), (end, manifest))
            }
            None => self.ended.lock().remove(id),
        };
        objects.insert(id.clone(), (key.clone(), State::Present(seen)));
        true
    }

    /// Records the deletion of an object whose last state was `last`. Keeps a newer object that was
    /// created with the same name since.
    fn deleted(&self, id: &ObjectId, last: Option<&CachedObject>) {
        let mut objects = self.objects.lock();
        let Some((key, object)) = objects.get_mut(id) else {
            return;
        };
        let revision = last.and_then(|last| last.revision);
        match object {
            State::Present(known) if last.is_some_and(|last| known.is_newer(last)) => {}
            State::Present(_) => {
                *object = State::Gone(revision);
                self.work_queue.mark(key.clone());
            }
            State::Gone(deletion) => *deletion = revision.or(*deletion),
        }
    }

    fn forget_unlisted(&self, kind: &GroupKind, listed: &BTreeSet<ObjectId>) {
        let known: Vec<ObjectId> = self.objects.lock().keys().cloned().collect();
        let of_kind = known.iter().filter(|id| id.group_kind() == *kind);
        of_kind
            .filter(|id| !listed.contains(id))
            .for_each(|id| self.deleted(id, None));
    }
}

/// Whether the API server does not know the resource that was to be watched.
fn is_not_served(error: &watcher::Error) -> bool {
    let status = match error {
        watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status))
        | watcher::Error::WatchFailed(kube::Error::Api(status))
        | watcher::Error::WatchError(status) => status,
        _ => return false,
    };
    status.code == 404
}

/// The object with its version and kind, which the items of a list do not carry.
pub(crate) fn typed(
    GroupKind { group, kind }: &GroupKind,
    version: &str,
    object: &DynamicObject,
) -> Value {
    let mut value = serde_json::to_value(object).unwrap_or_default();
    value["apiVersion"] = if group.is_empty() {
        json!(version)
    } else {
        json!(format!("{group}/{version}"))
    };
    value["kind"] = json!(kind);
    value
}

fn id_of(kind: &GroupKind, object: &DynamicObject) -> ObjectId {
    ObjectId {
        group: kind.group.clone(),
        kind: kind.kind.clone(),
        namespace: object.metadata.namespace.clone().unwrap_or_default(),
        name: object.metadata.name.clone().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_late_answer_does_not_revive_a_deleted_object() {
        let unused = kube::Config::new("http://127.0.0.1:1".parse().unwrap());
        let client = Client::try_from(unused).unwrap();
        let live = ObjectCache::new(client, WorkQueue::new(), CancellationToken::new());
        let key: WorkloadKey = "acme/shop/web".parse().unwrap();
        let id = ObjectId {
            group: "apps".to_owned(),
            kind: "Deployment".to_owned(),
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
        };
        let at = |revision: u64| json!({"metadata": {"resourceVersion": revision.to_string()}});

        live.store(&id, &key, &at(10), Origin::Watch);
        live.deleted(&id, Some(&CachedObject::of(&at(12))));
        live.put(&id, &key, &at(11));
        assert!(live.is_gone(&id));

        live.put(&id, &key, &at(13));
        assert_eq!(live.get(&id), Some(at(13)));

        // After etcd was restored from a backup, the watch shows lower revisions.
        live.deleted(&id, Some(&CachedObject::of(&at(14))));
        live.store(&id, &key, &at(5), Origin::Watch);
        assert_eq!(live.get(&id), Some(at(5)));
    }

    #[test]
    fn an_item_of_a_list_gets_its_version_and_kind() {
        let item: DynamicObject =
            serde_json::from_value(json!({"metadata": {"name": "data"}})).unwrap();
        let kind = |group: &str, kind: &str| GroupKind {
            group: group.to_owned(),
            kind: kind.to_owned(),
        };
        assert_eq!(
            typed(&kind("", "PersistentVolumeClaim"), "v1", &item),
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}})
        );
        let job = typed(&kind("batch", "Job"), "v1", &item);
        assert_eq!(job["apiVersion"], "batch/v1");
    }
}

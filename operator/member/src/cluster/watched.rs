//! The objects of one kind in the local API server, kept up to date by one watch.
//!
//! Input: a watch. Output: [`Watched::get`] returns an object, and each change marks the object on
//! the work queues that were registered with [`Watched::tell`]. An object that this version cannot
//! read does not stop the watch: it is kept as unreadable, with the reason. While the API server
//! cannot be reached the last known objects stay.
//!
//! Absent is not deleted: until [`Watched::completed`], an object that is missing here may exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    marker::PhantomData,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use futures::{StreamExt, pin_mut};
use kube::{
    Api, Resource, ResourceExt,
    core::DeserializeGuard,
    runtime::{WatchStreamExt, watcher},
};
use parking_lot::{Mutex, MutexGuard};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{CallError, Failures, work_queue::WorkQueue};

/// The namespace (empty for cluster-scoped kinds) and name of an object.
pub type ObjectKey = (String, String);

/// An object, or why it cannot be read.
pub type Readable<K> = Result<Arc<K>, String>;

/// How an object is held between two looks at it.
pub trait Held<K>: Clone {
    fn hold(object: K) -> Result<Self, String>;
    fn read(&self) -> Readable<K>;
}

impl<K> Held<K> for Arc<K> {
    fn hold(object: K) -> Result<Self, String> {
        Ok(Self::new(object))
    }

    fn read(&self) -> Readable<K> {
        Ok(self.clone())
    }
}

/// As JSON, which takes a fraction of the memory: for objects of which there are many, and which
/// are looked at one by one.
#[derive(Debug, Clone)]
pub struct Text(Arc<str>);

impl<K: Serialize + DeserializeOwned> Held<K> for Text {
    fn hold(object: K) -> Result<Self, String> {
        let text = serde_json::to_string(&object);
        text.map(|text| Self(text.into()))
            .map_err(|error| error.to_string())
    }

    fn read(&self) -> Readable<K> {
        let object = serde_json::from_str(&self.0);
        object.map(Arc::new).map_err(|error| error.to_string())
    }
}

/// The objects of one kind. Cheap to clone; all clones share them.
#[derive(Debug)]
pub struct Watched<K, H = Arc<K>> {
    inner: Arc<Inner<H>>,
    kind: PhantomData<fn() -> K>,
}

/// The cached form of each object, or the reason for which it cannot be parsed.
type Objects<H> = BTreeMap<ObjectKey, Result<H, String>>;

#[derive(Debug)]
struct Inner<H> {
    objects: Mutex<Objects<H>>,
    /// The revision of the last deletion that the watch delivered. It is read and written under the
    /// lock of `objects`.
    last_deletion: AtomicU64,
    listeners: Mutex<Vec<WorkQueue<ObjectKey>>>,
    complete: watch::Sender<bool>,
    /// Counts changes, for readers of all objects.
    version: watch::Sender<u64>,
}

impl<K, H> Clone for Watched<K, H> {
    fn clone(&self) -> Self {
        Self {
            inner: self.inner.clone(),
            kind: PhantomData,
        }
    }
}

impl<K, H> Default for Watched<K, H> {
    fn default() -> Self {
        Self {
            inner: Arc::new(Inner {
                objects: Mutex::default(),
                last_deletion: AtomicU64::default(),
                listeners: Mutex::default(),
                complete: watch::Sender::new(false),
                version: watch::Sender::new(0),
            }),
            kind: PhantomData,
        }
    }
}

impl<K, H: Held<K>> Watched<K, H> {
    /// The object of that name, if it is there.
    pub fn get(&self, key: &ObjectKey) -> Option<Readable<K>> {
        let held = self.objects().get(key).cloned()?;
        Some(held.and_then(|held| held.read()))
    }

    /// All objects, in the order of their keys.
    pub fn all(&self) -> Vec<(ObjectKey, Readable<K>)> {
        let objects = self.objects();
        let objects = objects.iter().map(|(key, held)| {
            let object = held.as_ref().map_err(Clone::clone);
            (key.clone(), object.and_then(Held::read))
        });
        objects.collect()
    }

    /// Whether the object of that name is there.
    pub fn has(&self, key: &ObjectKey) -> bool {
        self.objects().contains_key(key)
    }

    /// The readable objects of one namespace.
    pub fn in_namespace(&self, namespace: &str) -> Vec<Arc<K>> {
        self.objects()
            .range((namespace.to_owned(), String::new())..)
            .take_while(|(key, _)| key.0 == namespace)
            .filter_map(|(_, held)| held.as_ref().ok()?.read().ok())
            .collect()
    }

    /// The names of all objects.
    pub fn keys(&self) -> BTreeSet<ObjectKey> {
        self.objects().keys().cloned().collect()
    }

    /// Whether the first list is complete.
    #[cfg(test)]
    pub fn is_complete(&self) -> bool {
        *self.inner.complete.borrow()
    }

    /// Waits until the first list is complete.
    pub async fn completed(&self) {
        let mut complete = self.inner.complete.subscribe();
        // The sender is in `self`, so the channel does not close: this returns when the value is
        // true.
        let _ = complete.wait_for(|complete| *complete).await;
    }

    /// Changes whenever any object changes.
    pub fn version(&self) -> watch::Receiver<u64> {
        self.inner.version.subscribe()
    }

    /// Marks every object on `work_queue`, now and whenever it changes.
    pub fn tell(&self, work_queue: &WorkQueue<ObjectKey>) {
        work_queue.mark_all(self.keys());
        self.listeners().push(work_queue.clone());
    }

    fn objects(&self) -> MutexGuard<'_, Objects<H>> {
        self.inner.objects.lock()
    }

    fn listeners(&self) -> MutexGuard<'_, Vec<WorkQueue<ObjectKey>>> {
        self.inner.listeners.lock()
    }

    fn changed(&self, keys: &BTreeSet<ObjectKey>) {
        for listener in self.listeners().iter() {
            listener.mark_all(keys.iter().cloned());
        }
        self.inner.version.send_modify(|version| *version += 1);
    }
}

impl<K: Resource, H: Held<K>> Watched<K, H> {
    /// Stores the API server's answer to a write before the watch delivers it, so that no reader
    /// acts on the older object. An answer that is older than a delivered deletion is dropped: the
    /// watch has passed it, and its object may be gone.
    pub fn put(&self, object: K) {
        let key = key_of(&object);
        let mut objects = self.objects();
        if revision(&object) <= self.inner.last_deletion.load(Ordering::Relaxed) {
            return;
        }
        let known = objects.get(&key).and_then(|known| known.as_ref().ok());
        let known = known.and_then(|known| known.read().ok());
        if known.is_none_or(|known| revision(&object) > revision(known.as_ref())) {
            objects.insert(key, H::hold(object));
        }
    }

    /// [`put`](Self::put) for a write that takes the object out of the watch's selector: the watch
    /// may have dropped it already.
    pub fn replace(&self, object: K) {
        if let Some(known) = self.objects().get_mut(&key_of(&object))
            && known
                .iter()
                .flat_map(Held::read)
                .all(|it| revision(&object) > revision(it.as_ref()))
        {
            *known = H::hold(object);
        }
    }
}

/// The order in which the API server wrote objects. Since 1.35 Kubernetes guarantees that resource
/// versions of one kind can be compared as numbers; with etcd that has always been so.
pub(crate) fn revision(object: &impl Resource) -> u64 {
    let revision = object.meta().resource_version.as_deref();
    revision
        .and_then(|revision| revision.parse().ok())
        .unwrap_or(u64::MAX)
}

pub fn key_of(object: &impl ResourceExt) -> ObjectKey {
    (object.namespace().unwrap_or_default(), object.name_any())
}

impl<K, H> Watched<K, H>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
    H: Held<K>,
{
    /// Watches until `stop`. `api` also returns objects that cannot be read, see
    /// [`DeserializeGuard`].
    pub async fn keep(
        &self,
        api: Api<DeserializeGuard<K>>,
        config: watcher::Config,
        stop: &CancellationToken,
    ) {
        let kind = K::kind(&());
        let events = watcher(api, config).default_backoff();
        pin_mut!(events);
        let mut listing = BTreeMap::new();
        let mut failures = Failures::default();
        while let Some(event) = stop.run_until_cancelled(events.next()).await.flatten() {
            if let Some(error) = failures.first(&event) {
                tracing::warn!(%kind, %error, "watch failed; retrying with the cached objects");
            }
            if let Ok(event) = event {
                self.take_in(event, &mut listing);
            }
        }
    }
}

impl<K, H> Watched<K, H>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
    H: Held<K>,
{
    /// Watches until the first failure, and returns it without logging: for a kind that may be
    /// absent or forbidden.
    pub async fn keep_until_failure(
        &self,
        api: Api<DeserializeGuard<K>>,
        config: watcher::Config,
    ) -> CallError {
        let events = watcher(api, config);
        pin_mut!(events);
        let mut listing = BTreeMap::new();
        loop {
            match events.next().await {
                Some(Ok(event)) => self.take_in(event, &mut listing),
                Some(Err(
                    watcher::Error::InitialListFailed(error)
                    | watcher::Error::WatchStartFailed(error)
                    | watcher::Error::WatchFailed(error),
                )) => return error.into(),
                Some(Err(other)) => return CallError::Unavailable(other.to_string()),
                None => return CallError::Unavailable("the watch ended".to_owned()),
            }
        }
    }

    fn take_in(&self, event: watcher::Event<DeserializeGuard<K>>, listing: &mut Objects<H>) {
        match event {
            watcher::Event::Init => listing.clear(),
            watcher::Event::InitApply(object) => {
                listing.insert(key_of(&object), readable(object));
            }
            watcher::Event::InitDone => {
                let new = std::mem::take(listing);
                let mut keys: BTreeSet<ObjectKey> = new.keys().cloned().collect();
                let old = std::mem::replace(&mut *self.objects(), new);
                keys.extend(old.into_keys());
                self.inner.complete.send_replace(true);
                self.changed(&keys);
            }
            watcher::Event::Apply(object) => {
                let key = key_of(&object);
                self.objects().insert(key.clone(), readable(object));
                self.changed(&BTreeSet::from([key]));
            }
            watcher::Event::Delete(object) => {
                let key = key_of(&object);
                let mut objects = self.objects();
                objects.remove(&key);
                let last_deletion = &self.inner.last_deletion;
                last_deletion.store(revision(&object), Ordering::Relaxed);
                drop(objects);
                self.changed(&BTreeSet::from([key]));
            }
        }
    }
}

fn readable<K: Resource, H: Held<K>>(
    DeserializeGuard(object): DeserializeGuard<K>,
) -> Result<H, String> {
    match object {
        Ok(mut object) => {
            // Managed fields take half the memory of an object, and nothing here reads them.
            object.meta_mut().managed_fields = None;
            H::hold(object)
        }
        Err(error) => Err(error.error),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::core::ObjectMeta;
    use kube::runtime::watcher::Event;

    use super::*;

    fn named(name: &str, revision: &str) -> ConfigMap {
        let metadata = ObjectMeta {
            name: Some(name.into()),
            namespace: Some("shop".into()),
            resource_version: Some(revision.into()),
            ..ObjectMeta::default()
        };
        ConfigMap {
            metadata,
            ..ConfigMap::default()
        }
    }

    fn watched(events: Vec<Event<DeserializeGuard<ConfigMap>>>) -> Watched<ConfigMap> {
        let (watched, mut listing) = (Watched::default(), BTreeMap::new());
        for event in events {
            watched.take_in(event, &mut listing);
        }
        watched
    }

    fn names(watched: &Watched<ConfigMap>) -> Vec<String> {
        watched.keys().into_iter().map(|(_, name)| name).collect()
    }

    #[test]
    fn a_list_replaces_the_objects_when_it_is_complete() {
        let one = |name| Event::InitApply(DeserializeGuard(Ok(named(name, "1"))));
        let partly = watched(vec![Event::Init, one("a")]);
        assert_eq!((names(&partly), partly.is_complete()), (vec![], false));
        let wholly = watched(vec![
            Event::Init,
            one("a"),
            one("b"),
            Event::InitDone,
            Event::Init,
            one("b"),
            Event::InitDone,
        ]);
        assert_eq!(
            (names(&wholly), wholly.is_complete()),
            (vec!["b".to_owned()], true)
        );
    }

    #[test]
    fn the_answer_to_a_write_is_stored_unless_the_watch_delivered_a_newer_object() {
        let watched = watched(vec![Event::Apply(DeserializeGuard(Ok(named("a", "5"))))]);
        let key = ("shop".to_owned(), "a".to_owned());
        let seen =
            |watched: &Watched<ConfigMap>| revision(watched.get(&key).unwrap().unwrap().as_ref());
        watched.put(named("a", "4"));
        assert_eq!(seen(&watched), 5);
        watched.put(named("a", "6"));
        assert_eq!(seen(&watched), 6);
    }

    #[test]
    fn a_late_answer_does_not_revive_a_deleted_object() {
        let watched = watched(vec![
            Event::Apply(DeserializeGuard(Ok(named("a", "5")))),
            Event::Delete(DeserializeGuard(Ok(named("a", "7")))),
        ]);
        watched.put(named("a", "6"));
        assert_eq!(watched.keys(), BTreeSet::new());
        watched.put(named("a", "8"));
        assert_eq!(names(&watched), ["a"]);
    }

    #[test]
    fn an_answer_does_not_bring_back_an_object_that_left_the_watch() {
        let watched: Watched<k8s_openapi::api::core::v1::Secret> = Watched::default();
        watched.replace(k8s_openapi::api::core::v1::Secret::default());
        assert_eq!(watched.keys(), BTreeSet::new());
    }
}

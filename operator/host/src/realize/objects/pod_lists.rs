//! Caches the pods of a namespace for all its workloads. The more pods the namespace has, the less
//! often they are listed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    cause::Wait,
    health::{Startup, cause_in_pod, has_failing_container, pods_say},
    workload::{ManifestId, references},
};
use hanse_operator_member::cluster::{CallError, bounded};
use k8s_openapi::{
    api::core::v1::{Event, Pod},
    jiff::Timestamp,
};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;
use tracing::debug;

/// A list is cached for this long, and for [`PER_POD`] more for each pod, up to [`LONGEST`].
const SHORTEST: Duration = Duration::from_secs(4);
const PER_POD: Duration = Duration::from_millis(30);
const LONGEST: Duration = Duration::from_mins(1);

/// The page size of list requests. Only the first page of Events is read.
const PAGE: u32 = 500;

/// The reasons of the Events that say why a pod is not created or does not start, in cases that no
/// status explains.
const REASONS: [&str; 2] = ["FailedCreate", "FailedMount"];

#[derive(Default)]
pub(crate) struct PodLists(Mutex<BTreeMap<String, Cached>>);

struct Cached {
    expires: Instant,
    pods: Option<Arc<PodList>>,
}

/// The facts that rounds need about the pods of one namespace.
#[derive(Default)]
pub(crate) struct PodList {
    count: u32,
    troubled: Vec<TroubledPod>,
    unready: Vec<UnreadyPod>,
    /// For each object that pods refer to, the name of one such pod.
    users: BTreeMap<ManifestId, String>,
    /// The message of the last warning about each object, by UID.
    warnings: BTreeMap<String, String>,
}

struct TroubledPod {
    /// The labels of the pod, each as `key=value`.
    labels: BTreeSet<String>,
    wait: Wait,
}

struct UnreadyPod {
    /// The labels of the pod, each as `key=value`.
    labels: BTreeSet<String>,
    /// The end of the time that its startup probes allow, if the pod is only slow to start.
    starts_until: Option<Timestamp>,
    is_failing: bool,
}

/// Whether `labels` has all labels of a selector of the form `a=b,c=d`.
fn is_selected(labels: &BTreeSet<String>, selector: &str) -> bool {
    selector.split(',').all(|label| labels.contains(label))
}

impl PodLists {
    /// Returns the newest pod list of `namespace`; `None` if there is none yet. Only the caller
    /// that finds it expired waits for the API server.
    pub(crate) async fn of(&self, client: &Client, namespace: &str) -> Option<Arc<PodList>> {
        let now = Instant::now();
        {
            let mut lists = self.0.lock();
            lists.retain(|_, list| now < list.expires + LONGEST);
            let cached = lists.entry(namespace.to_owned()).or_insert(Cached {
                expires: now,
                pods: None,
            });
            if now < cached.expires {
                return cached.pods.clone();
            }
            cached.expires = now + LONGEST / 4;
        }
        let listed = PodList::read(client, namespace)
            .await
            .inspect_err(|error| debug!(namespace, %error, "cannot list pods"));
        let pods = Arc::new(listed.ok()?);
        let expires = Instant::now() + LONGEST.min(SHORTEST + PER_POD * pods.count);
        self.0.lock().insert(
            namespace.to_owned(),
            Cached {
                expires,
                pods: Some(pods.clone()),
            },
        );
        Some(pods)
    }
}

impl PodList {
    async fn read(client: &Client, namespace: &str) -> Result<Self, CallError> {
        let mut list = Self::default();
        let events: Api<Event> = Api::namespaced(client.clone(), namespace);
        for reason in REASONS {
            // Errors are ignored: without permission to list Events, the statuses of the pods are
            // still useful.
            let found = bounded(
                events.list(
                    &ListParams::default()
                        .fields(&format!("reason={reason}"))
                        .limit(PAGE),
                ),
            )
            .await;
            list.warnings.extend(
                found
                    .into_iter()
                    .flatten()
                    .filter_map(|event| event.involved_object.uid.zip(event.message)),
            );
        }
        let pods = Api::namespaced_with(client.clone(), namespace, &ApiResource::erase::<Pod>(&()));
        let mut page = ListParams::default()
            .fields("status.phase!=Succeeded,status.phase!=Failed")
            .limit(PAGE);
        loop {
            let found = bounded(pods.list(&page)).await?;
            found.items.into_iter().for_each(|pod| list.add(pod));
            page.continue_token = found.metadata.continue_.filter(|token| !token.is_empty());
            if page.continue_token.is_none() {
                return Ok(list);
            }
        }
    }

    fn add(
        &mut self,
        DynamicObject {
            metadata, mut data, ..
        }: DynamicObject,
    ) {
        let name = metadata.name.unwrap_or_default();
        self.count += 1;
        let labels = || {
            let labels = metadata.labels.iter().flatten();
            labels
                .map(|(key, value)| format!("{key}={value}"))
                .collect()
        };
        let startup = Startup::of(&data);
        if startup != Startup::Ready && metadata.deletion_timestamp.is_none() {
            let starts_until = match startup {
                Startup::Within(budget, since) => since
                    .parse::<Timestamp>()
                    .and_then(|since| since.checked_add(budget))
                    .ok(),
                _ => None,
            };
            self.unready.push(UnreadyPod {
                labels: labels(),
                starts_until,
                is_failing: has_failing_container(&data),
            });
        }
        for used in references(&data["spec"].take().into()) {
            self.users.entry(used).or_insert_with(|| name.clone());
        }
        let warning = metadata
            .uid
            .and_then(|uid| self.warnings.get(&uid))
            .filter(|_| data["status"]["phase"] == "Pending");
        data["metadata"] = json!({"name": name});
        let cause = cause_in_pod(&data);
        if let Some(words) =
            pods_say(&[data]).or_else(|| Some(format!("pod '{name}' does not start: {}", warning?)))
        {
            self.troubled.push(TroubledPod {
                labels: labels(),
                wait: cause.with(words),
            });
        }
    }

    /// Why the pods with these labels, as `a=b,c=d`, do not start, or why the object with this UID
    /// cannot create them.
    pub(crate) fn trouble(&self, labels: &str, uid: &str) -> Option<Wait> {
        let pod = self
            .troubled
            .iter()
            .find(|pod| is_selected(&pod.labels, labels));
        pod.map(|pod| pod.wait.clone())
            .or_else(|| self.warnings.get(uid).map(Wait::from))
    }

    /// Whether some pods with these labels are unready, and all of them are within the time of
    /// their startup probes.
    pub(crate) fn are_starting(&self, labels: &str, now: Timestamp) -> bool {
        let mut pods = self
            .unready
            .iter()
            .filter(|pod| is_selected(&pod.labels, labels))
            .peekable();
        pods.peek().is_some() && pods.all(|pod| pod.starts_until > Some(now))
    }

    /// Whether a pod with these labels has a failing container.
    pub(crate) fn any_fails(&self, labels: &str) -> bool {
        self.unready
            .iter()
            .any(|pod| pod.is_failing && is_selected(&pod.labels, labels))
    }

    /// A pod that refers to this object.
    pub(crate) fn user_of(&self, id: &ManifestId) -> Option<&str> {
        self.users.get(id).map(String::as_str)
    }
}

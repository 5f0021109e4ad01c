//! Watches the kinds that refused objects wait for, so that a placement is retried soon after the
//! cause of the refusal is gone.
//!
//! There is one metadata watch per kind, and only while a placement waits for that kind. Changes
//! are collected for [`COLLECT`], so a busy kind costs each waiting placement at most one attempt
//! in that time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, pin_mut};
use hanse_core::{id::WorkloadKey, workload::GroupKind};
use hanse_operator_member::cluster::{
    CallError, changes, restarting,
    work_queue::{WorkQueue, backoff},
};
use kube::Client;
use parking_lot::Mutex;
use tokio::{task::AbortHandle, time::sleep};
use tokio_util::sync::CancellationToken;

use super::{id::ObjectId, served};

/// How long changes are collected before the placements that wait for them are tried again.
const COLLECT: Duration = Duration::from_secs(1);

const ADMISSION: &str = "admissionregistration.k8s.io";

/// A kind and the version to watch it in.
pub(crate) type Watch = (GroupKind, String);

/// Cheap to clone; all clones share one state.
#[derive(Clone)]
pub(crate) struct Waits {
    client: Client,
    work_queue: WorkQueue<WorkloadKey>,
    stop: CancellationToken,
    waiting: Arc<Mutex<BTreeMap<Watch, Waiting>>>,
}

struct Waiting {
    workloads: BTreeSet<WorkloadKey>,
    watch: AbortHandle,
}

impl Waits {
    pub(crate) fn new(
        client: Client,
        work_queue: WorkQueue<WorkloadKey>,
        stop: CancellationToken,
    ) -> Self {
        Self {
            client,
            work_queue,
            stop,
            waiting: Arc::default(),
        }
    }

    /// From now on `workload` waits for these kinds and for no others.
    pub(crate) fn set(&self, workload: &WorkloadKey, kinds: &BTreeSet<Watch>) {
        let mut waiting = self.waiting.lock();
        waiting.retain(|kind, wait| {
            if !kinds.contains(kind) {
                wait.workloads.remove(workload);
            }
            let needed = !wait.workloads.is_empty();
            if !needed {
                wait.watch.abort();
            }
            needed
        });
        for kind in kinds {
            let wait = waiting.entry(kind.clone()).or_insert_with(|| {
                let (waits, kind, stop) = (self.clone(), kind.clone(), self.stop.clone());
                let watching = async move {
                    stop.run_until_cancelled(restarting(|| waits.watch(&kind)))
                        .await
                };
                Waiting {
                    workloads: BTreeSet::new(),
                    watch: tokio::spawn(watching).abort_handle(),
                }
            });
            wait.workloads.insert(workload.clone());
        }
    }

    async fn watch(&self, watched: &Watch) {
        let (kind, version) = watched;
        let mut failures = 0;
        let resource = loop {
            match served(&self.client, kind, version).await {
                Ok(kind) => break kind.resource,
                // The placement also waits for the kind's CRD.
                Err(CallError::NotFound { .. }) => return,
                Err(_) => sleep(backoff(failures)).await,
            }
            failures += 1;
        };
        // The first list of the watch has the changes from before its start.
        let changes = changes(&self.client, &resource);
        pin_mut!(changes);
        while changes.next().await.is_some() {
            sleep(COLLECT).await;
            let workloads = match self.waiting.lock().get(watched) {
                Some(wait) => wait.workloads.clone(),
                None => return,
            };
            self.work_queue.mark_all(workloads);
        }
    }
}

/// Returns the kind and the version with which to watch Namespaces.
pub(crate) fn namespaces() -> Watch {
    let (group, kind) = (String::new(), "Namespace".to_owned());
    (GroupKind { group, kind }, "v1".to_owned())
}

/// The kinds of which an object has to change before a refused object can be applied.
pub(crate) fn reasons(id: &ObjectId, version: &str, error: &CallError) -> Vec<Watch> {
    let kind = |group: &str, kind: &str, version: &str| {
        let (group, kind) = (group.to_owned(), kind.to_owned());
        (GroupKind { group, kind }, version.to_owned())
    };
    let own = || (id.group_kind(), version.to_owned());
    match error {
        CallError::NotFound { .. } => vec![
            kind("apiextensions.k8s.io", "CustomResourceDefinition", "v1"),
            namespaces(),
        ],
        CallError::Terminating { .. } => vec![namespaces()],
        CallError::Refused { message, .. } if message.contains("quota") => {
            vec![kind("", "ResourceQuota", "v1")]
        }
        CallError::Refused { message, .. } if message.contains("denied") => vec![
            own(),
            kind(ADMISSION, "ValidatingWebhookConfiguration", "v1"),
            kind(ADMISSION, "ValidatingAdmissionPolicy", "v1"),
            kind(ADMISSION, "ValidatingAdmissionPolicyBinding", "v1"),
        ],
        CallError::Webhook { .. } => vec![
            kind(ADMISSION, "ValidatingWebhookConfiguration", "v1"),
            kind(ADMISSION, "MutatingWebhookConfiguration", "v1"),
        ],
        CallError::Refused { .. } | CallError::Immutable { .. } | CallError::Owned { .. } => {
            vec![own()]
        }
        CallError::Conflict | CallError::Throttled | CallError::Unavailable(_) => Vec::new(),
    }
}

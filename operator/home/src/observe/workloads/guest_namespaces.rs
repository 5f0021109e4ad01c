//! The namespaces of guests. A `FederatedWorkload` in such a namespace does not speak for this
//! cluster's owner.

use std::collections::BTreeSet;

use hanse_core::{gateway::Tenant, id::OwnerName};
use hanse_crds::names;
use hanse_operator_member::cluster::{
    local::WatchedWorkloads,
    watched::{ObjectKey, Watched},
    watching,
    work_queue::WorkQueue,
};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, ResourceExt as _};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Watched, so that an edit costs no extra call.
#[derive(Default)]
pub(in crate::observe) struct GuestNamespaces(Watched<Namespace>);

impl GuestNamespaces {
    /// Watches until `stop`.
    pub(in crate::observe) async fn keep(&self, client: &Client, stop: &CancellationToken) {
        let labelled = watching().labels(names::GUEST_LABEL);
        Box::pin(self.0.keep(Api::all(client.clone()), labelled, stop)).await;
    }

    /// Waits for the first list.
    pub(in crate::observe) async fn completed(&self) {
        self.0.completed().await;
    }

    /// Marks the workloads of each namespace that loses the label.
    pub(super) async fn mark_released(
        &self,
        workloads: &WatchedWorkloads,
        work_queue: &WorkQueue<ObjectKey>,
    ) {
        let mut changes = self.0.version();
        let mut before = self.0.keys();
        while changes.changed().await.is_ok() {
            let now = self.0.keys();
            for (_, released) in before.difference(&now) {
                work_queue.mark_all(
                    workloads
                        .keys()
                        .into_iter()
                        .filter(|(namespace, _)| namespace == released),
                );
            }
            before = now;
        }
    }

    /// Changes with each of these namespaces.
    pub(in crate::observe) fn version(&self) -> watch::Receiver<u64> {
        self.0.version()
    }

    /// Whether `namespace` was made for the guests of `owner`.
    pub(in crate::observe) fn is_of(&self, namespace: &str, owner: &OwnerName) -> bool {
        let found = self.0.get(&(String::new(), namespace.to_owned()));
        found.and_then(Result::ok).is_some_and(|found| {
            let label = found.labels().get(names::GUEST_LABEL);
            label.is_some_and(|guest| guest == owner.as_str())
        })
    }

    /// The guests that use a namespace with their own name.
    pub(in crate::observe) fn under_own_names(&self) -> BTreeSet<Tenant> {
        let tenant = |key: ObjectKey| {
            let found = self.0.get(&key)?.ok()?;
            let labels = found.labels();
            labels.get(names::KEPT_NAME_LABEL)?;
            Some(Tenant {
                owner: labels.get(names::GUEST_LABEL)?.parse().ok()?,
                namespace: key.1.parse().ok()?,
            })
        };
        self.0.keys().into_iter().filter_map(tenant).collect()
    }

    /// Whether this namespace belongs to a guest.
    pub(super) fn contains(&self, namespace: &str) -> bool {
        self.0.get(&(String::new(), namespace.to_owned())).is_some()
    }
}

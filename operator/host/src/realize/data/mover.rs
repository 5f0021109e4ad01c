//! Keeps the movers on the nodes of the application's pods, and sends them their orders.
//!
//! A pod chooses its node, and its mover follows. Only the pods of an earlier edition require their
//! mover's node. If they do not fit there, the mover is scaled to zero for a moment: the
//! application then takes any node, and the mover returns on that node.

use std::time::Duration;

use hanse_core::{
    data::{
        DATA_LABEL, DATA_NODE_LABEL, Role, is_mover, placing, squeeze_mover, waits_for_a_node,
        with_mover_beside,
    },
    id::{Digest, WorkloadKey},
};
use hanse_operator_member::cluster::work_queue::Next;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use tracing::warn;

use super::Copies;
use crate::realize::{
    build::Built,
    objects::{Actor, PodAction, id::ObjectId},
    state::{SentOrders, Unschedulable},
};

/// The mover is scaled to zero for this long in each period. Its pod ends within 2 s, and the
/// scheduler's backoff is at most 10 s.
const AWAY: Duration = Duration::from_secs(20);

/// The period in which the mover leaves once. In the rest of the period the mover serves its
/// followers, so that a workload that fits on no node can still be drained.
const PERIOD: Duration = Duration::from_mins(1);

/// A change of this label makes the scheduler retry a pod. When the pod that its affinity requires
/// ends, the scheduler does not retry for five minutes.
const RETRY_LABEL: &str = "hanse.dev/schedule-again";
const RETRY_EVERY_SECONDS: i64 = 5;

/// A kubelet that works has removed a pod this long after the end of the pod's grace period.
const REMOVED_WITHIN: SignedDuration = SignedDuration::from_secs(15);

/// A change of this annotation makes the kubelet refresh a pod's Secrets at once, instead of within
/// a minute.
const ORDERS_ANNOTATION: &str = "hanse.dev/orders";

/// The kubelet may see the pod's change before the Secret's, so the annotation changes once more
/// after this time.
const TELL_AGAIN: Duration = Duration::from_secs(1);

/// The Secret from which the movers read their role, and the hash of its orders.
pub(crate) struct Orders {
    secret: ObjectId,
    digest: Digest,
}

impl Orders {
    pub(crate) fn of(built: &Built<'_>) -> Option<Self> {
        let name = format!("hanse-data-{}", built.verified.key().id());
        let mut objects = built.objects.iter();
        let secret = objects.find(|it| it.id.is("", "Secret") && it.id.name == name)?;
        let mut orders = secret.object["data"].clone();
        orders.as_object_mut()?.remove("password");
        orders.get("role").is_some().then(|| Self {
            secret: secret.id.clone(),
            digest: Digest(Sha256::digest(orders.to_string()).into()),
        })
    }
}

impl Copies<'_> {
    /// Gives each mover of a primary or of a taker in `built` the node of its application's pod.
    pub(crate) async fn place_movers(&self, built: &mut Built<'_>) {
        let (verified, key) = (&built.verified, built.verified.key());
        let (spec, role) = (verified.spec(), verified.placement().role);
        if !spec.copies_volumes() {
            return;
        }
        let is_source = spec.has_source_in(&self.stores.cluster.member);
        let has_pods = role.is_some_and(Role::serves) || verified.creates_pods_early();
        let follows_pods = (is_source || spec.is_whole()) && has_pods;
        let is_unready = self
            .stores
            .workloads
            .with(key, |state| state.unready_since)
            .is_some();
        let mut pods = Vec::new();
        if follows_pods || is_unready && role == Some(Role::Primary) {
            let mut which =
                ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
            // The pods of a source may lack the label.
            if !is_source {
                which = which.labels(&format!("{DATA_NODE_LABEL}={}", key.id()));
            }
            let listed = self
                .stores
                .objects
                .pods(&verified.consent().namespace, &which)
                .await;
            pods = listed.unwrap_or_default();
            self.free_from_dead_nodes(key, &pods).await;
        }
        let is_away = self.note_wait(key, !follows_pods && waits_for_a_node(&pods));
        if is_away {
            self.schedule_again(key, &pods).await;
        }
        for mover in built.objects.iter_mut().filter(|it| is_mover(&it.object)) {
            if is_away {
                mover.object["spec"]["replicas"] = json!(0);
            }
            if !has_pods {
                continue;
            }
            let (running, workloads) = (
                self.stores.live.get(&mover.id).unwrap_or_default(),
                self.stores.workloads,
            );
            if follows_pods {
                mover.object = with_mover_beside(&mover.object, &running, &pods);
            }
            if squeeze_mover(&mut mover.object, &running, &pods) {
                let limits = workloads.with(key, |state| state.limits.clone());
                limits.unwrap_or_default().fit_whole(&mut mover.object);
            }
            if placing(&mover.object) != placing(&running) {
                workloads.with(key, |state| {
                    state.record.as_mut()?.objects.remove(&mover.id)
                });
            }
        }
    }

    /// Makes the scheduler retry the application's `pods`, once the mover has left its node.
    async fn schedule_again(&self, key: &WorkloadKey, pods: &[Value]) {
        if pods.iter().any(|pod| pod["spec"]["nodeName"].is_string()) {
            return;
        }
        let attempt =
            (self.stores.cluster.clock.now().0.as_second() / RETRY_EVERY_SECONDS).to_string();
        let change = json!({"metadata": {"labels": {RETRY_LABEL: attempt}}});
        for pod in pods {
            let labels = &pod["metadata"]["labels"];
            if !labels[DATA_LABEL].is_null() || labels[RETRY_LABEL] == attempt {
                continue;
            }
            let changing = self.stores.objects.change_pod(
                pod,
                PodAction::Merge(&change),
                Actor::of(self.stores.cluster),
            );
            if let Err(error) = changing.await {
                warn!(workload = %key, %error, "cannot label a pod, so it may wait five minutes for a node");
            }
        }
    }

    /// Releases the workload from pods on a dead node, which stay terminating. A mover's Deployment
    /// would wait for such a pod, and the scheduler would keep the application on its node. A
    /// mover's pod is force-deleted. The application's own pod only loses its label: deleting it is
    /// as safe as without Hanse, and is the cluster's decision.
    async fn free_from_dead_nodes(&self, key: &WorkloadKey, pods: &[Value]) {
        let overdue = self.stores.cluster.clock.now().0 - REMOVED_WITHIN;
        for pod in pods {
            let metadata = &pod["metadata"];
            let deadline = metadata["deletionTimestamp"]
                .as_str()
                .and_then(|time| time.parse::<Timestamp>().ok());
            if metadata["labels"][DATA_NODE_LABEL] != key.id()
                || deadline.is_none_or(|deadline| deadline > overdue)
            {
                continue;
            }
            let unlabel = json!({"metadata": {"labels": {DATA_NODE_LABEL: null}}});
            let action = if metadata["labels"][DATA_LABEL].is_null() {
                PodAction::Merge(&unlabel)
            } else {
                PodAction::DeleteAtOnce
            };
            if let Err(error) = self
                .stores
                .objects
                .change_pod(pod, action, Actor::of(self.stores.cluster))
                .await
            {
                warn!(workload = %key, %error, "cannot free the workload from a pod on a dead node");
            }
        }
    }

    /// Records whether the application waits for a node, and returns whether its mover is to be
    /// away now.
    fn note_wait(&self, key: &WorkloadKey, waits: bool) -> bool {
        self.stores.workloads.update(key, |state| {
            let before = state.unschedulable;
            let since = before.map_or_else(Instant::now, |wait| wait.since);
            let is_away = waits && since.elapsed().as_secs() % PERIOD.as_secs() < AWAY.as_secs();
            state.unschedulable = waits.then_some(Unschedulable { since, is_away });
            if is_away != before.is_some_and(|wait| wait.is_away)
                && let Some(record) = &mut state.record
            {
                record.objects.clear();
            }
            is_away
        })
    }

    /// Makes the kubelets pass the applied `orders` to the running movers.
    pub(crate) async fn tell_movers(&self, key: &WorkloadKey, orders: Option<Orders>) -> Next {
        let (workloads, objects) = (self.stores.workloads, self.stores.objects);
        let is_applied = |orders: &Orders| {
            let found = workloads.with(key, |state| {
                state.record.as_ref()?.objects.get(&orders.secret).copied()
            });
            found.is_some()
        };
        let Some(Orders { secret, digest }) = orders.filter(is_applied) else {
            return Next::Done;
        };
        let told = workloads
            .with(key, |state| state.told)
            .filter(|told| told.orders == digest);
        match told.map(|told| told.again) {
            Some(None) => return Next::Done,
            Some(Some(due)) if due > Instant::now() => return Next::After(due - Instant::now()),
            Some(Some(_)) | None => {}
        }
        let movers = ListParams::default().labels(&format!("{DATA_LABEL}={}", key.id()));
        let Ok(pods) = objects.pods(&secret.namespace, &movers).await else {
            return Next::Retry;
        };
        let change = json!({"metadata": {"annotations": {ORDERS_ANNOTATION: self.stores.cluster.clock.now_ms().to_string()}}});
        for pod in &pods {
            match objects
                .change_pod(
                    pod,
                    PodAction::Merge(&change),
                    Actor::of(self.stores.cluster),
                )
                .await
            {
                Err(error) if error.is_transient() => return Next::Retry,
                Err(error) => {
                    warn!(workload = %key, %error, "cannot annotate a mover, so it learns its role within a minute");
                }
                Ok(()) => {}
            }
        }
        let again = told.is_none().then(|| Instant::now() + TELL_AGAIN);
        workloads.update(key, |state| {
            state.told = Some(SentOrders {
                orders: digest,
                again,
            });
        });
        again.map_or(Next::Done, |_| Next::After(TELL_AGAIN))
    }
}

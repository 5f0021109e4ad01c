//! Takes the snapshots that a primary's mover orders, and deletes their objects once the mover has
//! dropped the order.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    ops::ControlFlow,
    time::Duration,
};

use futures::future::join_all;
use hanse_core::{
    data::{SNAPSHOT_LABEL, Snapshot},
    id::WorkloadKey,
    workload::DataDriver,
};
use hanse_mover::{SnapshotAnswer, SnapshotOrder};
use hanse_operator_member::cluster::{CallError, work_queue::Next};
use kube::{
    api::{DynamicObject, ListParams},
    core::ObjectMeta,
};
use serde_json::{Value, json};
use tracing::warn;

use super::{
    Copies,
    polls::{address_of, running},
};
use crate::realize::{
    objects::id::ObjectId,
    state::data_task::{Mover, Snapshots},
};

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The poll interval if the application is paused for snapshots. The pause lasts from a mover's
/// order until this host has seen that the snapshots are cut.
const LOOK_IN_PAUSES: Duration = Duration::from_millis(200);

/// How old an order must be before an error fails it. The snapshot controller also reports a
/// conflict between its own writes as an error, until its next attempt.
const ERROR_LASTS: Duration = Duration::from_secs(10);

/// The most characters of a cause that the mover passes on.
const MAX_CAUSE_CHARS: usize = 300;

/// The state of an order's objects.
enum SnapshotState {
    Reads(SocketAddr),
    Failed(String),
    /// An object is not ready. `cause` names it, with the remedy if that lasts.
    Awaits {
        is_cut: bool,
        cause: &'static str,
    },
    /// The storage has cut the snapshots, and is still uploading them. That may take hours, and a
    /// new snapshot would take as long.
    Uploads,
}

/// The reply to a mover about an order.
enum Reply {
    Nothing,
    Cut,
    Answer(SnapshotAnswer),
}

impl Copies<'_> {
    pub(super) async fn take_snapshots(
        &self,
        http: &reqwest::Client,
        key: &WorkloadKey,
        task: &Snapshots,
    ) -> Next {
        let workloads = self.stores.workloads;
        let serve = async |(name, selector): &(String, String)| {
            let known = workloads.with_data_task(key, |progress| progress.movers.remove(name));
            let mut mover = match known {
                Some(mover) => mover,
                None => self.find_mover(&task.namespace, name, selector).await?,
            };
            self.serve_mover(http, key, task, &mut mover).await?;
            workloads.with_data_task(key, |progress| progress.movers.insert(name.clone(), mover))
        };
        join_all(task.movers.iter().map(serve)).await;
        Next::After(if task.pauses {
            LOOK_IN_PAUSES
        } else {
            LOOK_EVERY
        })
    }

    async fn find_mover(&self, namespace: &str, name: &str, selector: &str) -> Option<Mover> {
        let pods = self
            .stores
            .objects
            .pods(namespace, &running(selector))
            .await
            .ok()?;
        pods.iter().find_map(|pod| {
            let metadata = &pod["metadata"];
            Some(Mover {
                name: name.to_owned(),
                address: address_of(pod)?,
                pod: json!({"metadata": {"name": metadata["name"], "uid": metadata["uid"]}}),
                orders: None,
                base: None,
                uploads: BTreeMap::new(),
            })
        })
    }

    /// Answers a mover's open orders, and deletes the objects of its dropped orders. Returns `None`
    /// if the mover does not answer.
    async fn serve_mover(
        &self,
        http: &reqwest::Client,
        key: &WorkloadKey,
        task: &Snapshots,
        mover: &mut Mover,
    ) -> Option<()> {
        let port = DataDriver::Volumes.declaration().probe.port;
        let url = format!("http://{}/snapshots", SocketAddr::new(mover.address, port));
        let listed = self.request(http.get(&url)).await?;
        let orders: Vec<SnapshotOrder> = serde_json::from_str(&listed).ok()?;
        for order in orders.iter().filter(|order| !order.is_answered) {
            let answer = match self.answer(key, task, mover, order).await {
                Reply::Answer(answer) => Some(answer),
                Reply::Cut if task.pauses => None,
                Reply::Cut | Reply::Nothing => continue,
            };
            if matches!(answer, Some(Ok(_))) {
                mover.base = Some(order.id);
            }
            let post = http.post(format!("{url}?id={}", order.id));
            self.request(post.body(format!("{}\n", json!(answer))))
                .await?;
        }
        let ids: BTreeSet<_> = orders.iter().map(|order| order.id).collect();
        let has_leftovers = mover
            .orders
            .as_ref()
            .is_none_or(|known| !known.is_subset(&ids));
        mover.uploads.retain(|id, _| ids.contains(id));
        mover.orders = Some(ids);
        if has_leftovers && let Err(error) = self.delete_leftovers(task, mover).await {
            warn!(workload = %key, %error, "cannot delete the objects of a snapshot");
            mover.orders = None;
        }
        Some(())
    }

    async fn answer(
        &self,
        key: &WorkloadKey,
        task: &Snapshots,
        mover: &mut Mover,
        order: &SnapshotOrder,
    ) -> Reply {
        if task.hands_over {
            return Reply::Answer(Err(
                "the primary hands over, and its last copy needs no snapshot".to_owned(),
            ));
        }
        let step = self.advance(key, &task.namespace, mover, order.id).await;
        let upload = mover.uploads.get(&order.id).copied().unwrap_or_default();
        let cause = match step.unwrap_or_else(|error| SnapshotState::Failed(with_remedy(&error))) {
            SnapshotState::Reads(address) => return Reply::Answer(Ok(address)),
            SnapshotState::Failed(cause) if order.age > ERROR_LASTS => cause,
            SnapshotState::Awaits { cause, .. }
                if order.age.saturating_sub(upload) > task.max_loss =>
            {
                format!("`data.maxLoss` has passed, and {cause}")
            }
            SnapshotState::Uploads => {
                mover.uploads.insert(order.id, order.age);
                return Reply::Cut;
            }
            SnapshotState::Awaits { is_cut: true, .. } => return Reply::Cut,
            SnapshotState::Failed(_) | SnapshotState::Awaits { .. } => return Reply::Nothing,
        };
        Reply::Answer(Err(cause.chars().take(MAX_CAUSE_CHARS).collect()))
    }

    /// Applies the objects of an order, as far as the earlier objects are ready.
    async fn advance(
        &self,
        key: &WorkloadKey,
        namespace: &str,
        mover: &Mover,
        order: u32,
    ) -> Result<SnapshotState, CallError> {
        let [deployments, claims, _] = Snapshot::KINDS;
        let deployment = self
            .fetch(&ObjectId::named(namespace, deployments, &mover.name))
            .await?;
        let first = Snapshot::new(key, order, &mover.pod, &deployment);
        let mut taken = Vec::new();
        for snapshot in first.of_each_claim() {
            let object = self.put(namespace, &snapshot.volume_snapshot()).await?;
            taken.push((snapshot, object));
        }
        let states = || taken.iter().map(|(_, object)| &object["status"]);
        if states().any(|status| status["readyToUse"] != true) {
            return Ok(
                match states().find_map(|status| status["error"]["message"].as_str()) {
                    Some(error) => SnapshotState::Failed(error.to_owned()),
                    None if states().all(|status| status["creationTime"].is_string()) => {
                        SnapshotState::Uploads
                    }
                    None => SnapshotState::Awaits {
                        is_cut: false,
                        cause: "the VolumeSnapshot is not ready; check the snapshot controller",
                    },
                },
            );
        }
        let mut cause = "the reader's pod does not run; see the Events of the namespace";
        for (snapshot, object) in &taken {
            let original = self
                .fetch(&ObjectId::named(namespace, claims, snapshot.source()))
                .await?;
            let claim = self
                .put(namespace, &snapshot.claim(&original, object))
                .await?;
            if claim["status"]["phase"] != "Bound" {
                cause = "the snapshot's claim is not bound; see the Events of the namespace";
            }
        }
        self.put(namespace, &first.reader()).await?;
        let which = running(&format!("{SNAPSHOT_LABEL}={order}"));
        let pods = self.stores.objects.pods(namespace, &which).await?;
        Ok(match pods.iter().find_map(address_of) {
            Some(address) => SnapshotState::Reads(SocketAddr::new(address, Snapshot::PORT)),
            None => SnapshotState::Awaits {
                is_cut: true,
                cause,
            },
        })
    }

    /// Deletes the objects of this mover's pod that belong to no order.
    async fn delete_leftovers(&self, task: &Snapshots, mover: &Mover) -> Result<(), CallError> {
        for kind in Snapshot::KINDS {
            let of_kind = ObjectId::named(&task.namespace, kind, "").group_kind();
            let Some(served) = self.stores.objects.any_version(&of_kind, "v1").await? else {
                continue;
            };
            let base = mover.base.filter(|_| kind.1 == "VolumeSnapshot");
            let mut leftovers = Vec::new();
            let collect = |metadata: ObjectMeta| {
                let order = order_of(&metadata, &mover.pod);
                let is_ordered = |id| mover.orders.as_ref().is_some_and(|ids| ids.contains(&id));
                if order.is_some_and(|id| !is_ordered(id)) && order != base {
                    leftovers.push(metadata);
                }
                ControlFlow::<()>::Continue(())
            };
            let which = ListParams::default().labels(SNAPSHOT_LABEL);
            self.stores
                .objects
                .visit(&served, &task.namespace, which, collect)
                .await?;
            for metadata in leftovers {
                let id = ObjectId::named(
                    &task.namespace,
                    kind,
                    metadata.name.as_deref().unwrap_or_default(),
                );
                let object = DynamicObject {
                    types: None,
                    metadata,
                    data: Value::Null,
                };
                self.stores.objects.delete(&id, "v1", &object).await?;
            }
        }
        Ok(())
    }
}

/// The order that an object was made for, if `pod` owns that object and the object is not being
/// deleted.
fn order_of(metadata: &ObjectMeta, pod: &Value) -> Option<u32> {
    let mut owners = metadata.owner_references.iter().flatten();
    let is_owned = owners.any(|owner| pod["metadata"]["uid"] == owner.uid);
    let order = metadata.labels.as_ref()?.get(SNAPSHOT_LABEL)?.parse().ok();
    order.filter(|_| is_owned && metadata.deletion_timestamp.is_none())
}

fn with_remedy(error: &CallError) -> String {
    match error {
        CallError::NotFound { .. } => {
            format!("{error}; install the snapshot controller")
        }
        _ if error.lacks_rights() => {
            "the operator lacks rights; add `volumesnapshots` to the chart value `rbac.kinds`"
                .to_owned()
        }
        _ => error.to_string(),
    }
}

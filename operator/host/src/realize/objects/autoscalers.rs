//! The objects that a `HorizontalPodAutoscaler` of this cluster scales. KEDA makes an HPA for each
//! `ScaledObject`.
//!
//! The watch starts when a replica count is first found to be set through the `scale` subresource.

use std::collections::BTreeSet;

use hanse_core::workload::ScalePath;
use hanse_operator_member::cluster::{watched::Watched, watching};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use kube::{Api, Client};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    sync::Notify,
    time::{Duration, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{id::ObjectId, live::ObjectCache, owned::scaled_by};

/// The debounce time for changes of autoscalers. Each autoscaler writes its status every few
/// seconds.
const COLLECT: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(crate) struct Autoscalers {
    needed: Notify,
    /// The objects that an autoscaler targets; `None` until the first list is complete.
    targets: Mutex<Option<BTreeSet<ObjectId>>>,
    /// The objects that were assumed to have an autoscaler before the first list was complete.
    assumed: Mutex<BTreeSet<ObjectId>>,
}

impl Autoscalers {
    /// The field manager of the autoscaler that has set the replica count of an object.
    /// `managedFields` outlive an autoscaler.
    pub(crate) fn manager_of<'a>(
        &self,
        id: &ObjectId,
        live: &'a Value,
        path: &ScalePath,
    ) -> Option<&'a str> {
        scaled_by(live, path).filter(|_| self.may_scale(id))
    }

    /// Whether an autoscaler targets this object. Also true until the first list of autoscalers is
    /// complete.
    fn may_scale(&self, id: &ObjectId) -> bool {
        let targets = self.targets.lock();
        if let Some(targets) = &*targets {
            return targets.contains(id);
        }
        self.assumed.lock().insert(id.clone());
        self.needed.notify_one();
        true
    }

    /// Queues a round for each workload whose objects gain or lose an autoscaler. Runs until the
    /// future is dropped.
    pub(crate) async fn follow(
        &self,
        client: &Client,
        live: &ObjectCache,
        stop: &CancellationToken,
    ) {
        self.needed.notified().await;
        let watched: Watched<HorizontalPodAutoscaler> = Watched::default();
        let mut changes = watched.version();
        let marking = async {
            while changes.changed().await.is_ok() {
                let targets: BTreeSet<_> = watched
                    .all()
                    .into_iter()
                    .filter_map(|(_, autoscaler)| target_of(autoscaler.as_ref().ok()?))
                    .collect();
                let before = self.targets.lock().replace(targets.clone());
                let before = before.unwrap_or_else(|| std::mem::take(&mut self.assumed.lock()));
                before
                    .symmetric_difference(&targets)
                    .for_each(|id| live.mark(id));
                sleep(COLLECT).await;
            }
        };
        tokio::join!(
            watched.keep(Api::all(client.clone()), watching(), stop),
            marking
        );
    }
}

fn target_of(autoscaler: &HorizontalPodAutoscaler) -> Option<ObjectId> {
    let target = &autoscaler.spec.as_ref()?.scale_target_ref;
    let group = target
        .api_version
        .as_deref()
        .and_then(|api_version| api_version.split_once('/'))
        .map_or("", |(group, _)| group);
    Some(ObjectId {
        group: group.to_owned(),
        kind: target.kind.clone(),
        namespace: autoscaler.metadata.namespace.clone()?,
        name: target.name.clone(),
    })
}

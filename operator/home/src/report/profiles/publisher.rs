//! Keeps the stored `ClusterProfile`s equal to the members: one round for each name whose member or
//! object changed.

use std::{collections::BTreeMap, time::Duration};

use hanse_operator_member::{
    cluster::{
        CALL_TIMEOUT, CallError, Cluster, bounded, creating,
        watched::{ObjectKey, Watched},
        watching,
        work_queue::{Next, WorkQueue},
    },
    uplink::Uplink,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{
    Api,
    api::{ApiResource, DeleteParams, DynamicObject, ListParams, Preconditions},
};
use parking_lot::Mutex;
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    AFTER_REFUSAL, owner,
    profile::{Profile, ProfileInput, Write, next_write, profiles},
};
use crate::report::{
    refused::Refused,
    standing::{Attachment, differs},
};

/// Concurrent writes. Profiles are not urgent, and thousands of them must not take the API server
/// from workloads.
const WRITERS: usize = 2;

/// The least time between two comparisons of all members. The slice changes with every decision of
/// the federation, and a member is lost only after several seconds.
const PACE: Duration = Duration::from_secs(1);

/// How long an operator that has just started waits for its first acknowledged heartbeat before it
/// reports that it has no quorum. As long as one call may take; without the wait, a restart could
/// write every profile twice.
const QUORUM_WITHIN: Duration = CALL_TIMEOUT;

struct Publisher<'a> {
    cluster: &'a Cluster,
    resource: &'a ApiResource,
    api: Api<DynamicObject>,
    owner: Option<OwnerReference>,
    stored: Watched<DynamicObject>,
    /// One entry per member. `None` until the members are known: until then nothing is written or
    /// deleted.
    wanted: Mutex<Option<BTreeMap<String, Profile>>>,
    work_queue: WorkQueue<ObjectKey>,
    refused: Refused,
}

/// Publishes until the watch fails or RBAC refuses a write, and returns that error.
pub(super) async fn run(cluster: &Cluster, uplink: &Uplink, resource: &ApiResource) -> CallError {
    let owner = match owner::find(cluster).await {
        Ok(owner) => owner,
        Err(error) => return error,
    };
    let (client, namespace) = (&cluster.client, &cluster.namespace);
    let publisher = Publisher {
        cluster,
        resource,
        api: Api::namespaced_with(client.clone(), namespace, resource),
        owner,
        stored: Watched::default(),
        wanted: Mutex::default(),
        work_queue: WorkQueue::new(),
        refused: Refused::default(),
    };
    // kube's watcher logs a warning for each 403, and this list does not.
    let first = ListParams::default().limit(1);
    if let Err(error) = bounded(publisher.api.list(&first)).await {
        return error;
    }
    publisher.stored.tell(&publisher.work_queue);
    // The first error ends the publisher, so there is room for no second error.
    let (forbid, mut forbidden) = mpsc::channel(1);
    let working = async {
        publisher.stored.completed().await;
        let never = CancellationToken::new();
        let rounds = publisher
            .work_queue
            .work(WRITERS, &never, |key| publisher.round(key, &forbid));
        tokio::join!(publisher.follow(uplink), rounds);
        std::future::pending().await
    };
    let watched = Api::namespaced_with(client.clone(), namespace, resource);
    tokio::select! {
        biased;
        Some(error) = forbidden.recv() => error,
        error = publisher.stored.keep_until_failure(watched, watching()) => error,
        never = working => never,
    }
}

impl Publisher<'_> {
    /// Keeps `wanted` up to date. Ends only with the uplink.
    async fn follow(&self, uplink: &Uplink) {
        let (mut slices, mut standing) = (uplink.slice(), uplink.standing());
        let quorum = standing.wait_for(|it| Attachment::of(it).quorate);
        drop(timeout(QUORUM_WITHIN, quorum).await);
        loop {
            let seen = Attachment::of(&standing.borrow_and_update());
            let slice = slices.borrow_and_update().clone();
            if seen.revoked {
                // A revoked cluster learns nothing more of the federation.
                self.want(BTreeMap::new());
            } else if let Some(slice) = slice {
                self.want(profiles(&slice, &self.cluster.member, seen.quorate));
            }
            sleep(PACE).await;
            let goes_on = tokio::select! {
                biased;
                changed = slices.changed() => changed.is_ok(),
                goes_on = differs(&mut standing, seen) => goes_on,
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Marks the names whose profiles differ from the last call; at the first call, all stored
    /// names too.
    fn want(&self, new: BTreeMap<String, Profile>) {
        let mut wanted = self.wanted.lock();
        let old = wanted.take().unwrap_or_else(|| {
            self.work_queue.mark_all(self.stored.keys());
            BTreeMap::new()
        });
        let names = old.keys().chain(new.keys());
        let changed = names.filter(|name| old.get(*name) != new.get(*name));
        let namespace = &self.cluster.namespace;
        self.work_queue
            .mark_all(changed.map(|name| (namespace.clone(), name.clone())));
        self.refused.keep(|name| new.contains_key(name));
        *wanted = Some(new);
    }

    /// Makes at most one write. The watch reports that write, which causes the next round.
    async fn round(&self, key: ObjectKey, forbid: &mpsc::Sender<CallError>) -> Next {
        match self.write(&key).await {
            // The watch has not delivered the newest state yet, and marks the name when it does.
            Err(CallError::Conflict | CallError::NotFound { .. }) => Next::Done,
            Err(error) if error.lacks_rights() => {
                drop(forbid.try_send(error));
                Next::Done
            }
            written => match (written.is_ok(), self.refused.pass(&key.1, written)) {
                (true, _) => Next::Done,
                (false, Ok(())) => Next::After(AFTER_REFUSAL),
                (false, Err(_)) => Next::Retry,
            },
        }
    }

    async fn write(&self, key: &ObjectKey) -> Result<(), CallError> {
        let name = key.1.as_str();
        let wanted = self.wanted.lock().as_ref().map(|it| it.get(name).cloned());
        // An unreadable object may belong to another cluster manager.
        let (Some(wanted), Ok(stored)) = (wanted, self.stored.get(key).transpose()) else {
            return Ok(());
        };
        let input = ProfileInput {
            name,
            wanted: wanted.as_ref(),
            stored: stored.as_deref(),
            resource: self.resource,
            owner: self.owner.as_ref(),
        };
        let (api, options) = (&self.api, creating());
        match next_write(&input, &self.cluster.clock.now()) {
            None => Ok(()),
            Some(Write::Create(new)) => bounded(api.create(&options, &new)).await.map(drop),
            Some(Write::Update(new)) => bounded(api.replace(name, &options, &new)).await.map(drop),
            Some(Write::UpdateStatus(new)) => bounded(api.replace_status(name, &options, &new))
                .await
                .map(drop),
            Some(Write::Delete) => {
                // Another cluster manager may have replaced the object meanwhile.
                let same = DeleteParams::default().preconditions(Preconditions {
                    uid: stored.and_then(|it| it.metadata.uid.clone()),
                    resource_version: None,
                });
                bounded(api.delete(name, &same)).await.map(drop)
            }
        }
    }
}

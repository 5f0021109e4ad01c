//! Records in the ledger that Helm upgrades a source with data, until the new version is captured.
//! A hook may migrate the data at once, and the copies go on. So a failover in that time starts the
//! old code on migrated data, and the status has to say so without the source.

use std::time::Duration;

use hanse_core::{
    command::Command,
    id::WorkloadKey,
    level::Level,
    rollout::{Steering, Upgrade},
    slice::OwnedWorkload,
    source::helm::COPIED_ANNOTATION,
    workload::Source,
};
use hanse_operator_member::cluster::{
    watched::{ObjectKey, Text, Watched},
    watching,
    work_queue::{Next, WorkQueue},
};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{
    Observer,
    read::{is_pending, newest_record, revision_of, status_of},
};

const DECIDED_WITHIN: Duration = Duration::from_secs(5);

/// Whether a hook of a revision with this status may migrate the primary's data. A held source
/// starts no hook, but its upgrade or rollback has begun before the hold, because the hold denies
/// them.
fn may_migrate(status: &str, is_held: bool) -> bool {
    match status {
        "pending-install" => !is_held,
        status => status.starts_with("pending-"),
    }
}

impl Observer<'_> {
    /// Runs until it is dropped. Helm writes a pending record before it starts the first hook.
    pub(super) async fn note_upgrades(&self) {
        let mut objects = self.objects.version();
        while self
            .objects
            .keys()
            .iter()
            .all(|key| self.sourced_here(key).is_none())
        {
            tokio::time::sleep(super::PERIOD).await;
            if objects.changed().await.is_err() {
                return;
            }
        }
        let (pending, changed, never) = (
            Watched::<Secret, Text>::default(),
            WorkQueue::new(),
            CancellationToken::new(),
        );
        pending.tell(&changed);
        let which = watching().labels(
            "owner=helm,status!=deployed,status!=superseded,status!=failed,status!=uninstalled",
        );
        let note = |(namespace, _): ObjectKey| async move {
            let mut next = Next::Done;
            for key in self.objects.keys().iter().filter(|key| key.0 == namespace) {
                if let Some((object, source)) = self.sourced_here(key)
                    && object.spec.data.is_some()
                    && !self.begin_upgrade(key, &source).await
                {
                    next = Next::Retry;
                }
            }
            next
        };
        tokio::join!(
            pending.keep(Api::all(self.cluster.client.clone()), which, &never),
            changed.work(4, &never, note)
        );
    }

    /// The workload and its recorded upgrade, if the ledger can record upgrades of it.
    fn recorded_upgrade(&self, key: &ObjectKey) -> Option<(WorkloadKey, Option<Upgrade>)> {
        let (key, slice) = (
            self.workload_key(key)?,
            self.uplink.slice().borrow().clone()?,
        );
        let upgrade = slice.workload(&key)?.upgrade().cloned();
        (slice.federation.level >= Level::SESSIONS).then_some((key, upgrade))
    }

    /// Returns whether nothing is left to record.
    async fn begin_upgrade(&self, key: &ObjectKey, source: &Source) -> bool {
        let Some((workload, recorded)) = self.recorded_upgrade(key) else {
            return true;
        };
        let Ok(record) = newest_record(&self.cluster.client, &key.0, source).await else {
            return false;
        };
        let slice = self.uplink.slice().borrow().clone();
        let is_held = slice.is_some_and(|slice| {
            slice
                .workload(&workload)
                .is_some_and(OwnedWorkload::runs_outside_source)
        });
        let revision = record
            .filter(|record| status_of(record).is_some_and(|status| may_migrate(status, is_held)))
            .and_then(|record| revision_of(&record));
        match revision
            .filter(|revision| recorded.is_none_or(|upgrade| upgrade.revision != *revision))
        {
            Some(revision) => {
                self.steer(
                    workload,
                    Steering::BeginUpgrade {
                        member: source.member.clone(),
                        revision,
                    },
                )
                .await
            }
            None => true,
        }
    }

    /// To be called once the workload has the source's version. A new source ends the upgrade of a
    /// former source only by running Helm.
    pub(super) async fn end_upgrade(&self, key: &ObjectKey, source: &Source) {
        let Some((workload, Some(upgrade))) = self.recorded_upgrade(key) else {
            return;
        };
        let Ok(record) = newest_record(&self.cluster.client, &key.0, source).await else {
            return;
        };
        let is_open = record.is_some_and(|record| {
            is_pending(&record)
                || record
                    .annotations
                    .is_some_and(|all| all.contains_key(COPIED_ANNOTATION))
        });
        if !is_open {
            self.steer(
                workload,
                Steering::EndUpgrade {
                    revision: upgrade.revision,
                },
            )
            .await;
        }
    }

    pub(super) async fn steer(&self, workload: WorkloadKey, request: Steering) -> bool {
        let is_attached = self.uplink.standing().borrow().attached;
        is_attached
            && timeout(
                DECIDED_WITHIN,
                self.uplink.propose(Command::Steer { workload, request }),
            )
            .await
            .is_ok()
    }
}

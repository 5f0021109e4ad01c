//! Keeps the record in which this member's gateway makes promises to fences
//! ([`hanse_core::failsafe::record`]), and notices the promises that it makes.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    data::Role,
    failsafe::record::RECORD,
    id::{MemberName, WorkloadKey},
    level::Level,
    slice::{AssignedPlacement, Slice},
};
use hanse_operator_member::cluster::{CallError, watched::Watched, watching};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Stores;

/// The interval at which a recent token is checked for its end.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The interval at which the keys of departed workloads are deleted, and their least age. It is far
/// longer than a promise.
const SWEEP_EVERY: Duration = Duration::from_mins(10);

/// The host whose fences this placement may promise to.
fn followed(placement: &AssignedPlacement) -> Option<&MemberName> {
    let orders = placement.orders.tenure.as_ref()?;
    let follows = matches!(placement.role, Some(Role::Follower { .. }));
    (follows && orders.has_fences).then_some(&orders.tenure.host)
}

impl Stores<'_> {
    /// The `ConfigMap`s of the operator's namespace.
    pub(in crate::realize) fn own_config_maps(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), &self.cluster.namespace)
    }

    /// Lets the gateway promise for a follower. An operator with an outdated slice must not do that
    /// after a start, so the inventory has to be of this very placement.
    pub(in crate::realize) async fn allow_promises(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Result<(), CallError> {
        // During an upgrade, the other operator of this member may not know the record yet.
        let own = slice.members.get(&self.cluster.member);
        let is_known = own.is_some_and(|row| row.level >= Level::PROMISING_GATEWAYS);
        let is_applied = self
            .inventories
            .has(key, |known| known.epoch == placement.epoch);
        let Some(host) = followed(placement).filter(|_| is_known && is_applied) else {
            return Ok(());
        };
        let promised = &self.uplink.permits().promised;
        promised.open(&self.own_config_maps(), key, host).await
    }

    /// Whether this member follows a primary whose fences run on promises.
    pub(in crate::realize) fn hears_fences(&self, key: &WorkloadKey) -> bool {
        let placement = self.ledger.placement(key);
        let orders = placement
            .as_deref()
            .filter(|placement| followed(placement).is_some())
            .and_then(|placement| placement.orders.tenure.as_ref());
        orders.is_some_and(|orders| {
            let promised = &self.uplink.permits().promised;
            promised.hears(key, orders.tenure.is_deferred)
        })
    }

    /// Watches the record, and queues each follower whose report or whose key in the record is
    /// outdated. Runs until `stop`.
    pub(in crate::realize) async fn follow_promises(&self, stop: &CancellationToken) {
        let record = Watched::<ConfigMap>::default();
        let api = Api::namespaced(self.client.clone(), &self.cluster.namespace);
        let only_record = watching().fields(&format!("metadata.name={RECORD}"));
        tokio::join!(
            record.keep(api, only_record, stop),
            stop.run_until_cancelled(self.follow_record(&record)),
            stop.run_until_cancelled(self.sweep_record()),
        );
    }

    async fn follow_record(&self, record: &Watched<ConfigMap>) {
        let promised = &self.uplink.permits().promised;
        let (mut version, mut heard) = (record.version(), BTreeSet::new());
        record.completed().await;
        version.mark_changed();
        loop {
            tokio::select! {
                biased;
                _ = version.changed() => {
                    let stored = record.all().pop().and_then(|(_, stored)| stored.ok());
                    promised.learn(stored.as_deref());
                    self.mark_closed_followers();
                }
                () = sleep(LOOK_EVERY), if promised.is_recent() || !heard.is_empty() => {}
            }
            let placed = self.ledger.placed().into_iter();
            let now: BTreeSet<_> = placed.filter(|key| self.hears_fences(key)).collect();
            self.work_queue.mark_first(&now ^ &heard);
            heard = now;
        }
    }

    /// Somebody may have deleted the record.
    fn mark_closed_followers(&self) {
        let (slice, promised) = (self.ledger.slice(), &self.uplink.permits().promised);
        for (key, placement) in slice.iter().flat_map(|slice| &slice.placements) {
            if followed(placement).is_some_and(|host| !promised.is_open(key, host)) {
                self.work_queue.mark(key.clone());
            }
        }
    }

    async fn sweep_record(&self) {
        let (maps, promised) = (self.own_config_maps(), &self.uplink.permits().promised);
        loop {
            sleep(SWEEP_EVERY).await;
            if self.ledger.holds_lease() && self.ledger.slice().is_some() {
                let placed: BTreeSet<_> =
                    self.ledger.placed().iter().map(WorkloadKey::id).collect();
                // The next sweep tries again.
                _ = promised
                    .sweep(&maps, SWEEP_EVERY, |id| placed.contains(id))
                    .await;
            }
        }
    }
}

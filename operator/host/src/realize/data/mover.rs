//! An application runs on the node of its mover, to which the volumes are attached. If it does not fit there, the mover leaves for a
//! moment: the application then takes any node, and the mover returns beside it.

use std::time::Duration;

use hanse_core::{
    data::{DATA_LABEL, DATA_NODE_LABEL, Role, waits_for_a_node},
    workload::DataDriver,
};
use kube::api::ListParams;
use serde_json::json;
use tokio::time::Instant;

use super::Copies;
use crate::realize::{build::Built, state::Unschedulable};

/// The mover leaves for this long in each period. Its pod ends within 2 s, and the scheduler retries a pod within 10 s.
const AWAY: Duration = Duration::from_secs(20);

/// In the rest of the period the mover serves its followers, so that a workload that fits on no node can still be drained.
const PERIOD: Duration = Duration::from_mins(1);

impl Copies<'_> {
    /// Scales the mover in `built` to zero while it is to be away.
    pub(crate) async fn free_the_node(&self, built: &mut Built<'_>) {
        let (workloads, objects) = (self.stores.workloads, self.stores.objects);
        let (verified, key) = (&built.verified, built.verified.key());
        let driver = verified.spec().data.as_ref().map(|data| data.driver);
        if driver != Some(DataDriver::Volumes) {
            return;
        }
        let is_unready = workloads.with(key, |state| state.unready_since).is_some();
        let mut waits = false;
        if is_unready && verified.placement().role == Some(Role::Primary) {
            let which = ListParams::default().labels(&format!("{DATA_NODE_LABEL}={}", key.id()));
            let pods = objects.pods(&verified.consent().namespace, &which).await;
            waits = pods.is_ok_and(|pods| waits_for_a_node(&pods));
        }
        let is_away = workloads.update(key, |state| {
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
        });
        for built in built.objects.iter_mut().filter(|_| is_away) {
            if !built.object["spec"]["selector"]["matchLabels"][DATA_LABEL].is_null() {
                built.object["spec"]["replicas"] = json!(0);
            }
        }
    }
}

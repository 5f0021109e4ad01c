//! Lets the pods of a tenant reach its Services in other members, through the gateway.
//!
//! ```text
//!  slice ─► views: certify ─┐                  ┌─► table: a ConfigMap for the gateway pods
//!                           ├─► one round per ─┼─► stand-ins for Services of workloads that run elsewhere
//!  watches: pods, endpoints ┘     namespace    └─► EndpointSlices that lead to the gateway pods
//!
//!  publish: the gateway's key and address ─► ledger        probes: paths that do not work ─► reports
//! ```

mod objects;
mod probes;
mod publish;
mod round;
mod views;
mod watches;

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use hanse_core::{
    failsafe::relay::RelayOrders,
    gateway::{Callers, Table},
    id::WorkloadKey,
};
use hanse_operator_member::{
    cluster::{Cluster, terms::Terms},
    settings::gateway::GatewaySettings,
    uplink::Uplink,
};
use k8s_openapi::api::core::v1::ConfigMap;
use tokio_util::sync::CancellationToken;

use self::{round::Rounds, views::Views, watches::Watches};

/// The key of the gateway's seeds in its Secret.
pub const SEEDS_KEY: &str = "seeds";

/// The key of a table in its `ConfigMap`.
const TABLE_KEY: &str = "table";

/// The key of the [`FenceOrders`] in the `ConfigMap` of a table.
const FENCES_KEY: &str = "fences";

/// The orders about each fenced workload with data in one namespace.
pub type FenceOrders = BTreeMap<WorkloadKey, RelayOrders>;

/// The key of the cluster's pods in their `ConfigMap`.
const CALLERS_KEY: &str = "callers";

/// `None` for the `ConfigMap` of a table, and while no table admits callers from outside its
/// namespace.
#[must_use]
pub fn read_callers(config_map: &ConfigMap) -> Option<Callers> {
    serde_json::from_str(config_map.data.as_ref()?.get(CALLERS_KEY)?).ok()
}

#[must_use]
pub fn read_table(config_map: &ConfigMap) -> Option<Table> {
    serde_json::from_str(config_map.data.as_ref()?.get(TABLE_KEY)?).ok()
}

#[must_use]
pub fn read_fence_orders(config_map: &ConfigMap) -> FenceOrders {
    let text = config_map
        .data
        .as_ref()
        .and_then(|data| data.get(FENCES_KEY));
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// Runs until `stop`. Without a gateway it only removes the objects of an earlier gateway.
pub fn run<'a>(
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    terms: &'a Terms,
    settings: &'a GatewaySettings,
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let Some(name) = &settings.name else {
            stop.run_until_cancelled(Box::pin(publish::retire(cluster, uplink)))
                .await;
            return;
        };
        let watches = Watches::new(name, &cluster.namespace);
        let views = Views::new(cluster, uplink, terms);
        let rounds = Rounds::new(cluster, uplink, &watches, &views);
        let address = settings.address.as_deref();
        let tasks = async {
            tokio::join!(
                watches.keep(&cluster.client, stop),
                views.follow(&rounds.work_queue),
                Box::pin(rounds.run(stop)),
                Box::pin(publish::keep(cluster, uplink, &watches, address)),
                Box::pin(probes::run(cluster, uplink, &watches)),
            )
        };
        stop.run_until_cancelled(Box::pin(tasks)).await;
    })
}

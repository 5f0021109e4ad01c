//! Calls the gateways on which this member's pods depend. A workload whose Service is out of reach
//! is not ready here.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, stream};
use hanse_core::{
    gateway::{Addressing, Gateway, Table, Tenant},
    id::{MemberName, WorkloadKey},
};
use hanse_operator_member::{
    cluster::Cluster,
    environment::PodAccess,
    identity::OwnMember as _,
    peer::tunnel::{Identity, Request, gateway_seeds},
    uplink::Uplink,
};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::watches::Watches;

const PROBE_EVERY: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const PROBES_AT_ONCE: usize = 16;

/// Ends only in a simulator. A fault counts when two probes in a row find it, because a new host
/// learns its callers a moment later.
pub(super) async fn run(cluster: &Cluster, uplink: &Uplink, watches: &Watches) {
    if matches!(cluster.pods, PodAccess::Simulated(_)) {
        return;
    }
    let mut last = BTreeMap::new();
    loop {
        sleep(PROBE_EVERY).await;
        let Ok(identity) = Identity::new(&gateway_seeds(&uplink.ring())) else {
            continue;
        };
        let namespaces = watches.served_namespaces();
        let tables = namespaces.iter().filter_map(|it| watches.stored_table(it));
        let probes: Vec<_> = tables.map(|table| faults(&identity, table)).collect();
        let found: BTreeMap<_, _> = stream::iter(probes)
            .buffer_unordered(PROBES_AT_ONCE)
            .flat_map(stream::iter)
            .collect()
            .await;
        let mut confirmed = found.clone();
        confirmed.retain(|workload, _| last.contains_key(workload));
        last = found;
        cluster
            .unreachable
            .send_if_modified(|known| std::mem::replace(known, confirmed) != *known);
    }
}

/// For each workload, a Service that runs only in members whose gateways do not answer.
async fn faults(identity: &Identity, table: Table) -> BTreeMap<WorkloadKey, String> {
    let mut answers: BTreeMap<&MemberName, Option<String>> = BTreeMap::new();
    let mut faults = BTreeMap::new();
    for (name, service) in &table.view.services {
        if service.is_here || matches!(service.addressing, Addressing::Proxy { .. }) {
            continue;
        }
        let mut fault: Option<String> = None;
        for (host, gateway) in table.view.targets(name, 0) {
            if !answers.contains_key(host) {
                let answer = probe(identity, &table.view.tenant, host, gateway).await;
                answers.insert(host, answer);
            }
            fault.clone_from(&answers[host]);
            if fault.is_none() {
                break;
            }
        }
        if let Some(error) = fault {
            let message = format!("Service '{name}' is out of reach: {error}");
            faults.insert(service.workload.clone(), message);
        }
    }
    faults
}

/// The error, if the gateway of `host` does not admit this member.
async fn probe(
    identity: &Identity,
    tenant: &Tenant,
    host: &MemberName,
    gateway: &Gateway,
) -> Option<String> {
    let request = Request {
        tenant: tenant.clone(),
        service: String::new(),
        port: None,
        client: None,
    };
    let error = match timeout(PROBE_TIMEOUT, identity.call(gateway, &request)).await {
        Ok(result) => result.err()?,
        Err(elapsed) => elapsed.into(),
    };
    let address = gateway.address.as_deref().unwrap_or_default();
    // Not in the report: a guest could publish private addresses of this cluster, and read their
    // errors.
    warn!(%host, address, %tenant, %error, "a gateway is unreachable");
    Some(format!(
        "the gateway of {host} at {address} cannot be called; check its chart value `gateway.address` and the firewalls"
    ))
}

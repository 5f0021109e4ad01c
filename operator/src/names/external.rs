//! Writes one `DNSEndpoint` for each external zone into the operator's namespace, for the `crd` source of external-dns.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{traffic::Entry, workload::RoutePolicy};
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch},
};
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tracing::warn;

use super::catalog::Catalog;
use crate::cluster::{CallError, Cluster, Failures, applying, bounded, optional};

/// The least time between two writes of a zone.
const PACE: Duration = Duration::from_secs(1);

/// Unchanged objects are written again after this time, in case they were edited or deleted.
const RESYNC: Duration = Duration::from_mins(1);

/// Ends only with the catalog.
pub(crate) async fn keep_dns_endpoints(
    cluster: &Cluster,
    mut catalogs: watch::Receiver<Arc<Catalog>>,
) {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(
        "externaldns.k8s.io",
        "v1alpha1",
        "DNSEndpoint",
    ));
    let api = Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource);
    let mut written: BTreeMap<String, (Vec<Arc<Entry>>, Instant)> = BTreeMap::new();
    let mut failures = Failures::default();
    while catalogs.changed().await.is_ok() {
        let catalog = catalogs.borrow_and_update().clone();
        for zone in catalog
            .name_servers
            .keys()
            .filter(|zone| catalog.zones.0[*zone].external && catalog.is_complete(zone))
        {
            let is_inside = |it: &&Arc<Entry>| {
                catalog
                    .zones
                    .enclosing(&it.route.host)
                    .is_some_and(|(name, _)| name == zone)
            };
            let entries: Vec<_> = catalog
                .directory
                .entries()
                .filter(is_inside)
                .cloned()
                .collect();
            if written
                .get(zone)
                .is_some_and(|(last, at)| *last == entries && at.elapsed() < RESYNC)
            {
                continue;
            }
            let outcome = write(&api, zone, &entries).await;
            if let Some(error) = failures.first(&outcome) {
                warn!(zone, %error, "cannot write a DNSEndpoint; is the CRD of external-dns installed?");
            }
            if outcome.is_ok() {
                written.insert(zone.clone(), (entries, Instant::now()));
            }
        }
        sleep(PACE).await;
    }
}

/// A name without a known address keeps its stored records.
async fn write(
    api: &Api<DynamicObject>,
    zone: &str,
    entries: &[Arc<Entry>],
) -> Result<(), CallError> {
    let stored = optional(api.get(zone))
        .await?
        .map(|it| it.data)
        .unwrap_or_default();
    let mut endpoints = Vec::new();
    for entry in entries {
        if entry.endpoints.is_empty() {
            let stored = stored["spec"]["endpoints"].as_array().into_iter().flatten();
            endpoints.extend(
                stored
                    .filter(|it| it["dnsName"] == entry.route.host)
                    .cloned(),
            );
        }
        endpoints.extend(records(Entry::clone(entry)));
    }
    let object = json!({"apiVersion": "externaldns.k8s.io/v1alpha1", "kind": "DNSEndpoint", "metadata": {"name": zone}, "spec": {"endpoints": endpoints}});
    bounded(api.patch(zone, &applying(), &Patch::Apply(object)))
        .await
        .map(drop)
}

fn records(mut entry: Entry) -> Vec<Value> {
    // A stored record cannot be drawn for each query.
    entry.route.policy = RoutePolicy::All;
    let route = &entry.route;
    let record = |name: &str, kind, targets: Value| json!({"dnsName": name, "recordType": kind, "recordTTL": route.ttl_seconds(), "targets": targets});
    let mut records = Vec::new();
    for kind in ["A", "AAAA"] {
        let addresses = entry.addresses(kind == "AAAA", 0);
        if !addresses.is_empty() {
            records.push(record(&route.host, kind, json!(addresses)));
        }
    }
    if let Some(target) = &route.acme_challenge {
        records.push(record(
            &format!("_acme-challenge.{}", route.base_name()),
            "CNAME",
            json!([target]),
        ));
    }
    records
}

//! Writes one `DNSEndpoint` for each external zone into the operator's namespace, for the `crd`
//! source of external-dns.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use hanse_core::{id::WorkloadKey, traffic::Entry, workload::RoutePolicy};
use hanse_operator_member::{
    cluster::{CallError, Cluster, Failures, applying, bounded, optional},
    uplink::Uplink,
};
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

/// The least time between two writes of a zone.
const PACE: Duration = Duration::from_secs(1);

/// Unchanged objects are written again after this time, in case they were edited or deleted.
const RESYNC: Duration = Duration::from_mins(1);

/// How often an object is checked until external-dns has read it.
const POLL: Duration = Duration::from_secs(3);

type Claims = Vec<(WorkloadKey, Arc<Entry>)>;

/// The addresses that external-dns has read, by workload and host name.
type Published = BTreeMap<WorkloadKey, BTreeMap<String, BTreeSet<IpAddr>>>;

/// The `DNSEndpoint` of one zone, as it was last written.
struct Written {
    claims: Claims,
    at: Instant,
    uid: Option<String>,
    /// The first generation of the object with the present record of each name.
    since: BTreeMap<String, i64>,
    /// The generation that external-dns has read.
    observed: i64,
}

impl Written {
    fn new(claims: Claims, object: &DynamicObject, before: Option<&Self>) -> Self {
        let uid = object.metadata.uid.clone();
        let mut last = BTreeMap::new();
        for before in before.iter().filter(|before| before.uid == uid) {
            for (_, entry) in &before.claims {
                let since = before.since[&entry.route.host];
                last.insert(&entry.route.host, (addresses(entry), since));
            }
        }
        let mut since = BTreeMap::new();
        for (_, entry) in &claims {
            let generation = match last.get(&entry.route.host) {
                Some((known, generation)) if *known == addresses(entry) => *generation,
                _ => object.metadata.generation.unwrap_or(1),
            };
            since.insert(entry.route.host.clone(), generation);
        }
        Self {
            claims,
            at: Instant::now(),
            uid,
            since,
            observed: object.data["status"]["observedGeneration"]
                .as_i64()
                .unwrap_or(0),
        }
    }

    fn is_current(&self, claims: &Claims) -> bool {
        let is_read = self.since.values().all(|since| *since <= self.observed);
        self.claims == *claims && self.at.elapsed() < if is_read { RESYNC } else { POLL }
    }

    fn add_to(&self, published: &mut Published) {
        for (workload, entry) in &self.claims {
            let host = &entry.route.host;
            if self.since[host] <= self.observed {
                let by_name = published.entry(workload.clone()).or_default();
                by_name.insert(host.clone(), addresses(entry));
            }
        }
    }
}

/// Ends only with the catalog.
pub async fn keep_dns_endpoints(
    cluster: &Cluster,
    uplink: &Uplink,
    mut catalogs: watch::Receiver<Arc<Catalog>>,
) {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(
        "externaldns.k8s.io",
        "v1alpha1",
        "DNSEndpoint",
    ));
    let api = Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource);
    let mut written: BTreeMap<String, Written> = BTreeMap::new();
    let mut reported = Published::new();
    let mut failures = Failures::default();
    // Each heartbeat changes the catalog.
    while catalogs.changed().await.is_ok() {
        let catalog = catalogs.borrow_and_update().clone();
        let zones = catalog.name_servers.keys();
        for zone in
            zones.filter(|zone| catalog.zones.0[*zone].external && catalog.is_complete(zone))
        {
            let claims = claims_in(&catalog, zone);
            let before = written.get(zone);
            if before.is_some_and(|before| before.is_current(&claims)) {
                continue;
            }
            let outcome = write(&api, zone, &claims).await;
            if let Some(error) = failures.first(&outcome) {
                warn!(zone, %error, "cannot write a DNSEndpoint; is the CRD of external-dns installed?");
            }
            if let Ok(object) = outcome {
                written.insert(zone.clone(), Written::new(claims, &object, before));
                reported = report(uplink, &written, &reported);
            }
        }
        sleep(PACE).await;
    }
}

fn claims_in(catalog: &Catalog, zone: &str) -> Claims {
    let inside = catalog.directory.claims().filter(|(_, entry)| {
        let enclosing = catalog.zones.enclosing(&entry.route.host);
        enclosing.is_some_and(|(name, _)| name == zone)
    });
    inside
        .map(|(workload, entry)| (workload.clone(), entry.clone()))
        .collect()
}

/// Tells the leader which records external-dns has read, and returns these records.
fn report(uplink: &Uplink, written: &BTreeMap<String, Written>, before: &Published) -> Published {
    let mut published = Published::new();
    for zone in written.values() {
        zone.add_to(&mut published);
    }
    for key in before.keys().chain(published.keys()) {
        let by_name = published.get(key).cloned().unwrap_or_default();
        uplink.report_names(key, |report| report.published = by_name);
    }
    published
}

/// A name without a known address keeps its stored records.
async fn write(
    api: &Api<DynamicObject>,
    zone: &str,
    claims: &Claims,
) -> Result<DynamicObject, CallError> {
    let stored = optional(api.get(zone)).await?;
    let stored_endpoints = stored
        .as_ref()
        .and_then(|object| object.data["spec"]["endpoints"].as_array());
    let mut endpoints = Vec::new();
    for (_, entry) in claims {
        if entry.endpoints.is_empty() {
            let kept = stored_endpoints.into_iter().flatten();
            endpoints.extend(
                kept.filter(|record| record["dnsName"] == entry.route.host)
                    .cloned(),
            );
        }
        endpoints.extend(records(Entry::clone(entry)));
    }
    keep_provider_settings(&mut endpoints, stored_endpoints.map_or(&[], Vec::as_slice));
    let is_unchanged = stored_endpoints == Some(&endpoints);
    if let Some(stored) = stored.filter(|_| is_unchanged) {
        return Ok(stored);
    }
    let object = json!({"apiVersion": "externaldns.k8s.io/v1alpha1", "kind": "DNSEndpoint", "metadata": {"name": zone}, "spec": {"endpoints": endpoints}});
    bounded(api.patch(zone, &applying(), &Patch::Apply(object))).await
}

/// Keeps the settings for the DNS provider that an administrator has given to the stored records of
/// a name.
fn keep_provider_settings(records: &mut [Value], stored: &[Value]) {
    for field in ["providerSpecific", "setIdentifier"] {
        let by_name: BTreeMap<_, _> = stored
            .iter()
            .filter_map(|record| Some((record["dnsName"].as_str()?, record.get(field)?)))
            .collect();
        for record in &mut *records {
            if let Some(setting) = record["dnsName"]
                .as_str()
                .and_then(|name| by_name.get(name))
            {
                record[field] = Value::clone(setting);
            }
        }
    }
}

/// The addresses in the records of `entry`.
fn addresses(entry: &Entry) -> BTreeSet<IpAddr> {
    let mut entry = entry.clone();
    entry.route.policy = RoutePolicy::All;
    [false, true]
        .into_iter()
        .flat_map(|is_ipv6| entry.addresses(is_ipv6, 0))
        .collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_keeps_its_settings_for_the_provider_when_its_addresses_change() {
        let weight = json!([{"name": "aws/weight", "value": "10"}]);
        let stored = json!({"dnsName": "shop.example", "targets": ["192.0.2.1"], "setIdentifier": "hanse", "providerSpecific": weight});
        let other = json!({"dnsName": "blog.example", "targets": ["192.0.2.3"]});
        let mut records = [
            json!({"dnsName": "shop.example", "targets": ["192.0.2.2"]}),
            other.clone(),
        ];
        keep_provider_settings(&mut records, &[stored]);
        let moved = json!({"dnsName": "shop.example", "targets": ["192.0.2.2"], "setIdentifier": "hanse", "providerSpecific": weight});
        assert_eq!(records, [moved, other]);
    }
}

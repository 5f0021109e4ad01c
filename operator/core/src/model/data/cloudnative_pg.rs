//! The driver `CloudNativePG`: the workload's `Cluster` is a replica cluster in each follower, and streams the log from the source.

use serde_json::{Value, json};

use super::{
    Orders, Role,
    driver::{CustomKind, Driver, Probe, Site, object_at, object_name, prepend},
};
use crate::{
    id::WorkloadKey,
    workload::{Manifest, STOP_ANNOTATION, WorkloadSpec, fence_container},
};

pub(super) static DRIVER: Driver = Driver {
    custom_kind: Some(CustomKind {
        api_version: "postgresql.cnpg.io/v1",
        kind: "Cluster",
        ready: "object.status.phase == 'Cluster in healthy state'",
        message: "'is not ready: ' + object.status.phase",
    }),
    added_kinds: &[("", "ConfigMap")],
    check,
    endpoint,
    port: 5432,
    user: "hanse_replica",
    patch,
    add,
    probe: Probe {
        port: 9187,
        age: "cnpg_hanse_age",
        always_knows_age: false,
        position: Some("cnpg_hanse_position"),
        writable: Some("cnpg_hanse_writable"),
        problem: None,
        copy_now: None,
        handover: None,
        timeline: Some("cnpg_hanse_timeline"),
        connected: Some("cnpg_hanse_connected"),
        diverged: None,
        busy: None,
    },
    consistency: "Transactional",
};

/// The user of the official images.
const POSTGRES_USER: u64 = 26;

/// The name of the external cluster that followers stream from.
const SOURCE: &str = "hanse-source";

/// The same server for the first copy, whose client cannot check `target_session_attrs`.
const FIRST_COPY: &str = "hanse-first-copy";

/// The operator's own lag is 0 in a follower that has lost its connection, so it cannot bound a loss. The two times of the last message are
/// equal in a new connection that has had no message yet. The time of a commit is by the primary's clock, so it counts only up to the receipt
/// of the last message.
const QUERIES: &str = "hanse:
  query: |
    SELECT (NOT pg_is_in_recovery())::int AS writable,
      COALESCE(GREATEST(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0', 0)::float8 AS position,
      CASE WHEN pg_is_in_recovery() THEN GREATEST(
        (SELECT received_tli FROM pg_stat_wal_receiver), (SELECT timeline_id FROM pg_control_checkpoint()),
        (SELECT min_recovery_end_timeline FROM pg_control_recovery())
      ) ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END AS timeline,
      (SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming')::int AS connected,
      COALESCE(extract(epoch FROM clock_timestamp() - GREATEST((
        SELECT LEAST(replayed, (SELECT last_msg_receipt_time FROM pg_stat_wal_receiver WHERE status = 'streaming'))
        FROM pg_last_xact_replay_timestamp() AS replayed WHERE replayed IS NOT NULL
      ), (
        SELECT LEAST(last_msg_send_time, last_msg_receipt_time) FROM pg_stat_wal_receiver
        WHERE status = 'streaming' AND flushed_lsn >= latest_end_lsn AND last_msg_send_time <> last_msg_receipt_time
      ))), -1)::float8 AS age
  metrics:
    - writable: {usage: GAUGE, description: 1 if this instance takes writes.}
    - position: {usage: GAUGE, description: Bytes of the log that this instance has received.}
    - timeline: {usage: GAUGE, description: The timeline of that position.}
    - connected: {usage: GAUGE, description: 1 if this instance streams from its source.}
    - age: {usage: GAUGE, description: Seconds since this instance last had all writes of its source.}
";

fn clusters(spec: &WorkloadSpec) -> impl Iterator<Item = &Manifest> {
    spec.manifests.iter().filter(|it| spec.is_driven(it))
}

fn check(spec: &WorkloadSpec) -> Result<(), String> {
    let [cluster] = clusters(spec).collect::<Vec<_>>()[..] else {
        return Err(
            "with driver 'CloudNativePG' needs exactly one Cluster of 'postgresql.cnpg.io/v1' in `manifests`".to_owned(),
        );
    };
    if !spec.has_fences() {
        return Err("with driver 'CloudNativePG' needs `failover.fencing: Sidecar`: only a fence keeps a returning primary from starting".to_owned());
    }
    if !cluster.object()["spec"]["replica"].is_null() {
        return Err(format!("sets `spec.replica` of {cluster}: leave it out"));
    }
    match spec.manifests.iter().find(|it| it.has_claims()) {
        Some(other) => Err(format!(
            "with driver 'CloudNativePG' does not copy the claims of {other}: move it to a workload with driver 'Volumes'"
        )),
        None => Ok(()),
    }
}

fn endpoint(spec: &WorkloadSpec, _: &WorkloadKey) -> (String, Value) {
    let name = clusters(spec).next().map_or("", |it| &it.name);
    let labels = json!({"cnpg.io/cluster": name, "cnpg.io/instanceRole": "primary"});
    (format!("{name}-primary"), labels)
}

fn patch(manifest: &Manifest, cluster: &mut Value, site: &Site<'_>) {
    if !site.spec.is_driven(manifest) {
        return;
    }
    annotate(cluster, site);
    let (secret, user) = (object_name(site.key), DRIVER.user);
    let spec = object_at(cluster, &["spec"]);
    let role = json!({"name": user, "login": true, "replication": true, "passwordSecret": {"name": secret}});
    prepend(object_at(spec, &["managed"]), "roles", role);
    let rule = format!("hostssl replication {user} all scram-sha-256");
    prepend(object_at(spec, &["postgresql"]), "pg_hba", json!(rule));
    prepend(spec, "externalClusters", external_cluster(FIRST_COPY, site));
    prepend(spec, "externalClusters", source(site));
    let is_monitored = !spec["monitoring"].is_null();
    let monitoring = object_at(spec, &["monitoring"]);
    if !is_monitored {
        // Without a cache, each poll for the lag would run the operator's own dozen queries too.
        monitoring["disableDefaultQueries"] = json!(true);
    }
    monitoring["metricsQueriesTTL"] = json!("0s");
    let queries = json!({"name": secret, "key": "queries"});
    prepend(monitoring, "customQueriesConfigMap", queries);
    let is_replica = matches!(site.role, Role::Source | Role::Follower { .. });
    spec["replica"] = json!({"enabled": is_replica, "source": SOURCE});
    if matches!(site.role, Role::Follower { .. }) {
        spec["bootstrap"] = first_copy(&spec["bootstrap"]);
    } else if spec["bootstrap"].is_null() {
        // The webhook's default would belong to no field manager, and stay beside a follower's method.
        spec["bootstrap"] = json!({"initdb": {}});
    }
    shorten_waits(spec);
}

/// A primary that has had data can only be cloned, so a `Cluster` that is made again never starts empty.
pub(super) fn obey(object: &mut Value, orders: Orders) {
    let is_cluster = object["spec"]["replica"]["source"] == SOURCE;
    if is_cluster && orders.expects_data {
        object["spec"]["bootstrap"] = first_copy(&object["spec"]["bootstrap"]);
    }
}

/// Only a handover streams from a replica. Otherwise a former primary could reach itself through the Service, and seem current for ever.
fn source(site: &Site<'_>) -> Value {
    let mut source = external_cluster(SOURCE, site);
    source["connectionParameters"]["target_session_attrs"] = match site.role {
        Role::Follower { handover: Some(_) } => json!("any"),
        _ => json!("primary"),
    };
    source
}

fn external_cluster(name: &str, site: &Site<'_>) -> Value {
    let (host, _) = endpoint(site.spec, site.key);
    json!({
        "name": name, "password": {"name": object_name(site.key), "key": "password"},
        "connectionParameters": {"host": host, "user": DRIVER.user, "dbname": "postgres", "sslmode": "require", "connect_timeout": "3"},
    })
}

/// A follower's `bootstrap`, with the application's database and login of the author's.
fn first_copy(written: &Value) -> Value {
    let mut copy = json!({"source": FIRST_COPY});
    let method = written.as_object().and_then(|it| it.values().next());
    for field in ["database", "owner", "secret"] {
        if let Some(value) = method.and_then(|it| it.get(field)) {
            copy[field] = value.clone();
        }
    }
    json!({"pg_basebackup": copy})
}

/// Replaces the defaults that would delay a promotion: the wait for open sessions alone is three minutes.
fn shorten_waits(spec: &mut Value) {
    let defaults: [(&[&str], _, _); 4] = [
        (&[], "smartShutdownTimeout", json!(0)),
        (
            &["postgresql", "parameters"],
            "wal_retrieve_retry_interval",
            json!("1s"),
        ),
        (&["probes", "startup"], "periodSeconds", json!(1)),
        (&["probes", "readiness"], "periodSeconds", json!(1)),
    ];
    for (path, field, value) in defaults {
        let setting = &mut object_at(spec, path)[field];
        if setting.is_null() {
            *setting = value;
        }
    }
}

/// Adds the fence to the operator's pods, after the author's own patch. The fence alone stops them.
fn annotate(cluster: &mut Value, site: &Site<'_>) {
    let user = cluster["spec"]["postgresUID"].as_u64();
    let fence = fence_container(
        site.image,
        &site.fence_key,
        site.key,
        site.spec.grace_seconds(),
        user.unwrap_or(POSTGRES_USER),
    );
    let has_archive =
        !(cluster["spec"]["backup"].is_null() && cluster["spec"]["plugins"].is_null());
    let annotations = object_at(cluster, &["metadata", "annotations"]);
    let own = annotations["cnpg.io/podPatch"].as_str().unwrap_or_default();
    let mut operations: Vec<Value> = serde_json::from_str(own).unwrap_or_default();
    operations.push(json!({"op": "add", "path": "/spec/shareProcessNamespace", "value": true}));
    operations.push(json!({"op": "add", "path": "/spec/initContainers/-", "value": fence}));
    annotations["cnpg.io/podPatch"] = json!(json!(operations).to_string());
    annotations[STOP_ANNOTATION] = json!("None");
    if !has_archive {
        // With archiving on, a promoted instance restarts once.
        annotations["cnpg.io/skipWalArchiving"] = json!("enabled");
    }
    if site.spec.suspend {
        annotations["cnpg.io/hibernation"] = json!("on");
    }
}

fn add(site: &Site<'_>) -> Vec<Value> {
    let metadata = json!({"name": object_name(site.key), "labels": {"cnpg.io/reload": "true"}});
    vec![
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"queries": QUERIES}}),
    ]
}

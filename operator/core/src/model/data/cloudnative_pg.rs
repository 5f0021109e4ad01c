//! The driver `CloudNativePG`: the workload's `Cluster` is a replica cluster in each follower, and
//! streams the log from the source.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Orders, QuorumOrders, Role,
    driver::{CustomKind, Driver, Probe, Site, object_at, object_name, prepend},
    pod_patch, routing,
};
use crate::{
    id::{PublicKey, WorkloadKey},
    json::Json,
    model::fields::text,
    workload::{FenceImage, Manifest, STOP_ANNOTATION, WorkloadSpec, fence_container},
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
        log: Some("cnpg_hanse_"),
    },
    consistency: "Transactional",
};

pub(crate) const SKIP_ARCHIVING: &str = "cnpg.io/skipWalArchiving";

/// Annotation on a `Cluster` whose `enablePDB` Hanse has turned off.
pub(super) const EVICTABLE: &str = "hanse.dev/evictable";

/// The user of the official images.
pub(super) const POSTGRES_USER: u64 = 26;

/// The name of the external cluster that followers stream from.
pub(super) const SOURCE: &str = "hanse-source";

/// The same server for the first copy, whose client cannot check `target_session_attrs`.
pub(super) const FIRST_COPY: &str = "hanse-first-copy";

/// The operator's own lag is 0 in a follower that has lost its connection, so it cannot bound a
/// loss. The two times of the last message are equal in a new connection that has had no message
/// yet. The time of a commit is by the primary's clock, so it counts only up to the receipt of the
/// last message, and up to the last write to the local log. The messages of another instance of the
/// same `Cluster` prove nothing. A follower has a received position only once it has replayed its
/// own log, so `sealed` never names too low a position.
///
/// The source is the only sender whose name ends as [`primary_service`] does: the instances of one
/// `Cluster` dial `NAME-rw`. The column `conninfo` is no evidence, because its quoting changes with
/// a switch of the timeline. No column has the epoch of a set or of a seal, so each epoch is a word
/// of Hanse's own in the setting that it proves, and no quoting changes that word.
const QUERIES: &str = "hanse:
  query: |
    WITH receiver AS (SELECT * FROM pg_stat_wal_receiver WHERE status = 'streaming' AND right(sender_host, 8) = '-primary')
    SELECT (NOT pg_is_in_recovery())::int AS writable,
      COALESCE(current_setting('hanse.closed', true) = 'on', false)::int AS closed,
      COALESCE(GREATEST(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0', 0)::float8 AS position,
      CASE WHEN pg_is_in_recovery() THEN GREATEST(
        (SELECT received_tli FROM pg_stat_wal_receiver), (SELECT timeline_id FROM pg_control_checkpoint()),
        (SELECT min_recovery_end_timeline FROM pg_control_recovery()), log.timeline
      ) ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END AS timeline,
      (SELECT count(*) FROM receiver)::int AS connected,
      COALESCE(extract(epoch FROM clock_timestamp() - GREATEST((
        SELECT LEAST(replayed, (SELECT last_msg_receipt_time FROM receiver), log.written)
        FROM pg_last_xact_replay_timestamp() AS replayed WHERE replayed IS NOT NULL
      ), (
        SELECT LEAST(last_msg_send_time, last_msg_receipt_time) FROM receiver
        WHERE flushed_lsn >= latest_end_lsn AND last_msg_send_time <> last_msg_receipt_time
      ))), -1)::float8 AS age,
      CASE WHEN pg_is_in_recovery() THEN 0 ELSE log.start END::float8 AS log_start,
      CASE WHEN pg_is_in_recovery() THEN 0 ELSE pg_current_wal_flush_lsn() - '0/0' END::float8 AS flushed,
      COALESCE(substring(current_setting('synchronous_standby_names') FROM 'hanse_set_([0-9]+)'), '-1')::float8 AS synchronous_set,
      (NOT pg_is_in_recovery() AND current_setting('synchronous_standby_names') LIKE '%hanse_set_%'
        AND NOT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'))::int AS commits_wait,
      COALESCE(CASE WHEN pg_is_in_recovery() AND pg_last_wal_receive_lsn() IS NOT NULL AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver)
        THEN substring(current_setting('primary_conninfo') FROM '/hanse-sealed-([0-9]+)') END, '-1')::float8 AS sealed
    FROM (
      SELECT max(('x' || left(name, 8))::bit(32)::int) AS timeline, COALESCE(min(begins), 0) AS start,
        max(modification) FILTER (WHERE begins < pg_last_wal_replay_lsn() - '0/0') AS written
      FROM (
        SELECT name, modification,
          ('x' || substr(name, 9, 8))::bit(32)::bigint * 4294967296 + ('x' || right(name, 8))::bit(32)::bigint * bytes_per_wal_segment AS begins
        FROM pg_ls_waldir(), pg_control_init() WHERE name ~ '^[0-9A-F]{24}$'
      ) AS segments
    ) AS log
  metrics:
    - writable: {usage: GAUGE, description: 1 if this instance takes writes.}
    - closed: {usage: GAUGE, description: 1 if this instance admits only replication.}
    - position: {usage: GAUGE, description: Bytes of the log that this instance has received.}
    - timeline: {usage: GAUGE, description: The timeline of that position.}
    - connected: {usage: GAUGE, description: 1 if this instance streams from its source.}
    - age: {usage: GAUGE, description: Seconds since this instance last had all writes of its source.}
    - log_start: {usage: GAUGE, description: The position before which this primary has removed its log.}
    - flushed: {usage: GAUGE, description: The end of the log of this primary.}
    - synchronous_set: {usage: GAUGE, description: The epoch of the synchronous set that this instance uses.}
    - commits_wait: {usage: GAUGE, description: 1 if no follower of the synchronous set is connected to this primary.}
    - sealed: {usage: GAUGE, description: The epoch of the failover for which this instance has stopped receiving.}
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
    if spec.data.as_ref().is_some_and(|data| data.has_quorum())
        && let Some(remedy) = weakens_quorum(&cluster.object()["spec"])
    {
        return Err(format!("with `commit: Quorum` needs {cluster} {remedy}"));
    }
    let mut uncopied = spec.manifests.iter().filter(|_| !spec.copies_volumes());
    match uncopied.find(|it| it.has_claims()) {
        Some(other) => Err(format!(
            "with driver 'CloudNativePG' does not copy the claims of {other}: move it to a workload with driver 'Volumes'"
        )),
        None => Ok(()),
    }
}

/// The change that a `Cluster` needs so that no acknowledged commit escapes the synchronous set.
fn weakens_quorum(cluster: &Json) -> Option<&'static str> {
    let settings = &cluster["postgresql"];
    let waits = settings["parameters"]["synchronous_commit"].as_str();
    if cluster["instances"].as_u64() > Some(1) {
        Some(
            "with `instances: 1`: a failover inside one cluster could start an instance that lacks acknowledged writes",
        )
    } else if !settings["synchronous"].is_null() || cluster["maxSyncReplicas"].as_u64() > Some(0) {
        Some(
            "without `postgresql.synchronous` and `maxSyncReplicas`: Hanse sets the synchronous standbys",
        )
    } else if waits.is_some_and(|level| !["on", "remote_apply"].contains(&level)) {
        Some("with the parameter `synchronous_commit` absent, 'on' or 'remote_apply'")
    } else {
        None
    }
}

fn endpoint(spec: &WorkloadSpec, _: &WorkloadKey) -> (String, Value) {
    let name = clusters(spec).next().map_or("", |it| &it.name);
    let labels = json!({"cnpg.io/cluster": name, routing::INSTANCE_ROLE_LABEL: "primary"});
    (primary_service(name), labels)
}

fn primary_service(cluster: &str) -> String {
    format!("{cluster}-primary")
}

/// The inputs for the additions to a `Cluster`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Setup {
    pub(super) workload: WorkloadKey,
    role: Role,
    pub(super) image: String,
    ask: String,
    /// The key that answers the fence.
    member: PublicKey,
    grace: u32,
}

impl Setup {
    pub(super) fn of(site: &Site<'_>) -> Self {
        Self {
            workload: site.key.clone(),
            role: site.role,
            image: site.image.image.clone(),
            ask: site.image.ask.clone(),
            member: site.fence_key,
            grace: site.spec.grace_seconds(),
        }
    }
}

fn patch(manifest: &Manifest, cluster: &mut Value, site: &Site<'_>) {
    if !site.spec.is_driven(manifest) {
        return;
    }
    set_up(cluster, &Setup::of(site));
    if site.spec.suspend {
        cluster["metadata"]["annotations"]["cnpg.io/hibernation"] = json!("on");
    }
}

pub(super) fn set_up(cluster: &mut Value, setup: &Setup) {
    annotate(cluster, setup);
    let (secret, user) = (object_name(&setup.workload), DRIVER.user);
    let host = primary_service(text(cluster, "/metadata/name"));
    let spec = object_at(cluster, &["spec"]);
    let role = json!({"name": user, "login": true, "replication": true, "passwordSecret": {"name": secret}});
    prepend(object_at(spec, &["managed"]), "roles", role);
    let rule = format!("hostssl replication {user} all scram-sha-256");
    prepend(object_at(spec, &["postgresql"]), "pg_hba", json!(rule));
    prepend(
        spec,
        "externalClusters",
        external_cluster(FIRST_COPY, &host, &setup.workload),
    );
    prepend(spec, "externalClusters", source(&host, setup));
    let is_monitored = !spec["monitoring"].is_null();
    let monitoring = object_at(spec, &["monitoring"]);
    if !is_monitored {
        // Without a cache, each poll for the lag would run the operator's own dozen queries too.
        monitoring["disableDefaultQueries"] = json!(true);
    }
    monitoring["metricsQueriesTTL"] = json!("0s");
    let queries = json!({"name": secret, "key": "queries"});
    prepend(monitoring, "customQueriesConfigMap", queries);
    let is_replica = matches!(setup.role, Role::Source | Role::Follower { .. });
    spec["replica"] = json!({"enabled": is_replica, "source": SOURCE});
    if matches!(setup.role, Role::Follower { .. }) {
        spec["bootstrap"] = first_copy(&spec["bootstrap"]);
    } else if spec["bootstrap"].is_null() {
        // The webhook's default would belong to no field manager, and stay beside a follower's
        // method.
        spec["bootstrap"] = json!({"initdb": {}});
    }
    if setup.role == Role::Source {
        routing::close(spec);
    }
    shorten_waits(spec);
    certify_endpoint(spec, &host);
    allow_eviction(cluster);
}

/// The `PodDisruptionBudget` of a single instance allows no eviction, and would block each node
/// upgrade in each member with a copy.
fn allow_eviction(cluster: &mut Value) {
    if cluster["spec"]["instances"].as_u64() <= Some(1) && cluster["spec"]["enablePDB"] != false {
        cluster["spec"]["enablePDB"] = json!(false);
        cluster["metadata"]["annotations"][EVICTABLE] = json!("true");
    }
}

/// Adds the name of the Service that leads to the primary to the server's certificate, unless the
/// author brings that certificate.
fn certify_endpoint(spec: &mut Value, name: &str) {
    let certificates = object_at(spec, &["certificates"]);
    let mut written = certificates["serverAltDNSNames"]
        .as_array()
        .into_iter()
        .flatten();
    if certificates["serverTLSSecret"].is_null() && written.all(|written| *written != name) {
        prepend(certificates, "serverAltDNSNames", json!(name));
    }
}

/// A primary that has had data can only be cloned, so a `Cluster` that is made again never starts
/// empty.
pub(super) fn obey(object: &mut Value, orders: &Orders) {
    if object["spec"]["replica"]["source"] != SOURCE {
        return;
    }
    if orders.expects_data {
        object["spec"]["bootstrap"] = first_copy(&object["spec"]["bootstrap"]);
    }
    if let Some(quorum) = &orders.quorum {
        obey_quorum(&mut object["spec"], quorum);
    }
}

/// Each role gets the synchronous set, so that a promoted follower acknowledges no commit alone. No
/// connection has the first name: it tells which set the server uses, and lets commits wait while
/// the set is empty. A sealed follower dials a socket that does not exist.
fn obey_quorum(spec: &mut Value, quorum: &QuorumOrders) {
    let mut names = vec![format!("hanse_set_{}", quorum.epoch.0)];
    names.extend(quorum.names.iter().cloned());
    // An override is not checked.
    spec["instances"] = json!(1);
    object_at(spec, &["postgresql"])["synchronous"] = json!({
        "method": "any", "number": 1, "standbyNamesPre": names, "maxStandbyNamesFromCluster": 0, "dataDurability": "required",
    });
    let source = &mut spec["externalClusters"][0]["connectionParameters"];
    source["application_name"] = json!(quorum.own_name);
    if quorum.is_sealed {
        source["host"] = json!(format!("/hanse-sealed-{}", quorum.epoch.0));
    }
}

/// Only a handover streams from a replica. Otherwise a former primary could reach itself through
/// the Service, and seem current for ever.
fn source(host: &str, setup: &Setup) -> Value {
    let mut source = external_cluster(SOURCE, host, &setup.workload);
    source["connectionParameters"]["target_session_attrs"] = match setup.role {
        Role::Follower { handover: Some(_) } => json!("any"),
        _ => json!("primary"),
    };
    source
}

pub(super) fn external_cluster(name: &str, host: &str, workload: &WorkloadKey) -> Value {
    json!({
        "name": name, "password": {"name": object_name(workload), "key": "password"},
        "connectionParameters": {"host": host, "user": DRIVER.user, "dbname": "postgres", "sslmode": "require", "connect_timeout": "3"},
    })
}

/// A follower's `bootstrap`, with the application's database and login of the author's.
pub(super) fn first_copy(written: &Value) -> Value {
    let mut copy = json!({"source": FIRST_COPY});
    let method = written.as_object().and_then(|it| it.values().next());
    for field in ["database", "owner", "secret"] {
        if let Some(value) = method.and_then(|it| it.get(field)) {
            copy[field] = value.clone();
        }
    }
    json!({"pg_basebackup": copy})
}

/// Replaces the defaults that would delay a promotion: the wait for open sessions alone is three
/// minutes.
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
fn annotate(cluster: &mut Value, setup: &Setup) {
    let user = cluster["spec"]["postgresUID"].as_u64();
    let image = FenceImage {
        image: setup.image.clone(),
        ask: setup.ask.clone(),
    };
    let fence = fence_container(
        &image,
        &setup.member,
        &setup.workload,
        setup.grace,
        user.unwrap_or(POSTGRES_USER),
    );
    let has_archive =
        !(cluster["spec"]["backup"].is_null() && cluster["spec"]["plugins"].is_null());
    pod_patch::add_fence(cluster, &fence);
    let annotations = object_at(cluster, &["metadata", "annotations"]);
    annotations[STOP_ANNOTATION] = json!("None");
    if !has_archive {
        // With archiving on, a promoted instance restarts once.
        annotations[SKIP_ARCHIVING] = json!("enabled");
    }
}

fn add(site: &Site<'_>) -> Vec<Value> {
    let metadata = json!({"name": object_name(site.key), "labels": {"cnpg.io/reload": "true"}});
    vec![
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"queries": QUERIES}}),
    ]
}

//! The databases of a simulation with `data.commit: Quorum`: each `Cluster` runs a server that
//! obeys its specification a little late.
//!
//! No fence works here, and replication passes every partition, so a primary that was replaced goes
//! on until its own member hears of that. The owner never accepts a loss. The check: each
//! acknowledged write is in the latest primary.

mod server;

use std::collections::BTreeMap;

use hanse_core::id::WorkloadKey;
use hanse_crds::{FederatedWorkload, names};
use serde_json::{Value, json};

use self::server::{Server, Settings};
use crate::{
    api::{
        kinds::Kind,
        store::{Deletion, Id, Store},
    },
    cluster::{Cluster, author},
    seeded::Seeded,
    volumes::{DATABASE_LABEL, NAME, id, mover_address, route, start_pod},
    world::{GRACE_MS, OWNERS},
};

pub(crate) const GROUP: &str = "postgresql.cnpg.io";

const STEP_MS: u64 = 100;

/// A workload in a member.
type Place = (WorkloadKey, String);

/// Lets an API server serve the kind `Cluster`.
pub fn install(store: &mut Store) {
    store.add_kind(Kind {
        group: GROUP.to_owned(),
        version: "v1".to_owned(),
        plural: "clusters".to_owned(),
        kind: "Cluster".to_owned(),
        namespaced: true,
    });
}

/// The first owner's database has a hard stop and no other pod, so its failover waits for no fence.
pub(crate) fn workload(owner: &str) -> FederatedWorkload {
    let cluster = json!({"apiVersion": format!("{GROUP}/v1"), "kind": "Cluster", "metadata": {"name": NAME}, "spec": {"instances": 1}});
    let pod = json!({"terminationGracePeriodSeconds": GRACE_MS / 1_000});
    // A follower finds its waiting pods by the selector, and a handover waits for these pods.
    let labels = json!({"app": NAME});
    let template = json!({"metadata": {"labels": labels}, "spec": pod});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": NAME},
        "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": template},
    });
    let is_alone = owner == OWNERS[0];
    let mut manifests = vec![cluster];
    manifests.extend((!is_alone).then_some(deployment));
    let spec = json!({
        "manifests": manifests, "placement": {"mode": "Single", "owners": OWNERS},
        "failover": {"standby": 2, "fencing": "Sidecar", "hardStop": is_alone}, "data": {"driver": "CloudNativePG", "commit": "Quorum"},
    });
    FederatedWorkload::new(
        NAME,
        serde_json::from_value(spec).expect("a valid specification"),
    )
}

/// All servers.
pub struct Databases {
    random: Seeded,
    next_ms: u64,
    servers: BTreeMap<Place, Server>,
    /// The member whose server was promoted last.
    latest: BTreeMap<WorkloadKey, String>,
    /// The last write that each timeline has acknowledged, with its index in the log.
    acknowledged: BTreeMap<(WorkloadKey, u64), (usize, server::Write)>,
    promotions: usize,
}

impl Databases {
    /// No server yet.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            random: Seeded::new(seed, "databases"),
            next_ms: 0,
            servers: BTreeMap::new(),
            latest: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            promotions: 0,
        }
    }

    /// The promotions of a follower after an acknowledged write.
    #[must_use]
    pub fn promotions(&self) -> usize {
        self.promotions
    }

    /// Whether any write was acknowledged.
    #[must_use]
    pub fn has_writes(&self) -> bool {
        !self.acknowledged.is_empty()
    }

    /// Lets each server follow its `Cluster`, write or replicate.
    pub fn step(
        &mut self,
        clusters: &BTreeMap<String, Cluster>,
        now_ms: u64,
    ) -> Result<(), String> {
        if now_ms < self.next_ms {
            return Ok(());
        }
        self.next_ms = now_ms + STEP_MS;
        self.servers
            .values_mut()
            .for_each(|server| server.is_up = false);
        for (member, cluster) in clusters {
            cluster.while_up(|store| self.operate(store, member));
        }
        let places: Vec<_> = self.servers.keys().cloned().collect();
        for place in &places {
            self.act(place, now_ms);
        }
        for ((key, _), (index, write)) in &self.acknowledged {
            let latest = self
                .latest
                .get(key)
                .map(|member| (key.clone(), member.clone()));
            let server = latest.as_ref().and_then(|place| self.servers.get(place));
            if server.is_none_or(|server| server.log.get(*index) != Some(write)) {
                return Err(format!(
                    "the primary {latest:?} lacks the acknowledged write {write:?}"
                ));
            }
        }
        Ok(())
    }

    /// The metrics of the server at `url` in `member`.
    #[must_use]
    pub fn answer(&self, member: &str, url: &str, now_ms: u64) -> Option<String> {
        let mut servers = self.servers.iter();
        let (_, server) =
            servers.find(|((key, at), _)| at == member && url.contains(&mover_address(key)))?;
        server.runs().then(|| server.metrics(now_ms))
    }

    /// Does the job of the database's operator in one cluster.
    fn operate(&mut self, store: &mut Store, member: &str) {
        let objects = store.list(store.kind(GROUP, "Cluster"), "");
        let objects: Vec<_> = objects
            .map(|(id, object)| (id.clone(), object.clone()))
            .collect();
        for (cluster, object) in &objects {
            let key = object["metadata"]["annotations"][names::WORKLOAD_ANNOTATION].as_str();
            let Some(key) = key.and_then(|key| key.parse::<WorkloadKey>().ok()) else {
                continue;
            };
            let (pod, address) = (
                id(store, "Pod", &cluster.namespace, &format!("{NAME}-1")),
                mover_address(&key),
            );
            let place = (key, member.to_owned());
            if object["metadata"]["deletionTimestamp"].is_string() {
                self.servers.remove(&place);
                let _ = store.delete(&pod, &Deletion::default());
                store.let_go(cluster);
                continue;
            }
            let settings = settings(store, cluster, object);
            let server = self
                .servers
                .entry(place)
                .or_insert_with(|| Server::new(settings.clone()));
            if self.random.chance(30) {
                server.settings = settings;
            }
            server.is_up = true;
            if server.runs() {
                let labels = json!({DATABASE_LABEL: NAME, "cnpg.io/instanceRole": "primary"});
                start_pod(store, &pod, &json!({"labels": labels}), &address);
                if object["status"].is_null() {
                    let healthy = json!({"status": {"phase": "Cluster in healthy state"}});
                    let _ = store.merge(cluster, &healthy, &author(true));
                }
            }
        }
    }

    /// One step of one server.
    fn act(&mut self, place: &Place, now_ms: u64) {
        let Some(mut server) = self.servers.remove(place) else {
            return;
        };
        let key = &place.0;
        if server.take_role(now_ms) {
            self.latest.insert(key.clone(), place.1.clone());
            self.promotions += usize::from(self.acknowledged.keys().any(|(of, _)| of == key));
        }
        let source = server
            .settings
            .source
            .clone()
            .map(|member| (key.clone(), member));
        let source = source.and_then(|source| self.servers.get_mut(&source));
        if let Some((index, write)) = server.replicate(source, &self.random, now_ms) {
            let last = self
                .acknowledged
                .entry((key.clone(), write.timeline))
                .or_insert((index, write));
            *last = (index, write).max(*last);
        }
        self.servers.insert(place.clone(), server);
    }
}

/// The settings in a `Cluster`, with the route of its Service.
fn settings(store: &Store, cluster: &Id, object: &Value) -> Settings {
    let (spec, name) = (&object["spec"], format!("{NAME}-primary"));
    let source = &spec["externalClusters"][0]["connectionParameters"];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let standbys = spec["postgresql"]["synchronous"]["standbyNamesPre"].as_array();
    let service = store.get(&id(store, "Service", &cluster.namespace, &name));
    let is_replica = spec["replica"]["enabled"] == true;
    let serves = service
        .is_ok_and(|found| found["spec"]["selector"]["hanse.dev/primary-is-elsewhere"] != "true");
    Settings {
        is_replica,
        is_stopped: !is_replica && !serves,
        starts_empty: !spec["bootstrap"]["initdb"].is_null(),
        source: route(store, &cluster.namespace, &name).filter(|_| !serves),
        needs_primary: source["target_session_attrs"] == "primary",
        sealed: text(&source["host"])
            .strip_prefix("/hanse-sealed-")
            .map(str::to_owned),
        name: text(&source["application_name"]),
        standbys: standbys.into_iter().flatten().map(text).collect(),
    }
}

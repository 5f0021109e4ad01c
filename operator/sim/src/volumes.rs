//! The volumes of a simulation: applications write to them, and movers copy them along the gateways' routes.
//!
//! It checks that each epoch has one primary, and that a new primary lacks only writes after a bound that the ledger reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    data::DATA_LABEL,
    gateway::{Table, Tenant},
    id::WorkloadKey,
    reason::Reason,
    state::State,
};
use hanse_crds::names;
use serde_json::{Value, json};

use crate::{
    api::store::{Deletion, Id, Store},
    cluster::{Cluster, author},
    world::OWNERS,
};

/// The name of the workload, its Deployment and its claim.
pub(crate) const NAME: &str = "single-data";

/// The name of each member's gateway. Its routes are real, and [`Volumes`] follows them.
pub const GATEWAY: &str = "gateway";

pub(crate) const OPERATORS: &str = "hanse-system";

pub(crate) fn id(store: &Store, kind: &str, namespace: &str, name: &str) -> Id {
    Id {
        kind: store.kind("", kind),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    }
}

/// The address of the mover of `workload` in each cluster.
fn mover_address(workload: &WorkloadKey) -> String {
    let owner = Tenant::of(workload).owner;
    let number = OWNERS.iter().position(|it| *it == owner.as_str());
    format!("10.0.0.{}", number.unwrap_or_default() + 1)
}

/// Creates a ready pod, unless it exists.
pub(crate) fn start_pod(store: &mut Store, pod: &Id, metadata: &Value, address: &str) {
    let object = json!({"metadata": metadata, "spec": {"nodeName": "node-1", "containers": []}});
    if store.create(pod, object, &author(false)).is_ok() {
        let conditions = json!([{"type": "Ready", "status": "True"}]);
        let status = json!({"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": conditions});
        let _ = store.merge(pod, &json!({"status": status}), &author(true));
    }
}

const STEP_MS: u64 = 100;
const COPY_EVERY_MS: u64 = 1_000;

/// A workload in a member.
type Place = (WorkloadKey, String);

/// All volumes. Times are milliseconds on the wall clock, and a write is its time.
#[derive(Default)]
pub struct Volumes {
    next_ms: u64,
    by_place: BTreeMap<Place, Volume>,
    /// The member that wrote under each epoch.
    primaries: BTreeMap<(WorkloadKey, u64), String>,
    /// The last epoch that wrote, and the writes that its volume had.
    acknowledged: BTreeMap<WorkloadKey, (u64, BTreeSet<u64>)>,
    /// The reported bounds by the index of their entry; 0 if all writes may be lost.
    bounds: BTreeMap<(WorkloadKey, u64), u64>,
}

#[derive(Default)]
struct Volume {
    writes: BTreeSet<u64>,
    /// The time of the last copy, while its mover follows.
    as_of_ms: Option<u64>,
    wants_copy: bool,
}

/// The running pods of a workload in a member.
#[derive(Default)]
struct Running {
    /// The epoch of the application.
    writer: Option<u64>,
    serves: bool,
    /// The member to which the gateway leads a following mover.
    follows: Option<String>,
}

impl Volumes {
    /// Notes the losses that a replica of the ledger reports.
    pub fn read_bounds(&mut self, states: &BTreeMap<String, Arc<State>>) {
        let Some(state) = states.values().max_by_key(|it| it.index) else {
            return;
        };
        for key in self.acknowledged.keys() {
            for decision in state.decisions(key) {
                if let Reason::DataLost { after_ms, .. } = decision.reason {
                    self.bounds
                        .insert((key.clone(), decision.index), after_ms.unwrap_or(0));
                }
            }
        }
    }

    /// Lets each application write and each mover copy.
    pub fn step(
        &mut self,
        clusters: &BTreeMap<String, Cluster>,
        now_ms: u64,
    ) -> Result<(), String> {
        if now_ms < self.next_ms {
            return Ok(());
        }
        self.next_ms = now_ms + STEP_MS;
        let mut running = BTreeMap::new();
        for (member, cluster) in clusters {
            cluster.while_up(|store| self.observe(store, member, cluster, &mut running));
        }
        for (place, pods) in &running {
            if let Some(epoch) = pods.writer {
                self.write(place, epoch, now_ms)?;
            }
            let source = pods.follows.clone().map(|member| (place.0.clone(), member));
            if let Some(source) = source.filter(|it| running.get(it).is_some_and(|it| it.serves)) {
                self.copy(&source, place, now_ms);
            }
            if pods.serves {
                self.by_place.entry(place.clone()).or_default().as_of_ms = None;
            }
        }
        Ok(())
    }

    /// The answer of the mover at `url` in `member`.
    pub fn answer(&mut self, member: &str, url: &str, now_ms: u64) -> Option<String> {
        let mut volumes = self.by_place.iter_mut();
        let (_, volume) =
            volumes.find(|((key, at), _)| at == member && url.contains(&mover_address(key)))?;
        volume.wants_copy |= url.ends_with("/copy");
        let age = volume
            .as_of_ms
            .map(|it| Duration::from_millis(now_ms - it).as_secs_f64());
        Some(age.map_or_else(String::new, |age| format!("hanse_copy_age_seconds {age}\n")))
    }

    /// The changes of a primary that were seen.
    #[must_use]
    pub fn moves(&self) -> usize {
        self.primaries.len() - self.acknowledged.len()
    }

    /// Binds claims, keeps a Pod for each running Deployment, and drops the volumes whose claim is gone.
    fn observe(
        &mut self,
        store: &mut Store,
        member: &str,
        cluster: &Cluster,
        running: &mut BTreeMap<Place, Running>,
    ) {
        finish_deletions(store);
        let claims: Vec<_> = store
            .list(store.kind("", "PersistentVolumeClaim"), "")
            .map(|(id, it)| (id.clone(), it.clone()))
            .collect();
        let claimed: BTreeSet<_> = claims
            .iter()
            .filter_map(|(_, it)| workload_of(it))
            .collect();
        self.by_place
            .retain(|(key, at), _| at != member || claimed.contains(key));
        for (claim, _) in claims
            .iter()
            .filter(|(_, it)| it["status"]["phase"] != "Bound")
        {
            let _ = store.merge(claim, &json!({"status": {"phase": "Bound"}}), &author(true));
        }
        let deployments: Vec<_> = store
            .list(store.kind("apps", "Deployment"), "")
            .map(|(id, it)| (id.clone(), it.clone()))
            .collect();
        let mut pods = BTreeSet::from([id(store, "Pod", OPERATORS, GATEWAY)]);
        for (deployment, object) in deployments.iter().filter(|(id, _)| cluster.has_pods(id)) {
            let Some(key) = workload_of(object) else {
                continue;
            };
            let template = &object["spec"]["template"];
            let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{}-1", deployment.name), "uid": "1"});
            let pod = id(store, "Pod", &deployment.namespace, &deployment.name);
            start_pod(
                store,
                &pod,
                &json!({"labels": template["metadata"]["labels"], "ownerReferences": [owner]}),
                &mover_address(&key),
            );
            pods.insert(pod);
            let place = (key, member.to_owned());
            self.by_place.entry(place.clone()).or_default();
            let found = running.entry(place).or_default();
            if template["metadata"]["labels"][DATA_LABEL].is_null() {
                found.writer = object["metadata"]["annotations"][names::EPOCH_ANNOTATION]
                    .as_str()
                    .and_then(|it| it.parse().ok());
            } else if template["spec"]["containers"][0]["args"][1] == "--role=primary" {
                found.serves = true;
            } else {
                found.follows = route(store, &deployment.namespace, &deployment.name);
            }
        }
        let all: Vec<_> = store
            .list(store.kind("", "Pod"), "")
            .map(|(id, _)| id.clone())
            .collect();
        for ended in all.iter().filter(|it| !pods.contains(it)) {
            let _ = store.delete(ended, &Deletion::default());
        }
    }

    fn write(&mut self, place: &Place, epoch: u64, now_ms: u64) -> Result<(), String> {
        let (key, member) = place;
        let primary = self
            .primaries
            .entry((key.clone(), epoch))
            .or_insert_with(|| member.clone());
        if primary != member {
            return Err(format!(
                "invariant 1: {key} has the primaries {primary} and {member} at epoch {epoch}"
            ));
        }
        let volume = self.by_place.entry(place.clone()).or_default();
        let (last_epoch, acknowledged) = self.acknowledged.entry(key.clone()).or_default();
        let reported = self
            .bounds
            .range((key.clone(), *last_epoch + 1)..(key.clone(), u64::MAX));
        let bound = reported.map(|(_, it)| *it).min();
        if let Some(lost) = acknowledged.difference(&volume.writes).next()
            && bound.is_none_or(|bound| *lost < bound)
        {
            return Err(format!(
                "{key} on {member} lacks the write at {lost}, and the reported bound is {bound:?}"
            ));
        }
        volume.writes.insert(now_ms);
        acknowledged.clone_from(&volume.writes);
        *last_epoch = epoch;
        Ok(())
    }

    fn copy(&mut self, source: &Place, follower: &Place, now_ms: u64) {
        let writes = self.by_place.get(source).map(|it| it.writes.clone());
        let volume = self.by_place.entry(follower.clone()).or_default();
        if volume.wants_copy
            || volume
                .as_of_ms
                .is_none_or(|it| it + COPY_EVERY_MS <= now_ms)
        {
            *volume = Volume {
                writes: writes.unwrap_or_default(),
                as_of_ms: Some(now_ms),
                wants_copy: false,
            };
        }
    }
}

/// Does the garbage collector's part of a deletion in the foreground.
fn finish_deletions(store: &mut Store) {
    for kind in ["PersistentVolumeClaim", "Secret", "Service"] {
        let all = store.list(store.kind("", kind), "");
        let deleted = all.filter(|(_, it)| it["metadata"]["deletionTimestamp"].is_string());
        for id in deleted.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            store.let_go(&id);
        }
    }
}

fn workload_of(object: &Value) -> Option<WorkloadKey> {
    let key = object["metadata"]["annotations"][names::WORKLOAD_ANNOTATION].as_str()?;
    key.parse()
        .ok()
        .filter(|it: &WorkloadKey| it.name.as_str() == NAME)
}

/// The member to which this cluster's gateway leads `service`.
fn route(store: &Store, namespace: &str, service: &str) -> Option<String> {
    let config_map = id(
        store,
        "ConfigMap",
        OPERATORS,
        &format!("{GATEWAY}.{namespace}"),
    );
    let table: Table =
        serde_json::from_str(store.get(&config_map).ok()?["data"]["table"].as_str()?).ok()?;
    Some(table.view.targets(service, 0).first()?.0.to_string())
}

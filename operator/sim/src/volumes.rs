//! The volumes of a simulation: applications write to them, and movers copy them along the
//! gateways' routes.
//!
//! It checks that each epoch has one primary, that a new primary lacks only writes after a bound
//! that the ledger reports, and that Hanse destroys the last copy of no other write.

mod volume;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use hanse_core::{
    data::DATA_LABEL,
    fields,
    gateway::{Table, Tenant},
    id::WorkloadKey,
    reason::Reason,
    state::State,
};
use hanse_crds::names;
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use self::volume::{MoverStore, Orders, Problem, Volume};
use crate::{
    api::store::{Deletion, Id, Store},
    cluster::{Cluster, author},
    seeded::Seeded,
    world::OWNERS,
};

/// The name of the workload, its Deployment and its claim.
pub(crate) const NAME: &str = "single-data";

/// The name of each member's gateway. Its routes are real, and [`Volumes`] follows them.
pub const GATEWAY: &str = "gateway";

/// The label of the pods that belong to no Deployment.
pub(crate) const DATABASE_LABEL: &str = "cnpg.io/cluster";

pub(crate) const OPERATORS: &str = "hanse-system";

pub(crate) fn id(store: &Store, kind: &str, namespace: &str, name: &str) -> Id {
    Id {
        kind: store.kind("", kind),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    }
}

/// The address of the mover of `workload` in each cluster.
pub(crate) fn mover_address(workload: &WorkloadKey) -> String {
    let owner = Tenant::of(workload).owner;
    let number = OWNERS.iter().position(|it| *it == owner.as_str());
    format!("10.0.0.{}", number.unwrap_or_default() + 1)
}

/// Creates a ready pod, unless it exists.
pub(crate) fn start_pod(store: &mut Store, pod: &Id, metadata: &Value, address: &str) {
    start_pod_with(store, pod, metadata, address, &[]);
}

/// The same with init containers that keep running.
fn start_pod_with(
    store: &mut Store,
    pod: &Id,
    metadata: &Value,
    address: &str,
    sidecars: &[Value],
) {
    let object = json!({"metadata": metadata, "spec": {"nodeName": "node-1", "containers": [], "initContainers": sidecars}});
    let running: Vec<_> = sidecars
        .iter()
        .map(|it| json!({"name": it["name"], "state": {"running": {}}}))
        .collect();
    if store.create(pod, object, &author(false)).is_ok() {
        let conditions = json!([{"type": "Ready", "status": "True"}]);
        let status = json!({"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": conditions, "initContainerStatuses": running});
        let _ = store.merge(pod, &json!({"status": status}), &author(true));
    }
}

const STEP_MS: u64 = 100;
const COPY_EVERY_MS: u64 = 1_000;

/// The time in which the leader hears of a replaced claim, or else ends the lease of its member.
const NOTICED_WITHIN_MS: u64 = 10_000;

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
    /// The workloads whose owner has asked for a start with any volume.
    given_up: BTreeSet<WorkloadKey>,
    /// The epochs of the consents that such requests became.
    consents: BTreeSet<(WorkloadKey, u64)>,
    /// When a claim of each workload was last replaced.
    replaced_ms: BTreeMap<WorkloadKey, u64>,
    /// When the ledger last decided to remove a workload from a member, with the epoch of that
    /// removal.
    removals: BTreeMap<Place, (u64, u64)>,
    /// The Deployments of the movers that refuse to serve, by member.
    unready: BTreeMap<String, BTreeSet<Id>>,
}

/// The running pods of a workload in a member.
#[derive(Default)]
struct Running {
    /// The epoch of the application.
    writer: Option<u64>,
    serves: bool,
    /// The member to which the gateway leads a following mover.
    follows: Option<String>,
    orders: Orders,
}

impl Volumes {
    /// Notes the losses and the removals that a replica of the ledger reports.
    pub fn read_bounds(&mut self, states: &BTreeMap<String, Arc<State>>) {
        let Some(state) = states.values().max_by_key(|it| it.index) else {
            return;
        };
        for key in self.acknowledged.keys() {
            for (member, removal) in state.removals.of(key) {
                let decided = self
                    .removals
                    .entry((key.clone(), member.to_string()))
                    .or_default();
                if decided.0 != removal.epoch.0 {
                    *decided = (removal.epoch.0, self.next_ms);
                }
            }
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
        let (mut running, mut deleted) = (BTreeMap::new(), Vec::new());
        for (member, cluster) in clusters {
            cluster.while_up(|store| {
                deleted.extend(self.observe_claims(store, member));
                self.observe_pods(store, member, cluster, &mut running);
            });
        }
        for (place, writes) in deleted {
            // The owner has asked for the claims of a former follower to go. The planner can judge
            // only by the losses that it has heard of.
            let decided_ms = self.removals.get(&place).map_or(now_ms, |(_, time)| *time);
            let replaced_ms = self.replaced_ms.get(&place.0);
            if replaced_ms.is_none_or(|time| time + NOTICED_WITHIN_MS < decided_ms) {
                self.check_destroyed(&place, &writes, "deleted")?;
            }
        }
        for (place, pods) in running.iter().filter(|(_, pods)| pods.serves) {
            self.serve(place, &pods.orders, now_ms);
        }
        for (place, pods) in &running {
            // The guard keeps an application from any other volume.
            let is_intact = self.by_place.get(place).is_some_and(Volume::is_intact);
            if let Some(epoch) = pods.writer.filter(|_| is_intact) {
                self.write(place, epoch, now_ms)?;
            }
            let source = pods.follows.clone().map(|member| (place.0.clone(), member));
            if let Some(source) =
                source.filter(|at| running.get(at).is_some_and(|pods| pods.serves))
            {
                self.copy(&source, place, &pods.orders, now_ms)?;
            }
        }
        Ok(())
    }

    /// The answer of the mover at `url` in `member`.
    pub fn answer(&mut self, member: &str, url: &str, now_ms: u64) -> Option<String> {
        let mut volumes = self.by_place.iter_mut();
        let (_, volume) =
            volumes.find(|((key, at), _)| at == member && url.contains(&mover_address(key)))?;
        if let Some((_, epoch)) = url.split_once("/copy?handover=") {
            volume.requested_handover = epoch.parse().ok();
        }
        Some(volume.metrics(now_ms))
    }

    /// The movers of `member` that are not ready.
    #[must_use]
    pub fn unready_in(&self, member: &str) -> BTreeSet<Id> {
        self.unready.get(member).cloned().unwrap_or_default()
    }

    /// Replaces a volume of `key` by an empty volume or by an old backup. An empty volume may lose
    /// its store too.
    pub fn replace_claim(&mut self, key: &WorkloadKey, random: &Seeded) {
        let places = self.by_place.keys().filter(|(of, _)| of == key);
        let places: Vec<_> = places.cloned().collect();
        if places.is_empty() {
            return;
        }
        let Some(volume) = self.by_place.get_mut(random.pick(&places)) else {
            return;
        };
        self.replaced_ms.insert(key.clone(), self.next_ms);
        (volume.is_replaced, volume.as_of_ms, volume.handover) = (true, None, None);
        if random.chance(30) && volume.store.knows_data {
            let half = volume.writes.len() / 2;
            volume.writes = volume.writes.iter().take(half).copied().collect();
            return;
        }
        (volume.writes, volume.dataset) = (BTreeSet::new(), None);
        if random.chance(50) {
            volume.store = MoverStore::default();
        }
    }

    /// Notes that the owner asks for a start with any volume, and so gives up every write.
    pub fn give_up(&mut self, key: &WorkloadKey) {
        self.given_up.insert(key.clone());
    }

    /// The changes of a primary that were seen.
    #[must_use]
    pub fn moves(&self) -> usize {
        self.primaries.len() - self.acknowledged.len()
    }

    /// Binds claims, and drops the volumes and stores whose claim is gone. Returns the writes of
    /// these volumes.
    fn observe_claims(&mut self, store: &mut Store, member: &str) -> Vec<(Place, BTreeSet<u64>)> {
        finish_deletions(store);
        let claims: Vec<_> = store
            .list(store.kind("", "PersistentVolumeClaim"), "")
            .map(|(id, claim)| (id.clone(), claim.clone()))
            .collect();
        let mut deleted = Vec::new();
        for (place, volume) in self.by_place.iter_mut().filter(|((_, at), _)| at == member) {
            let has_claim = |is_store: bool| {
                let mut claims = claims
                    .iter()
                    .filter(|(id, _)| (id.name != NAME) == is_store);
                claims.any(|(_, claim)| workload_of(claim).as_ref() == Some(&place.0))
            };
            if !has_claim(true) {
                volume.store = MoverStore::default();
            }
            if !has_claim(false) {
                let gone = std::mem::take(volume);
                volume.store = gone.store;
                deleted.push((place.clone(), gone.writes));
            }
        }
        for (claim, _) in claims
            .iter()
            .filter(|(_, it)| it["status"]["phase"] != "Bound")
        {
            let _ = store.merge(claim, &json!({"status": {"phase": "Bound"}}), &author(true));
        }
        deleted
    }

    /// Keeps a Pod for each running Deployment.
    fn observe_pods(
        &mut self,
        store: &mut Store,
        member: &str,
        cluster: &Cluster,
        running: &mut BTreeMap<Place, Running>,
    ) {
        let mut unready = BTreeSet::new();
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
            let containers = fields::items(template, "/spec/initContainers");
            let fences: Vec<_> = containers
                .filter(|it| it["args"][0] == "fence")
                .cloned()
                .collect();
            start_pod_with(
                store,
                &pod,
                &json!({"labels": template["metadata"]["labels"], "ownerReferences": [owner]}),
                &mover_address(&key),
                &fences,
            );
            let place = (key, member.to_owned());
            let problem = self.by_place.entry(place.clone()).or_default().problem;
            let own_epochs = self
                .primaries
                .iter()
                .filter(|((key, _), primary)| *key == place.0 && *primary == member);
            // A terminating pod belongs to the epoch before its object's.
            let ending = own_epochs
                .map(|((_, epoch), _)| *epoch)
                .max()
                .filter(|_| object["spec"]["replicas"] == 0);
            let found = running.entry(place).or_default();
            if template["metadata"]["labels"][DATA_LABEL].is_null() {
                found.writer = ending.or_else(|| {
                    object["metadata"]["annotations"][names::EPOCH_ANNOTATION]
                        .as_str()?
                        .parse()
                        .ok()
                });
                found.writer = found.writer.filter(|_| cluster.is_at_work(deployment));
            } else if is_primary(store, deployment, template) {
                (found.serves, found.orders) = (true, orders(store, deployment));
                if problem == Some(Problem::NotServed) {
                    unready.insert(deployment.clone());
                }
            } else {
                found.follows = route(store, &deployment.namespace, &deployment.name);
                found.orders = orders(store, deployment);
            }
            set_readiness(store, &pod, !unready.contains(deployment));
            pods.insert(pod);
        }
        self.unready.insert(member.to_owned(), unready);
        let all: Vec<_> = store
            .list(store.kind("", "Pod"), "")
            .filter(|(_, pod)| pod["metadata"]["labels"][DATABASE_LABEL].is_null())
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
        let bound = self.reported_bound(key);
        let volume = self.by_place.entry(place.clone()).or_default();
        let (last_epoch, acknowledged) = self.acknowledged.entry(key.clone()).or_default();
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

    /// The time after which the ledger has given up writes since the last write.
    fn reported_bound(&self, key: &WorkloadKey) -> Option<u64> {
        let last_epoch = self.acknowledged.get(key).map_or(0, |(epoch, _)| *epoch);
        let since = (key.clone(), last_epoch + 1)..(key.clone(), u64::MAX);
        self.bounds.range(since).map(|(_, bound)| *bound).min()
    }

    /// A new dataset is a loss that needs the owner's request, unless no other volume has a write.
    fn serve(&mut self, place: &Place, orders: &Orders, now_ms: u64) {
        let volume = self.by_place.entry(place.clone()).or_default();
        if !volume.take_over(orders, now_ms) {
            return;
        }
        // The owner's consent holds for its whole epoch, also if the store forgets that it was
        // used.
        let consent = (place.0.clone(), orders.adopt.unwrap_or_default());
        if self.given_up.remove(&place.0) {
            self.consents.insert(consent.clone());
        }
        let is_asked = self.consents.contains(&consent) || self.bounds.get(&consent) == Some(&0);
        let mut others = self
            .by_place
            .iter()
            .filter(|(at, _)| at.0 == place.0 && *at != place);
        if (is_asked || others.all(|(_, other)| other.writes.is_empty()))
            && let Some((_, acknowledged)) = self.acknowledged.get_mut(&place.0)
        {
            acknowledged.clear();
        }
    }

    fn copy(
        &mut self,
        source: &Place,
        follower: &Place,
        orders: &Orders,
        now_ms: u64,
    ) -> Result<(), String> {
        let volume = self.by_place.entry(follower.clone()).or_default();
        let is_due = volume.requested_handover.is_some()
            || volume
                .as_of_ms
                .is_none_or(|as_of| as_of + COPY_EVERY_MS <= now_ms);
        let served = self
            .by_place
            .get(source)
            .filter(|volume| is_due && volume.is_intact());
        let Some((dataset, writes)) = served.map(|volume| (volume.dataset, volume.writes.clone()))
        else {
            return Ok(());
        };
        let volume = self.by_place.entry(follower.clone()).or_default();
        let overwritten = volume.receive(dataset, writes, orders, now_ms);
        self.check_destroyed(follower, &overwritten, "overwritten")
    }

    /// Fails if Hanse has destroyed the last copy of an acknowledged write, and no command or
    /// report has named that loss.
    fn check_destroyed(
        &self,
        (key, member): &Place,
        writes: &BTreeSet<u64>,
        verb: &str,
    ) -> Result<(), String> {
        let Some((_, acknowledged)) = self.acknowledged.get(key) else {
            return Ok(());
        };
        let bound = self.reported_bound(key).unwrap_or(u64::MAX);
        let survives = |write: &u64| {
            let mut volumes = self.by_place.iter();
            volumes.any(|((of, _), volume)| of == key && volume.writes.contains(write))
        };
        let mut kept = writes
            .range(..bound)
            .filter(|write| acknowledged.contains(write));
        match kept.find(|write| !survives(write)) {
            Some(write) => Err(format!(
                "{member} has {verb} the last copy of the write at {write} to {key}"
            )),
            None => Ok(()),
        }
    }
}

/// The value of `key` in the Secret of a mover.
fn order(store: &Store, mover: &Id, key: &str) -> Option<String> {
    let secret = store.get(&id(store, "Secret", &mover.namespace, &mover.name));
    let value = secret.unwrap_or_default()["data"][key].clone();
    let ByteString(bytes) = serde_json::from_value(value).ok()?;
    String::from_utf8(bytes).ok()
}

/// Whether the mover with this pod `template` serves. An idle mover takes its role from its Secret.
fn is_primary(store: &Store, mover: &Id, template: &Value) -> bool {
    match template["spec"]["containers"][0]["args"][1].as_str() {
        Some("--role=idle") => order(store, mover, "role").as_deref() == Some("primary"),
        role => role == Some("--role=primary"),
    }
}

/// The orders in the Secret of the mover with this Deployment.
fn orders(store: &Store, mover: &Id) -> Orders {
    let value = |key: &str| order(store, mover, key);
    Orders {
        adopt: value("adopt").and_then(|epoch| epoch.parse().ok()),
        expects_data: value("expect").is_some(),
        discard: value("discard").and_then(|epoch| epoch.parse().ok()),
    }
}

fn set_readiness(store: &mut Store, pod: &Id, is_ready: bool) {
    let conditions = json!([{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]);
    if store
        .get(pod)
        .is_ok_and(|found| found["status"]["conditions"] != conditions)
    {
        let _ = store.merge(
            pod,
            &json!({"status": {"conditions": conditions}}),
            &author(true),
        );
    }
}

/// Does the garbage collector's part of a deletion in the foreground.
fn finish_deletions(store: &mut Store) {
    for kind in ["ConfigMap", "PersistentVolumeClaim", "Secret", "Service"] {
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
pub(crate) fn route(store: &Store, namespace: &str, service: &str) -> Option<String> {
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

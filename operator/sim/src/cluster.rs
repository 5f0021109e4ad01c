//! The rest of a simulated cluster: the controllers and kubelets that act on the objects in its API
//! server, whether or not an operator runs.
//!
//! A Deployment's pods start some time after it asks for them, and end within their grace period
//! after it does not any more. One thing is easier than with real machines: after a power cut the
//! operator is faster than the kubelets (docs/development/robustness.md).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    data::DATA_LABEL,
    id::{OwnerName, WorkloadKey},
    workload::without_fence,
};
use hanse_crds::names;
use serde_json::{Value, json};
use tracing::info;

use crate::{
    api::{
        ApiServer,
        store::{Author, Deletion, Id, Store},
    },
    seeded::Seeded,
    world::{GRACE_MS, elapsed},
};

/// The namespaces of every cluster.
const NAMESPACES: [&str; 4] = ["default", "hanse-system", "kube-system", "shop"];

/// How long after a power cut nothing but the operator runs: longer than its API server may be down
/// meanwhile.
const KUBELETS_WAIT: Duration = Duration::from_secs(6);

/// The pods of one Deployment.
#[derive(Debug, Clone, Default)]
struct Pods {
    /// The workload to which the pods belong.
    workload: Option<WorkloadKey>,
    /// How many run, those included that are to end.
    running: u32,
    /// When they start.
    starts: Option<Duration>,
    /// When the last of them has ended.
    ends: Option<Duration>,
    has_fence: bool,
}

/// One cluster without its operator.
pub struct Cluster {
    api: ApiServer,
    delays: Seeded,
    pods: BTreeMap<Id, Pods>,
    /// Until when nothing acts: its machines are off, or have just been switched on.
    idle_until: Duration,
    /// The revision it has acted on, and when there is more to do without another.
    seen: u64,
    /// The Deployments whose pods run and are not ready.
    unready: BTreeSet<Id>,
    /// The Deployments whose fences let their pods run.
    passing: BTreeSet<Id>,
    due: Option<Duration>,
}

impl Cluster {
    /// An empty cluster with an API server, whose controllers take as long as `delays` says.
    #[must_use]
    pub fn new(api: ApiServer, delays: Seeded) -> Self {
        api.with(fill);
        Self {
            api,
            delays,
            pods: BTreeMap::new(),
            idle_until: Duration::ZERO,
            seen: 0,
            unready: BTreeSet::new(),
            passing: BTreeSet::new(),
            due: None,
        }
    }

    /// The evidence that two operators have acted on this cluster at once, if they have.
    #[must_use]
    pub fn contested(&self) -> Option<String> {
        self.api.contested()
    }

    /// The workloads of which pods run.
    pub fn runs(&self) -> impl Iterator<Item = &WorkloadKey> {
        let running = self.pods.iter().filter(|(id, _)| self.is_at_work(id));
        running.filter_map(|(_, pods)| pods.workload.as_ref())
    }

    /// Whether pods of a Deployment run, and no fence holds them back.
    #[must_use]
    pub fn is_at_work(&self, deployment: &Id) -> bool {
        self.pods.get(deployment).is_some_and(|pods| {
            pods.running > 0 && (!pods.has_fence || self.passing.contains(deployment))
        })
    }

    /// The Deployments that have pods with a fence.
    pub fn fenced(&self) -> impl Iterator<Item = &Id> {
        let fenced = self
            .pods
            .iter()
            .filter(|(_, pods)| pods.running > 0 && pods.has_fence);
        fenced.map(|(id, _)| id)
    }

    /// Lets the fenced pods of these Deployments, and no others, run.
    pub fn let_pass(&mut self, deployments: BTreeSet<Id>) {
        self.passing = deployments;
    }

    /// Whether pods of a Deployment run, those included that are to end.
    #[must_use]
    pub fn has_pods(&self, deployment: &Id) -> bool {
        self.pods.get(deployment).is_some_and(|it| it.running > 0)
    }

    /// Acts on its objects as a controller does, unless its machines are off.
    pub fn while_up(&self, act: impl FnOnce(&mut Store)) {
        if self.idle_until <= elapsed() {
            self.api.with(act);
        }
    }

    /// How many pods run of each workload, those included that are to end.
    #[must_use]
    pub fn running(&self) -> BTreeMap<WorkloadKey, u32> {
        let running = self.pods.values().filter(|pods| pods.running > 0);
        let counts = running.filter_map(|pods| Some((pods.workload.clone()?, pods.running)));
        let mut counts: BTreeMap<_, _> = counts.collect();
        // A primary database counts as one replica in a workload without a Deployment.
        let primaries = self.databases(|cluster| cluster["spec"]["replica"]["enabled"] == false);
        let alone = &primaries - &self.deployed();
        counts.extend(alone.into_iter().map(|key| (key, 1)));
        counts
    }

    /// The workloads of which there are objects.
    #[must_use]
    pub fn hosted(&self) -> BTreeSet<WorkloadKey> {
        &self.deployed() | &self.databases(|_| true)
    }

    fn deployed(&self) -> BTreeSet<WorkloadKey> {
        self.objects("apps", "Deployment", |object| {
            key_of(&object["metadata"]["annotations"][names::WORKLOAD_ANNOTATION])
        })
    }

    /// The workloads with a `Cluster` that satisfies `counts`.
    fn databases(&self, counts: impl Fn(&Value) -> bool) -> BTreeSet<WorkloadKey> {
        let group = self.api.with(|store| {
            let kind = store.kinds().iter().find(|kind| kind.kind == "Cluster");
            kind.map(|kind| kind.group.clone())
        });
        let Some(group) = group else {
            return BTreeSet::new();
        };
        self.objects(&group, "Cluster", |object| {
            key_of(&object["metadata"]["annotations"][names::WORKLOAD_ANNOTATION])
                .filter(|_| counts(object))
        })
    }

    /// The workloads that have an inventory.
    #[must_use]
    pub fn inventories(&self) -> BTreeSet<WorkloadKey> {
        self.objects("", "ConfigMap", |object| {
            let marked = &object["metadata"]["labels"][names::INVENTORY_LABEL];
            marked
                .as_str()
                .and_then(|_| key_of(&object["data"]["workload"]))
        })
    }

    /// The workloads that its owner sees there, with the replicas that are said to be ready.
    #[must_use]
    pub fn shown(&self, owner: &OwnerName) -> BTreeMap<WorkloadKey, u64> {
        self.objects(names::GROUP, "FederatedWorkload", |object| {
            let text = |field: &str| object["metadata"][field].as_str();
            let key = WorkloadKey {
                owner: owner.clone(),
                namespace: text("namespace")?.parse().ok()?,
                name: text("name")?.parse().ok()?,
            };
            Some((key, object["status"]["ready"].as_u64().unwrap_or_default()))
        })
    }

    fn objects<T, C: FromIterator<T>>(
        &self,
        group: &str,
        kind: &str,
        look: impl Fn(&Value) -> Option<T>,
    ) -> C {
        self.api.with(|store| {
            let all = store.list(store.kind(group, kind), "");
            all.filter_map(|(_, object)| look(object)).collect()
        })
    }

    /// Switches all machines of the cluster off. The objects in the API server outlast that.
    pub fn lose_power(&mut self) {
        self.pods.clear();
        self.idle_until = Duration::MAX;
    }

    /// Its machines are switched on.
    pub fn power_on(&mut self, now: Duration) {
        if self.idle_until == Duration::MAX {
            self.idle_until = now + KUBELETS_WAIT;
            self.due = Some(self.idle_until);
        }
    }

    /// Lets the pods of these Deployments, and no others, fail their readiness probes.
    pub fn fail_probes(&mut self, deployments: BTreeSet<Id>) {
        if self.unready != deployments {
            (self.unready, self.seen) = (deployments, 0);
        }
    }

    /// Does what is due.
    pub fn step(&mut self, now: Duration) {
        let is_due = self.due.is_some_and(|due| due <= now);
        let revision = self.api.with(|store| store.revision());
        if now < self.idle_until || (revision == self.seen && !is_due) {
            return;
        }
        let api = self.api.clone();
        api.with(|store| {
            end_namespaces(store);
            let all = store.list(store.kind("apps", "Deployment"), "");
            let all: BTreeMap<Id, Arc<Value>> = all
                .map(|(id, object)| (id.clone(), object.clone()))
                .collect();
            for (id, object) in &all {
                self.follow(store, id, object, now);
            }
            for (id, pods) in &mut self.pods {
                if !all.contains_key(id) {
                    pods.want(0, now, &self.delays, id);
                }
            }
            self.pods
                .retain(|id, pods| pods.running > 0 || all.contains_key(id));
            self.seen = store.revision();
        });
        let times = self.pods.values();
        self.due = times
            .flat_map(|pods| [pods.starts, pods.ends])
            .flatten()
            .min();
    }

    /// Does what a Deployment asks for, and writes its status.
    fn follow(&mut self, store: &mut Store, id: &Id, object: &Value, now: Duration) {
        let pods = self.pods.entry(id.clone()).or_default();
        // A mover runs in each follower, and is no replica.
        if pods.workload.is_none()
            && object["spec"]["selector"]["matchLabels"][DATA_LABEL].is_null()
        {
            pods.workload = key_of(&object["metadata"]["annotations"][names::WORKLOAD_ANNOTATION]);
        }
        pods.has_fence = without_fence(object).is_some();
        let ends = object["metadata"]["deletionTimestamp"].is_string();
        let asked = object["spec"]["replicas"].as_u64().unwrap_or(1);
        let wanted = if ends { 0 } else { asked };
        pods.want(
            u32::try_from(wanted).unwrap_or(u32::MAX),
            now,
            &self.delays,
            id,
        );
        if ends && pods.running == 0 {
            store.let_go(id);
            return;
        }
        let is_ready = pods.ends.is_none() && !self.unready.contains(id);
        let ready = if is_ready { pods.running } else { 0 };
        let status = json!({
            "observedGeneration": object["metadata"]["generation"], "replicas": ready, "updatedReplicas": ready,
            "readyReplicas": ready, "availableReplicas": ready,
        });
        if object["status"] != status {
            // Nothing refuses it: the object is there and the revision is not named.
            let _ = store.merge(id, &json!({"status": status}), &author(true));
        }
    }
}

impl Pods {
    /// `wanted` pods are to run.
    fn want(&mut self, wanted: u32, now: Duration, delays: &Seeded, id: &Id) {
        if self.ends.is_some_and(|ends| ends <= now) {
            info!(
                name = id.name,
                namespace = id.namespace,
                "its pods have ended"
            );
            (self.running, self.ends) = (0, None);
        }
        if wanted == 0 {
            self.starts = None;
            if self.running > 0 && self.ends.is_none() {
                info!(
                    name = id.name,
                    namespace = id.namespace,
                    "its pods are to end"
                );
                self.ends = Some(now + delays.millis(0, 1_000) + delays.millis(0, GRACE_MS));
            }
        } else if self.ends.is_none() {
            if self.running > 0 {
                self.running = wanted;
                return;
            }
            let starts = self
                .starts
                .get_or_insert_with(|| now + delays.millis(50, 1_000));
            if *starts <= now {
                info!(
                    name = id.name,
                    namespace = id.namespace,
                    wanted,
                    "its pods run"
                );
                (self.running, self.starts) = (wanted, None);
            }
        }
    }
}

/// Creates the objects that exist before the operator is installed.
fn fill(store: &mut Store) {
    let id = |kind: usize, name: &str| Id {
        kind,
        namespace: String::new(),
        name: name.to_owned(),
    };
    let namespace = store.kind("", "Namespace");
    for name in NAMESPACES {
        create(store, &id(namespace, name), json!({}));
    }
    let room = json!({"cpu": "64", "memory": "256Gi", "pods": "1000"});
    let node = json!({
        "status": {"allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let node_id = id(store.kind("", "Node"), "node-1");
    create(store, &node_id, json!({}));
    store
        .merge(&node_id, &node, &author(true))
        .expect("the node is there");
}

fn key_of(written: &Value) -> Option<WorkloadKey> {
    written.as_str().and_then(|key| key.parse().ok())
}

fn create(store: &mut Store, id: &Id, object: Value) {
    store
        .create(id, object, &author(false))
        .expect("the cluster is empty");
}

/// Deletes what is in namespaces that are being deleted, and then these.
fn end_namespaces(store: &mut Store) {
    let all = store.list(store.kind("", "Namespace"), "");
    let ending = all.filter(|(_, object)| object["metadata"]["deletionTimestamp"].is_string());
    for id in ending.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
        let within = store.within(&id.name);
        if within.is_empty() {
            store.let_go(&id);
        }
        for inner in within {
            let marked = store.get(&inner);
            if marked.is_ok_and(|it| it["metadata"]["deletionTimestamp"].is_null()) {
                // It was there a moment ago.
                let _ = store.delete(&inner, &Deletion::default());
            }
        }
    }
}

pub(crate) fn author(status: bool) -> Author {
    Author {
        manager: "kube-controller-manager".to_owned(),
        status,
        dry_run: false,
    }
}

//! The local objects on which the gateway's tables depend.

mod fences;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use hanse_core::{gateway::Table, workload::GATEWAY_LABEL};
use hanse_crds::names;
use hanse_operator_member::cluster::{
    watched::{ObjectKey, Text, Watched},
    watching,
    work_queue::WorkQueue,
};
use k8s_openapi::api::{
    core::v1::{ConfigMap, Namespace, Pod, Service},
    discovery::v1::EndpointSlice,
    networking::v1::NetworkPolicy,
};
use kube::{Api, Client, Resource, core::ObjectMeta};
use serde::{Deserialize, Deserializer};
use tokio_util::sync::CancellationToken;

use self::fences::{Fence, SecurityContext};
use super::{FenceOrders, read_fence_orders, read_table};

/// The few fields of a pod that matter here. All pods of the cluster are held.
#[derive(Debug, Clone, Deserialize, Resource)]
#[resource(inherit = Pod)]
pub(super) struct PodAddress {
    #[serde(deserialize_with = "slim")]
    metadata: ObjectMeta,
    #[serde(default)]
    spec: PodSpec,
    #[serde(default)]
    status: PodStatus,
}

impl PodAddress {
    /// A pod in the host's network has none: it shares its address with the node and other tenants.
    pub(super) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let own = self
            .status
            .pod_ips
            .iter()
            .filter(|_| !self.spec.host_network);
        own.map(|it| it.ip)
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodSpec {
    host_network: bool,
    node_name: Option<String>,
    restart_policy: Option<String>,
    security_context: SecurityContext,
    #[serde(rename = "initContainers", deserialize_with = "fences::deserialize")]
    fences: Vec<Fence>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct PodStatus {
    #[serde(rename = "podIPs")]
    pod_ips: Vec<PodIp>,
    #[serde(rename = "conditions", deserialize_with = "has_ready")]
    is_ready: bool,
}

#[derive(Debug, Clone, Deserialize)]
struct PodIp {
    ip: IpAddr,
}

fn slim<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ObjectMeta, D::Error> {
    let mut metadata = ObjectMeta::deserialize(deserializer)?;
    (metadata.annotations, metadata.owner_references) = (None, None);
    Ok(metadata)
}

fn has_ready<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    #[derive(Deserialize)]
    struct Condition {
        r#type: String,
        status: String,
    }
    let conditions = Vec::<Condition>::deserialize(deserializer)?;
    Ok(conditions
        .iter()
        .any(|it| it.r#type == "Ready" && it.status == "True"))
}

pub(super) struct Watches {
    /// The name of the gateway.
    pub(super) name: String,
    /// The operator's namespace.
    pub(super) namespace: String,
    pub(super) pods: Watched<PodAddress>,
    pub(super) namespaces: Watched<Namespace, Text>,
    pub(super) policies: Watched<NetworkPolicy, Text>,
    /// The Services of workloads, and the stand-ins.
    pub(super) services: Watched<Service, Text>,
    /// Their `EndpointSlice`s, which get the labels of their Service.
    pub(super) slices: Watched<EndpointSlice, Text>,
    pub(super) tables: Watched<ConfigMap, Text>,
    /// The Service of the gateway itself.
    pub(super) own_service: Watched<Service>,
}

impl Watches {
    pub(super) fn new(name: &str, namespace: &str) -> Self {
        Self {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
            pods: Watched::default(),
            namespaces: Watched::default(),
            policies: Watched::default(),
            services: Watched::default(),
            slices: Watched::default(),
            tables: Watched::default(),
            own_service: Watched::default(),
        }
    }

    pub(super) async fn keep(&self, client: &Client, stop: &CancellationToken) {
        let (name, namespace) = (&self.name, &self.namespace);
        let client = || client.clone();
        // The address of a pod that has ended may belong to another pod.
        let running = watching().fields("status.phase!=Succeeded,status.phase!=Failed");
        let of_workloads = || watching().labels(names::WORKLOAD_LABEL);
        let tables = watching().labels(&format!("{GATEWAY_LABEL}={name}"));
        let own = watching().fields(&format!("metadata.name={name}"));
        tokio::join!(
            self.pods.keep(Api::all(client()), running, stop),
            self.namespaces.keep(Api::all(client()), watching(), stop),
            self.policies.keep(Api::all(client()), watching(), stop),
            self.services.keep(Api::all(client()), of_workloads(), stop),
            self.slices.keep(Api::all(client()), of_workloads(), stop),
            self.tables
                .keep(Api::namespaced(client(), namespace), tables, stop),
            self.own_service
                .keep(Api::namespaced(client(), namespace), own, stop),
        );
    }

    pub(super) async fn completed(&self) {
        self.pods.completed().await;
        self.namespaces.completed().await;
        self.policies.completed().await;
        self.services.completed().await;
        self.slices.completed().await;
        self.tables.completed().await;
        self.own_service.completed().await;
    }

    /// Marks each object on `work_queue`, now and whenever it changes.
    pub(super) fn tell(&self, work_queue: &WorkQueue<ObjectKey>) {
        self.pods.tell(work_queue);
        self.policies.tell(work_queue);
        self.services.tell(work_queue);
        self.slices.tell(work_queue);
        self.tables.tell(work_queue);
    }

    /// The addresses of the pods in `namespace`.
    pub(super) fn addresses_in(&self, namespace: &str) -> BTreeSet<IpAddr> {
        let pods = self.pods.in_namespace(namespace);
        pods.iter().flat_map(|pod| pod.addresses()).collect()
    }

    /// The address of each ready gateway pod, with its node.
    pub(super) fn gateway_addresses(&self) -> BTreeMap<IpAddr, Option<String>> {
        let is_serving = |pod: &&Arc<PodAddress>| {
            let label = pod
                .metadata
                .labels
                .as_ref()
                .and_then(|it| it.get(GATEWAY_LABEL));
            label == Some(&self.name)
                && pod.status.is_ready
                && pod.metadata.deletion_timestamp.is_none()
        };
        let pods = self.pods.in_namespace(&self.namespace);
        pods.iter()
            .filter(is_serving)
            .filter_map(|pod| Some((pod.status.pod_ips.first()?.ip, pod.spec.node_name.clone())))
            .collect()
    }

    /// The name of the `ConfigMap` with the table of `namespace`.
    pub(super) fn table_name(&self, namespace: &str) -> String {
        format!("{}.{namespace}", self.name)
    }

    /// The namespace whose table the `ConfigMap` `name` has.
    pub(super) fn namespace_of<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_prefix(&self.name)?.strip_prefix('.')
    }

    pub(super) fn has_table(&self, namespace: &str) -> bool {
        self.tables
            .has(&(self.namespace.clone(), self.table_name(namespace)))
    }

    pub(super) fn stored_table(&self, namespace: &str) -> Option<Table> {
        let key = (self.namespace.clone(), self.table_name(namespace));
        read_table(self.tables.get(&key)?.ok()?.as_ref())
    }

    pub(super) fn stored_fence_orders(&self, namespace: &str) -> FenceOrders {
        let key = (self.namespace.clone(), self.table_name(namespace));
        let stored = self.tables.get(&key).and_then(Result::ok);
        stored.map_or_default(|config_map| read_fence_orders(&config_map))
    }

    /// The namespaces that have a table.
    pub(super) fn served_namespaces(&self) -> Vec<String> {
        let keys = self.tables.keys();
        let namespaces = keys.iter().filter_map(|(_, name)| self.namespace_of(name));
        namespaces.map(str::to_owned).collect()
    }
}

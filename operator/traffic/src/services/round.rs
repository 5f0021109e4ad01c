//! One round brings the table, the stand-in Services and the `EndpointSlice`s of one namespace up
//! to date.

mod callers;
mod fences;
mod stand_ins;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    time::Duration,
};

use hanse_core::{
    fields,
    gateway::{Addressing, Admitted, Forward, ListenPorts, Table, View},
    workload::GATEWAY_LABEL,
};
use hanse_crds::names;
use hanse_operator_member::{
    cluster::{
        CallError, Cluster, applying, bounded, optional,
        watched::{Text, Watched},
        work_queue::{Next, WorkQueue},
    },
    uplink::Uplink,
};
use k8s_openapi::{
    NamespaceResourceScope,
    api::core::v1::{ConfigMap, Namespace},
};
use kube::{
    Api, Resource, ResourceExt as _,
    api::{DeleteParams, Patch, Preconditions},
};
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::{sync::Notify, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    FENCES_KEY, FenceOrders, TABLE_KEY,
    objects::{self, label},
    views::{ALL, Known, Views},
    watches::Watches,
};

/// Namespaces processed at once.
const ROUNDS: usize = 8;

/// Changes of objects within this time cause one round.
const PACE: Duration = Duration::from_millis(20);

/// The pause after a round, for each port of its namespace: a round reads all objects there, and
/// must not crowd out other tasks.
const REST_PER_PORT: Duration = Duration::from_millis(1);

pub(super) struct Rounds<'a> {
    /// The namespaces that need a round.
    pub(super) work_queue: WorkQueue<String>,
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    watches: &'a Watches,
    views: &'a Views<'a>,
    ports: Mutex<ListenPorts>,
    /// The last cluster IP of each Service, by namespace. A stand-in asks for it, because pods have
    /// it in their DNS caches.
    cluster_ips: Mutex<BTreeMap<String, BTreeMap<String, String>>>,
    dependents: Mutex<callers::Dependents>,
    /// Signals that a further table needs the list of pods.
    needs_callers: Notify,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        uplink: &'a Uplink,
        watches: &'a Watches,
        views: &'a Views<'a>,
    ) -> Self {
        Self {
            work_queue: WorkQueue::new(),
            cluster,
            uplink,
            watches,
            views,
            ports: Mutex::default(),
            cluster_ips: Mutex::default(),
            dependents: Mutex::default(),
            needs_callers: Notify::new(),
        }
    }

    pub(super) async fn run(&self, stop: &CancellationToken) {
        self.watches.completed().await;
        for namespace in self.watches.served_namespaces() {
            let Some(table) = self.watches.stored_table(&namespace) else {
                continue;
            };
            for port in table.listen_ports() {
                self.ports
                    .lock()
                    .claim(&table.view.tenant.owner, &namespace, port);
            }
        }
        let round = |namespace: String| async move {
            match Box::pin(self.round(&namespace)).await {
                Ok(()) => self.dependents.lock().next_round(&namespace),
                Err(CallError::Conflict | CallError::NotFound { .. }) => Next::Retry,
                Err(error) => {
                    warn!(namespace, %error, "cannot connect the Services of a namespace to the gateway");
                    Next::Retry
                }
            }
        };
        tokio::join!(
            self.work_queue.work(ROUNDS, stop, round),
            self.follow_objects(),
            self.follow_callers(),
            self.follow_edits(),
            self.follow_withdrawals()
        );
    }

    async fn follow_withdrawals(&self) {
        let mut withdrawn = self.cluster.withdrawn.subscribe();
        while withdrawn.changed().await.is_ok() {
            self.work_queue.mark(ALL.to_owned());
        }
    }

    async fn follow_objects(&self) {
        let (changes, mut gateways) = (WorkQueue::new(), BTreeMap::new());
        self.watches.tell(&changes);
        loop {
            let mut namespaces = BTreeSet::new();
            for (namespace, name) in changes.gather(PACE).await {
                if namespace == self.watches.namespace {
                    self.work_queue
                        .mark_all(self.watches.namespace_of(&name).map(str::to_owned));
                }
                namespaces.insert(namespace);
            }
            if namespaces.contains(&self.watches.namespace) {
                let now = self.watches.gateway_addresses();
                *self.uplink.permits().gateway_pods.lock() = now.keys().copied().collect();
                if std::mem::replace(&mut gateways, now) != gateways {
                    self.work_queue.mark(ALL.to_owned());
                }
            }
            namespaces.retain(|it| self.views.has(it) || self.watches.has_table(it));
            self.work_queue.mark_all(namespaces);
        }
    }

    /// The table is written first and deleted last, so each namespace with objects of the gateway
    /// has a table.
    async fn round(&self, namespace: &str) -> Result<(), CallError> {
        if namespace == ALL {
            self.work_queue.mark_all(self.watches.served_namespaces());
            return Ok(());
        }
        let stored = self.watches.stored_table(namespace);
        let view = match self
            .views
            .get(namespace, stored.as_ref().map(|it| &it.view.tenant))
        {
            Known::Certified(view) => Some(*view),
            Known::Pending => stored.as_ref().map(|it| it.view.clone()),
            Known::Unused => None,
        };
        let view = view
            .filter(|it| !it.services.is_empty() && self.views.is_granted(&it.tenant, namespace));
        let Some(view) = view else {
            return self.clear(namespace).await;
        };
        if stored.is_none() {
            self.check_namespace(namespace, &view).await?;
        }
        let (mut table, withheld) = self.table(namespace, view, stored.as_ref());
        self.admit_callers(namespace, &mut table, stored.as_ref());
        let fences = self.fence_orders(namespace, &table.view.tenant);
        let is_stored = stored.as_ref() == Some(&table)
            && self.watches.stored_fence_orders(namespace) == fences;
        if !is_stored && let Err(error) = self.store(namespace, &table, &fences).await {
            // The addresses in an outdated table may pass to the pods of other tenants.
            if matches!(error, CallError::Refused { .. }) {
                self.clear(namespace).await?;
            }
            return Err(error);
        }
        let used: BTreeSet<_> = table.listen_ports().collect();
        self.ports
            .lock()
            .release(namespace, |port| used.contains(&port));
        // One Service that cannot be written holds up no other.
        let mut result = self.prune(namespace, Some(&table)).await;
        result = result.and(self.connect_all(namespace, &table, &withheld).await);
        let services = table.view.services.values();
        let services = services.filter(|service| service.addressing != Addressing::Headless);
        if services.map(|it| it.shape.ports.len()).sum::<usize>() > used.len() {
            let message = "the gateway has no port left for this owner".to_owned();
            result = Err(CallError::Refused { code: 403, message });
        }
        sleep(REST_PER_PORT * u32::try_from(used.len()).unwrap_or(0)).await;
        result
    }

    /// Refuses a namespace that Hanse has made for another owner, and a namespace of the host that
    /// no grant gives to this guest.
    async fn check_namespace(&self, namespace: &str, view: &View) -> Result<(), CallError> {
        let found =
            bounded(Api::<Namespace>::all(self.cluster.client.clone()).get(namespace)).await?;
        let is_allowed = match label(&found, names::GUEST_LABEL) {
            Some(guest) => guest == view.tenant.owner.as_str(),
            None => self.views.may_use_hosts(&view.tenant, namespace),
        };
        if !is_allowed {
            let message = "the namespace was not made for this guest".to_owned();
            return Err(CallError::Refused { code: 403, message });
        }
        Ok(())
    }

    /// The table, and the Services with local pods that serve although the table leaves them out:
    /// these pods failed a gate, or terminate.
    fn table(
        &self,
        namespace: &str,
        view: View,
        stored: Option<&Table>,
    ) -> (Table, BTreeSet<String>) {
        let (owner, callers) = (&view.tenant.owner, self.watches.addresses_in(namespace));
        let slices = self.watches.slices.in_namespace(namespace);
        let mut by_service: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for slice in &slices {
            let key = (
                objects::service_of(slice),
                label(slice.as_ref(), names::WORKLOAD_LABEL),
            );
            by_service.entry(key).or_default().push(slice.as_ref());
        }
        let mut forwards: BTreeMap<String, BTreeMap<_, _>> = BTreeMap::new();
        let mut withheld = BTreeSet::new();
        for (name, service) in &view.services {
            let id = service.workload.id();
            let (source, pod) = match &service.addressing {
                Addressing::Headless => continue,
                Addressing::Proxy { service, pod } => (service, pod.as_deref()),
                _ => (name, None),
            };
            let slices = by_service.get(&(Some(source.as_str()), Some(id.as_str())));
            // Pods that failed a gate are still better than no pods.
            let is_withdrawn = !service.hosts.is_empty()
                && self.cluster.withdrawn.borrow().contains(&service.workload);
            // The gateway hides the address of a caller from outside. The terminating pod of a
            // `Single` must not keep callers from its successor.
            let live = self
                .watches
                .services
                .get(&(namespace.to_owned(), name.clone()));
            if !service.is_single
                && live
                    .is_some_and(|live| live.is_ok_and(|live| objects::has_outside_callers(&live)))
                && slices
                    .is_some_and(|slices| slices.iter().copied().any(objects::has_terminating_pod))
            {
                withheld.insert(name.clone());
            }
            for port in &service.shape.ports {
                let last =
                    stored.and_then(|it| Some(it.forwards.get(name)?.get(&port.name)?.listen));
                let mut ports = self.ports.lock();
                let last = last.filter(|it| ports.claim(owner, namespace, *it));
                let Some(listen) = last.or_else(|| ports.allocate(owner, namespace)) else {
                    continue;
                };
                let slices = slices.map_or(&[][..], Vec::as_slice);
                let mut backends = objects::backends(slices, &port.name, pod, &callers);
                if is_withdrawn && !backends.is_empty() {
                    withheld.insert(name.clone());
                    backends.clear();
                }
                let forward = Forward {
                    listen,
                    backends,
                    admitted: Admitted::default(),
                };
                forwards
                    .entry(name.clone())
                    .or_default()
                    .insert(port.name.clone(), forward);
            }
        }
        let table = Table {
            view,
            callers,
            forwards,
        };
        (table, withheld)
    }

    async fn store(
        &self,
        namespace: &str,
        table: &Table,
        fences: &FenceOrders,
    ) -> Result<(), CallError> {
        let mut config_map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": self.watches.table_name(namespace), "labels": {GATEWAY_LABEL: self.watches.name}},
            "data": {TABLE_KEY: json!(table).to_string()},
        });
        if !fences.is_empty() {
            config_map["data"][FENCES_KEY] = json!(fences).to_string().into();
        }
        self.apply(&self.watches.tables, &self.watches.namespace, &config_map)
            .await
    }

    async fn clear(&self, namespace: &str) -> Result<(), CallError> {
        self.prune(namespace, None).await?;
        let key = (
            self.watches.namespace.clone(),
            self.watches.table_name(namespace),
        );
        if let Some(Ok(table)) = self.watches.tables.get(&key) {
            self.delete::<ConfigMap>(&table).await?;
        }
        self.ports.lock().release(namespace, |_| false);
        self.dependents.lock().forget(namespace);
        Ok(())
    }

    async fn apply<K>(
        &self,
        watched: &Watched<K, Text>,
        namespace: &str,
        object: &Value,
    ) -> Result<(), CallError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + Serialize
            + DeserializeOwned,
    {
        let api = Api::<K>::namespaced(self.cluster.client.clone(), namespace);
        let name = fields::name(object);
        let mut applied = bounded(api.patch(name, &applying(), &Patch::Apply(object))).await?;
        applied.meta_mut().managed_fields = None;
        watched.put(applied);
        Ok(())
    }

    /// Deletes `object` unless it has changed: a workload may have taken it over.
    async fn delete<K>(&self, object: &K) -> Result<(), CallError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let api = Api::<K>::namespaced(
            self.cluster.client.clone(),
            &object.namespace().unwrap_or_default(),
        );
        let unchanged = DeleteParams::default().preconditions(Preconditions {
            resource_version: object.resource_version(),
            uid: None,
        });
        optional(api.delete(&object.name_any(), &unchanged))
            .await
            .map(drop)
    }
}

//! One round brings the table, the stand-in Services and the `EndpointSlice`s of one namespace up to date.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    gateway::{Forward, ListenPorts, SharedService, Table, View},
    grant::guest_namespace,
    workload::GATEWAY_LABEL,
};
use hanse_crds::names;
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        core::v1::{ConfigMap, Namespace, Service},
        discovery::v1::EndpointSlice,
    },
};
use kube::{
    Api, Resource, ResourceExt as _,
    api::{DeleteParams, Patch, Preconditions},
};
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    TABLE_KEY,
    objects::{self, label},
    views::{ALL, Known, Views},
    watches::Watches,
};
use crate::{
    cluster::{
        CallError, Cluster,
        agenda::{Agenda, Next},
        applying, bounded, optional,
        watched::{Text, Watched},
    },
    uplink::Uplink,
};

/// Namespaces processed at once.
const ROUNDS: usize = 8;

/// Changes of objects within this time cause one round.
const PACE: Duration = Duration::from_millis(20);

/// The pause after a round, for each port of its namespace: a round reads all objects there, and must not crowd out other tasks.
const REST_PER_PORT: Duration = Duration::from_millis(1);

/// No object has this version, so that a server-side apply with it can only create.
const CREATE_ONLY: &str = "1";

pub(super) struct Rounds<'a> {
    /// The namespaces that need a round.
    pub(super) agenda: Agenda<String>,
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    watches: &'a Watches,
    views: &'a Views<'a>,
    ports: Mutex<ListenPorts>,
    /// The last cluster IP of each Service, by namespace. A stand-in asks for it, because pods have it in their DNS caches.
    cluster_ips: Mutex<BTreeMap<String, BTreeMap<String, String>>>,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        uplink: &'a Uplink,
        watches: &'a Watches,
        views: &'a Views<'a>,
    ) -> Self {
        Self {
            agenda: Agenda::new(),
            cluster,
            uplink,
            watches,
            views,
            ports: Mutex::default(),
            cluster_ips: Mutex::default(),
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
                Ok(()) => Next::Done,
                Err(CallError::Conflict | CallError::NotFound { .. }) => Next::Retry,
                Err(error) => {
                    warn!(namespace, %error, "cannot connect the Services of a namespace to the gateway");
                    Next::Retry
                }
            }
        };
        tokio::join!(self.agenda.work(ROUNDS, stop, round), self.follow_objects());
    }

    async fn follow_objects(&self) {
        let (changes, mut gateways) = (Agenda::new(), BTreeSet::new());
        self.watches.tell(&changes);
        loop {
            let mut namespaces = BTreeSet::new();
            for (namespace, name) in changes.gather(PACE).await {
                if namespace == self.watches.namespace {
                    self.agenda
                        .mark_all(self.watches.namespace_of(&name).map(str::to_owned));
                }
                namespaces.insert(namespace);
            }
            if namespaces.contains(&self.watches.namespace) {
                let now = self.watches.gateway_addresses();
                if std::mem::replace(&mut gateways, now) != gateways {
                    self.agenda.mark(ALL.to_owned());
                }
            }
            namespaces.retain(|it| self.views.has(it) || self.watches.has_table(it));
            self.agenda.mark_all(namespaces);
        }
    }

    /// The table is written first and deleted last, so each namespace with objects of the gateway has a table.
    async fn round(&self, namespace: &str) -> Result<(), CallError> {
        if namespace == ALL {
            self.agenda.mark_all(self.watches.served_namespaces());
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
        let table = self.table(namespace, view, stored.as_ref());
        if stored.as_ref() != Some(&table)
            && let Err(error) = self.store(namespace, &table).await
        {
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
        let gateways = self.watches.gateway_addresses();
        for (name, service) in &table.view.services {
            let slice = objects::gateway_slice(name, &table, &gateways)
                .filter(|_| table.needs_gateway(name));
            result = result.and(self.connect(namespace, name, service, slice).await);
        }
        let services = table.view.services.values();
        if services.map(|it| it.shape.ports.len()).sum::<usize>() > used.len() {
            let message = "the gateway has no port left for this owner".to_owned();
            result = Err(CallError::Refused { code: 403, message });
        }
        sleep(REST_PER_PORT * u32::try_from(used.len()).unwrap_or(0)).await;
        result
    }

    /// Refuses a guest's namespace that Hanse did not make for this guest.
    async fn check_namespace(&self, namespace: &str, view: &View) -> Result<(), CallError> {
        let found =
            bounded(Api::<Namespace>::all(self.cluster.client.clone()).get(namespace)).await?;
        let is_guests = view
            .services
            .values()
            .any(|it| guest_namespace(&it.workload) == namespace);
        if is_guests && label(&found, names::GUEST_LABEL) != Some(view.tenant.owner.as_str()) {
            let message = "the namespace was not made for this guest".to_owned();
            return Err(CallError::Refused { code: 403, message });
        }
        Ok(())
    }

    fn table(&self, namespace: &str, view: View, stored: Option<&Table>) -> Table {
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
        for (name, service) in &view.services {
            let id = service.workload.id();
            let slices = by_service.get(&(Some(name.as_str()), Some(id.as_str())));
            for port in &service.shape.ports {
                let last =
                    stored.and_then(|it| Some(it.forwards.get(name)?.get(&port.name)?.listen));
                let mut ports = self.ports.lock();
                let last = last.filter(|it| ports.claim(owner, namespace, *it));
                let Some(listen) = last.or_else(|| ports.allocate(owner, namespace)) else {
                    continue;
                };
                let backends = objects::backends(slices.map_or(&[], |it| it), &port.name, &callers);
                let forward = Forward { listen, backends };
                forwards
                    .entry(name.clone())
                    .or_default()
                    .insert(port.name.clone(), forward);
            }
        }
        Table {
            view,
            callers,
            forwards,
        }
    }

    async fn store(&self, namespace: &str, table: &Table) -> Result<(), CallError> {
        let config_map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": self.watches.table_name(namespace), "labels": {GATEWAY_LABEL: self.watches.name}},
            "data": {TABLE_KEY: json!(table).to_string()},
        });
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
        Ok(())
    }

    /// Deletes the stand-ins and `EndpointSlice`s of Services that `table` lacks.
    async fn prune(&self, namespace: &str, table: Option<&Table>) -> Result<(), CallError> {
        let is_listed = |name: &str| table.is_some_and(|it| it.view.services.contains_key(name));
        let mut cluster_ips = self
            .cluster_ips
            .lock()
            .remove(namespace)
            .unwrap_or_default();
        let services = self.watches.services.in_namespace(namespace);
        for service in &services {
            let address = service.spec.as_ref().and_then(|it| it.cluster_ip.clone());
            cluster_ips.extend(address.map(|it| (service.name_any(), it)));
        }
        cluster_ips.retain(|name, _| is_listed(name));
        if !cluster_ips.is_empty() {
            self.cluster_ips
                .lock()
                .insert(namespace.to_owned(), cluster_ips);
        }
        for service in services {
            if names::is_stand_in(service.meta()) && !is_listed(&service.name_any()) {
                self.delete::<Service>(&service).await?;
            }
        }
        for slice in self.watches.slices.in_namespace(namespace) {
            let name = slice.name_any();
            if objects::leads_to_gateway(&slice) && !name.split('.').next().is_some_and(is_listed) {
                self.delete::<EndpointSlice>(&slice).await?;
            }
        }
        Ok(())
    }

    /// Gives the Service `name` its `EndpointSlice`, or takes it away. A Service that is neither the workload's nor a stand-in gets none.
    async fn connect(
        &self,
        namespace: &str,
        name: &str,
        service: &SharedService,
        slice: Option<Value>,
    ) -> Result<(), CallError> {
        let is_ours = self.keep_stand_in(namespace, name, service).await;
        let key = (namespace.to_owned(), objects::slice_name(name));
        let live = self.watches.slices.get(&key).and_then(Result::ok);
        match (slice.filter(|_| matches!(is_ours, Ok(true))), live) {
            (Some(slice), live) if !is_current(live.as_ref(), &slice) => {
                self.apply(&self.watches.slices, namespace, &slice).await?;
            }
            (None, Some(live)) => self.delete::<EndpointSlice>(&live).await?,
            (Some(_) | None, _) => {}
        }
        is_ours.map(drop)
    }

    /// Writes a stand-in, unless the workload is placed here and brings the Service itself. Returns whether the Service exists and is the
    /// workload's or its stand-in.
    async fn keep_stand_in(
        &self,
        namespace: &str,
        name: &str,
        service: &SharedService,
    ) -> Result<bool, CallError> {
        let key = (namespace.to_owned(), name.to_owned());
        let live = self.watches.services.get(&key).and_then(Result::ok);
        let is_stand_in = live
            .as_ref()
            .is_some_and(|it| names::is_stand_in(it.meta()));
        let id = service.workload.id();
        let is_own = live
            .as_ref()
            .is_some_and(|it| label(it.as_ref(), names::WORKLOAD_LABEL) == Some(&id));
        let slice = self.uplink.slice().borrow().clone();
        let Some(slice) = slice.filter(|it| !it.placements.contains_key(&service.workload)) else {
            return Ok(is_own);
        };
        let mut wanted = objects::stand_in(name, service);
        let Some(live) = live else {
            return self.create_stand_in(namespace, name, wanted).await;
        };
        let moves_away = slice
            .removals
            .get(&service.workload)
            .is_some_and(|it| !it.deleted);
        let is_left_behind = is_own && moves_away && objects::can_stand_in(&live);
        if !(is_stand_in || is_left_behind) {
            return Ok(is_own);
        }
        let has_selector =
            json!(live.spec.as_ref().map(|it| &it.selector)) == wanted["spec"]["selector"];
        if !(has_selector && is_current(Some(&live), &wanted)) {
            wanted["metadata"]["resourceVersion"] = json!(live.resource_version());
            self.apply(&self.watches.services, namespace, &wanted)
                .await?;
        }
        Ok(true)
    }

    async fn create_stand_in(
        &self,
        namespace: &str,
        name: &str,
        mut wanted: Value,
    ) -> Result<bool, CallError> {
        wanted["metadata"]["resourceVersion"] = json!(CREATE_ONLY);
        let last_ip = self
            .cluster_ips
            .lock()
            .get_mut(namespace)
            .and_then(|it| it.remove(name));
        if let Some(address) = last_ip {
            wanted["spec"]["clusterIP"] = json!(address);
        }
        self.apply(&self.watches.services, namespace, &wanted)
            .await?;
        Ok(true)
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
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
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

fn is_current<K: Serialize>(live: Option<&Arc<K>>, wanted: &Value) -> bool {
    live.is_some_and(|it| objects::has_fields(&json!(it), wanted))
}

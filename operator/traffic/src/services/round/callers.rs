//! The callers from outside a tenant's namespace: the list of this cluster's pods, and the callers
//! that each port admits.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    command::Command,
    data::Role,
    gateway::{Addressing, Admitted, Callers, MAX_CALLERS, Neighbour, Table},
    id::WorkloadKey,
    json::Json,
    per_host::changed_keys,
    slice::Slice,
    workload::{GATEWAY_LABEL, WorkloadSpec},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{Failures, work_queue::Next};
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::Rounds;
use crate::services::{CALLERS_KEY, views::ALL};

/// The least time between two writes of the list. A gateway lets an unknown caller wait for 3 s.
const PACE: Duration = Duration::from_secs(1);

/// The time for which kube-proxy and Ingress controllers may still send callers to the gateway when
/// a local pod has replaced it.
const LATE_CALLERS_FOR: Duration = Duration::from_mins(1);

/// The namespaces whose tables depend on objects outside the namespace.
#[derive(Default)]
pub(super) struct Dependents {
    /// These tables admit callers from outside, and so need the list of pods.
    admitting: BTreeSet<String>,
    /// These tables have a `NetworkPolicy` that selects pods of other namespaces.
    selecting: BTreeSet<String>,
    /// By namespace and Service: the time until which a Service that no longer leads to the gateway
    /// admits late callers.
    late_until: BTreeMap<String, BTreeMap<String, Instant>>,
}

impl Dependents {
    pub(super) fn forget(&mut self, namespace: &str) {
        self.admitting.remove(namespace);
        self.selecting.remove(namespace);
        self.late_until.remove(namespace);
    }

    /// The namespace needs a round when one of its Services stops admitting late callers.
    pub(super) fn next_round(&self, namespace: &str) -> Next {
        let services = self.late_until.get(namespace);
        match services.and_then(|services| services.values().min()) {
            Some(until) => Next::After(until.saturating_duration_since(Instant::now())),
            None => Next::Done,
        }
    }
}

fn is_guests(namespace: &Namespace) -> bool {
    namespace.labels().contains_key(names::GUEST_LABEL)
}

/// The workload's specification, and whether its objects are in this cluster.
fn spec_of(slice: &Slice, key: &WorkloadKey) -> Option<(Arc<WorkloadSpec>, bool)> {
    let placement = slice.placements.get(key);
    if let Some(owned) = slice.workload(key) {
        return Some((owned.spec.clone(), placement.is_some()));
    }
    match placement?.proof.read().ok()? {
        Command::PutWorkload { spec, .. } => Some((spec.into(), true)),
        _ => None,
    }
}

fn copy_callers(stored: &Table, table: &mut Table) {
    for (service, ports) in &mut table.forwards {
        for (port, forward) in ports {
            if let Some(known) = stored.forwards.get(service).and_then(|it| it.get(port)) {
                forward.admitted.clone_from(&known.admitted);
            }
        }
    }
}

impl Rounds<'_> {
    /// Gives each port that may be called through the gateway the callers that its pods would admit
    /// here. An operator that has not reached the federation yet keeps the stored callers.
    pub(super) fn admit_callers(&self, namespace: &str, table: &mut Table, stored: Option<&Table>) {
        let slice = self.uplink.slice().borrow().clone();
        match (slice, stored) {
            (Some(slice), _) => self.find_callers(namespace, table, stored, &slice),
            (None, Some(stored)) => copy_callers(stored, table),
            (None, None) => {}
        }
        let mut forwards = table.forwards.values().flat_map(|ports| ports.values());
        let mut dependents = self.dependents.lock();
        if forwards.all(|forward| forward.admitted == Admitted::default()) {
            dependents.admitting.remove(namespace);
        } else if dependents.admitting.insert(namespace.to_owned()) {
            self.needs_callers.notify_one();
        }
    }

    fn find_callers(
        &self,
        namespace: &str,
        table: &mut Table,
        stored: Option<&Table>,
        slice: &Slice,
    ) {
        let local = self.watches.policies.in_namespace(namespace);
        let mut is_selecting = false;
        let mut select = |accepts: &dyn Fn(&Neighbour<'_>) -> bool| {
            is_selecting = true;
            self.own_pods(accepts)
        };
        let mut late_until = BTreeMap::new();
        for (name, service) in &table.view.services {
            // kube-proxy may still send callers to the gateway while the pod of a `Single` arrives.
            // A move of data has to fail no request, also just before and after that time.
            let placement = slice.placements.get(&service.workload);
            let is_forwarded = placement.is_some_and(|it| it.role.is_some())
                || table.needs_gateway(name)
                || table.awaits_pod(name)
                || self.leads_to_gateway(namespace, name);
            if !is_forwarded {
                let Some(until) = self.admits_late_callers_until(namespace, name, stored) else {
                    continue;
                };
                late_until.insert(name.clone(), until);
            }
            let Some((spec, is_here)) = spec_of(slice, &service.workload) else {
                continue;
            };
            let mut policies: Vec<Value> = local.iter().map(|policy| json!(policy)).collect();
            let absent = spec
                .manifests
                .iter()
                .filter(|it| !is_here && it.kind == "NetworkPolicy");
            policies.extend(absent.map(|manifest| Value::from(manifest.object())));
            let written = match &service.addressing {
                Addressing::Proxy { service, .. } => service,
                _ => name,
            };
            // The host's pods are strangers to a guest, which opens only its published Services to
            // them.
            if service.workload.owner != self.cluster.owner && !spec.exposes_service(written) {
                continue;
            }
            for port in &service.shape.ports {
                if let Some(forward) = table
                    .forwards
                    .get_mut(name)
                    .and_then(|it| it.get_mut(&port.name))
                {
                    forward.admitted = Admitted::of((&spec, written), port, &policies, &mut select);
                }
            }
        }
        let mut dependents = self.dependents.lock();
        if is_selecting {
            dependents.selecting.insert(namespace.to_owned());
        } else {
            dependents.selecting.remove(namespace);
        }
        if late_until.is_empty() {
            dependents.late_until.remove(namespace);
        } else {
            dependents
                .late_until
                .insert(namespace.to_owned(), late_until);
        }
    }

    /// The end of the time in which a Service that no longer leads to the gateway admits callers, or
    /// `None` if that time is over. A new operator begins the time again.
    fn admits_late_callers_until(
        &self,
        namespace: &str,
        service: &str,
        stored: Option<&Table>,
    ) -> Option<Instant> {
        let mut forwards = stored?.forwards.get(service)?.values();
        if forwards.all(|forward| forward.admitted == Admitted::default()) {
            return None;
        }
        let (dependents, now) = (self.dependents.lock(), Instant::now());
        let services = dependents.late_until.get(namespace);
        let known = services.and_then(|services| services.get(service).copied());
        Some(known.unwrap_or(now + LATE_CALLERS_FOR)).filter(|until| now < *until)
    }

    fn leads_to_gateway(&self, namespace: &str, service: &str) -> bool {
        let key = (
            namespace.to_owned(),
            crate::services::objects::slice_name(service),
        );
        self.watches.slices.has(&key)
    }

    /// The addresses of the accepted pods outside the namespaces of guests.
    fn own_pods(&self, accepts: &dyn Fn(&Neighbour<'_>) -> bool) -> Vec<IpAddr> {
        let mut addresses = Vec::new();
        for namespace in self
            .watches
            .namespaces
            .in_namespace("")
            .iter()
            .filter(|it| !is_guests(it))
        {
            let labels = Json::from(json!(namespace.labels()));
            for pod in self.watches.pods.in_namespace(&namespace.name_any()) {
                let neighbour = |address| Neighbour {
                    address,
                    labels: json!(pod.labels()).into(),
                    namespace: &labels,
                };
                addresses.extend(
                    pod.addresses()
                        .filter(|address| accepts(&neighbour(*address))),
                );
            }
        }
        addresses
    }

    fn callers(&self) -> Callers {
        let mut callers = Callers::default();
        for namespace in self.watches.namespaces.in_namespace("") {
            callers.has_guests |= is_guests(&namespace);
            let list = if is_guests(&namespace) {
                &mut callers.guests
            } else {
                &mut callers.own
            };
            let room = MAX_CALLERS.saturating_sub(list.len());
            list.extend(
                self.watches
                    .addresses_in(&namespace.name_any())
                    .into_iter()
                    .take(room),
            );
        }
        callers
    }

    /// Keeps the list of pods current while any table needs it. At other times there is no list,
    /// and a gateway admits only tenants.
    pub(super) async fn follow_callers(&self) {
        let (mut pods, mut namespaces) = (
            self.watches.pods.version(),
            self.watches.namespaces.version(),
        );
        let (mut written, mut failures) = (None, Failures::default());
        loop {
            let (is_needed, selecting) = {
                let dependents = self.dependents.lock();
                (
                    !dependents.admitting.is_empty(),
                    dependents.selecting.clone(),
                )
            };
            self.work_queue.mark_all(selecting);
            let text = json!(is_needed.then(|| self.callers())).to_string();
            let mut result = Ok(());
            if written.as_ref() != Some(&text) && (is_needed || written.is_some()) {
                let metadata = json!({"name": format!("{}-callers", self.watches.name), "labels": {GATEWAY_LABEL: self.watches.name}});
                let list = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {CALLERS_KEY: text}});
                result = self
                    .apply(&self.watches.tables, &self.watches.namespace, &list)
                    .await;
                written = if result.is_ok() { Some(text) } else { written };
            }
            if let Some(error) = failures.first(&result) {
                warn!(%error, "cannot write the gateway's list of pods, retrying");
            }
            sleep(PACE).await;
            if result.is_ok() {
                tokio::select! {
                    _ = pods.changed() => {}
                    _ = namespaces.changed() => {}
                    () = self.needs_callers.notified() => {}
                }
            }
        }
    }

    /// Marks the namespace of each edited workload of this owner, whose `NetworkPolicies` may be in
    /// no object here, and all namespaces when a handover begins.
    pub(super) async fn follow_edits(&self) {
        let mut slices = self.uplink.slice();
        let mut seen = slices.borrow_and_update().clone();
        while slices.changed().await.is_ok() {
            let newest = slices.borrow_and_update().clone();
            if let Some((seen, newest)) = seen.as_ref().zip(newest.as_ref()) {
                let generation = |slice: &Slice, key| slice.workload(key).map(|row| row.generation);
                let edited = newest
                    .changed_workloads(seen)
                    .filter(|key| generation(seen, key) != generation(newest, key));
                let namespaces = edited.map(|key| key.namespace.to_string());
                self.work_queue
                    .mark_all(namespaces.filter(|it| self.views.has(it)));
                let is_source = |key: &&WorkloadKey| {
                    newest
                        .placements
                        .get(*key)
                        .is_some_and(|it| it.role == Some(Role::Source))
                };
                if changed_keys(&seen.placements, &newest.placements).any(|key| is_source(&key)) {
                    self.work_queue.mark(ALL.to_owned());
                }
            }
            seen = newest;
        }
    }
}

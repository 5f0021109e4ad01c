//! The objects in a tenant's namespace: stand-in Services, and the `EndpointSlice`s that lead to
//! the gateway.

use std::{collections::BTreeSet, sync::Arc};

use hanse_core::{
    data::Role,
    gateway::{Addressing, SharedService, Table},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, work_queue::backoff};
use k8s_openapi::api::{core::v1::Service, discovery::v1::EndpointSlice};
use kube::{Resource as _, ResourceExt as _};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Rounds;
use crate::services::objects::{self, label};

/// No object has this version, so that a server-side apply with it can only create.
const CREATE_ONLY: &str = "1";

/// The API server frees a cluster IP only after it has announced the deletion of the Service. A
/// stand-in asks this often for that IP, within 3 s, before it takes another IP.
const LAST_IP_ATTEMPTS: u32 = 5;

impl Rounds<'_> {
    /// Deletes the stand-ins and `EndpointSlice`s of Services that `table` lacks.
    pub(super) async fn prune(
        &self,
        namespace: &str,
        table: Option<&Table>,
    ) -> Result<(), CallError> {
        let is_listed = |name: &str| {
            let service = table.and_then(|table| table.view.services.get(name));
            service.is_some_and(SharedService::has_object)
        };
        let mut cluster_ips = self
            .cluster_ips
            .lock()
            .remove(namespace)
            .unwrap_or_default();
        let services = self.watches.services.in_namespace(namespace);
        for service in &services {
            let address = objects::cluster_ip(service);
            cluster_ips.extend(address.map(|address| (service.name_any(), address.to_string())));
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

    /// Connects each Service of `table`. The Services in `withheld` get no `EndpointSlice`.
    pub(super) async fn connect_all(
        &self,
        namespace: &str,
        table: &Table,
        withheld: &BTreeSet<String>,
    ) -> Result<(), CallError> {
        let gateways = self.watches.gateway_addresses();
        let proxy_ip = |proxy: &str| {
            let key = (namespace.to_owned(), proxy.to_owned());
            objects::cluster_ip(self.watches.services.get(&key)?.ok()?.as_ref())
        };
        let mut services: Vec<_> = table.view.services.iter().collect();
        services.retain(|(_, service)| service.has_object());
        // A headless Service needs the cluster IPs of its proxies.
        services.sort_by_key(|(_, service)| service.addressing == Addressing::Headless);
        let mut result = Ok(());
        for (name, service) in services {
            // A `Single` that arrives keeps the way through the gateway, which learns of its pod
            // sooner than kube-proxy does.
            let key = (namespace.to_owned(), objects::slice_name(name));
            let is_arriving = table.awaits_pod(name) && self.watches.slices.get(&key).is_some();
            // The gateway hides the addresses of clients from outside, so it joins no local pods
            // that still serve, except those of a primary that is about to stop.
            let is_passing = is_arriving || self.is_leaving(service);
            let slice = if !(table.needs_gateway(name) || is_passing) || withheld.contains(name) {
                None
            } else if service.addressing == Addressing::Headless {
                objects::headless_slice(name, table, proxy_ip)
            } else {
                objects::gateway_slice(name, table, &gateways)
            };
            result = result.and(self.connect(namespace, name, service, slice).await);
        }
        result
    }

    /// Whether `service` leads to local pods of a workload that this member is handing over.
    fn is_leaving(&self, service: &SharedService) -> bool {
        let slice = self.uplink.slice().borrow().clone();
        let role = slice.and_then(|slice| slice.placements.get(&service.workload)?.role);
        role == Some(Role::Source) && service.is_here && service.addressing == Addressing::ClusterIp
    }

    /// Gives the Service `name` its `EndpointSlice`, or takes it away. A Service that is neither
    /// the workload's nor a stand-in gets none.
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

    /// Writes a stand-in, unless the workload is placed here and brings the Service itself. Returns
    /// whether the Service exists and is the workload's or its stand-in.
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
        let is_proxy = matches!(service.addressing, Addressing::Proxy { .. });
        let Some(slice) =
            slice.filter(|slice| is_proxy || !slice.placements.contains_key(&service.workload))
        else {
            return Ok(is_own);
        };
        let mut wanted = objects::stand_in(name, service);
        let removal = slice.removals.get(&service.workload);
        let Some(live) = live else {
            // The host deletes the Service of a deleted workload before the table forgets it.
            if removal.is_some_and(|it| it.deleted) {
                return Ok(false);
            }
            return self.create_stand_in(namespace, name, wanted).await;
        };
        let moves_away = removal.is_some_and(|it| !it.deleted);
        // The Service of a source has the label alone.
        let was_applied = live.annotations().contains_key(names::WORKLOAD_ANNOTATION);
        let is_left_behind = is_own && was_applied && moves_away && objects::can_stand_in(&live);
        if !(is_stand_in || is_left_behind) {
            return Ok(is_own);
        }
        // The cluster IP of a Service is immutable.
        if objects::cluster_ip(&live).is_none() != (service.addressing == Addressing::Headless) {
            self.delete::<Service>(&live).await?;
            return Ok(false);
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
            .get(namespace)
            .and_then(|it| it.get(name).cloned());
        let services = &self.watches.services;
        if let Some(address) = last_ip.filter(|_| wanted["spec"]["clusterIP"].is_null()) {
            let mut with_last_ip = wanted.clone();
            with_last_ip["spec"]["clusterIP"] = json!(address);
            for failures in 0..LAST_IP_ATTEMPTS {
                match self.apply(services, namespace, &with_last_ip).await {
                    Err(CallError::Refused { code: 422, .. }) => {}
                    result => return result.map(|()| true),
                }
                if failures + 1 < LAST_IP_ATTEMPTS {
                    sleep(backoff(failures)).await;
                }
            }
            // A stand-in that is refused for another reason must not delay each later round of its
            // namespace.
            if let Some(cluster_ips) = self.cluster_ips.lock().get_mut(namespace) {
                cluster_ips.remove(name);
            }
        }
        self.apply(services, namespace, &wanted).await?;
        Ok(true)
    }
}

fn is_current<K: Serialize>(live: Option<&Arc<K>>, wanted: &Value) -> bool {
    live.is_some_and(|it| objects::has_fields(&json!(it), wanted))
}

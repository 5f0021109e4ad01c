//! Gives the gateway its key, and tells the ledger while the gateway is ready.

use std::{fmt::Debug, net::Ipv6Addr, sync::Arc, time::Duration};

use hanse_core::{
    command::Command, gateway::Gateway, level::Level, slice::Slice, state::Outcome,
    traffic::external_addresses, workload::GATEWAY_LABEL,
};
use hanse_crds::names;
use hanse_operator_member::{
    cluster::{CallError, Cluster, Failures, bounded, merging, optional},
    identity::OwnMember as _,
    peer::tunnel::{Identity, gateway_seeds},
    uplink::Uplink,
};
use k8s_openapi::{
    ByteString, NamespaceResourceScope,
    api::{
        core::v1::{ConfigMap, Secret, Service},
        discovery::v1::EndpointSlice,
    },
};
use kube::{
    Api, Resource, ResourceExt as _,
    api::{DeleteParams, ListParams, Patch},
};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{SEEDS_KEY, objects::slice_selector, watches::Watches};

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The time without a ready pod after which the gateway is withdrawn and the planner gathers
/// replicas. A pod restarts faster.
const WITHDRAW_AFTER: Duration = Duration::from_secs(30);

/// The pause after a rejected command, and between writes of the key while no pod is ready: its
/// Secret may have been replaced.
const TRY_AGAIN: Duration = Duration::from_secs(5);

/// Never ends.
pub(super) async fn keep(
    cluster: &Cluster,
    uplink: &Uplink,
    watches: &Watches,
    address: Option<&str>,
) {
    watches.completed().await;
    let (mut written, mut failures) = (None::<(Vec<u8>, Instant)>, Failures::default());
    let (mut key, mut ready_at) = (None, Instant::now());
    loop {
        let is_ready = !watches.gateway_addresses().is_empty();
        let seeds = gateway_seeds(&uplink.ring());
        let is_written = written
            .as_ref()
            .is_some_and(|(last, at)| *last == seeds && (is_ready || at.elapsed() < TRY_AGAIN));
        if !is_written {
            let result = write_key(cluster, &watches.name, &seeds).await;
            if let Some(error) = failures.first(&result) {
                warn!(%error, secret = watches.name, "cannot write the gateway's key");
            }
            if result.is_ok() {
                key = Identity::new(&seeds).ok().map(|it| it.public());
                written = Some((seeds, Instant::now()));
            }
        }
        if let Some(key) = key.filter(|_| is_ready) {
            ready_at = Instant::now();
            let address = address
                .map(str::to_owned)
                .or_else(|| load_balancer(watches));
            publish(cluster, uplink, Some(Gateway { key, address })).await;
        } else if ready_at.elapsed() >= WITHDRAW_AFTER {
            publish(cluster, uplink, None).await;
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn write_key(cluster: &Cluster, name: &str, seeds: &[u8]) -> Result<(), CallError> {
    let api = Api::<Secret>::namespaced(cluster.client.clone(), &cluster.namespace);
    let patch = json!({"data": {SEEDS_KEY: ByteString(seeds.to_vec())}});
    bounded(api.patch_metadata(name, &merging(), &Patch::Merge(patch)))
        .await
        .map(drop)
}

fn load_balancer(watches: &Watches) -> Option<String> {
    let service = json!(watches.own_service.all().pop()?.1.ok()?);
    let port = service["spec"]["ports"][0]["port"].as_u64()?;
    let host = *external_addresses(&service).first()?;
    Some(match host.parse::<Ipv6Addr>() {
        Ok(_) => format!("[{host}]:{port}"),
        Err(_) => format!("{host}:{port}"),
    })
}

/// Proposes `gateway` if the ledger has another value.
async fn publish(cluster: &Cluster, uplink: &Uplink, gateway: Option<Gateway>) {
    let slice = uplink.slice().borrow().clone();
    let differs = slice.is_some_and(|slice| {
        let own = slice.members.get(&cluster.member);
        slice.federation.level >= Level::TRAFFIC && own.is_some_and(|it| it.gateway != gateway)
    });
    if !differs {
        return;
    }
    let address = gateway.as_ref().and_then(|it| it.address.as_deref());
    info!(ready = gateway.is_some(), address, "publishing the gateway");
    if let Ok(Outcome::Rejected { rejection }) =
        uplink.propose(Command::PublishGateway { gateway }).await
    {
        warn!(%rejection, "cannot publish the gateway");
        sleep(TRY_AGAIN).await;
    }
}

/// For a member without a gateway: withdraws an earlier gateway, and deletes its objects.
pub(super) async fn retire(cluster: &Cluster, uplink: &Uplink) {
    let deleting = async {
        let mut failures = Failures::default();
        loop {
            let result = delete_objects(cluster).await;
            if let Some(error) = failures.first(&result) {
                warn!(%error, "cannot delete the objects of a former gateway, retrying");
            }
            if result.is_ok() {
                return;
            }
            sleep(TRY_AGAIN).await;
        }
    };
    let withdrawing = async {
        let is_published = |slice: &Option<Arc<Slice>>| {
            let own = slice
                .as_ref()
                .and_then(|it| it.members.get(&cluster.member));
            own.is_some_and(|it| it.gateway.is_some())
        };
        while uplink.slice().wait_for(is_published).await.is_ok() {
            publish(cluster, uplink, None).await;
            sleep(TRY_AGAIN).await;
        }
    };
    tokio::join!(deleting, withdrawing);
}

/// The tables go last: a member without tables has no other objects either.
async fn delete_objects(cluster: &Cluster) -> Result<(), CallError> {
    let client = || cluster.client.clone();
    let tables = Api::<ConfigMap>::namespaced(client(), &cluster.namespace);
    if bounded(tables.list(&ListParams::default().labels(GATEWAY_LABEL)))
        .await?
        .items
        .is_empty()
    {
        return Ok(());
    }
    delete_all::<EndpointSlice>(cluster, Api::all(client()), &slice_selector()).await?;
    delete_all::<Service>(cluster, Api::all(client()), names::STAND_IN_LABEL).await?;
    delete_all(cluster, tables, GATEWAY_LABEL).await
}

async fn delete_all<K>(cluster: &Cluster, api: Api<K>, selector: &str) -> Result<(), CallError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
{
    for object in bounded(api.list_metadata(&ListParams::default().labels(selector))).await? {
        if !object
            .annotations()
            .contains_key(names::WORKLOAD_ANNOTATION)
        {
            let api = Api::<K>::namespaced(
                cluster.client.clone(),
                &object.namespace().unwrap_or_default(),
            );
            optional(api.delete(&object.name_any(), &DeleteParams::default())).await?;
        }
    }
    Ok(())
}

//! Simulations with `spec.data`: each owner has a workload with a volume, and makes each decision
//! that its status asks for.
//!
//! Until the simulation is calm, the owner also loses claims, deletes the workload and creates it
//! again, and asks for a resync or a handover at any time.

use std::time::Duration;

use hanse_core::{id::WorkloadKey, workload::GATEWAY_LABEL};
use hanse_crds::{CopyState, DataStatus, FederatedWorkload, FederatedWorkloadStatus, names};
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    api::store::Store,
    cluster::author,
    databases,
    member::SimulatedMember,
    seeded::Seeded,
    volumes::{GATEWAY, NAME, OPERATORS, Volumes, id, start_pod},
    world::{GRACE_MS, OWNERS},
};

/// Gives a cluster the objects of a ready gateway.
pub fn install_gateway(store: &mut Store) {
    let secret = id(store, "Secret", OPERATORS, GATEWAY);
    let _ = store.create(&secret, json!({}), &author(false));
    let pod = id(store, "Pod", OPERATORS, GATEWAY);
    start_pod(
        store,
        &pod,
        &json!({"labels": {GATEWAY_LABEL: GATEWAY}}),
        "10.0.1.1",
    );
}

fn workload() -> FederatedWorkload {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": NAME},
        "spec": {"resources": {"requests": {"storage": "1Gi"}}},
    });
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": NAME}}]);
    let pod = json!({"terminationGracePeriodSeconds": GRACE_MS / 1_000, "volumes": volumes});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": NAME}, "spec": {"replicas": 1, "template": {"spec": pod}},
    });
    let spec = json!({
        "manifests": [claim, deployment], "placement": {"mode": "Single", "owners": OWNERS}, "failover": {"standby": 2},
        "data": {"driver": "Volumes", "interval": "1s", "maxLoss": "11s"}, "volumes": {"onMove": "Delete", "onDelete": "Retain"},
    });
    FederatedWorkload::new(
        NAME,
        serde_json::from_value(spec).expect("a valid specification"),
    )
}

fn key_of(member: &SimulatedMember) -> WorkloadKey {
    let key = format!("{}/shop/{NAME}", member.owner);
    key.parse().expect("a valid key")
}

/// Keeps the owner's workload, and does what `kubectl hanse promote`, `accept-loss` and `resync`
/// do. Never ends in a simulation with data.
pub async fn run(member: &SimulatedMember) {
    if member.scene.with(|seen| seen.volumes.is_none()) {
        return;
    }
    let api: Api<FederatedWorkload> = Api::namespaced(member.api.client(), "shop");
    if member.scene.with(|seen| seen.databases.is_some()) {
        return keep_database(member, &api).await;
    }
    if member.scene.with(|seen| seen.is_patient) {
        return change_patience(member, &api).await;
    }
    let key = key_of(member);
    let as_person = PatchParams {
        field_manager: Some("kubectl-edit".to_owned()),
        ..PatchParams::default()
    };
    let random = &member.orders;
    let with_volumes =
        |change: &dyn Fn(&mut Volumes)| member.scene.with(|seen| seen.volumes.as_mut().map(change));
    // A request that fails is decided again.
    loop {
        let found = api.get_opt(NAME).await;
        if matches!(found, Ok(None)) {
            let _ = api.create(&PostParams::default(), &workload()).await;
        }
        let is_calm = member.scene.with(|seen| seen.calm);
        if !is_calm && random.chance(4) {
            with_volumes(&|volumes| volumes.replace_claim(&key, random));
        }
        if !is_calm && random.chance(3) {
            let _ = api.delete(NAME, &DeleteParams::default()).await;
        }
        let status = found
            .ok()
            .flatten()
            .and_then(|object| object.status)
            .unwrap_or_default();
        let mut request = needed_decision(&status);
        if request.is_none() && !is_calm && random.chance(10) {
            request = status.data.as_ref().and_then(|data| whim(data, random));
        }
        if let Some(request) = request {
            if request["promote"].is_object() && request["promote"]["afterMs"].is_null() {
                with_volumes(&|volumes| volumes.give_up(&key));
            }
            let patch = Patch::Merge(as_patch(&request, random));
            let _ = api.patch(NAME, &as_person, &patch).await;
        }
        sleep(Duration::from_secs(2)).await;
    }
}

/// Creates the owner's database, and asks for handovers until the simulation is calm. Never ends.
async fn keep_database(member: &SimulatedMember, api: &Api<FederatedWorkload>) {
    let random = &member.orders;
    loop {
        let found = api.get_opt(NAME).await;
        if matches!(found, Ok(None)) {
            let _ = api
                .create(&PostParams::default(), &databases::workload(&member.owner))
                .await;
        }
        let data = found.ok().flatten().and_then(|object| object.status?.data);
        let data =
            data.filter(|data| !data.copies.is_empty() && !member.scene.with(|seen| seen.calm));
        if let Some(data) = data.filter(|_| random.chance(5)) {
            let request = json!({"handOver": {"epoch": data.epoch, "member": random.pick(&data.copies).member}});
            let patch = Patch::Merge(as_patch(&request, random));
            let _ = api.patch(NAME, &PatchParams::default(), &patch).await;
        }
        sleep(Duration::from_secs(2)).await;
    }
}

/// The founder's owner creates its workload, and pins, unpins, moves and edits it until the
/// simulation is calm.
async fn change_patience(member: &SimulatedMember, api: &Api<FederatedWorkload>) {
    if !member.founds {
        return;
    }
    let random = &member.orders;
    let mut first = workload();
    first.spec.failover.after = random.pick(&[None, None, Some("4s")]).map(str::to_owned);
    if member.scene.with(|seen| seen.is_fenced) {
        // The simulation's lease is too short for the first promises.
        let rules = json!({"standby": 2, "fencing": "Sidecar", "hardStop": true, "after": "4s"});
        first.spec.failover = serde_json::from_value(rules).expect("valid rules");
    }
    loop {
        let found = api.get_opt(NAME).await;
        if matches!(found, Ok(None)) {
            let _ = api.create(&PostParams::default(), &first).await;
        }
        let status = found
            .ok()
            .flatten()
            .and_then(|object| object.status)
            .unwrap_or_default();
        let steer = |request: &str| json!({"metadata": {"annotations": {names::ROLLOUT_ANNOTATION: json!(request).to_string()}}});
        let wish = match random.between(0, 12) {
            _ if member.scene.with(|seen| seen.calm) => None,
            0 => Some(steer("pin")),
            1..=3 => Some(steer("unpin")),
            4..=6 => Some(
                json!({"spec": {"failover": {"after": random.pick(&[None, None, Some("2s"), Some("8s"), Some("Never")])}}}),
            ),
            7 => status
                .data
                .as_ref()
                .and_then(|data| whim(data, random))
                .map(|request| as_patch(&request, random)),
            _ => None,
        };
        if let Some(patch) = needed_decision(&status)
            .map(|request| as_patch(&request, random))
            .or(wish)
        {
            let _ = api
                .patch(NAME, &PatchParams::default(), &Patch::Merge(patch))
                .await;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// The decision that the status asks for.
fn needed_decision(status: &FederatedWorkloadStatus) -> Option<Value> {
    let data = status.data.as_ref()?;
    let says = |words: &str| {
        let mut conditions = status.conditions.iter();
        conditions.any(|condition| condition.message.contains(words))
    };
    let is_refused = says("is not served");
    if is_refused || says("accept-loss") || says("promote another copy") {
        let living = data
            .copies
            .iter()
            .filter(|copy| copy.state != CopyState::Lost);
        let newest = living
            .filter(|copy| copy.as_of.is_some())
            .max_by_key(|copy| &copy.as_of);
        // This owner cannot make sure that a lost host is off, so it replaces only a host that
        // stops by itself.
        let has_follower = newest.is_some_and(|copy| copy.state != CopyState::Diverged);
        let lost = status
            .failover
            .as_ref()
            .filter(|failover| failover.lost_epoch.is_some());
        if lost.is_some_and(|failover| {
            !has_follower || failover.pending || failover.after == hanse_crds::NEVER
        }) {
            return None;
        }
        let after_ms =
            newest.and_then(|copy| Some(copy.as_of.as_ref()?.0.as_millisecond() - 1_000));
        let member = newest
            .map(|copy| &copy.member)
            .or_else(|| is_refused.then_some(&data.primary));
        return Some(
            json!({"promote": {"epoch": data.epoch, "member": member, "afterMs": after_ms}}),
        );
    }
    let diverged = data
        .copies
        .iter()
        .find(|copy| copy.state == CopyState::Diverged)?;
    Some(json!({"resync": {"epoch": diverged.epoch, "member": diverged.member}}))
}

/// A resync or a handover, whatever the state of the copy and of the primary.
fn whim(data: &DataStatus, random: &Seeded) -> Option<Value> {
    let copy = (!data.copies.is_empty()).then(|| random.pick(&data.copies))?;
    Some(if random.chance(70) {
        json!({"resync": {"epoch": copy.epoch, "member": copy.member}})
    } else {
        json!({"handOver": {"epoch": data.epoch, "member": copy.member}})
    })
}

/// The annotation of a request. Some resyncs use the field in `spec.data`, which passes no check of
/// the operator.
fn as_patch(request: &Value, random: &Seeded) -> Value {
    match request["resync"]["member"].as_str() {
        Some(member) if random.chance(30) => {
            json!({"spec": {"data": {"resync": {member: request["resync"]["epoch"]}}}})
        }
        _ => {
            json!({"metadata": {"annotations": {names::DATA_REQUEST_ANNOTATION: request.to_string()}}})
        }
    }
}

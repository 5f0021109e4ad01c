//! Simulations with `spec.data`: each owner has a workload with a volume, and accepts each loss that it is asked to accept.

use std::time::Duration;

use hanse_core::workload::GATEWAY_LABEL;
use hanse_crds::{CopyState, FederatedWorkload, FederatedWorkloadStatus};
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    api::store::Store,
    clients::insist,
    cluster::author,
    member::SimulatedMember,
    volumes::{GATEWAY, NAME, OPERATORS, id, start_pod},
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
        "data": {"driver": "Volumes", "interval": "1s", "maxLoss": "11s"},
    });
    FederatedWorkload::new(
        NAME,
        serde_json::from_value(spec).expect("a valid specification"),
    )
}

/// Creates the owner's workload, and does what `kubectl hanse accept-loss` and `resync` do. Never ends in a simulation with data.
pub async fn run(member: &SimulatedMember) {
    if member.scene.with(|seen| seen.volumes.is_none()) {
        return;
    }
    let api: Api<FederatedWorkload> = Api::namespaced(member.api.client(), "shop");
    insist(
        async || match api.create(&PostParams::default(), &workload()).await {
            Err(kube::Error::Api(status)) if status.reason == "AlreadyExists" => Ok(()),
            created => created.map(drop),
        },
    )
    .await;
    let as_person = PatchParams {
        field_manager: Some("kubectl-edit".to_owned()),
        ..PatchParams::default()
    };
    loop {
        sleep(Duration::from_secs(2)).await;
        let status = api.get(NAME).await.ok().and_then(|it| it.status);
        if let Some(data) = status.and_then(decision) {
            // A request that is refused is decided again.
            let _ = api
                .patch(
                    NAME,
                    &as_person,
                    &Patch::Merge(json!({"spec": {"data": data}})),
                )
                .await;
        }
    }
}

fn decision(status: FederatedWorkloadStatus) -> Option<Value> {
    let data = status.data?;
    if status
        .conditions
        .iter()
        .any(|it| it.message.contains("accept-loss"))
    {
        return Some(json!({"acceptLoss": data.epoch}));
    }
    let diverged = data
        .copies
        .iter()
        .find(|it| it.state == CopyState::Diverged)?;
    Some(json!({"resync": {&diverged.member: diverged.epoch}}))
}

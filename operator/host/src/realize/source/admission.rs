//! The decision of the admission webhook about a new pod. It reads only the API server, so a standby operator decides alike.

use hanse_core::{
    id::{OwnerName, WorkloadKey},
    source::HOLD_LABEL,
};
use hanse_operator_member::cluster::{CallError, bounded};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, api::ListParams};
use serde_json::Value;

use crate::realize::objects::{hold::FENCED, inventory::find_in};

/// `pod` with the fence of the source that it belongs to; `None` for any other pod of `namespace`.
///
/// A hold only names its workload. The additions come from that workload's inventory in `own_namespace`, which no tenant can write.
pub async fn with_fence(
    client: &Client,
    (owner, own_namespace): (&OwnerName, &str),
    namespace: &str,
    mut pod: Value,
) -> Result<Option<Value>, CallError> {
    let maps = |namespace: &str| Api::<ConfigMap>::namespaced(client.clone(), namespace);
    let holds = bounded(maps(namespace).list(&ListParams::default().labels(HOLD_LABEL))).await?;
    for data in holds.into_iter().filter_map(|hold| hold.data) {
        let key = data.get("workload").and_then(|name| {
            format!("{owner}/{namespace}/{name}")
                .parse::<WorkloadKey>()
                .ok()
        });
        let Some(key) = key else {
            continue;
        };
        let inventory = find_in(&maps(own_namespace), &key).await?;
        let observed = inventory.and_then(|inventory| inventory.source);
        let Some((hold, admission)) =
            observed.and_then(|observed| observed.hold.zip(observed.admission))
        else {
            continue;
        };
        if admission.applies_to(&pod, &hold, data.contains_key(FENCED)) {
            admission.add_to(&mut pod);
            return Ok(Some(pod));
        }
    }
    Ok(None)
}

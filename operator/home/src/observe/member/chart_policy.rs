//! The `HostingPolicy` of the chart's values. Helm cannot create it, because the same release
//! brings its CRD.

use hanse_crds::HostingPolicy;
use hanse_operator_member::cluster::{CallError, applying, bounded, optional, work_queue::backoff};
use kube::{
    Api, Client, ResourceExt as _,
    api::{DeleteParams, Patch},
};
use serde_json::{Map, Value, json};
use tokio::time::sleep;
use tracing::warn;

/// The chart's RBAC lets the operator write no other policy.
const NAME: &str = "hanse";

const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "hanse-operator");

/// Applies the policy with this `spec` once, or deletes the policy if `spec` is empty.
pub async fn apply_chart_policy(client: &Client, spec: Option<&Map<String, Value>>) {
    let Some(spec) = spec else { return };
    let api = Api::all(client.clone());
    for failures in 0.. {
        let Err(error) = write(&api, spec).await else {
            return;
        };
        warn!(%error, "cannot apply the chart value `hostingPolicy`, retrying");
        sleep(backoff(failures)).await;
    }
}

async fn write(api: &Api<HostingPolicy>, spec: &Map<String, Value>) -> Result<(), CallError> {
    let (label, manager) = MANAGED_BY;
    let found = optional(api.get_metadata(NAME)).await?;
    let is_own = found.map(|policy| {
        policy
            .labels()
            .get(label)
            .is_some_and(|name| name == manager)
    });
    match (is_own, spec.is_empty()) {
        (None | Some(false), true) => Ok(()),
        (Some(true), true) => optional(api.delete(NAME, &DeleteParams::default()))
            .await
            .map(drop),
        (Some(false), false) => Err(CallError::Refused {
            code: 409,
            message: format!(
                "somebody else has made the HostingPolicy '{NAME}': give that policy another name"
            ),
        }),
        (None | Some(true), false) => {
            let metadata = json!({"name": NAME, "labels": {label: manager}});
            let policy = json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "HostingPolicy", "metadata": metadata, "spec": spec});
            bounded(api.patch(NAME, &applying(), &Patch::Apply(policy)))
                .await
                .map(drop)
        }
    }
}

//! The consents that a cluster's administrator gives to the workloads of a namespace, each by a
//! label.

use hanse_core::workload::SOURCE_LABEL;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, ResourceExt as _};

use super::{call::bounded, error::CallError};

/// Whether the workloads may take over running applications.
pub async fn allows_sources(client: &Client, namespace: &str) -> Result<bool, CallError> {
    allows(client, namespace, SOURCE_LABEL).await
}

/// Whether the namespace has `label` with the value `allowed`.
pub async fn allows(client: &Client, namespace: &str, label: &str) -> Result<bool, CallError> {
    let found = bounded(Api::<Namespace>::all(client.clone()).get_metadata(namespace)).await?;
    Ok(found
        .labels()
        .get(label)
        .is_some_and(|value| value == "allowed"))
}

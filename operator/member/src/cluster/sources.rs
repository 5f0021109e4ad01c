//! The consent of a cluster's administrator to workloads that take over running applications.

use hanse_core::workload::SOURCE_LABEL;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, ResourceExt as _};

use super::{call::bounded, error::CallError};

pub async fn allows_sources(client: &Client, namespace: &str) -> Result<bool, CallError> {
    let found = bounded(Api::<Namespace>::all(client.clone()).get_metadata(namespace)).await?;
    Ok(found
        .labels()
        .get(SOURCE_LABEL)
        .is_some_and(|value| value == "allowed"))
}

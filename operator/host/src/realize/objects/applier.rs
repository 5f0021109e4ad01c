//! The `ServiceAccount` that the operator impersonates in a workload's namespace, and its
//! `RoleBinding`.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::isolation::{APPLIER, RBAC_GROUP};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, applying, bounded, optional};
use hyper::{
    HeaderMap,
    header::{HeaderValue, InvalidHeaderValue},
};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::{
    Api, Client,
    api::{DeleteParams, Patch},
};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;

/// The chart's `FlowSchema` matches this group. An explicit group also keeps the API server from
/// adding `system:serviceaccounts`, with any rights bound to it.
const GROUP: &str = "hanse.dev:appliers";

/// How long the RBAC cache of an API server may take to see a `RoleBinding`.
const CACHE_LAG: Duration = Duration::from_secs(2);

/// How long a namespace stays in the cache. Bounds the memory used for deleted namespaces.
const FORGET_AFTER: Duration = Duration::from_mins(10);

/// Adds the headers with which a request impersonates the applier `ServiceAccount` of `namespace`.
pub(crate) fn impersonate(
    headers: &mut HeaderMap,
    namespace: &str,
) -> Result<(), InvalidHeaderValue> {
    let user = format!("system:serviceaccount:{namespace}:{APPLIER}");
    headers.insert("impersonate-user", user.try_into()?);
    headers.insert("impersonate-group", HeaderValue::from_static(GROUP));
    Ok(())
}

/// By namespace: the resource version of the `RoleBinding`, and when this process first saw that
/// version.
#[derive(Default)]
pub(crate) struct Bindings(Mutex<BTreeMap<String, (String, Instant)>>);

impl Bindings {
    /// Binds the applier of `namespace` to `role`. Returns the time after which a refusal by RBAC
    /// is final.
    pub(crate) async fn ensure(
        &self,
        client: &Client,
        namespace: &str,
        role: &str,
    ) -> Result<Instant, CallError> {
        match bind(client, namespace, role).await {
            Ok(binding) => Ok(self.first_seen(
                namespace,
                binding.metadata.resource_version.unwrap_or_default(),
            ) + CACHE_LAG),
            Err(error) if error.lacks_rights() => Err(CallError::Refused {
                code: 403,
                message: format!(
                    "the operator may not bind ClusterRole '{role}' with RoleBinding '{APPLIER}'; give it the RBAC rules of its chart"
                ),
            }),
            Err(error) => Err(error),
        }
    }

    fn first_seen(&self, namespace: &str, version: String) -> Instant {
        let mut seen = self.0.lock();
        seen.retain(|name, (known, since)| {
            if name == namespace {
                *known == version
            } else {
                since.elapsed() < FORGET_AFTER
            }
        });
        seen.entry(namespace.to_owned())
            .or_insert_with(|| (version, Instant::now()))
            .1
    }
}

/// Uses server-side apply, because RBAC can limit `create` to one name only if the name is in the
/// URL.
async fn bind(client: &Client, namespace: &str, role: &str) -> Result<RoleBinding, CallError> {
    let api: Api<RoleBinding> = Api::namespaced(client.clone(), namespace);
    let binding = Patch::Apply(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": APPLIER, "labels": {names::MANAGED_BY_LABEL: names::FIELD_MANAGER}},
        "roleRef": {"apiGroup": RBAC_GROUP, "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": APPLIER, "namespace": namespace}],
    }));
    match bounded(api.patch(APPLIER, &applying(), &binding)).await {
        // A Helm release with another name left this RoleBinding behind, and `roleRef` is
        // immutable.
        Err(CallError::Immutable { message } | CallError::Refused { code: 422, message })
            if message.starts_with("roleRef") =>
        {
            optional(api.delete(APPLIER, &DeleteParams::default())).await?;
            bounded(api.patch(APPLIER, &applying(), &binding)).await
        }
        answer => answer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_changed_binding_is_awaited_again() {
        let bindings = Bindings::default();
        let first = bindings.first_seen("shop", "7".to_owned());
        tokio::time::advance(CACHE_LAG).await;
        assert_eq!(bindings.first_seen("shop", "7".to_owned()), first);
        assert_eq!(bindings.first_seen("shop", "9".to_owned()), Instant::now());
    }
}

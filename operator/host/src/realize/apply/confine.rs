//! Applies the rules of [`hanse_core::isolation`] to the objects of a round.

use hanse_core::isolation::{self, POD_SECURITY_PREFIX};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, optional};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt};
use serde_json::json;

use super::{Round, admit::content};
use crate::realize::build::BuiltObject;

impl Round<'_> {
    /// Refuses an object that reaches beyond the workload's namespace. Adds to the workload's
    /// Namespace the labels that it must not lose.
    pub(super) async fn confine(&self, built: &mut BuiltObject) -> Result<(), CallError> {
        let (kind, name) = (built.id.group_kind(), &self.verified.consent().namespace);
        let checked = if !built.id.namespace.is_empty() {
            isolation::check_namespaced(&kind, &built.object, name, self.verified.is_guest())
        } else if self.allows_cluster_scoped().await? {
            Ok(())
        } else {
            let current = self.current_namespace().await?;
            let written = content(built.object.clone());
            isolation::check_cluster_scoped(&kind, &written, name, current.labels())
                .map(|()| keep_labels(built, current))
        };
        checked.map_err(|refusal| CallError::Refused {
            code: 403,
            message: refusal.to_string(),
        })
    }

    /// Whether this host's administrator allows the workload to have cluster-scoped objects.
    pub(super) async fn allows_cluster_scoped(&self) -> Result<bool, CallError> {
        let name = &self.verified.consent().namespace;
        Ok(!self.verified.is_guest()
            && (self.stores.cluster.isolation.lists(name)
                || isolation::allows_cluster_scoped(self.current_namespace().await?.labels())))
    }

    /// The workload's Namespace, read at most once per round; empty if it does not exist.
    async fn current_namespace(&self) -> Result<&Namespace, CallError> {
        let read = || async {
            let api: Api<Namespace> = Api::all(self.stores.client.clone());
            let found = optional(api.get(&self.verified.consent().namespace)).await?;
            Ok(Box::new(found.unwrap_or_default()))
        };
        self.namespace.get_or_try_init(read).await.map(Box::as_ref)
    }
}

/// Keeps the pod security labels of a Namespace. Server-side apply removes a label that its only
/// manager leaves out. A workload could otherwise take over a label by raising the level, and then
/// drop it. The label of a guest's namespace has the same manager, and is kept too.
fn keep_labels(built: &mut BuiltObject, current: &Namespace) {
    let is_managed = |key: &str| {
        let entries = current.managed_fields().iter();
        entries
            .filter(|entry| entry.manager.as_deref() == Some(names::FIELD_MANAGER))
            .filter_map(|entry| entry.fields_v1.as_ref())
            .any(|fields| {
                fields.0["f:metadata"]["f:labels"]
                    .get(format!("f:{key}"))
                    .is_some()
            })
    };
    let labels = &mut built.object["metadata"]["labels"];
    for (key, value) in current.labels() {
        let is_protected = key.starts_with(POD_SECURITY_PREFIX) || key == names::GUEST_LABEL;
        if is_protected && labels.get(key).is_none() && is_managed(key) {
            labels[key] = json!(value);
        }
    }
}

//! Sends a manifest to the API server with the RBAC permissions of its workload.
//!
//! The applier's `RoleBinding` is created only after RBAC has refused a request. So a bound
//! namespace costs no extra call, and a new namespace, a recreated namespace and a deleted
//! `RoleBinding` are the same case. Scaling, stopping and deleting use the operator's own rights
//! and need no binding.

use std::time::Duration;

use hanse_core::isolation::{APPLIER, RBAC_GROUP, remedy};
use hanse_operator_member::cluster::CallError;
use serde_json::Value;
use tokio::time::{Instant, sleep_until};

use super::Round;
use crate::realize::objects::{Actor, Write, id::ObjectId};

/// The first pause while the RBAC cache lags. Each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(2);

impl Round<'_> {
    /// Returns the object as the API server stored it, or would store it.
    pub(super) async fn send(
        &self,
        id: &ObjectId,
        version: &str,
        object: &Value,
        how: Write<'_>,
    ) -> Result<Value, CallError> {
        let mut answer = self.send_as_workload(id, version, object, how).await;
        if id.kind == "Secret" || id.kind == "ConfigMap" && self.verified.spec().has_secrets() {
            answer = answer.map_err(without_values);
        }
        answer
    }

    async fn send_as_workload(
        &self,
        id: &ObjectId,
        version: &str,
        object: &Value,
        how: Write<'_>,
    ) -> Result<Value, CallError> {
        let objects = self.stores.objects;
        let Some(role) = self.role_for(id).await? else {
            return objects
                .write(id, version, object, how, Actor::Operator)
                .await;
        };
        let attempt = || async {
            let answer = objects
                .write(id, version, object, how, Actor::Applier)
                .await;
            answer.map_err(|error| self.with_remedy(error))
        };
        match attempt().await {
            Err(error) if error.lacks_rights() => {}
            answer => return answer,
        }
        let deadline = objects
            .bindings
            .ensure(&objects.client, &id.namespace, role)
            .await?;
        let mut pause = FIRST_PAUSE;
        loop {
            if how.stores() && self.must_stop() {
                return Err(CallError::Unavailable(
                    "this member's lease ended".to_owned(),
                ));
            }
            match attempt().await {
                Err(error) if error.lacks_rights() && Instant::now() < deadline => {}
                answer => return answer,
            }
            sleep_until(deadline.min(Instant::now() + pause)).await;
            pause *= 2;
        }
    }

    /// The `ClusterRole` that limits the writes of an object; `None` if only the operator's own
    /// permissions limit them.
    async fn role_for(&self, id: &ObjectId) -> Result<Option<&str>, CallError> {
        let role = self.stores.cluster.isolation.workload_role.as_deref();
        // The Roles in the chart of an operator need `escalate`. A namespace that may have
        // ClusterRoles gains nothing from this exemption.
        let is_exempt = id.namespace.is_empty()
            || (id.group == RBAC_GROUP && self.allows_cluster_scoped().await?);
        Ok(role.filter(|_| !is_exempt))
    }

    /// Rewords the refusals by RBAC that neither the binding nor a permission for the object's kind
    /// would fix.
    fn with_remedy(&self, error: CallError) -> CallError {
        let CallError::Refused { code: 403, message } = &error else {
            return error;
        };
        let message = if message.contains("\" cannot impersonate ") {
            format!(
                "the operator may not impersonate ServiceAccount '{APPLIER}'; give it the RBAC rules of its chart"
            )
        } else if let Some((_, rules)) = message.split_once("RBAC permissions not currently held:")
        {
            let remedy = if self.verified.is_guest() {
                "ask the host to add the resources to its chart value `rbac.extraKinds`".to_owned()
            } else {
                remedy(&self.verified.consent().namespace)
            };
            let first = rules.trim().lines().next().unwrap_or_default();
            format!(
                "it grants rights that workloads lack here; remove them, or {remedy}. First rule: {first}"
            )
        } else {
            return error;
        };
        CallError::Refused { code: 403, message }
    }
}

/// Strips the details from a decoding error or an admission denial. The details may quote a secret
/// value, and reports pass through the leader.
fn without_values(mut error: CallError) -> CallError {
    let (message, is_undecodable) = match &mut error {
        CallError::Refused { code, message } => (message, *code == 400),
        CallError::Immutable { message } => (message, false),
        _ => return error,
    };
    let denial = message
        .find(" denied ")
        .and_then(|at| Some(at + message[at..].find(':')?));
    let decoding = message
        .find(", not ")
        .or_else(|| message.find(", got "))
        .filter(|_| is_undecodable);
    if let Some(end) = denial.or(decoding) {
        message.replace_range(end.., " (the details may quote a secret value)");
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_keeps_its_field_and_loses_its_value() {
        for (code, kept, rest) in [
            (
                400,
                "stringData.pin: must be a string",
                ", not 123456 (quote it)",
            ),
            (
                403,
                "admission webhook \"pins\" denied the request",
                ": 123456 is weak",
            ),
        ] {
            let error = without_values(CallError::Refused {
                code,
                message: format!("{kept}{rest}"),
            });
            assert_eq!(
                error.to_string(),
                format!("{kept} (the details may quote a secret value)")
            );
        }
    }
}

//! Sends a request about a workload to this cluster's operator in an annotation, and waits for its
//! result.

use std::{fmt, time::Duration};

use hanse_crds::{
    ConditionStatus, FederatedWorkload, FederatedWorkloadSpec, FederatedWorkloadStatus,
    names::VOTE_REJECTED,
};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    failure::{Asked, Failure},
    federation::{self, WORKLOADS},
    inspect::Inspector,
    prose::clean,
    question,
};

/// A workload as it was read. It is displayed as `NAMESPACE/NAME`.
pub(crate) struct Workload {
    pub(crate) client: Client,
    namespace: String,
    name: String,
    pub(crate) spec: Box<FederatedWorkloadSpec>,
    pub(crate) status: FederatedWorkloadStatus,
    /// Whether `status` is about `spec`, and not about an earlier generation.
    pub(crate) is_observed: bool,
    was_being_deleted: bool,
}

impl fmt::Display for Workload {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

impl Workload {
    pub(crate) async fn read(
        client: Client,
        namespace: Option<&str>,
        written: &str,
    ) -> Result<Self, Failure> {
        let (namespace, name) = question::workload(namespace, written);
        let object = federation::workload(&client, &namespace, &name).await?;
        let status = object.status.unwrap_or_default();
        Ok(Self {
            client,
            namespace,
            name,
            spec: Box::new(object.spec),
            is_observed: status.observed_generation >= object.metadata.generation,
            was_being_deleted: object.metadata.deletion_timestamp.is_some(),
            status,
        })
    }

    fn api(&self) -> Api<FederatedWorkload> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Whether a deletion was under way when the workload was read, and has ended since.
    pub(crate) async fn has_deletion_ended(&self) -> Result<bool, Failure> {
        if !self.was_being_deleted {
            return Ok(false);
        }
        let (api, asked) = (self.api(), Asked::of("get", WORKLOADS));
        let found = federation::answer(asked.within(&self.namespace), api.get_opt(&self.name));
        Ok(found.await?.is_none())
    }

    pub(crate) fn inspector(&self) -> Inspector {
        Inspector::of(self.client.clone(), &self.namespace, &self.name)
    }

    /// `text` with this workload's name in its commands.
    pub(crate) fn named_in(&self, text: &str) -> String {
        text.replace("WORKLOAD", &self.to_string())
    }

    pub(crate) fn refusal(&self, why: &str) -> Failure {
        Failure::Unchanged {
            workload: self.to_string(),
            why: self.named_in(why),
        }
    }

    /// Updates `status` while `goes_on` holds for it, for at most `within`.
    pub(crate) async fn follow_while(
        &mut self,
        within: Duration,
        goes_on: impl Fn(&FederatedWorkloadStatus) -> bool,
    ) -> Result<(), Failure> {
        let (api, asked) = (
            self.api(),
            Asked::of("watch", WORKLOADS).within(&self.namespace),
        );
        let update = |object: Option<FederatedWorkload>| {
            self.status = object.and_then(|object| object.status).unwrap_or_default();
            (!goes_on(&self.status)).then_some(())
        };
        timeout(within, federation::watch(&api, &self.name, asked, update))
            .await
            .unwrap_or(Ok(()))
    }

    /// Writes `request` into `annotation`.
    pub(crate) async fn send(&self, annotation: &str, request: &Value) -> Result<(), Failure> {
        self.patch(json!({"metadata": {"annotations": {annotation: request.to_string()}}}))
            .await
    }

    /// Waits until the operator has removed `annotation`, and `result` finds the request's result
    /// or its lapse in the status.
    pub(crate) async fn await_result<T>(
        &self,
        annotation: &str,
        within: Duration,
        result: impl Fn(&FederatedWorkloadStatus) -> Option<Result<T, String>>,
    ) -> Result<T, Failure> {
        let (api, mut is_answered, mut last_words) = (self.api(), false, String::new());
        let outcome = |object: Option<FederatedWorkload>| {
            let Some(object) = object else {
                return Some(Err("it was deleted".to_owned()));
            };
            if let Some(request) = object.annotations().get(annotation) {
                return request
                    .strip_prefix(VOTE_REJECTED)
                    .map(|why| Err(clean(why)));
            }
            let status = object.status.unwrap_or_default();
            let mut conditions = status.conditions.iter();
            let problem = conditions.find(|row| {
                row.status != ConditionStatus::True && ["Placed", "Ready"].contains(&&*row.type_)
            });
            last_words = problem.map_or_default(|row| clean(&row.message));
            is_answered = true;
            result(&status)
        };
        let asked = Asked::of("watch", WORKLOADS).within(&self.namespace);
        if let Ok(watched) =
            timeout(within, federation::watch(&api, &self.name, asked, outcome)).await
        {
            return watched?.map_err(|why| self.refusal(&why));
        }
        let hint = if is_answered {
            format!("The decision stands. {last_words}")
        } else {
            // An operator that returns later must not act on it.
            self.patch(json!({"metadata": {"annotations": {annotation: null}}}))
                .await?;
            "This cluster's operator did not answer, and the request is withdrawn: run `kubectl hanse check`.".to_owned()
        };
        Err(Failure::TimedOut {
            what: format!("the decision about {self} had no result"),
            after: within,
            hint,
        })
    }

    pub(crate) async fn patch(&self, patch: Value) -> Result<(), Failure> {
        let asked = Asked::of("patch", WORKLOADS).within(&self.namespace);
        let (api, parameters, patch) = (self.api(), PatchParams::default(), Patch::Merge(patch));
        federation::answer(asked, api.patch(&self.name, &parameters, &patch))
            .await
            .map(drop)
    }
}

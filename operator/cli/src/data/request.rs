//! Sends a decision to this cluster's operator, and waits for its result.

use std::time::Duration;

use hanse_core::{data::DataDecision, level::Level};
use hanse_crds::{
    FederatedWorkload, FederatedWorkloadStatus,
    names::{DATA_REQUEST_ANNOTATION, VOTE_REJECTED},
};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use super::plan::Plan;
use crate::{
    failure::{Asked, Failure},
    federation::{self, WORKLOADS},
    prose::clean,
    question,
};

/// A workload as it was read.
pub(super) struct Workload {
    client: Client,
    namespace: String,
    name: String,
    pub(super) status: FederatedWorkloadStatus,
    /// The members in `spec.data.resync`.
    resyncs: Vec<String>,
}

impl Workload {
    pub(super) async fn read(
        client: Client,
        namespace: Option<&str>,
        written: &str,
    ) -> Result<Self, Failure> {
        let (namespace, name) = question::workload(namespace, written);
        let object = federation::workload(&client, &namespace, &name).await?;
        let rules = object.spec.data.into_iter();
        Ok(Self {
            client,
            namespace,
            name,
            status: object.status.unwrap_or_default(),
            resyncs: rules.flat_map(|data| data.resync.into_keys()).collect(),
        })
    }

    fn api(&self) -> Api<FederatedWorkload> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub(super) fn refusal(&self, why: &str) -> Failure {
        Failure::Data {
            workload: format!("{}/{}", self.namespace, self.name),
            why: why.to_owned(),
        }
    }

    /// Returns the result in words.
    pub(super) async fn decide(&self, plan: &Plan, within: Duration) -> Result<String, Failure> {
        // A user who may edit workloads need not be allowed to read the `Federation`.
        let federation = federation::federation(&self.client).await.ok();
        let level = federation.and_then(|found| found.status?.level);
        let patch = if level.is_some_and(|level| i64::from(level) < i64::from(Level::SAFE_DATA.0)) {
            json!({"spec": {"data": self.as_fields(plan)?}})
        } else {
            let request = json!(plan.decision).to_string();
            json!({"metadata": {"annotations": {DATA_REQUEST_ANNOTATION: request}}})
        };
        self.patch(patch).await?;
        let (api, mut is_answered, mut last_words) = (self.api(), false, String::new());
        let outcome = |object: Option<FederatedWorkload>| {
            let Some(object) = object else {
                return Some(Err("it was deleted".to_owned()));
            };
            if let Some(request) = object.annotations().get(DATA_REQUEST_ANNOTATION) {
                return request
                    .strip_prefix(VOTE_REJECTED)
                    .map(|why| Err(clean(why)));
            }
            let status = object.status.unwrap_or_default();
            let mut conditions = status.conditions.iter();
            let problem = conditions.find(|row| {
                row.status != hanse_crds::ConditionStatus::True
                    && ["Placed", "Ready"].contains(&&*row.type_)
            });
            last_words = problem.map(|row| clean(&row.message)).unwrap_or_default();
            is_answered = true;
            let lapse = plan.lapse(&status).map(Err);
            lapse.or_else(|| plan.result(&status).map(Ok))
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
            self.patch(json!({"metadata": {"annotations": {DATA_REQUEST_ANNOTATION: null}}}))
                .await?;
            "This cluster's operator did not answer, and the request is withdrawn: run `kubectl hanse check`.".to_owned()
        };
        Err(Failure::TimedOut {
            what: format!(
                "the decision about {}/{} had no result",
                self.namespace, self.name
            ),
            after: within,
            hint,
        })
    }

    /// The decision as an edit of `spec.data`, for a federation below level 4. The planner then chooses the copy itself.
    fn as_fields(&self, plan: &Plan) -> Result<Value, Failure> {
        let is_planners_choice =
            super::plan::accept_loss(&self.status).is_ok_and(|own| own == *plan);
        match &plan.decision {
            DataDecision::Promote { epoch, .. } if is_planners_choice => Ok(json!({"acceptLoss": epoch})),
            DataDecision::Resync { epoch, member } => {
                // Earlier entries are used up.
                let earlier = self.resyncs.iter();
                let mut entries: Map<_, _> = earlier.map(|name| (name.clone(), Value::Null)).collect();
                entries.insert(member.to_string(), json!(epoch));
                Ok(json!({"resync": entries}))
            }
            _ => Err(self.refusal(
                "`promote` needs level 4, which the federation gets an hour after all voters are upgraded",
            )),
        }
    }

    async fn patch(&self, patch: Value) -> Result<(), Failure> {
        let asked = Asked::of("patch", WORKLOADS).within(&self.namespace);
        let (api, parameters, patch) = (self.api(), PatchParams::default(), Patch::Merge(patch));
        federation::answer(asked, api.patch(&self.name, &parameters, &patch))
            .await
            .map(drop)
    }
}

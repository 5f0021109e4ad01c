//! Sends a decision about data in the form that the federation's level understands.

use std::time::Duration;

use hanse_core::{data::DataDecision, level::Level};
use hanse_crds::{FederatedWorkloadStatus, names::DATA_REQUEST_ANNOTATION};
use serde_json::{Map, Value, json};

use super::plan::Plan;
use crate::{failure::Failure, federation, request::Workload};

/// Returns the result in words.
pub(super) async fn decide(
    workload: &Workload,
    plan: &Plan,
    within: Duration,
) -> Result<String, Failure> {
    if federation::is_below(&workload.client, Level::SAFE_DATA).await {
        let fields = as_fields(workload, plan)?;
        workload.patch(json!({"spec": {"data": fields}})).await?;
    } else {
        let request = json!(plan.decision);
        workload.send(DATA_REQUEST_ANNOTATION, &request).await?;
    }
    let result = |status: &FederatedWorkloadStatus| {
        let lapse = plan.lapse(status).map(Err);
        lapse.or_else(|| plan.result(status).map(Ok))
    };
    workload
        .await_result(DATA_REQUEST_ANNOTATION, within, result)
        .await
}

/// The decision as an edit of `spec.data`, for a federation below level 4. The planner then chooses
/// the copy itself.
fn as_fields(workload: &Workload, plan: &Plan) -> Result<Value, Failure> {
    let is_planners_choice =
        super::plan::accept_loss(&workload.status).is_ok_and(|own| own == *plan);
    match &plan.decision {
        DataDecision::Promote { epoch, .. } if is_planners_choice => Ok(json!({"acceptLoss": epoch})),
        DataDecision::Resync { epoch, member } => {
            // Earlier entries are used up.
            let earlier = workload.spec.data.iter().flat_map(|data| data.resync.keys());
            let mut entries: Map<_, _> = earlier.map(|name| (name.clone(), Value::Null)).collect();
            entries.insert(member.to_string(), json!(epoch));
            Ok(json!({"resync": entries}))
        }
        _ => Err(workload.refusal(
            "this command needs level 4, which the federation gets an hour after all voters are upgraded",
        )),
    }
}

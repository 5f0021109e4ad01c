//! `status.lastDrill`. Pure.

use hanse_core::rollout::{Drill, Verdict};
use hanse_crds::{DrillResult, DrillStatus};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

pub(super) fn status(drill: &Drill) -> DrillStatus {
    let mut status = DrillStatus::default();
    status.member = drill.member.to_string();
    status.return_time = Timestamp::from_second(drill.until).ok().map(Time);
    if drill.verdict == Some(Verdict::Passed) {
        status.result = DrillResult::Passed;
    } else if let Some(Verdict::Failed(cause)) = &drill.verdict {
        status.result = DrillResult::Failed;
        status.message.clone_from(cause);
    }
    status
}

//! `status.lastDrill` and `status.lastRehearsal`. Pure.

use hanse_core::{
    id::WorkloadKey,
    rollout::{Drill, Rehearsal, Verdict},
    slice::OwnedWorkload,
};
use hanse_crds::{
    DrillResult, DrillStatus, RehearsalStatus,
    condition::{DRILL_FAILED, PROTECTED, REHEARSAL_FAILED},
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::conditions::Finding;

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

fn last_rehearsal(owned: &OwnedWorkload) -> Option<&Rehearsal> {
    owned.records.as_ref()?.rehearsal.as_ref()
}

pub(super) fn rehearsal(owned: &OwnedWorkload) -> Option<RehearsalStatus> {
    let rehearsal = last_rehearsal(owned)?;
    let mut status = RehearsalStatus::default();
    status.member = rehearsal.member.to_string();
    status.time = Timestamp::from_second(rehearsal.time).ok().map(Time);
    status.duration_seconds = rehearsal.seconds.try_into().unwrap_or(i32::MAX);
    status.result = if rehearsal.failure.is_some() {
        DrillResult::Failed
    } else {
        DrillResult::Passed
    };
    status.message = rehearsal.failure.clone().unwrap_or_default();
    Some(status)
}

/// A current copy protects nothing if the application does not work on it.
pub(super) fn protection(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<Finding> {
    Finding::worse(failed_rehearsal(key, owned), failed_drill(key, owned))
}

fn failed_drill(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<Finding> {
    let (cause, name) = (
        owned.records.as_ref()?.failed_drill.as_ref()?,
        key.argument(),
    );
    let message = format!(
        "the last drill has failed: {cause}; mend that, and run `kubectl hanse drill {name}`, with or without --rehearse"
    );
    Some(Finding::new(PROTECTED, false, DRILL_FAILED, message))
}

fn failed_rehearsal(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<Finding> {
    let rehearsal = last_rehearsal(owned)?;
    let (member, cause, name) = (
        &rehearsal.member,
        rehearsal.failure.as_ref()?,
        key.argument(),
    );
    let message = format!(
        "the last rehearsal in {member} has failed: {cause}; mend that, and run `kubectl hanse drill {name} --rehearse`"
    );
    Some(Finding::new(PROTECTED, false, REHEARSAL_FAILED, message))
}

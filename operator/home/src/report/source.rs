//! The condition `Protected` of an application of which the other members lack a part. Pure.

use hanse_core::{slice::OwnedWorkload, source::Uncaptured};
use hanse_crds::condition::{
    LEFT_BEHIND, PROTECTED, SOURCE_NOT_CAPTURED, SOURCE_UPGRADING, UNPREPARED,
};

use super::conditions::Finding;
use crate::observe::Problem;

/// `problem` is the reason why the ledger lacks the last capture.
pub(super) fn protection(owned: &OwnedWorkload, problem: Option<&Problem>) -> Option<Finding> {
    let member = &owned.spec.source.as_ref()?.member;
    let older = |reason, cause: &str| {
        let message = format!("the other members may have an older version than {member}: {cause}");
        Finding::new(PROTECTED, false, reason, message)
    };
    if let Some(problem) = problem {
        return Some(older(SOURCE_NOT_CAPTURED, &problem.message));
    }
    let report = owned
        .hosts
        .get(member)
        .and_then(|host| host.report.as_ref());
    let Some(uncaptured) = report.and_then(|report| report.uncaptured.as_deref()) else {
        return unprepared(owned);
    };
    match uncaptured {
        Uncaptured::Upgrading(cause) => Some(older(SOURCE_UPGRADING, cause)),
        Uncaptured::Stopped(cause) => Some(older(SOURCE_NOT_CAPTURED, cause)),
        Uncaptured::LeftBehind(objects) => {
            let message = format!(
                "these objects stay in {member} alone: {objects}; add their kinds to the chart value `rbac.extraKinds`, or take them out of \
                 the release or the selection, and put them into a workload of their own"
            );
            Some(Finding::new(PROTECTED, false, LEFT_BEHIND, message))
        }
        _ => None,
    }
}

/// The source's pods lack their fences, or another member lacks a prerequisite of the application.
fn unprepared(owned: &OwnedWorkload) -> Option<Finding> {
    let mut hosts = owned.hosts.iter().filter(|(_, host)| host.lease_held);
    let (member, cause) =
        hosts.find_map(|(name, host)| Some((name, host.report.as_ref()?.unprepared.as_ref()?)))?;
    Some(Finding::new(
        PROTECTED,
        false,
        UNPREPARED,
        format!("{member}: {cause}"),
    ))
}

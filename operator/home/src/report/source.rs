//! The condition `Protected` of an application of which the other members lack a part. Pure.

use hanse_core::{slice::OwnedWorkload, source::Uncaptured};
use hanse_crds::condition::{LEFT_BEHIND, PROTECTED, SOURCE_NOT_CAPTURED, SOURCE_UPGRADING};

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
    match owned
        .hosts
        .get(member)?
        .report
        .as_ref()?
        .uncaptured
        .as_deref()?
    {
        Uncaptured::Upgrading(cause) => Some(older(SOURCE_UPGRADING, cause)),
        Uncaptured::Stopped(cause) => Some(older(SOURCE_NOT_CAPTURED, cause)),
        Uncaptured::LeftBehind(objects) => {
            let message = format!(
                "these objects stay in {member} alone: {objects}; take them out of the release or the selection, and put them into a workload of their own"
            );
            Some(Finding::new(PROTECTED, false, LEFT_BEHIND, message))
        }
        _ => None,
    }
}

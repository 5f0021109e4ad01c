//! The condition `Protected` of an application of which the other members lack a part. Pure.

use hanse_core::{
    cause::Cause,
    id::WorkloadKey,
    slice::{OwnedWorkload, Slice},
    source::Uncaptured,
};
use hanse_crds::condition::{
    DATA_LOST, LEFT_BEHIND, PROTECTED, RESTORING, SOURCE_NOT_CAPTURED, SOURCE_UPGRADING,
    TAKING_OVER, UNPREPARED, UPGRADE_INTERRUPTED,
};
use k8s_openapi::jiff::Timestamp;

use super::conditions::Finding;
use crate::observe::Problem;

/// The findings that a team has to see first after a failover, also while the workload has no
/// follower.
pub(super) fn transition(
    slice: &Slice,
    key: &WorkloadKey,
    owned: &OwnedWorkload,
) -> Option<Finding> {
    let source = &owned.spec.source.as_ref()?.member;
    let report = owned
        .hosts
        .get(source)
        .and_then(|host| host.report.as_ref());
    let step = report.and_then(|report| report.unprepared.as_deref());
    let step = step.map_or_default(|step| format!(": {step}"));
    if owned.is_being_taken_over() {
        let message = format!("{source} becomes the source{step}");
        return Some(Finding::new(PROTECTED, false, TAKING_OVER, message));
    }
    if let Some(report) =
        report.filter(|it| it.has_cause(Cause::LostData) && !owned.runs_outside_source())
    {
        let message = format!("{source}: {}", report.message);
        return Some(Finding::new(PROTECTED, false, DATA_LOST, message));
    }
    if owned.restore().is_some() {
        let message = format!("{source} makes its missing objects again{step}");
        return Some(Finding::new(PROTECTED, false, RESTORING, message));
    }
    interrupted_upgrade(slice, key, owned)
}

/// The primary has moved while Helm upgraded the source.
fn interrupted_upgrade(slice: &Slice, key: &WorkloadKey, owned: &OwnedWorkload) -> Option<Finding> {
    let (upgrade, primary) = (owned.upgrade()?, &owned.lineage.as_ref()?.source);
    let (member, revision) = (&upgrade.member, upgrade.revision);
    let (name, namespace) = (&key.name, &key.namespace);
    let since = Timestamp::from_second(upgrade.since).ok()?;
    // The promotion of any other copy would give up the primary's writes.
    let is_current = owned.protection().is_ok_and(|all| all.contains(&member));
    let back = if is_current {
        format!("after `kubectl hanse promote {namespace}/{name} {member}`")
    } else {
        format!("in {member} once it has a current copy and is promoted")
    };
    // Only a cluster of the workload's owner can become its source.
    let host = slice.members.get(primary);
    let take_over = if host.is_some_and(|host| host.owner == key.owner) {
        format!(
            ", or after `kubectl hanse federate {name} -n {namespace} --take-over` in {primary}"
        )
    } else {
        String::new()
    };
    let message = format!(
        "Helm began revision {revision} in {member} at {since}, and {primary} runs the version before it on data that a hook may have \
         migrated: upgrade again {back}{take_over}, or choose an earlier copy with `kubectl hanse copies {namespace}/{name}`"
    );
    (primary != member).then(|| Finding::new(PROTECTED, false, UPGRADE_INTERRUPTED, message))
}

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
                "these objects stay in {member} alone: {objects}; add their kinds to the chart value `rbac.extraKinds`, or name them in \
                 `source.exclude`, and put them into a workload of their own if other members need them"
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

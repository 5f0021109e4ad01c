//! `status.failover`, and the condition `Protected` of a workload that would not fail over as its
//! owner expects. Pure.

use hanse_core::{
    data::lost_writes,
    id::{MemberName, WorkloadKey},
    slice::{OwnedWorkload, Slice},
};
use hanse_crds::{
    ConditionStatus, FailoverStatus, NEVER,
    condition::{OPERATORS_AWAY, PROTECTED, READY, TERMS_PENDING, WRITES_SET_ASIDE},
};

use super::{conditions::Finding, number::count};

pub(super) fn status(slice: &Slice, owned: &OwnedWorkload) -> Option<FailoverStatus> {
    let tenure = owned.tenure.as_ref()?;
    let lease = slice.members.get(&tenure.host)?.lease;
    let mut status = FailoverStatus::default();
    status.host = tenure.host.to_string();
    status.pinned = tenure.is_pinned;
    status.after = tenure
        .binding
        .patience
        .limit()
        .map_or_else(|| NEVER.to_owned(), |limit| format!("{}s", limit.as_secs()));
    status.pending = tenure.is_pending;
    status.lost_epoch = (!lease.is_held()).then(|| count(lease.epoch().0));
    Some(status)
}

/// The lost host whose fences run on the promises of its followers.
pub(super) fn promised_host(owned: &OwnedWorkload) -> Option<&MemberName> {
    let tenure = owned.tenure.as_ref().filter(|tenure| tenure.is_deferred)?;
    let host = owned.hosts.get(&tenure.host)?;
    (host.is_placed() && !host.lease_held).then_some(&tenure.host)
}

/// The condition `Ready` of a workload that runs without its operators. Its pods are alive, and
/// nobody reports whether they are ready.
pub(super) fn without_operators(owned: &OwnedWorkload) -> Option<Finding> {
    let host = promised_host(owned)?;
    let followers = owned
        .hosts
        .values()
        .filter(|it| it.standby && it.lease_held);
    let newest = followers.filter_map(|it| it.copy()?.as_of_ms).max();
    let cost = if owned.spec.data.as_ref()?.has_quorum() && owned.protection().is_ok() {
        "no acknowledged commit is lost".to_owned()
    } else {
        lost_writes(newest.map(|ms| ms - ms % 1_000))
    };
    let message = format!(
        "the application runs in {host} without its operators, and fails over if one of its pods dies: repair the operators; if {host} \
         fails now, {cost}"
    );
    let mut finding = Finding::new(READY, false, OPERATORS_AWAY, message);
    finding.holds = ConditionStatus::Unknown;
    Some(finding)
}

/// For a workload with files that only a person may give up.
pub(super) fn set_aside(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<Finding> {
    let (member, host) = owned
        .hosts
        .iter()
        .find(|(member, _)| owned.awaits_owner(member))?;
    let (name, cause) = (
        key.argument(),
        host.copy()?.problem.as_deref().unwrap_or_default(),
    );
    let message = format!(
        "{member} has writes that the primary lacks: run on them with `kubectl hanse promote {name} {member}`, or give them up with \
         `kubectl hanse resync {name} {member}`; {cause}"
    );
    Some(Finding::new(PROTECTED, false, WRITES_SET_ASIDE, message))
}

/// For a workload with current copies, whose host may still count on earlier terms.
pub(super) fn unconfirmed(owned: &OwnedWorkload) -> Option<Finding> {
    let (tenure, current) = (owned.tenure.as_ref()?, owned.protection().ok()?);
    let is_slower = tenure.binding.patience > tenure.offered.patience;
    (is_slower || !current.iter().any(|member| tenure.binding.admit(member))).then(|| {
        let message = format!(
            "{} has not confirmed its new follower or its shorter patience, so a failover would wait; if that lasts, check that each of its pods \
             reaches the operators",
            tenure.host
        );
        Finding::new(PROTECTED, false, TERMS_PENDING, message)
    })
}

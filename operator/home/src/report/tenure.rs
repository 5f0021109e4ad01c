//! `status.failover`, and the condition `Protected` of a workload that would not fail over as its
//! owner expects. Pure.

use hanse_core::{
    id::WorkloadKey,
    slice::{OwnedWorkload, Slice},
};
use hanse_crds::{
    FailoverStatus, NEVER,
    condition::{PROTECTED, TERMS_PENDING, WRITES_SET_ASIDE},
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

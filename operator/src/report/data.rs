//! `status.data` and the condition `Protected`. Pure.

use hanse_core::{
    id::MemberName,
    slice::{HostStanding, OwnedWorkload, Slice, Unprotected},
};
use hanse_crds::{CopyState, CopyStatus, DataStatus, Exclusion, condition::PROTECTED};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::{conditions::Finding, number::count};

/// The bound of the CRD.
const MAX_COPIES: usize = 32;

/// The excluded members in one message; more are in `status.excluded`.
const NAMED_EXCLUSIONS: usize = 3;

/// `None` without `spec.data`, and before the first placement.
pub(super) fn status(slice: &Slice, owned: &OwnedWorkload, now: &Time) -> Option<DataStatus> {
    let lineage = owned.lineage.as_ref()?;
    let lease = slice.members.get(&lineage.source)?.lease;
    let copies = owned
        .hosts
        .iter()
        .filter(|(name, host)| host.standby && **name != lineage.source)
        .map(|(name, host)| copy(name, host, owned.has_diverged(name), now));
    Some(DataStatus {
        primary: lineage.source.to_string(),
        epoch: count(lineage.epoch_under(lease.epoch()).0),
        consistency: owned.spec.driver()?.consistency.to_owned(),
        copies: copies.take(MAX_COPIES).collect(),
    })
}

fn copy(name: &MemberName, host: &HostStanding, is_diverged: bool, now: &Time) -> CopyStatus {
    let report = host.copy().cloned().unwrap_or_default();
    let as_of = report
        .as_of_ms
        .and_then(|ms| Timestamp::from_second(count(ms / 1_000)).ok());
    let state = match as_of {
        _ if is_diverged => CopyState::Diverged,
        _ if !host.lease_held => CopyState::Lost,
        None => CopyState::Pending,
        Some(_) if report.is_current => CopyState::Current,
        Some(_) => CopyState::Behind,
    };
    let message = if is_diverged {
        format!(
            "it may have writes that the primary lacks; `kubectl hanse resync WORKLOAD {name}` deletes them, and `kubectl hanse promote WORKLOAD {name}` starts them"
        )
    } else {
        report.problem.unwrap_or_default()
    };
    CopyStatus {
        member: name.to_string(),
        state,
        epoch: count(host.epoch.0),
        lag_seconds: as_of.map(|it| (now.0.as_second() - it.as_second()).max(0)),
        as_of: as_of.map(Time),
        message,
    }
}

/// Whether a failover would keep the data; `None` for a workload without data.
pub(super) fn protection(owned: &OwnedWorkload, excluded: &[Exclusion]) -> Option<Finding> {
    let Some(rules) = &owned.spec.data else {
        let message = "its claims have no copy, so it starts with empty volumes in another member: set `spec.data`, or let the application replicate";
        let has_claims = owned.spec.has_claims();
        return has_claims.then(|| Finding::new(PROTECTED, false, "NoCopy", message));
    };
    let most = rules.max_loss().as_secs();
    let (reason, message) = match owned.protection() {
        Ok(members) => {
            let members: Vec<_> = members.iter().map(|it| it.as_str()).collect();
            let message = format!(
                "a copy is at most {most} s behind in {}",
                members.join(", ")
            );
            return Some(Finding::new(PROTECTED, true, "CopyCurrent", message));
        }
        Err(Unprotected::NoFollower) => ("NoFollower", why_no_follower(owned, excluded)),
        Err(Unprotected::Failing(member, cause)) => ("CopyFailing", format!("{member}: {cause}")),
        Err(Unprotected::FirstCopy(member)) => {
            let report = owned.hosts.get(&member).and_then(|it| it.report.as_ref());
            let remark = report.map_or("", |it| &it.message);
            let message = format!("the first copy to {member} is not complete; {remark}");
            ("FirstCopy", message.trim_end_matches("; ").to_owned())
        }
        Err(Unprotected::Behind(member)) => (
            "CopyBehind",
            format!(
                "the copy in {member} is more than {most} s behind: see `status.data`, or raise `data.maxLoss`"
            ),
        ),
    };
    Some(Finding::new(PROTECTED, false, reason, message))
}

fn why_no_follower(owned: &OwnedWorkload, excluded: &[Exclusion]) -> String {
    if let Some(member) = owned.hosts.keys().find(|name| owned.has_diverged(name)) {
        return format!(
            "no member follows: `kubectl hanse resync WORKLOAD {member}` makes that diverged member a follower"
        );
    }
    let needs = "no member follows: the primary must be ready, and it and another possible host need a gateway with an address and a grant";
    let causes = excluded.iter().take(NAMED_EXCLUSIONS);
    let causes = causes.flat_map(|it| ["; ", &it.member, ": ", &it.message]);
    [needs].into_iter().chain(causes).collect()
}

//! `status.data` and the condition `Protected`. Pure.

use hanse_core::{
    data::CopyReport,
    id::{MemberName, WorkloadKey},
    slice::{HostStanding, OwnedWorkload, Slice, Unprotected},
    workload::{Consistency, DataDriver, DataRules},
};
use hanse_crds::{
    CopyState, CopyStatus, DataStatus, Exclusion, OlderCopy,
    condition::{PROTECTED, READY},
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::{conditions::Finding, number::count};

/// The bound of the CRD.
const MAX_COPIES: usize = 32;

/// The excluded members in one message; more are in `status.excluded`.
const NAMED_EXCLUSIONS: usize = 3;

const COMMITS_WAIT: &str = "commits wait, because no follower of the synchronous set is connected: see `status.data.copies`, or set \
    `data.commit: Local` to go on without a follower";

/// `None` without `spec.data`, and before the first placement.
pub(super) fn status(slice: &Slice, owned: &OwnedWorkload, now: &Time) -> Option<DataStatus> {
    let lineage = owned.lineage.as_ref()?;
    let lease = slice.members.get(&lineage.source)?.lease;
    let copies = owned
        .hosts
        .iter()
        .filter(|(name, host)| host.standby && **name != lineage.source)
        .map(|(name, host)| copy(owned, name, host, now));
    Some(DataStatus {
        primary: lineage.source.to_string(),
        epoch: count(lineage.epoch_under(lease.epoch()).0),
        consistency: match owned.spec.data.as_ref()?.consistency {
            Consistency::Live => owned.spec.driver()?.consistency.to_owned(),
            method => format!("{method:?}"),
        },
        copies: copies.take(MAX_COPIES).collect(),
        older: owned.source_copy().map(older_copies).unwrap_or_default(),
    })
}

fn older_copies(report: &CopyReport) -> Vec<OlderCopy> {
    let copies = report.older.iter().filter_map(|older| {
        let as_of = Time(Timestamp::from_second(count(older.as_of)).ok()?);
        Some(OlderCopy::new(
            as_of,
            count(older.files),
            format!("{:?}", older.reason),
        ))
    });
    copies.collect()
}

fn copy(owned: &OwnedWorkload, name: &MemberName, host: &HostStanding, now: &Time) -> CopyStatus {
    let is_diverged = owned.has_diverged(name);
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
    let message = if owned.rejoins(name) {
        let waits = report.problem.as_deref();
        let waits = waits.filter(|_| {
            owned
                .spec
                .driver()
                .is_some_and(|driver| driver.custom_kind.is_some())
        });
        format!(
            "it cannot continue, and follows again by itself once its member is up and the primary is ready{}",
            waits.map(|cause| format!("; {cause}")).unwrap_or_default()
        )
    } else if is_diverged {
        format!(
            "it may have writes that the primary lacks; `kubectl hanse resync WORKLOAD {name}` deletes them, and `kubectl hanse promote WORKLOAD {name}` starts them"
        )
    } else {
        report.problem.clone().unwrap_or_default()
    };
    CopyStatus {
        member: name.to_string(),
        state,
        epoch: count(host.epoch.0),
        lag_seconds: as_of.map(|it| (now.0.as_second() - it.as_second()).max(0)),
        as_of: as_of.map(Time),
        message,
        older: older_copies(&report),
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
        Ok(members) => return Some(with_current_copies(owned, rules, &members)),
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

fn with_current_copies(
    owned: &OwnedWorkload,
    rules: &DataRules,
    members: &[&MemberName],
) -> Finding {
    if commits_wait(owned) {
        return Finding::new(PROTECTED, false, "CommitsWait", COMMITS_WAIT);
    }
    if let Some(member) = owned.sole_witness() {
        let message = format!(
            "the synchronous set has changed: until a follower has caught up, a failover needs {member}"
        );
        return Finding::new(PROTECTED, false, "QuorumPending", message);
    }
    if let Some((member, cause)) = owned.silent_witness() {
        let message = format!("a failover needs the database in {member}: {cause}");
        return Finding::new(PROTECTED, false, "CopyFailing", message);
    }
    let members: Vec<_> = members.iter().map(|name| name.as_str()).collect();
    let (members, most) = (members.join(", "), rules.max_loss().as_secs());
    let message = if rules.has_quorum() {
        format!(
            "each acknowledged commit is in a follower; commits wait while no follower is connected, and these are current: {members}"
        )
    } else if rules.driver == DataDriver::Volumes && rules.consistency == Consistency::Live {
        format!(
            "a copy is at most {most} s behind in {members}; it is Live, so the copy of a database may not open: set `data.consistency: Paused`"
        )
    } else {
        format!("a copy is at most {most} s behind in {members}")
    };
    Finding::new(PROTECTED, true, "CopyCurrent", message)
}

fn commits_wait(owned: &OwnedWorkload) -> bool {
    owned.source_copy().is_some_and(|copy| copy.commits_wait)
}

/// The condition `Ready` of a workload whose pods are ready and cannot write.
pub(super) fn unwritable(
    slice: &Slice,
    key: &WorkloadKey,
    owned: &OwnedWorkload,
) -> Option<Finding> {
    if commits_wait(owned) {
        return Some(Finding::new(READY, false, "CommitsWait", COMMITS_WAIT));
    }
    let names = owned.spec.local_names();
    if names.is_empty() {
        return None;
    }
    let mut databases = slice.workloads.iter().filter(|(other, database)| {
        other.namespace == key.namespace && *other != key && database.lineage.is_some()
    });
    let misuse = databases.find_map(|(other, database)| {
        let mut names = names.iter();
        names.find_map(|name| owned.spec.misuse_of(name, other, &database.spec))
    });
    Some(Finding::new(READY, false, "LocalDatabaseName", misuse?))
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

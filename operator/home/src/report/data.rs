//! `status.data` and the condition `Protected`. Pure.

use hanse_core::{
    cause::Cause,
    data::CopyReport,
    id::{MemberName, WorkloadKey},
    level::Level,
    reason::Reason,
    slice::{HostStanding, OwnedWorkload, PlacementPhase, Slice, Unprotected},
    source::Uncaptured,
    workload::{Consistency, DataRules},
};
use hanse_crds::{
    CopyState, CopyStatus, DataStatus, Exclusion, OlderCopy,
    condition::{PROTECTED, READY, SLOW_COPIES},
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::{conditions::Finding, number::count, remedies};

/// The bound of the CRD.
const MAX_COPIES: usize = 32;

/// The excluded members in one message; more are in `status.excluded`.
const NAMED_EXCLUSIONS: usize = 3;

const COMMITS_WAIT: &str = "commits wait, because no follower of the synchronous set is connected: see `status.data.copies`, or set \
    `data.commit: Local` to go on without a follower";

const WHY_SLOW: &str = "the application changes so much data that more copies would take over a tenth of its time: set `data.maxLoss` \
    to trade throughput for a shorter RPO, or a fixed `data.interval` to accept this RPO";

/// `None` without `spec.data`, and before the first placement.
pub(super) fn status(
    slice: &Slice,
    key: &WorkloadKey,
    owned: &OwnedWorkload,
    now: &Time,
) -> Option<DataStatus> {
    let lineage = owned.lineage.as_ref()?;
    let lease = slice.members.get(&lineage.source)?.lease;
    let copies = owned
        .hosts
        .iter()
        .filter(|(name, host)| host.standby && **name != lineage.source)
        .map(|(name, host)| copy(key, owned, name, host, now));
    Some(DataStatus {
        primary: lineage.source.to_string(),
        epoch: count(lineage.epoch_under(lease.epoch()).0),
        consistency: match owned.spec.data.as_ref()?.consistency {
            Consistency::Live if !owned.spec.copies_volumes() => {
                owned.spec.driver()?.consistency.to_owned()
            }
            method => format!("{method:?}"),
        },
        awaits_accept_loss: owned.diagnosis.cause.map(|it| it == Cause::LossNotAccepted),
        copies: copies.take(MAX_COPIES).collect(),
        older: owned
            .source_copy()
            .filter(|_| slice.federation.level >= Level::OWN_REWINDS)
            .map_or_default(older_copies),
    })
}

fn older_copies(report: &CopyReport) -> Vec<OlderCopy> {
    let copies = report.listed_copies().filter_map(|older| {
        let as_of = Time(Timestamp::from_second(count(older.as_of)).ok()?);
        Some(OlderCopy::new(
            as_of,
            count(older.files),
            format!("{:?}", older.reason),
        ))
    });
    copies.collect()
}

fn copy(
    key: &WorkloadKey,
    owned: &OwnedWorkload,
    name: &MemberName,
    host: &HostStanding,
    now: &Time,
) -> CopyStatus {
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
    let message = if is_diverged || owned.rejoins(name) {
        let waits = report.problem.as_deref();
        let waits = waits.filter(|_| {
            owned
                .spec
                .driver()
                .is_some_and(|driver| driver.custom_kind.is_some())
        });
        format!(
            "{}{}",
            remedies::for_divergence(key, owned, name),
            waits.map_or_default(|cause| format!("; {cause}"))
        )
    } else if state == CopyState::Behind && report.problem.is_none() {
        let has_log = owned.spec.database().is_some();
        let primary = owned.source_copy().filter(|_| has_log);
        why_behind(&report, primary, owned.spec.copies_volumes()).to_owned()
    } else {
        report.problem.clone().unwrap_or_default()
    };
    CopyStatus {
        member: name.to_string(),
        state,
        epoch: count(host.epoch.0),
        lag_seconds: as_of.map(|it| (now.0.as_second() - it.as_second()).max(0)),
        as_of: as_of.map(Time),
        bytes_per_day: (report.bytes_per_day > 0).then(|| count(report.bytes_per_day)),
        busy: report.is_busy && !is_diverged,
        message,
        older: older_copies(&report),
    }
}

/// The cause of a lag beyond `maxLoss`, with its remedy, for a follower that reports no error.
/// `database` is the report of a primary with a log.
fn why_behind(copy: &CopyReport, database: Option<&CopyReport>, has_movers: bool) -> &'static str {
    if database.is_some_and(|primary| (1..primary.log_start).contains(&copy.position)) {
        "the primary has removed the log that this database needs: run `kubectl hanse resync`"
    } else if database.is_some_and(|primary| (1..primary.timeline).contains(&copy.timeline)) {
        "its database has not followed the primary's last promotion: check the gateways and the database's log"
    } else if !has_movers {
        "its database does not stream from the primary, or streams too slowly: check the gateways and the database's log"
    } else if !copy.reaches_primary {
        "its mover gets no answer from the primary's mover: check the gateways and the movers' pods"
    } else if database.is_some() {
        "its database does not stream, or a copy of its volumes takes too long: check the database's log, or raise `data.maxLoss`"
    } else {
        "a copy of its volumes takes too long: raise `data.maxLoss`"
    }
}

/// Whether a failover would keep the data; `None` for a workload without data.
pub(super) fn protection(
    key: &WorkloadKey,
    owned: &OwnedWorkload,
    excluded: &[Exclusion],
) -> Option<Finding> {
    let Some(rules) = &owned.spec.data else {
        return has_volumes(owned).then(|| {
            let remedy = remedies::for_no_copy(key, &owned.spec);
            let message = format!("its claims have no copy, so it starts with empty volumes in another member: {remedy}");
            Finding::new(PROTECTED, false, "NoCopy", message)
        });
    };
    let most = rules.max_loss().as_secs();
    let (reason, message) = match owned.protection() {
        Ok(members) => return Some(with_current_copies(key, owned, rules, &members)),
        Err(Unprotected::NoFollower) => ("NoFollower", why_no_follower(key, owned, excluded)),
        Err(Unprotected::Failing(member, cause)) => {
            let remedy =
                remedy_for_failure(key, owned, &member).map(|remedy| format!("; {remedy}"));
            (
                "CopyFailing",
                format!("{member}: {cause}{}", remedy.unwrap_or_default()),
            )
        }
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

fn has_volumes(owned: &OwnedWorkload) -> bool {
    owned.spec.has_claims() || owned.spec.uncopied_database().is_some()
}

fn remedy_for_failure(
    key: &WorkloadKey,
    owned: &OwnedWorkload,
    member: &MemberName,
) -> Option<String> {
    if owned.lineage.as_ref()?.source == *member {
        // An upgrade may take claims away on purpose, and the movers follow only after its capture.
        let report = owned
            .hosts
            .get(member)
            .and_then(|host| host.report.as_ref());
        if let Some(Uncaptured::Upgrading(_)) = report.and_then(|it| it.uncaptured.as_deref()) {
            return None;
        }
        return Some(format!(
            "if it has lost its data, {}",
            remedies::promote_a_follower(key, owned)?
        ));
    }
    let (rules, copy) = (
        owned.spec.data.as_ref()?,
        owned
            .hosts
            .get(member)
            .filter(|host| host.lease_held)?
            .copy()?,
    );
    (copy.is_busy && copy.problem.is_some())
        .then(|| remedies::for_consistency(key, &owned.spec, rules).to_owned())
}

/// The reason and the message of `Stalled` for a successor that has never become ready. A job may
/// wait in a queue for any time.
pub(super) fn failed_start(
    slice: &Slice,
    key: &WorkloadKey,
    owned: &OwnedWorkload,
) -> Option<(&'static str, String)> {
    let primary = &owned.lineage.as_ref()?.source;
    let host = owned
        .hosts
        .get(primary)
        .filter(|host| host.is_placed() && host.lease_held)?;
    let reason = host
        .reason
        .as_ref()
        .filter(|reason| !matches!(reason, Reason::FirstPlacement | Reason::WorkloadChanged))?;
    if !host.copy()?.never_started || owned.has_sound_primary() || owned.spec.is_job() {
        return None;
    }
    let (remedy, cause) = (
        remedies::for_failed_start(key, owned, reason, slice.federation.level),
        &host.report.as_ref()?.message,
    );
    Some((
        "SuccessorNotReady",
        format!("it does not become ready in {primary}: {remedy}; {cause}"),
    ))
}

fn with_current_copies(
    key: &WorkloadKey,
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
    if let Some(database) = owned.spec.uncopied_database() {
        let message = format!(
            "the data of {database} has no copy: move it into a workload of its own, with the driver 'CloudNativePG'"
        );
        return Finding::new(PROTECTED, false, "NoCopy", message);
    }
    let pace = automatic_pace(owned, rules, members);
    let members: Vec<_> = members.iter().map(|name| name.as_str()).collect();
    let (members, most) = (members.join(", "), rules.max_loss().as_secs());
    let lag = match &pace {
        Some((pace, false)) => format!("a copy is current in {members}: {pace}"),
        Some((pace, true)) => format!("a copy is current in {members}: {pace}; {WHY_SLOW}"),
        None => format!("a copy is at most {most} s behind in {members}"),
    };
    let message = if rules.has_quorum() {
        format!(
            "each acknowledged commit is in a follower; commits wait while no follower is connected, and these are current: {members}"
        )
    } else if rules.copies_volumes() && rules.consistency == Consistency::Live {
        format!(
            "{lag}; it is Live, so the copy of a database may not open: {}",
            remedies::for_consistency(key, &owned.spec, rules)
        )
    } else if let Some(claim) = owned
        .spec
        .unpaused_claims()
        .first()
        .filter(|_| owned.spec.pauses_for_copies())
    {
        format!(
            "{lag}; pods on several nodes share claim '{claim}', so its files are copied Live, \
             just after the other claims"
        )
    } else {
        lag
    };
    let is_slow = pace.is_some_and(|(_, is_slow)| is_slow);
    Finding::new(
        PROTECTED,
        true,
        if is_slow { SLOW_COPIES } else { "CopyCurrent" },
        message,
    )
}

/// The remark of a follower about its automatic interval, and whether that interval is long.
fn automatic_pace<'a>(
    owned: &'a OwnedWorkload,
    rules: &DataRules,
    members: &[&MemberName],
) -> Option<(&'a str, bool)> {
    let reports = members
        .iter()
        .filter_map(|name| owned.hosts.get(*name)?.report.as_ref());
    let ready = reports
        .filter(|report| rules.has_automatic_interval() && report.phase == PlacementPhase::Ready);
    let remarks = ready.filter_map(|report| {
        let remark = report
            .message
            .split("; ")
            .next()
            .filter(|remark| !remark.is_empty())?;
        Some((remark, report.causes.contains(&Cause::SlowCopies)))
    });
    remarks.min_by_key(|(_, is_slow)| *is_slow)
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

fn why_no_follower(key: &WorkloadKey, owned: &OwnedWorkload, excluded: &[Exclusion]) -> String {
    if let Some(member) = owned.hosts.keys().find(|name| owned.has_diverged(name)) {
        return format!(
            "no member follows, and {member} has diverged: {}",
            remedies::for_divergence(key, owned, member)
        );
    }
    let needs = "no member follows: the primary must be ready, and it and another possible host need a gateway with an address and a grant";
    let causes = excluded.iter().take(NAMED_EXCLUSIONS);
    let causes = causes.flat_map(|it| ["; ", &it.member, ": ", &it.message]);
    [needs].into_iter().chain(causes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_that_is_behind_without_an_error_gets_a_cause() {
        let primary = CopyReport {
            log_start: 100,
            timeline: 2,
            ..CopyReport::default()
        };
        let cause = |position, timeline, database, reaches_primary| {
            let copy = CopyReport {
                position,
                timeline,
                reaches_primary,
                ..CopyReport::default()
            };
            let message = why_behind(&copy, database, database.is_none());
            message.split_once(':').unwrap().0
        };
        assert_eq!(
            [
                cause(99, 2, Some(&primary), false),
                cause(100, 1, Some(&primary), false),
                cause(100, 2, Some(&primary), false),
                cause(0, 0, None, false),
                cause(0, 0, None, true),
            ],
            [
                "the primary has removed the log that this database needs",
                "its database has not followed the primary's last promotion",
                "its database does not stream from the primary, or streams too slowly",
                "its mover gets no answer from the primary's mover",
                "a copy of its volumes takes too long",
            ]
        );
    }
}

//! The settings and commands that the messages about data advise. Pure. A setting is advised only
//! if the workload may have it.

use hanse_core::{
    data::{CopyReport, KeptFor},
    id::{MemberName, WorkloadKey},
    level::Level,
    reason::Reason,
    slice::OwnedWorkload,
    workload::{Consistency, DataDriver, DataRules, Mode, WorkloadSpec},
};
use k8s_openapi::jiff::Timestamp;

use super::number::count;

/// Whether the workload would be a valid `Single` with these rules.
fn accepts(key: &WorkloadKey, spec: &WorkloadSpec, rules: DataRules) -> bool {
    let mut changed = spec.clone();
    changed.placement.mode = Mode::Single;
    rules.complete(&mut changed.failover);
    changed.data = Some(rules.into());
    changed.complete_interval();
    changed.check_draft(&key.namespace).is_ok()
}

/// For a workload without `spec.data`.
pub(super) fn for_no_copy(key: &WorkloadKey, spec: &WorkloadSpec) -> String {
    let mut drivers = [DataDriver::CloudNativePG, DataDriver::Volumes].into_iter();
    match drivers.find(|&driver| {
        accepts(
            key,
            spec,
            DataRules {
                driver,
                ..DataRules::default()
            },
        )
    }) {
        Some(driver) => format!("set `placement.mode: Single` and `data.driver: {driver:?}`"),
        None => "give each part with data a workload of its own, with one writer and a data driver"
            .to_owned(),
    }
}

/// For a workload whose present method makes no copy of one moment.
pub(super) fn for_consistency(
    key: &WorkloadKey,
    spec: &WorkloadSpec,
    rules: &DataRules,
) -> &'static str {
    let may_use = |consistency| {
        consistency != rules.consistency
            && accepts(
                key,
                spec,
                DataRules {
                    consistency,
                    ..rules.clone()
                },
            )
    };
    if may_use(Consistency::Paused) && spec.source.is_some() {
        "run `kubectl hanse federate` again with `--restart`"
    } else if may_use(Consistency::Paused) {
        "set `data.consistency: Paused`"
    } else if may_use(Consistency::Snapshot) && spec.has_fences() {
        "on storage with snapshots, set `data.consistency: Snapshot` and `failover.fencing: Sidecar`"
    } else if may_use(Consistency::Snapshot) {
        "on storage with snapshots, set `data.consistency: Snapshot`"
    } else {
        "give the database a workload of its own"
    }
}

/// For a diverged copy. It may be the only good copy until the primary works.
pub(super) fn for_divergence(
    key: &WorkloadKey,
    owned: &OwnedWorkload,
    member: &MemberName,
) -> String {
    let workload = key.argument();
    let promote = format!("`kubectl hanse promote {workload} {member}` starts them");
    // Right after a rewind or a restore, a promotion would only undo that decision.
    let is_starting = owned
        .source_copy()
        .is_some_and(|copy| copy.is_unproven && !copy.never_started);
    if is_starting && owned.rejoins(member) {
        "it keeps the writes that the primary lacks, and follows again by itself once the primary has stayed ready".to_owned()
    } else if !owned.has_proven_primary() {
        format!("it keeps the writes that the primary lacks; {promote}")
    } else if owned.rejoins(member) {
        "it cannot continue, and follows again by itself once its member is up".to_owned()
    } else {
        format!(
            "it may have writes that the primary lacks; {promote}, and `kubectl hanse resync {workload} {member}` deletes them"
        )
    }
}

/// For a primary that has lost its data, or cannot run in its member: the newest copy in a
/// follower.
pub(super) fn promote_a_follower(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<String> {
    let living = owned
        .followers()
        .filter(|(_, host)| host.lease_held && host.host.is_well());
    let (_, member) = living
        .filter_map(|(name, host)| Some((host.copy()?.as_of_ms?, name)))
        .max()?;
    Some(format!(
        "`kubectl hanse promote {} {member}` starts the copy in {member}",
        key.argument()
    ))
}

/// The one command for a successor that never became ready. The former primary has the newest data.
/// The followers have taken the successor's files, so after a loss an older copy comes before them.
pub(super) fn for_failed_start(
    key: &WorkloadKey,
    owned: &OwnedWorkload,
    reason: &Reason,
    level: Level,
) -> String {
    let workload = key.argument();
    let otherwise = || {
        promote_a_follower(key, owned)
            .unwrap_or_else(|| format!("`kubectl hanse logs {workload}` shows the cause"))
    };
    let Reason::DataLost { member, after_ms } = reason else {
        return otherwise();
    };
    if owned.has_diverged(member) && owned.hosts.get(member).is_some_and(|host| host.lease_held) {
        return format!(
            "`kubectl hanse promote {workload} {member}` returns to the data that {member} had when it stopped, without any later write"
        );
    }
    // The reported time of the promoted copy may be a second off its time in the store.
    let older = owned
        .source_copy()
        .filter(|_| level >= Level::OWN_REWINDS)
        .into_iter()
        .flat_map(CopyReport::listed_copies);
    let before = older.filter(|copy| {
        copy.reason != KeptFor::Replaced
            && after_ms.is_none_or(|after_ms| copy.as_of.saturating_add(1) < after_ms / 1_000)
    });
    match before
        .filter_map(|copy| Timestamp::from_second(count(copy.as_of)).ok())
        .max()
    {
        Some(time) => format!(
            "`kubectl hanse rewind {workload} --to {time}` starts an older copy, without any later write"
        ),
        None => otherwise(),
    }
}

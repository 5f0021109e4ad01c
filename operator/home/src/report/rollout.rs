//! `status.rollout` of a `FederatedWorkload`, and its effect on the conditions. Pure.

use hanse_core::{
    health::bounded,
    id::{MemberName, WorkloadKey},
    rollout::{Phase, Progress, Verdict},
    slice::{HostStanding, OwnedWorkload},
    workload::WorkloadSpec,
};
use hanse_crds::{
    RevisionStatus, RolloutHost, RolloutHostState, RolloutPhase, RolloutStatus,
    condition::{PROGRESSING, READY, STALLED},
};

use super::{
    conditions::Finding,
    number::{count, small},
};

/// The bounds of the CRD.
const MOST_HOSTS: usize = 1_000;
const MOST_NAMES: usize = 8;
const LONGEST_NAME: usize = 512;

/// The hosts under test that one message names.
const NAMED_HOSTS: usize = 3;

/// `None` without `spec.rollout`.
#[must_use]
pub fn status(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<RolloutStatus> {
    let progress = owned.rollout.as_deref().filter(|_| !owned.removed)?;
    let others = owned.hosts.iter().filter(|(name, standing)| {
        (!standing.removing || standing.standby) && !progress.hosts.contains_key(*name)
    });
    let names = progress.hosts.keys().chain(others.map(|(name, _)| name));
    let mut status = RolloutStatus::default();
    status.revision = owned.spec.revision().into();
    status.stable_revision = progress.stable.into();
    status.attempt = count(progress.attempt.0);
    status.stage = small(progress.stage + 1);
    status.hosts = names
        .take(MOST_HOSTS)
        .map(|name| host(owned, progress, name))
        .collect();
    status.history = history(&owned.spec);
    let (phase, message) = summary(&key.argument(), progress, &status);
    status.phase = phase;
    status.message = bounded(&message);
    Some(status)
}

/// Whether a host's report is about the revision that the host has to run.
pub(super) fn is_on_revision(
    owned: &OwnedWorkload,
    member: &MemberName,
    standing: &HostStanding,
) -> bool {
    let reported = standing
        .report
        .as_ref()
        .and_then(|report| report.rollout.as_ref());
    match (&owned.rollout, reported) {
        (Some(progress), Some(reported)) => {
            reported.revision == progress.assignment(&owned.spec, member).revision
        }
        _ => true,
    }
}

fn host(owned: &OwnedWorkload, progress: &Progress, name: &MemberName) -> RolloutHost {
    let standing = owned.hosts.get(name);
    let standing = standing.filter(|standing| standing.lease_held && !standing.removing);
    let reported = standing.and_then(|standing| standing.report.as_ref()?.rollout.as_deref());
    let live_gate = reported.map_or("", |report| &report.gate);
    let (state, gate) = match progress.hosts.get(name) {
        None => (RolloutHostState::Stable, ""),
        Some(updated) if updated.has_passed() => (RolloutHostState::Passed, live_gate),
        Some(updated) => match &updated.verdict {
            Some(Verdict::Failed(gate)) => (RolloutHostState::Failed, gate.as_str()),
            Some(Verdict::Inconclusive(gate)) => (RolloutHostState::Inconclusive, gate.as_str()),
            _ if standing.is_none() => (RolloutHostState::Lost, ""),
            _ => (RolloutHostState::Testing, live_gate),
        },
    };
    let assigned = progress.assignment(&owned.spec, name).revision;
    let mut host = RolloutHost::default();
    host.member = name.to_string();
    host.revision = reported.map_or(assigned, |report| report.revision).into();
    host.state = state;
    host.gate = bounded(gate);
    host
}

fn summary(workload: &str, progress: &Progress, status: &RolloutStatus) -> (RolloutPhase, String) {
    let RolloutStatus {
        revision,
        stable_revision: stable,
        stage,
        hosts,
        ..
    } = status;
    let lost = hosts
        .iter()
        .find(|host| host.state == RolloutHostState::Lost);
    let paused = |cause: &str| {
        let message = format!(
            "revision {revision} is paused in stage {stage}: {cause}; go on with `kubectl hanse rollout promote {workload}`, or return with `kubectl hanse rollout undo {workload}`"
        );
        (RolloutPhase::Paused, message)
    };
    match (progress.phase, lost) {
        (Phase::Settled, _) => (RolloutPhase::Settled, String::new()),
        (Phase::RolledBack, _) => (
            RolloutPhase::RolledBack,
            format!(
                "revision {revision} was rolled back to revision {stable}: {}; apply another edit, or run `kubectl hanse rollout retry {workload}`",
                progress.message
            ),
        ),
        (Phase::AwaitingApproval, _) => (
            RolloutPhase::AwaitingApproval,
            format!(
                "stage {stage} of revision {revision} waits for `kubectl hanse rollout promote {workload}`"
            ),
        ),
        (Phase::Paused, _) if progress.message.is_empty() => {
            paused("its owner asked for the pause")
        }
        (Phase::Paused, _) => paused(&progress.message),
        (_, Some(host)) => paused(&format!("{} was lost during its soak", host.member)),
        (_, None) => (
            RolloutPhase::RollingOut,
            format!(
                "revision {revision} is in stage {stage}: {}",
                under_test(hosts)
            ),
        ),
    }
}

fn under_test(hosts: &[RolloutHost]) -> String {
    let testing = hosts
        .iter()
        .filter(|host| host.state == RolloutHostState::Testing);
    let describe = |host: &RolloutHost| match host.gate.as_str() {
        "" => format!("{} soaks", host.member),
        gate => format!("{}: {gate}", host.member),
    };
    let testing: Vec<_> = testing.take(NAMED_HOSTS).map(describe).collect();
    if testing.is_empty() {
        return "it waits for a living host; a database needs its primary and a follower"
            .to_owned();
    }
    testing.join("; ")
}

fn history(newest: &WorkloadSpec) -> Vec<RevisionStatus> {
    let earlier = newest.earlier_revisions();
    let earlier: Vec<_> = earlier
        .filter_map(|number| newest.at_revision(number))
        .collect();
    let specs: Vec<_> = [newest].into_iter().chain(&earlier).collect();
    let cut = |name: &str| name.chars().take(LONGEST_NAME).collect();
    let mut history = Vec::new();
    for (position, spec) in specs.iter().enumerate() {
        let mut revision = RevisionStatus::default();
        revision.revision = spec.revision().into();
        revision.images = spec
            .image_names()
            .into_iter()
            .take(MOST_NAMES)
            .map(cut)
            .collect();
        if let Some(before) = specs.get(position + 1) {
            let changed = spec.changed_since(before).take(MOST_NAMES);
            revision.changed = changed
                .map(|manifest| cut(&format!("{}/{}", manifest.kind, manifest.name)))
                .collect();
        }
        history.push(revision);
    }
    history
}

/// Replaces the conditions that an unsettled rollout decides.
pub(super) fn overrule(findings: &mut [Finding], owned: &OwnedWorkload, status: &RolloutStatus) {
    let has_cause = owned
        .rollout
        .as_ref()
        .is_some_and(|progress| progress.phase != Phase::Paused || !progress.message.is_empty());
    let (reason, is_stalled) = match status.phase {
        RolloutPhase::RollingOut => ("RollingOut", None),
        RolloutPhase::AwaitingApproval => ("AwaitingApproval", None),
        RolloutPhase::Paused => ("Paused", has_cause.then_some(true)),
        RolloutPhase::RolledBack => ("RolledBack", Some(true)),
        _ => return,
    };
    for finding in findings {
        let holds = match finding.kind {
            READY => Some(false),
            PROGRESSING if finding.is_recovery() && status.phase == RolloutPhase::RollingOut => {
                None
            }
            PROGRESSING => Some(status.phase == RolloutPhase::RollingOut),
            STALLED => is_stalled,
            _ => None,
        };
        if let Some(holds) = holds {
            *finding = Finding::new(finding.kind, holds, reason, &*status.message);
        }
    }
}

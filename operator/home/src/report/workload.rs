//! The status of a `FederatedWorkload`. Pure.

use std::{borrow::Cow, time::Duration};

use hanse_core::{
    domain::FailureDomain,
    id::{MemberName, WorkloadKey},
    jurisdiction::objection,
    schedule::Exclusions,
    slice::{HostStanding, HostState, OwnedWorkload, PlacementPhase, PlacementReport, Slice},
    tenure::Terms,
    workload::{Mode, WorkloadSpec},
};
use hanse_crds::{
    ConditionStatus, Exclusion, FederatedWorkloadStatus, Fencing, PlacementState, PlacementStatus,
    StandbyStatus, Survives,
    condition::{COMPLETE, PROTECTED, set_condition},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    conditions::{self, Facts, Finding},
    data, drill,
    federation::WAS_REVOKED,
    number::{count, length, small, some_names},
    rollout, source, tenure,
};
use crate::observe::Problem;

/// The members named in the column; the others are counted.
const NAMED_HOSTS: usize = 3;

/// The longest message of a placement and of an exclusion, in characters; a limit of the CRD.
const MAX_PLACEMENT_MESSAGE: usize = 1_024;
const MAX_EXCLUSION_MESSAGE: usize = 512;

/// The inputs of the status.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct WorkloadStatusInput<'a> {
    pub(super) slice: &'a Slice,
    pub(super) key: &'a WorkloadKey,
    /// The workload in the ledger; `None` until the ledger has it.
    pub(super) owned: Option<&'a OwnedWorkload>,
    /// Why the object, as it is written, is not what the ledger has.
    pub(super) problem: Option<&'a Problem>,
    /// Whether the object is being deleted. Its problem is then the cause of the deletion's wait.
    pub(super) is_deleted: bool,
    pub(super) generation: Option<i64>,
    /// Whether the ledger has the object as it is at this generation.
    pub(super) accepted: bool,
    /// Whether a leader with a quorum answers this member.
    pub(super) quorate: bool,
    /// Whether every voter that answers says that this member was revoked.
    pub(super) revoked: bool,
    /// This member's own report about its placement. While no quorum answers, that report is newer
    /// than the slice.
    pub(super) seen_here: Option<(&'a MemberName, &'a PlacementReport)>,
}

impl WorkloadStatusInput<'_> {
    /// The workload in the ledger, with what is seen here.
    fn owned(&self) -> Option<Cow<'_, OwnedWorkload>> {
        let mut owned = Cow::Borrowed(self.owned?);
        let seen = self
            .seen_here
            .filter(|(own, _)| owned.hosts.contains_key(*own));
        if let Some((own, report)) = seen {
            let hosts = &mut owned.to_mut().hosts;
            hosts
                .entry(own.clone())
                .and_modify(|host| host.report = Some(report.clone()));
        }
        Some(owned)
    }

    /// The conditions while no leader with a quorum answers.
    fn unanswered(&self) -> Vec<Finding> {
        if self.revoked {
            return conditions::unknown("Revoked", WAS_REVOKED);
        }
        let message = match self.owned {
            None => {
                "no leader with a quorum answers this member; the workload is proposed when one does"
            }
            Some(owned)
                if owned
                    .tenure
                    .as_ref()
                    .is_some_and(|tenure| tenure.offered != Terms::default()) =>
            {
                "no leader with a quorum answers this member: this workload runs on for `status.failover.after`, and while all its followers \
                 promise not to start; nothing is moved or deleted"
            }
            Some(owned) if owned.spec.stops_with_lease() => {
                "no leader with a quorum answers this member: this workload stops in every member that no quorum answers, nothing is \
                 moved or deleted"
            }
            Some(_) => {
                "no leader with a quorum answers this member: it keeps running as last decided, nothing is moved or deleted"
            }
        };
        conditions::unknown("QuorumLost", message)
    }
}

/// The most placements that a status has. Counts and conditions are about all.
const MOST_PLACEMENTS: usize = 1_000;

/// The bound of the CRD. Former primaries may come on top of `failover.standby`.
const MOST_STANDBYS: usize = 10;

/// The new status. `before` is the old one, from which conditions keep the times of their last
/// change.
pub(super) fn status(
    before: &FederatedWorkloadStatus,
    input: &WorkloadStatusInput<'_>,
    now: &Time,
) -> FederatedWorkloadStatus {
    let mut status = before.clone();
    // Until the ledger has an edit, the conditions are about the generation before it.
    let about = if input.accepted || input.problem.is_some() || input.owned.is_none() {
        input.generation
    } else {
        before.observed_generation
    };
    status.observed_generation = about;
    let owned = input.owned();
    if let Some(owned) = &owned {
        fill(&mut status, input.slice, owned);
        status.data = data::status(input.slice, input.key, owned, now);
        status.last_drill = owned.drill.as_deref().map(drill::status);
        status.last_rehearsal = drill::rehearsal(owned);
        status.failover = tenure::status(input.slice, owned);
        status.rollout = rollout::status(input.key, owned);
    }
    let findings = match &owned {
        _ if !input.quorate => input.unanswered(),
        Some(owned) => findings(&status, input, owned),
        None => conditions::unknown("Replicating", "the workload is not in the ledger yet"),
    };
    let is_judged = input.quorate && input.owned.is_some();
    if is_judged && findings.iter().all(|finding| finding.kind != PROTECTED) {
        status.conditions.retain(|it| it.type_ != PROTECTED);
    }
    if input
        .owned
        .is_some_and(|owned| !conditions::has_succeeded(owned))
    {
        status
            .conditions
            .retain(|condition| condition.type_ != COMPLETE);
    }
    let is_said = |kind: &str| {
        before
            .conditions
            .iter()
            .any(|it| it.type_ == kind && it.status != ConditionStatus::Unknown)
    };
    for finding in findings {
        if finding.waits() && is_said(finding.kind) {
            continue;
        }
        let finding = finding.with_problem(input.problem);
        let condition = finding.condition(about, now);
        set_condition(&mut status.conditions, condition);
    }
    if status.placements.len() > MOST_PLACEMENTS {
        // The placements that are not ready come first.
        let placements = &mut status.placements;
        placements.sort_by_key(|placement| placement.state == PlacementState::Ready);
        placements.truncate(MOST_PLACEMENTS);
    }
    status
}

fn fill(status: &mut FederatedWorkloadStatus, slice: &Slice, owned: &OwnedWorkload) {
    let hosts = owned.hosts.iter();
    let (standbys, hosts): (Vec<_>, Vec<_>) = hosts.partition(|(_, standing)| standing.standby);
    let of = |(member, standing): (&MemberName, &HostStanding)| {
        placement(slice, owned, member, standing)
    };
    status.placements = hosts.into_iter().map(of).collect();
    status.standbys = standbys
        .into_iter()
        .take(MOST_STANDBYS)
        .map(of)
        .map(standby)
        .collect();
    let placed = || placed(&status.placements);
    status.ledger_generation = Some(count(owned.generation.0));
    status.home = Some(owned.home.to_string());
    status.desired = if owned.spec.suspend {
        0
    } else {
        let counts = owned.spec.counts_with(owned.diagnosis.wanted);
        small(counts.total())
    };
    if owned.spec.placement.mode == Mode::Duplicated {
        let copies = i32::try_from(placed().count().max(1)).unwrap_or(i32::MAX);
        status.desired = status.desired.saturating_mul(copies);
    }
    let autoscaled = owned.hosts.values().any(|it| scaled(it).is_some());
    if autoscaled && !owned.spec.suspend {
        status.desired = placed().map(|placement| placement.replicas).sum();
    }
    status.ready = placed().map(|placement| placement.ready).sum();
    let hosts = placed().map(|placement| placement.member.as_str());
    status.hosts = some_names(hosts, NAMED_HOSTS);
    let findings = slice.findings_of(owned);
    let survives = slice.survival_of(owned).and_then(|(survives, _)| survives);
    // Until it is known whether there is room after a loss, what was said before holds.
    if survives.is_none() || slice.has_drilled(owned) {
        status.survives = Some(survives.map_or(Survives::Nothing, |kind| match kind {
            FailureDomain::Cluster => Survives::Cluster,
            FailureDomain::Region => Survives::Region,
            FailureDomain::Provider => Survives::Provider,
            FailureDomain::Owner => Survives::Owner,
        }));
    }
    status.epoch = status.placements.iter().map(|it| it.epoch).max();
    status.fencing = Some(match owned.spec.placement.mode {
        Mode::Single if owned.spec.has_fences() => Fencing::Sidecar,
        Mode::Single => Fencing::Cooperative,
        Mode::Divided | Mode::Duplicated => Fencing::None,
    });
    let excluded = findings.map(|findings| &findings.excluded);
    status.excluded_members = length(excluded.map_or(0, Exclusions::members));
    let reasons = excluded.into_iter().flat_map(|excluded| &excluded.0);
    status.excluded_by = reasons
        .map(|(reason, excluded)| (reason.clone(), length(excluded.members)))
        .collect();
    let named = excluded.into_iter().flat_map(Exclusions::named);
    status.excluded = named
        .map(|(member, (reason, message))| Exclusion {
            member: member.to_string(),
            reason: reason.to_owned(),
            message: cut(message, MAX_EXCLUSION_MESSAGE),
        })
        .collect();
}

/// Whether what a host last reported no longer counts.
fn is_old_news(state: PlacementState) -> bool {
    matches!(
        state,
        PlacementState::Lost | PlacementState::Silent | PlacementState::Unknown
    )
}

/// The placements that are not being removed.
fn placed(placements: &[PlacementStatus]) -> impl Iterator<Item = &PlacementStatus> {
    let placed = |it: &&PlacementStatus| it.state != PlacementState::Removing;
    placements.iter().filter(placed)
}

/// The message of a placement whose member's API server does not respond.
const UNKNOWN: &str = "the member's API server does not respond: the workload keeps running, and its state is unknown";

/// The message of a placement that is still in a drained member.
const DRAINED: &str = "the member is being drained: the workload leaves once it is ready elsewhere, and stays if no other member may host it";

fn placement(
    slice: &Slice,
    owned: &OwnedWorkload,
    member: &MemberName,
    standing: &HostStanding,
) -> PlacementStatus {
    let current = standing
        .report
        .as_ref()
        .filter(|report| report.is_about(standing.epoch, owned.generation))
        .filter(|_| rollout::is_on_revision(owned, member, standing));
    let state = match current {
        _ if standing.removing => PlacementState::Removing,
        _ if !standing.lease_held => PlacementState::Lost,
        _ if standing.host == HostState::Covered => PlacementState::Silent,
        _ if standing.host == HostState::ControlPlaneDown => PlacementState::Unknown,
        None => PlacementState::Pending,
        Some(report) => match report.phase {
            PlacementPhase::Applied => PlacementState::Applied,
            PlacementPhase::Ready => PlacementState::Ready,
            PlacementPhase::Failed => PlacementState::Failed,
            PlacementPhase::Refused => PlacementState::Refused,
            PlacementPhase::Stopped => PlacementState::Stopped,
            PlacementPhase::Removing => PlacementState::Pending,
        },
    };
    let row = slice.members.get(member);
    let message = match (state, current, &standing.reason) {
        (PlacementState::Lost, ..) if tenure::promised_host(owned) == Some(member) => {
            "its operators do not answer, and its pods run on the promises of the followers"
                .to_owned()
        }
        (PlacementState::Lost, ..) => lost(&owned.spec).to_owned(),
        (PlacementState::Silent, ..) => {
            "the member is silent; surge replicas run elsewhere".to_owned()
        }
        (PlacementState::Unknown, ..) => UNKNOWN.to_owned(),
        (PlacementState::Removing, ..) => removing(standing),
        (_, Some(report), _) if !report.message.is_empty() => report.message.clone(),
        _ if standing.host == HostState::Drained => DRAINED.to_owned(),
        (_, _, Some(reason)) => reason.to_string(),
        (_, _, None) => String::new(),
    };
    // The replicas of the former generation run on while an update is rolled out.
    let replicas = scaled(standing).map_or(standing.replicas, |(replicas, _)| replicas);
    let report = standing.report.as_ref().filter(|_| !is_old_news(state));
    let ready = report.map_or(0, |report| report.ready.min(replicas));
    let owner = row.map(|row| row.owner.to_string());
    PlacementStatus {
        member: member.to_string(),
        owner: owner.unwrap_or_default(),
        replicas: small(replicas),
        surge: small(standing.surge),
        ready: small(ready),
        epoch: count(standing.epoch.0),
        state,
        message: cut(&message, MAX_PLACEMENT_MESSAGE),
    }
}

fn standby(placement: PlacementStatus) -> StandbyStatus {
    StandbyStatus {
        member: placement.member,
        state: placement.state,
        message: placement.message,
    }
}

/// The message of a placement that is still in a lost member.
fn lost(spec: &WorkloadSpec) -> &'static str {
    if spec.moves_after() == Some(Duration::ZERO) {
        "its lease ended: no heartbeat arrived in time"
    } else {
        "its lease ended: no heartbeat arrived in time; its part waits for it, as `spec.failover.after` says"
    }
}

/// The replicas that another controller decides in a host, and which controller that is.
pub(super) fn scaled(standing: &HostStanding) -> Option<(u32, &str)> {
    let report = standing.report.as_ref()?;
    report.desired.zip(report.scaled_by.as_deref())
}

/// The cause of a removal's wait.
fn removing(standing: &HostStanding) -> String {
    let report = standing.report.as_ref();
    match report.filter(|report| report.phase == PlacementPhase::Removing) {
        Some(report) if standing.lease_held => report.message.clone(),
        Some(_) | None if standing.lease_held => {
            "waiting for the member to remove the objects".to_owned()
        }
        Some(_) | None => "its lease ended: it removes its objects when it returns".to_owned(),
    }
}

fn cut(message: &str, characters: usize) -> String {
    message.chars().take(characters).collect()
}

fn findings(
    status: &FederatedWorkloadStatus,
    input: &WorkloadStatusInput<'_>,
    owned: &OwnedWorkload,
) -> Vec<Finding> {
    let slice = input.slice;
    if owned.removed {
        return conditions::while_removed(&status.placements);
    }
    let (survives, gap) = slice.survival_of(owned).unwrap_or_default();
    let mut findings = conditions::find(&Facts {
        owned,
        survives,
        gap,
        drilled: slice.has_drilled(owned),
        excluded: &status.excluded,
        excluded_by: &status.excluded_by,
        placed: placed(&status.placements).collect(),
        strays: strays(status, slice, owned),
        scaled_by: owned.hosts.values().find_map(|it| Some(scaled(it)?.1)),
        desired: status.desired,
        ready: status.ready,
        failed_start: data::failed_start(slice, input.key, owned),
    });
    let of_data = data::protection(input.key, owned, &status.excluded);
    let of_data = tenure::set_aside(input.key, owned)
        .or_else(|| Finding::worse(of_data, tenure::unconfirmed(owned)));
    let of_data = match (source::transition(slice, input.key, owned), of_data) {
        (Some(first), second) => Finding::worse(
            Some(first),
            second.filter(|it| it.holds == ConditionStatus::False),
        ),
        (None, of_data) => of_data,
    };
    let of_capture = input.problem.filter(|_| !input.is_deleted);
    let of_source = Finding::worse(of_data, source::protection(owned, of_capture));
    // A drill may begin despite the last findings, so these must not hide an earlier reason.
    let of_proofs = Finding::worse(of_source, drill::protection(input.key, owned));
    let of_rename = super::rename::protection(slice, input.key, owned);
    findings.extend(Finding::worse(of_proofs, of_rename));
    let overruling =
        tenure::without_operators(owned).or_else(|| data::unwritable(slice, input.key, owned));
    if let Some(overruling) = overruling
        && let Some(ready) = findings
            .iter_mut()
            .find(|found| found.kind == overruling.kind)
    {
        *ready = overruling;
    }
    if let Some(rollout) = &status.rollout {
        rollout::overrule(&mut findings, owned, rollout);
    }
    findings
}

/// The hosts that may not have it any more: the law does not allow it there, or their owners do
/// not.
fn strays<'a>(
    status: &'a FederatedWorkloadStatus,
    slice: &Slice,
    owned: &OwnedWorkload,
) -> Vec<(&'a str, &'static str, String)> {
    let domicile = &owned.spec.placement.domicile;
    let strays = placed(&status.placements).filter_map(|placement| {
        let member = placement.member.as_str();
        let row = slice.members.get(&member.parse::<MemberName>().ok()?);
        let outside = row.and_then(|row| objection(domicile, &row.attributes.jurisdiction));
        if let Some(message) = outside {
            return Some((member, "OutsideDomicile", message));
        }
        let mut excluded = status.excluded.iter();
        let excluded = excluded.find(|it| it.member == member)?;
        let reason = [
            "NotGranted",
            "KindNotGranted",
            "OwnerNotAllowed",
            "NotAttested",
            "AgainstRules",
        ]
        .into_iter()
        .find(|reason| *reason == excluded.reason)?;
        Some((member, reason, excluded.message.clone()))
    });
    strays.collect()
}

#[cfg(test)]
mod tests;

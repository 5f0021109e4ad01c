//! The report behind both `-o json` and the screen: the objects, and the findings about them.

use hanse_crds::{
    Condition, ConditionStatus, CopyState, DrillStatus, Exclusion, FailoverStatus,
    FederatedWorkload, Fencing, Lease, Member, PlacementMode, PlacementState, PlacementStatus,
    RolloutPhase, RolloutStatus, StandbyStatus, Survives,
    condition::{
        COMPLIANT, DELETED_ELSEWHERE, NAMESPACE_RENAMED, OPERATORS_AWAY, PLACED, PROGRESSING,
        PROTECTED, READY, RECOVERING, SLOW_COPIES, STALLED, SURVIVABLE,
    },
};
use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt;
use serde::Serialize;

use super::{
    Objects,
    finding::{Finding, LostMember, Safety},
    quorum::FederationRow,
};
use crate::prose::clean;

/// The time for which an edit or a planned move may leave replicas missing: the default timeout of
/// Helm and of `kubectl hanse promote`.
const PROGRESS_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// The whole answer of `status`.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    /// The worst of the findings; `Safe` without any.
    pub(super) safety: Safety,
    /// Why it is not `Safe`, the worst first.
    pub(super) findings: Vec<Finding>,
    pub(super) federation: FederationRow,
    pub(super) members: MemberCounts,
    /// Members whose lease does not hold, except those that were revoked.
    pub(super) lost_members: Vec<LostMember>,
    pub(super) workloads: Vec<WorkloadRow>,
    /// The copies that outlive deleted workloads, each in words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) kept_copies: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MemberCounts {
    pub(super) held: usize,
    pub(super) lost: usize,
    pub(super) revoked: usize,
    pub(super) unknown: usize,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WorkloadRow {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) mode: PlacementMode,
    pub(crate) ready: i32,
    pub(crate) desired: i32,
    pub(crate) survives: Option<Survives>,
    /// Whether a failover would keep the data of its claims; absent without claims.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) protected: Option<bool>,
    /// The mechanism that prevents two running copies; absent for a workload without that
    /// guarantee.
    pub(super) fencing: Option<Fencing>,
    pub(super) epoch: Option<i64>,
    pub(super) healthy: bool,
    /// Whether all this is about the workload as it is now, and not about an earlier generation.
    #[serde(skip)]
    pub(super) observed: bool,
    /// How bad it is if it is not healthy.
    #[serde(skip)]
    pub(super) severity: Safety,
    /// Why it would not survive what it must.
    pub(super) at_risk: Option<String>,
    /// That fewer members are ready to take over than were asked for.
    #[serde(skip)]
    pub(super) lacks_standbys: Option<String>,
    /// Whether its volumes are copied while the application writes.
    #[serde(skip)]
    pub(super) has_live_copies: bool,
    /// The warning about a renamed namespace that does not count against its protection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) renamed: Option<String>,
    /// The condition that says most about why it is not healthy.
    pub(super) because: Option<Because>,
    pub(crate) placements: Vec<PlacementStatus>,
    /// The members that are ready to take over.
    pub(super) standbys: Vec<StandbyStatus>,
    pub(super) excluded: Vec<Exclusion>,
    /// How many were ruled out; a few of them are in `excluded`.
    pub(super) excluded_members: i32,
    /// The rollout without its history; absent while it is settled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rollout: Option<RolloutStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) last_drill: Option<DrillStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_rehearsal: Option<hanse_crds::RehearsalStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) failover: Option<FailoverStatus>,
}

/// A condition, made fit to be read.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Because {
    pub(super) condition: String,
    pub(super) status: ConditionStatus,
    pub(super) reason: String,
    pub(super) message: String,
}

impl Report {
    pub(super) fn of(
        Objects {
            federation,
            members,
            workloads,
        }: Objects,
        now: Timestamp,
    ) -> Self {
        let conditions = federation
            .status
            .iter()
            .flat_map(|status| &status.conditions);
        let kept = conditions.filter(|row| row.type_ == hanse_crds::condition::KEPT_COPIES);
        let kept_copies = kept
            .flat_map(|row| row.message.lines())
            .map(clean)
            .collect();
        let federation = FederationRow::of(federation, &members, now);
        let lost_members = lost(&members);
        let lagging: Vec<_> = workloads.iter().flat_map(lagging_copies).collect();
        let workloads: Vec<WorkloadRow> = workloads
            .iter()
            .map(|workload| WorkloadRow::of(workload, now))
            .collect();
        let mut findings = federation.findings(&lost_members);
        findings.extend(workloads.iter().filter_map(WorkloadRow::finding));
        findings.extend(lagging);
        findings.extend(lost_members.iter().map(LostMember::finding));
        // Stable: within a degree of badness the quorum comes first, then workloads, then members.
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.safety));
        let worst = findings.iter().map(|finding| finding.safety).max();
        Self {
            safety: worst.unwrap_or(Safety::Safe),
            findings,
            federation,
            members: MemberCounts::of(&members),
            lost_members,
            workloads,
            kept_copies,
        }
    }
}

impl MemberCounts {
    fn of(members: &[Member]) -> Self {
        let mut counts = Self::default();
        for member in members {
            let count = match lease(member) {
                Some(Lease::Held) => &mut counts.held,
                Some(Lease::Lost) => &mut counts.lost,
                Some(Lease::Revoked) => &mut counts.revoked,
                None => &mut counts.unknown,
            };
            *count += 1;
        }
        counts
    }
}

fn lease(member: &Member) -> Option<Lease> {
    member.status.as_ref()?.lease
}

fn lost(members: &[Member]) -> Vec<LostMember> {
    let lost = members
        .iter()
        .filter(|member| lease(member) == Some(Lease::Lost));
    lost.map(|member| LostMember {
        name: member.name_any(),
        since: member
            .status
            .as_ref()
            .and_then(|status| status.lease_transition_time.clone()),
    })
    .collect()
}

/// A follower that is behind is no successor, whatever the other followers are.
fn lagging_copies(workload: &FederatedWorkload) -> impl Iterator<Item = Finding> {
    let data = workload
        .status
        .iter()
        .filter_map(|status| status.data.as_ref());
    let copies = data.flat_map(|data| &data.copies);
    copies
        .filter(|copy| copy.state == CopyState::Behind)
        .map(|copy| {
            let (namespace, name) = (
                workload.namespace().unwrap_or_default(),
                workload.name_any(),
            );
            let message = format!(
                "{namespace}/{name} has a copy in {} that is older than `data.maxLoss`: {}",
                copy.member, copy.message
            );
            Finding {
                safety: Safety::AtRisk,
                message: clean(message.trim_end_matches(": ")),
            }
        })
}

fn pin_of(workload: &FederatedWorkload) -> Option<String> {
    let failover = workload
        .status
        .as_ref()?
        .failover
        .as_ref()
        .filter(|failover| failover.pinned)?;
    let (host, namespace, name) = (
        clean(&failover.host),
        workload.namespace()?,
        workload.name_any(),
    );
    Some(format!(
        "is pinned to {host}, and does not fail over by itself until `kubectl hanse unpin {namespace}/{name}`"
    ))
}

impl WorkloadRow {
    pub(crate) fn of(workload: &FederatedWorkload, now: Timestamp) -> Self {
        let status = workload.status.clone().unwrap_or_default();
        let because = explanation(&status.conditions);
        let mut conditions = status.conditions.iter();
        let at_risk =
            conditions.find(|it| it.type_ == SURVIVABLE && it.status != ConditionStatus::True);
        let at_risk = at_risk.map(|condition| clean(&condition.message));
        let is_deleted = status
            .conditions
            .iter()
            .any(|it| it.reason == DELETED_ELSEWHERE);
        let at_risk = at_risk.or_else(|| {
            is_deleted.then(|| "was deleted in another cluster, and runs nowhere".to_owned())
        });
        let protected = status.conditions.iter().find(|it| it.type_ == PROTECTED);
        // Each member of a `Duplicated` has volumes of its own, which no other member takes over.
        let may_move = workload.spec.placement.mode != PlacementMode::Duplicated
            || workload.spec.source.is_some();
        let lacks_copy = protected
            .filter(|found| found.status != ConditionStatus::True && may_move && !is_deleted)
            .map(|found| {
                format!(
                    "is not protected ({}): {}",
                    clean(&found.reason),
                    clean(&found.message)
                )
            });
        let at_risk = lacks_copy.or_else(|| pin_of(workload)).or(at_risk);
        let renamed = protected
            .filter(|it| {
                it.status == ConditionStatus::True
                    && [NAMESPACE_RENAMED, SLOW_COPIES].contains(&it.reason.as_str())
            })
            .map(|it| clean(&it.message));
        let protected = protected.map(|it| it.status == ConditionStatus::True);
        let generation = workload.metadata.generation;
        let (asked, has) = (workload.spec.failover.standby, status.standbys.len());
        let lacks = usize::try_from(asked).is_ok_and(|asked| has < asked);
        let lacks = lacks.then(|| {
            format!("has {has} of {asked} standbys: no other member can have its objects ready")
        });
        let runs_on = because
            .as_ref()
            .is_some_and(|it| it.reason == OPERATORS_AWAY);
        Self {
            severity: if runs_on || is_under_way(workload, now) {
                Safety::AtRisk
            } else {
                Safety::Failing
            },
            lacks_standbys: lacks,
            renamed,
            has_live_copies: status.data.is_some_and(|data| data.consistency == "Live"),
            namespace: workload.namespace().unwrap_or_default(),
            name: workload.name_any(),
            mode: workload.spec.placement.mode,
            ready: status.ready,
            desired: status.desired,
            survives: status.survives,
            protected,
            fencing: status.fencing,
            epoch: status.epoch,
            last_drill: status.last_drill,
            last_rehearsal: status.last_rehearsal,
            failover: status.failover,
            at_risk,
            healthy: because.is_none(),
            observed: generation.is_none() || status.observed_generation >= generation,
            because,
            placements: status
                .placements
                .into_iter()
                .map(readable_placement)
                .collect(),
            standbys: status.standbys.into_iter().map(readable_standby).collect(),
            rollout: status
                .rollout
                .filter(|rollout| rollout.phase != RolloutPhase::Settled)
                .map(readable_rollout),
            excluded_members: status.excluded_members,
            excluded: status
                .excluded
                .into_iter()
                .map(readable_exclusion)
                .collect(),
        }
    }

    /// The safety of a workload that is not safe, and the reason in full.
    pub(crate) fn problem(&self) -> Option<(Safety, String)> {
        match &self.because {
            Some(because) => Some((
                self.severity,
                format!("{}: {}", because.reason, because.message),
            )),
            None => Some((Safety::AtRisk, self.risk()?.clone())),
        }
    }

    fn risk(&self) -> Option<&String> {
        self.at_risk.as_ref().or(self.lacks_standbys.as_ref())
    }

    fn finding(&self) -> Option<Finding> {
        let name = format!("{}/{}", self.namespace, self.name);
        if let Some(because) = &self.because {
            let state = if self.severity == Safety::Failing {
                "is not healthy"
            } else if because.reason == OPERATORS_AWAY {
                "runs without its operators"
            } else {
                "is changing"
            };
            let message = format!("{name} {state}: {}", because.reason);
            return Some(Finding {
                safety: self.severity,
                message,
            });
        }
        let at_risk = self.risk()?;
        Some(Finding {
            safety: Safety::AtRisk,
            message: format!("{name} {at_risk}"),
        })
    }

    /// The placements that are not as they should be.
    pub(super) fn troubled(&self) -> impl Iterator<Item = &PlacementStatus> {
        let troubled = |placement: &&PlacementStatus| placement.state != PlacementState::Ready;
        self.placements.iter().filter(troubled)
    }

    /// Whether the condition is about finding a place, which the excluded members then explain.
    pub(super) fn lacks_places(&self) -> bool {
        let about = |because: &Because| [PLACED, STALLED, COMPLIANT].contains(&&*because.condition);
        self.because.as_ref().is_some_and(about)
    }
}

/// Whether a start, an edit or a planned move takes its ordinary course.
fn is_under_way(workload: &FederatedWorkload, now: Timestamp) -> bool {
    let is_recent = |time: &Time| now.duration_since(time.0) < PROGRESS_WITHIN;
    let Some(status) = workload
        .status
        .as_ref()
        .filter(|status| !status.conditions.is_empty())
    else {
        return workload
            .metadata
            .creation_timestamp
            .as_ref()
            .is_some_and(is_recent);
    };
    let by_type = |type_: &str| {
        status
            .conditions
            .iter()
            .find(|condition| condition.type_ == type_)
    };
    let is = |type_, wanted| by_type(type_).is_some_and(|condition| condition.status == wanted);
    if is(STALLED, ConditionStatus::True) || is(COMPLIANT, ConditionStatus::False) {
        return false;
    }
    let is_complete = status.ready >= status.desired;
    by_type(PROGRESSING).is_some_and(|progress| match progress.reason.as_str() {
        RECOVERING => false,
        "Queued" => true,
        "Replicating" => is_recent(&progress.last_transition_time),
        "AwaitingApproval" => is_complete,
        "Settled" => {
            is(READY, ConditionStatus::True)
                && by_type(PLACED).is_some_and(|placed| placed.reason == "Moving")
        }
        "RollingOut" if status.ready > 0 => true,
        _ => {
            progress.status == ConditionStatus::True
                && (is_complete || is_recent(&progress.last_transition_time))
        }
    })
}

/// The condition that says most about why a workload is not healthy; none if it is, or is deleted.
/// A workload without conditions has not been processed yet, and counts as not healthy.
fn explanation(conditions: &[Condition]) -> Option<Because> {
    let by_type = |type_: &str| conditions.iter().find(|condition| condition.type_ == type_);
    let is = |type_, status| by_type(type_).filter(|condition| condition.status == status);
    if by_type(READY).is_some_and(|it| it.reason == DELETED_ELSEWHERE) {
        return None;
    }
    let telling = by_type(READY)
        .filter(|ready| ready.reason == OPERATORS_AWAY)
        .or_else(|| is(PLACED, ConditionStatus::False))
        .or_else(|| is(COMPLIANT, ConditionStatus::False))
        .or_else(|| is(STALLED, ConditionStatus::True))
        .or_else(|| by_type(READY).filter(|ready| ready.status != ConditionStatus::True));
    match (telling, by_type(READY)) {
        (Some(condition), _) => Some(Because {
            condition: condition.type_.clone(),
            status: condition.status,
            reason: clean(&condition.reason),
            message: clean(&condition.message),
        }),
        (None, Some(_)) => None,
        (None, None) => Some(Because {
            condition: READY.to_owned(),
            status: ConditionStatus::Unknown,
            reason: "NotObserved".to_owned(),
            message: "the operator has not processed it yet".to_owned(),
        }),
    }
}

fn readable_rollout(mut rollout: RolloutStatus) -> RolloutStatus {
    rollout.message = clean(&rollout.message);
    rollout.history.clear();
    for host in &mut rollout.hosts {
        host.gate = clean(&host.gate);
    }
    rollout
}

fn readable_standby(mut standby: StandbyStatus) -> StandbyStatus {
    standby.message = clean(&standby.message);
    standby
}

fn readable_placement(mut placement: PlacementStatus) -> PlacementStatus {
    placement.message = clean(&placement.message);
    placement
}

fn readable_exclusion(mut exclusion: Exclusion) -> Exclusion {
    exclusion.message = clean(&exclusion.message);
    exclusion
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_follower_that_is_behind_is_a_finding_beside_a_current_follower() {
        let copies = json!([
            {"member": "beta", "state": "Current", "epoch": 2},
            {"member": "coop", "state": "Behind", "epoch": 1, "message": "it does not stream"},
        ]);
        let data = json!({"primary": "acme", "epoch": 2, "consistency": "Transactional", "copies": copies});
        let spec = serde_json::from_value(json!({"manifests": []})).unwrap();
        let mut workload = FederatedWorkload::new("orders", spec);
        workload.metadata.namespace = Some("shop".to_owned());
        workload.status = serde_json::from_value(json!({"desired": 1, "data": data})).unwrap();
        let message =
            "shop/orders has a copy in coop that is older than `data.maxLoss`: it does not stream";
        assert_eq!(
            lagging_copies(&workload).collect::<Vec<_>>(),
            [Finding {
                safety: Safety::AtRisk,
                message: message.to_owned()
            }]
        );
    }

    #[test]
    fn an_application_that_runs_without_its_operators_is_at_risk() {
        let conditions = [(READY, "Unknown", OPERATORS_AWAY), (PLACED, "False", "Waiting")]
            .map(|(name, status, reason)| json!({"type": name, "status": status, "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}));
        let spec = serde_json::from_value(json!({"manifests": []})).unwrap();
        let mut workload = FederatedWorkload::new("blog", spec);
        workload.metadata.namespace = Some("shop".to_owned());
        workload.status =
            serde_json::from_value(json!({"desired": 1, "conditions": conditions})).unwrap();
        assert_eq!(
            WorkloadRow::of(&workload, Timestamp::MAX).finding(),
            Some(Finding {
                safety: Safety::AtRisk,
                message: "shop/blog runs without its operators: OperatorsAway".to_owned()
            })
        );
    }

    #[test]
    fn an_edit_or_a_move_is_failing_only_after_a_fault_or_five_minutes() {
        let since: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        for (reason, minutes, expected) in [
            ("Moving", 4, Safety::AtRisk),
            ("Moving", 5, Safety::Failing),
            (RECOVERING, 0, Safety::Failing),
        ] {
            let conditions = [(READY, "False"), (PROGRESSING, "True")]
                .map(|(name, status)| json!({"type": name, "status": status, "reason": reason, "message": "", "lastTransitionTime": Time(since)}));
            let mut workload = FederatedWorkload::new(
                "web",
                serde_json::from_value(json!({"manifests": []})).unwrap(),
            );
            workload.status =
                serde_json::from_value(json!({"desired": 1, "conditions": conditions})).unwrap();
            let row = WorkloadRow::of(&workload, since + SignedDuration::from_mins(minutes));
            assert_eq!(
                row.finding().unwrap().safety,
                expected,
                "{reason} for {minutes} minutes"
            );
        }
    }
}

//! The conditions of a `FederatedWorkload`: whether it is ready and survives a loss, where it is
//! placed, and why. Pure.

use std::collections::BTreeMap;

use hanse_core::{
    cause::Cause, domain::FailureDomain, id::MemberName, level::Level, schedule::Gap,
    slice::OwnedWorkload, workload::ENDPOINTS_ANNOTATION,
};
use hanse_crds::{
    Condition, ConditionStatus, Exclusion, PlacementState, PlacementStatus,
    condition::{COMPLETE, COMPLIANT, PLACED, PROGRESSING, READY, RECOVERING, STALLED, SURVIVABLE},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::observe::Problem;

const PLANNING: &str = "the workload is not scheduled yet";

/// Why it is not known yet whether it survives a loss.
const NOT_DRILLED: &str = "NotDrilled";

/// Excluded members named with their reasons in one message; more are in `status.excluded`.
const NAMED_EXCLUSIONS: usize = 5;

/// The remarks of hosts in one message; all are in `status.placements`.
const NAMED_REMARKS: usize = 3;

/// One condition, without its timestamps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) kind: &'static str,
    pub(super) holds: ConditionStatus,
    reason: String,
    message: String,
}

impl Finding {
    pub(super) fn new(
        kind: &'static str,
        holds: bool,
        reason: &str,
        message: impl Into<String>,
    ) -> Self {
        Self {
            kind,
            holds: holds.into(),
            reason: reason.to_owned(),
            message: message.into(),
        }
    }

    pub(super) fn condition(self, generation: Option<i64>, now: &Time) -> Condition {
        let Self {
            kind,
            holds,
            reason,
            message,
        } = self;
        Condition::new(kind, holds, &reason, message, now.clone()).observed_at(generation)
    }

    /// The first of two findings about one condition that is false. If both are false, the message
    /// has both causes.
    pub(super) fn worse(first: Option<Self>, second: Option<Self>) -> Option<Self> {
        match (first, second) {
            (Some(mut first), Some(second)) if first.holds == ConditionStatus::False => {
                first.message = format!("{}; also, {}", first.message, second.message);
                Some(first)
            }
            (first, second) => second.or(first),
        }
    }

    pub(super) fn is_recovery(&self) -> bool {
        self.reason == RECOVERING
    }

    /// Whether there is no answer yet: one that was given before holds.
    pub(super) fn waits(&self) -> bool {
        self.reason == NOT_DRILLED
    }

    /// The finding if the object has a problem: it is not ready and does not progress by itself,
    /// even while an earlier specification runs.
    pub(super) fn with_problem(self, problem: Option<&Problem>) -> Self {
        let holds = match (problem, self.kind) {
            (Some(_), READY | PROGRESSING) => false,
            (Some(_), STALLED) => true,
            (Some(_) | None, _) => return self,
        };
        match problem {
            Some(problem) => Self::new(self.kind, holds, problem.reason, &*problem.message),
            None => self,
        }
    }
}

/// The inputs of the conditions.
pub(super) struct Facts<'a> {
    pub(super) owned: &'a OwnedWorkload,
    /// The largest kind of failure domain whose loss it survives.
    pub(super) survives: Option<FailureDomain>,
    /// The reason for which the workload does not survive more losses.
    pub(super) gap: Option<&'a Gap>,
    /// Whether the leader has looked for room after every loss.
    pub(super) drilled: bool,
    /// The members that may not host it, as far as they are named.
    pub(super) excluded: &'a [Exclusion],
    /// How many members may not, by the reason in CamelCase.
    pub(super) excluded_by: &'a BTreeMap<String, i32>,
    /// Its placements, without those that are being removed.
    pub(super) placed: Vec<&'a PlacementStatus>,
    /// The hosts that may not have it any more, each with the reason in CamelCase and in words.
    pub(super) strays: Vec<(&'a str, &'static str, String)>,
    /// The controller that decides the replicas in some host.
    pub(super) scaled_by: Option<&'a str>,
    pub(super) desired: i32,
    pub(super) ready: i32,
    /// The reason and the message for a successor that has never become ready.
    pub(super) failed_start: Option<(&'static str, String)>,
}

/// The conditions, in the order in which they are shown.
pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let Facts { owned, placed, .. } = facts;
    let failed = facts
        .failed_start
        .clone()
        .or_else(|| failure(placed))
        .or_else(|| missing_endpoint(owned));
    let at = placed
        .iter()
        .map(|it| format!("{} {}/{}", it.member, it.ready, it.replicas));
    let at = at.collect::<Vec<_>>().join(", ");
    let is_ready = facts.is_ready();
    let (reason, message) = readiness(facts, failed.as_ref(), &at);
    let is_queued = owned.diagnosis.is_queued();
    let unplaced =
        owned.diagnosis.unplaced.is_some() && !owned.diagnosis.is_between_hosts() && !is_queued;
    let progressing = !is_ready && failed.is_none() && !unplaced;
    let (settling, where_to) = match &failed {
        _ if is_ready => ("Settled", String::new()),
        Some((reason, message)) => (*reason, message.clone()),
        None if unplaced => ("NotPlaced", String::new()),
        None if is_queued => ("Queued", String::new()),
        None if facts.is_recovering() => (RECOVERING, at.clone()),
        None => ("Moving", at.clone()),
    };
    let nowhere = placed.is_empty() || is_undecided(owned);
    let mut findings = vec![
        Finding::new(READY, is_ready, reason, message),
        placement(facts, nowhere, &at),
        survivability(facts),
        compliance(&facts.strays),
        Finding::new(PROGRESSING, progressing, settling, where_to),
        stall(failed, unplaced && placed.is_empty()),
    ];
    if has_succeeded(owned) {
        let message = "the job has succeeded, and runs again only if its manifest changes";
        findings.push(Finding::new(COMPLETE, true, "Succeeded", message));
    }
    findings
}

/// Whether the present version of a job has succeeded.
pub(super) fn has_succeeded(owned: &OwnedWorkload) -> bool {
    owned.diagnosis.complete && owned.diagnosis.generation == owned.generation
}

impl Facts<'_> {
    /// Whether replicas are missing because pods fail, or because a member that ran them is lost or
    /// silent.
    fn is_recovering(&self) -> bool {
        let lineage = self.owned.lineage.as_ref();
        let has_fault = self.owned.hosts.iter().any(|(name, host)| {
            let has_run =
                !host.standby || lineage.is_some_and(|lineage| lineage.has_own_writes(name));
            let is_failing = host
                .report
                .as_ref()
                .is_some_and(|report| report.is_failing && report.epoch == host.epoch);
            has_run && !host.lease_held || host.is_placed() && is_failing
        });
        let mut states = self.placed.iter().map(|placement| placement.state);
        has_fault
            || states.any(|state| matches!(state, PlacementState::Silent | PlacementState::Stopped))
    }

    fn is_ready(&self) -> bool {
        let settled = self.placed.iter().all(|it| {
            matches!(
                it.state,
                PlacementState::Ready | PlacementState::Silent | PlacementState::Lost
            )
        });
        let enough = self.ready >= self.desired && !self.placed.is_empty();
        enough && settled && missing_endpoint(self.owned).is_none() && !is_undecided(self.owned)
    }
}

/// Reason and message of `Ready`. `at` says where it runs, and how much of it is ready there.
fn readiness(
    facts: &Facts<'_>,
    failed: Option<&(&'static str, String)>,
    at: &str,
) -> (&'static str, String) {
    let Facts {
        owned,
        placed,
        scaled_by,
        desired,
        ready,
        ..
    } = facts;
    let decided = scaled_by.map(|controller| format!(" (decided by '{controller}')"));
    let decided = decided.unwrap_or_default();
    let counts = format!("{ready} of {desired} replicas are ready: {at}{decided}");
    match (facts.is_ready(), placed.is_empty(), failed) {
        (true, _, _) if owned.spec.suspend => (
            "Suspended",
            format!("suspended: nothing runs, and its objects stay where they are: {at}"),
        ),
        (true, _, _) if *desired == 0 => (
            "ScaledToZero",
            format!("scaled to 0 replicas; the objects exist: {at}"),
        ),
        (true, _, _) => ("AllReplicasReady", counts + &remarks(owned)),
        (_, true, _) => ("NotPlaced", why_unplaced(facts)),
        (_, _, Some((reason, message))) => (reason, message.clone()),
        (_, _, None) if is_undecided(owned) => ("Planning", PLANNING.to_owned()),
        (_, _, None) => ("ReplicasNotReady", with_first_missing(counts, facts)),
    }
}

/// The remarks of the first hosts, each text once.
fn remarks(owned: &OwnedWorkload) -> String {
    let mut hosts_by_remark = BTreeMap::new();
    for (member, host) in owned
        .hosts
        .iter()
        .filter(|(_, it)| it.is_placed() && it.lease_held)
    {
        if let Some(report) = host.report.as_ref().filter(|it| !it.message.is_empty()) {
            hosts_by_remark
                .entry(report.message.as_str())
                .or_insert(member.as_str());
        }
    }
    hosts_by_remark
        .into_iter()
        .take(NAMED_REMARKS)
        .flat_map(|(remark, member)| ["; ", member, ": ", remark])
        .collect()
}

fn missing_endpoint(owned: &OwnedWorkload) -> Option<(&'static str, String)> {
    let gap = owned
        .diagnosis
        .missing_endpoint
        .as_ref()
        .filter(|_| !owned.spec.suspend && !is_undecided(owned))?;
    let remedy = if owned.spec.edition < Level::EDITIONS {
        "the next edit at level 3 brings them together"
    } else {
        "limit the workload to one member with room for all its replicas"
    };
    Some((
        "ServiceWithoutEndpoints",
        format!(
            "{gap}: {remedy}; with a service mesh, annotate the Service with `{ENDPOINTS_ANNOTATION}: Anywhere`"
        ),
    ))
}

/// The Services that limit the hosts of a workload, as the end of a sentence.
fn why_together(owned: &OwnedWorkload) -> String {
    let names: Vec<_> = owned
        .spec
        .local_services()
        .iter()
        .map(|it| format!("'{}'", it.name))
        .collect();
    if names.is_empty() || owned.spec.edition < Level::EDITIONS {
        return String::new();
    }
    format!(
        "; replicas run only where they reach Service {}, locally or through gateways (`{ENDPOINTS_ANNOTATION}: Anywhere` lifts that)",
        names.join(", ")
    )
}

/// The faults in the hosts: refusals before failures, each with its member, the same words once.
fn failure(placed: &[&PlacementStatus]) -> Option<(&'static str, String)> {
    let of = |state: PlacementState| {
        let mut said: Vec<(&str, Vec<&str>)> = Vec::new();
        for it in placed.iter().filter(|it| it.state == state) {
            match said.iter_mut().find(|(message, _)| *message == it.message) {
                Some((_, members)) => members.push(&it.member),
                None => said.push((&it.message, vec![&it.member])),
            }
        }
        let said = said
            .iter()
            .map(|(message, members)| format!("{}: {message}", members.join(", ")));
        let said = said.collect::<Vec<_>>().join("; ");
        (!said.is_empty()).then_some(said)
    };
    let refused = of(PlacementState::Refused).map(|said| ("PlacementRefused", said));
    let failed = || of(PlacementState::Failed).map(|said| ("PlacementFailed", said));
    let unknown = || of(PlacementState::Unknown).map(|said| ("ControlPlaneDown", said));
    refused.or_else(failed).or_else(unknown)
}

/// The counts, and what the first host says that is not done: it need not be a replica.
fn with_first_missing(counts: String, facts: &Facts<'_>) -> String {
    // The host that runs a task knows more than the hosts that wait for it.
    let awaits_task = |member: &str| {
        let host = facts.owned.hosts.get(&member.parse::<MemberName>().ok()?)?;
        Some(host.report.as_ref()?.has_cause(Cause::TaskElsewhere))
    };
    let placed = facts.placed.iter();
    let lagging = placed
        .filter(|it| it.state == PlacementState::Applied)
        .min_by_key(|it| awaits_task(&it.member) == Some(true));
    match lagging {
        Some(it) if !it.message.is_empty() => format!("{counts}; {}: {}", it.member, it.message),
        Some(_) | None => counts,
    }
}

/// Whether the last plan is about an earlier generation. Without any plan yet, what was last
/// decided still holds.
fn is_undecided(owned: &OwnedWorkload) -> bool {
    let planned = owned.diagnosis.generation;
    planned.0 > 0 && planned < owned.generation
}

fn placement(facts: &Facts<'_>, nowhere: bool, at: &str) -> Finding {
    match facts.owned.diagnosis.unplaced {
        Some(_) => {
            let why = why_unplaced(facts) + &why_together(facts.owned);
            let reason = if facts.owned.diagnosis.is_queued() {
                "Queued"
            } else if facts.owned.diagnosis.is_between_hosts() {
                "Moving"
            } else if nowhere {
                "NoEligibleMember"
            } else {
                "NotAllPlaced"
            };
            Finding::new(PLACED, false, reason, why)
        }
        None if nowhere => Finding::new(PLACED, false, "Planning", PLANNING),
        None => Finding::new(
            PLACED,
            true,
            "Placed",
            format!("on {at}{}", why_together(facts.owned)),
        ),
    }
}

/// Whether the workload runs only where the law and the hosts' owners allow it. Running replicas
/// stay where they are if no other member may host them.
fn compliance(strays: &[(&str, &'static str, String)]) -> Finding {
    let said = strays.iter();
    let said = said.map(|(member, _, message)| format!("{member}: {message}"));
    match strays.first() {
        Some((_, reason, _)) => {
            let said = said.collect::<Vec<_>>().join("; ");
            Finding::new(COMPLIANT, false, reason, said)
        }
        None => Finding::new(
            COMPLIANT,
            true,
            "WithinRules",
            "no placement is known to be outside its grants or its domicile",
        ),
    }
}

/// Whether it survives what it must.
fn survivability(facts: &Facts<'_>) -> Finding {
    let must = facts.owned.spec.placement.survive;
    let must = must.unwrap_or(FailureDomain::Cluster);
    if let Some(kind) = facts.survives.filter(|kind| *kind >= must) {
        if !facts.drilled {
            return Finding {
                kind: SURVIVABLE,
                holds: ConditionStatus::Unknown,
                reason: NOT_DRILLED.to_owned(),
                message:
                    "other members are eligible; the leader is still checking whether they have capacity after a loss"
                        .to_owned(),
            };
        }
        let data = if facts.owned.spec.has_claims() && facts.owned.spec.data.is_none() {
            ", but the data in its claims does not"
        } else {
            ""
        };
        let message = format!("survives the loss of any one {kind}{data}");
        return Finding::new(SURVIVABLE, true, "AnotherHost", message);
    }
    let reason = match facts.gap {
        Some(Gap::NoHost { .. }) => "NoOtherHost",
        Some(Gap::NoRoom { .. }) => "NoRoom",
        Some(Gap::NoQuorum { .. }) => "NoQuorum",
        None => "NotPlanned",
    };
    let gap = facts
        .gap
        .map_or_else(|| PLANNING.to_owned(), ToString::to_string);
    let less = facts
        .survives
        .map(|kind| format!(", only of any one {kind}"));
    let less = less.unwrap_or_default();
    let message = format!("would not survive the loss of any one {must}{less}: {gap}");
    Finding::new(SURVIVABLE, false, reason, message)
}

fn stall(failed: Option<(&'static str, String)>, no_member: bool) -> Finding {
    match (failed, no_member) {
        (Some((reason, message)), _) => Finding::new(STALLED, true, reason, message),
        (None, true) => Finding::new(STALLED, true, "NoEligibleMember", ""),
        (None, false) => Finding::new(STALLED, false, "NotStalled", ""),
    }
}

/// Why no member runs it: the first members with what rules them out, and how many there are for
/// each reason if these are not all.
fn why_unplaced(facts: &Facts<'_>) -> String {
    let why = facts.owned.diagnosis.unplaced.as_deref();
    let why = why.unwrap_or("not decided yet");
    let named = facts.excluded.iter().take(NAMED_EXCLUSIONS);
    let mut members: Vec<String> = named
        .map(|exclusion| format!("{}: {}", exclusion.member, exclusion.message))
        .collect();
    let all: i32 = facts.excluded_by.values().sum();
    if usize::try_from(all).is_ok_and(|all| all > members.len()) {
        let reasons = facts.excluded_by.iter();
        let reasons = reasons.map(|(reason, count)| format!("{count} {reason}"));
        members.push(format!("in all {}", reasons.collect::<Vec<_>>().join(", ")));
    }
    if members.is_empty() {
        why.to_owned()
    } else {
        format!("{why} ({})", members.join("; "))
    }
}

/// The conditions of a workload that its owner deleted: what its hosts still have to remove.
pub(super) fn while_removed(placements: &[PlacementStatus]) -> Vec<Finding> {
    const REASON: &str = "Deleting";
    let pending = placements
        .iter()
        .map(|it| format!("{}: {}", it.member, it.message));
    let pending = pending.collect::<Vec<_>>().join("; ");
    let message = if pending.is_empty() {
        "the workload is being deleted".to_owned()
    } else {
        format!("the workload is being deleted: {pending}")
    };
    vec![
        Finding::new(READY, false, REASON, &*message),
        Finding::new(PLACED, false, REASON, &*message),
        Finding::new(PROGRESSING, true, REASON, message),
        Finding::new(STALLED, false, REASON, ""),
    ]
}

/// Every condition with the status `Unknown`.
pub(super) fn unknown(reason: &str, message: &str) -> Vec<Finding> {
    [READY, PLACED, SURVIVABLE, COMPLIANT, PROGRESSING, STALLED]
        .map(|kind| Finding {
            kind,
            holds: ConditionStatus::Unknown,
            reason: reason.to_owned(),
            message: message.to_owned(),
        })
        .to_vec()
}

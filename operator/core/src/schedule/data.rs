//! Chooses the primary and the followers of a workload with `spec.data`. A primary moves only to a member that has its data.

use std::{cmp::Reverse, time::Duration};

use super::{
    case::Case,
    endpoints::grants_gateway,
    filter::DRAINED,
    score::Order,
    select,
    wish::{Wish, Wishes},
};
use crate::{
    command::PlacementChange,
    data::{CopyReport, Lineage, lost_writes},
    grant::consent,
    id::MemberName,
    jurisdiction::allows,
    reason::Reason,
    slice::PlacementPhase,
    workload::DataRules,
};

/// The exclusions that forbid no copy in a member, and usually pass.
const PASSING: [&str; 5] = ["LeaseNotHeld", "Cordoned", DRAINED, "Tainted", "NoKey"];

/// The wishes for the primary, and why it is not placed as it should be.
pub(super) fn primary(
    case: &Case<'_>,
    rules: &DataRules,
    order: &Order,
) -> (Wishes, Option<String>) {
    let Some(lineage) = case.state.lineage(case.key) else {
        return first_primary(case, order);
    };
    let source = &lineage.source;
    let is_placed = case.placed.contains_key(source);
    if case.may_host(source) && (is_placed || !case.heard.is_unanswered(source)) {
        return start(case, source, Reason::WorkloadChanged);
    }
    let is_standby = case.state.prepared.get(case.key, source).is_some();
    match case.holds_lease(source) {
        true if is_placed => demote(case, lineage, rules),
        true if is_standby => hand_over(case, source),
        true | false => fail_over(case, lineage, rules),
    }
}

/// Prefers a member that followers can reach.
fn first_primary(case: &Case<'_>, order: &Order) -> (Wishes, Option<String>) {
    let callable = case.first(1, order, |name| case.could_hold_copy(name));
    match callable.first() {
        Some(name) if case.state.removals.of(case.key).next().is_none() => {
            start(case, name, Reason::FirstPlacement)
        }
        Some(_) | None => select::single(case),
    }
}

fn start(case: &Case<'_>, member: &MemberName, reason: Reason) -> (Wishes, Option<String>) {
    let other = case.state.may_run_elsewhere(case.key, member);
    if let Some(other) = other.filter(|_| !case.placed.contains_key(member)) {
        let waits = format!("waiting to be certain that its former primary in {other} has stopped");
        return (Wishes::new(), Some(waits));
    }
    let wish = Wish::run(case.counts.clone(), reason);
    ([(member.clone(), wish)].into(), None)
}

/// Stops a primary that has to leave its member, if it can serve a follower that is ready to take over.
fn demote(case: &Case<'_>, lineage: &Lineage, rules: &DataRules) -> (Wishes, Option<String>) {
    let (source, successors) = (&lineage.source, case.successors());
    let accepts = case.accepts_specification(source);
    if accepts == Some(true) && successors.iter().any(|(_, copy)| copy.is_current) {
        let wish = Wish::stop(case.why_not(source));
        let waits = format!("{source} hands its data over");
        return ([(source.clone(), wish)].into(), Some(waits));
    }
    if accepts != Some(false) {
        let waits = format!("its data stays in {source} until a follower has a current copy");
        return (Wishes::new(), Some(waits));
    }
    let after_ms = successors.first().and_then(|(_, copy)| copy.as_of_ms);
    let waits = format!(
        "{source} refuses the workload, so it cannot hand its data over: remove the cause and drain it, or {}",
        case.how_to_accept(after_ms)
    );
    let member = source.clone();
    let removal = (case.accepts_loss(lineage, rules) && case.successor().is_some()).then(|| {
        (
            source.clone(),
            Wish::stop(Reason::DataLost { member, after_ms }),
        )
    });
    (removal.into_iter().collect(), Some(waits))
}

/// Starts the first follower that has all writes. Returns to the source if no follower keeps up.
fn hand_over(case: &Case<'_>, source: &MemberName) -> (Wishes, Option<String>) {
    let (successors, handover) = (case.successors(), case.state.handover(case.key));
    let mut copies = successors.iter();
    if let Some((name, _)) =
        copies.find(|(_, it)| handover.is_some() && it.complete_for == handover)
    {
        return start(case, name, case.why_not(source));
    }
    let is_stalled = successors.iter().all(|(_, copy)| !copy.is_current);
    if is_stalled && case.may_hold_data(source) {
        return start(case, source, Reason::WorkloadChanged);
    }
    let step = match handover {
        Some(_) => "a follower has copied its last writes",
        None => "it has stopped taking writes",
    };
    let waits = format!("{source} hands its data over: waiting until {step}");
    (Wishes::new(), Some(waits))
}

/// Replaces a lost source by the newest copy, if that is within `maxLoss` or the user accepts the loss.
fn fail_over(case: &Case<'_>, lineage: &Lineage, rules: &DataRules) -> (Wishes, Option<String>) {
    let (source, successors) = (&lineage.source, case.successors());
    let newest = successors.first();
    if let Some(name) = case.blocked_follower().filter(|_| newest.is_none()) {
        let waits = format!(
            "{source} is lost, and {name} has a copy but is cordoned, tainted, silent or full: let it take over"
        );
        return (Wishes::new(), Some(waits));
    }
    let after_ms = newest.and_then(|(_, copy)| copy.as_of_ms);
    let lost_ms = case.state.source_lost_ms(lineage);
    let lag = after_ms.map(|it| Duration::from_millis(lost_ms.saturating_sub(it)));
    let is_accepted = case.accepts_loss(lineage, rules);
    if !is_accepted && lag.is_none_or(|lag| lag > rules.max_loss()) {
        let copy = match newest.zip(lag) {
            Some(((name, _), lag)) => {
                let (behind, most) = (lag.as_secs(), rules.max_loss().as_secs());
                format!(
                    "the copy in {name} is {behind} s behind, more than `data.maxLoss` of {most} s"
                )
            }
            None => "no follower reports a copy".to_owned(),
        };
        let accept = case.how_to_accept(after_ms);
        let waits = format!("{source} is lost, and {copy}: wait for {source}, or {accept}");
        return (Wishes::new(), Some(waits));
    }
    let Some(successor) = case.successor() else {
        return (Wishes::new(), Some(case.nobody()));
    };
    let member = source.clone();
    let (mut wishes, waits) = start(case, successor, Reason::DataLost { member, after_ms });
    if case.placed.contains_key(source) {
        wishes.insert(source.clone(), Wish::stop(case.why_not(source)));
    }
    (wishes, waits)
}

/// The rows that add and remove followers, and whether there are too few. A follower goes only when others have current copies, or when
/// its member may not hold the data.
pub(super) fn followers(
    case: &Case<'_>,
    wishes: &Wishes,
    order: &Order,
) -> (Vec<PlacementChange>, bool) {
    let wanted = usize::try_from(case.workload.spec.failover.standby).unwrap_or(usize::MAX);
    let mut usable: Vec<_> = case.followers().filter(|it| case.may_host(it)).collect();
    let missing = wanted.saturating_sub(usable.len());
    let Some((primary, row)) = case.placed.iter().next().filter(|_| !case.moves(wishes)) else {
        return (Vec::new(), missing > 0);
    };
    usable.retain(|name| case.copy_in(name).is_some_and(|it| it.is_current));
    let kept = usable.get(..wanted).filter(|_| case.holds_lease(primary));
    let surplus = case
        .prepared()
        .filter(|name| !case.state.keeps_data_in(case.key, name))
        .filter(|name| {
            case.forbids_copy(name)
                || case.refusing.contains_key(*name)
                || kept.is_some_and(|kept| !kept.contains(name))
        });
    let mut rows: Vec<_> = surplus
        .filter_map(|name| case.row(name.clone(), Wish::stop(case.standby_reason(name))))
        .collect();
    // A first copy from a primary that does not answer yet would fail, and be retried slowly.
    let is_serving = case.is_reported_ready(primary, row) && case.has_gateway(primary);
    if missing > 0 && is_serving {
        let is_new = |name: &MemberName| {
            case.state.prepared.get(case.key, name).is_none() && case.could_hold_copy(name)
        };
        let new = case.apart_first(&[primary].into(), missing, order, is_new);
        rows.extend(new.into_iter().filter_map(|name| {
            let row = case.row(name, Wish::stop(Reason::Standby))?;
            Some(PlacementChange {
                prepared: true,
                ..row
            })
        }));
    }
    (rows, missing > 0)
}

impl Case<'_> {
    fn moves(&self, wishes: &Wishes) -> bool {
        let mut wishes = wishes.iter();
        wishes.any(|(name, wish)| wish.share.is_some() != self.placed.contains_key(name))
    }

    fn followers(&self) -> impl Iterator<Item = &MemberName> {
        let lineage = self.state.lineage(self.key);
        self.prepared()
            .filter(move |name| lineage.is_none_or(|it| !it.has_own_writes(name)))
    }

    /// Whether the primary has applied the current specification; `None` until it reports on it.
    fn accepts_specification(&self, primary: &MemberName) -> Option<bool> {
        let Some(reports) = &self.heard.reports else {
            return Some(true);
        };
        let (report, row) = reports
            .get(self.key, primary)
            .zip(self.placed.get(primary))?;
        let is_current = report.is_about(row.epoch, self.workload.generation);
        is_current.then_some(report.phase != PlacementPhase::Refused)
    }

    fn accepts_loss(&self, lineage: &Lineage, rules: &DataRules) -> bool {
        let source = self.member(&lineage.source);
        source.is_some_and(|it| rules.accept_loss == Some(lineage.epoch_under(it.lease.epoch())))
    }

    fn how_to_accept(&self, after_ms: Option<u64>) -> String {
        let (namespace, name, lost) = (&self.key.namespace, &self.key.name, lost_writes(after_ms));
        format!("accept that {lost} with `kubectl hanse accept-loss {namespace}/{name}`")
    }

    /// The member to start after a loss. A follower without a report may still have a copy.
    fn successor(&self) -> Option<&MemberName> {
        let newest = self.successors().first().map(|(name, _)| *name);
        if newest.is_some() || self.blocked_follower().is_some() {
            return newest;
        }
        self.followers()
            .find(|name| self.may_host(name))
            .or_else(|| self.eligible.first())
    }

    /// A living follower with a copy. While there is no successor, it cannot take over.
    fn blocked_follower(&self) -> Option<&MemberName> {
        self.followers()
            .find(|name| self.holds_lease(name) && self.copy_in(name).is_some())
    }

    /// The followers that can take over, the newest copy first.
    fn successors(&self) -> Vec<(&MemberName, CopyReport)> {
        let mut copies: Vec<_> = self
            .followers()
            .filter(|name| self.may_host(name) && !self.heard.is_unanswered(name))
            .filter(|name| self.has_room(name))
            .filter_map(|name| Some((name, self.copy_in(name)?)))
            .collect();
        copies.sort_by_key(|(_, copy)| Reverse((copy.position, copy.as_of_ms)));
        copies
    }

    /// The complete copy that a follower reports. A simulation has no reports, and supposes a copy without lag.
    fn copy_in(&self, name: &MemberName) -> Option<CopyReport> {
        let Some(reports) = &self.heard.reports else {
            return Some(CopyReport {
                as_of_ms: Some(self.state.time_ms),
                is_current: true,
                complete_for: self.state.handover(self.key),
                ..CopyReport::default()
            });
        };
        let report = reports.get(self.key, name)?;
        let is_valid = self.state.prepared.get(self.key, name) == Some(&report.epoch)
            && report.phase != PlacementPhase::Refused;
        let copy = report.copy.as_deref().filter(|it| it.as_of_ms.is_some());
        copy.filter(|_| is_valid).cloned()
    }

    fn forbids_copy(&self, name: &MemberName) -> bool {
        let exclusion = self.excluded.get(name);
        !self.may_hold_data(name) || exclusion.is_some_and(|it| !PASSING.contains(&it.reason))
    }

    /// Whether both owners and the domicile allow the data in a member. Its first exclusion may hide these.
    fn may_hold_data(&self, name: &MemberName) -> bool {
        let needs = self.candidates.needs();
        self.member(name).is_some_and(|member| {
            needs.owners.allow(&needs.owner, &member.owner)
                && allows(&needs.domicile, &member.attributes.jurisdiction)
                && consent(&member.owner, &member.grants, self.key, &needs.kinds).is_ok()
        })
    }

    /// Whether a member could start the workload now, and serve its followers.
    fn could_hold_copy(&self, name: &MemberName) -> bool {
        !self.placed.contains_key(name)
            && self.may_host(name)
            && self.could_begin(name)
            && !self.heard.is_unanswered(name)
            && self.has_gateway(name)
    }

    fn has_gateway(&self, name: &MemberName) -> bool {
        self.member(name).is_some_and(|member| {
            let is_callable = member
                .gateway
                .as_ref()
                .is_some_and(|it| it.address.is_some());
            is_callable && grants_gateway(member, self.key, &self.candidates.needs().kinds)
        })
    }
}

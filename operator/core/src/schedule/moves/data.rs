//! Chooses the primary and the followers of a workload with `spec.data`. A primary moves only to a
//! member that has its data.

mod quorum;
pub(crate) mod taker;

use std::{cmp::Reverse, time::Duration};

use super::{
    desired::{Desired, DesiredShares, Selection, unchanged},
    modes, reasons, standby, tenure,
};
use crate::{
    cause::Cause,
    command::PlacementChange,
    data::{Choice, CopyReport, KeptFor, Lineage, Role, lost_writes},
    grant::consent,
    id::MemberName,
    jurisdiction::allows,
    level::Level,
    reason::Reason,
    report::PlacementPhase,
    schedule::{
        context::WorkloadContext,
        eligible::{endpoints::grants_gateway, filter::DRAINED},
        history::observations::DrillPhase,
        share::ranking,
    },
    workload::DataRules,
};

/// The exclusions that forbid no copy in a member, and usually pass.
const PASSING: [&str; 5] = ["LeaseNotHeld", "Cordoned", DRAINED, "Tainted", "NoKey"];

/// The difference between the wall clocks of the leader and a follower that the wait for a last
/// copy allows for.
const CLOCK_MARGIN: Duration = Duration::from_secs(1);

/// The desired for the primary, and why it is not placed as it should be.
pub(crate) fn primary(context: &WorkloadContext<'_>, rules: &DataRules) -> Selection {
    let Some(lineage) = context.view.state.lineage(context.key) else {
        return first_primary(context);
    };
    let source = &lineage.source;
    let is_placed = context.placed.contains_key(source);
    let choice = context.view.state.choice(context.key);
    if let Some(choice) = choice.filter(|choice| choice.accepts_loss) {
        return replace(context, source, choice);
    }
    let is_standby = context.is_standby(source);
    let is_full = is_standby && job_lacks_room(context, source);
    let may_start = !context.view.is_unresponsive(source) && !is_full;
    if may_stay(context, source) && (is_placed || may_start) {
        return start(context, source, Reason::WorkloadChanged);
    }
    match context.view.holds_lease(source) {
        true if is_placed => demote(context, lineage),
        true if is_standby => hand_over(context, source),
        true | false => match &lineage.quorum {
            Some(set) if !context.view.state.field_accepts_loss(context.key) => {
                quorum::fail_over(context, source, set)
            }
            Some(_) | None => fail_over(context, lineage, rules),
        },
    }
}

fn may_stay(context: &WorkloadContext<'_>, source: &MemberName) -> bool {
    context.may_host(source)
        && context.view.state.choice(context.key).is_none()
        && !hands_over_for_a_drill(context, source)
}

/// A job gives its room up when it stops, and its followers need none.
fn job_lacks_room(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    context.workload.spec.is_job() && !context.has_room(name)
}

fn waits_for_room() -> Selection {
    unchanged(Cause::NoRoom.with(reasons::NO_ROOM))
}

/// A return begins only with a follower that keeps up, so that a failed drill leaves `Placed` true.
/// A drill never shortens the wait for a lost primary.
fn hands_over_for_a_drill(context: &WorkloadContext<'_>, source: &MemberName) -> bool {
    let is_placed = context.placed.contains_key(source);
    let is_asked = match context.drill() {
        Some(DrillPhase::Away(member)) => member == source,
        Some(DrillPhase::Back(_)) => handover_targets(context).iter().any(|(name, copy)| {
            Some(*name) == context.returns_to() && (!is_placed || copy.keeps_up())
        }),
        None => false,
    };
    is_asked && context.view.holds_lease(source) && (is_placed || context.is_standby(source))
}

/// Prefers a member that followers can reach.
fn first_primary(context: &WorkloadContext<'_>) -> Selection {
    let callable = ranking::best(context, 1, |name| {
        could_hold_copy(context, name) && context.has_room(name)
    });
    match callable.first() {
        Some(name) if context.view.state.removals.of(context.key).next().is_none() => {
            start(context, name, Reason::FirstPlacement)
        }
        Some(_) | None => modes::single(context),
    }
}

fn start(context: &WorkloadContext<'_>, member: &MemberName, reason: Reason) -> Selection {
    let other = context.view.state.may_run_elsewhere(context.key, member);
    if let Some(other) = other.filter(|_| !context.placed.contains_key(member)) {
        let waits = format!("waiting to be certain that its former primary in {other} has stopped");
        return unchanged(Cause::BetweenHosts.with(waits));
    }
    let wanted = Desired::run(context.counts.clone(), reason);
    ([(member.clone(), wanted)].into(), None)
}

/// Stops a primary that has to leave its member, if it can serve a follower that is ready to take
/// over.
fn demote(context: &WorkloadContext<'_>, lineage: &Lineage) -> Selection {
    let (source, successors) = (&lineage.source, successors(context));
    let accepts = accepts_specification(context, source);
    let has_target = handover_targets(context)
        .iter()
        .any(|(_, copy)| copy.keeps_up());
    let lacks_only_room = !has_target
        && copies(context)
            .iter()
            .any(|(name, copy)| copy.keeps_up() && is_full_follower(context, name));
    // A job leaves a member that may not host it at once. It leaves a queue only for free room.
    let may_wait = lacks_only_room
        && context.verdicts.excluded.contains_key(source)
        && !context.verdicts.refusing.contains_key(source);
    if accepts == Some(true) && (has_target || may_wait) {
        if let Some(waits) = taker::awaited(context, source) {
            return unchanged(waits);
        }
        let wanted = Desired::stop(reason_to_leave(context, source));
        let waits = format!("{source} hands its data over");
        return (
            [(source.clone(), wanted)].into(),
            Some(Cause::BetweenHosts.with(waits)),
        );
    }
    if accepts != Some(false) && lacks_only_room {
        return waits_for_room();
    }
    if accepts != Some(false) {
        let waits = format!("its data stays in {source} until a follower has a current copy");
        return unchanged(waits);
    }
    let after_ms = successors.first().and_then(|(_, copy)| copy.as_of_ms);
    let waits = format!(
        "{source} refuses the workload, so it cannot hand its data over: remove the cause and drain it, or {}",
        how_to_accept(context, after_ms)
    );
    let member = source.clone();
    let removal = (context.view.state.field_accepts_loss(context.key)
        && successor(context).is_some())
    .then(|| {
        (
            source.clone(),
            Desired::stop(Reason::DataLost { member, after_ms }),
        )
    });
    (
        removal.into_iter().collect(),
        Some(Cause::LossNotAccepted.with(waits)),
    )
}

/// Starts the first follower that has all writes. Returns to the source if no follower keeps up.
fn hand_over(context: &WorkloadContext<'_>, source: &MemberName) -> Selection {
    let targets = handover_targets(context);
    let handover = context.view.state.handover(context.key);
    // Another follower may have the last writes a moment sooner, but has no pods.
    let prepared = context.view.state.taker(context.key).filter(|taker| {
        targets
            .iter()
            .any(|(name, copy)| name == taker && copy.keeps_up())
    });
    let mut copies = targets
        .iter()
        .filter(|(name, _)| prepared.is_none_or(|taker| taker == *name));
    if let Some((name, _)) = copies.find(|(_, copy)| has_last_writes(context, source, copy)) {
        return start(context, name, reason_to_leave(context, source));
    }
    let is_stalled = targets
        .iter()
        .all(|(_, copy)| !copy.is_current && !copy.is_busy);
    let has_full_follower = followers(context).any(|name| is_full_follower(context, name));
    if is_stalled && (has_full_follower || job_lacks_room(context, source)) {
        return waits_for_room();
    }
    if is_stalled && may_hold_data(context, source) {
        return start(context, source, Reason::WorkloadChanged);
    }
    let step = match handover {
        Some(_) => "a follower has copied its last writes",
        None => "it has stopped taking writes",
    };
    let waits = format!("{source} hands its data over: waiting until {step}");
    unchanged(Cause::BetweenHosts.with(waits))
}

/// Whether a follower has every write of a source that has stopped: its log has reached the
/// source's last position, and its movers have made a copy for this handover. Only a source of an
/// earlier release reports no position.
fn has_last_writes(context: &WorkloadContext<'_>, source: &MemberName, copy: &CopyReport) -> bool {
    let Some(handover) = context.view.state.handover(context.key) else {
        return false;
    };
    let driver = context.workload.spec.driver();
    let has_position = driver.is_some_and(|driver| driver.probe.position.is_some())
        && context.view.soft.reports.is_some()
        && context
            .view
            .member(source)
            .is_some_and(|row| row.level >= Level::SAFE_DATA);
    let has_last_copy = copy.complete_for == Some(handover);
    if !has_position {
        return has_last_copy;
    }
    report_of(context, source).is_some_and(|last| {
        (has_last_copy || !context.workload.spec.copies_volumes())
            && last.complete_for == Some(handover)
            && (copy.timeline, copy.position) >= (last.timeline, last.position)
    })
}

fn reason_to_leave(context: &WorkloadContext<'_>, source: &MemberName) -> Reason {
    match context.view.state.choice(context.key) {
        Some(_) if context.may_host(source) => Reason::MemberExcluded {
            member: source.clone(),
            message: "the workload's owner has promoted another copy".to_owned(),
        },
        Some(_) | None => reasons::for_leaving(context, source),
    }
}

/// Starts the very copy that the owner has chosen, and whose loss the owner has accepted. A running
/// source stops first.
fn replace(context: &WorkloadContext<'_>, source: &MemberName, choice: &Choice) -> Selection {
    let Some(chosen) = choice.member.as_ref().or_else(|| successor(context)) else {
        return unchanged(reasons::no_host(context));
    };
    let copy = report_of(context, chosen).unwrap_or_default();
    let as_of_ms = match choice.older {
        // Once the source has stopped, only a start ends the outage. The mover then names a copy
        // that is gone.
        Some(_) if !context.placed.contains_key(source) => choice.after_ms,
        Some(as_of) => choice
            .after_ms
            .filter(|_| copy.older.iter().any(|older| older.as_of == as_of)),
        None => copy.as_of_ms,
    };
    let is_diverged = context.view.state.role(context.key, chosen) == Some(Role::Diverged);
    // A primary that rewinds in place has its room already, and its member may be cordoned.
    let stays = chosen == source && may_hold_data(context, source);
    let obstacle = if !stays && !can_take_over(context, chosen) {
        Some("is cordoned, tainted, silent or full")
    } else if as_of_ms < choice.after_ms && !is_diverged {
        Some("does not report the copy that was chosen")
    } else {
        None
    };
    if let Some(obstacle) = obstacle {
        let waits = format!(
            "{chosen} is to replace {source}, but {obstacle}: let it take over, or promote another copy from `kubectl hanse copies {}`",
            context.key.argument()
        );
        return unchanged(waits);
    }
    if stays
        && context
            .view
            .state
            .removals
            .get(context.key, source)
            .is_some()
    {
        let waits = format!("waiting until its pods in {source} have stopped for the rewind");
        return unchanged(Cause::BetweenHosts.with(waits));
    }
    let loss = Reason::DataLost {
        member: source.clone(),
        after_ms: as_of_ms.or(choice.after_ms),
    };
    let (mut desired, waits) = start(context, chosen, loss.clone());
    if context.placed.contains_key(source) {
        // A source that refuses the workload cannot stay as a standby.
        let refuses = context.view.holds_lease(source)
            && accepts_specification(context, source) == Some(false);
        let reason = if refuses {
            loss
        } else {
            reason_to_leave(context, source)
        };
        desired.insert(source.clone(), Desired::stop(reason));
    }
    (desired, waits)
}

/// Replaces a lost source by the newest copy, if that is within `maxLoss` or the user accepts the
/// loss.
fn fail_over(context: &WorkloadContext<'_>, lineage: &Lineage, rules: &DataRules) -> Selection {
    if let Some(waits) = living_source(context, lineage) {
        return unchanged(waits);
    }
    let (source, successors) = (&lineage.source, successors(context));
    let newest = successors.first();
    let absence = if context.view.holds_lease(source) {
        "has its data and cannot host it"
    } else {
        "is lost"
    };
    let blocked = blocked_follower(context);
    if let Some(name) = blocked.filter(|_| newest.is_none()) {
        if is_full_follower(context, name) {
            return waits_for_room();
        }
        let waits = format!(
            "{source} {absence}, and {name} has a copy but is cordoned, tainted, silent or full: let it take over"
        );
        return unchanged(waits);
    }
    let after_ms = newest.and_then(|(_, copy)| copy.as_of_ms);
    let lost_ms = context
        .view
        .state
        .source_lost_ms(lineage)
        .max(resumed_ms(context));
    let lag = after_ms.map(|it| Duration::from_millis(lost_ms.saturating_sub(it)));
    let is_accepted = context.view.state.field_accepts_loss(context.key);
    let max_loss = match newest {
        Some((name, _)) if copies_slowly(context, name) => rules.max_loss_at(Duration::MAX),
        Some(_) | None => rules.max_loss(),
    };
    if !is_accepted && lag.is_none_or(|lag| lag > max_loss) {
        let copy = match newest.zip(lag) {
            Some(((name, _), lag)) => {
                let (behind, most) = (lag.as_secs(), max_loss.as_secs());
                format!(
                    "the copy in {name} is {behind} s behind, more than `data.maxLoss` of {most} s"
                )
            }
            None => "no follower reports a copy".to_owned(),
        };
        let accept = how_to_accept(context, after_ms);
        let newer = blocked.map_or_else(String::new, |name| {
            format!("; {name} has a newer copy but is cordoned, tainted, silent or full")
        });
        let waits =
            format!("{source} {absence}, and {copy}{newer}: wait for {source}, or {accept}");
        return unchanged(Cause::LossNotAccepted.with(waits));
    }
    let Some(successor) = successor(context) else {
        return unchanged(reasons::no_host(context));
    };
    let member = source.clone();
    let (mut desired, waits) = start(context, successor, Reason::DataLost { member, after_ms });
    if context.placed.contains_key(source) {
        desired.insert(
            source.clone(),
            Desired::stop(reasons::for_leaving(context, source)),
        );
    }
    (desired, waits)
}

/// Whether a follower has chosen a long automatic interval, which raises the default `maxLoss`.
fn copies_slowly(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let reports = context.view.soft.reports;
    let report = reports.and_then(|reports| reports.get(context.key, name));
    report.is_some_and(|report| report.causes.contains(&Cause::SlowCopies))
}

/// The time until which a lost source has run on promises; 0 if it has not.
fn resumed_ms(context: &WorkloadContext<'_>) -> u64 {
    let tenure = context.view.state.tenure(context.key);
    tenure.and_then(|tenure| tenure.resumed_ms).unwrap_or(0)
}

/// Why a lost source is not replaced while its mover answers a follower. Without a fence, only its
/// operators could have stopped the application, and these may be gone. With a fence, the next copy
/// has all writes.
fn living_source(context: &WorkloadContext<'_>, lineage: &Lineage) -> Option<String> {
    let (state, key, source) = (context.view.state, context.key, &lineage.source);
    if context.view.holds_lease(source)
        || !state.may_still_host(key, source)
        || state.is_host_given_up(key)
    {
        return None;
    }
    let (follower, copy) = copies(context)
        .into_iter()
        .find(|(name, copy)| copy.reaches_primary && context.view.holds_lease(name))?;
    if !context.workload.is_fenced_in(source) {
        let remedy = tenure::how_to_fail_over(context);
        return Some(format!(
            "{source} is lost and may still run it, because {follower} still reaches its volumes: {remedy}"
        ));
    }
    let patience = state.tenure(key)?.binding.patience.limit()?;
    let patient_until = Duration::from_millis(state.source_lost_ms(lineage)) + patience;
    let frozen = patient_until.max(Duration::from_millis(resumed_ms(context))) + CLOCK_MARGIN;
    let lacks_writes = Duration::from_millis(copy.as_of_ms?) < frozen;
    (lacks_writes && copy.keeps_up() && copy.is_current)
        .then(|| format!("{source} is lost: waiting until {follower} has copied its last writes"))
}

/// The rows that add and remove followers, and whether there are too few. A follower goes only when
/// others have current copies, or when its member may not hold the data.
pub(crate) fn follower_rows(
    context: &WorkloadContext<'_>,
    desired: &DesiredShares,
) -> (Vec<PlacementChange>, bool) {
    let wanted = standby::wanted(context);
    let mut usable: Vec<_> = followers(context)
        .filter(|name| context.may_host(name) && !has_diverged(context, name))
        .collect();
    let missing = wanted.saturating_sub(usable.len());
    if let Some(relay) = quorum::relay(context) {
        return (vec![relay], missing > 0);
    }
    let Some(primary) = context
        .placed
        .keys()
        .next()
        .filter(|_| !moves(context, desired))
        // A primary that has lost its volumes leaves the last copy in a follower.
        .filter(|primary| report_of(context, primary).is_none_or(|own| own.problem.is_none()))
    else {
        return (Vec::new(), missing > 0);
    };
    usable.retain(|name| copy_in(context, name).is_some_and(|it| it.is_current));
    // An application may need a commit to become ready, and a commit may need a follower.
    let answers = context.view.is_reported_ready(context.key, primary)
        || report_of(context, primary).is_some_and(|own| own.commits_wait)
        || awaits_job(context, primary);
    // Until a new primary answers, the other followers' reports are about its predecessor, which
    // may have the only other whole copy.
    let kept = usable
        .get(..wanted)
        .filter(|_| answers && context.view.holds_lease(primary));
    let surplus = context
        .standbys()
        .filter(|name| !context.view.state.keeps_data_in(context.key, name))
        .filter(|name| {
            forbids_copy(context, name)
                || refuses_copy(context, name)
                || kept.is_some_and(|kept| !kept.contains(name))
                    && !has_diverged(context, name)
                    && !has_saved_files(context, name)
        });
    let mut rows: Vec<_> = surplus
        .filter_map(|name| standby::row(context, name, false))
        .collect();
    // A first copy from a primary that does not answer yet would fail, and be retried slowly.
    let is_serving = answers && has_gateway(context, primary);
    if missing > 0 && is_serving {
        let is_new =
            |name: &MemberName| !context.is_standby(name) && could_hold_copy(context, name);
        let new = standby::best_apart(context, &[primary].into(), missing, is_new);
        rows.extend(
            new.iter()
                .filter_map(|name| standby::row(context, name, true)),
        );
    }
    (rows, missing > 0)
}

/// Whether the primary has created its job, which it does once its mover serves.
fn awaits_job(context: &WorkloadContext<'_>, primary: &MemberName) -> bool {
    let reports = context.view.soft.reports;
    let report = reports.and_then(|reports| reports.get(context.key, primary));
    let epoch = context.placed.get(primary).map(|row| row.epoch);
    context.workload.spec.is_job()
        && report.is_some_and(|report| Some(report.epoch) == epoch && report.awaits_job())
}

/// Whether a follower refuses the workload. A member that a job has left for lack of room keeps its
/// copy.
fn refuses_copy(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let reports = context.view.soft.reports;
    let report = reports.and_then(|reports| reports.get(context.key, name));
    context.verdicts.refusing.contains_key(name)
        && (!context.workload.spec.is_job()
            || report.is_some_and(|report| report.phase == PlacementPhase::Refused))
}

fn moves(context: &WorkloadContext<'_>, desired: &DesiredShares) -> bool {
    desired
        .iter()
        .any(|(name, wanted)| wanted.share.is_some() != context.placed.contains_key(name))
}

fn followers<'a>(context: &'a WorkloadContext<'_>) -> impl Iterator<Item = &'a MemberName> {
    let lineage = context.view.state.lineage(context.key);
    context
        .standbys()
        .filter(move |name| lineage.is_none_or(|it| !it.has_own_writes(name)))
}

/// Whether the primary has applied the current specification; `None` until it reports on it.
fn accepts_specification(context: &WorkloadContext<'_>, primary: &MemberName) -> Option<bool> {
    let Some(reports) = context.view.soft.reports else {
        return Some(true);
    };
    let (report, row) = reports
        .get(context.key, primary)
        .zip(context.placed.get(primary))?;
    let is_current = report.is_about(row.epoch, context.workload.generation);
    is_current.then_some(report.phase != PlacementPhase::Refused)
}

fn how_to_accept(context: &WorkloadContext<'_>, after_ms: Option<u64>) -> String {
    let (namespace, name, lost) = (
        &context.key.namespace,
        &context.key.name,
        lost_writes(after_ms),
    );
    format!("accept that {lost} with `kubectl hanse accept-loss {namespace}/{name}`")
}

/// The member to start after a loss. A follower without a report may still have a copy.
fn successor<'a>(context: &'a WorkloadContext<'_>) -> Option<&'a MemberName> {
    let newest = successors(context).first().map(|(name, _)| *name);
    if newest.is_some() || blocked_follower(context).is_some() {
        return newest;
    }
    followers(context)
        .find(|name| context.may_host(name))
        .or_else(|| context.shortlist.first())
}

/// A living follower that cannot take over, and whose copy is newer than that of every follower
/// that can.
fn blocked_follower<'a>(context: &'a WorkloadContext<'_>) -> Option<&'a MemberName> {
    let mut living = copies(context).into_iter();
    let (name, _) =
        living.find(|(name, copy)| context.view.holds_lease(name) && copy.as_of_ms.is_some())?;
    (!can_take_over(context, name)).then_some(name)
}

/// Whether a follower of a job could take over if it had room.
fn is_full_follower(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    job_lacks_room(context, name) && context.may_host(name) && !context.view.is_unresponsive(name)
}

fn can_take_over(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let (state, key) = (context.view.state, context.key);
    let confirms_stop = state
        .tenure(key)
        .is_some_and(|tenure| context.view.holds_lease(&tenure.host));
    context.may_host(name)
        && !context.view.is_unresponsive(name)
        // The waiting pods of the taker have taken its room.
        && (context.has_room(name) || state.taker(key) == Some(name))
        && (confirms_stop || state.is_successor(key, name))
}

/// The followers with their reports, the newest copy first. A position counts only within its
/// timeline.
fn copies<'a>(context: &'a WorkloadContext<'_>) -> Vec<(&'a MemberName, CopyReport)> {
    let mut copies: Vec<_> = followers(context)
        .filter_map(|name| Some((name, report_of(context, name)?)))
        .collect();
    // A host of an earlier release reports no timeline.
    let has_timelines = copies
        .iter()
        .all(|(_, copy)| copy.timeline > 0 || copy.position == 0);
    copies.sort_by_key(|(_, copy)| {
        let timeline = if has_timelines { copy.timeline } else { 0 };
        Reverse((timeline, copy.position, copy.as_of_ms))
    });
    copies
}

/// The followers that can take over after a loss, the newest copy first.
fn successors<'a>(context: &'a WorkloadContext<'_>) -> Vec<(&'a MemberName, CopyReport)> {
    let mut copies = copies(context);
    copies.retain(|(name, copy)| copy.as_of_ms.is_some() && can_take_over(context, name));
    copies
}

/// The followers to which the source may hand over.
fn handover_targets<'a>(context: &'a WorkloadContext<'_>) -> Vec<(&'a MemberName, CopyReport)> {
    let choice = context.view.state.choice(context.key);
    let chosen = choice.and_then(|choice| choice.member.as_ref());
    let chosen = chosen.or_else(|| {
        context
            .returns_to()
            .filter(|member| followers(context).any(|name| name == *member))
    });
    let mut copies = copies(context);
    copies.retain(|(name, _)| {
        chosen.is_none_or(|chosen| chosen == *name)
            && can_take_over(context, name)
            && !has_diverged(context, name)
    });
    copies
}

/// Whether a follower reports writes that the source lacks.
fn has_diverged(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let lineage = context.view.state.lineage(context.key);
    let source = lineage.filter(|lineage| context.placed.contains_key(&lineage.source));
    let source = source.and_then(|lineage| report_of(context, &lineage.source));
    report_of(context, name).is_some_and(|copy| copy.has_diverged(source.as_ref()))
}

/// Whether a follower has, or is about to save, files that a rejoin or a rewind replaces. No other
/// member may have them.
fn has_saved_files(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let lineage = context.view.state.lineage(context.key);
    let has_order = lineage.is_some_and(|lineage| lineage.consents.save.contains(name));
    let may_have_saved = context
        .workload
        .spec
        .data
        .as_ref()
        .is_some_and(|rules| rules.copies_volumes() && rules.rejoins());
    match copy_in(context, name) {
        Some(copy) => {
            copy.older
                .iter()
                .any(|older| older.reason == KeptFor::Replaced)
                || has_order && !copy.is_current
        }
        None => has_order || may_have_saved && context.view.holds_lease(name),
    }
}

/// The complete copy that a follower reports.
fn copy_in(context: &WorkloadContext<'_>, name: &MemberName) -> Option<CopyReport> {
    report_of(context, name).filter(|copy| copy.as_of_ms.is_some())
}

/// A member's report about its data in its present role. A simulation has no reports, and supposes
/// a copy without lag.
fn report_of(context: &WorkloadContext<'_>, name: &MemberName) -> Option<CopyReport> {
    let state = context.view.state;
    let Some(reports) = context.view.soft.reports else {
        return Some(CopyReport {
            as_of_ms: Some(state.time_ms),
            is_current: true,
            complete_for: state.handover(context.key),
            ..CopyReport::default()
        });
    };
    let report = reports.get(context.key, name)?;
    let placed = context.placed.get(name).map(|row| &row.epoch);
    let is_valid = placed.or_else(|| state.prepared.get(context.key, name)) == Some(&report.epoch)
        && report.phase != PlacementPhase::Refused;
    report.copy.as_deref().filter(|_| is_valid).cloned()
}

fn forbids_copy(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let exclusion = context.verdicts.excluded.get(name);
    !may_hold_data(context, name) || exclusion.is_some_and(|it| !PASSING.contains(&it.reason))
}

/// Whether both owners and the domicile allow the data in a member. Its first exclusion may hide
/// these.
fn may_hold_data(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let needs = context.candidates.needs();
    context.view.member(name).is_some_and(|member| {
        needs.owners.allow(&needs.owner, &member.owner)
            && allows(&needs.domicile, &member.attributes.jurisdiction)
            && consent(&member.owner, &member.grants, context.key, &needs.kinds).is_ok()
    })
}

/// Whether a member could start the workload now, and serve its followers. A job needs room only
/// when it starts.
fn could_hold_copy(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    !context.placed.contains_key(name)
        && context.may_host(name)
        && standby::could_prepare(context, name)
        && (context.workload.spec.is_job() || context.has_room(name))
        && !context.view.is_unresponsive(name)
        && has_gateway(context, name)
}

fn has_gateway(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    context.view.member(name).is_some_and(|member| {
        let is_callable = member
            .gateway
            .as_ref()
            .is_some_and(|it| it.address.is_some());
        is_callable && grants_gateway(member, context.key, &context.candidates.needs().kinds)
    })
}

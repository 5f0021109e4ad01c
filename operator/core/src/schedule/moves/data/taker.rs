//! Names the *taker*: the follower that creates the application's pods before it is placed. The pods
//! wait behind their fences, so their scheduling and their mounts take no time of the outage.

use super::{handover_targets, may_stay, successors};
use crate::{
    cause::{Cause, Wait},
    command::PlacementChange,
    data::CopyReport,
    id::MemberName,
    level::Level,
    reason::Reason,
    schedule::{
        context::WorkloadContext,
        moves::desired::{Desired, DesiredShares},
    },
    workload::Share,
};

/// The row that names another taker, or that ends the wait of the present taker's pods. `waits` is
/// the cause for which the workload is not placed.
pub(crate) fn row(
    context: &WorkloadContext<'_>,
    desired: &DesiredShares,
    waits: Option<&Wait>,
) -> Option<PlacementChange> {
    // A promotion ends the taker's part.
    let promotes = desired
        .iter()
        .any(|(name, wanted)| wanted.share.is_some() && !context.placed.contains_key(name));
    let needs_consent = waits.is_some_and(|wait| wait.cause == Cause::LossNotAccepted);
    let wanted = wanted(context).filter(|name| !needs_consent && creates_pods_early(context, name));
    let present = context.view.state.taker(context.key);
    if promotes || wanted == present {
        return None;
    }
    let share = wanted.map_or_else(Share::default, |_| context.counts.clone());
    let row = Desired::run(share, Reason::Standby).row(context, wanted.or(present)?)?;
    Some(PlacementChange {
        prepared: true,
        ..row
    })
}

/// Why a running primary does not stop for its handover yet.
pub(super) fn awaited(context: &WorkloadContext<'_>, source: &MemberName) -> Option<Wait> {
    let taker = of_handover(context).filter(|name| creates_pods_early(context, name))?;
    let (state, key) = (context.view.state, context.key);
    let epoch = *state.prepared.get(key, taker)?;
    let report = context.view.soft.reports?.get(key, taker).filter(|report| {
        state.taker(key) == Some(taker) && report.is_about(epoch, context.workload.generation)
    });
    let copy = report.and_then(|report| report.copy.as_deref());
    if report.is_some_and(|report| report.causes.contains(&Cause::PodsWait))
        && copy.is_some_and(CopyReport::keeps_up)
    {
        return None;
    }
    let problem = copy.and_then(|copy| copy.problem.as_deref());
    let remark = problem
        .or_else(|| report.map(|report| report.message.as_str()))
        .unwrap_or_default();
    let waits = format!(
        "{source} hands its data over once its pods in {taker} are ready to start, and runs on until then: {remark}"
    );
    Some(Cause::BetweenHosts.with(waits.trim_end_matches(": ").to_owned()))
}

/// The follower that a planned move leads to. The present taker stays while its copy is current: its
/// copies fail for a moment if a mover has to follow its pod to another node.
fn of_handover<'a>(context: &'a WorkloadContext<'_>) -> Option<&'a MemberName> {
    let targets = handover_targets(context);
    let present = context.view.state.taker(context.key);
    let kept = targets
        .iter()
        .find(|(name, copy)| Some(*name) == present && (copy.is_current || copy.is_busy));
    let chosen = kept.or_else(|| targets.iter().find(|(_, copy)| copy.keeps_up()));
    chosen.map(|(name, _)| *name)
}

fn wanted<'a>(context: &'a WorkloadContext<'_>) -> Option<&'a MemberName> {
    let (state, key) = (context.view.state, context.key);
    let source = &state.lineage(key)?.source;
    if state.choice(key).is_some_and(|choice| choice.accepts_loss) {
        return None;
    }
    if context.view.holds_lease(source) {
        return of_handover(context).filter(|_| !may_stay(context, source));
    }
    let patience = state.tenure(key)?.binding.patience;
    if patience.limit().is_none()
        || state.is_deferred(key)
        || !context.workload.is_fenced_in(source)
    {
        return None;
    }
    // Followers that still reach the primary take turns in having the newest copy.
    let successors = successors(context);
    let kept = successors
        .iter()
        .find(|(name, copy)| Some(*name) == state.taker(key) && copy.reaches_primary);
    kept.or_else(|| successors.first()).map(|(name, _)| *name)
}

/// Whether the pods in `member` would wait behind their fences. A forecast has no reports, and
/// creates no pods.
fn creates_pods_early(context: &WorkloadContext<'_>, member: &MemberName) -> bool {
    let level = context
        .view
        .member(member)
        .map(|row| row.level.min(context.view.state.level));
    level >= Some(Level::PREPARED_MOVES)
        && context.view.soft.reports.is_some()
        && context.counts.total() > 0
        && !context.workload.spec.early_sets().is_empty()
}

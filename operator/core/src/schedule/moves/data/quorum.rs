//! Replaces a lost primary with `data.commit: Quorum` by a follower that is proven to have every
//! acknowledged write.

use super::{can_take_over, followers, how_to_accept, start, successors};
use crate::{
    cause::{Cause, Wait},
    command::PlacementChange,
    data::Quorum,
    id::MemberName,
    schedule::{
        context::WorkloadContext,
        moves::{
            desired::{Desired, Selection, unchanged},
            reasons, standby,
        },
    },
};

pub(super) fn fail_over(
    context: &WorkloadContext<'_>,
    source: &MemberName,
    quorum: &Quorum,
) -> Selection {
    let complete = complete_followers(context, quorum);
    if complete.is_empty() {
        return unchanged(obstacle(context, source, quorum));
    }
    let reason = reasons::for_leaving(context, source);
    let (mut desired, waits) = match complete.iter().find(|name| can_take_over(context, name)) {
        Some(successor) => start(context, successor, reason.clone()),
        None => {
            let waits = format!(
                "{source} is lost, and the follower with all its writes cannot host: it hands its data over"
            );
            unchanged(Cause::BetweenHosts.with(waits))
        }
    };
    if context.placed.contains_key(source) {
        desired.insert(source.clone(), Desired::stop(reason));
    }
    (desired, waits)
}

/// The row that makes a follower with all writes the source of a handover, if no such follower can
/// host.
pub(super) fn relay(context: &WorkloadContext<'_>) -> Option<PlacementChange> {
    let state = context.view.state;
    let quorum = state.quorum(context.key)?;
    let complete = complete_followers(context, quorum);
    let is_needed = context.placed.is_empty()
        && state.choice(context.key).is_none()
        && !complete.iter().any(|name| can_take_over(context, name));
    standby::row(context, complete.first().filter(|_| is_needed)?, true)
}

/// The living followers that have every acknowledged write.
fn complete_followers<'a>(
    context: &'a WorkloadContext<'_>,
    quorum: &Quorum,
) -> Vec<&'a MemberName> {
    let living = followers(context).filter(|name| context.view.holds_lease(name));
    living.filter(|name| quorum.has_all_writes(name)).collect()
}

/// The reason why no follower starts, with the remedy.
fn obstacle(context: &WorkloadContext<'_>, source: &MemberName, quorum: &Quorum) -> Wait {
    let follows = |name: &MemberName| {
        context.view.holds_lease(name) && followers(context).any(|follower| follower == name)
    };
    let needed = quorum
        .witnesses()
        .filter(|name| !quorum.sealed.contains_key(*name) || quorum.has_all_writes(name));
    let (awaited, absent): (Vec<_>, Vec<_>) = needed.partition(|name| follows(name));
    let list = |names: &[&MemberName]| {
        let names: Vec<_> = names.iter().map(|name| name.as_str()).collect();
        names.join(", ")
    };
    if quorum.is_sealed && absent.is_empty() {
        return format!(
            "{source} is lost: waiting until the databases in {} report their last position; \
             if a database is down for good, promote a copy from `kubectl hanse copies {}`",
            list(&awaited),
            context.key.argument()
        )
        .into();
    }
    let after_ms = successors(context)
        .first()
        .and_then(|(_, copy)| copy.as_of_ms);
    let accept = how_to_accept(context, after_ms);
    Cause::LossNotAccepted.with(if quorum.is_sealed {
        let absent = list(&absent);
        format!(
            "{source} is lost, and acknowledged writes may be only in {absent}: wait, or {accept}"
        )
    } else {
        format!("{source} has its data and cannot host it: wait for {source}, or {accept}")
    })
}

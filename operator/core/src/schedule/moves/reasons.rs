//! The reason that each row of a plan records.

use crate::{
    cause::{Cause, Wait},
    id::MemberName,
    reason::Reason,
    schedule::{context::WorkloadContext, eligible::filter::DRAINED},
    state::Lease,
};

/// The status message of a workload that only lacks room.
pub(crate) const NO_ROOM: &str = "no member that may host it has room for it";

/// Why a host may no longer run the workload.
pub(crate) fn for_leaving(context: &WorkloadContext<'_>, name: &MemberName) -> Reason {
    let member = name.clone();
    match context.view.member(name).map(|member| member.lease) {
        Some(Lease::Lost { .. }) => return Reason::MemberLost { member },
        Some(Lease::Revoked { .. }) => return Reason::MemberRevoked { member },
        Some(Lease::Held { .. }) | None => {}
    }
    if let Some(message) = context.verdicts.refusing.get(name).cloned() {
        let observed = context.observations.and_then(|it| it.reason(name));
        return observed.unwrap_or_else(|| Reason::MemberRefused { member, message }.bounded());
    }
    let exclusion = context.verdicts.excluded.get(name);
    if exclusion.is_some_and(|it| it.reason == DRAINED) {
        return Reason::MemberDrained { member };
    }
    let message = match exclusion {
        Some(exclusion) => exclusion.message.clone(),
        None if context.drill().is_some() => "a drill moves the workload".to_owned(),
        None => String::new(),
    };
    Reason::MemberExcluded { member, message }.bounded()
}

/// Why a member gains replicas: the first reason for which another host loses replicas, or else a
/// change of the workload.
pub(crate) fn for_gaining(context: &WorkloadContext<'_>) -> Reason {
    match context.placed.keys().find(|name| !context.may_host(name)) {
        Some(name) => for_leaving(context, name),
        None if context.placed.is_empty() => Reason::FirstPlacement,
        None => unready_host(context)
            .or_else(|| without_edit(context))
            .unwrap_or(Reason::WorkloadChanged),
    }
}

/// Why an eligible host loses replicas: its surge ends, or else the workload changed.
pub(crate) fn for_shrinking(context: &WorkloadContext<'_>, name: &MemberName) -> Reason {
    let Some(row) = context.placed.get(name) else {
        return Reason::WorkloadChanged;
    };
    let covered = row.surge.as_ref().and_then(|it| it.covers.first().cloned());
    match (covered, &row.reason) {
        (Some(member), _) if !context.may_host(&member) => for_leaving(context, &member),
        (Some(_), _) if context.view.soft.silent.contains(name) => Reason::MemberSilent {
            member: name.clone(),
        },
        (None, _) | (Some(_), Reason::MemberReturned { .. } | Reason::MemberFree { .. }) => {
            without_edit(context).unwrap_or(Reason::WorkloadChanged)
        }
        (Some(member), Reason::MemberDrained { .. }) => Reason::MemberUncordoned { member },
        (Some(member), _) => Reason::MemberHeardAgain { member },
    }
}

/// The first host that has more replicas than it keeps ready.
fn unready_host(context: &WorkloadContext<'_>) -> Option<Reason> {
    let observations = context.observations?;
    context.placed.iter().find_map(|(name, row)| {
        let (most, message) = observations.limit_of(name)?;
        let (member, message) = (name.clone(), message.to_owned());
        (row.base().total() > most).then(|| Reason::MemberUnready { member, message }.bounded())
    })
}

/// Why the shares change without an edit since the last placement: an autoscaler is at its limit,
/// or the timetable applies.
fn without_edit(context: &WorkloadContext<'_>) -> Option<Reason> {
    let observations = context.observations?;
    let generation = context.workload.generation;
    if context
        .placed
        .values()
        .any(|row| row.epoch.0 < generation.0)
    {
        return None;
    }
    match &observations.limits_by_use {
        Some(limits) => Some(Reason::LimitReached {
            member: limits.busy.clone(),
        }),
        None => observations
            .wanted
            .map(|replicas| Reason::Timetable { replicas }),
    }
}

/// The status message of a workload that no member can take.
pub(crate) fn no_host(context: &WorkloadContext<'_>) -> Wait {
    let (view, verdicts) = (&context.view, &context.verdicts);
    let unresponsive = context.candidates.iter().find(|name| {
        view.is_unresponsive(name) && context.is_unused(name) && context.has_room(name)
    });
    if let Some(name) = unresponsive {
        let cause = if view.soft.control_planes_down.contains(name) {
            "its API server does not respond"
        } else {
            "it is silent"
        };
        return format!("{name} has room for it, but {cause}").into();
    }
    if verdicts.passed() > verdicts.refusing.len() {
        return Cause::NoRoom.with(NO_ROOM);
    }
    match view.state.members.len() + verdicts.refusing.len() - verdicts.passed() {
        0 => "the federation has no members".into(),
        1 => "the only member may not host it".into(),
        members => format!("none of the {members} members may host it").into(),
    }
}

//! A lost host keeps its placement until a successor can start. So a host that returns before then
//! goes on with the same pods.

use super::desired::Selection;
use crate::{
    cause::Wait,
    schedule::context::WorkloadContext,
    tenure::{Patience, Tenure},
};

pub(crate) fn keep_lost_host(context: &WorkloadContext<'_>, selection: Selection) -> Selection {
    let (state, key) = (context.view.state, context.key);
    let lost = state
        .tenure(key)
        .filter(|tenure| !context.view.holds_lease(&tenure.host));
    let Some(tenure) = lost else {
        return selection;
    };
    let (mut desired, mut waits) = selection;
    let host = &tenure.host;
    if !state.is_replaceable(key, host) {
        desired.retain(|member, wanted| member != host || wanted.share.is_some());
    }
    if state.is_deferred(key) {
        waits = Some(Wait::from(format!(
            "no operator of {host} answers, and the application runs on there while its followers promise not to start"
        )));
    } else if let Some(cause) = cause_for_a_person(context, tenure) {
        waits = Some(Wait::from(format!(
            "{host} is lost and may still run it, because {cause}: {}",
            how_to_fail_over(context)
        )));
    } else if state.is_patient(key, host) && state.is_host_given_up(key) {
        waits = Some(Wait::from(format!(
            "{host} is lost and may still run it, until `failover.after` has passed: {}",
            how_to_fail_over(context)
        )));
    }
    (desired, waits)
}

/// Why no time ends the wait.
fn cause_for_a_person(context: &WorkloadContext<'_>, tenure: &Tenure) -> Option<&'static str> {
    let (state, key) = (context.view.state, context.key);
    let can_start = |member: &&_| {
        context.view.holds_lease(member)
            && state
                .lineage(key)
                .is_none_or(|lineage| !lineage.has_own_writes(member))
    };
    let followers: Vec<_> = context.standbys().filter(can_start).collect();
    let knows_none =
        !followers.is_empty() && !followers.iter().any(|member| tenure.binding.admit(member));
    if state.is_host_given_up(key) {
        None
    } else if tenure.is_pinned {
        Some("it is pinned")
    } else if tenure.binding.patience != Patience::Unlimited {
        knows_none.then_some("it has not confirmed its new follower")
    } else if context.workload.spec.moves_after().is_none() {
        Some("`failover.after` is Never")
    } else {
        Some("it has not confirmed the shorter patience")
    }
}

pub(super) fn how_to_fail_over(context: &WorkloadContext<'_>) -> String {
    format!(
        "wait for it, or make sure that it is off and run `kubectl hanse promote {}`",
        context.key.argument()
    )
}

//! A `Single` job starts anew after the loss of its host, also in that same host. The objects of
//! the interrupted run may have failed.

use super::{
    desired::{Desired, Selection},
    reasons,
};
use crate::{cause::Cause, schedule::context::WorkloadContext, workload::Mode};

/// Removes the job from a lost host although no other member has room, and starts it in no member
/// that is still removing it.
pub(crate) fn restart_cleanly(context: &WorkloadContext<'_>, selection: Selection) -> Selection {
    if context.rules().mode != Mode::Single || !context.workload.is_open_job() {
        return selection;
    }
    let (mut desired, mut unplaced) = selection;
    for name in context.placed.keys() {
        if context.view.is_lost(name) && !context.may_host(name) {
            let removal = Desired::stop(reasons::for_leaving(context, name));
            desired.entry(name.clone()).or_insert(removal);
        }
    }
    for (name, removal) in context.view.state.removals.of(context.key) {
        let starts = desired
            .get(name)
            .is_some_and(|wanted| wanted.share.is_some());
        if starts && !removal.idle && !context.placed.contains_key(name) {
            desired.remove(name);
            let waits = format!("waiting until {name} has removed the interrupted run");
            unplaced = Some(Cause::BetweenHosts.with(waits));
        }
    }
    (desired, unplaced)
}

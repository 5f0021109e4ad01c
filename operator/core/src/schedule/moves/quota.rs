//! Takes the starts that a team's quota does not allow out of a selection. The ledger would skip their rows.

use super::desired::Selection;
use crate::{cause::Cause, schedule::context::WorkloadContext};

/// Keeps a job without quota waiting, and a `Duplicated` workload from further hosts.
pub(crate) fn within_quota(context: &WorkloadContext<'_>, selection: Selection) -> Selection {
    let (mut desired, mut unplaced) = selection;
    let mut starts = 0;
    desired.retain(|name, wanted| {
        if wanted.share.is_none() || context.placed.contains_key(name) {
            return true;
        }
        match context.view.state.quota_objection(context.key, starts + 1) {
            Some(objection) => {
                unplaced = Some(Cause::OverQuota.with(objection));
                false
            }
            None => {
                starts += 1;
                true
            }
        }
    });
    (desired, unplaced)
}

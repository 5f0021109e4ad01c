//! Removes from a plan the starts that a team's quota does not allow. The ledger would skip their
//! rows.

use std::collections::BTreeSet;

use super::desired::Selection;
use crate::{
    cause::Cause,
    id::{ObjectName, WorkloadKey},
    schedule::context::WorkloadContext,
    state::State,
};

/// The part of a team's quota that its first waiting job needs from the running jobs. Later jobs
/// leave that part alone, or else a stream of small jobs would keep a large job waiting for ever.
#[derive(Debug)]
pub(crate) struct Reservation {
    job: ObjectName,
    resources: BTreeSet<String>,
}

impl Reservation {
    /// `None` if the end of no job would let this job start.
    pub(crate) fn of(key: &WorkloadKey, state: &State) -> Option<Self> {
        let resources = state.awaited_from_jobs(key);
        (!resources.is_empty()).then(|| Self {
            job: key.name.clone(),
            resources,
        })
    }

    fn objection(&self, key: &WorkloadKey, state: &State) -> Option<String> {
        let is_held = state.would_take(key, &self.resources);
        is_held.then(|| {
            format!(
                "the job '{}' is ahead of it, and waits for the FederatedQuota of its namespace",
                self.job
            )
        })
    }
}

/// Keeps a job without quota waiting, and a `Duplicated` workload from further hosts.
pub(crate) fn within_quota(
    context: &WorkloadContext<'_>,
    selection: Selection,
    reservation: Option<&Reservation>,
) -> Selection {
    let (state, key) = (context.view.state, context.key);
    let (mut desired, mut unplaced) = selection;
    let mut starts = 0;
    desired.retain(|name, wanted| {
        if wanted.share.is_none() || context.placed.contains_key(name) {
            return true;
        }
        let objection = state.quota_objection(key, starts + 1);
        match objection.or_else(|| reservation?.objection(key, state)) {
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

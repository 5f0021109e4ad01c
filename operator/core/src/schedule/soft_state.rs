//! The inputs of a plan that are not in the ledger.

use std::{collections::BTreeSet, sync::Arc};

use super::history::observations::Observations;
use crate::{
    capacity::Capacities,
    id::{MemberName, NodeId},
    per_host::PerHost,
    report::PlacementReport,
};

static NOBODY: BTreeSet<MemberName> = BTreeSet::new();

static NO_SEATS: BTreeSet<NodeId> = BTreeSet::new();

/// The leader's soft state, borrowed for one plan. It ends with the term.
#[derive(Debug, Clone, Copy)]
pub struct SoftState<'a> {
    /// The conclusions from the behaviour of hosts over time.
    pub observations: &'a Observations,
    /// The members that are silent while their leases run, and for which other members surge.
    pub silent: &'a BTreeSet<MemberName>,
    /// The members that have not been heard in this term: none of these shares goes there.
    pub unheard: &'a BTreeSet<MemberName>,
    /// How much they can still run.
    pub capacities: &'a Capacities,
    /// How far hosts have come. `None`: all that is placed is taken to be ready.
    pub reports: Option<&'a PerHost<Arc<PlacementReport>>>,
    /// The members whose API servers are down, so that their reports are stale.
    pub control_planes_down: &'a BTreeSet<MemberName>,
    /// The seats whose ledgers answer nothing, though their members may be heard: they do not count
    /// for the quorum.
    pub silent_voters: &'a BTreeSet<NodeId>,
    /// The leader's wall clock, in seconds since 1970. Only for timetables of which `observations`
    /// say nothing yet.
    pub time: i64,
}

impl<'a> SoftState<'a> {
    /// Where every member has been heard, none is silent, and all that is placed is ready.
    #[must_use]
    pub fn of_all_heard(observations: &'a Observations, capacities: &'a Capacities) -> Self {
        Self {
            observations,
            silent: &NOBODY,
            unheard: &NOBODY,
            capacities,
            reports: None,
            control_planes_down: &NOBODY,
            silent_voters: &NO_SEATS,
            time: 0,
        }
    }

    /// The soft state once all is calm, with these capacities: no member is silent, and all
    /// placements are ready.
    pub(super) fn settled(self, capacities: &'a Capacities) -> Self {
        Self {
            silent_voters: self.silent_voters,
            time: self.time,
            ..Self::of_all_heard(self.observations, capacities)
        }
    }
}

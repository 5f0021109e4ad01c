//! What a plan rests on besides the ledger.

use std::{collections::BTreeSet, sync::Arc};

use super::history::observations::Observations;
use crate::{
    capacity::Capacities,
    id::{MemberName, NodeId},
    per_host::PerHost,
    slice::PlacementReport,
};

static NOBODY: BTreeSet<MemberName> = BTreeSet::new();

static NO_SEATS: BTreeSet<NodeId> = BTreeSet::new();

/// What the planner knows besides the ledger: soft state of the leader.
#[derive(Debug, Clone, Copy)]
pub struct SoftState<'a> {
    /// What was seen of hosts over time.
    pub observations: &'a Observations,
    /// The members that are silent though their leases run, and whose shares are to be placed elsewhere in addition.
    pub silent: &'a BTreeSet<MemberName>,
    /// The members that have not been heard in this term: none of these shares goes there.
    pub unheard: &'a BTreeSet<MemberName>,
    /// How much they can still run.
    pub capacities: &'a Capacities,
    /// How far hosts have come. `None`: all that is placed is taken to be ready.
    pub reports: Option<&'a PerHost<Arc<PlacementReport>>>,
    /// The members whose API servers are down: what they reported is out of date.
    pub control_planes_down: &'a BTreeSet<MemberName>,
    /// The seats whose ledgers answer nothing, though their members may be heard: they do not count for the quorum.
    pub silent_voters: &'a BTreeSet<NodeId>,
    /// The leader's wall clock, in seconds since 1970. Only for timetables of which `observations` say nothing yet.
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

    /// What will be heard in the end, with these capacities: who is silent is heard again, and all that is placed is ready.
    pub(super) fn settled(self, capacities: &'a Capacities) -> Self {
        Self {
            silent_voters: self.silent_voters,
            time: self.time,
            ..Self::of_all_heard(self.observations, capacities)
        }
    }
}

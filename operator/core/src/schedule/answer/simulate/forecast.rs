//! Forecasts whether the remaining members have room after a loss. The loss of each failure domain
//! is simulated on a copy of the state.
//!
//! All workloads of a lost domain need room at the same moment, so it is not enough to look for
//! room for each workload alone.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{outcome::Outcome, world::World};
use crate::{
    domain::FailureDomain,
    id::{MemberName, WorkloadKey},
    schedule::{
        Gap, SoftState,
        eligible::survival::{Domain, Survival},
    },
    state::State,
};

/// A workload's lack of room after a loss.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Shortage {
    /// The smallest kind of failure domain of which the loss of one leaves too little.
    pub domain: FailureDomain,
    /// The domain, and the missing replicas.
    pub gap: Gap,
}

/// The largest survivable failure and the obstacle to a larger one. `found` ignores room;
/// `shortage` may lower it.
#[must_use]
pub fn with_shortage<'a>(
    found: (Option<FailureDomain>, Option<&'a Gap>),
    shortage: Option<&'a Shortage>,
) -> (Option<FailureDomain>, Option<&'a Gap>) {
    match shortage {
        Some(Shortage { domain, gap }) if Some(*domain) <= found.0 => (domain.smaller(), Some(gap)),
        Some(_) | None => found,
    }
}

/// The losses that are still to be simulated, and the results so far.
#[derive(Debug)]
pub struct Forecast {
    /// Without any loss, once all is settled that is due anyway.
    before: Outcome,
    /// Plans one loss after another, each at the cost of its difference to the last.
    world: World,
    due: VecDeque<Loss>,
    shortages: OrdMap<WorkloadKey, Arc<Shortage>>,
}

#[derive(Debug)]
struct Loss {
    domain: FailureDomain,
    message: String,
    members: BTreeSet<MemberName>,
}

impl Forecast {
    /// Begins with `state`. Losses that the quorum does not survive are left out: nothing would be
    /// decided after them.
    #[must_use]
    pub fn new(state: &State, soft: SoftState<'_>) -> Self {
        let mut world = World::of(state.clone());
        world.settle(soft.settled(soft.capacities));
        let quorum = Survival::of_quorum(state, soft.silent_voters);
        Self {
            before: world.outcome(),
            due: losses(&world.state, quorum.survives),
            world,
            shortages: OrdMap::new(),
        }
    }

    /// Simulates the next loss, with the same soft state as at the beginning. Returns whether there
    /// was one left.
    pub fn simulate_next(&mut self, soft: SoftState<'_>) -> bool {
        let Some(loss) = self.due.pop_front() else {
            return false;
        };
        let before = &self.before.state;
        self.world.state = before.clone();
        self.world.state.suppose_lost(&loss.members);
        self.world.state.suppose_sealed(&loss.members);
        self.world.settle(soft.settled(soft.capacities));
        let after = self.world.outcome();
        let hosted = loss
            .members
            .iter()
            .flat_map(|name| before.placements.at(name));
        let moved = after.state.placements.changed_since(&before.placements);
        for key in hosted.chain(moved).collect::<BTreeSet<_>>() {
            let workload = after.state.workloads.get(key);
            let workload = workload.filter(|_| !self.shortages.contains_key(key));
            if workload.is_some_and(|workload| after.fails(&self.before, key, workload)) {
                let missing = after.obstacle(key);
                let gap = Gap::NoRoom {
                    without: loss.message.clone(),
                    missing: missing.to_owned(),
                };
                let domain = loss.domain;
                let shortage = Shortage { domain, gap };
                self.shortages.insert(key.clone(), shortage.into());
            }
        }
        true
    }

    /// The shortages found so far, by workload.
    #[must_use]
    pub fn shortages(&self) -> &OrdMap<WorkloadKey, Arc<Shortage>> {
        &self.shortages
    }
}

/// The domains up to a kind that run something, smallest first; one for the same members.
fn losses(state: &State, up_to: Option<FailureDomain>) -> VecDeque<Loss> {
    let mut seen = BTreeSet::new();
    let kinds = FailureDomain::ALL.into_iter();
    let kinds = kinds.filter(|kind| Some(*kind) <= up_to);
    let losses = kinds.flat_map(|domain| {
        let mut places: BTreeMap<Domain<'_>, BTreeSet<MemberName>> = BTreeMap::new();
        for (name, member) in state.members.iter().filter(|(_, it)| it.lease.is_held()) {
            let place = places.entry(Domain::of(domain, name, member));
            place.or_default().insert(name.clone());
        }
        places.into_iter().map(move |(place, members)| Loss {
            domain,
            message: place.to_string(),
            members,
        })
    });
    let hosts = |loss: &Loss| {
        let mut members = loss.members.iter();
        members.any(|name| state.placements.count_at(name) > 0)
    };
    losses
        .filter(|loss| hosts(loss) && seen.insert(loss.members.clone()))
        .collect()
}

//! Simulations: the planner on a changed copy of the state.
//!
//! ```text
//!  State ─► settled: what is due anyway ─┬─► change it ─► plan, apply, confirm, until nothing is left to plan ─┐
//!                                        └────────────────────── compare ◄────────────────────────────────────┘
//! ```
//!
//! In `simulate/`: `world`, the copy and its planner; `outcome`, the result of a simulation;
//! `forecast`, the loss of every failure domain in turn.
//!
//! A copy of the state is cheap, and nothing here reaches the ledger. A simulation shows the end of
//! a failover: lost members have stopped, and all other members have completed their removals.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use self::{
    outcome::{Outcome, holds_lease},
    world::World,
};
use super::alone;
use crate::{
    command::Attributes,
    domain::FailureDomain,
    grant::Grant,
    id::{MemberName, OwnerName, WorkloadKey},
    price::Price,
    schedule::{
        eligible::{
            rooms::Rooms,
            survival::{self, Gap},
        },
        history::observations::Observations,
        soft_state::SoftState,
    },
    state::{Rejection, State, Workload},
    workload::{Share, WorkloadSpec},
};

mod forecast;
mod outcome;
mod world;

pub use forecast::{Forecast, Shortage, with_shortage};

/// The workloads that an answer lists; the others are counted.
const MAX_LISTED: usize = 500;

/// Something that could happen.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Change {
    /// All members of one failure domain are lost.
    Lose {
        /// The kind of domain.
        domain: FailureDomain,
        /// The member, the region (of any provider), the provider or the owner.
        name: String,
    },
    /// Another cluster is admitted.
    Add {
        /// Its name.
        name: MemberName,
        /// Its owner.
        owner: OwnerName,
        /// Its labels, region and other attributes.
        attributes: Attributes,
        /// Its grants to other owners.
        grants: Vec<Grant>,
    },
    /// A workload is put or edited.
    Put {
        /// Its key.
        key: WorkloadKey,
        /// Its specification.
        spec: Box<WorkloadSpec>,
    },
}

/// Why there is no answer.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SimulateError {
    #[error("no member that holds its lease belongs to {domain} '{name}'")]
    NobodyLost { domain: FailureDomain, name: String },
    #[error("a member is called '{0}' already")]
    MemberExists(MemberName),
    #[error("workload '{key}' would be refused: {reason}")]
    Refused { key: WorkloadKey, reason: Rejection },
}

/// The effect of some changes on the workloads of one owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Simulation {
    /// The members that are lost by it.
    pub lost: BTreeSet<MemberName>,
    /// Too few voters would be left: nothing moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_quorum: Option<Gap>,
    /// The workloads that run elsewhere, do not run, or survive or cost something else than before,
    /// at most 500.
    pub workloads: BTreeMap<WorkloadKey, Difference>,
    /// The hourly price of these workloads before and after. A workload counts only if both its
    /// prices are known.
    #[serde(default)]
    pub price: (Price, Price),
    /// How many others of this owner there are.
    pub more: usize,
    /// How many workloads of other owners run elsewhere.
    pub others: usize,
    /// How many workloads of this owner would not run as they should, and do now.
    pub failing: usize,
}

/// The effect on one workload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    /// The members that run another share of it: before, and then.
    pub moves: BTreeMap<MemberName, Move>,
    /// Replicas that no member would run.
    pub missing: u32,
    /// Why it is not wholly placed, with the members that are ruled out as far as they are named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unplaced: Option<String>,
    /// The largest failure that it survives, before and after.
    pub survives: (Option<FailureDomain>, Option<FailureDomain>),
    /// Its hourly price before and after; `None` if a host has no prices.
    #[serde(default)]
    pub price: (Option<Price>, Option<Price>),
    /// Whether it would not run as it should, and does now.
    pub fails: bool,
}

/// A member's share of a workload, before and after.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Move {
    /// Before; `None` for nothing.
    pub from: Option<Share>,
    /// Then.
    pub to: Option<Share>,
}

/// The effect of these changes on the workloads of the owner of `asker`.
pub fn simulate(
    state: &State,
    soft: SoftState<'_>,
    asker: (&MemberName, &OwnerName),
    changes: &[Change],
) -> Result<Simulation, SimulateError> {
    let soft = soft.settled(soft.capacities);
    let mut world = World::of(state.clone());
    world.settle(soft);
    let before = world.outcome();
    for change in changes {
        world.happen(asker.0, change)?;
    }
    let observations = observations_after(changes, soft);
    let soft = SoftState {
        observations: &observations,
        ..soft
    };
    let no_quorum = survival::too_few_voters(&world.state, soft.silent_voters);
    if no_quorum.is_some() {
        // No quorum applies this plan, but its findings hold.
        world.plan(soft);
    } else {
        world.settle(soft);
    }
    let after = world.outcome();
    let members = before.state.members.keys();
    let lost =
        members.filter(|name| holds_lease(&before.state, name) && !holds_lease(&after.state, name));
    let mut simulation = Simulation {
        lost: lost.cloned().collect(),
        no_quorum,
        ..Simulation::default()
    };
    for (key, workload) in &*after.state.workloads {
        if let Some(difference) = difference(&before, &after, key, workload) {
            simulation.add(asker.1, key, difference);
        }
    }
    Ok(simulation)
}

/// The state after this workload is put at `home` and placed, and why it is not fully placed. Other
/// workloads do not move.
pub(crate) fn suppose_put(
    state: &State,
    soft: SoftState<'_>,
    home: &MemberName,
    key: &WorkloadKey,
    spec: &WorkloadSpec,
) -> Result<(State, Option<String>), SimulateError> {
    let capacities = Rooms::settled(state, soft.capacities);
    let mut world = World::of(alone(state, key));
    let (key, spec) = (key.clone(), Box::new(spec.clone()));
    let put = Change::Put {
        key: key.clone(),
        spec,
    };
    world.happen(home, &put)?;
    let observations = observations_after(&[put], soft);
    world.settle(SoftState {
        observations: &observations,
        ..soft.settled(&capacities)
    });
    let unplaced = world.outcome().unplaced(&key);
    Ok((world.state, unplaced))
}

/// The observations, with the timetables of the new workloads.
fn observations_after(changes: &[Change], soft: SoftState<'_>) -> Observations {
    let mut observations = soft.observations.clone();
    for change in changes {
        if let Change::Put { key, spec } = change {
            observations.put(key, spec, soft.time);
        }
    }
    observations
}

impl Simulation {
    fn add(&mut self, owner: &OwnerName, key: &WorkloadKey, difference: Difference) {
        if key.owner != *owner {
            self.others += usize::from(!difference.moves.is_empty());
            return;
        }
        self.failing += usize::from(difference.fails);
        if let (Some(before), Some(then)) = difference.price {
            self.price = (self.price.0.plus(before), self.price.1.plus(then));
        }
        if self.workloads.len() < MAX_LISTED {
            self.workloads.insert(key.clone(), difference);
        } else {
            self.more += 1;
        }
    }
}

/// `None` if nothing changes.
fn difference(
    before: &Outcome,
    after: &Outcome,
    key: &WorkloadKey,
    workload: &Workload,
) -> Option<Difference> {
    let (was, is) = (before.runs(key), after.runs(key));
    let names: BTreeSet<_> = was.keys().chain(is.keys()).collect();
    let moves = names.into_iter().filter_map(|name| {
        let (from, to) = (was.get(name).cloned(), is.get(name).cloned());
        (from != to).then(|| (name.clone(), Move { from, to }))
    });
    let moves: BTreeMap<_, _> = moves.collect();
    let survives = (before.survives(key), after.survives(key));
    let fails = after.fails(before, key, workload);
    let earlier = before.state.workloads.get(key);
    let is_edited = !earlier.is_some_and(|earlier| Arc::ptr_eq(&earlier.spec, &workload.spec));
    // Of the many that stay as they are, no price need be known.
    let as_before = moves.is_empty() && !fails && survives.0 == survives.1;
    if as_before && !is_edited {
        return None;
    }
    // A workload that runs nowhere costs nothing, if its price on the other side is known.
    let (old_price, new_price) = (before.price(key), after.price(key));
    let zero =
        |is_idle: bool, other: Option<Price>| other.filter(|_| is_idle).map(|_| Price::default());
    let price = (
        old_price.or_else(|| zero(was.is_empty(), new_price)),
        new_price.or_else(|| zero(is.is_empty(), old_price)),
    );
    let same = as_before && price.0 == price.1;
    (!same).then(|| Difference {
        moves,
        missing: after.missing(key, workload),
        unplaced: after.unplaced(key),
        survives,
        price,
        fails,
    })
}

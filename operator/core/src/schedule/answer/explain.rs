//! Explains a workload's placement member by member, on request.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    alone,
    simulate::{Shortage, with_shortage},
};
use crate::{
    capacity::{Capacity, Room},
    domain::FailureDomain,
    id::{Generation, MemberName, OwnerName, WorkloadKey},
    price::Price,
    schedule::{
        eligible::{
            affinity::Affinity,
            condition::{CelSubjects, Condition},
            filter::{self, FilterInput, HostedShare},
            needs::Needs,
            rooms::{self, Rooms},
            survival::Gap,
        },
        history::observations::{self, Observations},
        planner::Planner,
        soft_state::SoftState,
    },
    state::{Member, State, Workload},
    workload::Share,
};

/// The most members in an answer, hosts first. The rest are counted.
const MAX_LISTED: usize = 1_000;

/// Where a workload runs and why, member by member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The generation that this is about.
    pub generation: Generation,
    /// Why it is not wholly placed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unplaced: Option<String>,
    /// The largest kind of failure domain of which it survives the loss of any one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survives: Option<FailureDomain>,
    /// The obstacle to surviving a larger failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<Gap>,
    /// At most 1,000 members.
    pub members: BTreeMap<MemberName, Verdict>,
    /// How many others there are.
    pub more: usize,
}

/// A member's share of a workload, or why it has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    /// The member's owner.
    pub owner: OwnerName,
    /// Whether that is the workload's owner, whose members come first.
    pub own: bool,
    /// The number of workloads that it hosts. Among equal candidates, the lower number wins.
    pub hosts: usize,
    /// Its rank by each preference; lower is better. It decides before `own` and `hosts`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub preference: Vec<u64>,
    /// How well it meets these, from 0 to 100, if they have weights.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub score: Option<u64>,
    /// The hourly price of one replica, if the member has prices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Price>,
    /// Its share, and the reason for that placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<(Share, String)>,
    /// The reason and the message of the first filter that excludes it; `None` if it may host the
    /// workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excluded: Option<(String, String)>,
}

impl Explanation {
    /// Adds the shortage that a forecast found.
    #[must_use]
    pub fn with_shortage(self, shortage: Option<&Shortage>) -> Self {
        let (survives, gap) = with_shortage((self.survives, self.gap.as_ref()), shortage);
        let gap = gap.cloned();
        Self {
            survives,
            gap,
            ..self
        }
    }
}

/// The explanation; `None` if there is no such workload.
#[must_use]
pub fn explain(state: &State, soft: SoftState<'_>, key: &WorkloadKey) -> Option<Explanation> {
    let observations = soft.observations;
    let capacities = Rooms::settled(state, soft.capacities);
    let workload = state.workloads.get(key).filter(|row| !row.removed)?;
    let needs = Needs::of(key, workload);
    let condition = Condition::of(&needs);
    let replica = workload.spec.pods().one_of_each();
    let names: Vec<_> = listed(state, key);
    let more = state.members.len() - names.len();
    let affinity = Affinity::of(state, key);
    // A planner that knows only this workload.
    let mut planner = Planner::default();
    planner.plan(&alone(state, key), soft.settled(&capacities));
    let members = names.into_iter().map(|(name, member)| {
        let input = FilterInput {
            key,
            needs: &needs,
            condition: condition.as_ref(),
            subjects: &CelSubjects::default(),
            name,
            member,
            placed: state.placements.get(key, name).map(|_| HostedShare {
                is_refused: observations.leaves(key, name),
                may_leave_drained: true,
                is_awaited: observations.waits_for(key, workload, name),
            }),
            owes: state.owes_another(key, name),
        };
        let capacity = capacities.get(name).filter(|_| input.placed.is_none());
        let excluded = filter::first_objection(&input)
            .or_else(|| affinity.as_ref()?.objection(name))
            .map(|it| (it.reason.to_owned(), it.message))
            .or_else(|| refusal(observations, key, workload, name))
            .or_else(|| no_room(state, key, workload, name, capacity?));
        let share = state.placements.get(key, name);
        let preference = planner.preference(key, name);
        let verdict = Verdict {
            owner: member.owner.clone(),
            own: member.owner == key.owner,
            hosts: state.placements.count_at(name),
            score: needs.score(&preference),
            preference,
            price: member.attributes.prices.of(&replica),
            share: share.map(|row| (row.share.clone(), row.reason.to_string())),
            excluded,
        };
        (name.clone(), verdict)
    });
    let found = planner.found(key);
    Some(Explanation {
        generation: workload.generation,
        unplaced: found.and_then(|(diagnosis, _)| diagnosis.unplaced.clone()),
        survives: found.and_then(|(_, findings)| findings.survives),
        gap: found.and_then(|(_, findings)| findings.gap.clone()),
        members: members.collect(),
        more,
    })
}

/// The exclusion of a new host that lacks room for the smallest share.
fn no_room(
    state: &State,
    key: &WorkloadKey,
    workload: &Workload,
    name: &MemberName,
    capacity: &Capacity,
) -> Option<(String, String)> {
    let room = Room::of(capacity);
    let room = rooms::within(&room, name, key, state);
    let spec = &workload.spec;
    let ahead = workload.ahead(&spec.counts());
    let least = spec.pods().least(spec.placement.mode, &ahead);
    let is_full = !rooms::holds_any(&room, &least);
    is_full.then(|| (rooms::NO_ROOM.to_owned(), rooms::objection(&room, &least)))
}

fn refusal(
    observations: &Observations,
    key: &WorkloadKey,
    workload: &Workload,
    name: &MemberName,
) -> Option<(String, String)> {
    let message = observations.refusal(key, workload, name)?;
    Some((
        observations::REFUSED.to_owned(),
        observations::exclusion(message),
    ))
}

fn listed<'a>(state: &'a State, key: &WorkloadKey) -> Vec<(&'a MemberName, &'a Member)> {
    let hosts = |name: &MemberName| state.placements.get(key, name).is_some();
    let (first, others): (Vec<_>, Vec<_>) = state.members.iter().partition(|(name, _)| hosts(name));
    first.into_iter().chain(others).take(MAX_LISTED).collect()
}

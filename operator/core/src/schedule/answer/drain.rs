//! The progress of a drain: the workloads that are left on a member, and why each waits.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::alone;
use crate::{
    command::{PlacementChange, Scheduling},
    id::{MemberName, WorkloadKey},
    report::{PlacementPhase, PlacementReport},
    schedule::{eligible::rooms::Rooms, planner::Planner, soft_state::SoftState},
    state::{Removal, State},
    workload::Mode,
};

/// The workloads that an answer lists; the others are counted.
const MAX_LISTED: usize = 100;

/// How far the drain of a member has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    /// The member's `scheduling` in the ledger. A drain is under way only if it is `Drained`.
    pub scheduling: Scheduling,
    /// The remaining workloads, each with the reason for its wait. At most 100.
    pub left: BTreeMap<WorkloadKey, String>,
    /// How many others there are.
    pub more: usize,
}

/// How far the drain of `member` has come; `None` if there is no such member.
#[must_use]
pub fn drain(state: &State, soft: SoftState<'_>, member: &MemberName) -> Option<Drain> {
    let scheduling = state.members.get(member)?.attributes.scheduling;
    let capacities = Rooms::settled(state, soft.capacities);
    let settled = soft.settled(&capacities);
    let is_kept = |key| {
        state
            .removals
            .get(key, member)
            .is_some_and(Removal::keeps_copy)
    };
    let stops = state.removals.at(member).filter(|key| !is_kept(key));
    let all: BTreeSet<_> = state.placements.at(member).chain(stops).collect();
    let report = |key: &WorkloadKey, host: &MemberName| Some(&**soft.reports?.get(key, host)?);
    let left = all.iter().take(MAX_LISTED).map(|key| {
        let waits = if state.placements.get(key, member).is_some() {
            waits_for(state, key, member, |host| report(key, host))
                .unwrap_or_else(|| stays(state, settled, key, member))
        } else {
            stopping(report(key, member))
        };
        ((*key).clone(), waits)
    });
    Some(Drain {
        scheduling,
        left: left.collect(),
        more: all.len().saturating_sub(MAX_LISTED),
    })
}

fn stopping(report: Option<&PlacementReport>) -> String {
    match report.map(|report| report.message.as_str()) {
        Some(message) if !message.is_empty() => format!("stopping: {message}"),
        Some(_) | None => "stopping".to_owned(),
    }
}

/// The first host whose surge for `member` is not ready, or that no other copy is ready.
fn waits_for<'a>(
    state: &State,
    key: &WorkloadKey,
    member: &MemberName,
    report: impl Fn(&MemberName) -> Option<&'a PlacementReport>,
) -> Option<String> {
    let workload = state.workloads.get(key)?;
    let generation = workload.generation;
    let stays = |host: &MemberName| {
        let host = state.members.get(host);
        host.is_some_and(|host| host.attributes.scheduling != Scheduling::Drained)
    };
    let mut all = state.placements.of(key);
    if workload.spec.placement.mode == Mode::Duplicated && all.any(|(host, _)| stays(host)) {
        return Some("waits for another copy to be ready".to_owned());
    }
    let mut hosts = state.placements.of(key).filter(|(_, row)| {
        let surge = row.surge.as_ref();
        surge.is_some_and(|surge| surge.covers.contains(member))
    });
    hosts.find_map(|(host, row)| {
        let report = report(host).filter(|report| report.is_about(row.epoch, generation));
        match report {
            Some(report) if report.phase == PlacementPhase::Ready => None,
            Some(report) if !report.message.is_empty() => {
                Some(format!("waits for {host}: {}", report.message))
            }
            Some(_) | None => Some(format!("waits for {host} to be ready with its part")),
        }
    })
}

/// Why a workload stays on `member` although no surge is under way.
fn stays(state: &State, settled: SoftState<'_>, key: &WorkloadKey, member: &MemberName) -> String {
    let mut planner = Planner::default();
    let plan = planner.plan(&alone(state, key), settled);
    let leaves = |row: &PlacementChange| row.member == *member && row.share.is_none();
    if plan.iter().any(leaves) {
        return "waits for its turn".to_owned();
    }
    let found = planner.found(key);
    let unplaced = found.and_then(|(diagnosis, _)| diagnosis.unplaced.clone());
    let why = unplaced.unwrap_or_else(|| "no other member can take it".to_owned());
    format!("stays: {why}")
}

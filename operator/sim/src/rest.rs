//! Checks whether a federation has all its members, whether it is at rest, and whether its answers
//! hold. Each check names the missing fact.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    checkpoint::Told,
    id::{MemberName, WorkloadKey},
    jurisdiction::allows,
    level,
    state::{Lease, State},
};

use crate::{databases::Databases, faults::Machines, scene::Scene};

/// The reason for which the federation is incomplete: `None` once all `members` have joined and as
/// many as possible vote.
#[must_use]
pub fn not_grown(scene: &Scene, members: &[Machines]) -> Option<String> {
    let Some(newest) = &scene.newest_state() else {
        return Some("no replica runs".to_owned());
    };
    let is_siege = scene.with(|seen| seen.siege.is_some());
    let voters = if members.len() < 5 || is_siege { 3 } else { 5 };
    let known = (newest.members.len(), newest.voters.len());
    (known != (members.len(), voters))
        .then(|| format!("the ledger has {} members and {} voters", known.0, known.1))
}

/// The reason why the faults of a simulation with databases cannot begin: no write was
/// acknowledged.
#[must_use]
pub fn not_synchronous(scene: &Scene, _: &[Machines]) -> Option<String> {
    let has_writes = scene.with(|seen| seen.databases.as_ref().is_some_and(Databases::has_writes));
    (!has_writes).then(|| "no database has acknowledged a write".to_owned())
}

/// The reason for which the federation is not at rest: `None` once every member agrees with the
/// ledger, and the ledger has nothing left to do.
#[must_use]
pub fn not_at_rest(scene: &Scene, members: &[Machines]) -> Option<String> {
    let Some(newest) = &scene.newest_state() else {
        return Some("no replica runs".to_owned());
    };
    let (unwanted, gone) = scene.with(|seen| (seen.unwanted.clone(), seen.gone.clone()));
    let stays = |name: &str| unwanted.as_deref() != Some(name) && !gone.contains(name);
    let members = members.iter().filter(|machines| stays(&machines[0]));
    let mut machines = members.clone().flatten();
    let unaware = machines.find_map(|machine| unaware(scene, machine, newest));
    let names = || members.clone().filter_map(|machines| machines.first());
    unaware
        .or_else(|| names().find_map(|name| behind(scene, name, newest)))
        .or_else(|| unsettled(newest, stays, &gone))
        .or_else(|| unplaced(newest))
        .or_else(|| not_raised(scene, newest))
        .or_else(|| names().find_map(|name| differs(scene, name, newest)))
        .or_else(|| names().find_map(|name| unproven(scene, name)))
}

/// A lease that is not as it should be in the end, or something that a member which stays has to
/// remove.
fn unsettled(
    newest: &State,
    stays: impl Fn(&str) -> bool,
    gone: &BTreeSet<String>,
) -> Option<String> {
    let mut members = newest.members.iter();
    let lease = members.find_map(|(name, member)| {
        let is_settled = match member.lease {
            Lease::Held { .. } => stays(name.as_str()),
            Lease::Lost { fenced, .. } => fenced && gone.contains(name.as_str()),
            Lease::Revoked { fenced, .. } => fenced,
        };
        (!is_settled).then(|| format!("the lease of {name} is {:?}", member.lease))
    });
    lease.or_else(|| {
        let mut removals = newest.removals.iter();
        let owed = removals.find(|(_, hosts)| hosts.keys().any(|host| stays(host.as_str())));
        owed.map(|(key, _)| format!("{key} is not removed everywhere"))
    })
}

/// Whether the federation is at a lower level than the builds of all its voters know. The build of
/// a voter may be older than that of the operator that acts for its member.
fn not_raised(scene: &Scene, newest: &State) -> Option<String> {
    let next = level::next(newest)?;
    let level = |name: &MemberName| scene.with(|seen| Some(seen.running.get(name.as_str())?.level));
    let members = newest.members.iter();
    let mut voters = members.filter(|(_, row)| newest.is_voter(row));
    let is_due = voters.all(|(name, _)| level(name) >= Some(next));
    is_due.then(|| format!("the federation is not raised to level {next}"))
}

/// Whether a member has not found out yet that it is told what most voters signed.
fn unproven(scene: &Scene, name: &str) -> Option<String> {
    let told = scene.with(|seen| Some(seen.running.get(name)?.uplink.assurance().borrow().told))?;
    (told != Told::AsDecided).then(|| format!("what {name} is told is not proven: {told:?}"))
}

/// How the cluster of a member differs from what the member was told: by what runs, by what is left
/// of what ran, or by what its owner sees there.
fn differs(scene: &Scene, name: &str, newest: &State) -> Option<String> {
    let member: MemberName = name.parse().ok()?;
    scene.with(|seen| {
        let slice = seen.running.get(name)?.uplink.slice().borrow().clone()?;
        let cluster = seen.clusters.get(name)?;
        // A host keeps what nobody may run any more, and does not start it again.
        let placed = slice.placements.iter();
        let placed = placed.filter(|(key, _)| may_run(newest, key));
        let placed = placed.map(|(key, placement)| (key.clone(), placement.share.total()));
        let wanted: BTreeMap<_, _> = placed.filter(|(_, count)| *count > 0).collect();
        let placed: BTreeSet<_> = slice.placements.keys().cloned().collect();
        let mut ready: BTreeMap<WorkloadKey, u64> = BTreeMap::new();
        let clusters = seen.clusters.iter();
        let clusters = clusters.filter(|(name, _)| seen.unwanted.as_ref() != Some(name));
        for (key, count) in clusters.flat_map(|(_, cluster)| cluster.running()) {
            *ready.entry(key).or_default() += u64::from(count);
        }
        // The pending removals of a cluster that is gone are no longer shown, unless the owner has
        // deleted the object itself.
        let stays = |key: &WorkloadKey| slice.workloads.get(key).is_none_or(|row| !row.removed);
        let owned = slice.workloads.keys().filter(|key| stays(key));
        let owned = owned.map(|key| (key.clone(), ready.get(key).copied().unwrap_or_default()));
        let mut running = cluster.running();
        running.retain(|key, _| may_run(newest, key));
        unequal(name, "runs", &running, &wanted)
            .or_else(|| unequal(name, "has objects of", &cluster.hosted(), &placed))
            .or_else(|| unequal(name, "has inventories of", &cluster.inventories(), &placed))
            .or_else(|| {
                let mut shown = cluster.shown(&slice.members.get(&member)?.owner);
                shown.retain(|key, _| stays(key));
                unequal(name, "shows as ready", &shown, &owned.collect())
            })
    })
}

fn unequal<T: PartialEq + std::fmt::Debug>(
    name: &str,
    what: &str,
    is: &T,
    should: &T,
) -> Option<String> {
    (is != should).then(|| format!("{name} {what} {is:?} instead of {should:?}"))
}

/// Whether an operator has not received what the ledger has.
fn unaware(scene: &Scene, machine: &str, newest: &State) -> Option<String> {
    let slice = scene.with(|seen| {
        let running = seen.running.get(machine)?;
        let slice = running.uplink.slice().borrow().clone();
        slice.map(|slice| slice.federation.clone())
    });
    let Some(slice) = slice else {
        return Some(format!("{machine} has no slice"));
    };
    let what = || format!("the slice of {machine} is of {}", slice.index);
    (slice.head != newest.head).then(|| format!("{}, not of {}", what(), newest.index))
}

/// Whether a member is none in the ledger, or is a voter that has not received all of it.
fn behind(scene: &Scene, name: &str, newest: &State) -> Option<String> {
    let end = newest.index;
    let row = newest.members.iter().find(|(it, _)| it.as_str() == name);
    let Some((_, member)) = row else {
        return Some(format!("{name} is no member"));
    };
    let index = scene.states().get(name).map_or(0, |state| state.index);
    (newest.is_voter(member) && index != end)
        .then(|| format!("the replica of {name} is at {index}, not at {end}"))
}

/// Whether any member is where a workload may run.
fn may_run(state: &State, key: &WorkloadKey) -> bool {
    let workload = state.workloads.get(key);
    workload.is_some_and(|workload| {
        let domicile = &workload.spec.placement.domicile;
        let mut members = state.members.values().filter(|it| it.lease.is_held());
        members.any(|member| allows(domicile, &member.attributes.jurisdiction))
    })
}

/// A workload that could run and does not.
fn unplaced(state: &State) -> Option<String> {
    state.workloads.iter().find_map(|(key, workload)| {
        let is_wanted = !workload.removed && workload.spec.counts().total() > 0;
        let is_missing = may_run(state, key) && is_wanted && !state.placements.has(key);
        is_missing.then(|| format!("{key} is not placed"))
    })
}

/// Whether what clients were answered holds in the ledger.
pub fn answers_hold(scene: &Scene) -> Result<(), String> {
    let newest = scene.newest_state();
    let state = newest.ok_or("no replica runs")?;
    scene.with(|seen| {
        seen.history.is_linearizable()?;
        seen.history.is_kept_by(&state)
    })
}

//! Builds each row of a slice from the ledger's state and the members' reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use litemap::LiteMap;

use super::{
    AssignedPlacement, FederationView, Heard, HostStanding, HostState, MemberView, OwnedWorkload,
    Standing,
};
use crate::{
    command::{Failure, Scheduling},
    id::{Digest, MemberName, WorkloadKey},
    quorum::votes,
    reason::Reason,
    state::{State, Workload},
    suspicion::Suspects,
    workload::{ManifestId, Mode},
};

pub(super) fn federation(
    state: &State,
    standing: &Standing,
    leader: &MemberName,
    term: u64,
) -> Option<FederationView> {
    let voters = state.voters.iter();
    let voters: Vec<_> = voters.filter_map(|node| state.member_at(*node)).collect();
    let names = voters.iter().map(|(name, _)| (*name).clone());
    let silent = voters
        .iter()
        .filter(|(_, member)| !votes(member, &standing.silent_voters));
    Some(FederationView {
        id: state.federation?,
        index: state.index,
        head: state.head,
        term,
        level: state.level,
        succession: state.succession,
        leader: leader.clone(),
        voters: names.collect(),
        timings: state.timings,
        silent_voters: silent.map(|(name, _)| (*name).clone()).collect(),
        drilled: standing.drilled,
        motions: state.pending_motions(),
        readers_changed: state.trust.readers_changed,
    })
}

pub(super) fn member(state: &State, name: &MemberName) -> Option<MemberView> {
    let row = state.members.get(name)?;
    Some(MemberView {
        zones: row.zones.clone(),
        gateway: row.gateway.clone(),
        owner: row.owner.clone(),
        key: row.key,
        vouched: row.voucher.is_some(),
        is_witness: row.is_witness(),
        rescue_until_ms: row.trust.rescue.map(|rescue| rescue.expires_ms),
        attributes: row.attributes.clone(),
        version: row.version.clone(),
        level: row.level,
        memory: row.memory,
        lease: row.lease,
        seat: row.seat.clone(),
        placements: state.placements.count_at(name),
    })
}

pub(super) fn heard(standing: &Standing, name: &MemberName) -> Heard {
    let Suspects { silent, covered } = &standing.suspects;
    let control_plane_down = standing.control_planes_down.contains(name);
    let silent = silent.contains(name) && !control_plane_down;
    Heard {
        silent,
        held_back: silent && !covered.contains(name),
        control_plane_down,
        standbys: standing.standbys.get(name).copied().unwrap_or(0),
    }
}

pub(crate) fn placement(
    state: &State,
    key: &WorkloadKey,
    member: &MemberName,
) -> Option<Arc<AssignedPlacement>> {
    let workload = state.workloads.get(key)?;
    let placed = state.placements.get(key, member);
    let placed = placed.map(|row| (row.share.clone(), row.epoch, false));
    let prepared = || {
        let epoch = state.prepared.get(key, member)?;
        Some((workload.spec.counts().idle(), *epoch, true))
    };
    let (mut share, epoch, prepared) = placed.or_else(prepared)?;
    if workload.rollout.is_some() {
        state.complete_share(key, member, &mut share);
        if prepared {
            share = share.idle();
        }
    }
    Some(Arc::new(AssignedPlacement {
        share,
        epoch,
        prepared,
        role: state.role(key, member),
        orders: state.orders(key, member),
        generation: workload.generation,
        proof: workload.proof.clone(),
        home: workload.home.clone(),
        completed: completed(workload, member),
        failed: failed(workload, member),
        rollout: state.assigned_revision(key, member).map(Box::new),
        restarts: workload.restarts.clone(),
    }))
}

/// The objects that `member` need not run again: it completed them itself or, unless every member
/// runs its own, any member did.
fn completed(workload: &Workload, member: &MemberName) -> BTreeMap<ManifestId, Digest> {
    let completed = workload.completed.iter();
    completed
        .filter(|(_, completion)| concerns(workload, member, &completion.members))
        .map(|(id, completion)| (id.clone(), completion.manifest))
        .collect()
}

/// The failed objects that `member` must not run again, by the same rule.
fn failed(workload: &Workload, member: &MemberName) -> BTreeMap<ManifestId, Failure> {
    let failed = workload.failed.iter();
    failed
        .filter(|(_, task)| concerns(workload, member, &task.members))
        .map(|(id, task)| (id.clone(), task.failure.clone()))
        .collect()
}

/// Whether the end of a task in these members is its end for `member`.
fn concerns(workload: &Workload, member: &MemberName, ended_in: &BTreeSet<MemberName>) -> bool {
    workload.spec.placement.mode != Mode::Duplicated
        || ended_in.contains(member)
        || ended_in.is_empty()
}

pub(super) fn workload(
    state: &State,
    standing: &Standing,
    key: &WorkloadKey,
) -> Option<Arc<OwnedWorkload>> {
    let row = state.workloads.get(key)?;
    Some(Arc::new(OwnedWorkload {
        proof: row.proof.clone(),
        spec: row.newest().clone(),
        rollout: { row.rollout.as_ref() }.map(|rollout| rollout.progress.clone().into()),
        generation: row.generation,
        home: row.home.clone(),
        born: row.born,
        removed: row.removed,
        lineage: row.lineage.clone(),
        drill: row.drill.clone(),
        records: row.records.clone(),
        tenure: row.tenure.clone(),
        hosts: hosts(state, standing, key),
        diagnosis: standing.diagnoses.get(key).cloned().unwrap_or_default(),
        shortage: standing.shortages.get(key).cloned(),
        name_reports: { standing.name_reports.of(key) }
            .filter(|(server, _)| {
                { state.members.get(*server) }.is_some_and(|member| member.lease.is_held())
            })
            .map(|(server, report)| (server.clone(), report.clone()))
            .collect(),
    }))
}

fn host(
    state: &State,
    standing: &Standing,
    covered: &BTreeSet<&MemberName>,
    member: &MemberName,
) -> HostState {
    let row = state.members.get(member);
    let scheduling = row.map(|row| row.attributes.scheduling);
    if covered.contains(member) && standing.suspects.silent.contains(member) {
        HostState::Covered
    } else if standing.control_planes_down.contains(member) {
        HostState::ControlPlaneDown
    } else if scheduling == Some(Scheduling::Drained) {
        HostState::Drained
    } else {
        HostState::Well
    }
}

fn hosts(
    state: &State,
    standing: &Standing,
    key: &WorkloadKey,
) -> LiteMap<MemberName, HostStanding> {
    // The status of a member that has the objects and runs no replica.
    let idle = |member: &MemberName, epoch| HostStanding {
        replicas: 0,
        surge: 0,
        host: HostState::Well,
        epoch,
        reason: None,
        removing: false,
        standby: false,
        lease_held: { state.members.get(member) }.is_some_and(|row| row.lease.is_held()),
        report: { standing.reports.get(key, member) }.map(|report| report.as_ref().clone()),
    };
    let rows = || state.placements.of(key);
    let surges = rows().filter_map(|(_, row)| row.surge.as_ref());
    let covered: BTreeSet<&MemberName> = surges.flat_map(|surge| &surge.covers).collect();

    let removals = state.removals.of(key).map(|(member, removal)| {
        let mut row = HostStanding {
            removing: true,
            ..idle(member, removal.epoch)
        };
        // A member in which nothing runs has no address to offer.
        if let Some(report) = row.report.as_mut().filter(|_| removal.idle) {
            report.endpoints = None;
        }
        (member.clone(), row)
    });
    let placements = rows().map(|(member, placement)| {
        let surge = placement.surge.as_ref();
        let row = HostStanding {
            replicas: placement.share.total(),
            surge: surge.map_or(0, |surge| surge.share.total()),
            host: host(state, standing, &covered, member),
            reason: Some(placement.reason.clone()),
            ..idle(member, placement.epoch)
        };
        (member.clone(), row)
    });
    let standbys = state.prepared.of(key).map(|(member, epoch)| {
        let row = HostStanding {
            host: host(state, standing, &covered, member),
            reason: Some(Reason::Standby),
            standby: true,
            ..idle(member, *epoch)
        };
        (member.clone(), row)
    });
    removals.chain(placements).chain(standbys).collect()
}

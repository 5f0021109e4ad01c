//! The free capacity of each member: the capacity in its last report, minus the placements since
//! that report.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    capacity::{Capacities, Capacity, HostNamespace, ImageNumber, Room, granted},
    grant::consent,
    id::{Epoch, MemberName, WorkloadKey},
    per_host::changed_keys,
    state::State,
    workload::Demands,
};

/// The rooms of the members that report their capacity.
///
/// A placement takes room from when it is planned: otherwise many workloads that come together
/// would all go where there was room for one. It is in the member's own measure once the member
/// says that this covers it.
#[derive(Debug, Default)]
pub(crate) struct Rooms {
    reported: Capacities,
    /// The placements since each member's report.
    recent: BTreeMap<MemberName, BTreeMap<WorkloadKey, Recent>>,
    /// Each member's reported room, less `recent`.
    left: BTreeMap<MemberName, Room>,
    /// The members whose room is to be computed again.
    stale: BTreeSet<MemberName>,
    /// The rooms that the current plan makes smaller.
    planned: BTreeMap<MemberName, Room>,
    /// The rooms after a preemption for the workload that is being planned.
    lent: BTreeMap<MemberName, Room>,
}

/// A placement that its host's report does not cover yet.
#[derive(Debug, PartialEq, Eq)]
struct Recent {
    epoch: Epoch,
    demands: Demands,
    /// The namespace whose quota it uses, where that matters.
    namespace: Option<HostNamespace>,
}

/// The namespace to which the objects of a workload go in `member`; `None` if it does not consent
/// to it, or if there are no quotas: neither any that the member reports, nor any that it sets for
/// guests.
fn namespace_in(
    member: &MemberName,
    key: &WorkloadKey,
    state: &State,
    has_quotas: bool,
) -> Option<HostNamespace> {
    let (workload, member) = (state.workloads.get(key)?, state.members.get(member)?);
    let mut grants = member.grants.iter();
    let limits_guests = member.owner != key.owner && grants.any(|it| !it.limits.quota.is_empty());
    if !has_quotas && !limits_guests {
        return None;
    }
    let kinds = workload.spec.kinds();
    let consent = consent(&member.owner, &member.grants, key, &kinds).ok()?;
    Some(HostNamespace {
        quota: granted(&consent.limits.quota),
        name: consent.namespace,
    })
}

/// The `room` of `member` for the pods of a workload.
pub(crate) fn within<'a>(
    room: &'a Room,
    member: &MemberName,
    key: &WorkloadKey,
    state: &State,
) -> Cow<'a, Room> {
    room.within(namespace_in(member, key, state, room.has_quotas()))
}

impl Rooms {
    /// Records the members' capacities. Returns whether the images of any member changed.
    pub(crate) fn report(&mut self, state: &State, capacities: &Capacities) -> bool {
        let mut others = false;
        let before = std::mem::replace(&mut self.reported, capacities.clone());
        for name in changed_keys(&before, capacities) {
            self.stale.insert(name.clone());
            let [had, has] = [&before, capacities].map(|all| all.get(name));
            others |= had.map(|it| &it.images) != has.map(|it| &it.images);
            let covers = |capacities: &Capacities| {
                let capacity = capacities.get(name)?;
                Some((capacity.covers, capacity.quotas.is_empty()))
            };
            match (covers(&before), covers(capacities)) {
                (_, None) => drop(self.recent.remove(name)),
                (Some((before, had_none)), Some((now, has_none)))
                    if before <= now && had_none == has_none =>
                {
                    let recent = self.recent.entry(name.clone()).or_default();
                    recent.retain(|_, recent| recent.epoch.0 > now);
                }
                // The operator restarted or its quotas changed: recount every placement there.
                (_, Some(_)) => {
                    for key in state.placements.at(name) {
                        self.sync(state, key, name);
                    }
                }
            }
        }
        others
    }

    /// Recounts a workload's placement on `host`.
    pub(crate) fn sync(&mut self, state: &State, key: &WorkloadKey, host: &MemberName) {
        let Some(reported) = self.reported.get(host) else {
            return;
        };
        let row = state.placements.get(key, host);
        let row = row.filter(|row| row.epoch.0 > reported.covers);
        let workload = state.workloads.get(key);
        let now = row.zip(workload).map(|(row, workload)| {
            let has_quotas = !reported.quotas.is_empty();
            Recent {
                epoch: row.epoch,
                demands: workload.pods().added(None, &row.share),
                namespace: namespace_in(host, key, state, has_quotas),
            }
        });
        let recent = self.recent.entry(host.clone()).or_default();
        if recent.get(key) == now.as_ref() {
            return;
        }
        self.stale.insert(host.clone());
        match now {
            Some(now) => drop(recent.insert(key.clone(), now)),
            None => drop(recent.remove(key)),
        }
    }

    /// Begins a plan. Returns whether any room is another than at the end of the last one, or in
    /// the course of it.
    pub(crate) fn begin_plan(&mut self) -> bool {
        let mut changed = !std::mem::take(&mut self.planned).is_empty();
        for name in std::mem::take(&mut self.stale) {
            let room = self.reported.get(&name).map(|capacity| {
                let mut room = Room::of(capacity);
                let recent = self.recent.get(&name).into_iter().flatten();
                for (_, recent) in recent {
                    room.enter(recent.namespace.clone());
                    for (pod, count) in &recent.demands {
                        room.take(pod, *count);
                    }
                }
                room.enter(None);
                room
            });
            changed |= self.left.get(&name) != room.as_ref();
            match room {
                Some(room) => drop(self.left.insert(name, room)),
                None => drop(self.left.remove(&name)),
            }
        }
        changed
    }

    /// From now on these rooms hold, until [`take_back`](Self::take_back).
    pub(crate) fn lend(&mut self, rooms: BTreeMap<MemberName, Room>) {
        self.lent = rooms;
    }

    pub(crate) fn take_back(&mut self) {
        self.lent.clear();
    }

    /// The current plan places these pods of a workload on `member`.
    pub(crate) fn plan(
        &mut self,
        key: &WorkloadKey,
        state: &State,
        member: &MemberName,
        demands: &Demands,
    ) {
        let Some(room) = self.left.get(member) else {
            return;
        };
        let planned = self.planned.entry(member.clone());
        let room = planned.or_insert_with(|| room.clone());
        room.enter(namespace_in(member, key, state, room.has_quotas()));
        for (pod, count) in demands {
            room.take(pod, *count);
        }
        room.enter(None);
    }

    /// Whether the current plan has made any room smaller.
    pub(crate) fn is_used_by_plan(&self) -> bool {
        !self.planned.is_empty()
    }

    /// Whether no member reports any.
    pub(crate) fn is_empty(&self) -> bool {
        self.left.is_empty()
    }

    /// The room of `member`; `None` if it is never full.
    pub(crate) fn of(&self, member: &MemberName) -> Option<&Room> {
        let rooms = [&self.lent, &self.planned, &self.left];
        rooms.into_iter().find_map(|rooms| rooms.get(member))
    }

    /// The images that `member` reports.
    pub(crate) fn images(&self, member: &MemberName) -> Option<&BTreeSet<ImageNumber>> {
        Some(&self.reported.get(member)?.images)
    }

    /// The capacities of which everything in `state` is part.
    pub(crate) fn settled(state: &State, capacities: &Capacities) -> Capacities {
        let mut rooms = Self::default();
        rooms.report(state, capacities);
        rooms.begin_plan();
        let left = std::mem::take(&mut rooms.left).into_iter();
        let settled = left.map(|(name, room)| {
            let images = rooms.images(&name).cloned().unwrap_or_default();
            let capacity = Capacity {
                images,
                ..room.into_capacity()
            };
            (name, Arc::new(capacity))
        });
        settled.collect()
    }
}

/// The reason of the filter against members without room.
pub(crate) const NO_ROOM: &str = "NoRoom";

/// Why a member with `room` cannot run any of `least`, by the first of them.
pub(crate) fn objection(room: &Room, least: &[Demands]) -> String {
    let demands = least.first().map_or(&[][..], Vec::as_slice);
    let mut pods = demands.iter().map(|(pod, _)| pod);
    if let Some(why) = pods.find_map(|pod| room.quota_objection(pod)) {
        return format!("it has no room: {why}");
    }
    if let Some(device) = demands.iter().find_map(|(pod, _)| room.missing_device(pod)) {
        return format!(
            "it has no room: a pod asks for {device}, which is not in its chart value `elasticResources`"
        );
    }
    let why = match demands.iter().find(|(pod, _)| room.holds(pod) == 0) {
        Some((pod, _)) => room.objection(pod),
        None => "its nodes do not hold all of the workload's pods at once".to_owned(),
    };
    format!(
        "it has no room: {why}. If its nodes are added on demand, install it with `capacity: Elastic`"
    )
}

/// Whether `room` holds any of `least`; if there are none, nothing asks for room.
pub(crate) fn holds_any(room: &Room, least: &[Demands]) -> bool {
    least.is_empty() || least.iter().any(|demands| holds(room, demands))
}

/// Whether `room` holds all of `demands` at once.
pub(crate) fn holds(room: &Room, demands: &Demands) -> bool {
    match demands.as_slice() {
        [] => true,
        [(pod, count)] => room.holds(pod) >= *count,
        many => {
            let mut room = room.clone();
            many.iter().all(|(pod, count)| room.take(pod, *count) == 0)
        }
    }
}

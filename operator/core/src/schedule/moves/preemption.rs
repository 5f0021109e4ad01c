//! Preemption: workloads of a lower priority give up pods for a workload that fits on no member.
//!
//! Only workloads of the same owner that are `preemptible` give up pods, the workload with the
//! lowest priority first. Each preempted pod makes room for one pod of the preempting workload. So
//! the preempted pod must request at least as much, and tolerate no taint that the new pod does not
//! tolerate. A single plan removes the old replicas and places the new replicas; the cluster's
//! scheduler lets the new pods wait until the old pods have ended.
//!
//! A divided workload loses as many replicas as needed. An undivided workload leaves the member
//! entirely.
//!
//! Preempted replicas count as missing, and are placed again wherever there is room.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    capacity::{PodDemand, Room, Shape},
    command::PlacementChange,
    id::{MemberName, OwnerName, WorkloadKey},
    reason::Reason,
    schedule::{divide::divide, eligible::rooms::Rooms},
    state::{Placement, State, Workload},
    workload::{Demands, Mode, ScaleTarget, Share},
};

/// The most workloads that are looked at for one that has room nowhere, the least important first.
const MOST_ASKED: usize = 1_000;

/// The workloads that may be preempted.
#[derive(Debug, Default)]
pub(crate) struct Preemptible {
    priorities: BTreeMap<WorkloadKey, i32>,
    owned: BTreeMap<OwnerName, BTreeSet<(i32, WorkloadKey)>>,
}

impl Preemptible {
    /// Indexes the current version of a workload; `None` if it is gone.
    pub(crate) fn sync(&mut self, key: &WorkloadKey, workload: Option<&Workload>) {
        let priority = workload.filter(|it| may_go(it));
        let priority = priority.map(|it| it.spec.priority);
        let before = match priority {
            Some(priority) => self.priorities.insert(key.clone(), priority),
            None => self.priorities.remove(key),
        };
        if before == priority {
            return;
        }
        let owned = self.owned.entry(key.owner.clone()).or_default();
        if let Some(before) = before {
            owned.remove(&(before, key.clone()));
        }
        if let Some(priority) = priority {
            owned.insert((priority, key.clone()));
        }
        if owned.is_empty() {
            self.owned.remove(&key.owner);
        }
    }

    /// Whether a workload is one of them.
    pub(crate) fn has(&self, key: &WorkloadKey) -> bool {
        self.priorities.contains_key(key)
    }

    /// The workloads of the owner of `key` with less than `priority`, lowest first.
    fn below(&self, key: &WorkloadKey, priority: i32) -> impl Iterator<Item = &WorkloadKey> {
        let owned = self.owned.get(&key.owner).into_iter().flatten();
        let less = owned.take_while(move |(other, _)| *other < priority);
        less.map(|(_, key)| key)
    }
}

/// Whether a workload may be preempted: its author allows it, no autoscaler sets its replicas, and
/// it is not `Duplicated`, which has no other place.
fn may_go(workload: &Workload) -> bool {
    let spec = &workload.spec;
    spec.preemptible
        && !workload.removed
        && spec.placement.mode != Mode::Duplicated
        && spec.autoscalers().is_empty()
}

/// Whether single replicas may be taken away, because each is like the others.
fn may_shrink(workload: &Workload) -> bool {
    let spec = &workload.spec;
    spec.kept_together().is_empty()
        && spec.parts().is_empty()
        && (!spec.has_edition() || spec.local_services().is_empty())
        && workload.may_surge()
}

/// Pods that could go.
#[derive(Clone)]
struct Offer {
    workload: WorkloadKey,
    member: MemberName,
    pod: PodDemand,
    count: u32,
    gives: Gives,
}

/// The loss of a host if the offered pods are preempted.
#[derive(Clone)]
enum Gives {
    /// As many replicas of this object.
    Replicas(ScaleTarget),
    /// All that it has.
    Everything,
}

impl Offer {
    /// The pods that could be preempted in one placement.
    fn of(
        key: &WorkloadKey,
        workload: &Workload,
        member: &MemberName,
        row: &Placement,
    ) -> Vec<Self> {
        let pods = workload.spec.pods();
        let offer = |pod: PodDemand, count: u32, gives: Gives| Self {
            workload: key.clone(),
            member: member.clone(),
            pod,
            count,
            gives,
        };
        if may_shrink(workload) {
            let replicas = row.share.iter().filter_map(|(target, count)| {
                let pod = pods.replica(target)?.clone();
                Some(offer(pod, count, Gives::Replicas(target.clone())))
            });
            return replicas.collect();
        }
        // The pods of a task that is over are gone.
        let is_over = !(workload.completed.is_empty() && workload.failed.is_empty());
        let all = pods.added(None, &row.share).into_iter();
        let all = all.filter(|_| !is_over);
        all.map(|(pod, count)| offer(pod, count, Gives::Everything))
            .collect()
    }
}

/// The pods that could be preempted, lowest priority first.
#[derive(Clone, Default)]
pub(crate) struct Offers(Vec<Offer>);

impl Offers {
    /// The offers for `key`. Workloads in `taken` were already preempted in this plan.
    pub(crate) fn to(
        key: &WorkloadKey,
        state: &State,
        preemptible: &Preemptible,
        taken: &BTreeSet<WorkloadKey>,
    ) -> Self {
        let mut offers = Self::default();
        let Some(workload) = state.workloads.get(key) else {
            return offers;
        };
        let asked = workload.pods().added(None, &workload.spec.counts());
        let others = preemptible.below(key, workload.spec.priority);
        for other in others.take(MOST_ASKED).filter(|it| !taken.contains(*it)) {
            let Some(workload) = state.workloads.get(other) else {
                continue;
            };
            let rows = state.placements.of(other);
            for (member, row) in
                rows.filter(|(_, row)| row.surge.is_none() && row.share.total() > 0)
            {
                let fitting = Offer::of(other, workload, member, row).into_iter();
                let fitting = fitting.filter(|offer| makes_room(&offer.pod, &asked));
                offers.0.extend(fitting);
            }
        }
        offers
    }

    /// How many pods could go.
    pub(crate) fn pods(&self) -> u32 {
        let counts = self.0.iter().map(|offer| offer.count);
        counts.fold(0, u32::saturating_add)
    }

    /// The first `most` pods, with the pods that cannot be separated from them. Members lose single
    /// replicas evenly.
    pub(crate) fn first(&self, most: u32) -> Self {
        let (mut left, mut first) = (most, Self::default());
        for offers in self.0.chunk_by(|one, next| one.workload == next.workload) {
            if left == 0 {
                break;
            }
            let numbers: Vec<usize> = (0..offers.len()).collect();
            let most = |number: &usize| offers[*number].count;
            let parts = divide(left, &numbers, &BTreeMap::new(), most, |_| 1);
            for (offer, part) in offers.iter().zip(parts.into_values()) {
                let count = match offer.gives {
                    Gives::Replicas(_) => part,
                    Gives::Everything => offer.count,
                };
                left = left.saturating_sub(count);
                first.0.push(Offer {
                    count,
                    ..offer.clone()
                });
            }
        }
        first
    }

    fn by_member(&self) -> BTreeMap<&MemberName, Vec<Offer>> {
        let mut by_member: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for offer in &self.0 {
            let at = by_member.entry(&offer.member).or_default();
            at.push(offer.clone());
        }
        by_member
    }

    /// The rooms as they would be if all of it went.
    pub(crate) fn rooms(&self, rooms: &Rooms) -> BTreeMap<MemberName, Room> {
        let freed = self.by_member().into_iter().filter_map(|(member, offers)| {
            let shapes = offers.iter().map(|offer| Shape {
                nodes: offer.count,
                free: offer.pod.resources.clone(),
                taints: Vec::new(),
            });
            let room = rooms.of(member)?.clone().with(shapes);
            Some((member.clone(), room))
        });
        freed.collect()
    }

    /// The rows that preempt just enough for the `placed` pods of `key`. `None` if the offers are
    /// not enough.
    pub(crate) fn accept(
        &self,
        key: &WorkloadKey,
        placed: &[(MemberName, Demands)],
        state: &State,
        rooms: &Rooms,
    ) -> Option<Vec<PlacementChange>> {
        let mut offered = self.by_member();
        let mut gone: BTreeMap<(WorkloadKey, MemberName), Share> = BTreeMap::new();
        for (member, demands) in placed {
            let Some(mut room) = rooms.of(member).cloned() else {
                continue;
            };
            let mut offers = offered.remove(member).unwrap_or_default();
            for (pod, count) in demands {
                let mut missing = room.take(pod, *count);
                let fitting = offers.iter_mut();
                for offer in fitting.filter(|it| it.pod.resources.holds(&pod.resources) > 0) {
                    let taken = offer.count.min(missing);
                    if taken == 0 {
                        continue;
                    }
                    offer.count -= taken;
                    missing -= taken;
                    let of = (offer.workload.clone(), member.clone());
                    let gone = gone.entry(of).or_default();
                    match &offer.gives {
                        Gives::Replicas(target) => {
                            gone.set(target.clone(), gone.of(target) + taken);
                        }
                        Gives::Everything => {
                            let row = state.placements.get(&offer.workload, member);
                            *gone = row.map_or_default(|row| row.share.clone());
                        }
                    }
                }
                if missing > 0 {
                    return None;
                }
            }
        }
        let rows = gone.into_iter().map(|((other, member), gone)| {
            let row = state.placements.get(&other, &member)?;
            shrunk(key, state, other, member, row, &gone)
        });
        rows.collect()
    }
}

/// Whether preempting `pod` makes room for any single pod in `asked`.
fn makes_room(pod: &PodDemand, asked: &[(PodDemand, u32)]) -> bool {
    asked.iter().all(|(asked, _)| {
        let mut tolerated = pod.tolerations.iter();
        pod.resources.holds(&asked.resources) > 0
            && tolerated.all(|it| asked.tolerations.contains(it))
    })
}

/// A row without the replicas that go for `key`.
fn shrunk(
    key: &WorkloadKey,
    state: &State,
    workload: WorkloadKey,
    member: MemberName,
    row: &Placement,
    gone: &Share,
) -> Option<PlacementChange> {
    let left = row.share.without(gone);
    Some(PlacementChange {
        workload_generation: state.workloads.get(&workload)?.generation,
        member_generation: state.members.get(&member)?.generation,
        workload,
        member,
        share: (left.total() > 0).then_some(left),
        surge: None,
        prepared: false,
        reason: Reason::Preempted { by: key.clone() },
    })
}

//! The queue of the jobs that have no host. They are planned after all other workloads.
//!
//! The owner with the fewest placed jobs is next, and of equal owners the owner whose next job is
//! the oldest. An owner's jobs go by priority, then by age. A job that fits nowhere holds no other
//! job up, but a job that waits for its team's quota does.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
};

use super::Planner;
use crate::{
    capacity::Room,
    command::PlacementChange,
    grant::consent,
    id::{Generation, MemberName, OwnerName, WorkloadKey},
    report::PlacementPhase,
    schedule::{
        eligible::diagnosis::Diagnosis,
        moves::{quota::Reservation, surge::SurgeBudget},
        soft_state::SoftState,
    },
    state::State,
    usage::Team,
    workload::Mode,
};

/// The most jobs of one owner that wait in the Kueue of one member.
const MAX_IN_HOST_QUEUE: usize = 4;

/// The jobs that run or have yet to run.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    standings: BTreeMap<WorkloadKey, JobState>,
    /// Empty except while the queue is planned.
    reservations: BTreeMap<Team, Reservation>,
}

#[derive(Debug, PartialEq, Eq)]
enum JobState {
    Waiting {
        priority: i32,
        born: Generation,
    },
    /// Placed on this member, and not ready there.
    Starting(MemberName),
    Running,
}

/// The place of a job in the queue.
#[derive(Default)]
pub(super) struct Ticket {
    /// The number of its owner's jobs that are ahead of it and have found no room.
    pub(super) ahead: usize,
    /// The number of its owner's jobs that are not ready yet, by their host.
    starting: BTreeMap<MemberName, usize>,
}

/// The jobs of one owner.
#[derive(Default)]
struct Line {
    placed: usize,
    /// The next job is the last.
    waiting: Vec<(i32, Reverse<Generation>, Reverse<WorkloadKey>)>,
    ticket: Ticket,
}

impl Line {
    /// The smallest rank is next. `None` if no job waits.
    fn rank(&self) -> Option<(usize, Generation, OwnerName)> {
        let (_, Reverse(born), Reverse(key)) = self.waiting.last()?;
        Some((self.placed, *born, key.owner.clone()))
    }
}

impl JobState {
    fn of(key: &WorkloadKey, state: &State, soft: &SoftState<'_>) -> Option<Self> {
        let workload = state.workloads.get(key)?;
        if !workload.is_open_job() || workload.spec.placement.mode == Mode::Duplicated {
            return None;
        }
        let holds_lease = |name| {
            state
                .members
                .get(name)
                .is_some_and(|member| member.lease.is_held())
        };
        let Some((host, row)) = state
            .placements
            .of(key)
            .find(|(name, _)| holds_lease(*name))
        else {
            let (priority, born) = (workload.spec.priority, workload.born);
            return Some(Self::Waiting { priority, born });
        };
        let report = soft.reports.and_then(|reports| reports.get(key, host));
        if report.is_some_and(|report| {
            report.epoch == row.epoch && report.phase == PlacementPhase::Ready
        }) {
            return Some(Self::Running);
        }
        Some(Self::Starting(host.clone()))
    }
}

impl Jobs {
    /// Indexes the workloads that are due. Returns whether the queue is due.
    pub(super) fn sync(
        &mut self,
        due: &BTreeSet<WorkloadKey>,
        state: &State,
        soft: &SoftState<'_>,
    ) -> bool {
        let mut is_due = false;
        for key in due {
            let standing = JobState::of(key, state, soft);
            is_due |= self.is_waiting(key) || self.standings.get(key) != standing.as_ref();
            match standing {
                Some(standing) => self.standings.insert(key.clone(), standing),
                None => self.standings.remove(key),
            };
        }
        is_due
    }

    pub(super) fn has(&self, key: &WorkloadKey) -> bool {
        self.standings.contains_key(key)
    }

    pub(super) fn is_waiting(&self, key: &WorkloadKey) -> bool {
        matches!(self.standings.get(key), Some(JobState::Waiting { .. }))
    }

    /// Lets the first job of a team that lacks quota hold up the team's later jobs.
    pub(super) fn reserve_quota(&mut self, key: &WorkloadKey, state: &State) {
        if self.reservation_for(key).is_none() {
            self.reservations
                .extend(Reservation::of(key, state).map(|it| (Team::of(key), it)));
        }
    }

    pub(super) fn reservation_for(&self, key: &WorkloadKey) -> Option<&Reservation> {
        if self.reservations.is_empty() {
            return None;
        }
        self.reservations.get(&Team::of(key))
    }

    fn lines(&self) -> BTreeMap<OwnerName, Line> {
        let mut lines: BTreeMap<_, Line> = BTreeMap::new();
        for (key, standing) in &self.standings {
            let line = lines.entry(key.owner.clone()).or_default();
            match standing {
                JobState::Waiting { priority, born } => {
                    line.waiting
                        .push((*priority, Reverse(*born), Reverse(key.clone())));
                }
                JobState::Starting(host) => {
                    line.placed += 1;
                    *line.ticket.starting.entry(host.clone()).or_default() += 1;
                }
                JobState::Running => line.placed += 1,
            }
        }
        for line in lines.values_mut() {
            line.waiting.sort_unstable();
        }
        lines
    }
}

impl Planner {
    /// The rows for all waiting jobs.
    pub(super) fn plan_queue(
        &mut self,
        soft: &SoftState<'_>,
        budget: &mut SurgeBudget,
    ) -> Vec<PlacementChange> {
        let mut lines = self.jobs.lines();
        let mut ranks: BinaryHeap<_> = lines.values().filter_map(Line::rank).map(Reverse).collect();
        let mut changes = Vec::new();
        while let Some(Reverse((_, _, owner))) = ranks.pop()
            && let Some(line) = lines.get_mut(&owner)
            && let Some((_, _, Reverse(key))) = line.waiting.pop()
        {
            let rows = self
                .plan_workload(&key, soft, budget, Some(&line.ticket))
                .unwrap_or_default();
            if let Some(start) = rows
                .iter()
                .find(|row| row.workload == key && row.share.is_some())
            {
                line.placed += 1;
                *line
                    .ticket
                    .starting
                    .entry(start.member.clone())
                    .or_default() += 1;
            } else if self.diagnoses.get(&key).is_some_and(Diagnosis::is_queued) {
                line.ticket.ahead += 1;
            }
            changes.extend(rows);
            ranks.extend(line.rank().map(Reverse));
        }
        self.jobs.reservations.clear();
        changes
    }

    /// The members in whose Kueue a job may wait, each with the room that it will have.
    pub(super) fn host_queues(
        &self,
        key: &WorkloadKey,
        ticket: &Ticket,
    ) -> BTreeMap<MemberName, Room> {
        let (Some(workload), Some((_, candidates))) =
            (self.state.workloads.get(key), self.groups.of(key))
        else {
            return BTreeMap::new();
        };
        let pods = workload.pods();
        let queues = candidates.iter().filter_map(|name| {
            let member = self.state.members.get(name)?;
            let terms = consent(
                &member.owner,
                &member.grants,
                key,
                &candidates.needs().kinds,
            )
            .ok()?;
            let starting = ticket.starting.get(name).copied().unwrap_or(0);
            terms
                .limits
                .queue
                .filter(|_| starting < MAX_IN_HOST_QUEUE)?;
            let room = self
                .rooms
                .of(name)?
                .after_waiting(pods.fixed().iter().map(|(pod, _)| pod))?;
            Some((name.clone(), room))
        });
        queues.collect()
    }
}

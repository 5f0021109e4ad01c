//! Measures the steps in which a `Single` goes to another member.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    command::PlacementChange,
    id::{MemberName, OwnerName, WorkloadKey},
    inquiry::Move,
    per_host::PerHost,
    slice::{PlacementPhase, PlacementReport},
    state::State,
    workload::Mode,
};
use tracing::info;

/// The maximum number of moves that are tracked at once, and of finished moves that are kept.
const MAX_MOVES: usize = 1_024;

/// The maximum number of moves in one answer.
const MAX_LISTED: usize = 64;

/// A move under way. Each time is by the leader's monotonic clock.
struct Moving {
    from: MemberName,
    is_failover: bool,
    began: Duration,
    stopped: Option<Duration>,
    placed: Option<(MemberName, Duration)>,
}

/// The moves of this process's terms.
#[derive(Default)]
pub(super) struct Moves {
    /// When each lost member was last heard, and when its lease ended.
    losses: BTreeMap<MemberName, [Duration; 2]>,
    moving: BTreeMap<WorkloadKey, Moving>,
    done: VecDeque<Move>,
}

impl Moves {
    pub(super) fn lost(&mut self, member: &MemberName, heard: Duration, now: Duration) {
        self.losses.insert(member.clone(), [heard, now]);
    }

    /// Forgets the unfinished moves at the end of a term, because another leader may finish them.
    pub(super) fn end_term(&mut self) {
        self.losses.clear();
        self.moving.clear();
    }

    /// Records that the ledger has applied the placement changes `rows` to the state `before`.
    pub(super) fn placed(&mut self, now: Duration, before: &State, rows: &[PlacementChange]) {
        let is_single = |row: &&PlacementChange| {
            before
                .workloads
                .get(&row.workload)
                .is_some_and(|it| it.spec.placement.mode == Mode::Single)
        };
        let had_placement =
            |row: &PlacementChange| before.placements.get(&row.workload, &row.member).is_some();
        let runs = |row: &PlacementChange| row.share.is_some() && !row.prepared;
        for row in rows
            .iter()
            .filter(is_single)
            .filter(|row| had_placement(row) && !runs(row))
        {
            let is_failover = before
                .members
                .get(&row.member)
                .is_some_and(|member| !member.lease.is_held());
            let loss = self.losses.get(&row.member).filter(|_| is_failover);
            let moving = Moving {
                from: row.member.clone(),
                is_failover,
                began: loss.map_or(now, |[heard, _]| *heard),
                stopped: is_failover.then(|| loss.map_or(now, |[_, lost]| *lost)),
                placed: None,
            };
            if self.moving.len() < MAX_MOVES {
                self.moving.insert(row.workload.clone(), moving);
            }
        }
        for row in rows.iter().filter(|row| !had_placement(row) && runs(row)) {
            if let Some(moving) = self.moving.get_mut(&row.workload) {
                moving.stopped.get_or_insert(now);
                moving.placed = Some((row.member.clone(), now));
            }
        }
    }

    /// Updates the unfinished moves from the state and the hosts' reports. `now_ms` is the wall
    /// clock.
    pub(super) fn follow(
        &mut self,
        now: Duration,
        now_ms: u64,
        state: &State,
        reports: &PerHost<Arc<PlacementReport>>,
    ) {
        self.moving.retain(|key, moving| {
            let Some(workload) = state.workloads.get(key).filter(|it| !it.removed) else {
                return false;
            };
            if state.removals.get(key, &moving.from).is_none() {
                moving.stopped.get_or_insert(now);
            }
            let Some(((to, placed), stopped)) = moving.placed.as_ref().zip(moving.stopped) else {
                return true;
            };
            let host = state.placements.get(key, to).zip(reports.get(key, to));
            if !host.is_some_and(|(row, report)| report.phase == PlacementPhase::Ready && report.is_about(row.epoch, workload.generation)) {
                return true;
            }
            let steps = [stopped.saturating_sub(moving.began), placed.saturating_sub(stopped), now.saturating_sub(*placed)];
            let [stop_ms, handover_ms, start_ms] = steps.map(|step| u64::try_from(step.as_millis()).unwrap_or(u64::MAX));
            info!(workload = %key, from = %moving.from, %to, is_failover = moving.is_failover, stop_ms, handover_ms, start_ms, "workload has moved");
            let members = [moving.from.clone(), to.clone()];
            self.done.push_front(Move::new(key.clone(), members, now_ms, moving.is_failover, [stop_ms, handover_ms, start_ms]));
            self.done.truncate(MAX_MOVES);
            false
        });
    }

    /// The last moves of an owner's workloads, the oldest first.
    pub(super) fn of(&self, owner: &OwnerName) -> Vec<Move> {
        let own = self
            .done
            .iter()
            .filter(|done| done.workload.owner == *owner);
        let mut moves: Vec<_> = own.take(MAX_LISTED).cloned().collect();
        moves.reverse();
        moves
    }
}

//! The start, the end and the result of a drill, and the result of a rehearsal.

use std::collections::BTreeSet;

use super::{Rejection, State, Workload};
use crate::{
    command::PlacementChange,
    health::bounded,
    id::{MemberName, WorkloadKey},
    level::Level,
    rollout::{Drill, MAX_DRILL_SECONDS, Rehearsal, Verdict},
};

impl State {
    pub(super) fn drill(
        &self,
        key: &WorkloadKey,
        row: &Workload,
        member: MemberName,
        seconds: u32,
    ) -> Result<Drill, Rejection> {
        if seconds > MAX_DRILL_SECONDS {
            return Err(Rejection::invalid("a drill lasts at most one hour"));
        }
        if let Some(stateful) = self.leaves_volumes_behind(key, row) {
            let name = &stateful.name;
            return Err(Rejection::invalid(format!(
                "the volumes of workload '{name}' would stay behind: give it `spec.data` first"
            )));
        }
        let now = (self.time_ms / 1_000).cast_signed();
        let last = row.drill.as_ref();
        if let Some(other) =
            last.filter(|last| last.member != member && now < last.until && !last.ended)
        {
            return Err(Rejection::invalid(format!(
                "a drill keeps it off {} already",
                other.member
            )));
        }
        if self.placements.get(key, &member).is_none()
            && last.is_none_or(|last| last.member != member)
        {
            return Err(Rejection::invalid(format!("it does not run in {member}")));
        }
        Ok(Drill {
            until: now + i64::from(seconds),
            // The request to return must not revive a drill that has ended.
            ended: seconds == 0 && last.is_some_and(|last| last.member == member && last.ended),
            verdict: None,
            member,
        })
    }

    pub(super) fn rehearsal(
        &self,
        member: MemberName,
        seconds: u32,
        verdict: &Verdict,
    ) -> Result<Rehearsal, Rejection> {
        let failure = match verdict {
            Verdict::Passed => None,
            Verdict::Failed(cause) => Some(bounded(cause)),
            Verdict::Inconclusive(_) => {
                return Err(Rejection::invalid("a refused rehearsal has no result"));
            }
        };
        let time = (self.time_ms / 1_000).cast_signed();
        Ok(Rehearsal {
            member,
            time,
            seconds,
            failure,
        })
    }

    /// The first workload with volumes that are not copied, among `key` and the workloads that move
    /// with it.
    fn leaves_volumes_behind(&self, key: &WorkloadKey, row: &Workload) -> Option<WorkloadKey> {
        let mut moving: BTreeSet<_> = row
            .spec
            .companions(key)
            .into_iter()
            .chain([key.clone()])
            .collect();
        let neighbours = self
            .workloads
            .iter()
            .filter(|(other, _)| other.owner == key.owner && other.namespace == key.namespace);
        let mut staying: Vec<_> = neighbours.collect();
        let follows = |other: &Workload, moving: &BTreeSet<WorkloadKey>| {
            moving
                .iter()
                .any(|led| other.spec.placement.together.contains(&led.name))
        };
        while let Some(index) = staying
            .iter()
            .position(|(_, other)| follows(other, &moving))
        {
            moving.insert(staying.swap_remove(index).0.clone());
        }
        let is_uncopied = |row: &Workload| {
            row.spec.data.is_none()
                && (row.spec.has_claims() || row.spec.uncopied_database().is_some())
        };
        moving
            .into_iter()
            .find(|moved| self.workloads.get(moved).is_some_and(is_uncopied))
    }

    /// Ends a drill when its `Single` returns, or when its member loses the workload for another
    /// cause than the drill.
    pub(super) fn follow_drill(&mut self, row: &PlacementChange) {
        let key = &row.workload;
        let drill = self
            .workloads
            .get(key)
            .and_then(|workload| workload.drill.as_ref());
        let Some(drill) = drill.filter(|drill| drill.member == row.member && !drill.ended) else {
            return;
        };
        let is_placed = self.placements.get(key, &row.member).is_some();
        let is_due_back = drill.until <= (self.time_ms / 1_000).cast_signed();
        let ends = match row.share {
            Some(_) => !is_placed && self.is_single(key),
            None => is_placed && (is_due_back || !self.holds_lease(&row.member)),
        };
        if ends && self.level >= Level::DRILL_RESULTS {
            self.end_drill(key);
        }
    }

    pub(super) fn end_drill(&mut self, key: &WorkloadKey) {
        let keeps_result = self.level >= Level::DRILL_RESULTS;
        if let Some(row) = self.workloads.get_mut(key) {
            match &mut row.drill {
                Some(drill) if keeps_result => drill.ended = true,
                drill => *drill = None,
            }
        }
    }
}

/// A drill that has passed has returned. After a failure, the workload may still be on its way
/// back.
pub(super) fn judge(
    row: &mut Workload,
    member: &MemberName,
    mut verdict: Verdict,
    level: Level,
) -> Result<(), Rejection> {
    if level >= Level::KEPT_COPIES {
        record(row, &verdict);
    }
    let drill = row.drill.as_mut().filter(|drill| drill.member == *member);
    let drill = drill
        .ok_or_else(|| Rejection::invalid(format!("its last drill did not leave {member}")))?;
    match &mut verdict {
        Verdict::Passed => drill.ended = true,
        Verdict::Failed(cause) | Verdict::Inconclusive(cause) => *cause = bounded(cause),
    }
    drill.verdict = Some(verdict);
    Ok(())
}

/// Keeps a failure apart from the drill's row, because the next drill replaces that row before it
/// has proven anything.
fn record(row: &mut Workload, verdict: &Verdict) {
    match (verdict, &mut row.records) {
        (Verdict::Failed(cause), records) => {
            records.get_or_insert_default().failed_drill = Some(bounded(cause));
        }
        (Verdict::Passed, Some(records)) => records.failed_drill = None,
        (Verdict::Passed | Verdict::Inconclusive(_), _) => {}
    }
}

pub(super) fn note_rehearsal(row: &mut Workload, rehearsal: Rehearsal) {
    let records = row.records.get_or_insert_default();
    records
        .failed_drill
        .take_if(|_| rehearsal.failure.is_none());
    records.rehearsal = Some(rehearsal);
}

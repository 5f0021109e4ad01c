//! The last decisions about each workload, with time, leader and reason. They outlive their log
//! entries.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Basis, State};
use crate::{
    command::{Command, PlacementChange},
    id::{MemberName, WorkloadKey},
    level::Level,
    reason::Reason,
    workload::Share,
};

/// The decisions that are kept of each workload. The oldest go first.
pub const MAX_DECISIONS: usize = 16;

/// Fewer decisions are kept where they are about many objects: as many as have so many numbers of
/// replicas together, and always the newest.
const MAX_NUMBERS: usize = 128;

/// The leader behind the entry that is being applied.
#[derive(Debug, Clone)]
pub(super) struct Author {
    pub(super) leader: MemberName,
    pub(super) term: u64,
    pub(super) basis: Option<Basis>,
}

/// One change of a member's share of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    /// The index of its entry in the log.
    pub index: u64,
    /// When, in milliseconds since 1970, by the clocks of leaders.
    pub time_ms: u64,
    /// The leader at that time.
    pub leader: MemberName,
    /// In which term.
    pub term: u64,
    /// The member that runs another share since.
    pub member: MemberName,
    /// The share before; `None` without a placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Share>,
    /// The share after; `None` without a placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Share>,
    /// The reason for the change.
    pub reason: Reason,
    /// The ledger that it was decided on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basis: Option<Basis>,
}

impl State {
    /// The last decisions about a workload, the oldest first.
    #[must_use]
    pub fn decisions(&self, workload: &WorkloadKey) -> &[Decision] {
        let decisions = self.history.get(workload);
        decisions.map_or(&[], |decisions| decisions.as_slice())
    }

    /// The decision of a leader whose plan was made on this state.
    #[must_use]
    pub fn assignment(&self, changes: Vec<PlacementChange>) -> Command {
        let basis = Basis {
            index: self.index,
            head: self.head,
        };
        Command::Assign {
            changes,
            basis: (self.level >= Level::HISTORY).then_some(basis),
        }
    }

    /// Records a row of a plan before it is applied. A simulation has no author.
    pub(super) fn note(&mut self, index: u64, author: Option<&Author>, row: &PlacementChange) {
        let Some(author) = author.filter(|_| self.level >= Level::HISTORY) else {
            return;
        };
        let placed = self.placements.get(&row.workload, &row.member);
        let from = placed.map(|placed| placed.share.clone());
        if from == row.share {
            return;
        }
        let decision = Decision {
            index,
            time_ms: self.time_ms,
            leader: author.leader.clone(),
            term: author.term,
            member: row.member.clone(),
            from,
            to: row.share.clone(),
            reason: row.reason.clone().bounded(),
            basis: author.basis,
        };
        let decisions = self.history.entry(row.workload.clone()).or_default();
        let decisions = Arc::make_mut(decisions);
        decisions.push(decision);
        let numbers = |decision: &Decision| {
            let shares = [&decision.from, &decision.to].into_iter().flatten();
            shares.map(|share| share.iter().count()).sum::<usize>()
        };
        let is_too_much = |decisions: &[Decision]| {
            let numbers = decisions.iter().map(numbers).sum::<usize>();
            decisions.len() > MAX_DECISIONS || (decisions.len() > 1 && numbers > MAX_NUMBERS)
        };
        while is_too_much(decisions) {
            decisions.remove(0);
        }
    }
}

//! One member's volume and store, and the rules of its mover. A write is its time in milliseconds.

use std::collections::BTreeSet;

/// The orders in a mover's Secret.
#[derive(Default)]
pub(super) struct Orders {
    pub adopt: Option<u64>,
    pub expects_data: bool,
    pub discard: Option<u64>,
}

#[derive(Default)]
pub(super) struct Volume {
    pub writes: BTreeSet<u64>,
    /// The dataset in its marker.
    pub dataset: Option<u64>,
    /// Whether it was replaced since its store saw it.
    pub is_replaced: bool,
    pub store: MoverStore,
    /// The time of the last copy, while its mover follows.
    pub as_of_ms: Option<u64>,
    pub requested_handover: Option<u64>,
    pub handover: Option<u64>,
    pub problem: Option<Problem>,
}

#[derive(Default)]
pub(super) struct MoverStore {
    pub knows_data: bool,
    adopted: Option<u64>,
    discarded: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Problem {
    NotServed,
    Diverged,
    EmptyPrimary,
}

impl Volume {
    /// Whether it holds the data that its mover left there.
    pub(super) fn is_intact(&self) -> bool {
        self.dataset.is_some() && !(self.is_replaced && self.store.knows_data)
    }

    /// Lets a primary's mover check it. Returns whether the mover began a new dataset, whose id is
    /// `now_ms`.
    pub(super) fn take_over(&mut self, orders: &Orders, now_ms: u64) -> bool {
        let may_adopt = orders.adopt.is_some() && orders.adopt != self.store.adopted;
        let is_first = !self.store.knows_data && !orders.expects_data;
        let begins = !self.is_intact() && (may_adopt || is_first);
        (self.as_of_ms, self.handover) = (None, None);
        if begins {
            self.dataset = Some(now_ms);
        } else if !self.is_intact() {
            self.problem = Some(Problem::NotServed);
            return false;
        }
        (self.is_replaced, self.problem, self.store.knows_data) = (false, None, true);
        self.store.adopted = orders.adopt.or(self.store.adopted);
        begins
    }

    /// Takes a copy if that continues its own data, or if the owner gave its data up. Returns the
    /// writes that it overwrote.
    pub(super) fn receive(
        &mut self,
        dataset: Option<u64>,
        writes: BTreeSet<u64>,
        orders: &Orders,
        now_ms: u64,
    ) -> BTreeSet<u64> {
        let handover = self.requested_handover.take();
        let discards = orders.discard.is_some() && orders.discard != self.store.discarded;
        let continues = self.dataset == dataset && self.writes.is_subset(&writes);
        self.problem = match (self.writes.is_empty(), continues || discards) {
            (false, false) => Some(Problem::Diverged),
            (false, true) if writes.is_empty() => Some(Problem::EmptyPrimary),
            (true, _) | (false, true) => None,
        };
        if self.problem.is_some() {
            return BTreeSet::new();
        }
        let overwritten = &self.writes - &writes;
        (self.dataset, self.writes, self.is_replaced) = (dataset, writes, false);
        (self.as_of_ms, self.handover) = (Some(now_ms), handover.or(self.handover));
        self.store.knows_data = true;
        self.store.discarded = orders.discard.or(self.store.discarded);
        overwritten
    }

    /// The answer of its mover to `GET /metrics`.
    pub(super) fn metrics(&self, now_ms: u64) -> String {
        let age = self.as_of_ms.map(|as_of| now_ms - as_of);
        let age = age.map(|ms| format!("hanse_copy_age_seconds {}.{:03}", ms / 1_000, ms % 1_000));
        let handover = self
            .handover
            .map(|epoch| format!("hanse_copy_handover {epoch}"));
        let problem = self.problem.map(|problem| match problem {
            Problem::NotServed => "hanse_copy_problem{message=\"the volume is not served\"} 1",
            Problem::EmptyPrimary => "hanse_copy_problem{message=\"the primary is empty\"} 1",
            Problem::Diverged => {
                "hanse_copy_problem{message=\"diverged\"} 1\nhanse_copy_diverged 1"
            }
        });
        let lines = [age, handover, problem.map(str::to_owned)];
        lines
            .into_iter()
            .flatten()
            .map(|line| line + "\n")
            .collect()
    }
}

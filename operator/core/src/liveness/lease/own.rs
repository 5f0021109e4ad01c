//! A member's lease, measured on the member's own clock.

use std::{collections::VecDeque, time::Duration};

use crate::mutation::{Mutation, is_on};

/// The maximum number of unacknowledged heartbeats that a member tracks. An older heartbeat can no
/// longer extend the lease.
const MAX_UNACKNOWLEDGED: usize = 32;

/// A member's own view of its lease.
#[derive(Debug, Default)]
pub struct OwnLease {
    unacknowledged: VecDeque<(u64, Duration)>,
    ends: Option<Duration>,
}

impl OwnLease {
    /// Creates the lease of a process that has not sent a heartbeat yet. `left` is the remainder of
    /// the previous process's lease, counted from time zero.
    #[must_use]
    pub fn of_earlier_process(left: Option<Duration>) -> Self {
        Self {
            ends: left,
            ..Self::default()
        }
    }

    /// Records that heartbeat `number` was sent.
    pub fn sent(&mut self, number: u64, now: Duration) {
        self.unacknowledged.push_back((number, now));
        if self.unacknowledged.len() > MAX_UNACKNOWLEDGED {
            self.unacknowledged.pop_front();
        }
    }

    /// Records that the leader acknowledged heartbeat `number` with a lease of length `lease`,
    /// which counts from the heartbeat's send time. Returns that send time, or `None` if the
    /// heartbeat is not awaiting an acknowledgement.
    pub fn acknowledged(&mut self, number: u64, lease: Duration) -> Option<Duration> {
        while let Some((sent, at)) = self.unacknowledged.front().copied() {
            if sent > number {
                return None;
            }
            self.unacknowledged.pop_front();
            if sent == number {
                // The latest acknowledgement replaces the deadline. With the maximum of all
                // deadlines, a relaying voter could prolong the lease.
                self.ends = Some(at + lease);
                return Some(at);
            }
        }
        None
    }

    /// Returns when the lease expires, or `None` before the first lease.
    #[must_use]
    pub fn ends_at(&self) -> Option<Duration> {
        if is_on(Mutation::EndLease) {
            return self.ends.map(|ends| ends * 1_000);
        }
        self.ends
    }

    /// Whether the lease is still running.
    #[must_use]
    pub fn holds(&self, now: Duration) -> bool {
        self.ends.is_some_and(|ends| now < ends)
    }
}

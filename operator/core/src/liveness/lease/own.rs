//! The lease as its member counts it.

use std::{collections::VecDeque, time::Duration};

use crate::mutation::{Mutation, is_on};

/// Heartbeats of a member that wait for their acknowledgement; older ones can no longer extend a lease.
const MAX_UNACKNOWLEDGED: usize = 32;

/// A member's own view of its lease.
#[derive(Debug, Default)]
pub struct OwnLease {
    unacknowledged: VecDeque<(u64, Duration)>,
    ends: Option<Duration>,
}

impl OwnLease {
    /// The lease of a process that has not sent a heartbeat yet: the rest of an earlier process's lease, from time zero.
    #[must_use]
    pub fn of_earlier_process(left: Option<Duration>) -> Self {
        Self {
            ends: left,
            ..Self::default()
        }
    }

    /// Heartbeat `number` was sent.
    pub fn sent(&mut self, number: u64, now: Duration) {
        self.unacknowledged.push_back((number, now));
        if self.unacknowledged.len() > MAX_UNACKNOWLEDGED {
            self.unacknowledged.pop_front();
        }
    }

    /// Heartbeat `number` was acknowledged with a lease of this length, which counts from when the heartbeat was sent.
    /// Returns when that was. Numbers not waited for say nothing.
    pub fn acknowledged(&mut self, number: u64, lease: Duration) -> Option<Duration> {
        while let Some((sent, at)) = self.unacknowledged.front().copied() {
            if sent > number {
                return None;
            }
            self.unacknowledged.pop_front();
            if sent == number {
                // Not the longest lease ever promised: a relaying voter could prolong that.
                self.ends = Some(at + lease);
                return Some(at);
            }
        }
        None
    }

    /// When the lease is over; `None` before the first.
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

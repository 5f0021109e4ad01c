//! The older copies in a follower's store, and the rules that keep them.

use std::time::{Duration, SystemTime};

use rustic_core::Id;
use serde::{Deserialize, Serialize};

use crate::base::gaps::Gaps;

/// The maximum number of copies that are kept for each reason other than the schedule.
const MAX_PINNED: usize = 3;

/// How long a `BeforeRemoval` copy is kept. Data that a user has deleted must eventually leave the
/// store too.
const REMOVAL_KEPT_FOR: Duration = Duration::from_hours(24 * 7);

/// How long an older copy stays in the store after it has left the list of older copies. A user may
/// have chosen the copy for a rewind whose order has not arrived yet.
const WITHDRAWN_FOR: Duration = Duration::from_mins(2);

const MINUTE: u64 = 60;
const HOUR: u64 = 3_600;

/// The retention rules of `data.keep`.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Retention {
    pub last: usize,
    pub hourly: usize,
    pub daily: usize,
    /// Whether `last` keeps one copy of each minute, because the interval is automatic.
    pub is_spaced: bool,
}

/// Why a copy is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reason {
    Schedule,
    /// The next copy had less than half as many files as this copy.
    BeforeRemoval,
    /// A rejoin or a rewind has replaced these files in the volumes. This may be their only copy,
    /// so it is not evicted from a full store.
    Replaced,
}

/// An older copy, as the operator reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listed {
    /// The time of the copy, in seconds since 1970.
    pub as_of: u64,
    pub files: u64,
    pub reason: Reason,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Older {
    pub listed: Listed,
    pub snapshot: Id,
    pub gaps: Gaps,
}

/// A copy that no rule keeps any more, and that a rewind can still reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Withdrawn {
    pub copy: Older,
    /// When the copy left the list of older copies, in seconds since 1970.
    pub since: u64,
}

impl Withdrawn {
    /// Whether the store may drop the copy. `now` is in seconds since 1970.
    pub(crate) fn has_expired(&self, now: u64) -> bool {
        now.abs_diff(self.since) >= WITHDRAWN_FOR.as_secs()
    }

    /// Whether the planner may still stop a primary for a rewind to this copy. The second half of
    /// the copy's time is left for that stop.
    pub(crate) fn is_reported(&self, now: u64) -> bool {
        now.abs_diff(self.since) < WITHDRAWN_FOR.as_secs() / 2
    }
}

pub(crate) fn seconds(time: SystemTime) -> u64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}

/// Drops the copies that no rule keeps. `older` has the oldest copy first, and `now` is in seconds
/// since 1970.
pub(crate) fn thin_out(older: &mut Vec<Older>, retention: Retention, now: u64) {
    let (mut last, minutes) = if retention.is_spaced {
        (0, retention.last)
    } else {
        (retention.last, 0)
    };
    let mut periods = [
        (MINUTE, minutes, None),
        (HOUR, retention.hourly, None),
        (24 * HOUR, retention.daily, None),
    ];
    let (mut removals, mut replaced) = (MAX_PINNED, MAX_PINNED);
    older.reverse();
    older.retain(|Older { listed, .. }| {
        if listed.reason == Reason::Replaced {
            return take_one(&mut replaced);
        }
        let mut is_kept = take_one(&mut last);
        for (length, left, previous) in &mut periods {
            let period = Some(listed.as_of / *length);
            is_kept |= std::mem::replace(previous, period) != period && take_one(left);
        }
        let is_recent = now.saturating_sub(listed.as_of) < REMOVAL_KEPT_FOR.as_secs();
        is_kept | (listed.reason == Reason::BeforeRemoval && is_recent && take_one(&mut removals))
    });
    older.reverse();
}

fn take_one(left: &mut usize) -> bool {
    let had_one = *left > 0;
    *left = left.saturating_sub(1);
    had_one
}

/// Evicts the oldest evictable copy other than `needed`, to make room for a new copy. Copies with
/// the reason `Schedule` are evicted first.
pub(crate) fn give_way(older: &mut Vec<Older>, needed: Option<Id>) {
    let oldest = |reason| {
        older
            .iter()
            .position(|copy| copy.listed.reason == reason && Some(copy.snapshot) != needed)
    };
    if let Some(index) = oldest(Reason::Schedule).or_else(|| oldest(Reason::BeforeRemoval)) {
        older.remove(index);
    }
}

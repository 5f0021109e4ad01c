//! A gateway pod's part in the failsafe: it gathers promises for the fences of its own member.
//!
//! ```text
//!  fence ── question ──► own gateway ── call ──► each successor's gateway ──► its record
//!        ◄─ extension ──             ◄─ promise ─
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::PROMISE;
use crate::{
    fence::FIRST_ANSWER_WITHIN,
    id::{Epoch, MemberName},
};

/// The time after which a fence that has not asked counts as dead. A fence asks twice a second.
const SILENT_AFTER: Duration = Duration::from_secs(3);

/// The shortest time between two rounds of one workload.
const ROUND_EVERY: Duration = Duration::from_millis(900);

/// The most fences of one workload for which a gateway gathers promises.
const MAX_FENCES: usize = 256;

/// A fence in this member.
#[derive(Debug, Clone)]
pub struct LocalFence {
    /// Its [name](crate::workload::fence_name).
    pub name: String,
    /// The name that it shares with the fences of its pod's interchangeable replicas; `None` if the
    /// application does not need its pod.
    pub group: Option<String>,
}

/// A gateway's orders about one fenced workload with data. The operator writes them beside the
/// table of the workload's tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RelayOrders {
    /// The epoch of the extensions that the fences have from the operators.
    pub epoch: Epoch,
    /// The members that have to promise; `None` in a follower.
    pub successors: Option<BTreeSet<MemberName>>,
    /// The fences that the application needs: one fence of each set.
    needed: Vec<BTreeSet<String>>,
    /// The other fences, such as the fences of Jobs.
    optional: BTreeSet<String>,
}

impl RelayOrders {
    /// `None` for more fences than a gateway serves.
    pub(crate) fn new(
        epoch: Epoch,
        successors: Option<BTreeSet<MemberName>>,
        fences: Vec<LocalFence>,
    ) -> Option<Self> {
        if fences.len() > MAX_FENCES {
            return None;
        }
        let (mut needed, mut optional) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new());
        for fence in fences {
            // Each instance of a following database is of use without the other instances.
            match fence.group.filter(|_| successors.is_some()) {
                Some(group) => needed.entry(group).or_default().insert(fence.name),
                None => optional.insert(fence.name),
            };
        }
        Some(Self {
            epoch,
            successors,
            needed: needed.into_values().collect(),
            optional,
        })
    }

    fn has(&self, fence: &str) -> bool {
        self.optional.contains(fence) || self.needed.iter().any(|group| group.contains(fence))
    }
}

/// One attempt to get the promises of all successors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Round {
    /// The members to call; `None` in a follower, whose gateway reads its own record.
    pub successors: Option<BTreeSet<MemberName>>,
    /// Whether the promises of the last rounds still hold.
    pub is_running: bool,
    epoch: Epoch,
    began: Duration,
}

/// The state of one workload in one gateway pod. All times are on that pod's monotonic clock.
#[derive(Debug)]
pub struct Relay {
    orders: RelayOrders,
    /// The last question of each fence.
    asked: BTreeMap<String, Duration>,
    next_round: Duration,
    /// The end of the promises.
    until: Duration,
}

impl Relay {
    /// A relay without promises.
    #[must_use]
    pub fn new(orders: RelayOrders) -> Self {
        Self {
            orders,
            asked: BTreeMap::new(),
            next_round: Duration::ZERO,
            until: Duration::ZERO,
        }
    }

    /// The present orders.
    #[must_use]
    pub fn orders(&self) -> &RelayOrders {
        &self.orders
    }

    /// Takes new orders. Promises hold only for the terms of their epoch.
    pub fn follow(&mut self, orders: RelayOrders) {
        if orders.epoch != self.orders.epoch {
            (self.until, self.next_round) = (Duration::ZERO, Duration::ZERO);
        }
        self.asked.retain(|fence, _| orders.has(fence));
        self.orders = orders;
    }

    /// Records a question. Returns whether `fence` belongs to the workload.
    pub fn note_question(&mut self, fence: &str, now: Duration) -> bool {
        let is_known = self.orders.has(fence);
        if is_known {
            self.asked.insert(fence.to_owned(), now);
        }
        is_known
    }

    /// Begins a round, if a round is due and every pod that the application needs is alive. Without
    /// operators no pod can replace a dead pod, so only a failover helps.
    pub fn begin_round(&mut self, now: Duration) -> Option<Round> {
        let is_alive = |fence: &String| {
            let asked = self.asked.get(fence);
            asked.is_some_and(|asked| now < *asked + SILENT_AFTER)
        };
        let mut groups = self.orders.needed.iter();
        if now < self.next_round || !groups.all(|group| group.iter().any(is_alive)) {
            return None;
        }
        self.next_round = now + ROUND_EVERY;
        Some(Round {
            successors: self.orders.successors.clone(),
            is_running: now < self.until,
            epoch: self.orders.epoch,
            began: now,
        })
    }

    /// Records that everybody has promised in `round`.
    pub fn note_success(&mut self, round: &Round) {
        if round.epoch != self.orders.epoch {
            return;
        }
        // A promotion does not wait for a follower's own fences. Their time is part of each wait
        // for a lost host.
        let lasts = match round.successors {
            Some(_) => PROMISE,
            None => FIRST_ANSWER_WITHIN,
        };
        self.until = self.until.max(round.began + lasts);
        if !round.is_running {
            // The successors have to learn of this before the host's lease expires.
            self.next_round = Duration::ZERO;
        }
    }

    /// For how much longer the promises hold.
    #[must_use]
    pub fn left(&self, now: Duration) -> Duration {
        self.until.saturating_sub(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// A database, two replicas of a web server, and a Job.
    fn orders(epoch: u64) -> RelayOrders {
        let set = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        RelayOrders {
            epoch: Epoch(epoch),
            successors: Some(["b".parse().unwrap()].into()),
            needed: vec![set(&["db"]), set(&["web-1", "web-2"])],
            optional: set(&["job"]),
        }
    }

    #[test]
    fn a_round_needs_one_living_pod_of_each_group() {
        let mut relay = Relay::new(orders(7));
        let mut begins = |second, fences: &[&str]| {
            for fence in fences {
                assert!(relay.note_question(fence, at(second)));
            }
            relay.begin_round(at(second)).is_some()
        };
        assert!(!begins(10, &["db", "job"]));
        assert!(begins(10, &["web-2"]));
        assert!(!begins(10, &["web-1"]), "a round has just begun");
        assert!(begins(12, &["web-1"]));
        assert!(
            !begins(13, &["web-1", "web-2", "job"]),
            "the database is dead"
        );
        assert!(!relay.note_question("stranger", at(13)));
    }

    #[test]
    fn promises_count_from_the_start_of_their_round_and_for_its_epoch() {
        let mut relay = Relay::new(orders(7));
        for fence in ["db", "web-1"] {
            relay.note_question(fence, at(10));
        }
        let first = relay.begin_round(at(10)).unwrap();
        relay.note_success(&first);
        assert_eq!(relay.left(at(12)), at(3));
        let second = relay.begin_round(at(12)).unwrap();
        assert_eq!((first.is_running, second.is_running), (false, true));
        relay.follow(orders(8));
        relay.note_success(&second);
        assert_eq!(relay.left(at(12)), Duration::ZERO);
    }
}

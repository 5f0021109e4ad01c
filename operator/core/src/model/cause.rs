//! The causes of waits. Decisions read a [`Cause`], and the message beside it is only for people.

pub mod older;

use serde::{Deserialize, Serialize};

/// Why a placement is not ready, or why a workload is not placed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Cause {
    /// A loss would cost more than two minutes of writes, because the automatic interval is long. A
    /// ready follower reports this too.
    SlowCopies = -5,
    /// The pods of this follower wait behind their fences, and its copy is recent. A ready follower
    /// reports this too.
    PodsWait = -4,
    /// The primary's fences run on the promises of this follower and of all other successors. A
    /// ready follower reports this too.
    HearsFences = -3,
    /// The workload has another namespace in this host, and the name reaches its pods. A ready host
    /// reports this too.
    RenamedNamespace = -2,
    /// A claim of the primary or of a follower was deleted or replaced in the source. The released
    /// variants keep their numbers.
    LostData = -1,
    /// A job waits in the host's Kueue, or in its owner's queue for room.
    Queued,
    /// A job exists, and some of its pods are not ready yet.
    StartingPods,
    /// A pod is unschedulable.
    NoNode,
    /// The next wave waits for a task that another host runs.
    TaskElsewhere,
    /// A deletion waits for the finalizer of another controller.
    Finalizer,
    /// No member that may host the workload has room for it.
    NoRoom,
    /// The team's quota allows no start.
    OverQuota,
    /// A `Single` waits for its former host to stop or to hand its data over. Such a wait ends by
    /// itself.
    BetweenHosts,
    /// A copy could start if the owner accepted a loss of writes.
    LossNotAccepted,
    /// A cause that no decision reads, or that only a later release knows.
    #[default]
    #[serde(other)]
    Other,
}

/// A cause with its message.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Wait {
    /// The cause, for decisions.
    pub cause: Cause,
    /// The cause and its remedy, for people.
    pub message: String,
}

impl Cause {
    /// A wait with this cause.
    #[must_use]
    pub fn with(self, message: impl Into<String>) -> Wait {
        Wait {
            cause: self,
            message: message.into(),
        }
    }
}

impl<T: Into<String>> From<T> for Wait {
    fn from(message: T) -> Self {
        Cause::Other.with(message)
    }
}

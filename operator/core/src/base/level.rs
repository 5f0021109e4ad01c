//! The version of the ledger's rules that all voters know, so that older and newer builds apply
//! every entry alike.
//!
//! Owners upgrade when they like, and the replicas of a ledger stay equal only if they all give
//! every command the same result. So a command that older builds cannot read, and a rule that they
//! do not have, belong to a [`Level`], and are refused until the federation has it. Rules:
//!
//! - Every operator reports the newest level it knows, with `Describe` and with `Volunteer`.
//! - The leader proposes `RaiseLevel` some time after all voters know a newer level
//!   ([`next_level`](crate::quorum::next_level)): until then an upgrade can be rolled back. A level
//!   never goes down.
//! - A command of a higher level than the federation's is refused as unreadable: it changes
//!   nothing, not even its issuer's sequence number
//!   ([`Command::level`](crate::command::Command::level)).
//! - A replica that meets a higher level than its build knows stops before it applies another
//!   entry, and a member that knows less than the federation's level gets no vote.
//!
//! A field added to a row of the state is left out of its encoding while it has its default value,
//! so that a newer build writes the same bytes until a feature of the newer level is used.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::id::ObjectName;

/// The version of the commands and rules that a federation uses. Starts at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub u32);

impl Level {
    /// The level that every build knows.
    pub const FIRST: Self = Self(1);

    /// A leader's decision names its term, and is refused unless its issuer leads that term.
    pub const DECISIONS_OF_THE_LEADER: Self = Self(2);

    /// A custom kind may be scaled by the federation.
    pub const CUSTOM_KINDS_SCALE: Self = Self(2);

    /// A workload may say when its objects are healthy.
    pub const HEALTH_RULES: Self = Self(2);

    /// The pods of a `Single` workload may have a fence.
    pub const FENCES: Self = Self(2);

    /// Jobs that have failed, or were lost and allow no retry, are not run again.
    pub const TASKS_FAIL: Self = Self(2);

    /// A Job may run in parts.
    pub const PARTS: Self = Self(2);

    /// Members have prices. Workloads have preferences, a maximum price, a CEL requirement, a
    /// priority and a timetable.
    pub const CHOICES: Self = Self(2);

    /// A member that is cut off may stop workloads that are not `Single`.
    pub const STOPS: Self = Self(2);

    /// A workload may ask for members that have its objects ready.
    pub const STANDBYS: Self = Self(2);

    /// The last decisions about each workload, and the last losses of members, are part of the
    /// state.
    pub const HISTORY: Self = Self(2);

    /// Replicas can read [`Command::Try`](crate::command::Command::Try), and refuse it.
    pub const TRIALS: Self = Self(2);

    /// A ledger may have gone on without a majority of its voters.
    pub const SUCCESSIONS: Self = Self(2);

    /// The total size of an owner's workloads is bounded.
    pub const BOUNDED_OWNERS: Self = Self(2);

    /// The ledger's time is that of its present leader, also if that is earlier than before.
    pub const CLOCK_OF_THE_LEADER: Self = Self(2);

    /// How many newcomers one member may invite at once is bounded, and for how long.
    pub const BOUNDED_INVITATIONS: Self = Self(2);

    /// A member that its owner invited has a [`Voucher`](crate::voucher::Voucher).
    pub const VOUCHERS: Self = Self(2);

    /// A member that is never full may have quotas all the same.
    pub const QUOTAS: Self = Self(2);

    /// Members say which quotas they set for guests.
    pub const GUEST_QUOTAS: Self = Self(2);

    /// Members say at which versions their API servers serve each kind.
    pub const VERSIONS: Self = Self(2);

    /// A removed `Single` workload is known until a revoked member that may still run it is fenced.
    pub const REVOKED_STOP_FIRST: Self = Self(2);

    /// Hosts are told whether a workload that they remove goes on as a `Single`.
    pub const MOVES: Self = Self(2);

    /// Members publish the kinds for which their operators lack RBAC rights.
    pub const FORBIDDEN_KINDS: Self = Self(3);
    /// A specification may have an [edition](crate::workload::WorkloadSpec::edition).
    pub const EDITIONS: Self = Self(3);
    /// A workload's name may have more than 63 characters between its dots.
    pub const LONG_NAMES: Self = Self(3);
    /// A removal says whether its workload was deleted, and its host may still report completed
    /// tasks.
    pub const DELETIONS: Self = Self(3);

    /// Owners need not trust one another: voters certify leaders, snapshots and deletions, owners
    /// vote on owners, members rotate their keys, and Secrets are sealed.
    pub const TRUST: Self = Self(3);

    /// Workloads have host names, members publish their DNS zones and gateways, and grants may
    /// include the gateway.
    pub const TRAFFIC: Self = Self(3);

    /// A fence may kill at the end of the lease, and the successor then waits for less.
    pub const HARD_STOPS: Self = Self(3);

    /// Standbys copy the data of a `Single`, and the ledger keeps its lineage.
    pub const DATA: Self = Self(3);

    /// Hosts answer requests for the pods, Events and logs of a workload.
    pub const INSPECTIONS: Self = Self(3);

    /// Owners decide about data by commands, no copy is removed while its primary is down, and a
    /// deleted workload's source is remembered.
    pub const SAFE_DATA: Self = Self(4);

    /// An edit reaches the hosts in stages, and an owner may restart pods.
    pub const ROLLOUTS: Self = Self(4);

    /// A member may be a witness, and a workload may have a source.
    pub const SOURCES: Self = Self(4);

    /// A host name may lead to an `HTTPRoute`.
    pub(crate) const SHARED_GATEWAYS: Self = Self(4);

    /// The second edition: custom kinds of jobs are known, jobs wait in a queue and may be
    /// preempted with their data, and grants name a queue of Kueue.
    pub(crate) const JOBS: Self = Self(4);

    /// Owners vote on rules, third parties attest members, teams have quotas, and hosts report
    /// usage.
    pub const STANDARDS: Self = Self(4);

    /// A primary may rewind to an older copy in its own store.
    pub const OWN_REWINDS: Self = Self(5);

    /// A drill ends with its return, and the ledger keeps its result.
    pub const DRILL_RESULTS: Self = Self(5);

    /// The host of a `Single` may outlast its lease, on the terms of a
    /// [`Tenure`](crate::tenure::Tenure).
    pub const TENURES: Self = Self(5);

    /// The ledger remembers the former copies of data, and their owner may have them erased.
    pub const FORMER_COPIES: Self = Self(5);

    /// The third edition: a `Single` runs several pods, its volumes may be on several nodes, and
    /// the pods of a source may have fences.
    pub const WHOLE_RELEASES: Self = Self(5);

    /// An invitation may be for a witness alone, and a rescue file admits a cluster only while no
    /// cluster of its owner has a lease.
    pub const NARROW_INVITATIONS: Self = Self(5);

    /// An owner may open a shell or a tunnel in a host, rehearse a failover in a follower, and move
    /// the source of a workload.
    pub const SESSIONS: Self = Self(5);

    /// A quota counts `CronJob`s and databases, and refuses the pods that it cannot count.
    pub(crate) const STRICT_QUOTAS: Self = Self(5);

    /// A host whose cluster assigns users runs its fences and movers without root.
    pub(crate) const ASSIGNED_USERS: Self = Self(5);

    /// The copies of a source outlive its deletion, its owner may restore it, and the ledger notes
    /// the age of its captured objects. The fourth edition also copies the claims that a
    /// `StatefulSet` has kept after scaling down.
    pub const KEPT_COPIES: Self = Self(6);

    /// Gateways make promises to fences, and the ledger keeps a lost host that runs on them.
    #[doc(hidden)]
    pub const PROMISING_GATEWAYS: Self = Self(6);

    /// A follower creates the application's pods before it takes over, gateways keep the open
    /// connections of a primary that is stopping, and a restarted fence freezes its pod.
    #[doc(hidden)]
    pub const PREPARED_MOVES: Self = Self(6);

    /// `data.interval` may be `Auto`.
    #[doc(hidden)]
    pub const AUTOMATIC_INTERVALS: Self = Self(6);

    /// The newest that this build knows.
    pub const NEWEST: Self = Self(6);

    /// The first level at which a workload may have this name.
    pub(crate) fn of_name(name: &ObjectName) -> Self {
        if name.is_long() {
            Self::LONG_NAMES
        } else {
            Self::FIRST
        }
    }

    /// For serde: the first is not written.
    #[must_use]
    pub fn is_first(&self) -> bool {
        *self == Self::FIRST
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Why a replica cannot go on: it would apply entries by rules that it does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the federation is at level {level}, and this operator knows up to {known}: upgrade it")]
pub struct AboveLevel {
    level: Level,
    known: Level,
}

impl AboveLevel {
    /// Checks that a build that knows levels up to `known` can apply entries at this level.
    pub fn check(level: Level, known: Level) -> Result<(), Self> {
        if level > known {
            Err(Self { level, known })
        } else {
            Ok(())
        }
    }
}

//! Data that follows a failover: one primary, and followers that copy from it through the gateways.
//!
//! ```text
//!  planned:    primary ─► Source: stops writes, confirms ─► a follower copies the rest ─► it is placed ─► the source follows
//!  unplanned:  primary is lost and fenced ─► the newest copy is placed ─► the old primary is Diverged until a user resyncs it
//! ```
//!
//! The ledger keeps the [`Lineage`], followers report a [`CopyReport`], and a [`Driver`] turns a
//! [`Role`] into objects.

mod assigned_users;
mod chart_settings;
mod clients;
mod cloudnative_pg;
mod decision;
mod demotion;
mod driver;
mod guard;
mod images;
mod in_place;
mod mover;
mod mover_node;
mod plain;
mod pod_patch;
mod pull_secret;
mod quorum;
mod routing;
mod sample;
mod saved_database;
mod selinux;
mod sets;
mod snapshot;
#[cfg(test)]
mod tests;
mod volumes;
mod zones;

use std::collections::{BTreeMap, BTreeSet};

use cronexpr::jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    assigned_users::{ASSIGNED_USER_VARIABLE, leave_users_to_cluster},
    chart_settings::ChartSettings,
    clients::LocalName,
    decision::{Consents, DataDecision, Orders, Rewind},
    driver::{CustomKind, DATA_LABEL, Driver, Probe, Site},
    guard::{has_other_store, waits_for_a_node, with_running_guard},
    in_place::{CLONED_ANNOTATION, DatabaseSetup, admitted_database, admitted_database_within},
    mover::{DATA_NODE_LABEL, is_mover},
    mover_node::{placing, squeeze_mover, with_mover_beside},
    plain::{is_added_by_driver, plain_patch},
    pod_patch::{fit_database_fence, with_running_database_fence},
    pull_secret::{RegistryLogins, add_pull_secret, has_same_pull_secrets, pulling_accounts},
    quorum::{LogPosition, Quorum, QuorumOrders},
    sample::{LogSample, Sample},
    saved_database::SavedDatabase,
    selinux::{separates_pods, share_selinux_level},
    sets::keep_claim_size,
    snapshot::{SNAPSHOT_LABEL, Snapshot},
    zones::DeviceZones,
};
pub(crate) use self::{
    assigned_users::{assigns_users, leave_users_in_pod},
    cloudnative_pg::SKIP_ARCHIVING,
    decision::Choice,
    driver::prepend,
    guard::Guard,
    in_place::{make_portable, pooled_database, secrets_of},
    mover::claim_names,
    plain::clone_of,
    pod_patch::POD_PATCH,
    pull_secret::{is_pull_secret, name_pull_secret},
    quorum::Duty,
    selinux::share_level_in,
    sets::{CLAIM_SIZES_ANNOTATION, IDLE_ORDINALS_ANNOTATION, MAX_SETS},
};
pub use crate::workload::TEMPLATE_CLAIM_ANNOTATION;
use crate::{
    id::{Epoch, MemberName},
    workload::{DataDriver, ManifestId, is_default},
};

/// The label with which `CloudNativePG` marks the pods, the Jobs and the claims of a `Cluster`,
/// with its name.
pub const DATABASE_LABEL: &str = "cnpg.io/cluster";

impl DataDriver {
    /// Its declaration.
    #[must_use]
    pub fn declaration(self) -> &'static Driver {
        match self {
            Self::Volumes => &volumes::DRIVER,
            Self::CloudNativePG => &cloudnative_pg::DRIVER,
        }
    }

    /// Changes a rendered object as the ledger's orders require.
    fn obey(self, object: &mut serde_json::Value, site: &Site<'_>, orders: &Orders) {
        match self {
            Self::Volumes => volumes::obey(object, site, orders),
            Self::CloudNativePG => cloudnative_pg::obey(object, orders),
        }
    }
}

/// Where the data of a workload is, by the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lineage {
    /// The primary or, while there is none, the last primary. Followers copy from it.
    pub source: MemberName,
    /// The entry that made it the source.
    pub epoch: Epoch,
    /// When its placement was taken away, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub demoted_ms: Option<u64>,
    /// The former primaries that may have writes which their successors lack.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub diverged: BTreeSet<MemberName>,
    /// The owner's consents.
    #[serde(default, skip_serializing_if = "is_default")]
    pub consents: Consents,
    /// The synchronous set of `data.commit: Quorum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<Box<Quorum>>,
    /// When each completed job was recorded, in milliseconds since 1970. An older copy may lack its
    /// result.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub completed_ms: BTreeMap<ManifestId, u64>,
    /// The standbys that were replaced as the primary while they were lost, each with that time in
    /// milliseconds since 1970.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replaced_ms: BTreeMap<MemberName, u64>,
    /// The members that have lost a placement or a copy, and may have kept its claims.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former: BTreeSet<MemberName>,
    /// Whether the primary has left the member of `spec.source` for another cause than the owner's
    /// wish.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_displaced: bool,
}

impl Default for Lineage {
    fn default() -> Self {
        Self::new(MemberName::unnamed(), Epoch(0))
    }
}

impl Lineage {
    pub(crate) fn new(source: MemberName, epoch: Epoch) -> Self {
        Self {
            source,
            epoch,
            demoted_ms: None,
            diverged: BTreeSet::new(),
            consents: Consents::default(),
            quorum: None,
            completed_ms: BTreeMap::new(),
            replaced_ms: BTreeMap::new(),
            former: BTreeSet::new(),
            is_displaced: false,
        }
    }

    /// The epoch that `data.acceptLoss` must name while the source has the lease of epoch `lease`.
    /// So a consent holds for one outage.
    #[must_use]
    pub fn epoch_under(&self, lease: Epoch) -> Epoch {
        self.epoch.max(lease)
    }

    /// Whether `member` may have writes that no other member has.
    #[must_use]
    pub fn has_own_writes(&self, member: &MemberName) -> bool {
        self.source == *member || self.diverged.contains(member)
    }
}

/// The job of one member for the data of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Role {
    /// It takes writes.
    Primary,
    /// It was the primary, takes no more writes, and serves followers until one of them is placed.
    Source,
    /// It copies from the source.
    Follower {
        /// The epoch of the source's demotion, once the source has confirmed that it takes no more
        /// writes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        handover: Option<Epoch>,
    },
    /// It keeps the data of a former primary, and runs nothing.
    Diverged,
}

impl Role {
    /// Whether followers copy from this member.
    #[must_use]
    pub fn serves(self) -> bool {
        matches!(self, Self::Primary | Self::Source)
    }
}

/// A follower's report about its copy. A primary or source reports only its position, timeline,
/// problem and older copies.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an independent fact in a released format"
)]
pub struct CopyReport {
    /// The copy has all writes before this time, in milliseconds since 1970 by the follower's
    /// clock. `None` before the first copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub as_of_ms: Option<u64>,
    /// Its position in the primary's log, if the driver has a log.
    pub position: u64,
    /// Whether its lag is within `maxLoss`.
    pub is_current: bool,
    /// The handover for which it has all writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete_for: Option<Epoch>,
    /// Why the last attempt to copy failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The timeline of `position`, which each promotion of a database raises; 0 if it is not known.
    #[serde(skip_serializing_if = "is_default")]
    pub timeline: u64,
    /// Whether its mover refuses the primary's data, because that does not continue its own.
    #[serde(skip_serializing_if = "is_default")]
    pub refuses_primary: bool,
    /// Whether its mover also refuses an automatic rejoin, because no rule covers the loss of its
    /// files.
    #[serde(skip_serializing_if = "is_default")]
    pub awaits_owner: bool,
    /// Whether the primary's mover has answered this follower's mover in the last seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub reaches_primary: bool,
    /// Whether its last attempt failed only for files that kept changing, or its slow mover is
    /// still finishing a handover.
    #[serde(skip_serializing_if = "is_default")]
    pub is_busy: bool,
    /// Whether the commits of this primary wait, because no follower of its synchronous set is
    /// connected.
    #[serde(skip_serializing_if = "is_default")]
    pub commits_wait: bool,
    /// Whether this primary has not yet stayed ready for half a minute.
    #[serde(skip_serializing_if = "is_default")]
    pub is_unproven: bool,
    /// Whether this primary has stayed ready for that long, also under an earlier operator.
    #[serde(skip_serializing_if = "is_default")]
    pub has_worked: bool,
    /// Whether this primary has not become ready since it got its role, although it has had the
    /// time.
    #[serde(skip_serializing_if = "is_default")]
    pub never_started: bool,
    /// The position before which this primary has removed its log.
    #[serde(skip_serializing_if = "is_default")]
    pub log_start: u64,
    /// The bytes that copying takes in a day at its recent pace; 0 until that is known.
    #[serde(skip_serializing_if = "is_default")]
    pub bytes_per_day: u64,
    /// The older copies in this member's store, the oldest first, and then the withdrawn copies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub older: Vec<OlderCopy>,
}

/// The most older copies of one follower: those of `data.keep`, and three for each other reason.
pub const MAX_OLDER_COPIES: usize = 101;

/// An older copy in a follower's store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct OlderCopy {
    /// Its time, in seconds since 1970 by the follower's clock.
    pub as_of: u64,
    /// The number of its files.
    pub files: u64,
    /// Why it is kept.
    pub reason: KeptFor,
    /// Whether `data.keep` has just dropped it. The status no longer lists such a copy, and a
    /// rewind that a user has already requested still reaches it.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_withdrawn: bool,
}

/// Why a follower keeps an older copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum KeptFor {
    /// `data.keep` asks for it.
    Schedule,
    /// The next copy had less than half of its files.
    BeforeRemoval,
    /// It has files that a rejoin or a rewind has replaced.
    Replaced,
}

impl CopyReport {
    /// The report of a member that has saved its diverged database at `as_of`, in seconds
    /// since 1970.
    #[must_use]
    pub fn of_saved_database(as_of: u64) -> Self {
        let saved = OlderCopy {
            as_of,
            files: 0,
            reason: KeptFor::Replaced,
            is_withdrawn: false,
        };
        Self {
            older: vec![saved],
            ..Self::default()
        }
    }

    /// The older copies from which a user may choose, the oldest first.
    #[doc(hidden)]
    pub fn listed_copies(&self) -> impl Iterator<Item = &OlderCopy> {
        self.older.iter().filter(|copy| !copy.is_withdrawn)
    }

    /// The report of a member with this database, and with the `volumes` beside it. The copy is
    /// only as good as its worse part.
    #[must_use]
    pub fn with_volumes(self, volumes: Self) -> Self {
        Self {
            as_of_ms: self.as_of_ms.min(volumes.as_of_ms),
            is_current: self.is_current && volumes.is_current,
            is_busy: self.is_current && self.problem.is_none() && volumes.is_busy,
            problem: self.problem.or(volumes.problem),
            // The position says whether a follower's database is complete.
            complete_for: volumes.complete_for,
            refuses_primary: volumes.refuses_primary,
            awaits_owner: volumes.awaits_owner,
            reaches_primary: volumes.reaches_primary,
            bytes_per_day: self.bytes_per_day.saturating_add(volumes.bytes_per_day),
            older: volumes.older,
            ..self
        }
    }

    /// Whether it needs a part of the log that the primary has removed.
    pub(crate) fn has_missed_log(&self, primary: &Self) -> bool {
        !self.is_current && (1..primary.log_start).contains(&self.position)
    }

    /// Whether it has writes that the primary lacks. A promoted database reports the position at
    /// which its timeline began, or 0 after a restart.
    #[must_use]
    pub fn has_diverged(&self, primary: Option<&Self>) -> bool {
        let is_past_the_fork = |primary: &Self| {
            (1..primary.timeline).contains(&self.timeline)
                && self.position > primary.position
                && (primary.position > 0 || !self.is_current)
        };
        self.refuses_primary || primary.is_some_and(is_past_the_fork)
    }

    /// Whether it would soon have all writes of a primary that stops.
    pub(crate) fn keeps_up(&self) -> bool {
        self.is_busy || self.is_current && self.problem.is_none()
    }
}

/// The phrase for the writes that a failover may have lost.
#[must_use]
pub fn lost_writes(after_ms: Option<u64>) -> String {
    let time = after_ms.and_then(|ms| Timestamp::from_millisecond(i64::try_from(ms).ok()?).ok());
    time.map_or_else(
        || "all writes may be lost".to_owned(),
        |time| format!("writes after {time} may be lost"),
    )
}

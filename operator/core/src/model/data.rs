//! Data that follows a failover: one primary, and followers that copy from it through the gateways.
//!
//! ```text
//!  planned:    primary ─► Source: stops writes, confirms ─► a follower copies the rest ─► it is placed ─► the source follows
//!  unplanned:  primary is lost and fenced ─► the newest copy is placed ─► the old primary is Diverged until a user resyncs it
//! ```
//!
//! The ledger keeps the [`Lineage`], followers report a [`CopyReport`], and a [`Driver`] turns a [`Role`] into objects.

mod cloudnative_pg;
mod driver;
mod sample;
#[cfg(test)]
mod tests;
mod volumes;

use std::collections::BTreeSet;

use cronexpr::jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    driver::{CustomKind, DATA_LABEL, Driver, Probe, Site},
    sample::Sample,
};
pub use crate::workload::TEMPLATE_CLAIM_ANNOTATION;
use crate::{
    id::{Epoch, MemberName},
    workload::DataDriver,
};

impl DataDriver {
    /// Its declaration.
    #[must_use]
    pub fn declaration(self) -> &'static Driver {
        match self {
            Self::Volumes => &volumes::DRIVER,
            Self::CloudNativePG => &cloudnative_pg::DRIVER,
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
}

impl Lineage {
    pub(crate) fn new(source: MemberName, epoch: Epoch) -> Self {
        Self {
            source,
            epoch,
            demoted_ms: None,
            diverged: BTreeSet::new(),
        }
    }

    /// The epoch that `data.acceptLoss` must name while the source has the lease of epoch `lease`. So a consent holds for one outage.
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
        /// The epoch of the source's demotion, once the source has confirmed that it takes no more writes.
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

/// A follower's report about its copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CopyReport {
    /// The copy has all writes before this time, in milliseconds since 1970 by the follower's clock. `None` before the first copy.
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

//! `data.commit: Quorum`: a commit waits for one follower of the synchronous set, so some member of
//! that set has each acknowledged write.
//!
//! ```text
//!  join:      a follower streams, and attests ─► the ledger adds it ─► the primary learns its name
//!  leave:     the primary runs without the name, and attests its position ─► a follower attests that position ─► the ledger forgets the name
//!  failover:  the primary's lease ends ─► each follower stops receiving, and attests its position ─► the highest position starts
//! ```
//!
//! Each step is a command that the acting member signs, so a leader cannot skip a step.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    id::{Epoch, MemberName},
    mutation::{Mutation, is_on},
};

/// `PostgreSQL` cuts the name of a connection to this length.
const MAX_NAME_BYTES: usize = 63;

/// A position in the log of a database. A later timeline is the higher position.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogPosition {
    pub(crate) timeline: u64,
    pub(crate) offset: u64,
}

/// The synchronous set of a database, by the ledger.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Quorum {
    /// The entry that last changed `names` or `is_sealed`. Each attestation names it.
    pub(crate) epoch: Epoch,
    /// The followers that may acknowledge a commit.
    pub(crate) names: BTreeSet<MemberName>,
    /// The members that may have an acknowledged write which no follower in `names` has: former
    /// names, and a new primary.
    pub(crate) leaving: BTreeSet<MemberName>,
    /// The primary's position after it began to use `names`. A follower that has reached it has all
    /// writes of `leaving`.
    pub(crate) mark: Option<LogPosition>,
    /// Whether the source is lost, so that the followers receive nothing.
    pub(crate) is_sealed: bool,
    /// The positions at which followers have stopped.
    pub(crate) sealed: BTreeMap<MemberName, LogPosition>,
    /// The standbys whose acknowledged writes are all in the primary: each has been in `names`, or
    /// the primary, since the last loss.
    pub(crate) disposable: BTreeSet<MemberName>,
}

/// The fact that the ledger awaits from one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Duty {
    /// A follower outside the set streams from the primary.
    Join,
    /// The primary uses the current set.
    Confirm,
    /// A follower in the set has this position.
    Reach(LogPosition),
    /// A follower receives nothing any more.
    Seal,
}

/// The synchronous set as one host receives it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct QuorumOrders {
    /// The epoch that an attestation names.
    pub epoch: Epoch,
    /// The name of this member's connection to the primary.
    pub(super) own_name: String,
    /// The names of the connections that may acknowledge a commit.
    pub(super) names: Vec<String>,
    pub(super) is_sealed: bool,
    pub(crate) duty: Option<Duty>,
}

impl Quorum {
    /// The members that together have every acknowledged write.
    pub(crate) fn witnesses(&self) -> impl Iterator<Item = &MemberName> {
        self.names.union(&self.leaving)
    }

    /// The witnesses that have not stopped receiving.
    pub(crate) fn unsealed(&self) -> impl Iterator<Item = &MemberName> {
        self.witnesses()
            .filter(|name| !self.sealed.contains_key(*name))
    }

    /// Whether `member` is proven to have every acknowledged write of a lost source.
    pub(crate) fn has_all_writes(&self, member: &MemberName) -> bool {
        if is_on(Mutation::CheckSeal) {
            return self.sealed.contains_key(member);
        }
        let highest = self.sealed.values().max();
        self.unsealed().next().is_none()
            && highest.is_some_and(|highest| self.sealed.get(member) == Some(highest))
    }

    /// Voids the attestations that are under way.
    pub(crate) fn begin_epoch(&mut self, epoch: Epoch) {
        (self.epoch, self.mark) = (epoch, None);
        self.sealed.clear();
    }

    pub(crate) fn duty_of_primary(&self) -> Option<Duty> {
        let is_due = !self.leaving.is_empty() && !self.names.is_empty() && self.mark.is_none();
        (is_due && !self.is_sealed).then_some(Duty::Confirm)
    }

    pub(crate) fn duty_of_follower(&self, member: &MemberName) -> Option<Duty> {
        if self.is_sealed {
            let mut awaited = self.unsealed();
            awaited.any(|name| name == member).then_some(Duty::Seal)
        } else if self.names.contains(member) {
            self.mark.map(Duty::Reach)
        } else {
            Some(Duty::Join)
        }
    }

    /// The orders for `member`. `primary` is the epoch of the source.
    pub(crate) fn orders(
        &self,
        member: &MemberName,
        primary: Epoch,
        duty: Option<Duty>,
    ) -> QuorumOrders {
        let names = self.names.iter();
        QuorumOrders {
            epoch: self.epoch,
            own_name: connection_name(member, primary),
            names: names.map(|name| connection_name(name, primary)).collect(),
            is_sealed: self.is_sealed,
            duty,
        }
    }
}

/// The name holds for one primary, so a follower that reaches a former primary acknowledges nothing
/// there.
fn connection_name(member: &MemberName, primary: Epoch) -> String {
    let name = format!("{}-{member}", primary.0);
    if name.len() <= MAX_NAME_BYTES {
        return name;
    }
    let hash = Sha256::digest(member.as_str());
    format!("{}_{}", primary.0, hex::encode(&hash[..16]))
}

impl QuorumOrders {
    /// Whether a failover waits for this member.
    #[must_use]
    pub fn is_urgent(&self) -> bool {
        self.duty == Some(Duty::Seal)
    }
}

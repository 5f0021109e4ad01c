//! The decisions about data that only its owner may make, from the request to the orders of a host.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::QuorumOrders;
use crate::{
    id::{Epoch, MemberName},
    tenure::TenureOrders,
};

/// A decision, bound to the state that its user saw. Its JSON is the value of the annotation
/// `hanse.dev/data-request`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[non_exhaustive]
pub enum DataDecision {
    /// The primary hands its data over to a follower, and loses nothing.
    HandOver {
        /// `status.data.epoch`.
        epoch: Epoch,
        /// The follower.
        member: MemberName,
    },
    /// The volumes of a member start as they are.
    Promote {
        /// `status.data.epoch`.
        epoch: Epoch,
        /// `None` leaves the choice to the planner, if no member has a copy.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        member: Option<MemberName>,
        /// The user gives up the writes after this time, in milliseconds since 1970. `None` gives
        /// up all writes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after_ms: Option<u64>,
    },
    /// A follower or the primary starts with an older copy from its store.
    Rewind {
        /// `status.data.epoch`.
        epoch: Epoch,
        /// The member with that copy.
        member: MemberName,
        /// The time of that copy, in seconds since 1970.
        as_of: u64,
    },
    /// A resync for `data.rejoin`, in which a mover first saves its files. A database without a
    /// quorum takes two of these decisions: the first has it saved, and the second has it cloned
    /// anew.
    Rejoin {
        /// The `epoch` of that copy in `status.data.copies`.
        epoch: Epoch,
        /// The standby.
        member: MemberName,
    },
    /// The data in a standby is replaced by the primary's.
    Resync {
        /// The `epoch` of that copy in `status.data.copies`.
        epoch: Epoch,
        /// The standby.
        member: MemberName,
    },
}

/// The consents that hold until the next promotion.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Consents {
    /// The entry that let the source start with any volumes, empty volumes too. A new follower or a
    /// resync ends that consent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) adopt: Option<Epoch>,
    /// The followers whose files the next copy may replace, each with the entry that allowed it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) discard: BTreeMap<MemberName, Epoch>,
    /// The followers in `discard` that first save their files as an older copy, and the diverged
    /// databases that are being saved.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) save: BTreeSet<MemberName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) choice: Option<Choice>,
    /// The older copy that the source starts with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rewind: Option<Rewind>,
    /// The follower that is likely to be the next primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) taker: Option<MemberName>,
}

/// The order to restore an older copy before the application starts, once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rewind {
    /// The entry that promoted the member with that copy.
    pub(crate) epoch: Epoch,
    /// The time of the copy, in seconds since 1970.
    pub(crate) as_of: u64,
}

/// The owner's choice of the next primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Choice {
    /// The choice ends when the source loses or regains its lease.
    pub(crate) epoch: Epoch,
    /// A choice that has not stopped a running primary by this time never does, in milliseconds
    /// since 1970.
    pub(crate) until_ms: u64,
    pub(crate) member: Option<MemberName>,
    pub(crate) accepts_loss: bool,
    pub(crate) after_ms: Option<u64>,
    /// The time of the older copy to start with, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) older: Option<u64>,
}

/// The consents as one host receives them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Orders {
    /// The entry that lets this primary start with any volumes, once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adopt: Option<Epoch>,
    /// Whether the workload has had data, so that this member must not start from nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub expects_data: bool,
    /// The entry that lets the next copy replace the files of this follower, once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub discard: Option<Epoch>,
    /// Whether the follower first saves these files as an older copy, or the host saves its
    /// diverged database.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub saves: bool,
    /// The older copy that this primary starts with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rewind: Option<Box<Rewind>>,
    /// The synchronous set of `data.commit: Quorum`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum: Option<Box<QuorumOrders>>,
    /// When a successor replaced this member, in milliseconds since 1970. Files that were written
    /// later wait for a person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_ms: Option<u64>,
    /// The tenure of a `Single`, with or without data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenure: Option<Box<TenureOrders>>,
    /// Whether this follower creates the application's pods now, and keeps them waiting behind their
    /// fences.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_taker: bool,
}

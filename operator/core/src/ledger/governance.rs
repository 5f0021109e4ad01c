//! The motions on which owners vote. Each owner with a voter has one vote, however many clusters it
//! has.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use crate::id::{MemberName, OwnerName};

/// A decision about an owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Motion {
    /// The decision.
    pub action: Action,
    /// The owner that it is about.
    pub owner: OwnerName,
}

/// The kinds of motions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Revoke all members of the owner.
    Expel,
    /// Revoke all members of an owner that lost its keys, and let this member invite its next
    /// cluster.
    Readmit(MemberName),
    /// Let a new owner vote, and host Secrets that name no owners.
    Endorse,
}

impl Action {
    /// The verb of `kubectl hanse`.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Expel => "expel",
            Self::Readmit(_) => "readmit",
            Self::Endorse => "endorse",
        }
    }
}

impl fmt::Display for Motion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.action.verb(), self.owner)
    }
}

/// A motion that has no majority yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    /// The motion.
    pub motion: Motion,
    /// The owners that support it.
    pub supporters: BTreeSet<OwnerName>,
}

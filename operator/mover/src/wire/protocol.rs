//! The messages after the handshake. The primary sends an offer, the follower sends a request, and
//! then the primary calls the follower's repository, one call at a time. No call deletes or
//! overwrites a file.

use std::time::Duration;

use rustic_core::{FileType, Id, repofile::MasterKey};
use serde::{Deserialize, Serialize};

use crate::base::{identity::Position, problem::Failure};

/// A message from the primary to a follower.
#[derive(Serialize, Deserialize)]
pub(crate) enum Call {
    Offer {
        dataset: Id,
        /// `None` from a primary of a release without markers.
        #[serde(default)]
        position: Option<Position>,
    },
    /// Lists the repository's files of one kind. The reply's body is a JSON list of ids and sizes.
    List {
        kind: FileType,
    },
    /// Reads a repository file, or a range of it. The reply's body has the bytes.
    Read {
        kind: FileType,
        id: Id,
        range: Option<Range>,
    },
    /// Writes a repository file. The call's body has the content.
    Write {
        kind: FileType,
        id: Id,
    },
    /// Ends the transfer. The snapshot contains every file except the gaps, which the call's body
    /// lists in JSON.
    Complete {
        snapshot: Id,
        #[serde(default)]
        position: Option<Position>,
        /// The CPU time and the pauses of the primary's process so far.
        #[serde(default)]
        spent: Duration,
    },
    Failed(Failure),
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Range {
    pub offset: u32,
    pub length: u32,
}

/// The follower's answer to an offer.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The master key of the follower's repository.
    pub key: MasterKey,
    pub parent: Option<Id>,
    /// Whether this is the last copy of a handover, which must have no gap.
    #[serde(default)]
    pub is_last: bool,
    /// Whether the follower understands the gaps of a copy. A release without markers would delete
    /// the files that the copy lacks.
    #[serde(default)]
    pub keeps_gaps: bool,
    /// The id of the round in which the follower's siblings also request copies from their
    /// primaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Id>,
}

/// The follower's answer to a call of its repository.
pub(crate) type Reply = Result<(), String>;

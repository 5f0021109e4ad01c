//! The messages after the handshake. The primary offers, the follower requests, and then the primary uses the follower's
//! repository, one call at a time. No call deletes or overwrites a file.

use rustic_core::{FileType, Id, repofile::MasterKey};
use serde::{Deserialize, Serialize};

use crate::{identity::Position, problem::Failure};

/// A message of the primary.
#[derive(Serialize, Deserialize)]
pub(crate) enum Call {
    Offer {
        dataset: Id,
        /// A release without markers sends none.
        #[serde(default)]
        position: Option<Position>,
    },
    /// Answered with a JSON list of ids and sizes as the body.
    List {
        kind: FileType,
    },
    /// Answered with the bytes as the body.
    Read {
        kind: FileType,
        id: Id,
        range: Option<Range>,
    },
    /// Has the file as its body.
    Write {
        kind: FileType,
        id: Id,
    },
    /// The snapshot contains every file, except the gaps that the body names in JSON.
    Complete {
        snapshot: Id,
        #[serde(default)]
        position: Option<Position>,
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
    /// Whether the follower reads the gaps of a copy. A release without markers would delete the files that the copy lacks.
    #[serde(default)]
    pub keeps_gaps: bool,
    /// The round for which the follower's other movers ask their primaries too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Id>,
}

/// The follower's answer to a call of its repository.
pub(crate) type Reply = Result<(), String>;

//! The reasons for which this member's attempts to attach have failed since its last stream.

use std::collections::BTreeSet;

use hanse_core::quorum::MAX_VOTERS;
use tracing::{debug, warn};

use super::{attach::StreamEnd, feed::FeedError};

/// The most reasons that are logged. Voters write them, so there could be any number.
const MOST_LOGGED: usize = 8;

/// The refusals since this member was last attached.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The reasons that were logged.
    logged: BTreeSet<String>,
    /// How often a voter said that this member was revoked.
    revocations: usize,
}

impl Refusals {
    /// Takes over why another attempt failed. A reason that does not change by asking again is
    /// logged once.
    pub(super) fn note(&mut self, end: &StreamEnd) {
        let stays = match end {
            StreamEnd::Revoked(_) => {
                self.revocations += 1;
                true
            }
            StreamEnd::Refused(_)
            | StreamEnd::Slice(FeedError::Unreadable(_) | FeedError::TooLarge) => true,
            _ => false,
        };
        if stays && self.logged.len() < MOST_LOGGED && self.logged.insert(end.to_string()) {
            warn!(reason = %end, "cannot attach to the federation; retrying");
        } else {
            debug!(reason = %end, "could not attach");
        }
    }

    /// Whether this member was told that it is revoked as often as there can be voters. They are
    /// asked in turn, and a single stream that opens resets the count.
    pub(super) fn show_revocation(&self) -> bool {
        self.revocations >= MAX_VOTERS
    }
}

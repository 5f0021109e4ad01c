//! The newest slice, assembled from the whole slice and the differences that a stream sends.

use std::sync::Arc;

use hanse_core::{
    id::{FederationId, PublicKey},
    slice::{Slice, SliceUpdate},
};
use tokio::sync::watch;

use crate::peer::{MAX_SLICE_BYTES, Peer};

/// Why an update of the slice was discarded.
#[derive(Debug, thiserror::Error)]
pub(super) enum FeedError {
    #[error("the voter sent a slice that this version cannot read: {0}")]
    Unreadable(String),
    #[error("the voter's ledger is older ({theirs}) than the newest slice of this member ({ours})")]
    Outdated { theirs: u64, ours: u64 },
    #[error("the voter sent a slice of more than {MAX_SLICE_BYTES} bytes")]
    TooLarge,
    #[error("the voter sent a slice of a ledger that this member does not follow")]
    OtherLedger,
}

/// After so many slices in a row that are older than the newest, that one is forgotten: no voter
/// has it, so the one that sent it lied.
const MOST_OUTDATED: u32 = 16;

/// Publishes slices and keeps the slice of the open stream.
pub(super) struct Feed {
    newest: watch::Sender<Option<Arc<Slice>>>,
    /// Differences apply to this slice, not to the slice of an older stream.
    of_stream: Option<Arc<Slice>>,
    /// The bytes received so far of an update that arrives in parts.
    parts: Vec<u8>,
    /// How many slices in a row were older than the newest. From [`MOST_OUTDATED`] on the newest no
    /// longer counts; it stays published until there is another, so that whoever follows slices
    /// sees what differs.
    outdated: u32,
    /// The federation that this member follows, and the entry with which its ledger began.
    pub(super) ledger: Option<(FederationId, Option<u64>)>,
}

impl Feed {
    pub(super) fn new(newest: watch::Sender<Option<Arc<Slice>>>) -> Self {
        Self {
            newest,
            of_stream: None,
            parts: Vec::new(),
            outdated: 0,
            ledger: None,
        }
    }

    /// The newest slice of any stream.
    pub(super) fn newest(&self) -> Option<Arc<Slice>> {
        let newest = self.newest.borrow().clone();
        newest.filter(|_| self.outdated < MOST_OUTDATED)
    }

    /// Begins a new stream. Its first update is a whole slice.
    pub(super) fn begin_stream(&mut self) {
        self.of_stream = None;
        self.parts = Vec::new();
    }

    /// Whether the open stream has sent its slice.
    pub(super) fn has_slice_of_stream(&self) -> bool {
        self.of_stream.is_some()
    }

    /// Keeps a part of an update until the rest is there.
    pub(super) fn take_part(&mut self, part: &[u8]) -> Result<(), FeedError> {
        if self.parts.len() + part.len() > MAX_SLICE_BYTES {
            return Err(FeedError::TooLarge);
        }
        self.parts.extend_from_slice(part);
        Ok(())
    }

    /// Applies an update, the rest of which the stream sent, and publishes the resulting slice.
    pub(super) fn take(&mut self, rest: &[u8]) -> Result<Arc<Slice>, FeedError> {
        self.take_part(rest)?;
        let bytes = std::mem::take(&mut self.parts);
        let update = SliceUpdate::read(&bytes, MAX_SLICE_BYTES)
            .map_err(|error| FeedError::Unreadable(error.to_string()))?;
        let newest = self.newest();
        // A whole slice may leave out what this member has from an earlier stream; a difference is
        // one of this stream.
        let has = match update {
            SliceUpdate::Whole { .. } => newest.clone(),
            SliceUpdate::Difference(_) => self.of_stream.clone(),
        };
        let slice = Slice::update(has.as_deref(), update).ok_or_else(|| {
            FeedError::Unreadable("it leaves out what this member does not have".into())
        })?;
        let shown = (
            slice.federation.id,
            slice.federation.succession.map(|it| it.index),
        );
        if self.ledger.is_some_and(|it| it != shown) {
            return Err(FeedError::OtherLedger);
        }
        let ours = newest.as_ref().map_or(0, |slice| slice.federation.index);
        let theirs = slice.federation.index;
        if theirs < ours {
            self.outdated += 1;
            return Err(FeedError::Outdated { theirs, ours });
        }
        self.outdated = 0;
        let slice = match &newest {
            Some(before) => slice.keep_known(before),
            None => slice,
        };
        let slice = Arc::new(slice);
        self.newest.send_replace(Some(slice.clone()));
        self.of_stream = Some(slice.clone());
        Ok(slice)
    }
}

/// The voters of `slice` that have an address, without the member with the key `except`.
#[must_use]
pub fn voters_of(slice: &Slice, except: Option<&PublicKey>) -> Vec<Peer> {
    let rows = slice
        .federation
        .voters
        .iter()
        .filter_map(|name| slice.members.get(name));
    let peers = rows.filter_map(|row| {
        let seat = row.seat.as_ref().filter(|seat| !seat.address.is_empty())?;
        Some(Peer {
            address: seat.address.clone(),
            key: row.key,
        })
    });
    peers.filter(|peer| Some(&peer.key) != except).collect()
}

#[cfg(test)]
mod tests {
    use hanse_core::slice::Parts;

    use super::*;
    use crate::fixture::slice;

    fn whole(index: u64) -> Vec<u8> {
        let update = SliceUpdate::Whole {
            slice: Box::new(slice("acme", "acme-1", index)),
            parts: Parts::default(),
        };
        serde_json::to_vec(&update).unwrap()
    }

    fn feed() -> (Feed, watch::Receiver<Option<Arc<Slice>>>) {
        let (newest, seen) = watch::channel(None);
        (Feed::new(newest), seen)
    }

    fn index(seen: &watch::Receiver<Option<Arc<Slice>>>) -> Option<u64> {
        Some(seen.borrow().as_ref()?.federation.index)
    }

    #[test]
    fn a_slice_that_no_voter_has_is_forgotten() {
        let (mut feed, seen) = feed();
        feed.take(&whole(u64::MAX)).unwrap();
        for _ in 0..MOST_OUTDATED {
            assert_eq!(index(&seen), Some(u64::MAX));
            feed.begin_stream();
            let refused = feed.take(&whole(7));
            assert!(matches!(refused, Err(FeedError::Outdated { .. })));
        }
        assert_eq!(feed.newest(), None);
        feed.begin_stream();
        feed.take(&whole(7)).unwrap();
        assert_eq!(index(&seen), Some(7));
    }

    #[test]
    fn an_update_in_parts_is_taken_when_all_of_it_is_there() {
        let (mut feed, seen) = feed();
        let update = whole(7);
        let (first, rest) = update.split_at(20);
        let (second, last) = rest.split_at(20);
        feed.take_part(first).unwrap();
        feed.take_part(second).unwrap();
        assert_eq!(index(&seen), None);
        feed.take(last).unwrap();
        assert_eq!(index(&seen), Some(7));
        feed.take(&whole(8)).unwrap();
        assert_eq!(index(&seen), Some(8));
    }

    #[test]
    fn what_came_of_an_update_goes_with_its_stream() {
        let (mut feed, seen) = feed();
        feed.take_part(&whole(7)[..20]).unwrap();
        feed.begin_stream();
        feed.take(&whole(8)).unwrap();
        assert_eq!(index(&seen), Some(8));
    }

    #[test]
    fn a_slice_that_is_too_large_is_refused_before_it_is_all_there() {
        let (mut feed, _) = feed();
        feed.parts = vec![0; MAX_SLICE_BYTES];
        assert!(matches!(feed.take_part(b"x"), Err(FeedError::TooLarge)));
    }

    #[test]
    fn a_slice_of_another_ledger_is_not_published() {
        let mut feed = Feed::new(watch::channel(None).0);
        let federation = feed.take(&whole(7)).unwrap().federation.id;
        feed.ledger = Some((federation, Some(5)));
        assert!(matches!(feed.take(&whole(8)), Err(FeedError::OtherLedger)));
        assert_eq!(feed.newest().unwrap().federation.index, 7);
    }
}

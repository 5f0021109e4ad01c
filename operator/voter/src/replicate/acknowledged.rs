//! The leader's record of the last log entry that each voter has acknowledged.
//!
//! A volume that was copied or restored from a snapshot holds intact but outdated files. Its voter
//! has forgotten its vote, and entries that a majority relies on it to keep, and nothing on the
//! volume shows that. So with every message, the leader tells each voter the last entry that the
//! voter acknowledged. A voter whose log ends before that entry gives up its replica
//! ([`Unfit::Rewound`](super::unfit::Unfit)).
//!
//! A leader remembers only the acknowledgements of its own term. If the leader changes while the
//! volume is being replaced, this check misses the rollback.

use std::{collections::BTreeMap, sync::Arc};

use hanse_core::id::{NodeId, PrivateKey};
use parking_lot::Mutex;
use ring::hmac;

use super::engine::LogId;

/// A voter's own proof that it held `entry` in `term`. Without it a leader could make every voter
/// give up its replica.
#[derive(Clone, Copy)]
pub(super) struct Receipt {
    pub(super) term: u64,
    pub(super) entry: LogId,
    pub(super) tag: u64,
}

/// The last receipt of each voter.
#[derive(Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<BTreeMap<NodeId, Receipt>>>);

impl Acknowledged {
    pub(super) fn by(&self, voter: NodeId, term: u64) -> Option<Receipt> {
        self.0
            .lock()
            .get(&voter)
            .copied()
            .filter(|it| it.term == term)
    }

    /// Stores `receipt` unless a later receipt is stored, because responses may arrive out of
    /// order.
    pub(super) fn note(&self, voter: NodeId, receipt: Receipt) {
        let mut receipts = self.0.lock();
        let stored = receipts.entry(voter).or_insert(receipt);
        if (receipt.term, receipt.entry) > (stored.term, stored.entry) {
            *stored = receipt;
        }
    }
}

/// Issues the receipts of one seat.
pub(super) struct Receipts {
    key: hmac::Key,
    /// The newest entry that this process has acknowledged.
    issued: Mutex<Option<LogId>>,
}

impl Receipts {
    /// Derives the HMAC key from `first_key`, the member's first key, because every copy of the
    /// volume has that key, however old the copy is.
    pub(super) fn new(first_key: &PrivateKey, seat: NodeId) -> Self {
        let secret = [
            &b"hanse/receipt/v1"[..],
            &first_key.seed(),
            &seat.0.to_be_bytes(),
        ]
        .concat();
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &secret),
            issued: Mutex::default(),
        }
    }

    pub(super) fn issue(&self, term: u64, entry: LogId) -> u64 {
        let mut issued = self.issued.lock();
        *issued = Some(entry).max(*issued);
        self.tag(term, entry)
    }

    /// Whether an earlier process issued `receipt`. An entry that this process acknowledged is
    /// missing only if a leader removed it.
    pub(super) fn is_of_earlier_process(&self, receipt: Receipt) -> bool {
        Some(receipt.entry) > *self.issued.lock()
            && receipt.tag == self.tag(receipt.term, receipt.entry)
    }

    fn tag(&self, term: u64, entry: LogId) -> u64 {
        let leader = entry.committed_leader_id();
        let numbers = [term, leader.term, leader.node_id, entry.index()].map(u64::to_be_bytes);
        let tag = hmac::sign(&self.key, numbers.as_flattened());
        tag.as_ref()
            .first_chunk()
            .map_or(0, |it| u64::from_be_bytes(*it))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::engine::LeaderId, *};

    #[test]
    fn a_late_response_does_not_replace_a_later_receipt() {
        let voter = NodeId(2);
        let acknowledged = Acknowledged::default();
        for (term, index) in [(3, 5), (4, 9), (4, 8), (3, 6)] {
            let entry = LogId::new(LeaderId { term, node_id: 1 }, index);
            acknowledged.note(
                voter,
                Receipt {
                    term,
                    entry,
                    tag: 0,
                },
            );
        }
        let kept = acknowledged.by(voter, 4).map(|it| it.entry.index());
        assert_eq!(kept, Some(9));
    }
}

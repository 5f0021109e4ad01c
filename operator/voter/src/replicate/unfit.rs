//! Why a replica must not vote any more, although its files can be read.

/// The fault of a replica. Its member gives up the replica and requests a new seat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// The replica's state differs from the majority's, because a disk, the memory or the code has
    /// a fault.
    #[error(
        "after entry {after} this replica of the ledger differs from the replicas of a majority of the voters: it is set aside, and \
         this member asks for another seat"
    )]
    Differs {
        /// The index of the entry.
        after: u64,
    },
    /// The replica's volume was copied, or restored from a snapshot.
    #[error(
        "this replica of the ledger ends with entry {last}, but has acknowledged entry {acknowledged}: it is an older copy. It is set aside, \
         and this member asks for another seat"
    )]
    Rewound {
        /// The index of the replica's last entry.
        last: u64,
        /// The index of the last entry that the replica had acknowledged to the leader.
        acknowledged: u64,
    },
}

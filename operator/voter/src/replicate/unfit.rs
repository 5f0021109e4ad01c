//! Why a replica must not vote any more, although its files can be read.

/// What is wrong with it. The member sets it aside and asks for another seat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// A disk, a memory or the code has a fault.
    #[error(
        "after entry {after} this replica of the ledger differs from the replicas of a majority of the voters: it is set aside, and \
         this member asks for another seat"
    )]
    Differs {
        /// The index of the entry.
        after: u64,
    },
    /// Its volume was restored from a snapshot, or copied.
    #[error(
        "this replica of the ledger ends with entry {last}, but has acknowledged entry {acknowledged}: it is an older copy. It is set aside, \
         and this member asks for another seat"
    )]
    Rewound {
        /// The index of its last entry.
        last: u64,
        /// The index of the entry that the leader had its answer to.
        acknowledged: u64,
    },
}

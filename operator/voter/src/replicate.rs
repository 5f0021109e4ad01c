//! The ledger: a log of signed commands that a quorum of voters agrees on, and the state that
//! results from it.
//!
//! ```text
//!  propose ──► leader's log ──► followers' logs ──► committed ──► machine: State::apply ──► watch of the applied index
//!         log.tail, log.redb     over `network`                   state.redb: snapshots       and the outcome, to the proposer
//! ```
//!
//! - [`ledger`]: the handle with which other modules open, found, read, propose to and shut down
//!   the ledger. [`ledger_error`]: its errors. [`leadership`]: the current leader, and the voters
//!   that answer it.
//! - [`propose`]: proposes a command and waits for its outcome.
//! - [`membership`]: applies the changes of the voters that [`hanse_core::quorum`] decides.
//! - [`elections`]: the election timer. [`slow_leader`]: replaces a leader that is reachable but
//!   slow. [`challenges`]: decides when a leader accepts a higher term from a follower.
//! - [`notary`]: this voter's keys, and the signed votes that prove its election (its mandate).
//!   [`facts`], [`certify`]: the facts that voters sign, and how a leader collects their
//!   signatures. [`shunned`]: the voters that this voter ignores. [`erasure`]: wipes Secret values
//!   that older entries held in plaintext.
//! - [`engine`], [`runtime`]: the type aliases for the consensus engine (openraft), and the async
//!   runtime of its tasks.
//! - [`network`], [`service`], [`wire`]: the calls between voters, their authorization, and their
//!   encoding.
//! - [`log_store`], [`state_store`], [`encoding`], [`storage`]: the data on disk; only `storage`
//!   and `tail` access files. [`tail`], [`recent`]: the newest entries, on disk and in memory.
//!   [`volume`]: the replicas on a member's volume.
//! - [`machine`]: applies committed entries and takes snapshots. [`compaction`]: bounds the size of
//!   the log.
//! - [`fingerprints`], [`comparison`]: compare this replica's state with the other replicas.
//!   [`checkpoints`]: the checkpoints of the state that a majority has signed. [`acknowledged`],
//!   [`mark`]: detect a replica that was rolled back, from the leader's record and from a record in
//!   the cluster. [`unfit`]: the reasons why a replica must stop voting.
//! - [`succession`]: recovers the ledger from one replica, after a majority of the voters is
//!   permanently lost. [`backup`]: saves the ledger to a file, for recovery after all replicas are
//!   lost.
//!
//! The ledger's rules are in `hanse_core::state`, the leader's leases and plans are in `voter`, and
//! TLS certificates are in `peer`. The state is in memory, and is rebuilt from the newest snapshot
//! and the log entries after it.

mod acknowledged;
pub mod backup;
mod certify;
mod challenges;
pub mod checkpoints;
pub mod compaction;
pub mod comparison;
mod elections;
pub mod encoding;
pub mod engine;
pub mod erasure;
mod facts;
pub mod fingerprints;
pub mod leadership;
pub mod ledger;
mod ledger_error;
pub mod log_store;
pub mod machine;
pub mod mark;
pub mod membership;
pub mod network;
mod notary;
pub mod propose;
mod recent;
pub mod runtime;
pub mod service;
pub mod shunned;
mod slow_leader;
pub mod state_store;
pub mod storage;
pub mod succession;
mod tail;
pub mod unfit;
pub mod volume;
pub mod wire;

#[cfg(test)]
pub(crate) mod tests;

// The paths of earlier releases.
#[doc(hidden)]
pub use crate::released::seat;
#[doc(hidden)]
pub use hanse_operator_member::uplink;
#[doc(hidden)]
pub mod witness {
    pub use hanse_operator_member::identity::OwnMember;
}

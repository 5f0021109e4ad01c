//! The ledger: a log of signed commands that a quorum of voters agrees on, and the state that results from it.
//!
//! ```text
//!  propose ──► leader's log ──► followers' logs ──► committed ──► machine: State::apply ──► watch of the applied index
//!         log.tail, log.redb     over `network`                   state.redb: snapshots       and the outcome, to the proposer
//! ```
//!
//! - [`ledger`]: the handle that other modules use: open, found, read, propose, shut down; [`ledger_error`]: why it cannot. [`leadership`]: who leads, and whom
//!   the leader hears.
//! - [`propose`]: how a command gets its outcome, and what holds when no answer arrives.
//! - [`membership`]: carries out what [`hanse_core::quorum`] decides about who votes.
//! - [`elections`]: when this voter stands for election. [`deposition`]: when it replaces a leader that it still hears. [`challenges`]: when
//!   a leader heeds a higher term.
//! - [`notary`]: this voter's keys, mandate and roster. [`facts`], [`certify`]: facts that voters sign, and how a leader collects their
//!   signatures. [`shunned`]: voters that are no longer heard. [`erasure`]: wipes Secret values that older entries held in clear.
//! - [`engine`], [`runtime`]: the consensus engine's types, named once, and the runtime of its tasks.
//! - [`network`], [`service`], [`wire`]: the calls between voters, their authorization, and their encoding.
//! - [`log_store`], [`state_store`], [`encoding`], [`storage`]: what is on disk; only `storage` and `tail` access
//!   files. [`tail`], [`recent`]: the newest entries, on disk and in memory. [`volume`]: whose replicas are there.
//! - [`machine`]: applies committed entries and takes snapshots. [`compaction`]: how large the log becomes.
//! - [`fingerprints`], [`comparison`]: whether this replica holds what the others hold. [`checkpoints`]: what most voters signed of it.
//!   [`acknowledged`]: whether it has what its voter has said that it has, and [`mark`] what its cluster says. [`unfit`]: why it must not vote any more.
//! - [`succession`]: one replica becomes the whole ledger, when most voters are gone for good. [`backup`]: the ledger as a file, for
//!   the day on which no replica is left.
//!
//! Not here: rules (in `hanse_core::state`), leases and plans (of the leader, in `voter`), certificates (in `peer`).
//! The state is in memory and is rebuilt from the newest snapshot and the log entries after it.

mod acknowledged;
pub mod backup;
mod certify;
mod challenges;
pub mod checkpoints;
pub mod compaction;
pub mod comparison;
mod deposition;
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

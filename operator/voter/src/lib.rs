//! The role of a voter. Only this crate depends on the consensus engine.
//!
//! - [`replicate`]: the ledger.
//! - [`voter`]: the seat and the sessions of members; on the leader, leases and planning.
//! - [`backup`]: saves the ledger to a file, and restores it.
//!
//! An item with `#[doc(hidden)]` is public only for Hanse's other crates, or as a path of an
//! earlier release.

pub mod backup;
mod released;
pub mod replicate;
pub mod voter;

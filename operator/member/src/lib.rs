//! The parts of the operator that every role needs. Each module imports only from the modules above
//! it.
//!
//! - [`peer`]: pinned TLS between operators.
//! - [`environment`]: the operator's access to its machine.
//! - [`identity`]: this member's key, and its stored membership and lease.
//! - [`invitation`], [`settings`]: its configuration.
//! - [`cluster`]: the API server of the cluster that this operator runs in.
//! - [`uplink`]: the stream to a voter, with this member's slice and commands.
//! - [`authors`]: the keys that may speak for an owner.
//! - [`seal`]: encrypts and decrypts the Secrets of workloads.
//!
//! An item with `#[doc(hidden)]` is public only for the operator's other crates, or as a path of an
//! earlier release.

#![allow(
    clippy::must_use_candidate,
    clippy::new_without_default,
    reason = "most functions are public only for the other crates of the operator"
)]

pub mod authors;
pub mod cluster;
pub mod environment;
#[doc(hidden)]
pub mod fixture;
pub mod identity;
pub mod invitation;
pub mod peer;
pub mod seal;
pub mod settings;
pub mod uplink;

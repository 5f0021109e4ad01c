//! All IO of Hanse. Decisions are not made here but in [`hanse_core`].
//!
//! The modules are listed in import order: each imports only from those before it, which `tests/imports.rs` checks.
//! `run` connects them.
//!
//! - [`peer`]: pinned TLS between operators.
//! - [`environment`]: the operator's access to its machine.
//! - [`identity`]: this member's key, and its stored membership and lease.
//! - [`invitation`], [`settings`]: its configuration.
//! - [`cluster`]: the API server of the cluster this operator runs in.
//! - [`replicate`]: the ledger, and nothing else.
//! - [`uplink`]: what every member runs: one stream to a voter, its slice, its commands.
//! - [`voter`]: what a voter and the leader run: seat, sessions, leases, planning.
//! - [`authors`]: who may speak for an owner.
//! - [`seal`]: encrypts and decrypts the Secrets of workloads.
//! - [`observe`]: objects that owners write in the local cluster become commands.
//! - [`realize`]: placements on this member become objects.
//! - [`report`]: decisions and their results become status.
//! - [`ops`]: probes, metrics, the log, notifications.
//! - [`fence`]: the container that ends a pod whose lease is over.
//! - [`gateway`]: the process that forwards connections to Services in other members.
//! - [`enter`], [`run`]: how a cluster becomes a member, and how the modules are connected.

pub mod enter;
pub mod fence;
pub mod gateway;
pub mod ops;
mod released;
pub mod run;

pub use hanse_operator_home::{observe, report};
pub use hanse_operator_host::realize;
pub use hanse_operator_member::{
    authors, cluster, environment, identity, invitation, peer, seal, settings, uplink,
};
use hanse_operator_traffic::{names, services};
pub use hanse_operator_voter::{backup, replicate, voter};

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{
    ops::notify,
    released::{admin, local, metrics, telemetry},
};

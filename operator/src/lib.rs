//! The programs of the operator, and the wiring of its roles. Each role is a crate, whose modules
//! this crate re-exports.
//!
//! - [`ops`]: probes, metrics, the log, notifications.
//! - [`fence`]: the container that ends a pod whose lease is over.
//! - [`gateway`]: the process that forwards connections to Services in other members.
//! - [`enter`], [`run`]: how a cluster becomes a member, and how the modules are connected.
//!
//! An item with `#[doc(hidden)]` is public only for Hanse's other crates, or as a path of an
//! earlier release.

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

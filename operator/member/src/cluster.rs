//! The cluster in which this operator runs: the parts that all users of its API server share.
//!
//! - [`access`]: the client, this member's name and owner, the clock and the source of randomness
//!   ([`Cluster`]).
//! - [`call`]: one call to the API server, which ends within [`CALL_TIMEOUT`].
//! - [`error`], [`status`]: the meaning of a response: whether a retry can succeed, and the reason
//!   in one line ([`CallError`]).
//! - [`client`]: timeouts, and the pause after a 429. [`events`]: Events within the limits of
//!   Kubernetes. [`restart`]: watches that panic.
//! - [`failures`]: logs a repeated failure only once.
//! - [`answers`]: the time of the API server's last response.
//! - [`active`]: whether this operator acts, or another operator of the same member.
//! - [`changes`]: signals that objects of a kind have changed.
//! - [`work_queue`]: a work queue by key. [`backlog`]: the length of that queue, so that writes of
//!   statuses do not delay its work.
//! - [`terms`]: the grants and attributes by which this cluster hosts.
//! - [`watched`], [`local`]: the objects of one kind, and Hanse's own kinds, each kept up to date
//!   by one watch.

mod access;
mod active;
mod answers;
mod backlog;
mod call;
mod changes;
mod client;
mod error;
mod events;
mod failures;
pub(crate) mod fences;
#[doc(hidden)]
pub mod kueue;
#[doc(hidden)]
pub mod local;
pub(crate) mod promised;
mod restart;
mod sources;
mod status;
#[doc(hidden)]
pub mod terms;
#[doc(hidden)]
pub mod watched;
#[doc(hidden)]
pub mod work_queue;

pub use access::Cluster;
pub use active::Elector;
pub use answers::{Answers, AnswersKept, answers};
pub use call::{CALL_TIMEOUT, bounded};
pub use client::connect;
pub use error::CallError;
pub use local::Local;

#[doc(hidden)]
pub use self::{
    backlog::Backlog,
    call::{applying, creating, merging},
    changes::changes,
    client::watching,
    events::publish_event,
    failures::Failures,
    restart::restarting,
    sources::{allows, allows_sources},
};

// The paths of earlier releases.
#[doc(hidden)]
pub use crate::environment::{Clock, Entropy};
#[doc(hidden)]
pub use call::optional;
#[doc(hidden)]
pub use work_queue as agenda;

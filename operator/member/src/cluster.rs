//! The cluster this operator runs in, as every module that talks to its API server sees it.
//!
//! - [`access`]: the client, this member's name and owner, the clock and the source of randomness ([`Cluster`]).
//! - [`call`]: how the API server is called: every call ends within [`CALL_TIMEOUT`].
//! - [`error`], [`status`]: what its answer means: whether a retry can succeed, and the reason in one line ([`CallError`]).
//! - [`client`]: timeouts, and the pause after a 429. [`events`]: Events within the limits of Kubernetes. [`restart`]: watches that panic.
//! - [`failures`]: that something fails, said once.
//! - [`answers`]: when the API server last answered.
//! - [`active`]: whether this operator acts, or another of the same member.
//! - [`changes`]: that objects of a kind changed.
//! - [`agenda`]: work to be done per key. [`backlog`]: how much of it waits, so that statuses do not delay it.
//! - [`terms`]: the grants and attributes by which this cluster hosts.
//! - [`watched`], [`local`]: the objects of one kind, and Hanse's own kinds, each kept up to date by one watch.

mod access;
mod active;
#[doc(hidden)]
pub mod agenda;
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

//! Every decision of Hanse, as functions from values to values.
//!
//! Absent on purpose: IO, clocks, randomness, tasks, Kubernetes clients, the consensus engine. Time
//! is a value passed in.
//!
//! Each folder is a layer, and imports only from the layers above it in this table:
//!
//! | layer | content |
//! |---|---|
//! | `base` | names, keys, levels, timings and data structures |
//! | `model` | workloads, grants, capacity and health: the rules that need no ledger |
//! | `ledger` | commands, the state that they produce, and its voters |
//! | `liveness` | leases, suspicion, elections and fences |
//! | [`schedule`] | the planner |
//! | `feed` | the slice of the state that each member receives |
//! | `proof` | a member's checks of its feed |
//! | `query` | questions from the CLI |
//!
//! Paths leave out the layer: [`state`] is `ledger/state.rs`.
//!
//! An item with `#[doc(hidden)]` is public only for Hanse's other crates, or as a path of an
//! earlier release.

#![warn(missing_docs)]

mod base;
mod feed;
mod ledger;
mod liveness;
mod model;
mod proof;
mod query;
pub mod schedule;

pub use base::{chain, expression, id, json, keyring, mutation, per_host, strict, timings};
pub use feed::slice;
use ledger::shared;
pub use ledger::{
    certificate, command, fingerprint, gateway, governance, invariants, quorum, state,
};
pub use liveness::{active, election, failsafe, fence, lease, suspicion};
pub use model::{
    attestation, capacity, cause, data, description, domain, exported, grant, health, isolation,
    jurisdiction, price, reason, rehearsal, report, rights, rollout, selector, source, tenure,
    traffic, usage, workload, zone,
};
#[doc(hidden)]
pub use model::{fields, limits, watermark};
pub use proof::{audit_report, backup, checkpoint, evidence, known_owners, statement};
pub use query::{checkup, inquiry, inspection, offers, trial};

/// The levels of the ledger's language.
pub mod level {
    pub use crate::{base::level::*, quorum::next_level as next};
}

/// The proof that a cluster belongs to an owner.
pub mod voucher {
    pub use crate::{known_owners::KnownOwners, ledger::voucher::*};
}

#[doc(hidden)]
pub mod summary {
    pub use crate::slice::HostState;
}

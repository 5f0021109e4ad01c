//! Which members may host a workload?
//!
//! `filter` is the chain of rules, applied to a workload's `needs` and its CEL `condition`.
//! `candidates` caches the result for all workloads with the same needs. `affinity`, `endpoints`
//! and `rooms` add the limits from other workloads, Services and capacity, and `load` breaks ties.
//! `diagnosis` and `survival` are the results that users see.

pub(super) mod affinity;
pub(super) mod candidates;
pub(super) mod condition;
pub(super) mod diagnosis;
pub(super) mod endpoints;
pub(super) mod filter;
pub(super) mod load;
pub(super) mod needs;
pub(super) mod rooms;
pub(super) mod survival;

//! Which rows lead from the current placements to the wanted shares without a gap in service?
//!
//! `modes` is the entry for each placement mode, and `data` for a `Single` with `spec.data`.
//! `surge` covers silent and drained members, `failback` returns and rebalances replicas, `standby`
//! prepares successors, `jobs` restarts interrupted jobs, and `preemption` takes room from
//! workloads of a lower priority. `desired` turns their result into rows, and `reasons` gives each
//! row its reason.

pub(super) mod data;
pub(super) mod desired;
mod failback;
pub(super) mod jobs;
pub(super) mod modes;
pub(super) mod preemption;
pub(super) mod quota;
pub(super) mod reasons;
pub(super) mod standby;
pub(super) mod surge;
pub(super) mod tenure;

//! The times of the steps in which a `Single` has gone from one member to another.

use serde::{Deserialize, Serialize};

use crate::id::{MemberName, WorkloadKey};

/// One planned move or failover, by the leader's clock. The steps follow one another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Move {
    /// The workload.
    pub workload: WorkloadKey,
    /// The member that it has left.
    pub from: MemberName,
    /// Its new host.
    pub to: MemberName,
    /// When it was ready there, in milliseconds since 1970.
    pub time_ms: u64,
    /// Whether `from` was lost.
    pub is_failover: bool,
    /// From the decision until `from` had stopped. In a failover, from its last heartbeat until the
    /// end of its lease.
    pub stop_ms: u64,
    /// Until `to` was chosen: the last copy or, in a failover, the patience, the fence and the
    /// seal.
    pub handover_ms: u64,
    /// Until the workload was ready in `to`.
    pub start_ms: u64,
}

impl Move {
    /// `steps` are the milliseconds of the stop, the handover and the start.
    #[must_use]
    pub fn new(
        workload: WorkloadKey,
        [from, to]: [MemberName; 2],
        time_ms: u64,
        is_failover: bool,
        steps: [u64; 3],
    ) -> Self {
        let [stop_ms, handover_ms, start_ms] = steps;
        Self {
            workload,
            from,
            to,
            time_ms,
            is_failover,
            stop_ms,
            handover_ms,
            start_ms,
        }
    }
}

//! The tasks of a voter: its seat in the quorum, the sessions of the members attached to it, and,
//! on the leader, the decisions about leases and placements.
//!
//! ```text
//!  seat ──starts──► sessions ──one per stream──► session ─┐ heartbeats, reports      ┌─► Assign, ExpireLeases, …
//!     └───starts──► leader ◄──────── leader_state ◄───────┘                leader ───┘
//! ```
//!
//! - [`seat`]: opens this member's replica of the ledger and runs the modules below. [`founding`]:
//!   writes the first entries of a federation. [`succession`]: recovers the ledger without the
//!   other voters. [`marked`]: detects a volume that is an older copy. [`callers`]: the keys that
//!   may stay connected to this voter.
//! - [`sessions`], [`session`]: serve members' streams on the leader. [`relay`]: forwards the
//!   streams from another voter to the leader. [`admission`]: checks which members may open a
//!   stream. A relaying voter combines the heartbeats of many members into one message: [`batch`]
//!   sends that message, and [`heartbeats`] answers it.
//! - [`leader`]: the leader's loop. [`term`]: the decisions of one term: expire, renew, fence,
//!   plan.
//! - [`leader_state`]: the lease deadlines and the members' reports: soft state that the loop and
//!   the sessions share and that ends with a term.
//! - [`forecasts`]: finds the workloads that would have no host after the loss of a failure domain.
//! - [`slices`]: sends each member its slice of the ledger. [`feed`]: schedules when each member
//!   gets an update. [`hosts`]: the leader's requests to hosts.
//! - [`metrics`]: the metrics of this module. [`failovers`]: measures the duration of failovers.

mod admission;
mod batch;
mod callers;
mod failovers;
mod feed;
mod forecasts;
mod founding;
mod heartbeats;
mod hosts;
mod inspections;
mod leader;
mod leader_state;
mod lookups;
mod marked;
mod metrics;
mod moves;
mod relay;
mod seat;
mod session;
mod sessions;
mod slices;
mod succession;
mod term;

pub use metrics::VoterMetrics;
pub use seat::SeatKeeper;

//! What a voter runs: its seat in the quorum, the sessions of the members attached to it, and, on the leader, the
//! decisions which leases are held and what runs where.
//!
//! ```text
//!  seat ──starts──► sessions ──one per stream──► session ─┐ heartbeats, reports      ┌─► Assign, ExpireLeases, …
//!     └───starts──► leader ◄──────── leader_state ◄───────┘                leader ───┘
//! ```
//!
//! - [`seat`]: opens this member's replica of the ledger and runs the modules below. [`founding`]: the first entries of a
//!   federation. [`succession`]: how it goes on without the other voters. [`marked`]: whether its volume is an older copy. [`callers`]: who may
//!   stay connected to it.
//! - [`sessions`], [`session`]: members' streams on the leader; [`relay`]: on the others. [`admission`]: who may have one.
//!   Between the two, the heartbeats of many members are one message: [`batch`] sends them, and [`heartbeats`] answers.
//! - [`leader`]: the leader's loop, and [`term`], what it decides in one term: expire, renew, fence, plan.
//! - [`leader_state`]: deadlines and standings: soft state that the loop and the sessions share and that ends with a
//!   term.
//! - [`forecasts`]: what would have no place after a loss.
//! - [`slices`]: what members receive of the ledger, and [`feed`], who is told when. [`hosts`]: what the leader asks of hosts.
//! - [`metrics`]: the metrics of this module. [`failovers`]: how long each takes.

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

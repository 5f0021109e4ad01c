//! Each member keeps one stream to a voter, over which the member receives its slice and sends its
//! commands.
//!
//! ```text
//!  propose() ──queue──┐                                   ┌──► slice()     watch of the newest slice
//!  report()  ──watch──┤  one task: attach, then until the │
//!  heartbeat timer ───┴► stream ends: send and receive ───┴──► standing()  attached? lease until when?
//! ```
//!
//! - [`handle`]: the handle that the rest of the operator uses ([`Uplink`]).
//! - [`task`]: the one task that keeps a stream open.
//! - [`route`]: chooses the next voter to ask.
//! - [`attach`]: opens a stream, and names the cause of its end. [`refusals`]: the reasons for
//!   which no stream could be opened for a while.
//! - [`commands`]: the member's commands: numbered, signed, one in flight.
//! - [`requests`]: the member's requests to the leader. [`calls`]: the leader's calls to the
//!   member. Neither changes the ledger.
//! - [`feed`]: the newest slice, assembled from the updates that streams send.
//! - [`proofs`]: the checkpoints that most voters have signed, and whether this member's slice
//!   matches them.
//! - [`certify`]: facts that most voters confirm. [`leader`]: whether a lease comes from the
//!   elected leader. [`seats`]: the voters' addresses, whatever the leader says. [`certificates`]:
//!   the open requests about many rows.
//! - [`standing`]: publishes whether the member is attached, and when its lease ends.
//! - [`failsafe`]: exchanges promises while no leader answers. [`permits`]: the time for which
//!   workloads may run on these promises.
//! - [`remember`]: stores the last checkpoint and the end of the lease for the next process.
//! - [`meetings`]: the streams of shells and tunnels.
//! - [`metrics`]: the metrics of this module.
//!
//! Guarantees: commands get the issuer's numbers in the order of `propose`, and one is in flight at
//! a time. A command whose outcome is unknown is sent again, byte for byte, on the next stream; the
//! ledger answers a repetition with the first outcome. The lease counts from *sending* a heartbeat
//! that was acknowledged, so it never ends later than the leader's grant. A slice older than the
//! newest one seen is discarded: it comes from a deposed leader. A silent stream stays open until
//! the next stream is open, and is used again if it answers first.

mod attach;
mod calls;
mod certificates;
mod certify;
mod commands;
mod failsafe;
mod feed;
mod handle;
mod leader;
mod leadership;
mod meetings;
mod metrics;
mod permits;
mod proofs;
mod refusals;
mod remember;
mod requests;
mod route;
mod seats;
mod standing;
mod task;

pub use attach::{LocalVoter, UplinkSettings};
pub use calls::AskedTrial;
pub use certify::Uncertified;
pub use feed::voters_of;
pub use handle::{OwnCapacity, Uplink, UplinkGone, UplinkStanding};
pub use leadership::Leadership;
pub use metrics::{CommandOutcome, UplinkMetrics};
pub use proofs::Assurance;
pub use remember::{kept_checkpoint, remember};
pub use requests::AskError;
pub use seats::PETITION_EVERY;
pub use task::start;

#[doc(hidden)]
pub use self::{
    certificates::{Certificates, Confirmations},
    failsafe::keep_promising,
    handle::{INSPECTIONS_AT_ONCE, LOOKUPS_AT_ONCE},
    seats::keep_seats_certified,
};

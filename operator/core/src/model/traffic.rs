//! The addresses that a host name leads to.
//!
//! Hosts sign their [`Endpoint`]s. The leader joins them into a [`Routed`] row for each workload. A
//! name server verifies the row, [chooses](Routed::choose) the hosts, and answers from its
//! [`Directory`].

mod challenges;
mod directory;
mod endpoints;
mod report;
mod routed;
#[cfg(test)]
mod tests;

pub use challenges::{CHALLENGES_ANNOTATION, Challenges, StoredChallenges, is_challenge_value};
pub use directory::{Directory, Entry, Listing};
pub use endpoints::{
    Endpoint, MAX_ADDRESSES, SignedEndpoints, external_addresses, is_public, published,
};
pub(crate) use report::is_external;
pub use report::{NameReport, NameReports};
pub use routed::{Backend, Claim, Presence, Routed};

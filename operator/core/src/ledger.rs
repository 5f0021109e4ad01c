//! The replicated state machine: commands, the state that they produce, and its voters.

pub mod certificate;
pub mod command;
pub mod fingerprint;
pub mod gateway;
pub mod governance;
pub mod invariants;
pub mod quorum;
pub(crate) mod shared;
pub mod state;
pub(crate) mod voucher;

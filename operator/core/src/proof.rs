//! The checks by which a member verifies its feed without trusting the leader.

pub mod backup;
pub mod checkpoint;
pub mod known_owners;
pub mod statement;

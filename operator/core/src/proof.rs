//! The checks by which a member verifies its feed without trusting the leader.

pub mod audit_report;
pub mod backup;
pub mod checkpoint;
pub mod evidence;
pub mod known_owners;
pub mod statement;

//! Timers that decide whether members, operators and leaders are alive.

pub mod active;
pub mod election;
pub mod failsafe;
pub mod fence;
pub mod lease;
pub mod suspicion;

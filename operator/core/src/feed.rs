//! The part of the state that each member receives from the leader.

pub mod slice;

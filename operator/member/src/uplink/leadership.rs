//! The leader, as this member's own voter knows it.

use hanse_core::id::NodeId;

/// The leader and its term, as far as this voter knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, once one is known.
    pub leader: Option<NodeId>,
    /// Its term; grows with every election.
    pub term: u64,
    /// Whether it is this node. A newer leader may exist already: before acting on this, call
    /// `Ledger::confirm_leadership`.
    pub is_self: bool,
}

//! The planner: the number of replicas of each workload on each member.
//!
//! A *share* is a count of replicas for each object. A *placement* is a member's share in the
//! ledger. A *row* of a plan changes a placement.
//!
//! Each part answers one question, and imports only from the parts above it:
//!
//! | part | question |
//! |---|---|
//! | `divide` | How is a number divided by weights? |
//! | `history` | How have hosts behaved over time? |
//! | `soft_state` | Which facts does a plan use besides the ledger? |
//! | `eligible` | Which members may host a workload? |
//! | `context` | Which facts hold for one workload? |
//! | `share` | How many replicas does each member get? |
//! | `moves` | Which rows lead there without a gap in service? |
//! | `planner` | Which workloads does a change affect? **Start here**, at [`Planner::plan`]. |
//! | `answer` | Why is a workload placed like this, and where would it run after a change? |
//! | `proposed` | When does the leader propose a rejected decision again? |
//!
//! Guarantees: the same inputs give the same plan. A state that matches its plan gives an empty
//! plan. A replica moves only if it must, and never to an excluded member. If no member can take a
//! workload, its placements stay, and its [`Diagnosis`] says why.

mod answer;
mod context;
mod divide;
mod eligible;
mod history;
mod moves;
mod planner;
mod proposed;
mod share;
mod soft_state;
#[cfg(test)]
mod tests;

pub(crate) use answer::simulate::suppose_put;
pub use answer::{
    drain::{Drain, drain},
    explain::{Explanation, Verdict, explain},
    simulate::{
        Change, Difference, Forecast, Move, Shortage, SimulateError, Simulation, simulate,
        with_shortage,
    },
};
pub use eligible::{
    diagnosis::{Diagnosis, Excluded, Exclusion, Exclusions, Findings},
    survival::Gap,
};
pub use history::{
    input::ObserverInput,
    observations::{AVOIDED_FOR, Observations},
    observer::Observer,
};
pub use planner::Planner;
pub use proposed::Proposed;
pub use soft_state::SoftState;
#[cfg(test)]
pub(crate) use tests::member_row;
// The names that releases had.
#[doc(hidden)]
pub use {history::input::ObserverInput as Seen, soft_state::SoftState as Hearsay};

// The name in earlier releases.
#[doc(hidden)]
pub use self::Forecast as Drill;

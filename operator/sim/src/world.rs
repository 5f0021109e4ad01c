//! The simulated time, and the constants that all parts of a simulation share.

use std::{cell::Cell, time::Duration};

/// How often what waits looks again.
pub const LOOK_EVERY: Duration = Duration::from_millis(20);

thread_local! {
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The time since the simulation of this thread began. It is the same for all that happens in one
/// step.
#[must_use]
pub fn elapsed() -> Duration {
    ELAPSED.get()
}

/// A step of this thread's simulation begins, so long after the simulation.
pub fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(elapsed);
}

/// How long a member may be silent before it is lost.
pub const LEASE: Duration = Duration::from_secs(3);

/// The owners, in turn.
pub(crate) const OWNERS: [&str; 3] = ["acme", "beta", "gamma"];

/// The grace period of every pod.
pub const GRACE_MS: u64 = 1_000;

/// The jurisdictions of members, and what workloads are limited to.
pub const JURISDICTIONS: [&str; 3] = ["DE", "FR", "US"];

/// The hostile owner.
pub const HOSTILE_OWNER: &str = "acme";

//! The flags that set how fast the loss of a member is detected.

use std::time::Duration;

use hanse_core::timings::{Timings, TimingsError};

/// The timings in this member's flags. A federation is founded with them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AskedTimings {
    /// How long a member may send no heartbeat before it is lost.
    pub lease: Option<Duration>,
    /// How often a member sends a heartbeat.
    pub heartbeat: Option<Duration>,
}

/// The heartbeat that goes with a lease if no other is asked for.
fn heartbeat_for(lease: Duration) -> Duration {
    (lease / 10).max(Duration::from_millis(50))
}

impl AskedTimings {
    /// The timings of a federation that is founded with these flags.
    pub fn to_found(self) -> Result<Timings, TimingsError> {
        let lease = self.lease.unwrap_or_else(|| Timings::default().lease());
        Timings::new(
            lease,
            self.heartbeat.unwrap_or_else(|| heartbeat_for(lease)),
        )
    }

    /// A sentence for each flag that differs from the federation's timings.
    #[must_use]
    pub fn differences(self, timings: Timings) -> Option<String> {
        let flags = [
            ("--lease", self.lease, timings.lease()),
            ("--heartbeat", self.heartbeat, timings.heartbeat()),
        ];
        let different = flags
            .into_iter()
            .filter_map(|(flag, asked, used)| Some((flag, asked.filter(|it| *it != used)?, used)));
        let sentences: Vec<String> = different
            .map(|(flag, asked, used)| format!("{flag} is {asked:?}, the federation uses {used:?}"))
            .collect();
        (!sentences.is_empty()).then(|| sentences.join("; "))
    }
}

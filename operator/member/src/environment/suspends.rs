//! Notices that the machine was suspended: the boot clock went on while the monotonic clock stood
//! still.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

/// A smaller difference between the two clocks is no suspend.
const TOLERANCE: Duration = Duration::from_secs(1);

pub struct Suspends {
    boot_clock: Arc<dyn Fn() -> Duration + Send + Sync>,
    /// Both clocks at the last look, the monotonic clock read first.
    seen: (Instant, Duration),
    woke: Option<Instant>,
}

impl Suspends {
    pub fn new(boot_clock: Arc<dyn Fn() -> Duration + Send + Sync>) -> Self {
        Self {
            seen: (Instant::now(), boot_clock()),
            boot_clock,
            woke: None,
        }
    }

    /// Whether the machine was suspended since the last look.
    pub(crate) fn has_woken(&mut self) -> bool {
        let (monotonic, boot) =
            std::mem::replace(&mut self.seen, (Instant::now(), (self.boot_clock)()));
        // Read last, so that a process that stands still between the two clocks sees no suspend.
        let has_woken = self.seen.1.saturating_sub(boot) > monotonic.elapsed() + TOLERANCE;
        if has_woken {
            self.woke = Some(Instant::now());
        }
        has_woken
    }

    /// The time since the last suspend was noticed.
    pub fn awake_for(&mut self) -> Duration {
        self.has_woken();
        self.woke.map_or(Duration::MAX, |woke| woke.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_time_that_the_monotonic_clock_missed_is_a_suspend() {
        let (slept, missed) = tokio::sync::watch::channel(Duration::ZERO);
        let booted = Instant::now();
        let mut suspends = Suspends::new(Arc::new(move || booted.elapsed() + *missed.borrow()));
        tokio::time::advance(Duration::from_mins(1)).await;
        assert_eq!(suspends.awake_for(), Duration::MAX);
        slept.send_replace(Duration::from_secs(2));
        assert_eq!([suspends.has_woken(), suspends.has_woken()], [true, false]);
        tokio::time::advance(Duration::from_millis(300)).await;
        assert_eq!(suspends.awake_for(), Duration::from_millis(300));
    }
}

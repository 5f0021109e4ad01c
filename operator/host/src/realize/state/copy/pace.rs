//! Estimates the bytes that a follower receives in a day.

use std::time::Duration;

use tokio::time::Instant;

const DAY: Duration = Duration::from_hours(24);

/// The shortest measurement from which a daily rate is estimated.
const KNOWN_AFTER: Duration = Duration::from_mins(2);

/// A count of bytes at a time.
type Reading = (Instant, u64);

/// The rate at which a follower receives data. The measurement covers the last one or two days, or
/// all the time since the first copy or since the count began again.
#[derive(Default)]
pub(super) struct TransferRate {
    start: Option<Reading>,
    /// The reading that becomes `start` once it is a day old.
    next: Option<Reading>,
    /// The last reading at which the count has grown. With a later reading, the rate would seem to
    /// fall between two copies.
    last: Option<Reading>,
}

impl TransferRate {
    pub(super) fn note(&mut self, now: Instant, count: u64) {
        let reading = Some((now, count));
        match self.last {
            Some((_, last)) if count == last => return,
            Some((_, last)) if count > last => {}
            Some(_) | None => (self.start, self.next) = (reading, reading),
        }
        if self.next.is_some_and(|(then, _)| now - then >= DAY) {
            (self.start, self.next) = (self.next, reading);
        }
        self.last = reading;
    }

    /// Returns the daily rate with two significant digits, so that the status changes seldom; 0
    /// until it is known.
    pub(super) fn bytes_per_day(&self) -> u64 {
        let Some(((then, first), (now, last))) = self.start.zip(self.last) else {
            return 0;
        };
        if now - then < KNOWN_AFTER {
            return 0;
        }
        let bytes = (last - first).saturating_mul(DAY.as_secs()) / (now - then).as_secs();
        let unit = 10_u64.pow(bytes.checked_ilog10().unwrap_or(0).saturating_sub(1));
        bytes / unit * unit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_copy_and_the_bytes_before_a_restart_do_not_count() {
        let (mut pace, start) = (TransferRate::default(), Instant::now());
        let estimates = [
            (0, 9_000_000),
            (1, 9_001_000),
            (2, 9_002_000),
            (3, 9_002_000),
            (4, 500),
        ]
        .map(|(minute, count)| {
            pace.note(start + Duration::from_mins(minute), count);
            pace.bytes_per_day()
        });
        assert_eq!(estimates, [0, 0, 1_400_000, 1_400_000, 0]);
    }
}

//! The automatic interval of a follower, and the writes that a loss would cost at that interval.

use std::time::Duration;

use hanse_core::id::WorkloadKey;

use crate::realize::state::Workloads;

/// A longer RPO is a warning.
const LONG_RPO: Duration = Duration::from_mins(2);

/// The RPO of copies that begin every `interval` and take `duration`. The duration is rounded up to
/// a tenth of the interval, or to 5 s, so that the status changes seldom.
fn rpo((interval, duration): (Duration, Duration)) -> Duration {
    let unit = (interval.as_secs() / 10).max(5);
    let rounded = (duration.as_secs() / unit + 1).saturating_mul(unit);
    interval
        .max(duration)
        .saturating_add(Duration::from_secs(rounded))
}

impl Workloads {
    fn period_of(&self, key: &WorkloadKey) -> Option<(Duration, Duration)> {
        self.with(key, |state| {
            state.copies.iter().find_map(|part| part.period)
        })
    }

    /// A sentence about the automatic interval; `None` if the workload has a fixed interval.
    pub(crate) fn pace_of(&self, key: &WorkloadKey) -> Option<String> {
        let period = self.period_of(key)?;
        let (interval, rpo) = (period.0.as_secs(), rpo(period).as_secs());
        Some(format!(
            "it copies every {interval} s, so the RPO is {rpo} s"
        ))
    }

    pub(crate) fn copies_slowly(&self, key: &WorkloadKey) -> bool {
        self.period_of(key)
            .is_some_and(|period| rpo(period) > LONG_RPO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rpo_is_the_interval_and_the_time_of_one_copy() {
        let of = |interval, millis| {
            rpo((Duration::from_secs(interval), Duration::from_millis(millis))).as_secs()
        };
        assert_eq!(
            [of(5, 400), of(60, 7_000), of(600, 63_000), of(20, 33_000)],
            [10, 72, 720, 68]
        );
    }
}

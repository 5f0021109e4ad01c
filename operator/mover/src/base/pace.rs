//! The automatic interval: the shortest interval at which copies take at most a tenth of the
//! primary's time. The primary counts its CPU time and its pauses, and sends the sum with each copy.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};

/// The intervals in seconds. They are few, so that the followers of one primary choose the same
/// interval and share each pause.
const INTERVALS: [u64; 10] = [5, 10, 20, 40, 60, 120, 180, 300, 420, 600];

/// An interval is at least this many times the cost of a copy.
const COST_FACTOR: u32 = 10;

/// The sum of the pauses that this process has asked for.
static PAUSED: Mutex<Duration> = Mutex::new(Duration::ZERO);

pub(crate) fn add_pause(pause: Duration) {
    *PAUSED.lock() += pause;
}

/// The CPU time and the pauses of this process since its start.
pub(crate) fn spent() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default() + *PAUSED.lock()
}

/// A follower's record of the cost of its last copies.
#[derive(Default)]
pub(crate) struct Costs {
    /// The end of the last copy, and the primary's count then.
    last: Option<(Instant, Duration)>,
    /// The cost of the last two copies, the newer copy first.
    recent: [Duration; 2],
}

impl Costs {
    /// Records the primary's count at the end of a copy.
    pub(crate) fn note(&mut self, now: Instant, spent: Duration) {
        let before = self.last.replace((now, spent));
        // The first copy reads all files, and the count of a new primary begins at zero.
        let Some((then, cost)) =
            before.and_then(|(then, earlier)| Some((then, spent.checked_sub(earlier)?)))
        else {
            return;
        };
        // A copy on request is cheap only because little has changed since the last copy.
        let is_early = now - then < interval_for(self.cost()) / 2;
        if !is_early || cost >= self.cost() {
            self.recent = [cost, self.recent[0]];
        }
    }

    /// The cost of a copy. One burst of writes does not count.
    pub(crate) fn cost(&self) -> Duration {
        self.recent[0].min(self.recent[1])
    }
}

fn intervals() -> impl DoubleEndedIterator<Item = Duration> {
    INTERVALS.into_iter().map(Duration::from_secs)
}

fn interval_for(cost: Duration) -> Duration {
    let cheap = intervals().find(|interval| *interval >= cost.saturating_mul(COST_FACTOR));
    cheap
        .or_else(|| intervals().next_back())
        .unwrap_or_default()
}

/// The interval for copies that cost the primary `cost` and take `duration`. No copy gets older than
/// `longest_age`, even if the next copy takes twice as long.
pub(crate) fn interval(cost: Duration, duration: Duration, longest_age: Duration) -> Duration {
    let longest = longest_age
        .saturating_sub(2 * duration)
        .min(interval_for(cost));
    let allowed = intervals().rfind(|interval| *interval <= longest);
    allowed.or_else(|| intervals().next()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn the_interval_is_ten_times_the_cost_unless_max_loss_forbids_it() {
        let of = |millis, age| {
            interval(Duration::from_millis(millis), seconds(10), seconds(age)).as_secs()
        };
        assert_eq!(
            [0, 500, 501, 15_000, 90_000].map(|cost| of(cost, 9_999)),
            [5, 5, 10, 180, 600]
        );
        assert_eq!([of(15_000, 110), of(15_000, 20)], [60, 5]);
    }

    #[test]
    fn neither_a_first_copy_nor_one_burst_nor_a_requested_copy_changes_the_cost() {
        let (mut costs, start) = (Costs::default(), Instant::now());
        let mut note = |at, spent| {
            costs.note(start + seconds(at), seconds(spent));
            costs.cost().as_secs()
        };
        assert_eq!(
            [note(0, 100), note(5, 100), note(10, 130), note(15, 130)],
            [0; 4]
        );
        assert_eq!([note(20, 142), note(35, 154)], [0, 12]);
        assert_eq!(note(40, 155), 12, "a copy on request");
        assert_eq!(note(160, 1), 12, "a new primary");
        assert_eq!(note(280, 3), 2, "the load has ended");
    }
}

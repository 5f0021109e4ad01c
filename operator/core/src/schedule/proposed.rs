//! Decides when the leader proposes a decision again that the ledger did not accept.
//!
//! The ledger refuses commands that break a rule, and skips rows that were planned on an outdated
//! state. It may accept them later, without any change that the leader sees. Each proposal is a log
//! entry, so the wait before each retry doubles.

use std::time::Duration;

/// The wait before the first repetition: longer than an entry takes to be applied.
const FIRST: Duration = Duration::from_secs(1);

/// The longest wait: two entries a minute do no harm to a log.
const LONGEST: Duration = Duration::from_secs(30);

/// The decision of one kind that was proposed last in this term.
#[derive(Debug)]
pub struct Proposed<T> {
    last: Option<T>,
    again: Duration,
    wait: Duration,
}

impl<T> Default for Proposed<T> {
    fn default() -> Self {
        Self {
            last: None,
            again: Duration::ZERO,
            wait: FIRST,
        }
    }
}

impl<T: PartialEq + Clone> Proposed<T> {
    /// Whether `decision` may be proposed at `now`, on a monotonic clock.
    pub fn is_due(&self, decision: &T, now: Duration) -> bool {
        self.last.as_ref() != Some(decision) || now >= self.again
    }

    /// Notes that `decision` was proposed at `now`.
    pub fn note(&mut self, decision: &T, now: Duration) {
        if self.last.as_ref() == Some(decision) {
            self.wait = (self.wait * 2).min(LONGEST);
        } else {
            self.last = Some(decision.clone());
            self.wait = FIRST;
        }
        self.again = now + self.wait;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a decision is proposed that is made anew every second.
    fn proposals(decision_at: impl Fn(u64) -> &'static str, until: u64) -> Vec<u64> {
        let mut proposed = Proposed::default();
        let proposes = |at: &u64| {
            let (decision, now) = (decision_at(*at), Duration::from_secs(*at));
            let is_due = proposed.is_due(&decision, now);
            if is_due {
                proposed.note(&decision, now);
            }
            is_due
        };
        (0..until).filter(proposes).collect()
    }

    #[test]
    fn the_same_decision_is_proposed_again_after_a_wait_that_doubles() {
        let expected = [0, 1, 3, 7, 15, 31, 61, 91];
        assert_eq!(proposals(|_| "one", 100), expected);
    }

    #[test]
    fn another_one_is_proposed_at_once_also_if_it_was_proposed_before() {
        let decisions = ["one", "two", "two", "one", "two"];
        let decision_at = |at: u64| decisions[usize::try_from(at).unwrap()];
        assert_eq!(proposals(decision_at, 5), [0, 1, 2, 3, 4]);
        let decisions = ["one", "one", "one", "two"];
        let decision_at = |at: u64| decisions[usize::try_from(at).unwrap()];
        assert_eq!(proposals(decision_at, 4), [0, 1, 3]);
    }
}

//! Bounds the growth of terms, so that no voter can exhaust the term numbers.

use std::time::Duration;

/// The maximum by which a message can raise the term without the signatures of a majority of the
/// voters.
pub const MAX_TERM_STEP: u64 = 1_000;

/// The interval at which requests can raise the term by [`MAX_TERM_STEP`]. Responses raise the term
/// faster, so a voter that has fallen behind catches up.
const STEP_EVERY: Duration = Duration::from_secs(10);

/// The highest term that a voter accepts in a request.
#[derive(Debug, Default)]
pub struct TermCeiling {
    ceiling: u64,
    until: Duration,
}

impl TermCeiling {
    /// Whether a voter in term `own` accepts a request of term `asked`.
    pub fn admits(&mut self, own: u64, asked: u64, now: Duration) -> bool {
        if now >= self.until {
            *self = Self {
                ceiling: own + MAX_TERM_STEP,
                until: now + STEP_EVERY,
            };
        }
        asked <= self.ceiling.max(own + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_raise_the_term_by_one_step_at_a_time() {
        let mut terms = TermCeiling::default();
        assert!(!terms.admits(5, 1_006, Duration::ZERO));
        assert!(terms.admits(5, 1_005, Duration::ZERO));
        assert!(!terms.admits(1_005, 2_005, Duration::from_secs(9)));
        assert!(terms.admits(1_005, 1_006, Duration::from_secs(9)));
        assert!(terms.admits(1_005, 2_005, STEP_EVERY));
    }
}

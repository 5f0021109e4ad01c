//! Checks that the operators of one member never act on its cluster at the same time.

use std::time::Duration;

use hanse_core::active::valid_for;

use crate::world::LEASE;

/// When the operators of a member wrote, as far as it tells whether two did at once.
#[derive(Debug, Default)]
pub struct Turns {
    /// The operator that wrote last, and the time of its write.
    last: Option<(String, Duration)>,
    /// The operator that wrote before the last operator, and the time of its last write.
    before: Option<(String, Duration)>,
    /// The evidence that two operators have written at once.
    pub broken: Option<String>,
}

impl Turns {
    /// `operator` writes at `now`.
    ///
    /// Another one may take over once the first has not renewed its `Lease` for as long as that is
    /// valid, and the first may return once the other has not. So whoever writes before and after
    /// another one had a pause at least as long.
    pub fn acts(&mut self, operator: &str, now: Duration) {
        if let Some((_, at)) = self.last.as_mut().filter(|(name, _)| name == operator) {
            *at = now;
            return;
        }
        let returns = self.before.take().filter(|(name, _)| name == operator);
        if let Some((_, at)) = returns
            && now.saturating_sub(at) < valid_for(LEASE)
        {
            let other = self.last.as_ref().map_or("nobody", |(name, _)| name);
            self.broken = Some(format!(
                "{operator} wrote at {at:?} and at {now:?}, and {other} in between"
            ));
        }
        self.before = self.last.replace((operator.to_owned(), now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_writes_between_two_writes_of_another_is_seen_unless_these_are_far_apart() {
        let broken = |returns: u64| {
            let mut turns = Turns::default();
            for (operator, at) in [("first", 100), ("second", 200), ("first", returns)] {
                turns.acts(operator, Duration::from_millis(at));
            }
            turns.broken
        };
        assert_eq!(broken(2_100), None);
        assert_eq!(
            broken(2_099).as_deref(),
            Some("first wrote at 100ms and at 2.099s, and second in between")
        );
    }
}

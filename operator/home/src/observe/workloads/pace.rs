//! The pause between the resealings of a workload that one reader causes. Pure.
//!
//! A reader can withdraw and restore its grant, or rotate its key, as often as it likes. Each
//! resealing uses up key shares and restarts the copying of data. The pause exposes nothing: the
//! reader knows the present values already, and new values always get a new key.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use hanse_core::id::MemberName;
use tokio::time::Instant;

const FIRST_PAUSE: Duration = Duration::from_mins(10);

/// The pause doubles up to this length, so that a long copy of data gets the time to end.
const LONGEST_PAUSE: Duration = Duration::from_hours(24);

/// A member that has caused no resealing for this long starts anew.
const FORGOTTEN_AFTER: Duration = Duration::from_hours(48);

/// For each member, the time of the last resealing that it caused and the pause after it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Pace(BTreeMap<MemberName, (Instant, Duration)>);

impl Pace {
    /// How long the resealing for these former readers waits. It does not wait if any of them is
    /// outside its pause.
    pub(super) fn rest(&self, retired: &BTreeSet<MemberName>, now: Instant) -> Option<Duration> {
        let rests = retired.iter().map(|member| match self.0.get(member) {
            Some((resealed, pause)) => (*resealed + *pause).saturating_duration_since(now),
            None => Duration::ZERO,
        });
        rests.min().filter(|rest| !rest.is_zero())
    }

    /// Notes that the workload was resealed because of these former readers.
    pub(super) fn note(&mut self, retired: &BTreeSet<MemberName>, now: Instant) {
        self.0
            .retain(|_, (resealed, _)| now - *resealed < FORGOTTEN_AFTER);
        for member in retired {
            let pause = match self.0.get(member) {
                Some((_, last)) => (*last * 2).min(LONGEST_PAUSE),
                None => FIRST_PAUSE,
            };
            self.0.insert(member.clone(), (now, pause));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(names: &[&str]) -> BTreeSet<MemberName> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    #[test]
    fn a_reader_that_keeps_leaving_waits_twice_as_long_each_time() {
        let mut pace = Pace::default();
        let mut now = Instant::now();
        let riga = members(&["riga"]);
        for minutes in [10, 20, 40, 80, 160, 320, 640, 1_280, 1_440, 1_440] {
            assert_eq!(pace.rest(&riga, now), None);
            pace.note(&riga, now);
            let pause = Duration::from_mins(minutes);
            assert_eq!(pace.rest(&riga, now), Some(pause));
            now += pause;
        }
        now += FORGOTTEN_AFTER;
        pace.note(&riga, now);
        assert_eq!(pace.rest(&riga, now), Some(FIRST_PAUSE));
    }

    #[test]
    fn the_pause_of_one_reader_does_not_delay_the_removal_of_another() {
        let mut pace = Pace::default();
        let now = Instant::now();
        pace.note(&members(&["riga"]), now);
        assert_eq!(pace.rest(&members(&["riga"]), now), Some(FIRST_PAUSE));
        assert_eq!(pace.rest(&members(&["visby"]), now), None);
        assert_eq!(pace.rest(&members(&["riga", "visby"]), now), None);
    }
}

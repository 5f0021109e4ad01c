//! The replica count of a workload by time, from the entries of a crontab.

use cronexpr::jiff::{
    Timestamp,
    tz::{AmbiguousOffset, TimeZone},
};
use serde::{Deserialize, Serialize};

use super::cron::Schedule;
use crate::workload::{Mode, PlacementRules, SpecError, WorkloadSpec, items::check_items};

/// The most entries of a timetable; the CRD states the same bound.
pub const MAX_TIMES: usize = 16;

/// The most characters of a schedule, and of a time zone.
const MAX_TEXT: usize = 100;

/// A schedule that matches less often never matches: only February 29 is as rare.
const LONGEST: i64 = 4 * 366 * DAY;

const DAY: i64 = 24 * 60 * 60;

/// So many replicas from a time on. Its JSON is the one that users write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicasAt {
    /// When: minute, hour, day of the month, month and day of the week, as in a `CronJob`.
    pub schedule: String,
    /// In which time zone, by its IANA name; `None` for UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The replicas from then on.
    pub replicas: u32,
}

/// A timetable's value for one span of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slot {
    /// How many replicas; `None` where none of its times has come yet.
    pub(crate) replicas: Option<u32>,
    /// In seconds since 1970: since when that holds at least, and when it may be another.
    pub(crate) from: i64,
    pub(crate) until: i64,
}

/// When an entry comes. The crontab is that of a clock that is never put forward or back: the
/// library would not find its way past an hour of which only a half is repeated, as every April on
/// Lord Howe Island.
struct Times {
    clock: Schedule,
    zone: TimeZone,
}

impl ReplicasAt {
    fn times(&self) -> Result<Times, String> {
        let Self {
            schedule,
            time_zone,
            ..
        } = self;
        // The library would take a sixth field for the time zone.
        let fields = schedule.split_whitespace().count();
        if fields != 5 {
            return Err(format!(
                "must have a `schedule` of 5 fields, such as '0 8 * * 1-5', not {fields}"
            ));
        }
        let zone = time_zone.as_deref().unwrap_or("UTC");
        let zone = TimeZone::get(zone).map_err(|_| {
            format!("has the `timeZone` '{zone}', which is no name in the IANA database, such as 'Europe/Berlin'")
        })?;
        let clock = Schedule::parse(schedule);
        let clock = clock.map_err(|error| {
            let error = error.to_string();
            let last = error.lines().last().unwrap_or_default();
            let why = last.trim_matches([' ', '^']);
            format!("has the `schedule` '{schedule}', which cannot be read: {why}")
        })?;
        Ok(Times { clock, zone })
    }

    /// Its fault, as a phrase after its name.
    fn objection(&self) -> Option<String> {
        let times = match self.times() {
            Ok(times) => times,
            Err(message) => return Some(message),
        };
        // Any four years have a February 29, except around 2100.
        let never = times.next(0).is_none();
        never.then(|| format!("has the `schedule` '{}', which never comes", self.schedule))
    }
}

impl WorkloadSpec {
    /// As far as all builds agree on it: part of [`WorkloadSpec::check`].
    pub(in crate::model::workload) fn check_timetable(&self) -> Result<(), SpecError> {
        let PlacementRules {
            replicas_at, mode, ..
        } = &self.placement;
        check_items("placement.replicasAt", replicas_at, MAX_TIMES, |at| {
            let zone = at.time_zone.as_deref().unwrap_or_default();
            let length = |text: &str| text.chars().count();
            if length(&at.schedule).max(length(zone)) > MAX_TEXT {
                return Some(format!(
                    "must have no text of more than {MAX_TEXT} characters"
                ));
            }
            let is_two = *mode == Mode::Single && at.replicas > 1;
            is_two.then(|| "must have 0 or 1 `replicas` with mode 'Single'".to_owned())
        })
    }

    /// Builds may differ in the schedules that they can read, and machines in the time zones that
    /// they know. So only the author's operator reads them before they are in the ledger.
    pub(in crate::model::workload) fn check_schedules(&self) -> Result<(), SpecError> {
        let times = &self.placement.replicas_at;
        check_items(
            "placement.replicasAt",
            times,
            MAX_TIMES,
            ReplicasAt::objection,
        )
    }

    /// The most replicas that there are at any time; `None` without a timetable.
    pub(in crate::model::workload) fn most_by_time(&self) -> Option<u32> {
        let times = self.placement.replicas_at.iter();
        let most = times.map(|at| at.replicas).max()?;
        Some(most.max(self.placement.replicas.unwrap_or(0)))
    }

    /// The timetable's slot at `time`, in seconds since 1970. An entry that this build cannot parse
    /// is ignored.
    pub(crate) fn slot_at(&self, time: i64) -> Slot {
        let (mut from, mut until, mut replicas) = (i64::MIN, i64::MAX, None);
        for at in &self.placement.replicas_at {
            let Ok(times) = at.times() else { continue };
            // Of two that come at the same time, the later one in the list decides.
            if let Some(came) = times.last(time).filter(|came| *came >= from) {
                (from, replicas) = (came, Some(at.replicas));
            }
            until = until.min(times.next(time).unwrap_or(i64::MAX));
        }
        Slot {
            replicas,
            from,
            until,
        }
    }
}

impl Times {
    /// The first match after `time`. A repeated local time matches once, and a skipped local time
    /// not at all, which in some zone may be every time.
    fn next(&self, time: i64) -> Option<i64> {
        let mut shown = self.zone.to_datetime(Timestamp::from_second(time).ok()?);
        loop {
            let clock = TimeZone::UTC.to_timestamp(shown).ok()?;
            shown = self.clock.next(clock)?;
            // February 29 comes after eight years at the latest.
            if TimeZone::UTC.to_timestamp(shown).ok()?.as_second() > time + 3 * LONGEST {
                return None;
            }
            let next = self.zone.to_ambiguous_timestamp(shown);
            if matches!(next.offset(), AmbiguousOffset::Gap { .. }) {
                continue;
            }
            let next = next.earlier().ok()?.as_second();
            if next > time {
                return Some(next);
            }
        }
    }

    /// The last time up to `time`: the library only looks ahead, so it is asked about ever later
    /// beginnings.
    fn last(&self, time: i64) -> Option<i64> {
        let comes = |begin| self.next(begin).filter(|next| *next <= time);
        let (mut early, mut late) = (time - LONGEST, time);
        comes(early)?;
        // It looks at whole minutes.
        while late - early > 60 {
            let middle = early + (late - early) / 2;
            if comes(middle).is_some() {
                early = middle;
            } else {
                late = middle;
            }
        }
        comes(early)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn spec(times: &serde_json::Value) -> Result<WorkloadSpec, SpecError> {
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {}});
        let rules = PlacementRules {
            replicas_at: serde_json::from_value(times.clone()).unwrap(),
            ..PlacementRules::new(Mode::Divided)
        };
        let spec = WorkloadSpec::new(vec![web], rules, &"shop".parse().unwrap())?;
        spec.check_as_author()?;
        Ok(spec)
    }

    fn seconds(time: &str) -> i64 {
        let time: cronexpr::MakeTimestamp = time.parse().unwrap();
        time.0.as_second()
    }

    #[test]
    fn the_entry_whose_time_came_last_decides() {
        let office = spec(&json!([
            {"schedule": "0 8 * * 1-5", "timeZone": "Europe/Berlin", "replicas": 20},
            {"schedule": "0 18 * * *", "timeZone": "Europe/Berlin", "replicas": 2},
        ]))
        .unwrap();
        // 2026-12-18 is a Friday, and Berlin is an hour ahead of UTC.
        for (time, replicas, until) in [
            ("2026-12-18T06:59:59Z", 2, "2026-12-18T07:00:00Z"),
            ("2026-12-18T07:00:00Z", 20, "2026-12-18T17:00:00Z"),
            ("2026-12-18T17:00:00Z", 2, "2026-12-19T17:00:00Z"),
            ("2026-12-20T12:00:00Z", 2, "2026-12-20T17:00:00Z"),
            // In summer it is two.
            ("2026-07-01T06:00:00Z", 20, "2026-07-01T16:00:00Z"),
        ] {
            let slot = office.slot_at(seconds(time));
            assert_eq!(
                (slot.replicas, slot.until),
                (Some(replicas), seconds(until)),
                "{time}"
            );
        }
        let rare = spec(&json!([{"schedule": "0 0 29 2 *", "replicas": 1}])).unwrap();
        let slot = rare.slot_at(seconds("2026-12-18T00:00:00Z"));
        assert_eq!(slot.from, seconds("2024-02-29T00:00:00Z"));
    }

    #[test]
    fn what_is_no_time_is_refused_in_words() {
        let refused = [
            json!([{"schedule": "0 8 * *", "replicas": 1}]),
            json!([{"schedule": "0 25 * * *", "replicas": 1}]),
            json!([{"schedule": "0 8 * * *", "timeZone": "Europe/Lubeck", "replicas": 1}]),
            json!([{"schedule": "0 0 30 2 *", "replicas": 1}]),
            json!([{"schedule": "0 8 * * *", "timeZone": "x".repeat(101), "replicas": 1}]),
            json!(vec![json!({"schedule": "0 8 * * *", "replicas": 1}); 17]),
        ];
        let words = refused.map(|times| spec(&times).unwrap_err().to_string());
        insta::assert_snapshot!(words.join("\n"));
    }

    #[test]
    fn a_clock_that_is_put_back_or_forward_shows_each_time_once_at_most() {
        let next = |schedule: &str, zone: &str, after: &str| {
            let (schedule, time_zone) = (schedule.to_owned(), Some(zone.to_owned()));
            let at = ReplicasAt {
                schedule,
                time_zone,
                replicas: 1,
            };
            let next = at.times().unwrap().next(seconds(after));
            let next = next.map(|next| Timestamp::from_second(next).unwrap().to_string());
            next.unwrap_or_else(|| "never".to_owned())
        };
        let (howe, berlin) = ("Australia/Lord_Howe", "Europe/Berlin");
        for (schedule, zone, after, expected) in [
            // Put back by half an hour, at 2:00, which is 15:00 in UTC.
            (
                "0 8 * * *",
                howe,
                "2026-04-04T14:00:00Z",
                "2026-04-04T21:30:00Z",
            ),
            (
                "45 1 * * *",
                howe,
                "2026-04-04T14:00:00Z",
                "2026-04-04T14:45:00Z",
            ),
            (
                "45 1 * * *",
                howe,
                "2026-04-04T14:45:00Z",
                "2026-04-05T15:15:00Z",
            ),
            // An hour forward, and an hour back, at 1:00 in UTC.
            (
                "30 2 * * *",
                berlin,
                "2026-03-29T00:00:00Z",
                "2026-03-30T00:30:00Z",
            ),
            (
                "30 2 * * *",
                berlin,
                "2026-10-25T00:00:00Z",
                "2026-10-25T00:30:00Z",
            ),
            (
                "30 2 * * *",
                berlin,
                "2026-10-25T00:30:00Z",
                "2026-10-26T01:30:00Z",
            ),
            // Only in the hour that is left out.
            ("30 2 * 3 7L", berlin, "2026-12-18T00:00:00Z", "never"),
        ] {
            assert_eq!(next(schedule, zone, after), expected, "{schedule} {zone}");
        }
    }

    proptest! {
        #[test]
        fn the_last_time_is_the_one_that_a_look_ahead_finds_last(
            schedule in prop::sample::select(vec!["* * * * *", "*/7 3 * * *", "0 8 * * 1-5", "30 12 1 * *", "59 23 31 12 *", "15 1 * * 0"]),
            zone in prop::sample::select(vec!["UTC", "Europe/Berlin", "America/Havana", "Australia/Lord_Howe", "Antarctica/Troll"]),
            time in 1_700_000_000_i64..1_900_000_000,
        ) {
            let at = ReplicasAt { schedule: schedule.to_owned(), time_zone: Some(zone.to_owned()), replicas: 1 };
            let times = at.times().unwrap();
            let found = times.last(time).unwrap();
            prop_assert!(found <= time);
            prop_assert_eq!(times.next(found - 1), Some(found));
            prop_assert!(times.next(found).unwrap() > time);
        }
    }
}

//! A cron schedule in UTC, corrected where `cronexpr` differs from a `CronJob` or misses December.

use cronexpr::{
    Crontab, MakeTimestamp,
    jiff::{Timestamp, civil::DateTime},
};

/// A weekday on this day of a month or later is the last of its name there.
const LAST_WEEK: i8 = 25;

pub(in crate::model::workload) struct Schedule {
    crontab: Crontab,
    /// For `5L`: every Friday. The library finds no last weekday in December.
    last_weekdays: Option<Crontab>,
}

impl Schedule {
    pub(in crate::model::workload) fn parse(text: &str) -> Result<Self, cronexpr::Error> {
        let written = cronexpr::parse_crontab(&format!("{text} UTC"))?;
        let [minute, hour, day, month, weekday] = text.split_whitespace().collect::<Vec<_>>()[..]
        else {
            return Ok(Self {
                crontab: written,
                last_weekdays: None,
            });
        };
        let with_days = |day: &str, weekday: &str| {
            cronexpr::parse_crontab(&format!("{minute} {hour} {day} {month} {weekday} UTC"))
        };
        let mut day = without_star(day, "1-31");
        if day.split(',').any(|it| it == "L") {
            day.push_str(",31");
        }
        let last: Vec<_> = weekday
            .split(',')
            .filter_map(|it| it.strip_suffix('L'))
            .collect();
        Ok(Self {
            crontab: with_days(&day, &without_star(weekday, "0-6"))?,
            last_weekdays: (!last.is_empty())
                .then(|| with_days("*", &last.join(",")))
                .transpose()?,
        })
    }

    /// The first time after `time`.
    pub(in crate::model::workload) fn next(&self, time: Timestamp) -> Option<DateTime> {
        let usual = self
            .crontab
            .find_next(MakeTimestamp(time))
            .ok()
            .map(|it| it.datetime());
        usual.into_iter().chain(self.next_last_weekday(time)).min()
    }

    fn next_last_weekday(&self, mut time: Timestamp) -> Option<DateTime> {
        // One day at a time, for at least a year.
        for _ in 0..366 {
            let next = self
                .last_weekdays
                .as_ref()?
                .find_next(MakeTimestamp(time))
                .ok()?;
            if next.day() >= LAST_WEEK {
                return Some(next.datetime());
            }
            time = next.end_of_day().ok()?.timestamp();
        }
        None
    }
}

/// Writes `*/2` as a range. To a `CronJob` it is a restriction, so that a match of the other day
/// field is enough.
fn without_star(field: &str, range: &str) -> String {
    match field.strip_prefix("*/") {
        Some(step) if step != "1" => format!("{range}/{step}"),
        _ => field.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_restrict_days_and_december_has_a_last_day() {
        for (schedule, expected) in [
            ("0 8 */2 * 1", "2026-12-25"),
            ("0 8 15 * */3", "2026-12-26"),
            ("0 8 */1 * 1", "2026-12-28"),
            ("0 8 L * *", "2026-12-31"),
            ("0 8 * * 2L", "2026-12-29"),
            ("0 8 * 2 1L", "2027-02-22"),
        ] {
            let next = Schedule::parse(schedule)
                .unwrap()
                .next("2026-12-24T12:00:00Z".parse().unwrap());
            assert_eq!(
                next.unwrap().to_string(),
                format!("{expected}T08:00:00"),
                "{schedule}"
            );
        }
    }
}

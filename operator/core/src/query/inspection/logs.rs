//! Reads a container's log in pages. The client holds the [`Cursor`]s, so a lost response or a new
//! leader costs only a retry.

use std::collections::BTreeMap;

use cronexpr::jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A longer line is truncated.
pub const MAX_LINE_BYTES: usize = 16 * 1024;

/// Stdout and stderr get their timestamps separately, so a later line may have an earlier time. A
/// page reads back this far, in seconds.
const REORDERING: i64 = 1;

/// The options of `kubectl logs`, and the position in each log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogQuery {
    /// Only this pod.
    pub pod: Option<String>,
    /// Only this container. `None` is each pod's default container, unless `all_containers` is set.
    pub container: Option<String>,
    /// All containers of each pod, init containers included.
    pub all_containers: bool,
    /// The log from before the last restart.
    pub previous: bool,
    /// Only lines from this time on, in seconds since 1970.
    pub since: Option<i64>,
    /// Only this many last lines of each log without a cursor.
    pub tail: Option<u32>,
    /// Whether the client keeps asking, so that an unfinished line waits for its end.
    pub follow: bool,
    /// By [`LogStream::name`].
    pub cursors: BTreeMap<String, Cursor>,
}

/// A position in a container's log: just after the line number `repeats` among the lines with
/// `time`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Cursor {
    /// The pod's UID. A `StatefulSet` reuses the names of its pods.
    pub uid: String,
    /// The container's restart count, which identifies its log file.
    pub restarts: u32,
    /// In nanoseconds since 1970; 0 before the first line.
    pub time: i64,
    /// 0 if the line with `time` is in an earlier file.
    pub repeats: u32,
}

impl Cursor {
    /// The `sinceTime` for the next page, in seconds since 1970; `None` before the first line.
    #[must_use]
    pub fn since(&self) -> Option<i64> {
        (self.time > 0).then(|| self.time / 1_000_000_000 - REORDERING)
    }
}

/// The new lines of all selected containers in one host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogPage {
    /// One entry for each container.
    pub streams: Vec<LogStream>,
    /// Whether more lines are waiting already.
    pub has_more: bool,
    /// The containers beyond [`MAX_CONTAINERS`](super::MAX_CONTAINERS), which were not read.
    pub skipped: usize,
}

/// The new lines of one container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogStream {
    /// `POD/CONTAINER`.
    pub name: String,
    /// Each line begins with its RFC 3339 time and a space.
    pub lines: Vec<String>,
    /// The position after these lines; `None` until the log could be read.
    pub cursor: Option<Cursor>,
    /// Why the log cannot be read, or why lines may be missing.
    pub problem: Option<String>,
}

/// Collects the lines after a cursor from a log that starts at [`Cursor::since`].
#[derive(Debug)]
pub struct LogReader {
    start: Cursor,
    is_past_start: bool,
    /// The number of lines so far with each time.
    repeats: BTreeMap<i64, u32>,
    budget: usize,
    /// The lines after the cursor.
    pub lines: Vec<String>,
    /// The size of `lines` as JSON.
    pub bytes: usize,
    /// The position after `lines`.
    pub end: Cursor,
    /// Whether a line was left for the next page.
    pub has_more: bool,
    /// Whether further lines cannot change this page.
    pub is_full: bool,
}

impl LogReader {
    /// Keeps at most `budget` bytes, but at least one line.
    #[must_use]
    pub fn new(start: Cursor, budget: usize) -> Self {
        Self {
            is_past_start: false,
            repeats: BTreeMap::new(),
            budget,
            lines: Vec::new(),
            bytes: 0,
            end: start.clone(),
            has_more: false,
            is_full: false,
            start,
        }
    }

    /// Takes the next line of a log with timestamps. The error is a line without a timestamp, which
    /// is a message of the kubelet.
    pub fn push(&mut self, line: String) -> Result<(), String> {
        let stamp = line
            .split(' ')
            .next()
            .and_then(|it| it.parse::<Timestamp>().ok());
        let Some(time) = stamp.and_then(|it| i64::try_from(it.as_nanosecond()).ok()) else {
            return Err(line);
        };
        let repeats = *self
            .repeats
            .entry(time)
            .and_modify(|it| *it += 1)
            .or_insert(1);
        if !self.is_past_start && time <= self.start.time {
            if (time, repeats) == (self.start.time, self.start.repeats) {
                // Lines with later times before the cursor were in the last page.
                self.lines.clear();
                self.has_more = false;
                (self.bytes, self.end, self.is_past_start) = (0, self.start.clone(), true);
            }
            return Ok(());
        }
        let bytes = serde_json::to_string(&line).map_or(0, |json| json.len());
        // Until the cursor is found, the kept lines may still be dropped, so the page cannot end
        // within the reach of reordering.
        let may_end = self.is_past_start
            || self.start.repeats == 0
            || time / 1_000_000_000 > self.start.time / 1_000_000_000 + REORDERING;
        if self.has_more || (self.bytes + bytes > self.budget && !self.lines.is_empty()) {
            self.has_more = true;
            self.is_full = may_end;
            return Ok(());
        }
        self.bytes += bytes;
        self.lines.push(line);
        (self.end.time, self.end.repeats) = (time, repeats);
        Ok(())
    }

    /// Whether the line at the cursor is gone, as after a rotation of the log file, so that lines
    /// may be missing.
    #[must_use]
    pub fn has_gap(&self) -> bool {
        !self.is_past_start && self.start.repeats > 0 && !self.lines.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The line `number`, written `ms` milliseconds after the start.
    fn line(number: usize, ms: i64) -> String {
        let time = Timestamp::from_millisecond(1_800_000_000_000 + ms).unwrap();
        format!("{time} line {number}")
    }

    /// Reads as from a kubelet, which leaves out each line before `sinceTime`.
    fn page(log: &[String], cursor: &Cursor, budget: usize) -> LogReader {
        let mut reader = LogReader::new(cursor.clone(), budget);
        for line in log {
            let time: Timestamp = line.split(' ').next().unwrap().parse().unwrap();
            if !reader.is_full && Some(time.as_second()) >= cursor.since() {
                reader.push(line.clone()).unwrap();
            }
        }
        reader
    }

    proptest! {
        #[test]
        fn pages_neither_lose_nor_repeat_a_line(
            // The time since the last line, and how much earlier this line was stamped. Many lines
            // share a time.
            gaps in prop::collection::vec((0_i64..4, 0_i64..3), 1..60),
            polls in prop::collection::vec((0_usize..9, 1_usize..300), 0..30),
        ) {
            let mut now = 0;
            let log: Vec<_> = gaps.iter().enumerate().map(|(number, (gap, early))| {
                now += gap * 200;
                line(number, now - early * 200)
            }).collect();
            let (mut written, mut cursor, mut received) = (0, Cursor::default(), Vec::new());
            for (more, budget) in polls.into_iter().chain([(log.len(), usize::MAX)]) {
                written = log.len().min(written + more);
                let reader = page(&log[..written], &cursor, budget);
                prop_assert!(!reader.has_gap());
                received.extend(reader.lines);
                cursor = reader.end;
            }
            prop_assert_eq!(received, log);
        }
    }

    #[test]
    fn a_rotated_log_goes_on_with_its_new_lines_and_reports_the_gap() {
        let cursor = page(&[line(0, 0), line(1, 10)], &Cursor::default(), 999).end;
        let reader = page(&[line(3, 30)], &cursor, 999);
        assert!(reader.has_gap());
        assert_eq!(reader.lines, [line(3, 30)]);
        assert!(!page(&[line(3, 30), line(4, 40)], &reader.end, 999).has_gap());
    }

    #[test]
    fn a_message_of_the_kubelet_is_no_line() {
        let message = "unable to retrieve container logs".to_owned();
        let mut reader = LogReader::new(Cursor::default(), 999);
        assert_eq!(reader.push(message.clone()), Err(message));
    }
}

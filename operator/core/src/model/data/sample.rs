//! Parses the metrics of a driver's pod, and derives the facts that they prove.

use std::time::Duration;

use super::{Duty, KeptFor, LogPosition, MAX_OLDER_COPIES, OlderCopy, Probe, QuorumOrders};
use crate::id::Epoch;

/// The longest problem, in characters.
const MAX_PROBLEM: usize = 300;

/// The time in which the movers of one member begin to save their files for one order. The mover
/// has the same bound.
const SAVED_WITHIN_SECONDS: u64 = 600;

/// One answer of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an independent gauge"
)]
pub struct Sample {
    /// The age of its copy.
    pub age: Option<Duration>,
    /// Its position in the primary's log.
    pub position: u64,
    /// Whether it takes writes; `None` if it does not say.
    pub is_writable: Option<bool>,
    /// Why copying fails.
    pub problem: Option<String>,
    /// The timeline of its position.
    pub timeline: u64,
    /// The handover whose last copy it has.
    pub handover: Option<Epoch>,
    /// Whether its age is by the clock of a source that it no longer hears.
    pub is_disconnected: bool,
    /// Whether it refuses the primary's data.
    pub refuses_primary: bool,
    /// Whether it also refuses an automatic rejoin.
    pub awaits_owner: bool,
    /// The time since the primary's mover last answered.
    pub silence: Option<Duration>,
    /// Whether its last copy lacks a file that kept changing.
    pub is_busy: bool,
    /// The state of a database's log.
    pub log: LogSample,
    /// The older copies in a mover's store.
    pub older: Vec<OlderCopy>,
    /// The bytes that a mover has exchanged with primaries since its start.
    pub transferred: u64,
}

/// The gauges of a database about its log and its synchronous set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogSample {
    /// The position before which the log is removed.
    pub start: u64,
    /// Whether commits wait for a follower, and no follower of the set is connected.
    pub commits_wait: bool,
    /// Whether it admits only replication.
    pub(super) is_closed: bool,
    /// The end of a primary's log.
    flushed: u64,
    /// The epoch of the synchronous set that it uses.
    set: Option<Epoch>,
    /// The epoch of the seal for which it has stopped receiving.
    sealed: Option<Epoch>,
    /// The automatic interval of a mover, and the time that its last copy took. `Sample` itself
    /// cannot get a field.
    #[doc(hidden)]
    pub pace: Option<(Duration, Duration)>,
}

impl Probe {
    /// Parses metrics in the text format of Prometheus.
    #[must_use]
    pub fn read(&self, metrics: &str) -> Sample {
        let number = |name: &str| series(metrics, name)?.rsplit(' ').next()?.parse().ok();
        // A position is exact as a float up to 2^53, and `Duration` converts without a cast.
        let duration = |name: &str| Duration::try_from_secs_f64(number(name)?).ok();
        let whole = |name: Option<&str>| Some(duration(name?)?.as_secs());
        let of_log = |name: &str| whole(Some(&format!("{}{name}", self.log?)));
        Sample {
            log: LogSample {
                start: of_log("log_start").unwrap_or(0),
                commits_wait: of_log("commits_wait") == Some(1),
                is_closed: of_log("closed") == Some(1),
                flushed: of_log("flushed").unwrap_or(0),
                set: of_log("synchronous_set").map(Epoch),
                sealed: of_log("sealed").map(Epoch),
                pace: duration("hanse_copy_interval_seconds")
                    .zip(duration("hanse_copy_duration_seconds")),
            },
            older: older_copies(metrics),
            transferred: whole(Some("hanse_copy_transferred_bytes")).unwrap_or(0),
            age: duration(self.age),
            position: whole(self.position).unwrap_or(0),
            timeline: whole(self.timeline).unwrap_or(0),
            handover: whole(self.handover).map(Epoch),
            is_disconnected: whole(self.connected) == Some(0),
            refuses_primary: whole(self.diverged) == Some(1),
            awaits_owner: whole(Some("hanse_copy_awaits_owner")) == Some(1),
            silence: duration("hanse_primary_silence_seconds"),
            is_busy: whole(self.busy) == Some(1),
            is_writable: self.writable.and_then(number).map(|it: f64| it > 0.0),
            problem: self
                .problem
                .and_then(|name| message(series(metrics, name)?)),
        }
    }
}

impl Sample {
    /// The sample of a copy that consists of this set of volumes and `other`. The copy is only as
    /// good as its worst set.
    #[must_use]
    pub fn with_set(mut self, other: Self) -> Self {
        self.age = self.age.zip(other.age).map(|(own, other)| own.max(other));
        self.handover = self.handover.filter(|_| self.handover == other.handover);
        self.problem = match (self.problem, other.problem) {
            (Some(own), Some(other)) if !own.contains(&other) => Some(
                format!("{own}; {other}")
                    .chars()
                    .take(2 * MAX_PROBLEM)
                    .collect(),
            ),
            (own, other) => own.or(other),
        };
        self.silence = self.silence.into_iter().chain(other.silence).min();
        self.log.pace = self.log.pace.max(other.log.pace);
        self.refuses_primary |= other.refuses_primary;
        self.awaits_owner |= other.awaits_owner;
        self.is_busy |= other.is_busy;
        self.transferred = self.transferred.saturating_add(other.transferred);
        self.older.retain_mut(|own| {
            let same = other.older.iter().filter(|copy| copy.is_same_as(own));
            let nearest = same.min_by_key(|copy| copy.as_of.abs_diff(own.as_of));
            own.files = own
                .files
                .saturating_add(nearest.map_or(0, |copy| copy.files));
            own.is_withdrawn |= nearest.is_some_and(|copy| copy.is_withdrawn);
            nearest.is_some()
        });
        self
    }
}

impl OlderCopy {
    /// The copies of a round have one time. Each mover saves its replaced files at a time of its
    /// own, while the application is stopped.
    fn is_same_as(&self, other: &Self) -> bool {
        let are_replaced = [self.reason, other.reason] == [KeptFor::Replaced; 2];
        self.as_of == other.as_of
            || are_replaced && self.as_of.abs_diff(other.as_of) <= SAVED_WITHIN_SECONDS
    }
}

impl QuorumOrders {
    /// The position to attest, if two samples in a row prove this member's duty. The processes of a
    /// database load a new setting one after the other, so the first sample with that setting
    /// proves nothing.
    #[must_use]
    pub fn attestation(&self, earlier: &Sample, latest: &Sample) -> Option<LogPosition> {
        self.proven_by(earlier)?;
        self.proven_by(latest)
    }

    fn proven_by(&self, sample: &Sample) -> Option<LogPosition> {
        let at = |offset| LogPosition {
            timeline: sample.timeline,
            offset,
        };
        let (log, received) = (&sample.log, at(sample.position));
        let streams = sample.is_writable == Some(false) && !sample.is_disconnected;
        match self.duty? {
            Duty::Join => (streams && sample.age.is_some()).then_some(received),
            Duty::Reach(mark) => (streams && received >= mark).then_some(received),
            Duty::Confirm => (sample.is_writable == Some(true) && log.set == Some(self.epoch))
                .then(|| at(log.flushed)),
            Duty::Seal => (log.sealed == Some(self.epoch)).then_some(received),
        }
    }
}

/// A mover lists its older copies in comments, because a series for each copy would fill a
/// Prometheus.
fn older_copies(metrics: &str) -> Vec<OlderCopy> {
    let listed = metrics.lines();
    let listed = listed.filter_map(|line| line.strip_prefix("# KEPT "));
    let copies = listed.filter_map(|copy| serde_json::from_str(copy).ok());
    copies.take(MAX_OLDER_COPIES).collect()
}

/// The labels and the value of the first series with this name.
fn series<'a>(metrics: &'a str, name: &str) -> Option<&'a str> {
    metrics
        .lines()
        .filter_map(|line| line.strip_prefix(name))
        .find(|rest| rest.starts_with([' ', '{']))
}

fn message(series: &str) -> Option<String> {
    let (escaped, _) = series.strip_prefix("{message=\"")?.rsplit_once("\"}")?;
    let text = escaped.replace("\\\"", "\"").replace("\\\\", "\\");
    let printable = text.chars().filter(|it| !it.is_control());
    Some(printable.take(MAX_PROBLEM).collect())
}

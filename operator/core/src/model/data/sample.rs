//! Reads the metrics of a driver's pod.

use std::time::Duration;

use super::Probe;
use crate::id::Epoch;

/// The longest problem, in characters.
const MAX_PROBLEM: usize = 300;

/// One answer of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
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
    /// Whether its last copy lacks a file that kept changing.
    pub is_busy: bool,
}

impl Probe {
    /// Parses metrics in the text format of Prometheus.
    #[must_use]
    pub fn read(&self, metrics: &str) -> Sample {
        let number = |name: &str| series(metrics, name)?.rsplit(' ').next()?.parse().ok();
        // A position is exact as a float up to 2^53, and `Duration` converts without a cast.
        let duration = |name: &str| Duration::try_from_secs_f64(number(name)?).ok();
        let whole = |name: Option<&str>| Some(duration(name?)?.as_secs());
        Sample {
            age: duration(self.age),
            position: whole(self.position).unwrap_or(0),
            timeline: whole(self.timeline).unwrap_or(0),
            handover: whole(self.handover).map(Epoch),
            is_disconnected: whole(self.connected) == Some(0),
            refuses_primary: whole(self.diverged) == Some(1),
            is_busy: whole(self.busy) == Some(1),
            is_writable: self.writable.and_then(number).map(|it: f64| it > 0.0),
            problem: self
                .problem
                .and_then(|name| message(series(metrics, name)?)),
        }
    }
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

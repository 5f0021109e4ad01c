//! Reads the metrics of a driver's pod.

use std::time::Duration;

use super::Probe;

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
}

impl Probe {
    /// Parses metrics in the text format of Prometheus.
    #[must_use]
    pub fn read(&self, metrics: &str) -> Sample {
        let number = |name: &str| series(metrics, name)?.rsplit(' ').next()?.parse().ok();
        // A position is exact as a float up to 2^53, and `Duration` converts without a cast.
        let duration = |name: &str| Duration::try_from_secs_f64(number(name)?).ok();
        Sample {
            age: duration(self.age),
            position: self
                .position
                .and_then(duration)
                .map_or(0, |it| it.as_secs()),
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

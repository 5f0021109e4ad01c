//! The lag of each copy of this owner's data and the last rehearsals, from the slice at each
//! scrape. The labels name workloads with `spec.data` and members.

use std::{sync::Arc, time::Duration};

use hanse_core::slice::Slice;
use prometheus::{
    GaugeVec, Opts,
    core::{Collector, Desc},
    proto::MetricFamily,
};

use crate::environment::Clock;

/// Returns the newest slice without blocking.
type Slices = Box<dyn Fn() -> Option<Arc<Slice>> + Send + Sync>;

/// The gauges about copies of data.
pub struct CopyMetrics {
    slices: Slices,
    clock: Clock,
    lag: GaugeVec,
    protected: GaugeVec,
    /// The gauges of [`REHEARSAL`].
    rehearsal: [GaugeVec; 3],
}

const REHEARSAL: [(&str, &str); 3] = [
    (
        "hanse_rehearsal_timestamp_seconds",
        "End of the last rehearsal of a workload, in seconds since 1970.",
    ),
    (
        "hanse_rehearsal_passed",
        "1 if the last rehearsal of a workload has passed, else 0.",
    ),
    (
        "hanse_rehearsal_duration_seconds",
        "Duration of the last rehearsal of a workload.",
    ),
];

impl CopyMetrics {
    /// A collector to register.
    pub fn new(slices: Slices, clock: Clock) -> Result<Self, prometheus::Error> {
        let lag = Opts::new(
            "hanse_data_lag_seconds",
            "Age of the newest complete copy of a workload's data in a follower.",
        );
        let protected = Opts::new(
            "hanse_data_protected",
            "1 while a follower has a copy within maxLoss, else 0.",
        );
        let [time, passed, duration] =
            REHEARSAL.map(|(name, help)| GaugeVec::new(Opts::new(name, help), &["workload"]));
        Ok(Self {
            rehearsal: [time?, passed?, duration?],
            slices,
            clock,
            lag: GaugeVec::new(lag, &["workload", "member"])?,
            protected: GaugeVec::new(protected, &["workload"])?,
        })
    }

    fn gauges(&self) -> impl Iterator<Item = &GaugeVec> {
        [&self.lag, &self.protected]
            .into_iter()
            .chain(&self.rehearsal)
    }

    fn show_rehearsals(&self, slice: &Slice) {
        for (key, owned) in &slice.workloads {
            let Some(last) = owned.records.as_ref().and_then(|it| it.rehearsal.as_ref()) else {
                continue;
            };
            let time = Duration::from_secs(last.time.unsigned_abs()).as_secs_f64();
            for (gauge, value) in self.rehearsal.iter().zip([
                time,
                last.failure.is_none().into(),
                last.seconds.into(),
            ]) {
                gauge
                    .with_label_values(&[format!("{}/{}", key.namespace, key.name)])
                    .set(value);
            }
        }
    }

    fn show(&self, slice: &Slice) {
        let workloads = slice.workloads.iter();
        for (key, owned) in workloads.filter(|(_, it)| it.spec.data.is_some() && !it.removed) {
            let workload = format!("{}/{}", key.namespace, key.name);
            self.protected
                .with_label_values(&[&workload])
                .set(owned.protection().is_ok().into());
            for (member, host) in owned.followers() {
                if let Some(as_of_ms) = host.copy().and_then(|it| it.as_of_ms) {
                    let lag = Duration::from_millis(self.clock.now_ms().saturating_sub(as_of_ms));
                    self.lag
                        .with_label_values(&[workload.as_str(), member.as_str()])
                        .set(lag.as_secs_f64());
                }
            }
        }
    }
}

impl Collector for CopyMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.gauges().for_each(GaugeVec::reset);
        if let Some(slice) = (self.slices)() {
            self.show(&slice);
            self.show_rehearsals(&slice);
        }
        self.gauges().flat_map(Collector::collect).collect()
    }
}

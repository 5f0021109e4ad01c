//! The metrics of a voter.

use hanse_core::{command::PlacementChange, reason::Urgency, suspicion::Suspects};
use hanse_operator_member::peer::Refusals;
use prometheus::{HistogramOpts, HistogramVec, IntCounter, IntGauge, Registry};

use super::failovers::Failovers;

/// The histogram's buckets, in seconds. They range from a surge on a fast network to the wait for a
/// `Single` and the pull of large images.
const DURATIONS: [f64; 12] = [
    0.5, 1.0, 2.0, 3.0, 5.0, 7.5, 10.0, 15.0, 30.0, 60.0, 120.0, 300.0,
];

/// The Prometheus metrics of a voter. Cheap to clone.
#[derive(Clone)]
pub struct VoterMetrics {
    failovers: IntCounter,
    surges: IntCounter,
    durations: HistogramVec,
    silent: IntGauge,
    held_back: IntGauge,
    not_open: IntGauge,
    pub(super) refusals: Refusals,
}

impl VoterMetrics {
    /// Registers a voter's metrics in `registry`.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let failovers = IntCounter::new(
            "hanse_failovers_total",
            "Placements that this operator, as leader, moved because their host was lost.",
        )?;
        let surges = IntCounter::new(
            "hanse_surges_total",
            "Placements that this operator, as leader, created or scaled up because another member was silent.",
        )?;
        let durations = HistogramOpts::new(
            "hanse_failover_duration_seconds",
            "Time from this leader's last contact with a silent or lost member until its replicas were rescheduled (placed) and \
             ready (ready).",
        );
        let durations = durations.buckets(DURATIONS.to_vec());
        let durations = HistogramVec::new(durations, &["cause", "phase"])?;
        let silent = IntGauge::new(
            "hanse_silent_members",
            "Members that this operator, as leader, sees as silent but not yet lost.",
        )?;
        let held_back = IntGauge::new(
            "hanse_silent_members_held_back",
            "Silent members that get no surge replicas because too many members are silent at once.",
        )?;
        let not_open = IntGauge::new(
            "hanse_ledger_not_open",
            "1 while this member's own replica of the ledger should be open and is not; 0 otherwise.",
        )?;
        registry.register(Box::new(not_open.clone()))?;
        registry.register(Box::new(failovers.clone()))?;
        registry.register(Box::new(surges.clone()))?;
        registry.register(Box::new(durations.clone()))?;
        registry.register(Box::new(silent.clone()))?;
        registry.register(Box::new(held_back.clone()))?;
        Ok(Self {
            failovers,
            surges,
            durations,
            silent,
            held_back,
            not_open,
            refusals: Refusals::register(registry)?,
        })
    }

    /// Counts the failovers and surges among rows that this operator, as leader, has decided.
    #[doc(hidden)]
    pub fn count(&self, rows: &[PlacementChange]) {
        let failovers = rows
            .iter()
            .filter(|row| row.share.is_some() && row.reason.is_failover());
        let surges = rows
            .iter()
            .filter(|row| row.surge.is_some() && row.reason.urgency() == Urgency::Silent);
        self.failovers.inc_by(failovers.count() as u64);
        self.surges.inc_by(surges.count() as u64);
    }

    /// Returns a new tracker for the failovers of one term.
    pub(super) fn failovers(&self) -> Failovers {
        Failovers::new(self.durations.clone())
    }

    /// Sets the gauge that shows whether this member's replica of the ledger fails to open.
    pub(crate) fn ledger_fails(&self, fails: bool) {
        self.not_open.set(i64::from(fails));
    }

    /// Sets the gauges of the silent members. They are reset to zero when this operator stops
    /// leading.
    #[doc(hidden)]
    pub fn show(&self, suspects: &Suspects) {
        let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.silent.set(number(suspects.silent.len()));
        self.held_back.set(number(suspects.held_back().count()));
    }
}

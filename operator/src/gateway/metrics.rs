//! The metrics of a gateway.

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

/// The fate of a new connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Forwarded,
    /// The caller does not belong to the tenant.
    Denied,
    /// No host or pod took it.
    Unreachable,
    /// A limit of connections is reached.
    Overloaded,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Direction {
    /// From another gateway.
    Inbound,
    /// From a pod of this cluster.
    Outbound,
}

pub(super) struct Metrics {
    connections: IntCounterVec,
    pub(super) open: IntGauge,
}

impl Metrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let connections = IntCounterVec::new(
            Opts::new(
                "hanse_gateway_connections_total",
                "New connections by direction and result.",
            ),
            &["direction", "result"],
        )?;
        let open = IntGauge::new(
            "hanse_gateway_open_connections",
            "Connections being forwarded.",
        )?;
        registry.register(Box::new(connections.clone()))?;
        registry.register(Box::new(open.clone()))?;
        let metrics = Self { connections, open };
        for direction in [Direction::Inbound, Direction::Outbound] {
            for outcome in [
                Outcome::Forwarded,
                Outcome::Denied,
                Outcome::Unreachable,
                Outcome::Overloaded,
            ] {
                metrics.series(direction, outcome);
            }
        }
        Ok(metrics)
    }

    pub(super) fn count(&self, direction: Direction, outcome: Outcome) {
        self.series(direction, outcome).inc();
    }

    /// A series starts at zero, because `rate()` does not count the first event of a series that
    /// appears with that event.
    fn series(&self, direction: Direction, outcome: Outcome) -> IntCounter {
        let direction = match direction {
            Direction::Inbound => "inbound",
            Direction::Outbound => "outbound",
        };
        let result = match outcome {
            Outcome::Forwarded => "forwarded",
            Outcome::Denied => "denied",
            Outcome::Unreachable => "unreachable",
            Outcome::Overloaded => "overloaded",
        };
        self.connections.with_label_values(&[direction, result])
    }
}

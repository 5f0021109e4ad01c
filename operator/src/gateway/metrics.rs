//! The metrics of a gateway.

use prometheus::{IntCounterVec, IntGauge, Opts, Registry};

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
        Ok(Self { connections, open })
    }

    pub(super) fn count(&self, direction: Direction, outcome: Outcome) {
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
        self.connections
            .with_label_values(&[direction, result])
            .inc();
    }
}

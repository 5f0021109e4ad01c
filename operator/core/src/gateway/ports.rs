//! The ports on which gateway pods take connections from their own cluster: one for each port of a Service.

use std::{collections::BTreeMap, ops::RangeInclusive};

/// Below the ports that Linux gives to outgoing connections.
pub const LISTEN_PORTS: RangeInclusive<u16> = 20_000..=29_999;

/// The allocation of one member.
#[derive(Debug, Default)]
pub struct ListenPorts {
    /// The namespace that has each port.
    taken: BTreeMap<u16, String>,
    /// The search continues after this port, so that a stale `EndpointSlice` does not lead to another Service.
    last: u16,
}

impl ListenPorts {
    /// Notes that `namespace` has `port`. `false` if another namespace has it.
    pub fn claim(&mut self, namespace: &str, port: u16) -> bool {
        LISTEN_PORTS.contains(&port)
            && self.taken.entry(port).or_insert_with(|| namespace.into()) == namespace
    }

    /// A free port for `namespace`; `None` if all are taken.
    pub fn allocate(&mut self, namespace: &str) -> Option<u16> {
        let later = LISTEN_PORTS.filter(|port| *port > self.last);
        self.last = later
            .chain(LISTEN_PORTS)
            .find(|port| !self.taken.contains_key(port))?;
        self.taken.insert(self.last, namespace.into());
        Some(self.last)
    }

    /// Frees the ports of `namespace` that are not in use.
    pub fn release(&mut self, namespace: &str, is_used: impl Fn(u16) -> bool) {
        self.taken
            .retain(|port, holder| holder != namespace || is_used(*port));
    }
}

//! The ports on which gateway pods take connections from their own cluster: one for each port of a
//! Service.

use std::{collections::BTreeMap, ops::RangeInclusive};

use crate::id::OwnerName;

/// Below the ports that Linux gives to outgoing connections.
pub const LISTEN_PORTS: RangeInclusive<u16> = 20_000..=29_999;

/// The most ports of one owner, so that a guest cannot take all.
const MAX_PORTS_OF_AN_OWNER: usize = 4_000;

/// The allocation of one member.
#[derive(Debug, Default)]
pub struct ListenPorts {
    /// The owner and the local namespace that have each port.
    taken: BTreeMap<u16, (OwnerName, String)>,
    /// The search continues after this port, so that a stale `EndpointSlice` does not lead to
    /// another Service.
    last: u16,
}

impl ListenPorts {
    /// Notes that `namespace` has `port`. `false` if another namespace has it.
    pub fn claim(&mut self, owner: &OwnerName, namespace: &str, port: u16) -> bool {
        let holder = || (owner.clone(), namespace.to_owned());
        LISTEN_PORTS.contains(&port) && self.taken.entry(port).or_insert_with(holder).1 == namespace
    }

    /// A free port for `namespace`; `None` if all are taken, or its owner has reached the limit.
    pub fn allocate(&mut self, owner: &OwnerName, namespace: &str) -> Option<u16> {
        let held = self.taken.values().filter(|(holder, _)| holder == owner);
        if held.count() >= MAX_PORTS_OF_AN_OWNER {
            return None;
        }
        let later = LISTEN_PORTS.filter(|port| *port > self.last);
        self.last = later
            .chain(LISTEN_PORTS)
            .find(|port| !self.taken.contains_key(port))?;
        self.claim(owner, namespace, self.last).then_some(self.last)
    }

    /// Frees the ports of `namespace` that are not in use.
    pub fn release(&mut self, namespace: &str, is_used: impl Fn(u16) -> bool) {
        self.taken
            .retain(|port, (_, holder)| holder != namespace || is_used(*port));
    }
}

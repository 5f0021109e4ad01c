//! Services that reach across members.
//!
//! ```text
//!  ledger ─► Export (per workload), Peers (per tenant) ─► slice ─► View ─► Table ─► gateway pods
//!                                                      certified      + local pods and endpoints
//! ```
//!
//! The members that host workloads of one [`Tenant`] and have a [`Gateway`] forward TCP connections
//! to that tenant's Services.

mod balance;
mod callers;
mod export;
mod headless;
mod ports;
mod table;
mod tenant;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::{
    balance::{Balance, client_hash, sort_for_client},
    callers::{Admitted, Callers, Entry, MAX_CALLERS, Neighbour},
    export::Export,
    headless::Addressing,
    ports::{LISTEN_PORTS, ListenPorts},
    table::{Forward, MAX_BACKENDS, SharedService, Table, View},
    tenant::Tenant,
};
pub use crate::description::{Gateway, check_address};
use crate::id::MemberName;

/// A gateway that takes part for one tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Peer {
    /// Its key and address.
    pub gateway: Gateway,
    /// Whether the leader misses its member's heartbeats.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_silent: bool,
}

/// The gateways of one tenant's hosts.
pub type Peers = BTreeMap<MemberName, Peer>;

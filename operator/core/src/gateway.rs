//! Services that reach across members.
//!
//! ```text
//!  ledger ─► Export (per workload), Peers (per tenant) ─► slice ─► View ─► Table ─► gateway pods
//!                                                      certified      + local pods and endpoints
//! ```
//!
//! The members that host workloads of one [`Tenant`] and have a [`Gateway`] forward TCP connections to that tenant's Services.

mod export;
mod ports;
mod table;
mod tenant;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use self::{
    export::Export,
    ports::{LISTEN_PORTS, ListenPorts},
    table::{Forward, MAX_BACKENDS, SharedService, Table, View},
    tenant::Tenant,
};
use crate::id::{MemberName, PublicKey};

/// A member's gateway, as the member published it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gateway {
    /// Its TLS key, which is not the member's key.
    pub key: PublicKey,
    /// `HOST:PORT`. A gateway without an address calls other gateways and cannot be called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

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

/// Checks the address of a gateway.
pub fn check_address(address: &str) -> Result<(), String> {
    let is_host = |host: &str| {
        let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b".-:[]".contains(&it);
        (1..=253).contains(&host.len()) && host.bytes().all(is_allowed)
    };
    match address.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok_and(|it| it > 0) => Ok(()),
        _ => Err(
            "the address of a gateway must be HOST:PORT, such as gateway.example.com:7445".into(),
        ),
    }
}

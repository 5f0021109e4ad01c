//! The addresses of a workload in one host.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    id::{FederationId, PrivateKey, PublicKey, Signature, WorkloadKey},
    workload::MAX_ROUTES,
};

/// The most addresses of one host for one name.
pub const MAX_ADDRESSES: usize = 8;

/// The target of one route in one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Its external addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// The ready replicas behind it.
    pub ready: u32,
}

/// The endpoints of one workload, signed by their host so that the leader cannot redirect clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignedEndpoints {
    /// By host name.
    pub by_name: BTreeMap<String, Endpoint>,
    /// The host's key.
    pub key: PublicKey,
    signature: Signature,
}

impl SignedEndpoints {
    /// Signs `by_name` for one workload.
    #[must_use]
    pub fn sign(
        federation: &FederationId,
        workload: &WorkloadKey,
        by_name: BTreeMap<String, Endpoint>,
        key: &PrivateKey,
    ) -> Self {
        Self {
            signature: key.sign(&message(federation, workload, &by_name)),
            key: key.public(),
            by_name,
        }
    }

    /// Whether it keeps the bounds.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.by_name.len() <= MAX_ROUTES
            && self
                .by_name
                .iter()
                .all(|(name, it)| name.len() <= 253 && it.addresses.len() <= MAX_ADDRESSES)
    }

    /// Whether its key signed it for `workload`.
    #[must_use]
    pub fn is_valid(&self, federation: &FederationId, workload: &WorkloadKey) -> bool {
        self.is_bounded()
            && self.key.verifies(
                &message(federation, workload, &self.by_name),
                &self.signature,
            )
    }
}

fn message(
    federation: &FederationId,
    workload: &WorkloadKey,
    by_name: &BTreeMap<String, Endpoint>,
) -> Vec<u8> {
    let body = serde_json::to_vec(&(workload, by_name)).unwrap_or_default();
    [&b"hanse/endpoints/v1\0"[..], &federation.0, &body].concat()
}

/// The IP addresses and DNS names at which clients reach a Service, Ingress or Gateway.
#[must_use]
pub fn external_addresses(object: &Value) -> Vec<&str> {
    let items = |pointer| {
        object
            .pointer(pointer)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    let balancers = items("/status/loadBalancer/ingress")
        .map(|it| it.get("ip").unwrap_or_else(|| &it["hostname"]));
    let gateways = items("/status/addresses").map(|it| &it["value"]);
    balancers
        .chain(gateways)
        .chain(items("/spec/externalIPs"))
        .filter_map(Value::as_str)
        .take(MAX_ADDRESSES)
        .collect()
}

/// Whether `address` is a unicast address of the internet. IPv6 ranges that embed an IPv4 address are not.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => {
            // The last pattern is the host agent of Azure.
            let is_special = matches!(
                address.octets(),
                [0 | 127 | 224.., ..]
                    | [100, 64..128, ..]
                    | [192, 0, 0, _]
                    | [198, 18 | 19, ..]
                    | [168, 63, 129, 16]
            );
            !(is_special
                || address.is_private()
                || address.is_link_local()
                || address.is_documentation())
        }
        IpAddr::V6(address) => {
            let is_special = matches!(
                address.segments(),
                [0x2002, ..] | [0x2001, 0..0x200 | 0xdb8, ..]
            );
            (0x2000..0x3fff).contains(&address.segments()[0]) && !is_special
        }
    }
}

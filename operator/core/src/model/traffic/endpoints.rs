//! The addresses of a workload in one host.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::challenges::{Challenges, are_bounded};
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
    /// These have their own signature, because a leader or a name server of an earlier release
    /// drops the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    challenges: Option<Box<(Challenges, Signature)>>,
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
            signature: key.sign(&message(ENDPOINTS, federation, workload, &by_name)),
            key: key.public(),
            by_name,
            challenges: None,
        }
    }

    /// Adds the host's pending ACME challenges. The other arguments are those of [`Self::sign`].
    #[must_use]
    pub fn with_challenges(
        mut self,
        federation: &FederationId,
        workload: &WorkloadKey,
        challenges: Challenges,
        key: &PrivateKey,
    ) -> Self {
        if !challenges.is_empty() {
            let signature = key.sign(&message(CHALLENGES, federation, workload, &challenges));
            self.challenges = Some(Box::new((challenges, signature)));
        }
        self
    }

    /// The host's pending ACME challenges, if it has any.
    #[must_use]
    pub fn challenges(&self) -> Option<&Challenges> {
        self.challenges.as_deref().map(|(challenges, _)| challenges)
    }

    /// Whether it keeps the bounds.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.by_name.len() <= MAX_ROUTES
            && self.challenges().is_none_or(are_bounded)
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
                &message(ENDPOINTS, federation, workload, &self.by_name),
                &self.signature,
            )
            && self
                .challenges
                .as_deref()
                .is_none_or(|(challenges, signature)| {
                    let signed = message(CHALLENGES, federation, workload, challenges);
                    self.key.verifies(&signed, signature)
                })
    }
}

const ENDPOINTS: &[u8] = b"hanse/endpoints/v1\0";
const CHALLENGES: &[u8] = b"hanse/challenges/v1\0";

fn message(
    domain: &[u8],
    federation: &FederationId,
    workload: &WorkloadKey,
    by_name: &impl Serialize,
) -> Vec<u8> {
    let body = serde_json::to_vec(&(workload, by_name)).unwrap_or_default();
    [domain, &federation.0, &body].concat()
}

/// The most addresses and names that are read from one object.
const MAX_LISTED: usize = 64;

/// The IP addresses and DNS names at which clients reach a Service, Ingress or Gateway. As for
/// external-dns, `externalIPs` replace the addresses of a load balancer. Private addresses come
/// last.
#[must_use]
pub fn external_addresses(object: &Value) -> Vec<&str> {
    let items = |pointer| {
        object
            .pointer(pointer)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    let mut texts: Vec<_> = items("/spec/externalIPs")
        .filter_map(Value::as_str)
        .collect();
    if texts.is_empty() {
        let balancers = items("/status/loadBalancer/ingress")
            .map(|entry| entry.get("ip").unwrap_or_else(|| &entry["hostname"]));
        let gateways = items("/status/addresses").map(|entry| &entry["value"]);
        texts.extend(balancers.chain(gateways).filter_map(Value::as_str));
    }
    texts.truncate(MAX_LISTED);
    texts.sort_by_key(|text| text.parse().is_ok_and(is_private));
    texts
}

/// Whether `address` is for one site or one machine. Unlike for [`is_public`], the ranges for
/// documentation count as public.
pub(super) fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => {
            address.is_private()
                || address.is_link_local()
                || address.is_loopback()
                || matches!(address.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(address) => {
            address.is_unique_local() || address.is_unicast_link_local() || address.is_loopback()
        }
    }
}

/// The addresses that a host publishes for one name: no private address beside a public address,
/// and at most [`MAX_ADDRESSES`], of which each family gets its half.
#[must_use]
pub fn published(mut addresses: BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
    if addresses.iter().any(|address| !is_private(*address)) {
        addresses.retain(|address| !is_private(*address));
    }
    let (mut ipv4, mut ipv6): (Vec<_>, Vec<_>) = addresses.into_iter().partition(IpAddr::is_ipv4);
    ipv4.truncate(MAX_ADDRESSES - ipv6.len().min(MAX_ADDRESSES / 2));
    ipv6.truncate(MAX_ADDRESSES - ipv4.len());
    ipv4.into_iter().chain(ipv6).collect()
}

/// Whether `address` is a unicast address of the internet. IPv6 ranges that embed an IPv4 address
/// are not.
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

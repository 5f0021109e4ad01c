//! The flags of the name server.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use hanse_core::{
    id::{MemberName, OwnerName},
    isolation::Network,
    zone::{Zone, Zones, default_name_server, is_host_name},
};

/// The most name servers of a zone.
pub const MAX_NAME_SERVERS: usize = 13;

/// The flags as they were given.
#[derive(Debug, Clone, Args)]
pub struct DnsArguments {
    /// Comma-separated DNS zones to serve: ZONE for the workloads of this owner, or ZONE=OWNER
    #[arg(long = "dns-zones", env = "HANSE_DNS_ZONES", value_delimiter = ',')]
    zones: Vec<String>,
    /// Zones whose records are written into objects for external-dns instead, in the same form
    #[arg(
        long = "dns-external-zones",
        env = "HANSE_DNS_EXTERNAL_ZONES",
        value_delimiter = ','
    )]
    external_zones: Vec<String>,
    /// Listen address of the name server, for UDP and TCP
    #[arg(
        long = "dns-listen",
        env = "HANSE_DNS_LISTEN",
        default_value = "[::]:7453"
    )]
    listen: SocketAddr,
    /// The NS records of the zones. Defaults to MEMBER.hanse-ns.PARENT for each member that serves
    /// a zone
    #[arg(
        long = "dns-name-servers",
        env = "HANSE_DNS_NAME_SERVERS",
        value_delimiter = ','
    )]
    name_servers: Vec<String>,
    /// Maximum UDP responses per second per /24 or /56 network; 0 for no limit
    #[arg(
        long = "dns-rate-limit",
        env = "HANSE_DNS_RATE_LIMIT",
        default_value_t = 1_000
    )]
    rate_limit: u32,
    /// Private CIDRs that workload probes may connect to
    #[arg(
        long = "dns-probe-networks",
        env = "HANSE_DNS_PROBE_NETWORKS",
        value_delimiter = ','
    )]
    probe_networks: Vec<Network>,
    /// The public addresses of this cluster's load balancers behind NAT, each as PRIVATE=PUBLIC
    #[arg(long = "dns-public-addresses", env = "HANSE_DNS_PUBLIC_ADDRESSES", value_delimiter = ',', value_parser = translation)]
    public_addresses: Vec<(IpAddr, IpAddr)>,
}

fn translation(text: &str) -> Result<(IpAddr, IpAddr), &'static str> {
    let pair = text
        .split_once('=')
        .and_then(|(private, public)| private.parse().ok().zip(public.parse().ok()));
    pair.ok_or("must be two IP addresses, such as 10.0.0.5=203.0.113.7")
}

/// The checked flags. By default there is no zone.
#[derive(Debug, Clone, Default)]
pub struct DnsSettings {
    pub zones: Zones,
    /// `None` if all zones are external.
    pub listen: Option<SocketAddr>,
    pub name_servers: Vec<String>,
    pub rate_limit: u32,
    pub probe_networks: Vec<Network>,
    pub public_addresses: BTreeMap<IpAddr, IpAddr>,
}

impl DnsArguments {
    pub(super) fn settings(
        &self,
        member: &MemberName,
        own: &OwnerName,
    ) -> anyhow::Result<DnsSettings> {
        let mut zones = Zones::default();
        for (texts, external) in [(&self.zones, false), (&self.external_zones, true)] {
            for text in texts {
                let (name, owner) = text.split_once('=').unwrap_or_else(|| (text, own.as_str()));
                let owner = owner
                    .parse()
                    .with_context(|| format!("zone '{text}' must be ZONE or ZONE=OWNER"))?;
                ensure!(
                    zones
                        .0
                        .insert(canonical(name), Zone { owner, external })
                        .is_none(),
                    "zone '{name}' is listed twice: keep one entry"
                );
            }
        }
        zones
            .check()
            .map_err(|why| anyhow!("--dns-zones, --dns-external-zones: {why}"))?;
        let name_servers: Vec<_> = self.name_servers.iter().map(|it| canonical(it)).collect();
        ensure!(
            name_servers.len() <= MAX_NAME_SERVERS,
            "--dns-name-servers takes at most {MAX_NAME_SERVERS} names"
        );
        for name in &name_servers {
            ensure!(
                is_host_name(name) && zones.enclosing(name).is_none_or(|(_, it)| it.external),
                "--dns-name-servers: '{name}' must be a DNS name outside the zones"
            );
        }
        for (name, zone) in &zones.0 {
            ensure!(
                zone.external
                    || !name_servers.is_empty()
                    || default_name_server(member.as_str(), name).is_some(),
                "zone '{name}' has no parent zone of yours: set --dns-name-servers (chart value dns.nameServers), or serve a subdomain"
            );
        }
        Ok(DnsSettings {
            zones,
            listen: (!self.zones.is_empty()).then_some(self.listen),
            name_servers,
            rate_limit: self.rate_limit,
            probe_networks: self.probe_networks.clone(),
            public_addresses: self.public_addresses.iter().copied().collect(),
        })
    }
}

fn canonical(name: &str) -> String {
    name.trim().trim_end_matches('.').to_ascii_lowercase()
}

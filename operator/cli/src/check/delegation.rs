//! Checks that this cluster's name server answers, and that the parent of each zone delegates to
//! it.

use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    time::Duration,
};

use futures::future::join_all;
use hanse_core::{
    traffic::external_addresses,
    zone::{ancestors, default_name_server},
};
use hickory_proto::{
    op::{Edns, Message, Query},
    rr::{Name, RData, RecordType},
};
use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client, ResourceExt as _, api::ListParams};
use tokio::{net::UdpSocket, time::timeout};

use super::line::Line;

const CHECK: &str = "dns";
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
const MAX_PAYLOAD: u16 = 1_232;

/// One line for each zone that the chart has noted on the name server's Service.
pub(super) async fn lines(client: &Client, namespace: &str, resolver: Option<IpAddr>) -> Vec<Line> {
    let services: Api<Service> = Api::namespaced(client.clone(), namespace);
    let service = match services
        .list(&ListParams::default().labels("hanse.dev/name-server"))
        .await
    {
        Ok(list) => list.into_iter().next(),
        Err(error) => {
            return vec![Line::warning(
                CHECK,
                &format!("not checked: {error}"),
                "run the check with the right to list Services",
            )];
        }
    };
    let Some(service) = service else {
        return Vec::new();
    };
    let Some(resolver) = resolver.or_else(system_resolver).map(Resolver) else {
        return vec![Line::warning(
            CHECK,
            "not checked: no resolver is known",
            "pass --resolver",
        )];
    };
    let mut addresses = BTreeSet::new();
    for text in external_addresses(&serde_json::to_value(&service).unwrap_or_default()) {
        addresses.extend(resolver.addresses(text).await);
    }
    let Some(address) = addresses.first().copied() else {
        return vec![Line::failed(
            CHECK,
            &format!("Service '{}' has no external address", service.name_any()),
            "wait for its load balancer, which must support UDP and TCP on one port",
        )];
    };
    let member = service
        .labels()
        .get("hanse.dev/name-server")
        .map_or("", String::as_str);
    let server = Server {
        member,
        address,
        resolver,
    };
    let zones = service
        .annotations()
        .get("hanse.dev/zones")
        .map_or("", String::as_str)
        .to_ascii_lowercase();
    join_all(
        zones
            .split(',')
            .filter_map(|it| it.split('=').next())
            .map(|zone| server.check(zone.trim_end_matches('.'))),
    )
    .await
}

pub(crate) fn system_resolver() -> Option<IpAddr> {
    fs::read_to_string("/etc/resolv.conf")
        .ok()?
        .lines()
        .find_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok())
}

/// The name server of this cluster.
struct Server<'a> {
    member: &'a str,
    address: IpAddr,
    resolver: Resolver,
}

impl Server<'_> {
    async fn check(&self, zone: &str) -> Line {
        let address = self.address;
        let served = name_servers(address, zone).await;
        if served.is_empty() {
            return Line::failed(
                CHECK,
                &format!("{address} does not answer for {zone}"),
                "open UDP and TCP port 53 to it; the federation must be at level 3",
            );
        }
        let delegated = self.resolver.delegation(zone).await;
        let found = join_all(delegated.iter().map(|it| self.resolver.addresses(it))).await;
        if !found.concat().contains(&address) {
            let name = default_name_server(self.member, zone)
                .filter(|it| served.contains(it))
                .unwrap_or_else(|| "<its name in dns.nameServers>".into());
            let kind = if address.is_ipv6() { "AAAA" } else { "A" };
            return Line::failed(
                CHECK,
                &format!("{zone} is not delegated to {address}"),
                &format!(
                    "add to the parent zone: `{zone}. NS {name}.` and `{name}. {kind} {address}`"
                ),
            );
        }
        let message = format!("{zone} is delegated to {}", delegated.join(", "));
        if delegated != served {
            Line::warning(
                CHECK,
                &format!(
                    "{message}, and its own NS records are {}",
                    served.join(", ")
                ),
                "make the two lists the same, in the parent zone or with dns.nameServers",
            )
        } else if delegated.len() < 2 {
            Line::warning(
                CHECK,
                &message,
                "set dns.zones in a second member, or the names are lost with this cluster",
            )
        } else {
            Line::passed(CHECK, &message)
        }
    }
}

pub(crate) struct Resolver(pub(crate) IpAddr);

impl Resolver {
    pub(crate) async fn addresses(&self, name: &str) -> Vec<IpAddr> {
        if let Ok(address) = name.parse() {
            return vec![address];
        }
        let replies =
            join_all([RecordType::A, RecordType::AAAA].map(|it| ask(self.0, name, it))).await;
        replies
            .iter()
            .flatten()
            .flat_map(|it| &it.answers)
            .filter_map(|it| it.data.ip_addr())
            .collect()
    }

    /// The NS records for `zone` in its parent. The resolver itself would give the records of the
    /// zone.
    async fn delegation(&self, zone: &str) -> Vec<String> {
        for parent in ancestors(zone).skip(1) {
            let servers = name_servers(self.0, parent).await;
            if servers.is_empty() {
                continue;
            }
            let addresses = join_all(servers.iter().take(3).map(|it| self.addresses(it)))
                .await
                .concat();
            let referrals = join_all(addresses.into_iter().map(|it| name_servers(it, zone))).await;
            return referrals
                .into_iter()
                .max_by_key(Vec::len)
                .unwrap_or_default();
        }
        Vec::new()
    }
}

/// The sorted NS records of `zone` in an answer or a referral of `server`.
async fn name_servers(server: IpAddr, zone: &str) -> Vec<String> {
    let text = |name: &Name| {
        name.to_lowercase()
            .to_ascii()
            .trim_end_matches('.')
            .to_owned()
    };
    let reply = ask(server, zone, RecordType::NS).await;
    let names = reply
        .iter()
        .flat_map(Message::all_sections)
        .filter_map(|record| match &record.data {
            RData::NS(target) if text(&record.name) == zone => Some(text(target)),
            _ => None,
        });
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

async fn ask(server: IpAddr, name: &str, asked: RecordType) -> Option<Message> {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii(name).ok()?, asked));
    query.metadata.recursion_desired = true;
    query.edns.insert(Edns::new()).set_max_payload(MAX_PAYLOAD);
    let any: IpAddr = if server.is_ipv6() {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).await.ok()?;
    socket.connect((server, 53)).await.ok()?;
    socket.send(&query.to_vec().ok()?).await.ok()?;
    let mut packet = vec![0; MAX_PAYLOAD.into()];
    let length = timeout(ANSWER_WITHIN, socket.recv(&mut packet))
        .await
        .ok()?
        .ok()?;
    Message::from_vec(&packet[..length])
        .ok()
        .filter(|it| it.id == query.id)
}

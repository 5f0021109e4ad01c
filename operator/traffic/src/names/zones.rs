//! This member's zones in the ledger, and their name servers.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    command::Command,
    id::MemberName,
    level::Level,
    slice::Slice,
    state::Outcome,
    zone::{Zones, default_name_server},
};
use hanse_operator_member::{
    cluster::{Cluster, optional},
    settings::dns::{DnsSettings, MAX_NAME_SERVERS},
    uplink::Uplink,
};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use tokio::time::sleep;
use tracing::warn;

const PROPOSE_AGAIN: Duration = Duration::from_secs(5);

/// Proposes this member's zones whenever the ledger has other zones. An external zone waits for the
/// CRD of external-dns, so that no workload is `Routed` while its records cannot be written. Ends
/// only with the uplink.
pub async fn publish_zones(uplink: &Uplink, cluster: &Cluster, zones: &Zones) {
    if zones.0.values().any(|zone| zone.external) {
        let mut served = zones.clone();
        served.0.retain(|_, zone| !zone.external);
        if !has_dns_endpoints(cluster).await {
            warn!("the external zones wait for the CRD DNSEndpoint of external-dns");
            let installed = async {
                while !has_dns_endpoints(cluster).await {
                    sleep(PROPOSE_AGAIN).await;
                }
            };
            tokio::select! {
                () = installed => {}
                () = keep_published(uplink, &cluster.member, &served) => return,
            }
        }
    }
    keep_published(uplink, &cluster.member, zones).await;
}

/// Only a certain answer counts as a missing CRD, so that an outage of the API server withdraws no
/// zone.
async fn has_dns_endpoints(cluster: &Cluster) -> bool {
    let definitions = Api::<CustomResourceDefinition>::all(cluster.client.clone());
    !matches!(
        optional(definitions.get_metadata("dnsendpoints.externaldns.k8s.io")).await,
        Ok(None)
    )
}

async fn keep_published(uplink: &Uplink, member: &MemberName, zones: &Zones) {
    let differs = |slice: &Slice| {
        slice.federation.level >= Level::TRAFFIC
            && slice
                .members
                .get(member)
                .is_some_and(|row| row.zones != *zones)
    };
    let mut slices = uplink.slice();
    while slices
        .wait_for(|it| it.as_deref().is_some_and(differs))
        .await
        .is_ok()
    {
        if let Ok(Outcome::Rejected { rejection }) = uplink
            .propose(Command::PublishZones {
                zones: zones.clone(),
            })
            .await
        {
            warn!(%rejection, "cannot publish the DNS zones");
        }
        sleep(PROPOSE_AGAIN).await;
    }
}

/// The NS records of each zone that the ledger has for `member`.
pub(super) fn name_servers(
    slice: &Slice,
    member: &MemberName,
    settings: &DnsSettings,
) -> BTreeMap<String, Vec<String>> {
    let mut records = BTreeMap::new();
    for (name, zone) in &settings.zones.0 {
        let mut servers: Vec<_> = slice
            .members
            .iter()
            .filter(|(_, row)| !row.lease.is_revoked() && row.zones.0.get(name) == Some(zone))
            .collect();
        if servers.iter().all(|(server, _)| *server != member) {
            continue;
        }
        // cert-manager waits for its challenge in each listed server.
        servers.retain(|(server, row)| *server == member || row.lease.is_held());
        // Any member can list a zone, and must not crowd out the real name servers.
        servers.sort_by_key(|(server, row)| (*server != member, row.owner != zone.owner));
        let mut names = settings.name_servers.clone();
        if names.is_empty() {
            names.extend(
                servers
                    .iter()
                    .take(MAX_NAME_SERVERS)
                    .filter_map(|(server, _)| default_name_server(server.as_str(), name)),
            );
            names.sort();
        }
        records.insert(name.clone(), names);
    }
    records
}

#[cfg(test)]
mod tests {
    use hanse_core::{id::Epoch, slice::MemberView, state::Lease};
    use hanse_operator_member::fixture;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_lost_member_is_no_name_server_of_its_zone() {
        let zones: Zones = from_value(json!({"apps.example.com": {"owner": "acme"}})).unwrap();
        let (mut slice, own) = (fixture::slice("acme", "one", 1), "one".parse().unwrap());
        let mut row = MemberView::clone(&slice.members[&own]);
        row.zones = zones.clone();
        let lost = Lease::Lost {
            epoch: Epoch(3),
            fenced: false,
        };
        for (name, lease) in [("one", lost), ("two", row.lease), ("three", lost)] {
            slice.members.insert(
                name.parse().unwrap(),
                MemberView {
                    lease,
                    ..row.clone()
                }
                .into(),
            );
        }
        let settings = DnsSettings {
            zones,
            ..DnsSettings::default()
        };
        let servers = name_servers(&slice, &own, &settings);
        assert_eq!(
            servers["apps.example.com"],
            ["one.hanse-ns.example.com", "two.hanse-ns.example.com"]
        );
    }
}

//! A name server's report about the host names of one workload: soft state, never in the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use super::Routed;
use crate::{
    id::{MemberName, OwnerName},
    workload::Route,
    zone::Zones,
};

/// The most addresses of one name that the leader keeps from a report.
const MAX_REPORTED: usize = 64;

/// The reports about one workload, by name server.
pub type NameReports = BTreeMap<MemberName, Arc<NameReport>>;

/// The findings of one member with a zone, by host name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct NameReport {
    /// The addresses that fail its probes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The addresses in its `DNSEndpoint`, once external-dns has read them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub published: BTreeMap<String, BTreeSet<IpAddr>>,
}

impl NameReport {
    /// Keeps only the names that `is_served`, each within the bound.
    pub fn restrict(&mut self, is_served: impl Fn(&str) -> bool) {
        for by_name in [&mut self.failed, &mut self.published] {
            by_name.retain(|name, _| is_served(name));
            for addresses in by_name.values_mut() {
                *addresses = addresses.iter().copied().take(MAX_REPORTED).collect();
            }
        }
    }
}

impl Routed {
    /// Whether external-dns has read a record for `route` that has no address but those of the
    /// present answer. It runs in one member only.
    pub(crate) fn is_published(&self, route: &Route, reports: &NameReports) -> bool {
        reports.values().any(|report| {
            let failed = report.failed.get(&route.host);
            let chosen = self.choose(route, |address| {
                failed.is_none_or(|failed| !failed.contains(address))
            });
            let endpoints = chosen.into_iter().map(|(_, endpoint)| endpoint);
            let wanted: BTreeSet<_> = endpoints.flat_map(|endpoint| endpoint.addresses).collect();
            let published = report.published.get(&route.host);
            published.is_some_and(|addresses| !addresses.is_empty() && addresses.is_subset(&wanted))
        })
    }
}

/// Whether only external-dns serves `name`, by the zones of all members. No member can make others
/// wait for a name that a name server answers.
pub(crate) fn is_external<'a>(
    zones: impl Iterator<Item = &'a Zones>,
    owner: &OwnerName,
    name: &str,
) -> bool {
    let mut serving = zones
        .filter(|zones| zones.serve(owner, name))
        .filter_map(|zones| zones.enclosing(name))
        .peekable();
    serving.peek().is_some() && serving.all(|(_, zone)| zone.external)
}
